# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What keeps hosts from becoming a cluster."""

from __future__ import annotations

import collections
import difflib
import ipaddress
import re
import typing as t

Hosts = t.Mapping[str, t.Mapping[str, t.Any]]
Problem = tuple[str, str]  # host, sentence

LABEL = re.compile(r"^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$", re.IGNORECASE)
# the lowest on which the modules run
PYTHON = "3.9"
MACHINE_ID = re.compile(r"^[0-9a-f]{32}$")


# --- one host -------------------------------------------------------------------------------------------------


def _version(text: str) -> tuple[int, ...]:
    return tuple(int(part) for part in re.findall(r"\d+", text)[:3])


def system_problems(host: t.Mapping[str, t.Any], systems: t.Mapping[str, t.Any]) -> t.Iterator[str]:
    """Operating system and init of one host."""
    release = host["os"]
    accepted = systems.get(release["id"]) or []
    versions = [str(version) for version in (accepted if isinstance(accepted, list) else [accepted])]
    if systems and release["version_id"] not in versions:
        supported = "; ".join(f"{name} {', '.join(map(str, systems[name]))}" for name in sorted(systems))
        shown = release["pretty_name"] or f"{release['id']} {release['version_id']}"
        yield (
            f"the operating system is {shown} ({release['id']} {release['version_id'] or 'without version'});"
            f" supported are: {supported} (bootstrap_systems)."
            " To try this one at your own risk, set bootstrap_systems: {}"
            + ("." if versions else ", and bootstrap_package_names for packages that Debian calls otherwise.")
        )
    if host["init"] != "systemd":
        yield f"process 1 is {host['init']}, not systemd; fleet and the roles need a host booted with systemd."


def python_problems(host: t.Mapping[str, t.Any], lowest: str) -> t.Iterator[str]:
    """Python of one host."""
    if _version(host["python"]) < _version(lowest):
        yield (
            f"Python is {host['python']}, but modules need {lowest} or newer;"
            " point ansible_python_interpreter at a newer one."
        )


def machine_id_problems(host: t.Mapping[str, t.Any]) -> t.Iterator[str]:
    """Form of the machine-id of one host."""
    machine_id = host["machine_id"]
    if not MACHINE_ID.match(machine_id) or not machine_id.strip("0"):
        yield (
            f"the machine-id is {machine_id!r}, but it must be 32 hexadecimal digits, not all zero; run"
            " 'rm -f /etc/machine-id && systemd-machine-id-setup' there and reboot it."
        )


def hostname_problems(name: str) -> t.Iterator[str]:
    """Form of a host name, after RFC 1123."""
    if len(name) > 253 or not all(LABEL.match(label) for label in name.split(".")):
        yield (
            f"the name {name!r} is no host name: each part must be 1 to 63 letters, digits or '-', and start and end"
            " with a letter or digit; set bootstrap_hostname or rename it."
        )


def _by_address(addresses: t.Mapping[str, str]) -> dict[str, str]:
    """Addresses and the variables that give them, joined; one slip usually reaches several variables."""
    variables_of: dict[str, list[str]] = {}
    for variable, address in sorted(addresses.items()):
        variables_of.setdefault(address, []).append(variable)
    return {address: " and ".join(variables) for address, variables in variables_of.items()}


def address_problems(host: t.Mapping[str, t.Any], addresses: t.Mapping[str, str]) -> t.Iterator[str]:
    """Addresses at which one host is said to be reached."""
    for address, variables in _by_address(addresses).items():
        shown = f"{variables} {address!r}"
        if not address:
            yield f"the address is not known: set {variables}, or ansible_host to an IP address."
            continue
        try:
            parsed = ipaddress.ip_address(address)
        except ValueError:
            yield f"{shown} is not an IP address; give one like 192.0.2.11 or 2001:db8::11, without a port."
            continue
        if parsed.is_loopback or parsed.is_unspecified or parsed.is_multicast or parsed.is_link_local:
            yield f"{shown} cannot be reached by other hosts; give an address of its network card."
        elif not any(ipaddress.ip_address(own.split("%")[0]) == parsed for own in host["addresses"]):
            yield (
                f"{shown} is not an address of the host ({', '.join(host['addresses']) or 'it has none'});"
                f" set {variables} to the one at which the other hosts reach it."
            )


