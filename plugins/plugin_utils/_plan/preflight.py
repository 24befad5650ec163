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

from ...module_utils._common.reserved_ports import NETWORK_PROBE
from . import distributions
from .hosts import Cluster, Host, address, is_translated
from .requirements import PYTHON
from .settings import Bootstrap

Hosts = t.Sequence[Host]
Problem = tuple[str, str]  # host, sentence

LABEL = re.compile(r"^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$", re.IGNORECASE)
#: What the modules of a role import on hosts.
LIBRARIES = {"pki": "cryptography", "etcd": "requests", "fleet": "requests"}
MACHINE_ID = re.compile(r"^[0-9a-f]{32}$")


# --- one host -------------------------------------------------------------------------------------------------


def _version(text: str) -> tuple[int, ...]:
    return tuple(int(part) for part in re.findall(r"\d+", text)[:3])


def system_problems(host: Host, systems: t.Mapping[str, t.Any]) -> t.Iterator[str]:
    """Operating system and init of one host."""
    release = host.facts["os"]
    accepted = systems.get(release["id"]) or []
    versions = [str(version) for version in (accepted if isinstance(accepted, list) else [accepted])]
    if systems == distributions.ACCEPTED and (name := distributions.self_updating(release)):
        if _version(release["version_id"]) < ((least := distributions.SELF_UPDATING[name]),):
            yield f"the operating system is {name} {release['version_id']}; update it to {least} or newer."
        if not host.layout.has_bundle:
            yield f"{name} has no packages, and needs the bundle; set bootstrap_bundle (docs/immutable.md)."
    elif systems and release["version_id"] not in versions:
        supported = "; ".join(f"{name} {', '.join(map(str, systems[name]))}" for name in sorted(systems))
        shown = release["pretty_name"] or f"{release['id']} {release['version_id']}"
        yield (
            f"the operating system is {shown} ({release['id']} {release['version_id'] or 'without version'});"
            f" supported are: {supported} (bootstrap_systems)."
            " To try this one at your own risk, set bootstrap_systems: {}"
            + ("." if versions else ", and bootstrap_package_names for packages that Debian names differently.")
        )
    if host.facts["init"] != "systemd":
        yield f"process 1 is {host.facts['init']}, not systemd; fleet and the roles need a host booted with systemd."


def python_problems(host: Host) -> t.Iterator[str]:
    """Python of one host."""
    if _version(host.facts["python"]) < _version(PYTHON):
        yield (
            f"Python is {host.facts['python']}, but modules need {PYTHON} or newer;"
            " point ansible_python_interpreter at a newer one."
        )


def library_problems(host: Host, roles: t.Collection[str]) -> t.Iterator[str]:
    """A Python of the user's own, which packages of the distribution do not reach."""
    needed = {LIBRARIES.get(role) for role in roles}
    if lacking := [name for name in host.facts.get("python_lacks", ()) if name in needed]:
        yield (
            f"ansible_python_interpreter is not the distribution's Python, and lacks {' and '.join(lacking)};"
            f" set it to {host.layout.python}, or run 'pip install {' '.join(lacking)}' for it."
        )


def machine_id_problems(host: Host) -> t.Iterator[str]:
    """Form of the machine-id of one host."""
    machine_id = host.facts["machine_id"]
    if not MACHINE_ID.match(machine_id) or not machine_id.strip("0"):
        yield (
            f"the machine-id is {machine_id!r}, but it must be 32 hexadecimal digits, not all zero; run"
            " 'rm -f /etc/machine-id && systemd-machine-id-setup' there and reboot it."
        )


def hostname_problems(name: str) -> t.Iterator[str]:
    """Form of a host name, after RFC 1123."""
    if len(name) > 253 or not all(LABEL.match(label) for label in name.split(".")):
        yield (
            f"the name {name!r} is not a valid host name: each part must be 1 to 63 letters, digits or '-', and start"
            " and end with a letter or digit; set bootstrap_hostname or rename it."
        )


