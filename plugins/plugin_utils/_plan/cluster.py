# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""All decisions about the hosts of a play, from what they are and what is asked of them."""

from __future__ import annotations

import dataclasses
import typing as t

from .. import _variables
from . import (
    docker,
    etcd,
    firewall,
    fleet,
    host_keys,
    member,
    network,
    os_updates,
    packages,
    pki,
    ports,
    preflight,
    requirements,
    secrets,
    steps,
    tags,
)
from .etcd import Access
from .etcd_start import strangers
from .hosts import Cluster, Controller, Host
from .packages import PackagesPlan
from .settings import Bootstrap
from .site import Outline


@dataclasses.dataclass(frozen=True)
class HostPlan:
    """What one host gets.

    :ivar packages: packages of the distribution that it lacks
    :ivar installation: how it gets them
    :ivar service_packages: those that role P(flotilla.cluster.service#role) has installed on other machines
    :ivar hostname: a new name, "" when it keeps its own
    :ivar etcd_access: how modules reach etcd from there
    :ivar probe: its part in the test of the ports between hosts
    :ivar prepare: whether anything is to be done before the services
    :ivar due: names of the steps of steps.SETUP that it needs
    :ivar certificates: what was signed for the host, to be installed with the services; {} when that is done before
    :ivar services: as ``flotilla.cluster.host_service`` takes them
    """

    packages: list[str]
    installation: PackagesPlan
    service_packages: list[str]
    hostname: str
    etcd_access: Access
    probe: ports.Probe
    prepare: bool
    due: list[str]
    certificates: dict[str, t.Any]
    services: list[dict[str, t.Any]]
    pki: pki.PkiPlan | None
    etcd: etcd.EtcdPlan | None
    docker: docker.DockerPlan | None
    fleet: fleet.FleetPlan | None
    network: network.NetworkPlan | None
    firewall: firewall.FirewallPlan | None


@dataclasses.dataclass(frozen=True)
class ClusterPlan:
    """Everything that is wrong, each in one sentence, what each host gets, and fleet's users of etcd.

    :ivar warnings: sentences about what will be wrong one day
    :ivar steps: those of site.yml up to the start of the services that any host needs
    :ivar outlines: what the end of site.yml needs to know, by host
    :ivar users_later: whether role fleet makes the users after the services, as no member does with its own
    :ivar creates: paths of the CAs that the controller is to create
    :ivar notes: texts of files that are no secrets, by their paths on the controller
    """

    problems: list[str]
    hosts: dict[str, HostPlan]
    users: fleet.Users | None
    warnings: list[str]
    steps: list[steps.Step]
    outlines: dict[str, Outline]
    users_later: bool
    creates: list[str]
    notes: dict[str, str]


def _concerned(role: str, host: Host, cluster: Cluster, current: str, report: bool = False) -> bool:
    """Whether a host gets what a role brings: by its groups, or because the play runs the role on it.

    :arg current: one of the hosts that the play runs the role on, "" where it goes by groups
    :arg report: whether what a host has counts as well, though it has left the group
    """
    if role in ("bootstrap", "pki"):
        return True
    if role == "firewall" and not current:
        return True
    if not current:
        group = cluster.group(host.values["etcd_group" if role == "etcd" else "fleet_group"])
        return host.name in group or (report and host.path(f"{role}_role")["kind"] != "absent")
    if role == "etcd":
        return host.name == current or host.name in cluster.group(host.values["etcd_group"])
    return host.role == cluster.hosts[current].role


# --- before anything is changed -------------------------------------------------------------------------------------


def _left(host: Host, cluster: Cluster, roles: t.Collection[str]) -> t.Iterator[str]:
    """What a host runs of groups that it has left, each with what ends that."""
    groups = {role: host.values[f"{role}_group"] for role in ("etcd", "fleet") if role in roles}
    left = [role for role, group in groups.items() if host.name not in cluster.group(group)]
    has = {name for name in ("etcd_role", "etcd_data", "fleet_at_boot") if host.path(name)["kind"] != "absent"}
    if "etcd" in left and {"etcd_role", "etcd_data"} <= has:
        yield from strangers([], [{"name": host.values["etcd_name"], "joined": True}], groups["etcd"])
    if "fleet" in left and "fleet_at_boot" in has:
        yield (
            f"{host.name} runs fleet and is not in the group {groups['fleet']}: put it back into the group, or run"
            " 'systemctl disable --now fleet.socket fleet.service' there, which moves its units to other machines"
        )


