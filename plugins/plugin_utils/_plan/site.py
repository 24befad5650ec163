# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The end of site.yml: the steps that follow the start of the services, and the summary.

The summary is shown only after those steps have succeeded. It says nothing about a host or a role that the run has
left out, and calls nothing healthy that no task has waited for.
"""

from __future__ import annotations

import dataclasses
import fnmatch
import os
import re
import shlex
import textwrap
import typing as t

from ...module_utils._common.etcd_versions import parse
from . import etcd_daily, fleetctl, network, steps
from .groups import DEFAULTS
from .hosts import Cluster, Controller, Host
from .steps import Step

WIDTH = 110
MOST_NAMES = 6
_ACCESS_FLAGS = (
    *("--ask-vault-pass", "--ask-vault-password"),
    *("--ask-pass", "--become", "--ask-become-pass"),
)
_SHORT_ACCESS_FLAGS = re.compile("-v*[JkbK][JkbKv]*")  # also joined, as in -bK
_ACCESS_WITH_VALUE = (
    *("--vault-id", "--vault-pass-file", "--vault-password-file"),
    *("-u", "--user", "--private-key", "--key-file"),
    *("--become-method", "--become-password-file", "--become-pass-file"),
    *("--connection-password-file", "--conn-pass-file"),
)
#: Steps that change every host that takes them, and what they change.
CHANGES = {
    "apt": "packages installed",
    "package": "packages installed",
    "simulated": "packages installed",
    "hostname": "host name set",
    "service_packages": "packages for services installed",
    "firewall": "firewall rules updated",
    "repository": "docker installed from its own repository",
    "release": "etcd release installed",
    "restart": "etcd.service restarted, one member at a time",
}
#: Steps that may or may not have changed something; only their own tasks tell.
UNCERTAIN = ("admit", "venv", "sign", "bootstrap_mode", "delete_token", "users", "coreos", "coreos_absent")


@dataclasses.dataclass(frozen=True)
class Outline:
    """The little that the end of the play needs of a host's plan, which is large and holds secrets.

    :ivar member: whether the run has applied role etcd to the host
    :ivar etcd_release: the version of its etcd, "" for the distribution's package
    :ivar machine: whether the run has applied role fleet to it
    :ivar finish: names of the steps after the services that it needs, whatever the services report
    :ivar warnings: about its services, one sentence each
    :ivar lacks_alarms: whether it is a machine with neither a command for alarms nor a heartbeat
    """

    member: bool
    etcd_release: str
    machine: bool
    finish: list[str]
    warnings: list[str]
    lacks_alarms: bool = False


@dataclasses.dataclass(frozen=True)
class Unit:
    """What the module host_service has reported about one service, or predicted in check mode.

    :ivar change: "started", "restarted" or "updated"; "" for none
    """

    name: str
    change: str
    ready: bool
    restart_pending: bool

    @classmethod
    def of(cls, name: str, result: t.Mapping[str, t.Any]) -> Unit:
        """Read one entry of the module's return value "services"."""
        change = next((word for word in ("started", "restarted") if result[word]), "updated" * result["changed"])
        return cls(name, change, result["ready"], result["restart_pending"])


@dataclasses.dataclass(frozen=True)
class Run:
    """What is known of a run when its services have been started.

    :ivar outlines: of all hosts in the play, by name
    :ivar units: by host
    :ivar taken: the steps so far
    :ivar signed: the hosts that got new certificates
    :ivar new_authorities: names of the CAs that were created or renewed
    :ivar left_out: the roles that the tags have left out
    :ivar warnings: of the preflight, one sentence each
    :ivar client_settings: the file by which flotilla reaches the cluster from the controller; "" if there is none
    :ivar has_new_snapshot: whether a member has a daily snapshot that the controller is to fetch
    :ivar is_cluster_found: whether flotilla finds ``client_settings`` from the folder of the run
    """

    outlines: dict[str, Outline]
    units: dict[str, list[Unit]]
    taken: list[Step]
    signed: list[str]
    new_authorities: list[str]
    left_out: list[str]
    warnings: list[str]
    client_settings: str
    has_new_snapshot: bool = False
    is_cluster_found: bool = False


@dataclasses.dataclass(frozen=True)
class SitePlan:
    """The steps that are left, of which the last shows the summary, and the lines of the summary."""

    problems: list[str]
    steps: list[Step]
    summary: list[str]


def _remaining(run: Run, check_mode: bool) -> list[Step]:
    of_all = {"snapshot", "summary"} if run.has_new_snapshot else {"summary"}
    due = {name: {*outline.finish, *of_all} for name, outline in run.outlines.items()}
    for name, units in run.units.items():
        for unit in units:
            if unit.name == "etcd.service" and unit.restart_pending:
                due[name].add("restart")
            if unit.name == "fleet.service" and not unit.ready and not check_mode:
                due[name].add("wait")
            if unit.name == network.UNIT and unit.change and not check_mode:
                due[name].add("network")
    return steps.needed(steps.FINISH, due)


