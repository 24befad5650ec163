# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Rules that restrict the cluster's ports to its hosts and to the addresses that a user allows."""

from __future__ import annotations

import dataclasses
import ipaddress
import json
import re
import typing as t

from ...module_utils._common.network import INTERFACES, MESH
from ...module_utils._common.reserved_ports import REPLICA_PORTS
from .addresses import expand, explain, merge
from .docker_values import OF_DOCKER
from .hosts import Cluster, Controller, Host, address
from .removal import removed
from .settings import Etcd, Firewall

UNIT = "flotilla-firewall.service"
RULES = "/etc/flotilla/firewall.nft"
UNIT_FILE = f"/etc/systemd/system/{UNIT}"

# A comment in the rules with a host's name and addresses, for plays that do not inspect that host.
_RECORD = re.compile(r"^# host (\S+): (.*)$", re.MULTILINE)
_PROTECTION = re.compile(r"^    set (?:hosts[46]|own_ports|replica_ports) \{$.*?^    \}$", re.MULTILINE | re.DOTALL)
# Loads the commands $2 and appends them to the rules, unless these have the record $1. Prints only after a change.
_ADMIT = (
    f'test -e {RULES} && ! grep -qxF "$1" {RULES} || exit 0; PATH=$PATH:/usr/sbin;'
    f' nft "$2" && printf "%s\\n" "$1" "$2" | tee -a {RULES}'
)


@dataclasses.dataclass(frozen=True)
class FirewallPlan:
    """Decisions about one host.

    :ivar service: the service, as ``flotilla.cluster.host_service`` takes it
    :ivar due: whether the rules on the host differ from those of the service
    :ivar admit: ``host`` outside of the play, and ``argv`` that lets this host through its firewall
    """

    problems: list[str]
    packages: list[str]
    service: dict[str, t.Any]
    due: bool = True
    admit: list[dict[str, t.Any]] = dataclasses.field(default_factory=list)


def _program(host: Host) -> str:
    return f"{host.layout.library}/firewall"


def taken_away(host: Host) -> dict[str, t.Any]:
    """Return the service as it is removed, whatever it was."""
    return removed({"name": UNIT, "files": [{"path": path} for path in (RULES, _program(host), UNIT_FILE)]})


def _address_sets(name: str, texts: t.Iterable[str]) -> dict[str, tuple[str, list[str]]]:
    """Type and elements of the sets NAME4 and NAME6. Networks are merged, because nft refuses those that overlap."""
    given = list(texts)
    return {f"{name}{version}": (f"ipv{version}_addr", merge(given, version)) for version in (4, 6)}


def _record(name: str, addresses: t.Sequence[str]) -> str:
    return f"# host {name}: {' '.join(addresses)}"


def admission(name: str, addresses: t.Sequence[str]) -> list[str]:
    """The command that lets a host through the firewall of another one, until a play writes that one's rules again."""
    rules = [
        f"insert rule inet flotilla guarded {'ip6' if ':' in one else 'ip'} saddr {one} accept" for one in addresses
    ]
    return ["sh", "-c", _ADMIT, "sh", _record(name, addresses), "; ".join(rules)]


# --- who belongs to the cluster ---------------------------------------------------------------------------------------


def _bridge(host: Host) -> str:
    """The bridge of containers that name no network, as the host's daemon.json or the inventory has it."""
    settings = {**host.facts.get("docker", {}).get("settings", {}), **(host.values.get("docker_daemon") or {})}
    return str(settings.get("bridge") or "docker0")


def _own_addresses(host: Host) -> list[str]:
    """All addresses from which an inspected host may connect to others; those of containers' bridges are left out."""
    return [
        one
        for interface, addresses in host.facts.get("interfaces", {}).items()
        if not OF_DOCKER.match(interface) and interface not in (_bridge(host), *INTERFACES)
        for one in addresses
        if not ipaddress.ip_address(one).is_link_local
    ]


def _inventory_addresses(host: Host, cluster: Cluster) -> dict[str, list[str]]:
    """The addresses at which the cluster's hosts are reached, by name; "" for one that is not known."""
    remove = Etcd.of(host.values).scale_remove
    # members that have left the group vote until they are removed
    leaving = [one for one in cluster.hosts.values() if one.name in remove or one.values.get("etcd_name") in remove]
    found = {one.name: [known] for one in leaving if (known := address(one, "etcd_address"))}
    for group, variable in (("etcd_group", "etcd_address"), ("fleet_group", "fleet_public_ip")):
        for name in cluster.group(host.values[group]):
            found.setdefault(name, []).append(address(cluster.hosts[name], variable))
    return found