# --- what a host gets -------------------------------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True)
class _Parts:
    """Decisions of each role about one host, None for roles that it has no part in."""

    access: Access
    pki: pki.PkiPlan | None = None
    etcd: etcd.EtcdPlan | None = None
    docker: docker.DockerPlan | None = None
    fleet: fleet.FleetPlan | None = None
    network: network.NetworkPlan | None = None
    firewall: firewall.FirewallPlan | None = None
    member: member.MemberPlan | None = None

    @property
    def present(self) -> list[t.Any]:
        parts = (self.pki, self.etcd, self.docker, self.fleet, self.network, self.firewall, self.member)
        return [part for part in parts if part is not None]

    def without(self, roles: t.Collection[str]) -> _Parts:
        """Return the same without the decisions of these roles."""
        names = [*(role for role in roles if role != "bootstrap"), *(["member"] if "fleet" in roles else [])]
        nothing: dict[str, t.Any] = dict.fromkeys(names)
        return dataclasses.replace(self, **nothing)


def _parts(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    roles: t.Collection[str],
    users: fleet.Users | None,
    options: etcd.Options,
    by_group: bool,
    keys: host_keys.Keys,
) -> _Parts:
    access = etcd.access(host, cluster, users.root_password if users else fleet.root_password(host, controller))
    return _Parts(
        access=access,
        pki=pki.plan_pki(host, cluster, controller, keys) if "pki" in roles else None,
        etcd=etcd.plan_etcd(host, cluster, controller, access, options) if "etcd" in roles else None,
        docker=docker.plan_docker(host, cluster, controller) if "docker" in roles else None,
        fleet=fleet.plan_fleet(host, cluster, controller, users) if "fleet" in roles else None,
        network=network.plan_network(host, cluster, controller, by_group, options.first_boot)
        if "network" in roles
        else None,
        firewall=firewall.plan_firewall(host, cluster, controller, options.first_boot) if "firewall" in roles else None,
    )


def _member(
    host: Host, cluster: Cluster, controller: Controller, users: fleet.Users | None, first_boot: bool
) -> member.MemberPlan | None:
    """A play without machines makes no users, and goes by those that there are."""
    had = host.values["fleet_etcd_auth"] and not first_boot and fleet.root_password(host, controller) != ""
    return member.plan_member(host, cluster, controller, users.wanted if users else had)


@dataclasses.dataclass(frozen=True)
class _Together:
    """What changes when one task runs the services of etcd and fleet on all hosts.

    :ivar users: the option that has the first member make fleet's users as soon as it answers; {} when fleet's role
        does so afterwards
    :ivar asker: that member's host
    :ivar wait: whether fleet can be waited for: it needs its users, and etcd on other hosts, whose turn may be later
    """

    users: dict[str, t.Any]
    asker: str
    wait: bool


def _together(parts: t.Mapping[str, _Parts], cluster: Cluster, users: fleet.Users | None) -> _Together | None:
    if users is None or not any(part.etcd for part in parts.values()):
        return None
    at_once = not any(parts[name].etcd for name in cluster.late if name in parts)
    asks = at_once and users.concerned and users.asker in parts and parts[users.asker].etcd is not None
    return _Together(users.option if asks else {}, users.asker, at_once and (asks or not users.concerned))


def _check_requirements(host: Host, parts: _Parts) -> list[str]:
    wanted = {name for part in parts.present for name in part.packages}
    runs_daemons = parts.fleet or any(one and one.packages for one in (parts.network, parts.member))
    return list(requirements.check_installed(host, wanted, bool(runs_daemons)))


def _services(host: Host, parts: _Parts, together: _Together | None) -> list[dict[str, t.Any]]:
    """The host's services, in the order in which they start."""
    services = [*parts.network.services] if parts.network else []
    if parts.etcd:
        services += parts.etcd.installer
        asks = together and together.users and together.asker == host.name
        services.append({**parts.etcd.service, **({"etcd_auth": together.users} if together and asks else {})})
    if parts.member:
        services.append(parts.member.service)
    if parts.docker:
        services += parts.docker.services
    if parts.fleet:
        services.append({**parts.fleet.service, **({"wait": together.wait} if together else {})})
    if parts.fleet or (parts.member and parts.member.service != member.removed(host)):
        services += os_updates.services(host)
    services += [parts.etcd.timer] if parts.etcd else []
    services += parts.pki.services if parts.pki else []
    # New rules were loaded in an earlier step. Here it is checked that they still are.
    if parts.firewall and parts.firewall.service != firewall.taken_away(host):
        services.append(parts.firewall.service)
    return services