def _names(hosts: t.Sequence[str]) -> str:
    more = f" and {len(hosts) - MOST_NAMES + 1} more" if len(hosts) > MOST_NAMES else ""
    return ", ".join(hosts[: MOST_NAMES - 1] if more else hosts) + more


def _by_hosts(facts: t.Iterable[tuple[str, str]]) -> list[str]:
    """Turn pairs of a host and a text into one line for each text, with its hosts."""
    hosts: dict[str, list[str]] = {}
    for name, text in facts:
        hosts.setdefault(text, []).append(name)
    return [f"{text} ({_names(names)})" for text, names in hosts.items()]


def _state(group: t.Sequence[str], applied: t.Sequence[str], checked: str, check_mode: bool) -> str:
    """Say how many hosts of a group the run has found in the state "checked"."""
    if check_mode or not applied:
        return "not checked"
    if len(applied) == len(group):
        return checked if len(group) == 1 else f"all {checked}"
    return f"{len(applied)} {checked}, {len(group) - len(applied)} not checked"


def _etcd_line(run: Run, cluster: Cluster, group: t.Sequence[str]) -> str:
    members = [name for name, outline in run.outlines.items() if outline.member]
    found = (parse(run.outlines[one].etcd_release or cluster.hosts[one].version("etcd-server")) for one in members)
    versions = " and ".join(".".join(map(str, version)) for version in sorted(set(filter(None, found))))
    version = f"version {versions} {'planned' if cluster.check_mode else 'installed'}, " if versions else ""
    state = _state(group, members, "healthy", cluster.check_mode)
    return f"etcd members: {len(group)} ({_names(group)}), {version}{state}"


def _machines_line(run: Run, cluster: Cluster, group: t.Sequence[str]) -> str:
    machines = [name for name, outline in run.outlines.items() if outline.machine]
    state = _state(group, machines, "listed by fleet", cluster.check_mode)
    return f"Machines: {len(group)} ({_names(group)}), {state}" if group else "Machines: none"


def _changes(run: Run, remaining: t.Sequence[Step]) -> list[str]:
    def of_steps(some: t.Iterable[Step]) -> list[tuple[str, str]]:
        return [(name, CHANGES[step.name]) for step in some if step.name in CHANGES for name in step.hosts]

    certificates = [(name, "certificates signed") for name in run.signed]
    units = [(name, f"{one.name} {one.change}") for name, own in run.units.items() for one in own if one.change]
    return _by_hosts([*of_steps(run.taken), *certificates, *units, *of_steps(remaining)])


def _attention(run: Run, host: Host, cluster: Cluster) -> list[str]:
    found = [*run.warnings, *_by_hosts((name, text) for name, one in run.outlines.items() for text in one.warnings)]
    found += _by_hosts(
        (name, f"{unit.name} runs with its old settings until you restart it")
        for name, units in run.units.items()
        for unit in units
        if unit.restart_pending and unit.name != "etcd.service"
    )
    if run.new_authorities and not cluster.check_mode:
        found.append(f"New CAs are in {host.values['pki_directory']}. Every later run needs that folder: keep it safe.")
    members, machines = (cluster.group(host.values[name]) for name in ("etcd_group", "fleet_group"))
    if len(members) < 3 <= len({*members, *machines}):
        found.append("The cluster stops working if a single etcd member fails. With three members it survives that.")
    return found


def access_options(arguments: t.Sequence[str]) -> list[str]:
    """Return the options of a command line by which Ansible logs in and opens the vault. None holds a secret."""
    words, kept = iter(arguments), []
    for word in words:
        if word in _ACCESS_WITH_VALUE:
            kept += [word, next(words, "")]
        elif word.partition("=")[0] in (*_ACCESS_FLAGS, *_ACCESS_WITH_VALUE) or _SHORT_ACCESS_FLAGS.fullmatch(word):
            kept.append(word)
    return kept


def _next(run: Run, host: Host, cluster: Cluster, given: t.Sequence[str], changes: bool) -> list[str]:
    options = list(given)
    for variable in ("etcd_group", "fleet_group"):
        options += ["-e", f"{variable}={host.values[variable]}"] if host.values[variable] != DEFAULTS[variable] else []
    command = shlex.join(["ansible-playbook", *options])
    if cluster.check_mode and changes:
        return ["Apply these changes: run the same command without --check."]
    if run.left_out:
        return ["Apply the other roles: run the same command without --tags and --skip-tags."]
    status = f"Show the cluster's state: {command} flotilla.cluster.status"
    if not cluster.group(host.values["fleet_group"]):
        return [status]
    deploy = f"{command} flotilla.cluster.compose -e compose=compose.yaml"
    machines = [cluster.hosts[name] for name, outline in run.outlines.items() if outline.machine]
    # a login whose sudo takes a password is not put into group fleet, so flotilla could not open the socket
    if run.client_settings and not any(machine.facts.get("sudo_password") for machine in machines):
        deploy = f"export FLEETCTL_CLUSTER={shlex.quote(run.client_settings)}; flotilla up -f compose.yaml"
        deploy = "flotilla up" if run.is_cluster_found else deploy
    hints = [f"Deploy a compose file: {deploy}", status]
    if any(outline.lacks_alarms for outline in run.outlines.values()):
        return ["Nobody would be told of a failure: set fleet_notify_command or fleet_heartbeat_url.", *hints]
    return hints


