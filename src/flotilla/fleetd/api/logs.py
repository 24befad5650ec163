# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``GET /applications/NAME/logs``, whose answer ``messages/logs.py`` describes."""

from __future__ import annotations

import json
import time
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import AsyncExitStack, aclosing, closing, suppress
from dataclasses import replace

from aiohttp import web

from ...common.network import access_log
from ...common.unit.file import requirements
from ...common.unit.name import is_template
from ...etcd import EtcdError
from ...messages.errors import CtlError
from ...messages.logs import PROXY, TAIL_MAX, Line, LogQuery
from ...messages.releases import ClusterState
from ...messages.service_names import choose_services, require_application, short_name
from ...plan.secrets import Mask
from ...store.files import FileError
from ..releases.secrets import SecretStore
from ..streams.journal import GREP_SECONDS, LogSource, ReadLogs
from ..streams.logs import Gatherer, Part, add_to_tails, check_held, measure_long, split_tails
from ..streams.search import Search, start_search
from .access import Role
from .answers import ApiError
from .applications import Applications, read_name, read_number, translate_errors
from .guard import get_client
from .registry import Registry
from .streams import EventHub, send_lines, stream_lines

#: Characters of a pattern.
GREP_MAX = 1000
#: Seconds for which secrets that were read count as present. A new value takes longer to reach a container.
MASK_SECONDS = 0.5
#: Seconds by which the clock of a replica's machine may be behind that of the machine that has stored its release.
CLOCK_SECONDS = 2
#: The last microsecond that journalctl takes.
_LATEST = 2**57


def read_query(request: web.Request) -> LogQuery:
    """Return what a request asks for. Raises ApiError."""
    query = request.query
    since, until = (min(read_number(query.get(key, "0"), key), _LATEST) for key in ("since", "until"))
    tail = read_number(query["tail"], "tail") if "tail" in query else None
    grep, follow = query.get("grep", ""), query.get("follow", "") in ("1", "true")
    if (tail or 0) > TAIL_MAX:
        raise ApiError(400, f"tail is {tail}: give at most {TAIL_MAX}, or none for all lines")
    if len(grep) > GREP_MAX or "\0" in grep:
        raise ApiError(400, f"the pattern of grep has {len(grep)} characters: give at most {GREP_MAX}, and no NUL")
    if until and follow:
        raise ApiError(400, "until and follow cannot be used together")
    return LogQuery(query.getall("service", ()), since, until, tail, grep, follow)


def list_sources(state: ClusterState, words: Sequence[str]) -> tuple[list[LogSource], set[str]]:
    """Return the sources of the services that these words name, and the names of the global ones. Raises CtlError."""
    application, services = state.application.name, choose_services(require_application(state), words)
    own = [unit for unit in state.own_units if unit.service in services and not is_template(unit.name)]
    # what obtains certificates or holds an address has to be asked for by name
    units = [unit for unit in own if unit.claims.container or (words and unit.name.endswith(".service"))]
    shown = [one for one in services if words or any(u.service == one and u.claims.container for u in state.own_units)]
    sources = [
        LogSource(short_name(application, one), one, tuple(unit.name for unit in units if unit.service == one))
        for one in shown
    ]
    if any(one.options.access_log for one in state.own_network.routes if one.service in services or not words):
        sources.append(LogSource(PROXY, identifier=access_log(application)))
    return sources, {unit.service for unit in units if requirements(unit.name, unit.options).is_global}


def _encode(part: Part) -> bytes:
    record = {"problem": part} if isinstance(part, str) else {"lines": part}
    return json.dumps(record, separators=(",", ":")).encode() + b"\n"


class _Filter:
    """Takes from an application's log what a client may not see. Its secrets may change while that is followed."""

    def __init__(self, store: SecretStore, application: str, mask: Mask, since: Mapping[str, int]) -> None:
        """:param since: by the names of sources, the microsecond before which their lines are left out"""
        self._store, self._application, self._mask, self._read_at = store, application, mask, time.monotonic()
        self._since = since
        self.search: Search | None = None
        """Chooses among the masked lines."""

    async def apply(self, part: Part) -> Part:
        """Return what is left of a part. Raises OSError if the search fails."""
        if time.monotonic() > self._read_at + MASK_SECONDS:
            with suppress(EtcdError, FileError):  # nobody can set one then
                self._mask = await self._store.read_mask(self._application)
            self._read_at = time.monotonic()
        if not isinstance(part, str) and self._since:
            part = [line for line in part if line[0] >= self._since.get(line[1], 0)]
        if not isinstance(part, str) and self._mask.finds("\n".join([line[3] for line in part])):
            part = [(moment, service, replica, self._mask.apply(text)) for moment, service, replica, text in part]
        return await self.search(part) if self.search and not isinstance(part, str) else part


