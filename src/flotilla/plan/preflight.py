# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What machines are asked before a release is submitted, and the errors that their answers show. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ..common.network import BRIDGE, RESOLVER_PORT, has_metadata
from ..common.unit.name import expand
from ..messages.machine_calls import (
    CheckFloatingAddresses,
    CheckLego,
    FindUnknownHosts,
    IdentifyEngine,
    ListResources,
    ProbeFirewall,
)
from ..messages.machine_requests import MachineReport, MachineRequest
from ..messages.releases import ClusterState, Release
from ..messages.volumes import is_folder
from ..spec import engines, proxy
from ..spec.deployment import Deployment
from . import data, ports
from .release import ReleasePlan, https_hosts


def _new_sites(deployment: Deployment, state: ClusterState) -> list[str]:
    """Return the host names that are to get a certificate from an authority for the first time."""
    return sorted({host for one in deployment.proxies for host in proxy.challenged(one)} - https_hosts(state))


def _shared_address(one: proxy.Proxy) -> str:
    """Return the floating address that keepalived holds for a proxy, or ""."""
    return one.floating.address if one.floating and not one.floating.command else ""


def _new_settings(deployment: Deployment, state: ClusterState) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the addresses for keepalived and the providers for the machines' lego that the application has not yet."""

    def of(proxies: Sequence[proxy.Proxy]) -> tuple[set[str], set[str]]:
        providers = {one.acme.dns_provider for one in proxies if not one.acme.lego_url}
        return {*map(_shared_address, proxies)} - {""}, providers - {""}

    before = Deployment.from_json(state.release.description)
    wanted, had = of(deployment.proxies), of(before.proxies if before else ())
    return tuple(sorted(wanted[0] - had[0])), tuple(sorted(wanted[1] - had[1]))


def _of_proxies(deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport]) -> Iterator[str]:
    metadata = {machine.id: machine.metadata for machine in state.machines}
    for one in deployment.proxies:
        own = [report for report in reports if has_metadata(metadata.get(report.machine, {}), one.metadata)]
        of_lego = ("lego", one.acme.dns_provider) if proxy.obtained(one) and not one.acme.lego_url else ()
        refusals = [(report.name, {**report.get(CheckFloatingAddresses), **report.get(CheckLego)}) for report in own]
        for name in (_shared_address(one), *of_lego):
            yield from [f"proxy {one.name}: on {host}, {why[name]}" for host, why in refusals if name in why][:1]
        lacking = [report.name for report in own if "keepalived" in report.get(ListResources).missing_programs]
        if lacking and _shared_address(one):
            yield f"{', '.join(lacking)} lacks keepalived: add it to bootstrap_packages, and run site.yml"


def _judge_engines(deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport]) -> Iterator[str]:
    """Yield an error for each service that may be placed on a machine whose engine would ignore some of its keys."""
    metadata = {machine.id: machine.metadata for machine in state.machines}
    group_of = {one.name: group for group in data.groups(deployment.services) for one in group}
    for service in deployment.services:
        limits = [one.constraints for one in group_of.get(service.name, [service])]
        for report in reports:
            engine, own = report.get(IdentifyEngine), metadata.get(report.machine, {})
            fits = (report.machine.startswith(one.machine_id) and has_metadata(own, one.metadata) for one in limits)
            if (ignored := engines.list_ignored(service.config, engine)) and all(fits):
                yield (
                    f"service {service.name} may run on {report.name}, whose {engine.name} {engine.version} ignores"
                    f" {' and '.join(ignored)}: remove that, or keep the service off such machines with constraints"
                )
                break


