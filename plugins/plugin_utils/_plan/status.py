# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The report of playbook status.yml: what etcd, fleet, docker and the hosts say of a cluster."""

from __future__ import annotations

import dataclasses
import datetime
import errno
import json
import typing as t

from ...module_utils._common.unit import file as unit_file
from ...module_utils._common.unit.option import UnitOption
from ...module_utils._common.unit.records import HAS_RUN
from .hosts import Cluster, Controller, Host
from .reboot import DRAINED, LOCK

Record = t.Mapping[str, t.Any]

# A service ends again and again when systemd has restarted it so often, the last time less than so many seconds ago.
MANY_RESTARTS = 3
RECENT = 60.0
# those that the cluster is made of
SERVICES = ("docker.service", "etcd.service", "fleet.service", "flotilla-supervisor.service")


@dataclasses.dataclass(frozen=True)
class StatusPlan:
    """The report.

    :ivar problems: what is wrong, one sentence each; whatever could not be asked is among it
    :ivar advice: what will fail before long or could be better, one sentence each with the fix
    :ivar members: of etcd
    :ivar hosts: with their machine in the fleet and docker
    :ivar units: with the machines on which they are
    :ivar links: a line for each machine, with its links to the others
    """

    problems: list[str]
    advice: list[str]
    members: list[Record]
    hosts: list[dict[str, t.Any]]
    units: list[dict[str, t.Any]]
    time: str
    links: list[str] = dataclasses.field(default_factory=list)


def _failed(result: Record, what: str) -> list[str]:
    """A sentence when a question got no answer."""
    return [f"{what} does not answer: {result.get('msg', 'no reason given')}"] if result.get("failed") else []


def looping_of(result: Record | None) -> list[str]:
    """Services that end again and again; one that runs just now may be among them.

    The output is that of ``/proc/uptime``, then that of ``systemctl show``.
    """
    uptime, _newline, text = str((result or {}).get("stdout") or "0").partition("\n")
    names = []
    for block in text.split("\n\n"):
        unit = dict(line.split("=", 1) for line in block.splitlines() if "=" in line)
        started = int(unit.get("ExecMainStartTimestampMonotonic") or 0) / 1e6
        if int(unit.get("NRestarts") or 0) >= MANY_RESTARTS and float(uptime.split()[0]) - started < RECENT:
            names.append(unit["Id"])
    return names


def docker_of(result: Record | None, rules: Record | None = None) -> dict[str, t.Any]:
    """Version and numbers of containers; ``problem`` without an answer, {} when nobody asked.

    :param rules: result of looking for its rules in iptables
    """
    if not result or result.get("skipped"):
        return {}
    try:
        said = json.loads(result.get("stdout") or "")
    except ValueError:
        said = {}
    if result.get("rc") == errno.ENOENT:  # of Ansible: there is no such program
        return {"problem": "not installed: run site.yml"}
    if "store" in said:  # podman
        counts = said["store"]["containerStore"]
        return {
            "version": f"(podman) {said['version']['Version']}",
            "running": counts["running"],
            "containers": counts["number"],
        }
    if not said.get("ServerVersion"):
        return {"problem": str(result.get("stderr") or result.get("msg") or "no answer").strip().splitlines()[-1]}
    return {
        "version": said["ServerVersion"],
        "running": int(said.get("ContainersRunning") or 0),
        "containers": int(said.get("Containers") or 0),
        **({"problem": f"{rules.get('stdout')}: run site.yml"} if rules and rules.get("rc") else {}),
    }


def unit_of(unit: Record, hosts: Record, looping: Record) -> dict[str, t.Any]:
    """A unit in short: what it is, where, and why not.

    :param looping: ``looping_of`` each host
    """
    places = [
        {
            "host": (host := hosts.get(state["machine_id"], state["machine_id"][:8])),
            "active": state["active"],
            # what has ended so often is up for a moment only
            "sub": "auto-restart" if unit["name"] in looping.get(host, ()) else state["sub"],
        }
        for state in unit["states"]
    ]
    reason = next((state["error"] for state in unit["states"] if state["error"]), unit["reason"])
    for machine, host in hosts.items():
        reason = reason.replace(machine, host) if machine else reason
    return {
        "name": unit["name"],
        "desired": unit["desired_state"],
        "reason": reason,
        "places": places,
        "bad": _is_bad(unit, places),
    }


