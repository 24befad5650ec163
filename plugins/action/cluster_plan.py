# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The bridge from variables and facts of hosts to decisions about them."""

from __future__ import annotations

import dataclasses
import itertools
import os
import typing as t

from ansible.errors import AnsibleError
from ansible.plugins.action import ActionBase

from ..plugin_utils._arguments import read_arguments
from ..plugin_utils._output import hidden
from ..plugin_utils._plan import cluster, controller, etcd, fleetctl, preflight, tags
from ..plugin_utils._plan.etcd_programs import describe_unobtainable
from ..plugin_utils._plan.hosts import Cluster, Host

# What a host that takes no part in the play has to say is in the inventory.
OF_OTHERS = (
    *("ansible_host", "bootstrap_address", "etcd_address", "fleet_public_ip", "network_address"),
    *("etcd_name", "fleet_listen", "docker_listen"),
)
DOWNLOAD_ATTEMPTS = 3


def signed_for(name: str, answer: t.Any) -> dict[str, t.Any] | None:
    """What ``flotilla.cluster.pki_authority`` has signed for a host, None when nothing is new for it."""
    if not isinstance(answer, dict) or "signed" not in answer:
        return None
    own = answer["signed"].get(name)
    return dict(own or {}) if answer.get("made") or own is not None else None


def read_host(name: str, hostvars: t.Any) -> Host:
    """A host with what the play has registered about it."""
    known = hostvars[name]
    looked = known.get("__flotilla_look")
    if not looked or "settings" not in looked:
        return Host(name, {variable: known.get(variable) for variable in OF_OTHERS if variable in known})
    member = known.get("__etcd_seen")
    return Host(
        name,
        looked["settings"],
        looked["host"],
        looked["errors"],
        looked["answered_at"],
        looked["role"],
        member if member and "members" in member else None,
        signed_for(name, known.get("__pki_signed")),
    )


def read_hosts(playing: t.Sequence[str], groups: t.Mapping[str, t.Sequence[str]], hostvars: t.Any) -> dict[str, Host]:
    """Hosts of the play, and others that belong to the same cluster."""
    hosts = {name: read_host(name, hostvars) for name in playing}
    named = {host.values.get(variable) for host in hosts.values() for variable in ("etcd_group", "fleet_group")}
    others = [name for group in sorted(filter(None, named)) for name in groups.get(group, ()) if name not in hosts]
    # members that are to be removed are in neither group, if they are no machines
    remove = {name for host in hosts.values() for name in host.values.get("etcd_scale_remove") or ()}
    rest = [name for name in groups.get("all", ()) if remove and name not in hosts]
    others += [name for name in rest if name in remove or hostvars[name].get("etcd_name") in remove]
    return {**hosts, **{name: read_host(name, hostvars) for name in dict.fromkeys(others)}}


def ssh_settings(known: t.Mapping[str, t.Any]) -> list[str] | None:
    """How ssh reaches a host, by its hostvars; None where that depends on variables that only a play has."""
    try:
        return [str(known.get(variable)) for variable in fleetctl.SAME]
    except AnsibleError:
        return None


def try_download(url: str) -> str:
    """Return why a file cannot be had from a URL or an absolute path; "" if it can. Nothing of it is read."""
    # Not _http: this has to ask as get_url will, with its redirects, proxies and authorities.
    # Only a new cluster gets here, and it takes as long to load as all decisions together.
    import urllib.error

    from ansible.module_utils.urls import open_url

    reason = ""
    for _attempt in range(DOWNLOAD_ATTEMPTS):
        try:
            with open_url(f"file://{url}" if url.startswith("/") else url, timeout=10):
                return ""
        except urllib.error.HTTPError as refusal:
            with refusal:  # it holds the connection
                reason = str(refusal)
        except Exception as error:  # whatever is wrong with the place or the way to it
            reason = str(error) or type(error).__name__
    return reason


def check_releases(plan: cluster.ClusterPlan, first_boot: bool) -> list[str]:
    """Return a sentence for each archive of etcd that a new cluster needs and cannot get.

    :arg first_boot: whether machines download it themselves, so that the controller's cache is of no use
    """
    wanted = {
        host.etcd.wanted.url: host.etcd.wanted for host in plan.hosts.values() if host.etcd and host.etcd.needs_archive
    }
    return [
        describe_unobtainable(one, reason)
        for one in wanted.values()
        if (first_boot or not os.path.exists(one.archive)) and (reason := try_download(one.url))
    ]


