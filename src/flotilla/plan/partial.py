# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deployments of some services, beside which the others stay as they run. Pure."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import replace

from ..common import codec
from ..messages.service_names import short_name
from ..spec.deployment import Deployment
from ..spec.proxy import Listen
from ..spec.request import Deploy, Policy
from ..spec.service import Service
from .errors import PlanError


def add_dependencies(names: Iterable[str], services: Sequence[Service]) -> list[str]:
    """Return these services, and all that they wait for."""
    found, by_name = list(names), {one.name: one for one in services}
    for name in found:
        found += [other for other in by_name[name].waits_for if other in by_name and other not in found]
    return found


def _service_of(entry: Listen) -> str:
    return entry.service.partition(".")[0]  # what follows is a port


def _list_entries(deployment: Deployment, service: str) -> list[str]:
    stored = Deployment.from_json(deployment.to_json()) or deployment
    entries = (entry for proxy in stored.proxies for entry in proxy.listen if _service_of(entry) == service)
    return sorted(json.dumps(codec.encode(entry), sort_keys=True) for entry in entries)


def keep_others(deploy: Deploy, old: Deployment, policy: Policy) -> tuple[Deployment, list[Service]]:
    """Return a deployment with the services that stay as a release has them, and those. Raises PlanError.

    Those are all but ``deploy.only``, or else the ones whose profile is off.
    """
    new = deploy.deployment
    only = deploy.only or [service.name for service in new.services if service.name not in deploy.inactive]
    resting = [name for name in deploy.inactive if not policy.removes_orphan(short_name(new.name, name))]
    kept = [one for one in old.services if one.name not in only and (deploy.only or one.name in resting)]
    services = [*kept, *(one for one in new.services if one.name in only)]
    names = {one.name for one in services}
    left_out = {one.name for one in new.services} - names
    errors = [
        f"service {one.name} depends on {other}, which is not deployed: name it too"
        for one in services
        for other in one.waits_for
        if other not in names
    ]
    errors += [
        f"the ports or host names of service {one.name} would change too: name it, or deploy all with their profiles"
        for one in kept
        if _list_entries(new, one.name) != _list_entries(old, one.name)
    ]
    if errors:
        raise PlanError(*errors)
    proxies = [
        replace(proxy, listen=[entry for entry in proxy.listen if _service_of(entry) not in left_out])
        for proxy in new.proxies
    ]
    trees = {files.tree for one in new.services if one.name in only for files in one.project_files}
    merged = replace(
        new,
        services=services,
        proxies=[proxy for proxy in proxies if proxy.listen],
        trees={name: entries for name, entries in new.trees.items() if name in trees},
        pieces={name: pieces for name, pieces in new.pieces.items() if name in trees},
        external_volumes=sorted({*new.external_volumes, *old.external_volumes}),
    )
    return merged, kept
