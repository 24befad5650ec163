# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Adds to a plan the steps that change no unit: new certificates, and restarts for changed environment files."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from ..common.network import certificate_file
from ..common.unit.file import runs_once
from ..messages.releases import UPDATE, Change, certificates_group
from ..spec.deployment import Deployment
from ..spec.request import Policy
from .release import Known, ReleasePlan, choose_monitor, list_served_certificates
from .render.files import ClusterFile


def stage_certificates(files: Iterable[ClusterFile], known: Known) -> list[ClusterFile]:
    """Return the certificates that replace served ones, as files that no proxy reads."""
    replacing = list_served_certificates(known.state).intersection(known.new_files)
    return [
        replace(file, name=f"{known.state.application.name}/{file.name.partition('/')[2]}", versioned=True)
        for file in files
        if file.name in replacing
    ]


def name_served(staged: str) -> str:
    """Return the name under which proxies read a certificate of :func:`stage_certificates`."""
    application, _slash, name = staged.partition("@")[0].partition("/")
    return f"{certificates_group(application)}/{name}"


def add_details(plan: ReleasePlan, details: Mapping[str, str]) -> ReleasePlan:
    """Return a plan that tells of one more detail of each of these services."""
    changes = {change.service: change for change in plan.changes}
    for service, detail in details.items():
        change = changes.get(service, Change(service, UPDATE))
        changes[service] = replace(change, detail="; ".join(filter(None, (change.detail, detail))))
    return replace(plan, changes=tuple(changes.values()))


def add_certificates(plan: ReleasePlan, staged: Collection[str]) -> ReleasePlan:
    """Return a plan that serves the certificates with these names and versions once its replicas are up."""
    if not staged:
        return plan
    served = {name_served(name).partition("/")[2] for name in staged}
    routes = (route for route in plan.release.network.routes if route.tls and certificate_file(route.host) in served)
    release = replace(plan.release, certificates=tuple(staged), files=(*plan.release.files, *staged))
    return add_details(replace(plan, release=release), {route.proxy: "certificate" for route in routes})


def add_restarts(plan: ReleasePlan, outdated: Collection[str], known: Known, policy: Policy) -> ReleasePlan:
    """Return a plan that restarts and watches those of these replicas that it would leave as they are.

    A container reads its environment files when it starts, so a change would take effect at some later restart.
    """
    release, staying = plan.release, {service.name for service in known.staying}
    untouched = {*outdated} - {*release.replaced, *release.created} - release.removed_units
    units = [
        unit
        for unit in release.units
        if unit.name in untouched and unit.state == "launched" and unit.service not in staying
        if not runs_once(unit.options)
    ]
    if not units:
        return plan
    details = {unit.service: "environment file" for unit in units}
    services = (Deployment.from_json(release.description) or Deployment("")).services
    monitor = max(release.monitor, choose_monitor(policy, (one for one in services if one.name in details)))
    names = tuple(dict.fromkeys(unit.name for unit in units))
    release = replace(release, restarts=names, replaced=(*release.replaced, *names), monitor=monitor)
    return add_details(replace(plan, release=release), details)
