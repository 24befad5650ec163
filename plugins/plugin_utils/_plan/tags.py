# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which roles the tags of a site.yml run select, and whether that selection can work.

One task runs the services of all roles, so Ansible's own filter of tasks cannot choose between roles. The plan does.
"""

from __future__ import annotations

import typing as t

from . import docker, etcd, firewall, fleet, network, pki
from .hosts import Host
from .preflight import together


def left_out(
    roles: t.Iterable[str], run: t.Collection[str], skip: t.Collection[str], inherited: t.Collection[str] = ()
) -> list[str]:
    """Return the roles that Ansible would not run if each were a task that is tagged with its name.

    :arg run: the values of --tags, ["all"] without the option
    :arg skip: the values of --skip-tags
    :arg inherited: the tags of the play, which it gets from a playbook that imports it
    """

    def runs(own: set[str]) -> bool:
        by_default = "never" not in own and not {"all", "tagged"}.isdisjoint(run)
        selected = by_default or not own.isdisjoint({"always", *run})
        skipped = not own.isdisjoint(skip) or "tagged" in skip or ("all" in skip and "always" not in own)
        return selected and not skipped

    return [role for role in roles if not runs({role, *inherited})]


class Roles(t.Protocol):
    """The decisions of each role about one host, None for a role that the host does not get."""

    @property
    def pki(self) -> pki.PkiPlan | None: ...
    @property
    def etcd(self) -> etcd.EtcdPlan | None: ...
    @property
    def docker(self) -> docker.DockerPlan | None: ...
    @property
    def fleet(self) -> fleet.FleetPlan | None: ...
    @property
    def network(self) -> network.NetworkPlan | None: ...
    @property
    def firewall(self) -> firewall.FirewallPlan | None: ...


class Need(t.NamedTuple):
    """Work of one role that is due on a host, without which other roles must not run.

    :ivar by: those other roles
    :ivar reason: the state of the host, as the beginning of a sentence
    """

    role: str
    by: t.Collection[str]
    reason: str


def _ports(host: Host, unit: str) -> set[int]:
    return {entry["port"] for entry in host.facts.get("listening", ()) if entry["unit"] == unit}


def _has_moved(host: Host, member: etcd.EtcdPlan) -> bool:
    """Whether the host's member of etcd listens at another address or port than the inventory gives it."""
    ports = _ports(host, "etcd.service") if host.path("etcd_role")["kind"] != "absent" else set()
    return bool(ports) and (host.name in member.idle or host.values["etcd_client_port"] not in ports)


def _needs(host: Host, plans: Roles) -> t.Iterator[Need]:
    if plans.pki and plans.pki.due:
        users = ["etcd", "fleet", *(["docker"] if host.values["docker_listen"] else [])]
        yield Need("pki", users, "certificates are missing or due")
    if plans.firewall and firewall.lacks_protection(host, plans.firewall):
        yield Need("firewall", ["pki", "etcd", "fleet"], "the firewall lacks rules for the cluster's hosts and ports")
    if _ports(host, pki.ISSUER) - {host.values["pki_renewal_port"]}:
        yield Need("pki", ["firewall"], "certificates are still renewed at a port that the firewall would open")
    if plans.etcd and _has_moved(host, plans.etcd):
        affected = ["pki", "etcd", "fleet", "firewall"]
        yield from (Need(role, affected, "the address or a port of etcd changes") for role in affected)
    elif plans.etcd and host.name in plans.etcd.idle:
        yield Need("etcd", ["fleet"], "etcd does not run")
    if plans.etcd and host.values["pki_replace_authorities"]:
        yield Need("etcd", ["pki"], "etcd has to restart for the CAs that pki_replace_authorities brings")
    if plans.network and plans.network.services and host.path("network_role")["kind"] == "absent":
        yield Need("fleet", ["network"], "the network runs on what role fleet installs")
        yield Need("network", ["fleet"], "applications that fleet places there would have no network")
    if plans.docker and host.path("docker_configured")["kind"] == "absent":
        yield Need("docker", ["fleet"], "docker is not set up, so the units that fleet places there would fail")


def problems(hosts: t.Iterable[tuple[Host, Roles]], roles: t.Sequence[str], without: t.Collection[str]) -> list[str]:
    """Return why the selected roles cannot run without the others, and last the selection that can; [] if they can.

    A need of one host counts for all: a machine depends on the members of etcd, and on their firewall.

    :arg roles: all roles of the play
    :arg without: those that the tags leave out
    """
    needs = [(host.name, need) for host, plans in hosts for need in _needs(host, plans)] if without else []
    selected = {role for role in roles if role not in without}
    reasons: list[tuple[str, str]] = []
    # a role that has to be added may need others in turn
    while unmet := [(name, need) for name, need in needs if need.role not in selected and selected & {*need.by}]:
        reasons += [(name, f"{need.reason}, but the tags leave out the role {need.role}.") for name, need in unmet]
        selected |= {need.role for _name, need in unmet}
    if not reasons:
        return []
    working = ",".join(role for role in roles if role in selected)
    return [*together(reasons), f"Run the playbook without --tags and --skip-tags, or with --tags {working}."]
