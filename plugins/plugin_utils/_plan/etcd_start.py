# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How members of etcd start: as a new cluster, in one that runs, or just so."""

from __future__ import annotations

import typing as t

from ...module_utils._etcd.local import parse_bootstrap, parse_peer_url
from .hosts import Host

Member = t.Mapping[str, str]
Seen = t.Mapping[str, t.Any]
Running = t.Mapping[str, t.Any]


def peer_url(member: Member, peer_port: int) -> str:
    """Return the URL at which other members reach this one."""
    return f"https://{member['url_host']}:{peer_port}"


def options(members: t.Sequence[Member], peer_port: int, state: str, token: str) -> str:
    """Return the options that only a member without data needs."""
    cluster = ",".join(f"{member['name']}={peer_url(member, peer_port)}" for member in members)
    return f"--initial-cluster={cluster} --initial-cluster-state={state} --initial-cluster-token={token}"


def member_of(member: Member, running: t.Sequence[Running], peer_port: int) -> Running | None:
    """Return what a host is in the cluster, or which member had its name before."""
    matches = [item for item in running if peer_url(member, peer_port) in item["peer_urls"]]
    return next(iter(matches + [item for item in running if item["name"] == member["name"]]), None)


def moved(member: Member, present: Running, peer_port: int) -> str:
    """Say that a member has another address in the inventory than in the cluster."""
    host = member["host"]
    return (
        f"{host} is a member at {', '.join(present['peer_urls'])}, and in the inventory at"
        f" {peer_url(member, peer_port)}: run etcd_replace.yml -e etcd_replace_host={host} first"
    )


def strangers(
    members: t.Sequence[Member], running: t.Sequence[Running], group: str, remove: t.Collection[str] = ()
) -> t.Iterator[str]:
    """Members that the inventory does not name, one sentence each."""
    names = [member["name"] for member in members]
    for item in running:
        if item["joined"] and item["name"] not in [*names, *remove]:
            yield (
                f"{item['name']} is a member and not in the group {group}: put it back into the group, or remove it"
                f" with etcd_scale.yml -e etcd_scale_remove={item['name']}"
            )


def _name(item: t.Mapping[str, t.Any], empty: t.Sequence[Member], peer_port: int) -> str:
    """Return the name of an entry of the member list; one that was added has none before it joins."""
    waiting = [member["name"] for member in empty if peer_url(member, peer_port) in item["peer_urls"]]
    return (waiting or [item["name"]])[0]


def _running(
    members: t.Sequence[Member],
    running: t.Sequence[Running],
    here: t.Sequence[Member],
    empty: t.Sequence[Member],
    peer_port: int,
    token: str,
    group: str,
    remove: t.Collection[str],
) -> dict[str, t.Any]:
    """A cluster runs: hosts without data join it, or start under an entry that waits for them."""
    problems = []
    # exactly the member list: etcd compares the two
    cluster = ",".join(
        f"{_name(item, empty, peer_port)}={address}" for item in running for address in item["peer_urls"]
    )
    existing = f"--initial-cluster={cluster} --initial-cluster-state=existing --initial-cluster-token={token}"
    start: dict[str, str] = {}
    join = []
    for member in here:
        host, entry = member["host"], member_of(member, running, peer_port)
        replace = f"run etcd_replace.yml -e etcd_replace_host={host}"
        if entry is not None and peer_url(member, peer_port) not in entry["peer_urls"]:
            problems.append(moved(member, entry, peer_port))
        elif entry is None and member not in empty:
            problems.append(f"{host} has data of a member that the running cluster does not know: {replace}")
        elif entry is not None and member in empty and entry["joined"]:
            problems.append(
                f"{host} has lost its data: it is member {entry['id']} of the running cluster, and would come back"
                f" without its committed entries; {replace}"
            )
        if entry is None or entry.get("learner"):
            join.append(host)
        if entry is not None and member in empty:
            start[host] = existing
    problems += strangers(members, running, group, remove) if join else []
    return {"start": start, "join": join, "problems": problems}


def _new(
    members: t.Sequence[Member],
    empty: t.Sequence[Member],
    seen: t.Mapping[str, Seen],
    peer_port: int,
    token: str,
    found_by: str,
) -> tuple[dict[str, str], list[str]]:
    """No cluster answers: a new one may be formed only by all members, and only if none ever was."""
    problems = []
    wanted = found_by or options(members, peer_port, "new", token)
    absent = [member["host"] for member in members if member["host"] not in seen]
    if absent:
        problems.append(
            f"{', '.join(absent)} of the etcd group are not in this play and no etcd answers"
            " there: a new cluster needs all its members, so run without --limit and without serial"
        )
    formed = [
        member["host"]
        for member in members
        if seen.get(member["host"], {}).get("local", {}).get("data") and not seen[member["host"]]["local"]["bootstrap"]
    ]
    if formed:
        problems.append(
            f"{', '.join(member['host'] for member in empty)} has no data, while"
            f" {', '.join(formed)} has the data of a cluster that does not answer: bring that cluster"
            " back first (start etcd on the hosts that have data), then run again"
        )
    for host, one in seen.items():
        other = one["local"]["bootstrap"]
        if one["local"]["data"] and other and other != wanted:
            problems.append(
                f"{host} had begun to form a different cluster ({other}) than the inventory describes"
                f" ({wanted}): if it holds nothing of value, stop etcd and empty its data directory"
                " there, then run again"
            )
    return {member["host"]: wanted for member in empty}, problems