def _secret_problems(
    parts: t.Mapping[str, _Parts], cluster: Cluster, controller: Controller, first_boot: bool
) -> list[str]:
    """Secrets that these decisions use, and of which the controller does not have what the cluster has."""
    if not parts:
        return []
    first = cluster.hosts[next(iter(parts))]
    found = pki.mismatches({name: part.pki for name, part in parts.items() if part.pki}, cluster, controller)
    with_fleet = any(part.fleet or part.member for part in parts.values())
    with_users = with_fleet and first.values["fleet_etcd_auth"] and not first_boot
    if with_fleet:
        found += secrets.of_fleet(first, cluster, controller, with_users, host_keys.set_up(first, cluster, controller))
    as_root = first.values["etcd_username"] is None and any(part.etcd for part in parts.values())
    if (with_fleet or as_root) and not first_boot:
        found += secrets.of_root(first, cluster, controller)
    return secrets.problems(found)


def _due_in_roles(host: Host, parts: _Parts) -> dict[str, object]:
    """Map the steps that depend on a single role's decision to a value that is true if the host needs them."""
    return {
        "token": parts.etcd and parts.etcd.token_judged and host.values["etcd_discovery_token"],
        "admit": parts.firewall and parts.firewall.admit,
        "firewall": parts.firewall and parts.firewall.due,
        "repository": parts.docker and parts.docker.repository and parts.docker.repository.due,
        "venv": parts.fleet and parts.fleet.venv,
        "release": parts.etcd and parts.etcd.release_due,
        "bootstrap_mode": parts.etcd and parts.etcd.unclear,
    }


def _host_plan(
    host: Host,
    parts: _Parts,
    cluster: Cluster,
    controller: Controller,
    forms: bool,
    together: _Together | None,
    base: bool,
    probe: ports.Probe,
) -> HostPlan:
    """:arg forms: whether a new etcd comes up, and needs all its members at the same time"""
    asked = Bootstrap.of(host.values)
    wanted = [*packages.BASE, *asked.packages] if base else []
    missing = host.missing([*wanted, *(name for part in parts.present for name in part.packages)])
    of_services = host.lacking(sorted(cluster.service_packages)) if parts.fleet else []
    hostname = asked.hostname if base and asked.hostname != host.facts.get("hostname") else ""
    release = parts.etcd and parts.etcd.release
    fetches = bool(release and not cluster.check_mode and not controller.exists(release.archive))
    installation = packages.installation(host, missing, cluster.check_mode)
    services = _services(host, parts, together)
    signs = bool(parts.pki and parts.pki.due)
    installs = signs and not cluster.check_mode
    # On a new cluster the task that runs the services installs the certificates, too.
    with_services = forms and bool(services)
    due = {
        "download": parts.etcd and parts.etcd.release_due and fetches,
        "package_lists": missing and installation.by == "apt" and installation.update_lists,
        "sources": installation.required,
        installation.by: missing,
        "haproxy": parts.fleet and parts.fleet.installs_haproxy,
        "hostname": hostname,
        "service_packages": of_services,
        "sign": signs,
        "certificates": installs and not with_services,
        **_due_in_roles(host, parts),
    }
    setup = [name for name, needed in due.items() if needed]
    return HostPlan(
        packages=missing,
        installation=installation,
        service_packages=of_services,
        hostname=hostname,
        etcd_access=parts.access,
        probe=probe,
        prepare=bool(setup),
        due=[*setup, *["ports"] * bool(probe.listen or probe.admit or probe.targets), *["services"] * bool(services)],
        certificates=parts.pki.installation if parts.pki and with_services and installs else {},
        services=services,
        pki=parts.pki,
        etcd=parts.etcd,
        docker=parts.docker,
        fleet=parts.fleet,
        network=parts.network,
        firewall=parts.firewall,
    )


def _steps(plans: t.Mapping[str, HostPlan]) -> list[steps.Step]:
    """Return the steps up to the start of the services. The heading of an installation names the packages."""
    found = []
    for step in steps.needed(steps.SETUP, {name: one.due for name, one in plans.items()}):
        installing = [plans[name] for name in step.hosts if plans[name].installation.by == step.name]
        names = ", ".join(dict.fromkeys(package for one in installing for package in one.packages))
        found.append(dataclasses.replace(step, title=f"{step.title}: {names}") if names else step)
    return found


def _outline(own: HostPlan, host: Host, makes_users: bool, check_mode: bool) -> Outline:
    has_alarms = host.values.get("fleet_notify_command") or host.values.get("fleet_heartbeat_url")
    finish = {
        "delete_token": own.etcd and own.etcd.token_left and not check_mode,
        "users": makes_users,
        "coreos" if own.fleet and own.fleet.coreos_wanted else "coreos_absent": own.fleet and own.fleet.coreos_due,
    }
    return Outline(
        member=own.etcd is not None,
        etcd_release=own.etcd.release.version if own.etcd and own.etcd.release else "",
        machine=own.fleet is not None,
        finish=[name for name, needed in finish.items() if needed],
        warnings=[text for service in own.services for text in service.get("warnings", ())],
        lacks_alarms=own.fleet is not None and not has_alarms,
    )