def _is_bad(unit: Record, places: t.Sequence[Record]) -> bool:
    """Whether a unit is not as wanted; one that is only starting may become so."""
    if any(place["active"] == "failed" for place in places) or any(state["error"] for state in unit["states"]):
        return True
    if unit["desired_state"] != "launched" or "@." in unit["name"]:
        return False
    once = unit_file.runs_once(UnitOption(**option) for option in unit["options"])
    if once and unit["reason"] == HAS_RUN:
        return False
    # between two tries: it has ended before it was up, or again and again since
    if any(place["sub"] == "auto-restart" or (place["active"] == "inactive" and not once) for place in places):
        return True
    return not any(place["active"] in ("active", "activating", "reloading", "inactive") for place in places)


def _word(place: Record) -> str:
    return "restarting repeatedly" if place["sub"] == "auto-restart" else str(place["active"])


def looked_at(variables: Record) -> Record:
    """What ``host_info`` returned for a host, {} for one that did not answer."""
    return (variables.get("__flotilla_look") or {}).get("host") or {}


def _host(name: str, variables: Record, there: bool, machines: Record) -> dict[str, t.Any]:
    seen = looked_at(variables)
    machine = machines.get(str(seen.get("machine_id"))) or {}
    return {
        "name": name,
        "there": there,
        "os": " ".join(str(seen.get("os", {}).get(key, "")) for key in ("id", "version_id")).strip() if there else "",
        "id": str(seen.get("machine_id", ""))[:8],
        "in_fleet": bool(machine),
        "draining": bool(machine.get("draining")),
        "faults": list((machine.get("faults") or {}).values()),
        "docker": docker_of(variables.get("__status_docker"), variables.get("__status_rules")) if there else {},
        "firewall_missing": bool((variables.get("__status_firewall") or {}).get("rc")),
        "user_id": int(seen.get("user_id") or 0),
        "looping": looping_of(variables.get("__status_restarts")) if there else [],
    }


def _host_problems(host: Record, fleet_answers: bool) -> t.Iterator[str]:
    if not host["there"]:
        yield f"{host['name']} cannot be reached"
        return
    if host["user_id"]:
        yield f"{host['name']} was inspected as user {host['user_id']}, not as root: set ansible_become: true"
        return
    yield from (f"{host['name']} {text}" for text in host["faults"])
    for name in SERVICES:
        if name in host["looping"]:
            yield f"{host['name']}: {name} keeps restarting: look at journalctl -u {name}"
    if host["firewall_missing"]:
        yield (
            f"{host['name']}: the firewall is not loaded, so etcd and private services are open to the network: run"
            " site.yml, or 'systemctl restart flotilla-firewall' there"
        )
    if host["docker"].get("problem"):
        yield f"{host['name']}: docker: {host['docker']['problem']}"
    if fleet_answers and host["docker"] and not host["in_fleet"]:
        yield f"{host['name']} is not in the fleet"


def uneven(moves: Record | None) -> list[str]:
    """A sentence when units would be better spread otherwise."""
    try:
        count = len(json.loads((moves or {}).get("stdout") or "[]"))
    except ValueError:
        count = 0
    if not count:
        return []
    return [f"units are unevenly spread over the machines: 'fleetctl rebalance --apply' would move {count} of them"]


def network_of(result: Record | None) -> tuple[list[str], list[str]]:
    """Return a line for each machine with its links, and what is wrong; nothing if nobody has asked."""
    if not result or result.get("skipped"):
        return [], []
    try:
        said = json.loads(result.get("stdout") or "")
    except ValueError:
        return [], [f"the network does not answer: {result.get('stderr') or result.get('msg') or 'no reason given'}"]
    links: dict[str, list[str]] = {}
    for link in said["links"]:
        how = f"{link['state']}, {link['milliseconds']} ms, MTU {link['mtu']}" if link["mtu"] else link["state"]
        links.setdefault(f"{link['from']:<16} {link['subnet']}", []).append(f"{link['to']} ({how})")
    return [f"{machine} to {', '.join(own)}" for machine, own in links.items()], list(said["problems"])


def _reboot_problems(hosts: t.Sequence[Record], reboots: Record) -> t.Iterator[str]:
    """Machines that ``reboot.yml`` has drained, and not let be used again."""
    owner = reboots.get(LOCK)
    for host in hosts:
        if not host["draining"] or DRAINED + host["name"] not in reboots:
            continue
        if owner:
            yield (
                f"{host['name']} was drained by the run {owner} of reboot.yml: wait for its end, or if it was killed,"
                f" finish it with reboot.yml -e reboot_owner={owner}"
            )
        else:
            yield f"{host['name']} is still drained by a run of reboot.yml that did not finish: run reboot.yml again"