def _renumbered(here: t.Sequence[Member], seen: t.Mapping[str, Seen], peer_port: int, token: str) -> list[str]:
    """Members look for each other where they were. With one address less than a majority they never have a leader."""
    before = {member["host"]: seen[member["host"]]["local"].get("peer_url") for member in here}
    changed = [
        member["host"] for member in here if before[member["host"]] not in (None, "", peer_url(member, peer_port))
    ]
    if len(here) < 2 or len(changed) <= (len(here) - 1) // 2:
        return []
    told = (
        f"{', '.join(changed)} had other addresses when etcd was set up ({', '.join(str(before[x]) for x in changed)})"
    )
    if any(seen[host]["local"].get("elsewhere") for host in changed):
        return [
            f"{told}, and it runs there: change the address of one host at a time in the inventory, each time followed"
            f" by etcd_replace.yml -e etcd_replace_host={changed[0]}, and so on"
        ]
    return [
        f"{told}, where the members would look for each other for ever: give them back, or make a new cluster of the"
        f" data of one with etcd_recover.yml -e etcd_recover_survivor={changed[0]} -e etcd_confirm={token}"
    ]


# what role etcd notes on a host until its member has a vote
JOINING = "joining"


def _unfinished(seen: t.Mapping[str, Seen]) -> list[str]:
    """Data that a playbook has begun to change are for that playbook alone."""
    hosts: dict[str, list[str]] = {}
    for host, one in seen.items():
        hosts.setdefault(one["local"].get("unfinished", ""), []).append(host)
    return [
        f"{playbook} was killed while it changed the data of etcd on {', '.join(names)}: run it again, as nothing else"
        " knows which data to keep"
        for playbook, names in hosts.items()
        if playbook not in ("", JOINING)
    ]


def _waits(local: t.Mapping[str, t.Any]) -> bool:
    """Whether a member was begun and has not got as far as its log, which it writes when it knows all others."""
    return bool(local["data"] and local["bootstrap"] and not local.get("log", True))


def decide(
    members: t.Sequence[Member],
    seen: t.Mapping[str, Seen],
    peer_port: int = 2380,
    *,
    token: str,
    found_by: str = "",
    group: str = "etcd",
    remove: t.Collection[str] = (),
) -> dict[str, t.Any]:
    """Decide which hosts start as members of a new cluster, which join one that runs, and which just start.

    It goes by what hosts have and running members say, never by the inventory alone: whatever could form a second
    cluster, or bring back a member without its data, is a problem.

    :arg seen: by host what ``etcd_cluster_info`` returned; what is not in there does not exist
    :arg found_by: options by which members find each other when they are not told all addresses
    :arg remove: names of members that are about to leave
    :returns: ``start``, the options of each host that starts without data; ``join``, hosts to add to the cluster that
        runs; ``forms``, whether they make a new one; ``again``, hosts that wait with an older token; ``problems``
    """
    nothing: dict[str, t.Any] = {"start": {}, "join": [], "forms": False, "again": []}
    unfinished = _unfinished(seen)
    if unfinished:
        return {**nothing, "problems": unfinished}
    lists = [there["members"] for there in seen.values() if there["members"]]
    here = [member for member in members if member["host"] in seen]
    again = [member["host"] for member in here if found_by and not lists and _waits(seen[member["host"]]["local"])]
    empty = [member for member in here if member["host"] in again or not seen[member["host"]]["local"]["data"]]
    if not empty and not lists:
        return {**nothing, "problems": _renumbered(here, seen, int(peer_port), token)}
    clusters = {tuple(sorted(item["id"] for item in running)) for running in lists}
    if len(clusters) > 1:
        return {
            **nothing,
            "problems": [
                "hosts of the etcd group belong to different clusters: "
                + "; ".join(", ".join(ids) for ids in sorted(clusters))
                + " (member ids); decide which one to keep and empty the other's data directories"
            ],
        }
    if lists:
        decision = _running(members, lists[0], here, empty, int(peer_port), token, group, remove)
    else:
        start, problems = _new(members, empty, seen, int(peer_port), token, found_by)
        decision = {"start": start, "problems": problems, "forms": True, "again": again}
    return {**nothing, **({"problems": decision["problems"]} if decision["problems"] else decision)}


def listens(host: Host, unit: str, port: int, address: str) -> bool:
    """Whether a unit listens at an address of a host, as far as it was looked at."""
    wanted = {"unit": unit, "port": port, "proto": "tcp", "address": address}
    return any(all(entry[key] == value for key, value in wanted.items()) for entry in host.facts.get("listening", ()))


def without_member(hosts: t.Iterable[Host], idle: t.Container[str]) -> dict[str, Seen]:
    """What hosts have of a member, from the look at each, when no member can run on any; {} when one may."""
    at_rest: dict[str, Seen] = {}
    for host in hosts:
        if host.name not in idle or not {"etcd_data", "etcd_bootstrap"} <= set(host.facts.get("paths", ())):
            return {}
        local = {
            "data": host.path("etcd_data")["kind"] == "directory",
            "bootstrap": parse_bootstrap(host.path("etcd_bootstrap")["text"]),
            "log": host.path("etcd_log")["kind"] == "directory",
            "unfinished": host.path("etcd_unfinished")["text"].strip(),
            "peer_url": parse_peer_url(host.path("etcd_unit")["text"]),
            "elsewhere": any(entry["unit"] == "etcd.service" for entry in host.facts.get("listening", ())),
        }
        at_rest[host.name] = {"members": [], "local": local}
    return at_rest
