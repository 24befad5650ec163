# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is wrong with the settings of members of etcd."""

from __future__ import annotations

import collections
import ipaddress
import json
import re
import typing as t

from ...module_utils._common.etcd_versions import discovery_problem, flag_problems, parse
from .etcd_programs import Release
from .hosts import Cluster, Host
from .settings import Etcd

Member = t.Mapping[str, str]


def size_problems(group: str, count: int, allow_even: bool) -> list[str]:
    """Judge the number of members."""
    if count == 0:
        return [
            f"the group {group} has no host: name 1, 3 or 5 hosts in it, or set etcd_group to the"
            " group that the etcd members are in"
        ]
    if count % 2 == 0 and not allow_even:
        return [
            f"the group {group} has {count} members, which tolerate {_failures((count - 1) // 2)}, no more than"
            f" {count - 1} would: use {count - 1} or {count + 1}, or set etcd_allow_even"
        ]
    return []


def _failures(count: int) -> str:
    return {0: "no failure", 1: "1 failure"}.get(count, f"{count} failures")


def member_problems(members: t.Sequence[Member]) -> list[str]:
    """Judge names and addresses, each and together."""
    problems = []
    for member in members:
        host, address, name = member["host"], member["address"], member["name"]
        if not address:
            problems.append(
                f"the address of {host} is not known: set bootstrap_address for it, or make ansible_host an IP address"
            )
        elif not _usable(address):
            problems.append(f"etcd_address of {host} is {address!r}: give an IP address that other hosts can reach")
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}", name):
            problems.append(f"etcd_name of {host} is {name!r}: use letters, digits, '.', '_' and '-'")
    for what, key in (("etcd_address", "address"), ("etcd_name", "name")):
        count = collections.Counter(member[key] for member in members if member[key])
        for value in sorted(item for item, times in count.items() if times > 1):
            hosts = " and ".join(member["host"] for member in members if member[key] == value)
            problems.append(f"{hosts} have the same {what} {value}: each member needs its own")
    return problems


def _usable(address: str) -> bool:
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return False
    return not (parsed.is_loopback or parsed.is_unspecified or parsed.is_multicast)


def port_problems(settings: Etcd) -> list[str]:
    """Judge the three ports."""
    ports = {key: getattr(settings, key) for key in ("client_port", "peer_port", "metrics_port")}
    problems = [f"etcd_{key} is {port}: give 1 to 65535" for key, port in ports.items() if not 0 < port < 65536]
    if len(set(ports.values())) < len(ports):
        shown = ", ".join(f"etcd_{key} {port}" for key, port in ports.items())
        problems.append(f"two of the ports are the same ({shown}): give three different ones")
    return problems


def release_problems(settings: Etcd, wanted: Release) -> list[str]:
    """Judge where a release comes from."""
    problems = []
    if not re.fullmatch(r"\d+\.\d+\.\d+[A-Za-z0-9.+-]*", wanted.version):
        problems.append(
            f"etcd_release_version is {wanted.version!r}: etcd_source is 'release', so give the version of the archive,"
            " such as 3.6.18"
        )
    if not re.match(r"(https://|file:///|/).+", wanted.url):
        problems.append(
            f"etcd_release_url is {wanted.url!r}: give an https:// URL or the absolute path of an archive on the"
            " controller"
        )
    if not wanted.sha256 and not wanted.kept:
        problems.append(
            f"the SHA-256 of etcd {wanted.version}'s archive is not known here: give the 64 hexadecimal digits from the"
            " release's SHA256SUMS as etcd_release_sha256"
        )
    if not re.fullmatch(r"([0-9a-f]{64})?", wanted.sha256):
        problems.append(
            f"etcd_release_sha256 is {wanted.sha256!r}: give the 64 hexadecimal digits from the release's SHA256SUMS"
        )
    if settings.enable_v2 and (parse(wanted.version) or ())[:2] >= (3, 6):
        problems.append(
            f"etcd_enable_v2 is set and etcd_release_version is {wanted.version}: etcd has the v2 API, up to 3.5 only,"
            " so use a release of 3.5 or leave etcd_enable_v2 unset"
        )
    return problems


