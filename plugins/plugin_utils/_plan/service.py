# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The steps of a deployment by role P(flotilla.cluster.service#role)."""

from __future__ import annotations

import dataclasses
import difflib
import typing as t

from ...module_utils._common.unit.records import FILES, HAS_RUN
from .._service import backup, changes, data, ports, problems, units
from .hosts import Cluster, Controller, Host

Record = t.Mapping[str, t.Any]
Said = t.Mapping[str, t.Sequence[str]]


@dataclasses.dataclass(frozen=True)
class Plan(changes.Changes):
    """The changes, and when each is made. C(files) are those that units need; C(file_groups) those to tidy afterwards.

    :ivar timeout: seconds for which the play waits for a replica
    :ivar look: whether machines have to be asked what they have
    :ivar prepare: whether anything has to be done before units go to fleet
    :ivar finish: whether anything has to be done when they are up
    :ivar paths: what M(flotilla.cluster.fleet_file) has to return of C(files) for the units to be right
    :ivar backup_check: input of C(fleetctl volumes check) for backups whose settings change, or ""
    :ivar last_files: certificates that replace others
    :ivar environment_files: whether services read such files of machines
    :ivar outdated: metadata that take away the keys of images that were built before, by the ids of machines
    :ivar unplaced: units that have no machine now, and must be up at the end, as C(fleet_unit) takes them
    :ivar report: what the user is told at the end
    """

    group: str = ""
    timeout: int = 0
    look: bool = False
    prepare: bool = False
    finish: bool = False
    paths: list[dict[str, str]] = dataclasses.field(default_factory=list)
    backup_check: str = dataclasses.field(default="", repr=False)
    last_files: list[dict[str, t.Any]] = dataclasses.field(default_factory=list)
    environment_files: bool = False
    outdated: dict[str, dict[str, str]] = dataclasses.field(default_factory=dict)
    unplaced: list[dict[str, str]] = dataclasses.field(default_factory=list)
    report: list[str] = dataclasses.field(default_factory=list)


def _told(lines: t.Iterable[str], kind: str) -> list[list[str]]:
    """The words of those lines of C(machine.sh) that begin with this one."""
    return [line.split()[1:] for line in lines if line.startswith(f"{kind} ")]


def _in_the_way(needed: t.Collection[str], machines: Said) -> list[str]:
    """Sentences about containers that no unit has made, with names or volumes that services need for themselves."""
    return [
        f"{host} has the container {words[0]}, which the cluster did not make, and services need its name or volume"
        f' ({", ".join(taken)}): choose other names, or stop and remove it first; "docker compose down" does so for a'
        " project of docker compose, and keeps volumes that have names"
        for host, lines in machines.items()
        for words in _told(lines, "container")
        if (taken := [word for word in words if word in needed])
    ]


def _ports_in_use(
    needed: t.Iterable[tuple[str, int, bool]], listeners: t.Mapping[int, t.Mapping[str, str]], machines: set[str]
) -> list[str]:
    """Sentences about ports that are taken where a unit may run; fleet does not know of them."""
    return [
        f"{who} needs port {port}, which is taken {ports.holder(listeners[port])}: free it, use another port, or keep"
        " it off that machine (metadata)"
        for who, port, anywhere in needed
        if port in listeners and (anywhere or machines <= listeners[port].keys())
    ]


def _without_address(sites: t.Iterable[str], machines: Said) -> list[str]:
    """Sentences about host names that no machine finds."""
    unknown = [_told(lines, "unknown") for lines in machines.values() if lines]
    return [
        f"{site} has no address in DNS: point its DNS records at the machines of the proxy"
        for site in sites
        if unknown and all([site] in one for one in unknown)
    ]


def _removed_by_misspelling(values: Record, variables: t.Collection[str], changed: t.Iterable[Record]) -> list[str]:
    """Sentences about variables that are named nearly as an empty list of the role, when units would be removed."""
    removed = [unit["name"] for unit in changed if unit["state"] == "absent"]
    if not removed or values["service_state"] != "present":
        return []
    return [
        f"{name} is not a variable of flotilla.cluster, and {meant} is empty, so {', '.join(removed)} would be removed:"
        f" correct it to {meant}, or rename it if it is a variable of your own"
        for meant in ("service_list", "service_proxies", "service_compose")
        if not values[meant]
        for name in difflib.get_close_matches(meant, [name for name in variables if name not in values], 3, 0.85)
    ]