def _section(title: str, items: t.Sequence[str]) -> list[str]:
    wrapper = textwrap.TextWrapper(WIDTH, "  - ", "    ", break_long_words=False, break_on_hyphens=False)
    return [f"{title}:", *(line for item in items for line in wrapper.wrap(item))] if items else []


def finish(run: Run, host: Host, cluster: Cluster, options: t.Sequence[str]) -> SitePlan:
    """Return the remaining steps of a run, and its summary.

    :arg host: any host of the play; its variables name the groups
    :arg options: of ansible-playbook, for the commands that the summary suggests
    """
    members, machines = (cluster.group(host.values[name]) for name in ("etcd_group", "fleet_group"))
    remaining = _remaining(run, cluster.check_mode)
    changes = _changes(run, remaining)
    uncertain = [
        step.title
        for step in (*run.taken, *remaining)
        if step.name in UNCERTAIN and not (step.name == "sign" and run.signed)
    ]
    outside = [name for name in dict.fromkeys([*members, *machines]) if name not in run.outlines]
    omitted = [f"roles that the tags leave out: {', '.join(run.left_out)}"] if run.left_out else []
    omitted += [f"hosts outside of this run: {_names(outside)}"] if outside else []
    changed = "Would change" if cluster.check_mode else "Changed"
    summary = [
        *(["Check mode: no host was changed."] if cluster.check_mode else []),
        _etcd_line(run, cluster, members),
        _machines_line(run, cluster, machines),
        *(_section(changed, changes) if changes or uncertain else [f"{changed}: nothing"]),
        *_section("May have changed something too; see their tasks above", uncertain),
        *_section("Left as they are", omitted),
        *_section("Needs attention", _attention(run, host, cluster)),
        "Next:",
        # not wrapped, so that a command can be copied
        *(f"  - {line}" for line in _next(run, host, cluster, options, bool(changes or uncertain))),
    ]
    return SitePlan([], remaining, summary)


def plan_site(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    outlines: t.Mapping[str, t.Mapping[str, t.Any]],
    taken: t.Sequence[t.Mapping[str, t.Any]],
    left_out: t.Sequence[str],
    warnings: t.Sequence[str],
    inventories: t.Sequence[str],
    gathered: t.Mapping[str, t.Mapping[str, t.Any]],
    here: str = "",
) -> SitePlan:
    """Read what the play has registered, and return the result of the function finish.

    :arg outlines: the fields of Outline, by host
    :arg taken: the fields of Step, for each step so far
    :arg gathered: by host, the results of host_service (__flotilla_services) and pki_authority (__pki_signed)
    :arg here: the folder in which the command was called
    """
    done = [Step(**step) for step in taken]
    # Only hosts that took a step in this play count: the others may have a result from an earlier play.
    hosts = {step.name: step.hosts for step in done}
    results = {name: gathered[name]["__flotilla_services"]["services"] for name in hosts.get("services", ())}
    signing = gathered[hosts["sign"][0]]["__pki_signed"] if "sign" in hosts else {}
    folder = host.values["pki_directory"]
    copies = fnmatch.filter(controller.list_names(folder), "fleetctl.*.conf")
    is_shared = len(copies) > 1
    own = (fleetctl.locate_settings(folder, source) for source in inventories if is_shared)
    settings = next(filter(controller.exists, own), fleetctl.locate_settings(folder))
    run = Run(
        outlines={name: Outline(**outline) for name, outline in outlines.items()},
        units={name: [Unit.of(*item) for item in result.items()] for name, result in results.items()},
        taken=done,
        signed=[name for name, certificates in signing.get("signed", {}).items() if certificates],
        new_authorities=list(signing.get("made", ())),
        left_out=list(left_out),
        warnings=list(warnings),
        is_cluster_found=fleetctl.is_found_from(here, settings)
        and not (is_shared or fleetctl.is_overridden(os.environ)),
        client_settings=settings if controller.exists(settings) else "",
        has_new_snapshot="etcd" not in left_out
        and etcd_daily.plan_etcd_daily(host, cluster, controller, here).name != "",
    )
    options = [word for source in inventories for word in ("-i", source)]
    return finish(run, host, cluster, [*options, *access_options(controller.arguments())])