def plan_cluster(
    cluster: Cluster,
    controller: Controller,
    roles: t.Collection[str],
    current: str = "",
    options: etcd.Options = etcd.DEFAULT,
    left_out: t.Collection[str] = (),
) -> ClusterPlan:
    """Decide about all hosts of the play that were looked at.

    :arg roles: names of roles that the play runs; ``bootstrap`` stands for checks of the hosts themselves
    :arg current: a host that the play runs them on, "" when each host gets what its groups say
    :arg left_out: those of the roles that the tags leave out; they are checked like the others, and change nothing
    """
    hosts = [cluster.hosts[name] for name in cluster.playing if cluster.hosts[name].facts]
    base = "bootstrap" in roles
    machines = [host for host in hosts if "fleet" in roles and _concerned("fleet", host, cluster, current)]
    users = fleet.users(cluster, controller, not options.report) if machines and not options.first_boot else None
    keys = host_keys.current(hosts[0], cluster, controller) if hosts and "pki" in roles else {}
    wrong: dict[str, list[str]] = {}
    parts = {}
    for host in hosts:
        checked = {*roles, *(Bootstrap.of(host.values).check_roles if base else ())}
        mine = [
            role
            for role in _variables.ROLES
            if role in checked and _concerned(role, host, cluster, current, options.report)
        ]
        if "firewall" in mine and not current and "fleet" not in roles and firewall.is_left_to_site(host, cluster):
            mine.remove("firewall")  # a repair of etcd does not look at machines, and must not wait for that
        planned = [one for one in mine if one in roles]
        parts[host.name] = _parts(host, cluster, controller, planned, users, options, not current, keys)
        wrong[host.name] = []
        if "fleet" in roles and not current:
            own = _member(host, cluster, controller, users, options.first_boot)
            parts[host.name] = dataclasses.replace(parts[host.name], member=own)
            wrong[host.name] += own.problems if own else []
        for role in mine:
            # with a value that is none the others cannot be judged
            part = getattr(parts[host.name], role, None)
            wrong[host.name] += host.errors.get(role) or (part.problems if part else [])
        wrong[host.name] += _check_requirements(host, parts[host.name])
    if base and hosts:
        asked = [] if current else [hosts[0].values[name] for name in ("etcd_group", "fleet_group")]
        misspelt = list(preflight.group_problems(asked, cluster.groups))
        problems = misspelt or preflight.problems(hosts, cluster, roles, wrong)
    else:
        problems = preflight.together((name, text) for name, texts in wrong.items() for text in texts)
    of_secrets = _secret_problems(parts, cluster, controller, options.first_boot)
    problems = problems or tags.problems(((host, parts[host.name]) for host in hosts), list(roles), left_out)
    parts = {name: part.without(left_out) for name, part in parts.items()}
    users, base = None if "fleet" in left_out else users, base and "bootstrap" not in left_out
    at_rest = any(part.etcd is not None and part.etcd.at_rest for part in parts.values())
    together = _together(parts, cluster, users)
    warnings = [text for part in parts.values() if part.pki for text in part.pki.warnings]
    warnings += [text for host in hosts if not current for text in _left(host, cluster, roles)]
    warnings += [text for part in parts.values() if part.network for text in part.network.warnings]
    probes = ports.plan_probes(parts, cluster)
    plans = {
        host.name: _host_plan(host, parts[host.name], cluster, controller, at_rest, together, base, probes[host.name])
        for host in hosts
    }
    lacking = ((name, text) for name, one in plans.items() for text in one.installation.problems)
    problems = problems or preflight.together(lacking)
    users_later = bool(users and users.concerned and not (together and together.users))
    # One machine sees to the users even when nothing else is left to do: those of machines that left have to go.
    maker = machines[0].name if users_later else ""
    return ClusterPlan(
        problems + of_secrets,
        plans,
        users,
        list(dict.fromkeys(warnings + (of_secrets if options.report else []))),
        steps=_steps(plans),
        outlines={
            name: _outline(one, cluster.hosts[name], name == maker, cluster.check_mode) for name, one in plans.items()
        },
        users_later=users_later,
        creates=[path for part in parts.values() if part.pki for path in part.pki.creates],
        notes={path: text for part in parts.values() if part.network for path, text in part.network.notes.items()},
    )
