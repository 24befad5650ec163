# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The ranges of the cluster's network: those that it has, those that the inventory gives, or free ones.

Default routes do not count as a use, nor do a VPN's 0.0.0.0/1 and 128.0.0.0/1. A route that is wider than a range is
accepted. One within a range refuses a new machine, and is a warning for one that has joined. A play that inspects no
running machine takes the ranges from the controller's note, which any play on a running machine writes again.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import functools
import json
import typing as t

from ...module_utils._common import codec
from ...module_utils._common.network import INTERFACES, SETTINGS_FILE, NetworkSettings
from .._store import RANGES
from . import addresses, host_keys
from .hosts import Cluster, Controller, Host, address
from .settings import Network

if t.TYPE_CHECKING:
    from netaddr import IPNetwork

#: What a new cluster gets if they are free.
PREFERRED = {"container_range": "10.68.0.0/14", "service_range": "10.67.0.0/16"}
#: Where to look next, in this order: first what docker and the default networks of clouds use last.
_POOLS = ("10.64.0.0/10", "172.24.0.0/14", "172.20.0.0/14", "10.0.0.0/8", "172.16.0.0/12")
#: The default bridges of docker and podman, which a new machine does not have yet.
_OF_ENGINES = ("172.17.0.0/16", "10.88.0.0/15")
#: Settings that addresses in use depend on.
FIXED = ("container_range", "subnet_size", "service_range")


class _Use(t.NamedTuple):
    """A network that a machine has or will have.

    :ivar kind: "route" or "address" for what was found on the machine, "variable" for what the inventory says
    """

    network: IPNetwork
    words: str
    kind: str


@dataclasses.dataclass(frozen=True)
class Ranges:
    """The decision for one machine.

    :ivar settings: the machine's variables, with both ranges filled in unless there are problems
    :ivar notes: texts for the controller by path, from which plays that see no running machine learn the ranges
    """

    settings: Network
    problems: list[str]
    warnings: list[str] = dataclasses.field(default_factory=list)
    notes: dict[str, str] = dataclasses.field(default_factory=dict)


def own_address(host: Host) -> str:
    """Return the address at which other machines reach a machine's tunnels."""
    return address(host, "network_address" if host.values.get("network_address") else "fleet_public_ip")


@functools.cache
def _decode(text: str) -> tuple[str, ...]:
    try:
        present = codec.decode(NetworkSettings, json.loads(text))
    except ValueError:  # there is none, or a damaged one that is written anew
        return ()
    return tuple(str(getattr(present, name)) for name in FIXED)


def _present(host: Host) -> tuple[str, ...]:
    """Return the values of FIXED that a machine runs with; () if it has not joined."""
    return _decode(host.path("network_role")["text"])


def _read_note(controller: Controller, path: str) -> dict[str, str]:
    """Return the ranges that the controller has recorded; {} if it has none. Raises ValueError."""
    if not (text := controller.text(path)):
        return {}
    with contextlib.suppress(ValueError, LookupError, TypeError):
        return {name: str(json.loads(text)[name]) for name in PREFERRED}
    raise ValueError(f"{path} is damaged: run site.yml on all machines, which writes it again")


def _check_note(given: t.Mapping[str, str], noted: t.Mapping[str, str], path: str) -> t.Iterator[str]:
    """Yield why a machine might get other ranges than those of a cluster that the play does not see."""
    if not noted and given.keys() != PREFERRED.keys():
        yield (
            f"{path} is missing, and this play inspects no machine that has the cluster's ranges: run site.yml on a"
            " running machine, which writes the file, or set network_container_range and network_service_range as in"
            f" {SETTINGS_FILE} there. If none runs yet, set them to free ranges, such as"
            f" {' and '.join(PREFERRED.values())}"
        )
    for name, text in given.items():
        if noted.get(name, text) != text:
            yield (
                f"network_{name} is {text}, but {path} has {noted[name]}: set it back, or remove the file if no machine"
                " runs yet"
            )


