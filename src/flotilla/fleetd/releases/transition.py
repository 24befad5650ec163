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


def _with_old_port(new: NetworkService, before: ApplicationNetwork) -> NetworkService:
    """Other applications' routes name no port, and have to reach the old replicas too."""
    old = before.service(new.name)
    is_changed = old and old.announce and old.announce[:1] != new.announce[:1]
    return replace(new, old_port=old.announce[0]) if old and is_changed else new


def _meanwhile(new: Route, before: ApplicationNetwork, is_rollback: bool) -> Route:
    """A maintenance page and a limit on clients hold before the first new replica starts, and until the last is up."""
    old = next((one for one in before.routes if one.key == new.key), None)
    is_alike = old and (old.mode, old.tls, old.challenges, old.count) == (new.mode, new.tls, new.challenges, new.count)
    kept = old if old and is_alike else new
    if kept.service and kept.service == new.service and kept.target != new.target:
        # a container that an earlier supervisor has started tells no ports, and is of the version before the release
        usual, other = (new.target, kept.target) if is_rollback else (kept.target, new.target)
        kept = replace(kept, target=usual, other_target=other)
    moved = (one for one in before.routes if one.host and one.announced and one.key[2:] == new.key[2:])
    earlier = old or next(moved, new)
    had, has = earlier.options if earlier.mode == new.mode else new.options, new.options
    allow, users, page = has.allow or had.allow, has.basic_auth or had.basic_auth, has.maintenance or had.maintenance
    rate = has.rate_limit or had.rate_limit
    return replace(
        kept, options=replace(kept.options, allow=allow, basic_auth=users, maintenance=page, rate_limit=rate)
    )


def while_coming(
    before: ApplicationNetwork, after: ApplicationNetwork, is_rollback: bool = False
) -> ApplicationNetwork:
    """Return what holds until the new replicas are up.

    A route that stays still leads to its old service, and to each replica at the port of its own version. One that goes
    is gone, as a container may need its port, unless another route would take the requests that it guards. One that
    comes is there, as a certificate authority has to reach it.
    """
    ports = {(one.address, one.port, one.mode, one.tls) for one in after.routes}
    keys = {one.key for one in after.routes}
    going = (one for one in before.routes if one.key not in keys and one.options.guards)
    guarding = (one for one in going if (one.address, one.port, one.mode, one.tls) in ports)
    staying = (_meanwhile(one, before, is_rollback) for one in after.routes)
    services = tuple(_with_old_port(one, before) for one in _services(before, after))
    return ApplicationNetwork(services, (*staying, *guarding))


def while_going(before: ApplicationNetwork, after: ApplicationNetwork) -> ApplicationNetwork:
    """Return what holds until the old replicas are gone."""
    return ApplicationNetwork(_services(before, after), after.routes)