def port_problems(host: t.Mapping[str, t.Any], ports: t.Sequence[t.Mapping[str, t.Any]]) -> t.Iterator[str]:
    """Ports of one host that are claimed twice or held by something else."""
    claims: dict[tuple[str, int], set[str]] = collections.defaultdict(set)
    for claim in ports:
        claims[claim.get("proto") or "tcp", int(claim["port"])].add(claim["unit"])
    for (proto, port), units in sorted(claims.items()):
        shown = f"{proto} port {port}"
        if not 0 < port < 65536:
            yield f"{shown} for {', '.join(sorted(units))} does not exist; ports go from 1 to 65535."
        if len(units) > 1:
            yield f"{shown} is wanted by {' and by '.join(sorted(units))}; give each a port of its own."
        holders = {
            (entry["process"] or "an unknown process", entry["pid"], entry["unit"])
            for entry in host.get("listening", [])
            if entry["proto"] == proto and entry["port"] == port and entry["unit"] not in units
        }
        for process, pid, unit in sorted(holders):
            place = f", process {pid}" + (f" of {unit}" if unit else "") if pid else ""
            yield (
                f"{shown}, which {', '.join(sorted(units))} needs, is used by {process}{place};"
                " stop that or choose another port."
            )


def clock_offset(entry: t.Mapping[str, t.Any]) -> float:
    """Seconds by which a host's clock is surely ahead of the controller's (below 0: behind).

    The host read its clock at some moment between asking and answer; so long as its reading lies in between, nothing
    can be said against it, however long the host took.
    """
    time = float(entry["host"]["time"])
    if time > float(entry["answered_at"]):
        return time - float(entry["answered_at"])
    return min(0.0, time - float(entry["asked_at"]))


# --- hosts beside each other ----------------------------------------------------------------------------------


def _same(values: t.Mapping[str, str]) -> list[tuple[str, list[str]]]:
    """Values that more than one host has, with the hosts; compared without regard to case."""
    seen: dict[str, list[str]] = collections.defaultdict(list)
    for name, value in values.items():
        if value:
            seen[value.lower()].append(name)
    return [(value, names) for value, names in seen.items() if len(names) > 1]


def shared_machine_ids(hosts: Hosts) -> t.Iterator[str]:
    """Hosts with one machine-id; a machine that is in the inventory twice is told from a clone by its boot-id."""
    for machine_id, names in _same({name: entry["host"]["machine_id"] for name, entry in hosts.items()}):
        boots = {hosts[name]["host"]["boot_id"] for name in names}
        if len(boots) == 1:
            yield (
                f"{', '.join(names)}: they are one and the same machine (machine-id {machine_id}, same boot);"
                " check ansible_host and remove all but one from the inventory."
            )
        else:
            yield (
                f"{', '.join(names)}: they share the machine-id {machine_id} (cloned image?). Run"
                " 'systemd-id128 new > /etc/machine-id' on all but one of them and reboot it."
            )


def shared_names(hosts: Hosts) -> t.Iterator[str]:
    """Hosts with one name."""
    for name, names in _same({name: _hostname(entry) for name, entry in hosts.items()}):
        yield f"{', '.join(names)}: they share the host name {name!r}; set bootstrap_hostname for each, or rename them."
    for name, names in _same({name: name for name in hosts}):
        yield f"{', '.join(names)}: their names in the inventory differ only in case ({name}); rename all but one."


def shared_addresses(hosts: Hosts) -> t.Iterator[str]:
    """Hosts that are said to be reached at one address."""
    users: dict[str, dict[str, set[str]]] = {}
    for name, entry in hosts.items():
        for variable, address in (entry.get("addresses") or {}).items():
            if address:
                users.setdefault(address.lower(), {}).setdefault(variable, set()).add(name)
    for address, by_variable in users.items():
        shared = [variable for variable, names in sorted(by_variable.items()) if len(names) > 1]
        names = sorted({name for variable in shared for name in by_variable[variable]})
        if names:
            yield f"{', '.join(names)}: they have the same {' and '.join(shared)}, {address}; give each its own."


def clock_problems(hosts: Hosts, tolerance: float) -> t.Iterator[Problem | str]:
    """Clocks that are off. When all are off alike, it is the controller's that is wrong."""
    offsets = {name: clock_offset(entry) for name, entry in hosts.items() if "answered_at" in entry}
    wrong = {name: offset for name, offset in offsets.items() if abs(offset) > tolerance}
    if len(wrong) > 1 and len(wrong) == len(hosts) and max(wrong.values()) - min(wrong.values()) <= tolerance:
        offset = min(wrong.values(), key=abs)
        relation = "behind" if offset > 0 else "ahead of"
        yield (
            f"The controller's clock is {abs(offset):.0f} s {relation} those of all hosts, which agree with each other;"
            f" at most {tolerance:g} s are allowed (bootstrap_clock_tolerance). Set it."
        )
        return
    for name, offset in wrong.items():
        yield (
            name,
            f"the clock is {abs(offset):.0f} s {'ahead of' if offset > 0 else 'behind'} the controller's;"
            f" at most {tolerance:g} s are allowed (bootstrap_clock_tolerance). Set it, for example with"
            " 'timedatectl set-ntp true'.",
        )


