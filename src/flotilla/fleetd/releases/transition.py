# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An application's names and routes between two releases, while replicas of both run. Pure."""

from __future__ import annotations

from dataclasses import replace

from ...common.network import ApplicationNetwork, NetworkService, Route


def _services(before: ApplicationNetwork, after: ApplicationNetwork) -> tuple[NetworkService, ...]:
    """Return the services of both, those that stay as the new release has them."""
    return (*after.services, *(service for service in before.services if not after.service(service.name)))


def _guarded(old: Route, new: Route) -> Route:
    """A maintenance page and a limit on clients hold before the first new replica starts, and until the last is up."""
    had, has = old.options, new.options
    allow, users, page = has.allow or had.allow, has.basic_auth or had.basic_auth, has.maintenance or had.maintenance
    return replace(old, options=replace(had, allow=allow, basic_auth=users, maintenance=page))


def while_coming(before: ApplicationNetwork, after: ApplicationNetwork) -> ApplicationNetwork:
    """Return what holds until the new replicas are up.

    A route that stays still leads to its old service. One that goes is gone, as a container may need its port. One that
    comes is there, as a certificate authority has to reach it.
    """
    old = {route.key: route for route in before.routes}
    kept = (old.get(route.key, route) for route in after.routes)
    pairs = zip(kept, after.routes, strict=True)
    routes = (
        _guarded(one, new) if (one.mode, one.tls, one.challenges) == (new.mode, new.tls, new.challenges) else new
        for one, new in pairs
    )
    return ApplicationNetwork(_services(before, after), tuple(routes))


def while_going(before: ApplicationNetwork, after: ApplicationNetwork) -> ApplicationNetwork:
    """Return what holds until the old replicas are gone."""
    return ApplicationNetwork(_services(before, after), after.routes)