def bootstrap_problems(settings: Etcd, count: int, version: str) -> list[str]:
    """Judge how members are to find each other."""
    if settings.bootstrap == "srv":
        if re.fullmatch(r"[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?", settings.discovery_srv):
            return []
        return [
            f"etcd_discovery_srv is {settings.discovery_srv!r}: etcd_bootstrap is 'srv', so give the domain that has"
            " the SRV records, such as example.org"
        ]
    if settings.bootstrap != "discovery":
        return []
    problems = []
    protocol = settings.discovery_protocol or "v2"
    if count > 9:
        problems.append(f"the group has {count} members: discovery is for 9 at most, so set etcd_bootstrap to static")
    if protocol == "v2" and not settings.discovery_url and not settings.discovery_token:
        problems.append(
            "etcd_discovery_url is empty: etcd_bootstrap is 'discovery', so give the URL of a v2 discovery service"
        )
    if protocol == "v3" and not settings.discovery_endpoints:
        problems.append(
            "etcd_discovery_endpoints is empty: etcd_bootstrap is 'discovery', so give the https:// URLs of the"
            " registry"
        )
    if protocol == "v3":
        problems += [
            f"etcd_discovery_endpoints has {url!r}: give https:// URLs, as a token is a secret"
            for url in settings.discovery_endpoints
            if not re.fullmatch(r"https://[^/,\s]+/?", str(url))
        ]
    problem = discovery_problem(version, protocol)
    return [*problems, problem] if problem else problems


def problems(
    members: t.Sequence[Member],
    host: str,
    settings: Etcd,
    *,
    wanted: Release | None,
    version: str,
    forks: int,
    addresses: t.Collection[str] = (),
) -> list[str]:
    """All that is wrong with the settings of a member, each in one sentence.

    :arg host: the member's name in the inventory
    :arg wanted: the release that is to run, None for the distribution's etcd
    :arg version: of the etcd that is to run, "" when it is not known yet
    :arg addresses: of the host; without any its own is not compared
    """
    errors = size_problems(settings.group, len(members), settings.allow_even)
    errors += member_problems(members)
    errors += port_problems(settings)
    errors += release_problems(settings, wanted) if wanted else []
    errors += bootstrap_problems(settings, len(members), version)
    errors += flag_problems(version, settings.extra_flags)
    mine = next((member for member in members if member["host"] == host), None)
    if members and mine is None:
        errors.append(
            f"{host} is not in the group {settings.group}: run the role only on members, or name"
            " their group in etcd_group"
        )
    if mine and addresses and _usable(mine["address"]) and mine.get("listen_address", mine["address"]) not in addresses:
        errors.append(
            f"etcd_address of {host} is {mine['address']}, which is not one of the host's addresses"
            f" ({', '.join(sorted(addresses))})"
        )
    quorum = len(members) // 2 + 1
    if forks < quorum:
        errors.append(
            f"forks is {forks}: {quorum} of {len(members)} members must start at the same"
            " time, so run with --forks of at least that"
        )
    if not re.fullmatch(r"\d+|(\d+(\.\d+)?(ms|s|m|h))+", settings.auto_compaction_retention):
        errors.append(
            f"etcd_auto_compaction_retention is {settings.auto_compaction_retention!r}: give a duration such as 1h or"
            " 30m, or a whole number of hours"
        )
    if settings.heartbeat_interval < 1:
        errors.append(f"etcd_heartbeat_interval is {settings.heartbeat_interval}: give milliseconds, such as 100")
    elif settings.election_timeout < 5 * settings.heartbeat_interval:
        errors.append(
            f"etcd_election_timeout is {settings.election_timeout}: give at least five times"
            f" etcd_heartbeat_interval ({settings.heartbeat_interval})"
        )
    return errors


def choice_problems(host: Host, cluster: Cluster, variable: str, meant: str) -> list[str]:
    """Judge a variable that has to name a host of the group."""
    name, group = host.values[variable], host.values["etcd_group"]
    if name not in cluster.group(group):
        return [f"{variable} is {json.dumps(name)}: give {meant}, one of {', '.join(cluster.group(group))}"]
    if name not in cluster.playing:
        return [f"{variable} is {name}, which has failed in this play: fix the errors above, and run again"]
    return []


def unconfirmed(host: Host, loss: str) -> list[str]:
    """Who gives up data has to name the cluster."""
    token = host.values["etcd_token"]
    if host.values["etcd_confirm"] == token:
        return []
    return [f"{loss}: set etcd_confirm to {token} if that is what you want"]