def write_notes(plan: cluster.ClusterPlan, disk: controller.Disk) -> None:
    """Write what later plays need to know on the controller. Raises OSError."""
    for path, text in plan.notes.items():
        disk.note(path, text)


class ActionModule(ActionBase):
    """The action that DOCUMENTATION of the module describes."""

    _supports_check_mode = True
    _requires_connection = False

    def _write_way(self, hosts: Cluster, disk: controller.Disk, hostvars: t.Any, current: str) -> None:
        """Beside the authorities: how fleetctl reaches the cluster from here."""
        connection: t.Any = self._connection
        own = hosts.hosts[current]
        path = fleetctl.locate_settings(own.values["pki_directory"])
        if getattr(connection, "transport", "") != "ssh" or not disk.takes_note(path):
            return
        settings = ssh_settings(hostvars[current])
        alike = (name for name in hosts.group(own.values["fleet_group"]) if ssh_settings(hostvars[name]) == settings)
        machines = [
            str(hosts.hosts[name].values.get("ansible_host") or name) for name in itertools.islice(alike, fleetctl.MOST)
        ]
        copy = fleetctl.locate_settings(own.values["pki_directory"], hostvars[current].get("inventory_file") or "")
        for one in dict.fromkeys((path, copy)) if machines else ():
            disk.note(one, fleetctl.context(one, machines, connection.get_option))

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        action: t.Any = self  # ansible-core's plugins have no annotations
        variables = task_vars or {}
        asked = read_arguments(self)
        if refused := preflight.strategy_refusal(action._task.get_play().strategy):
            return {"failed": True, "msg": refused}
        check_mode = bool(self._task.check_mode)
        hosts = Cluster(
            hosts=read_hosts(variables["ansible_play_hosts"], variables["groups"], variables["hostvars"]),
            groups=variables["groups"],
            playing=variables["ansible_play_hosts"],
            forks=int(variables.get("ansible_forks", 5)),
            check_mode=check_mode,
            ordered=action._task.get_play().order in (None, "inventory"),
        )
        inspected = (hosts.hosts[name] for name in (variables["inventory_hostname"], *hosts.playing))
        store = next((controller.store_of(one.values, variables) for one in inspected if one.facts), None)
        disk = controller.Disk(variables.get("playbook_dir", "."), not check_mode, store)
        current = "" if asked["by_group"] else variables["inventory_hostname"]
        options = etcd.Options(asked["upgrade"], asked["only"] or None, asked["first_boot"], not asked["refuse"])
        left_out: list[str] = []
        if variables.get("__flotilla_by_tags"):
            given = (variables["ansible_run_tags"], variables["ansible_skip_tags"], action._task.get_play().tags)
            left_out = tags.left_out(asked["roles"], *given)
        try:
            plan = cluster.plan_cluster(hosts, disk, asked["roles"], current, options, left_out)
            problems = plan.problems or disk.unkept([*plan.creates, *disk.new_passwords])
            if asked["refuse"] and not problems:
                problems = disk.find_exposed() or check_releases(plan, asked["first_boot"])
            # A play that only reports has not checked that no host has other secrets.
            if asked["refuse"] and not problems:
                disk.refresh()
                if disk.commit():
                    plan = cluster.plan_cluster(hosts, disk, asked["roles"], current, options, left_out)
                    problems = plan.problems
            if asked["refuse"] and not problems:
                write_notes(plan, disk)
                if asked["by_group"]:
                    self._write_way(hosts, disk, variables["hostvars"], variables["inventory_hostname"])
        except (OSError, ValueError) as error:
            return {"failed": True, "msg": controller.unreadable(error)}
        if problems and asked["refuse"]:
            return {"failed": True, "msg": preflight.refusal(problems, begun="__flotilla_plan" in variables)}
        # among the files of services are passwords
        return hidden(
            self._task,
            {
                "changed": False,
                "warnings": plan.warnings if asked["refuse"] else [],
                "advice": plan.warnings,
                "hosts": {name: dataclasses.asdict(host) for name, host in plan.hosts.items()},
                "users": dataclasses.asdict(plan.users) if plan.users else None,
                "users_later": plan.users_later,
                "steps": [dataclasses.asdict(step) for step in plan.steps],
                "outlines": {name: dataclasses.asdict(outline) for name, outline in plan.outlines.items()},
                "left_out": left_out,
                "begun": "__flotilla_plan" in variables,
                "links": {name: list(map(dataclasses.asdict, host.probe.links)) for name, host in plan.hosts.items()},
            },
        )