def _hosts(host: Host, cluster: Cluster) -> dict[str, list[str]]:
    """All addresses of the cluster's hosts by name, [] for a host of which none is known.

    A host that the play has not inspected keeps those that the present rules have for it.
    """
    named = _inventory_addresses(host, cluster)
    recorded = {name: text.split() for name, text in _RECORD.findall(host.path("firewall_rules")["text"])}
    # Temporary IPv6 addresses change daily, and matter only to a cluster that uses IPv6.
    uses_ipv6 = any(":" in one for addresses in named.values() for one in addresses)
    found = {}
    for name, addresses in sorted(named.items()):
        other = cluster.hosts[name]
        more = _own_addresses(other) if other.facts else recorded.get(name, [])
        found[name] = sorted({*filter(None, addresses), *(one for one in more if uses_ipv6 or ":" not in one)})
    return found


def list_host_networks(host: Host, cluster: Cluster) -> list[str]:
    """Return the addresses and networks that a host's next rules take for the cluster's hosts, without overlaps."""
    given = Firewall.of(host.values).hosts or [one for addresses in _hosts(host, cluster).values() for one in addresses]
    return [one for _kind, elements in _address_sets("hosts", given).values() for one in elements]


def is_left_to_site(host: Host, cluster: Cluster) -> bool:
    """Whether a play that inspects only etcd's members has to leave the rules alone, as it could shut out a machine.

    That is so if a machine's address is not known, or if the cluster has no rules yet that would record it.
    """
    if all(one.path("firewall_rules")["kind"] == "absent" for one in cluster.hosts.values()):
        return True
    return Firewall.of(host.values).hosts is None and not all(_hosts(host, cluster).values())


# --- which ports are closed -------------------------------------------------------------------------------------------


def _etcd_ports(host: Host) -> list[int]:
    return [host.values[name] for name in ("etcd_client_port", "etcd_peer_port", "pki_renewal_port")]


def _own_ports(host: Host, cluster: Cluster, open_to_join: bool) -> list[int]:
    """The ports of the cluster's programs on this host that are closed by default.

    :arg open_to_join: whether machines join by their first boot alone, so that no play can let them in beforehand
    """
    if host.name not in cluster.group(host.values["etcd_group"]) and host.path("etcd_data")["kind"] == "absent":
        return []
    return [host.values["etcd_peer_port"]] if open_to_join else _etcd_ports(host)


def _ssh_ports(host: Host, ports: t.Collection[int], spans: t.Sequence[str]) -> list[int]:
    """Ports of the host's ssh server that the rules would close otherwise."""
    ranges = [range(int(first), int(last) + 1) for first, last in (span.split("-") for span in spans)]
    listening = {
        entry["port"]
        for entry in host.facts.get("listening", ())
        if entry["process"] in ("sshd", "dropbear") or entry["unit"] in ("ssh.socket", "sshd.socket")
    }
    return sorted(port for port in listening if any(port in closed for closed in (ports, *ranges)))


def _is_span(text: str) -> bool:
    match = re.fullmatch(r"([0-9]{1,5})-([0-9]{1,5})", text)
    return bool(match and 0 < int(match[1]) < int(match[2]) < 65536)


def _problems(settings: Firewall, hosts: t.Mapping[str, t.Sequence[str]]) -> t.Iterator[str]:
    """All that is wrong with the values, each in one sentence."""
    if unknown := [name for name, addresses in hosts.items() if not addresses]:
        yield (
            f"the address of {', '.join(unknown)} is not known, and would be shut out by the firewall: run the play"
            " on all hosts, set ansible_host of each to an IP address, or firewall_hosts to all addresses"
        )
    if not hosts and not settings.hosts:
        yield (
            "firewall_hosts is empty, and the hosts of the cluster would be shut out: name their groups in etcd_group"
            " and fleet_group, if they are not called etcd and machines, or give all addresses"
        )
    for name, texts in (("firewall_hosts", settings.hosts or ()), ("firewall_allowed", settings.allowed)):
        for text in texts:
            if not expand(text):
                yield (
                    f'{name} has "{text}"{explain(text)}: give addresses and networks such as 192.0.2.7 or'
                    " 192.0.2.0/24, or ranges such as 192.0.2.7-192.0.2.19"
                )
    if settings.ports is not None and not (settings.ports and all(0 < port < 65536 for port in settings.ports)):
        yield f"firewall_ports is {json.dumps(settings.ports)}: give TCP ports, each from 1 to 65535"
    if (span := settings.container_ports) and not _is_span(span):
        yield f'firewall_container_ports is "{span}": give the first and the last port, as 32768-60999, or "" for none'