def _list_uses(host: Host) -> t.Iterator[_Use]:
    pools = host.values.get("docker_address_pools") or ()
    found = [(str(pool.get("base")), "docker_address_pools", "variable") for pool in pools]
    found.append((host.values.get("docker_bridge_address") or "", "docker_bridge_address", "variable"))
    for route in host.facts.get("networks", ()):
        if route["interface"] not in INTERFACES:
            found.append((route["network"], f"the route to {route['network']} on {route['interface']}", "route"))
    for interface, own in host.facts.get("interfaces", {}).items():
        found += [(one, f"the address {one} of {interface}", "address") for one in own if interface not in INTERFACES]
    return _parse_uses(found)


def _list_machines(machines: t.Sequence[Host]) -> t.Iterator[_Use]:
    return _parse_uses((own_address(one), f"the address of {one.name}", "variable") for one in machines)


def _parse_uses(found: t.Iterable[tuple[str, str, str]]) -> t.Iterator[_Use]:
    for text, words, kind in found:
        network = addresses.parse(text)  # the role that owns a wrong value says so
        if network and not (kind == "route" and addresses.is_default(network)):
            yield _Use(network, words, kind)


@functools.cache
def _find_free(name: str, taken: frozenset[str]) -> str:
    """Return a range that overlaps nothing taken, "" if there is none. All machines ask the same."""
    size = int(PREFERRED[name].partition("/")[2])
    found = addresses.find_free(size, (PREFERRED[name], *_POOLS), filter(None, map(addresses.parse, taken)))
    return str(found or "")


def _choose(given: t.Mapping[str, str], machines: t.Sequence[Host]) -> dict[str, str]:
    """Return free ranges for those that are not given; "" where none is free."""
    uses = [*(use for one in machines for use in _list_uses(one)), *_list_machines(machines)]
    taken, chosen = {*_OF_ENGINES, *(str(use.network) for use in uses)}, dict(given)
    for name in PREFERRED:
        chosen[name] = chosen.get(name) or _find_free(name, frozenset({*taken, *chosen.values()}))
    return chosen


def _check_form(settings: Network, count: int) -> t.Iterator[str]:
    """Yield what is wrong with the ranges by themselves, for so many machines."""
    given = (str(settings.container_range), str(settings.service_range))
    containers, services = (addresses.parse_network(text, 4) for text in given)
    if containers is None:
        yield (
            f'network_container_range is "{given[0]}"{addresses.explain(given[0])}: give an IPv4 network such as'
            f" {PREFERRED['container_range']}"
        )
    if services is None or services.prefixlen != 16:
        yield (
            f'network_service_range is "{given[1]}"{addresses.explain(given[1])}: give an IPv4 network of /16, such as'
            f" {PREFERRED['service_range']}"
        )
    if containers is None or services is None:
        return
    if addresses.overlap(containers, services):
        yield f"network_container_range {containers} overlaps network_service_range {services}: choose another for one"
    least, most = max(containers.prefixlen, 16), min(containers.prefixlen + 16, 28)
    if not least <= settings.subnet_size <= most:
        yield f"network_subnet_size is {settings.subnet_size}: give {least} to {most} for the range {containers}"
    elif (room := 2 ** (settings.subnet_size - containers.prefixlen)) < count:
        yield f"network_container_range {containers} has room for {room} machines, not {count}: give a larger one"


def _check_fixed(settings: Network, host: Host, common: t.Sequence[str]) -> t.Iterator[str]:
    """Yield where a machine's variables, or what it runs with, differ from what most machines run with."""
    for name, had, own in zip(FIXED, common, _present(host) or common, strict=True):
        if str(getattr(settings, name)) != had:
            yield (
                f"network_{name} is {getattr(settings, name)}, but the cluster's addresses are made of {had}: set it"
                " back"
            )
        elif own != had:
            yield (
                f"it has joined with network_{name} {own}, but the cluster's addresses are made of {had}: run reset.yml"
                f" with --limit {host.name}, then site.yml"
            )