def _by_address(addresses: t.Mapping[str, str]) -> dict[str, str]:
    """Addresses and the variables that give them, joined; one slip usually reaches several variables."""
    variables_of: dict[str, list[str]] = {}
    for variable, value in sorted(addresses.items()):
        variables_of.setdefault(value, []).append(variable)
    return {value: " and ".join(variables) for value, variables in variables_of.items()}


def address_problems(host: Host, addresses: t.Mapping[str, str]) -> t.Iterator[str]:
    """Addresses at which one host is said to be reached."""
    for value, variables in _by_address(addresses).items():
        shown = f"{variables} {value!r}"
        if not value:
            yield f"the address is not known: set {variables}, or ansible_host to an IP address."
            continue
        try:
            parsed = ipaddress.ip_address(value)
        except ValueError:
            yield f"{shown} is not an IP address; give one like 192.0.2.11 or 2001:db8::11, without a port."
            continue
        if parsed.is_loopback or parsed.is_unspecified or parsed.is_multicast or parsed.is_link_local:
            yield f"{shown} cannot be reached by other hosts; give an address of its network card."
        elif not is_translated(host, value) and not any(
            ipaddress.ip_address(own.split("%")[0]) == parsed for own in host.facts["addresses"]
        ):
            yield (
                f"{shown} is not an address of the host ({', '.join(host.facts['addresses']) or 'it has none'});"
                f" set {variables} to the one at which the other hosts reach it."
            )


def find_taken_ports(host: Host) -> t.Iterator[str]:
    """Yield a sentence for each port of etcd on which something else listens."""
    ports = {host.values[f"etcd_{kind}_port"] for kind in ("client", "peer", "metrics")}
    holders = {
        (one["port"], one["process"] or "an unknown process", one["pid"], one["unit"])
        for one in host.facts.get("listening", [])
        if one["proto"] == "tcp" and one["port"] in ports and one["unit"] != "etcd.service"
        if one["process"] != NETWORK_PROBE
    }
    for port, process, pid, unit in sorted(holders):
        place = f", process {pid}" + (f" of {unit}" if unit else "") if pid else ""
        yield (
            f"tcp port {port}, which etcd.service needs, is used by {process}{place}; stop that or choose another port."
        )


def clock_offset(host: Host) -> float:
    """Seconds by which a host's clock is surely ahead of the controller's (below 0: behind).

    The host read its clock at some moment between asking and answer; so long as its reading lies in between, nothing
    can be said against it, however long the host took.
    """
    time = float(host.facts["time"])
    if time > host.answered_at:
        return time - host.answered_at
    return min(0.0, time - float(host.facts["asked_at"]))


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
    for machine_id, names in _same({host.name: host.facts["machine_id"] for host in hosts}):
        boots = {host.facts["boot_id"] for host in hosts if host.name in names}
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
    for name, names in _same({host.name: _hostname(host) for host in hosts}):
        yield f"{', '.join(names)}: they share the host name {name!r}; set bootstrap_hostname for each, or rename them."
    for name, names in _same({host.name: host.name for host in hosts}):
        yield f"{', '.join(names)}: their names in the inventory differ only in case ({name}); rename all but one."


def shared_addresses(addresses: t.Mapping[str, t.Mapping[str, str]]) -> t.Iterator[str]:
    """Hosts that are said to be reached at one address.

    :arg addresses: by host and variable
    """
    users: dict[str, dict[str, set[str]]] = {}
    for name, own in addresses.items():
        for variable, value in own.items():
            if value:
                users.setdefault(value.lower(), {}).setdefault(variable, set()).add(name)
    for value, by_variable in users.items():
        shared = [variable for variable, names in sorted(by_variable.items()) if len(names) > 1]
        names = sorted({name for variable in shared for name in by_variable[variable]})
        if names:
            yield f"{', '.join(names)}: they have the same {' and '.join(shared)}, {value}; give each its own."


