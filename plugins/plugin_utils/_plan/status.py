# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The report of playbook status.yml: what fleetd has found, and what it cannot see of etcd and of the hosts."""

from __future__ import annotations

import dataclasses
import datetime
import errno
import json
import typing as t

from . import etcd_daily
from .etcd_backup import locate_copies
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
    :ivar snapshot: a sentence about the newest snapshot of etcd on the controller
    :ivar what_if: whether any one machine may die, and then what the death of each would cost; a line each
    """

    problems: list[str]
    advice: list[str]
    members: list[Record]
    hosts: list[dict[str, t.Any]]
    units: list[dict[str, t.Any]]
    time: str
    links: list[str] = dataclasses.field(default_factory=list)
    snapshot: str = ""
    what_if: list[str] = dataclasses.field(default_factory=list)


def _failed(result: Record, what: str) -> list[str]:
    """A sentence when a question got no answer."""
    return [f"{what} does not answer: {result.get('msg', 'no reason given')}"] if result.get("failed") else []


def _read_units(result: Record | None) -> tuple[float, list[dict[str, str]]]:
    """Return a host's uptime and its services, from the output of ``/proc/uptime`` and then of ``systemctl show``."""
    uptime, _newline, text = str((result or {}).get("stdout") or "0").partition("\n")
    blocks = text.split("\n\n")
    units = [dict(line.split("=", 1) for line in block.splitlines() if "=" in line) for block in blocks]
    return float(uptime.split()[0]), units


def looping_of(result: Record | None) -> list[str]:
    """Services that end again and again; one that runs just now may be among them."""
    uptime, units = _read_units(result)
    names = []
    for unit in units:
        started = int(unit.get("ExecMainStartTimestampMonotonic") or 0) / 1e6
        if int(unit.get("NRestarts") or 0) >= MANY_RESTARTS and uptime - started < RECENT:
            names.append(unit["Id"])
    return names


def describe_snapshot(host: Host, controller: Controller, here: str, now: float) -> str:
    """Return how old the newest snapshot of etcd on the controller is."""
    folder = locate_copies(host, controller, here)
    if not (name := etcd_daily.find_newest_copy(host, controller, folder)):
        return "this controller has no snapshot: site.yml fetches the members' daily one, and etcd_backup.yml a new one"
    saved = datetime.datetime.strptime(etcd_daily.read_time(host, name), etcd_daily.TIME_FORMAT)
    hours = max(0, int(now - saved.replace(tzinfo=datetime.UTC).timestamp()) // 3600)
    age = f"{hours // 24} days" if hours >= 48 else f"{hours} h"
    return f"the newest snapshot on this controller is {age} old: {folder}/{name}"


def _list_failed_snapshots(gathered: Record) -> list[str]:
    return [
        f"{name}: the daily snapshot of etcd has failed: look at journalctl -u {etcd_daily.SERVICE}"
        for name, variables in gathered.items()
        for unit in _read_units(variables.get("__status_restarts"))[1]
        if (unit.get("Id"), unit.get("ActiveState")) == (etcd_daily.SERVICE, "failed")
    ]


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


def unit_of(unit: Record, hosts: Record) -> dict[str, t.Any]:
    """A unit in short: what it is, where, and why not."""
    places = [
        {"host": hosts.get(state["machine_id"], state["machine_id"][:8]), "sub": state["sub"]}
        for state in unit["states"]
    ]
    reason = next((state["error"] for state in unit["states"] if state["error"]), unit["reason"])
    for machine, host in hosts.items():
        reason = reason.replace(machine, host) if machine else reason
    return {"name": unit["name"], "desired": unit["desired_state"], "reason": reason, "places": places}


def findings_of(result: Record) -> tuple[list[str], list[str]]:
    """Return what fleetd has found wrong, and its advice, from the result of ``flotilla status --format=json``."""
    try:
        # of the members of etcd the playbook has a newer answer
        found = [one for one in json.loads(result.get("stdout") or "")["problems"] if one["state"] != "silent"]
    except (ValueError, KeyError):
        why = result.get("stderr") or result.get("msg") or "it may be older than this collection: run site.yml"
        return [f"fleetd gives no status: {why}"], []
    return [one["text"] for one in found if one["is_wrong"]], [one["text"] for one in found if not one["is_wrong"]]


def list_costs(result: Record) -> list[str]:
    """Return the lines about deaths of machines, from the result of ``flotilla status --format=json``."""
    try:
        return list(json.loads(result.get("stdout") or "")["what_if_lines"])
    except (ValueError, KeyError):  # findings_of() tells of that
        return []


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


def plan_status(
    first: Host,
    cluster: Cluster,
    controller: Controller,
    gathered: Record,
    etcd: Record,
    machines: Record,
    units: Record,
    status: Record,
    moves: Record | None = None,
    reboots: Record | None = None,
    advice: t.Sequence[str] = (),
    now: float | None = None,
    network: Record | None = None,
    here: str = "",
) -> StatusPlan:
    """Put together what the tasks of the playbook have found.

    :arg gathered: what each host has registered
    :arg etcd: result of ``flotilla.cluster.etcd_cluster_info``
    :arg machines: result of ``flotilla.cluster.fleet_machine_info``
    :arg units: result of ``flotilla.cluster.fleet_unit_info``
    :arg status: result of ``flotilla status --format=json``
    :arg moves: result of ``fleetctl rebalance --format=json``
    :arg reboots: result of ``flotilla.cluster.etcd_kv_info`` for the notes of ``reboot.yml``
    :arg advice: of ``flotilla.cluster.cluster_plan``
    :arg now: seconds since the epoch
    :arg network: result of ``flotilla network --format=json``
    :arg here: the folder in which the command was called
    """
    there = cluster.playing
    others = set(cluster.group(first.values["fleet_group"])) - set(gathered)
    moment = datetime.datetime.now(datetime.UTC).timestamp() if now is None else now
    by_id = {machine["id"]: machine for machine in machines.get("machines") or []}
    hosts = [_host(name, gathered[name], name in there, by_id) for name in gathered]
    names = {str(looked_at(gathered[name]).get("machine_id")): name for name in gathered}
    problems = [*_failed(etcd, "etcd"), *(f"etcd: {text}" for text in etcd.get("problems") or [])]
    problems += [*_failed(machines, "fleet"), *([] if machines.get("failed") else _failed(units, "fleet"))]
    for host in hosts:
        problems += _host_problems(host, not machines.get("failed"))
    # a host that did not answer, or was not asked, may be any of them
    if not others and all(looked_at(gathered[name]) for name in gathered):
        problems += _strangers(by_id.values(), names, units.get("units") or [])
    problems += [*_failed(reboots or {}, "etcd"), *_reboot_problems(hosts, (reboots or {}).get("data") or {})]
    links, of_network = network_of(network)
    wrong, fleetd_advice = findings_of(status)
    problems += [] if machines.get("failed") else [*of_network, *wrong]
    return StatusPlan(
        problems=problems,
        advice=[
            *advice,
            *fleetd_advice,
            *(
                f"{name}: {text}"
                for name in there
                for text in (gathered[name].get("__status_member") or {}).get("findings") or []
            ),
            *_list_failed_snapshots(gathered),
            *uneven(moves),
        ],
        members=list(etcd.get("members") or []),
        hosts=hosts,
        units=[unit_of(unit, names) for unit in units.get("units") or []],
        links=links,
        what_if=list_costs(status),
        snapshot=describe_snapshot(first, controller, here, moment),
        time=f"{datetime.datetime.fromtimestamp(moment, datetime.UTC):%Y-%m-%d %H:%M} UTC",
    )