def _strangers(machines: t.Iterable[Record], known: t.Container[str], units: t.Sequence[Record]) -> t.Iterator[str]:
    """Machines that no play cares for any more: nobody renews their certificates."""
    for machine in machines:
        if machine["id"] in known:
            continue
        count = sum(state["machine_id"] == machine["id"] for unit in units for state in unit["states"])
        yield (
            f"machine {machine['id'][:8]} ({machine['primary_ip']}) is in the fleet and has {count} units, but the"
            " inventory does not have it: add it again; to remove it, run drain.yml and reset.yml for it first, then"
            " delete it from the inventory"
        )


def _warnings(machines: t.Iterable[Record], names: Record) -> t.Iterator[str]:
    """What machines say of themselves, and the one that leads of all members of etcd."""
    for machine in machines:
        name = names.get(machine["id"], machine["id"][:8])
        yield from (text if text.startswith("etcd") else f"{name}: {text}" for text in machine.get("warnings") or [])


def plan_status(
    first: Host,
    cluster: Cluster,
    _controller: Controller,
    gathered: Record,
    etcd: Record,
    machines: Record,
    units: Record,
    moves: Record | None = None,
    reboots: Record | None = None,
    advice: t.Sequence[str] = (),
    now: float | None = None,
    network: Record | None = None,
) -> StatusPlan:
    """Put together what the tasks of the playbook have found.

    :arg gathered: what each host has registered
    :arg etcd: result of ``flotilla.cluster.etcd_cluster_info``
    :arg machines: result of ``flotilla.cluster.fleet_machine_info``
    :arg units: result of ``flotilla.cluster.fleet_unit_info``
    :arg moves: result of ``fleetctl rebalance --format=json``
    :arg reboots: result of ``flotilla.cluster.etcd_kv_info`` for the notes of ``reboot.yml``
    :arg advice: of ``flotilla.cluster.cluster_plan``
    :arg now: seconds since the epoch
    :arg network: result of ``flotilla network --format=json``
    """
    there = cluster.playing
    others = set(cluster.group(first.values["fleet_group"])) - set(gathered)
    moment = datetime.datetime.now(datetime.UTC).timestamp() if now is None else now
    by_id = {machine["id"]: machine for machine in machines.get("machines") or []}
    hosts = [_host(name, gathered[name], name in there, by_id) for name in gathered]
    names = {str(looked_at(gathered[name]).get("machine_id")): name for name in gathered}
    looping = {host["name"]: host["looping"] for host in hosts}
    judged = [unit_of(unit, names, looping) for unit in units.get("units") or []]
    problems = [*_failed(etcd, "etcd"), *(f"etcd: {text}" for text in etcd.get("problems") or [])]
    problems += [*_failed(machines, "fleet"), *([] if machines.get("failed") else _failed(units, "fleet"))]
    for host in hosts:
        problems += _host_problems(host, not machines.get("failed"))
    # a host that did not answer, or was not asked, may be any of them
    if not others and all(looked_at(gathered[name]) for name in gathered):
        problems += _strangers(by_id.values(), names, units.get("units") or [])
    problems += [*_failed(reboots or {}, "etcd"), *_reboot_problems(hosts, (reboots or {}).get("data") or {})]
    links, of_network = network_of(network)
    problems += [] if machines.get("failed") else of_network
    for unit in judged:
        if unit["bad"]:
            states = ", ".join(f"{_word(place)} on {place['host']}" for place in unit["places"]) or "on no machine"
            problems.append(f"unit {unit['name']} is {states}" + (f": {unit['reason']}" if unit["reason"] else ""))
    return StatusPlan(
        problems=problems,
        advice=[
            *advice,
            *_warnings(by_id.values(), names),
            *(
                f"{name}: {text}"
                for name in there
                for text in (gathered[name].get("__status_member") or {}).get("findings") or []
            ),
            *uneven(moves),
        ],
        members=list(etcd.get("members") or []),
        hosts=hosts,
        units=judged,
        links=links,
        time=f"{datetime.datetime.fromtimestamp(moment, datetime.UTC):%Y-%m-%d %H:%M} UTC",
    )
