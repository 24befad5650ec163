# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""HAProxy's rules against requests that the proxy and a service could read in two ways. Pure.

A guard holds only if both read a request alike. Where there is none to get around, a request passes as it is.

A host name is strict if it leads to a guard, a rate limit or a maintenance page, or to a service that has one
elsewhere. It passes on no upgrade but WebSocket, and answers 400 to control characters in a path. If it has routes with
a path, it also answers 400 to paths such as ``/a/../b``, ``/a;b/c`` and those with a backslash.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from enum import IntEnum

from ...common.network import Route, list_taking_hosts

_HAS_CONTROLS = "{ path -i -m reg '%([01][0-9a-f]|7f)' }"
_CLIMBS = r"{ path -i -m reg '(/|\\|%2f|%5c)([.]|%2e){2}([/\\;]|%(2[03f]|3[bf]|5c)|$)' }"
#: Parsers of URLs take //a/admin for the path /admin of the host a.
_ONE_SLASH = r"http-request replace-path '^/(/|%2[fF])+(.*)' '/\2'"
#: What any route needs: one host name and one path to be chosen by. No later rule reads the header, but ``txn.host``.
ONE_TARGET = (
    "acl malformed req.fhdr_cnt(host) eq 0 2:",
    r"acl plain_host req.fhdr(host) -i -m reg '^([a-z0-9_-]+([.][a-z0-9_-]+)*[.]?|\[[0-9a-f:.]+\])(:[0-9]{1,5})?$'",
    # HAProxy itself refuses a URL whose host is not that of the header
    "acl plain_url url -i -m reg '^(https?://[][a-z0-9_.:-]+)?/[^#[:cntrl:]]*$'",
    "acl malformed method CONNECT",
    "http-request deny deny_status 400 if malformed or !plain_host or !plain_url",
    "http-request set-header host \"%[req.fhdr(host),lower,regsub('[.]:',:),rtrim(.)]\""
    " if { req.fhdr(host) -m reg '[A-Z]|[.](:|$)' }",
    "http-request set-var(txn.host) req.fhdr(host),host_only",
    # after these the connection would carry requests with forged forwarding headers; without, it goes on as it is
    "http-request del-header upgrade if { req.fhdr(upgrade) -i -m reg '(^|[,[:space:]])(h2|http|tls)' }",
)
#: The rules of a route with a path, which may be all that is to be seen of its service: no request climbs out of it.
STAY_BELOW = (f"http-request deny deny_status 400 if {_CLIMBS} or {_HAS_CONTROLS}", _ONE_SLASH)


class Level(IntEnum):
    """What the requests for a host name must not get around."""

    NOTHING = 0
    GUARD = 1
    GUARD_AMONG_PATHS = 2


def _turns_away(route: Route) -> bool:
    return route.options.guards or bool(route.options.rate_limit or route.options.maintenance)


def list_guarded(routes: Iterable[Route]) -> set[str]:
    """Return the names of the services that some route keeps some clients from."""
    return {name for route in routes if _turns_away(route) for name in (route.service, route.announced) if name}


def group_by_host(routes: Iterable[Route]) -> dict[str, list[Route]]:
    """Return routes by their ``host``."""
    by_host: dict[str, list[Route]] = {}
    for route in routes:
        by_host.setdefault(route.host, []).append(route)
    return by_host


def judge_host(host: str, by_host: Mapping[str, Sequence[Route]], guarded: Collection[str]) -> Level:
    """Return the level of a route's ``host`` among the routes of a port. ``guarded`` is of :func:`list_guarded`."""
    takers = (route for one in list_taking_hosts(host) for route in by_host.get(one, ()))
    reached = []
    for route in sorted(takers, key=lambda route: route.precedence):
        reached.append(route)
        if not route.path:  # it takes all that is left
            break
    if not any(_turns_away(route) or route.service in guarded or route.announced in guarded for route in reached):
        return Level.NOTHING
    return Level.GUARD_AMONG_PATHS if any(route.path for route in reached) else Level.GUARD


def list_rules(levels: Sequence[tuple[str, Level]], has_paths: bool) -> Iterator[str]:
    """Yield the rules of a port that refuse what its hosts' levels forbid, and put the decoded path into ``txn.path``.

    :param levels: the condition of each host, "" for any, with its level; the last one that fits counts
    """
    if has_paths:
        yield "http-request set-var(txn.path) path,url_dec,regsub(/+,/,g)"
    if any(level for _condition, level in levels):
        for condition, level in levels:
            yield f"http-request set-var(txn.level) int({level:d}){f' if {condition}' if condition else ''}"
        yield f"acl guarded var(txn.level) -m int ge {Level.GUARD:d}"
        yield f"acl among_paths var(txn.level) -m int ge {Level.GUARD_AMONG_PATHS:d}"
        yield r"acl unclear var(txn.path) -m reg '/[.][.]?([/;]|$)|\\|;.*/'"
        yield f"http-request deny deny_status 400 if guarded {_HAS_CONTROLS}"
        yield "http-request deny deny_status 400 if among_paths unclear or among_paths !{ var(txn.path) -m found }"
        yield f"{_ONE_SLASH} if among_paths"
        # after any other upgrade a connection might carry requests that no rule sees
        yield "http-request del-header upgrade if guarded !{ req.fhdr_cnt(upgrade) eq 1 }"
        yield "http-request del-header upgrade if guarded !{ req.fhdr(upgrade) -i websocket }"
    if has_paths:  # one that cannot be decoded, such as /100%
        yield "http-request set-var(txn.path) path,regsub(/+,/,g) unless { var(txn.path) -m found }"