def request_for(
    deployment: Deployment, plan: ReleasePlan, state: ClusterState, probe_image: str
) -> MachineRequest | None:
    """Return what to ask machines before this release; None if it claims nothing that the application has not.

    :param probe_image: an image with ``nc`` that machines have, to test that containers reach the resolver
    """
    release, stored = plan.release, {unit.name: unit.claims for unit in state.own_units}
    wanted = {unit.name: unit.claims for unit in release.units if unit.state != "absent"}
    sites = _new_sites(deployment, state)
    grown = (
        name not in stored
        or held.without(stored[name]).is_exclusive
        or {*held.read_volumes} - {*stored[name].read_volumes}
        for name, held in wanted.items()
    )
    had = {(route.protocol, route.ports) for route in release.undo_network.routes}
    new_ports = {(route.protocol, route.ports) for route in release.network.routes} - had
    addresses, providers = _new_settings(deployment, state)
    of_proxies = sites or new_ports or addresses or providers
    needs_engine = plan.changes and any(engines.list_engine_dependent(one.config) for one in deployment.services)
    if not (of_proxies or needs_engine or any(grown) or (plan.unknown_data and plan.changes) or plan.asked_paths):
        return None
    folders = tuple(sorted({*filter(is_folder, plan.unknown_data), *plan.asked_paths}))
    return MachineRequest.of(
        ListResources(folders),
        *([IdentifyEngine()] if needs_engine else []),
        *([FindUnknownHosts(tuple(sites))] if sites else []),
        *([CheckLego(providers)] if sites or providers else []),
        *([CheckFloatingAddresses(addresses)] if addresses else []),
        *([ProbeFirewall(probe_image)] if probe_image and not stored else []),
    )


def _packages(deployment: Deployment) -> set[str]:
    """Return the Debian packages whose programs the deployment's units run."""
    packages = {"restic"} if deployment.backup else set()
    packages |= {"btrfs-progs"} if any(service.standby for service in deployment.services) else set()
    packages |= {"haproxy"} if deployment.proxies else set()
    return packages | (
        {"lego"} if any(proxy.obtained(one) and not one.acme.lego_url for one in deployment.proxies) else set()
    )


def _needed_alone(release: Release, state: ClusterState) -> set[str]:
    """Return the names of new containers, and of the named volumes that they write to."""
    stored, needed = {unit.name for unit in state.own_units}, set[str]()
    for unit in release.units:
        held = unit.claims
        if held.container and unit.state != "inactive" and unit.name not in stored:
            needed |= {expand(name, unit.name) for name in (held.container, *held.volumes) if "/" not in name}
    return needed


def _of_machine(report: MachineReport, packages: set[str], needed: set[str]) -> Iterator[str]:
    if missing := sorted(packages.intersection(report.get(ListResources).missing_programs)):
        yield f"{report.name} lacks {' and '.join(missing)}: run site.yml"
    for container in report.get(ListResources).containers:
        if taken := [name for name in (container.name, *container.volumes) if name in needed]:
            yield (
                f"{report.name} has the container {container.name}, which the cluster did not make, and services need"
                f" its name or volume ({', '.join(taken)}): choose other names, or stop and remove it first;"
                " if it is this application under docker compose, take it over with --adopt (service_adopt)"
            )
    if report.get(ProbeFirewall):
        yield (
            f"a firewall on {report.name} drops traffic from containers to their host, which they need for names:"
            " allow UDP"
            f" and TCP from {BRIDGE} to port {RESOLVER_PORT}, and forwarding from and to that bridge"
        )


def errors(
    deployment: Deployment, release: Release, state: ClusterState, reports: Sequence[MachineReport]
) -> list[str]:
    """Return why the machines could not run the release, a sentence each."""
    answers = [report for report in reports if not report.unreachable]
    packages, needed = _packages(deployment), _needed_alone(release, state)
    return [
        *(error for report in answers for error in _of_machine(report, packages, needed)),
        *ports.in_use(deployment, state, reports),
        *ports.find_absent_addresses(deployment, state),
        *_judge_engines(deployment, state, answers),
        *_of_proxies(deployment, state, answers),
        *(
            f"{site} has no address in DNS: point its DNS records at the machines of the proxy"
            for site in _new_sites(deployment, state)
            if answers and all(site in report.get(FindUnknownHosts) for report in answers)
        ),
    ]