def other_etcd_problems(hosts: Hosts, members: t.Sequence[str]) -> t.Iterator[Problem]:
    """Members on whose hosts the etcd of something else runs."""
    for name in members:
        data = hosts[name]["host"].get("other_etcd") if name in hosts else ""
        if data:
            yield (
                name,
                f"etcd.service runs there already, for something else: it has {data}. Take the host out of the group"
                " of etcd members, or move that data away and run 'systemctl disable --now etcd.service'.",
            )


def etcd_problems(group: str, members: t.Sequence[str], allow_even: bool) -> t.Iterator[str]:
    """Number of etcd members."""
    count = len(members)
    if not group:
        return
    if count == 0:
        yield (
            f"The inventory has no host in the group {group!r}, so there would be no etcd; put 1, 3 or 5 hosts in it,"
            " name another group in etcd_group, or set bootstrap_etcd_group to '' if no etcd is wanted."
        )
    elif count % 2 == 0 and not allow_even:
        losses = (count - 1) // 2
        tolerate = f"tolerate {losses or 'no'} failure{'s' if losses > 1 else ''}"
        yield (
            f"The group {group!r} has {count} hosts, and {count} etcd members {tolerate}, no more than {count - 1}"
            f" would; use {count - 1} or {count + 1}, or set etcd_allow_even."
        )


def group_problems(wanted: t.Iterable[str], groups: t.Iterable[str]) -> t.Iterator[str]:
    """Groups that the inventory does not have, but one that is nearly called so."""
    known = set(groups)
    for group in sorted(set(wanted) - known - {""}):
        for close in difflib.get_close_matches(group, known, 1, 0.85):
            yield f"The inventory has no group {group!r}, but {close!r}: rename it, or its hosts get nothing."


# --- all together ----------------------------------------------------------------------------------------------


def _hostname(entry: t.Mapping[str, t.Any]) -> str:
    return str(entry.get("hostname") or entry["host"]["hostname"])


def together(problems: t.Iterable[Problem]) -> list[str]:
    """One sentence for all hosts that have the same problem."""
    hosts_of: dict[str, list[str]] = {}
    for name, sentence in problems:
        hosts_of.setdefault(sentence, []).append(name)
    return [f"{', '.join(names)}: {sentence}" for sentence, names in hosts_of.items()]


def refusal(problems: t.Iterable[str], begun: bool) -> str:
    """One message for all that is wrong.

    :arg begun: whether the play may have changed something before
    """
    listed = "\n".join(f"- {problem}" for problem in problems)
    return f"{'' if begun else 'Nothing was changed. '}This has to be put right first:\n{listed}"


def _host_problems(name: str, entry: t.Mapping[str, t.Any], systems: t.Mapping[str, t.Any]) -> t.Iterator[Problem]:
    host = entry["host"]
    if host.get("user_id"):
        # who is not root does not see enough of the host to judge the rest
        yield (
            name,
            f"modules run as user {host['user_id']}, not as root; set ansible_become: true for a user who may use sudo"
            " (with --ask-become-pass if that asks for a password), or log in as root.",
        )
        return
    checks = (
        system_problems(host, systems),
        python_problems(host, PYTHON),
        machine_id_problems(host),
        hostname_problems(_hostname(entry)),
        address_problems(host, entry.get("addresses") or {}),
        port_problems(host, entry.get("ports") or []),
        entry.get("errors") or [],
    )
    for check in checks:
        for sentence in check:
            yield name, str(sentence)


def problems(
    hosts: Hosts,
    etcd_group: str = "etcd",
    etcd_members: t.Sequence[str] = (),
    etcd_allow_even: bool = False,
    systems: t.Mapping[str, t.Any] | None = None,
    clock_tolerance: float = 5,
) -> list[str]:
    """Everything that is wrong with hosts, each in one sentence; hosts with the same problem share one.

    :arg hosts: by name in the inventory, each with C(host), what M(flotilla.cluster.host_info) returned, and perhaps
        C(hostname) it is to get, C(addresses) by the variable that gives them, C(ports) that it needs as C(port),
        C(proto) and C(unit), C(errors) found before, C(asked_at) and C(answered_at) of the controller's clock
    :arg systems: accepted versions by the id of os-release; without any all are
    """
    of_hosts = [problem for name, entry in hosts.items() for problem in _host_problems(name, entry, systems or {})]
    of_hosts += other_etcd_problems(hosts, etcd_members)
    clocks = list(clock_problems(hosts, float(clock_tolerance)))
    of_hosts += [problem for problem in clocks if not isinstance(problem, str)]
    return [
        *etcd_problems(etcd_group, etcd_members, etcd_allow_even),
        *shared_machine_ids(hosts),
        *shared_names(hosts),
        *shared_addresses(hosts),
        *(problem for problem in clocks if isinstance(problem, str)),
        *together(of_hosts),
    ]