def clock_problems(hosts: Hosts, tolerance: float) -> t.Iterator[Problem | str]:
    """Clocks that are off. When all are off alike, it is the controller's that is wrong."""
    offsets = {host.name: clock_offset(host) for host in hosts if host.answered_at}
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
    for host in hosts:
        if host.name in members and (data := host.facts.get("other_etcd")):
            yield (
                host.name,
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


def _hostname(host: Host) -> str:
    return str(host.values["bootstrap_hostname"] or host.facts["hostname"])


def _is_member(host: Host, cluster: Cluster) -> bool:
    return host.name in cluster.group(host.values["etcd_group"])


def _addresses(host: Host, cluster: Cluster, roles: t.Collection[str]) -> dict[str, str]:
    """Where other hosts are to reach a host, by the variable that says so."""
    variables = ["bootstrap_address"]
    # role etcd judges its members by itself
    variables += ["etcd_address"] if _is_member(host, cluster) and "etcd" not in roles else []
    return {variable: address(host, variable) for variable in variables}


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
    return f"{'' if begun else 'Nothing was changed. '}Preflight failed:\n{listed}"


def strategy_refusal(strategy: str) -> str:
    """The message for a play whose hosts do not wait for each other after each task; "" for any other play."""
    if not strategy.endswith(("free", "host_pinned")):
        return ""
    problem = f"The play's strategy is {strategy}, but this role plans for all hosts at once: set strategy: linear."
    return refusal([problem], begun=False)


def _host_problems(
    host: Host,
    cluster: Cluster,
    addresses: t.Mapping[str, str],
    systems: t.Mapping[str, t.Any],
    errors: t.Iterable[str],
) -> t.Iterator[str]:
    if user := host.facts.get("user_id"):
        # who is not root does not see enough of the host to judge the rest
        yield (
            f"modules run as user {user}, not as root; set ansible_become: true for a user who may use sudo"
            " (with --ask-become-pass if that asks for a password), or log in as root."
        )
        return
    yield from system_problems(host, systems)
    yield from python_problems(host)
    yield from machine_id_problems(host)
    yield from hostname_problems(_hostname(host))
    yield from address_problems(host, addresses)
    yield from find_taken_ports(host) if _is_member(host, cluster) else ()
    yield from errors


def problems(
    hosts: Hosts, cluster: Cluster, roles: t.Collection[str], errors: t.Mapping[str, t.Sequence[str]]
) -> list[str]:
    """Everything that is wrong with hosts, each in one sentence; hosts with the same problem share one.

    :arg hosts: those that were looked at; the variables of the first one say what holds for all
    :arg roles: names of the roles that the play runs
    :arg errors: what those have found, by host
    """
    values, asked = hosts[0].values, Bootstrap.of(hosts[0].values)
    group = values["etcd_group"] if asked.etcd_group is None else asked.etcd_group
    systems = distributions.ACCEPTED if asked.systems is None else asked.systems
    addresses = {host.name: _addresses(host, cluster, roles) for host in hosts}
    of_hosts = [
        (host.name, sentence)
        for host in hosts
        for sentence in _host_problems(host, cluster, addresses[host.name], systems, errors.get(host.name, ()))
    ]
    of_hosts += [(host.name, sentence) for host in hosts for sentence in library_problems(host, roles)]
    of_hosts += other_etcd_problems(hosts, cluster.group(group))
    clocks = list(clock_problems(hosts, float(asked.clock_tolerance)))
    of_hosts += [problem for problem in clocks if not isinstance(problem, str)]
    return [
        *etcd_problems(group, cluster.group(group), values["etcd_allow_even"] or "etcd" in roles),
        *shared_machine_ids(hosts),
        *shared_names(hosts),
        *shared_addresses(addresses),
        *(problem for problem in clocks if isinstance(problem, str)),
        *together(of_hosts),
    ]