def _unplaced(wanted: t.Iterable[Record], stored: t.Iterable[Record]) -> list[dict[str, str]]:
    """The units to be launched that wait for a machine already; the deployment itself does not wait for those."""
    waiting = {unit["name"] for unit in stored if unit.get("reason") and not unit["reason"].startswith(HAS_RUN)}
    return [
        {"name": one["name"], "state": "launched"}
        for one in wanted
        if one["state"] == "launched" and one["name"] in waiting
    ]


def _address(host: Host, present: t.Sequence[Record]) -> str:
    """Where users find a proxy: on this host, unless it is drained."""
    own = str(host.values["ansible_host"] or host.name)
    if any(one["draining"] and (one["primary_ip"] == own or one["name"] == host.name) for one in present):
        return next((one["primary_ip"] for one in present if one["primary_ip"] and not one["draining"]), own)
    return own


def plan(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    stored: t.Sequence[dict[str, t.Any]],
    composed: Record,
    present: t.Sequence[Record] = (),
    files: t.Sequence[Record] = (),
    gathered: t.Mapping[str, Record] | None = None,
    asked: bool = False,
    names: t.Collection[str] = (),
) -> Plan:
    """Decide with what is known so far.

    :arg stored: units that fleet has
    :arg composed: the decision about C(service_compose), which counts only when that names files
    :arg present: machines that fleet has, as far as they are known
    :arg files: those that were stored for the units, with C(name) and C(path)
    :arg gathered: what hosts have registered of C(machine.sh), maybe for an earlier deployment of the play
    :arg asked: whether they were asked after an earlier decision about this one
    :arg names: those of all variables of the host
    """
    values = host.values
    composed = composed if values["service_compose"] else {}
    asked = asked or composed.get("look", False)
    group, stays = values["service_group"] or composed.get("name", ""), values["service_state"] == "present"
    services, proxies, wrong = problems.read(
        [*values["service_list"], *composed.get("services", ())] if stays else [],
        [*values["service_proxies"], *composed.get("proxies", ())] if stays else [],
    )
    if wrong:
        return Plan(wrong)
    # Data from before may be on any machine: on one that --limit leaves out, too. A deployment from git asks none.
    machines = data.said(
        gathered if gathered and asked else {}, cluster.group(values["fleet_group"]) if composed else ()
    )
    # Most files stay what they are. Then no second decision is needed when they are stored.
    in_use = units.paths_in(stored, group)
    paths = {**in_use, **{file["name"]: file["path"] for file in files}}
    wanted = changes.decide(
        *(services, stored, group, proxies, controller.now, paths, _address(host, present)),
        machines=(machines or None) if values["service_builds"] else {},
        new_volumes=values["service_new_volumes"],
    )
    if not wanted.certificates:  # the descriptions are wrong
        return Plan(wanted.problems)
    last = [file for file in wanted.files if file["name"] in wanted.certificates["replaced"]]
    first = [file for file in wanted.files if file not in last]
    needed = ports.needed(services, proxies)
    # A clash with another deployment's proxy is among the problems already.
    known = units.ports_of(stored, group) if needed else set()
    known.update(port for proxy in units.proxies_of_others(stored, group) for port in ports.answering(*proxy))
    needed = [need for need in needed if need[1] not in known]
    listeners = units.listeners_of_others(machines, stored, group)
    look = not asked and bool(wanted.volumes or wanted.containers or wanted.sites or needed)
    environment_files = any(service.environment_files for service in services)
    return dataclasses.replace(
        Plan(**vars(wanted)),
        problems=[
            *wanted.problems,
            *_removed_by_misspelling(values, names, wanted.units),
            *_in_the_way(wanted.containers, machines),
            *_ports_in_use(needed, listeners, {*machines, *cluster.group(values["fleet_group"])}),
            *_without_address(wanted.sites, machines),
        ],
        files=first,
        file_groups=sorted({*wanted.file_groups, *([f"{group}/"] if wanted.files else [])}),
        group=group,
        timeout=max([values["service_timeout"], *(one.start_timeout for one in services)]),
        look=look,
        prepare=bool(look or wanted.packages or wanted.names or wanted.files),
        finish=bool(last or wanted.certificates["old"] or environment_files or composed.get("outdated")),
        paths=[{"name": file["name"], "path": paths.get(file["name"], f"{FILES}/{file['name']}")} for file in first],
        backup_check=backup.to_check(services, group, [name for name in paths if paths[name] != in_use.get(name)]),
        last_files=last,
        environment_files=environment_files,
        outdated=dict(composed.get("outdated", {})),
        unplaced=[] if values["service_allow_downtime"] else _unplaced(wanted.units, stored),
        report=wanted.answers + wanted.doubts,
    )