def _rules(host: Host, cluster: Cluster, hosts: t.Mapping[str, list[str]], open_to_join: bool) -> dict[str, t.Any]:
    """The variables of the template firewall.nft.j2."""
    settings = Firewall.of(host.values)
    own = settings.ports or _own_ports(host, cluster, open_to_join)
    spans = [f"{REPLICA_PORTS[0]}-{REPLICA_PORTS[1]}", *filter(_is_span, [settings.container_ports])]
    default_bridges = [_bridge(host), "podman*", "cni-podman*"]
    needs_controller = settings.allow_controller and (settings.ports or not open_to_join)
    return {
        "record": [_record(name, addresses) for name, addresses in hosts.items()],
        "sets": {
            **_address_sets("hosts", settings.hosts or [one for addresses in hosts.values() for one in addresses]),
            **_address_sets("allowed", settings.allowed),
            "own_ports": ("inet_service", sorted(set(own))),
            "cluster_ports": ("inet_service", sorted(set(settings.ports or _etcd_ports(host)))),
            "replica_ports": ("inet_service", spans),
        },
        "mesh": MESH,
        "ssh_ports": _ssh_ports(host, own, spans),
        "controller": host.facts.get("client_address", "") if needs_controller else "",
        "default_bridges": default_bridges,
        "bridges": [*default_bridges, "br-*"],
        # docker calls the bridges of further networks br-ID, and a host may call its uplink br-lan
        "other_interfaces": sorted(
            name
            for name in host.facts.get("interfaces", ())
            if name.startswith("br-") and not OF_DOCKER.match(name) and name != _bridge(host)
        ),
    }


def lacks_protection(host: Host, wanted: FirewallPlan) -> bool:
    """Whether a host's rules differ from the wanted ones in the cluster's hosts or in the ports that they close.

    Other differences, such as the addresses of allowed clients, do not keep the cluster's programs from starting.
    """
    if wanted.service == taken_away(host):
        return False
    present, rules = host.path("firewall_rules")["text"], wanted.service["files"][0]["content"]
    return _PROTECTION.findall(present) != _PROTECTION.findall(rules)


def plan_firewall(host: Host, cluster: Cluster, controller: Controller, first_boot: bool = False) -> FirewallPlan:
    """Decide about one host.

    :arg first_boot: whether the rules are for the documents of a machine that does not exist yet
    """
    settings, present = Firewall.of(host.values), host.path("firewall_rules")
    if not host.values["firewall_enabled"]:
        return FirewallPlan([], [], taken_away(host), due=present["kind"] != "absent")
    hosts = _hosts(host, cluster) if settings.hosts is None else {}
    if first_boot:  # the play that makes a machine without a known address also lets it in
        hosts = {name: addresses for name, addresses in hosts.items() if addresses}
    # Once etcd has users, a new machine needs site.yml for its own user, and that run lets it in.
    open_to_join = first_boot or not host.values["fleet_etcd_auth"]
    rules = controller.render("firewall", "firewall.nft.j2", _rules(host, cluster, hosts, open_to_join))
    unit = controller.render(
        "firewall", f"{UNIT}.j2", {**host.values, "program": _program(host), "layout": host.layout}
    )
    own, due = hosts.get(host.name), present["text"] != rules
    return FirewallPlan(
        problems=list(_problems(settings, hosts)),
        packages=["nftables"],
        service={
            "name": UNIT,
            "files": [
                {"path": RULES, "content": rules, "validate": "nft --check --file %s"},
                {
                    "path": _program(host),
                    "content": host.layout.script(controller.render("firewall", "firewall.sh", {})),
                    "mode": "0755",
                },
                {"path": UNIT_FILE, "content": unit},
            ],
            "ready": [
                {"type": "command", "argv": ["nft", "list", "table", "inet", "flotilla"], "restart": True},
            ],
        },
        due=due,
        admit=[
            {"host": name, "argv": admission(host.name, own)}
            for name in hosts
            if own and due and name not in cluster.playing
        ],
    )
