# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lists the guards and certificates that routes would lose. Pure; :mod:`.losses` is its only caller."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from ipaddress import ip_address

from ..common.network import Route
from ..messages.losses import Loss, LossKind


def name_route(route: Route) -> str:
    """Return the subject of a route's losses: its host name or else its port, and its path."""
    return f"{route.host or route.ports_text}{route.path}"


def _is_local(route: Route) -> bool:
    return bool(route.address) and ip_address(route.address).is_loopback


def _list_guards(route: Route, port: int) -> list[str]:
    """Return the kinds of a route's guards. A loopback address says nothing about another port than its own."""
    options = route.options
    present = {
        "allow": options.allow and not {"0.0.0.0/0", "::/0"} <= {*options.allow},
        "basic_auth": options.basic_auth,
        f"address {route.address}": _is_local(route) and port == route.port,
    }
    return [name for name, value in present.items() if value]


def _find_successors(old: Route, before: Sequence[Route], after: Sequence[Route]) -> list[Route]:
    """Return the routes that would lead to what an old one has guarded: at its port, or else at new places."""

    def is_same_service(route: Route) -> bool:
        return route.announced == old.announced or route.service == old.service != ""

    fitting = sorted(
        (route for route in after if route.protocol == old.protocol and f"{old.path}/".startswith(f"{route.path}/")),
        key=lambda route: (route.precedence, route.key != old.key, route.metadata != old.metadata),
    )
    takers = (route for route in fitting if old.port in route.ports and route.takes_host(old.host))
    if (taker := next(takers, None)) and taker.announced and (taker.key == old.key or is_same_service(taker)):
        return [taker]
    known = {route.key for route in before if route.announced}
    moved = {route.key[:3]: route for route in reversed(fitting) if route.key not in known}
    return [route for route in moved.values() if route.announced and is_same_service(route)]


def list_lost_guards(before: Sequence[Route], after: Sequence[Route]) -> Iterator[Loss]:
    """Yield a loss for each route that would go on without a kind of guard that it has.

    Other addresses or users are none, and nor is an ``allow`` of all addresses, which says that it is meant to be open.
    """
    for old in (route for route in before if route.announced and route not in after):
        for new in _find_successors(old, before, after):
            lost = [name for name in _list_guards(old, new.port) if name not in _list_guards(new, new.port)]
            if lost and not (_is_local(new) or new.options.admits_everybody):
                place = name_route(old) if old.host else f"port {name_route(old)}"
                text = f"{place} would be served without its {' and '.join(lost)}"
                yield Loss(LossKind.GUARD, name_route(old), text, "keep that in the files")


def list_lost_certificates(before: Sequence[Route], after: Sequence[Route]) -> Iterator[Loss]:
    """Yield a loss for each host name that has HTTPS, and would be served without."""
    plain = {route.host for route in after} - {route.host for route in after if route.tls}
    for host in sorted(plain & {route.host for route in before if route.tls and route.host}):
        yield Loss(LossKind.CERTIFICATE, host, f"{host} would be served without HTTPS", "keep its tls")