async def _read_past(
    gatherer: Gatherer, visible: _Filter, machines: Mapping[str, str], tail: int | None
) -> AsyncGenerator[Part, None]:
    """Yield what a client sees of the lines that machines have. Lines that are searched here are counted here too."""
    count, tails = tail if visible.search else None, dict[str, list[Line]]()
    async with aclosing(gatherer.read_past(machines, None if count else tail)) as parts:
        async for whole in parts:
            part = await visible.apply(whole)
            if count and not isinstance(part, str):
                add_to_tails(tails, reversed(part), count)
                if measure_long(part):
                    check_held(sum(map(measure_long, tails.values())))
            else:
                yield part
    for part in split_tails(tails):
        yield part


class Logs:
    """The handler."""

    def __init__(self, registry: Registry, applications: Applications, hub: EventHub) -> None:
        self._registry, self._applications, self._hub = registry, applications, hub

    async def get(self, request: web.Request) -> web.StreamResponse:
        query, state = read_query(request), await self._applications.store.read_own_state(read_name(request))
        try:
            sources, everywhere = list_sources(state, query.services)
        except CtlError as error:
            raise ApiError(404, str(error)) from None

        # Machines search the journal, which has secrets. From what matches there a viewer could spell them out.
        is_searched_here = bool(query.grep) and get_client().role <= Role.VIEW
        tail, grep = (None if query.tail else query.tail, "") if is_searched_here else (query.tail, query.grep)

        def make_call(host: str) -> ReadLogs:
            own = tuple(replace(one, replica=host) if one.service in everywhere else one for one in sources)
            return ReadLogs(own, query.since, query.until, tail, grep, query.follow)

        # without a match journalctl would print everything
        machines = {one.id: state.machine_name(one.id) for one in state.machines} if sources else {}
        secrets, name = SecretStore(self._applications.store.files), state.application.name
        # a journal knows a service by its name alone
        begun = {} if get_client().sees_all else state.application.since
        since = {short_name(name, one): (moment - CLOCK_SECONDS) * 10**6 for one, moment in begun.items()}
        with translate_errors():
            visible = _Filter(secrets, name, await secrets.read_mask(name), since)
        async with AsyncExitStack() as stack:
            try:
                if is_searched_here:
                    search = start_search(query.grep, GREP_SECONDS, query.follow)
                    visible.search = await stack.enter_async_context(search)
            except OSError as error:
                raise ApiError(400, str(error)) from None
            gatherer = stack.enter_context(closing(Gatherer(make_call, self._registry.open_stream)))
            send = stream_lines if query.follow else send_lines
            return await send(request, self._gather(gatherer, visible, machines, state.missing, query))

    async def _gather(
        self,
        gatherer: Gatherer,
        visible: _Filter,
        machines: Mapping[str, str],
        missing: Sequence[str],
        query: LogQuery,
    ) -> AsyncGenerator[bytes, None]:
        try:
            async with aclosing(_read_past(gatherer, visible, machines, query.tail)) as parts:
                async for part in parts:
                    yield _encode(part)
            for name in missing:
                yield _encode(f"the lines of {name} are missing: it is not present")
            if query.follow and not gatherer.is_refused:
                async with aclosing(self._watch_machines()) as watch, aclosing(gatherer.follow(watch)) as parts:
                    async for part in parts:
                        yield _encode(await visible.apply(part))
                return
        except OSError as error:
            yield _encode(str(error))
        yield b'{"end":true}\n'

    async def _watch_machines(self) -> AsyncGenerator[dict[str, str], None]:
        """Yield the names of the present machines by id, now and at each change, until the watch is lost."""
        async with self._hub.listen() as events:
            while True:
                yield {one.id: one.name or one.id[:8] for one in await self._registry.machines()}
                while (event := await events.get()) and event.kind != "machine":
                    pass
                if event is None:
                    return