def _find_overlaps(ranges: t.Mapping[str, str], uses: t.Sequence[_Use]) -> t.Iterator[tuple[str, _Use]]:
    """Yield a clause for each overlap. A wider route is none, as the cluster's own routes win over it."""
    for name, text in ranges.items():
        wanted = t.cast("IPNetwork", addresses.parse(text))
        for use in uses:
            if addresses.overlap(wanted, use.network) and not (
                use.kind == "route" and addresses.is_wider(use.network, wanted)
            ):
                yield f"network_{name} {wanted} overlaps {use.words}", use


def _may_run_unseen(
    host: Host, machines: t.Sequence[Host], cluster: Cluster, controller: Controller, first_boot: bool
) -> bool:
    """Return whether earlier plays may have set up a machine that this one does not inspect."""
    set_up = host_keys.set_up(host, cluster, controller)
    return any(one.name in set_up for one in machines if first_boot or not one.facts)


def plan_ranges(
    host: Host, machines: t.Sequence[Host], cluster: Cluster, controller: Controller, first_boot: bool
) -> Ranges:
    """Decide the ranges for one machine. Raises ValueError for a damaged note.

    Free ones are chosen only if all machines were inspected and none has joined: any other machine may run a cluster.

    :arg first_boot: whether the machines' facts are assumed
    """
    settings, path = Network.of(host.values), f"{host.values['pki_directory']}/{RANGES}"
    given = {name: text for name in PREFERRED if (text := getattr(settings, name))}
    joined = collections.Counter(filter(None, map(_present, {one.name: one for one in (*machines, host)}.values())))
    common = joined.most_common(1)[0][0] if joined else ()
    is_new = not common and not first_boot and all(one.facts for one in machines)
    is_unseen = not common and not is_new and _may_run_unseen(host, machines, cluster, controller, first_boot)
    if is_new:
        ranges = _choose(given, machines)
    else:
        known = dict(zip(FIXED, common, strict=True)) if common else _read_note(controller, path)
        if is_unseen and (doubt := next(_check_note(given, known, path), "")):
            return Ranges(settings, [doubt])
        known = known or PREFERRED
        ranges = {name: given.get(name, known[name]) for name in PREFERRED}
    if lacking := [f"network_{name}" for name, text in ranges.items() if not text]:
        advice = f"set {' and '.join(lacking)} to what nobody in your network uses; it may lie inside a wider route"
        return Ranges(settings, [f"the machines have routes to all private networks: {advice}"])
    settings = dataclasses.replace(
        settings, container_range=ranges["container_range"], service_range=ranges["service_range"]
    )
    problems = [*_check_form(settings, len(machines))] or [*(_check_fixed(settings, host, common) if common else ())]
    if problems:
        return Ranges(settings, problems)

    warnings = []
    for clause, use in _find_overlaps(ranges, [*_list_uses(host), *_list_machines(machines)]):
        if _present(host) and use.kind != "variable":
            warnings.append(f"{host.name}: {clause}, so some addresses lead to the wrong place: remove or change that")
        elif common:
            problems.append(f"{clause}, and a cluster keeps its ranges: remove or change that")
        else:
            problems.append(f"{clause}: for a new cluster, set it to a range that no machine uses")
    chosen = " and ".join(
        f"network_{name}: {text}" for name, text in ranges.items() if name not in given and text != PREFERRED[name]
    )
    if is_new and chosen and not controller.takes_note(path):
        problems.append(f"the usual ranges are in use, and {path} cannot be written: set {chosen}")
    elif is_new and chosen:
        warnings.append(f"The usual ranges are in use, so the cluster gets {chosen}. {path} records that.")
    # The usual ranges are recorded too, or a lost record would pass for them. Those of an unseen cluster are hearsay.
    notes = {} if is_unseen else {path: json.dumps(ranges, indent=2, sort_keys=True) + "\n"}
    return Ranges(settings, problems[:1], warnings, notes)
