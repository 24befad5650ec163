# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the API does for units, their states and machines."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace

from aiohttp import hdrs, web

from ...common.unit.file import unit_hash
from ...common.unit.name import is_machine_id, quote
from ...messages.service_names import name_replica
from ...store.model import INACTIVE, LAUNCHED, LOADED, JobState, RecordError, UnitState
from ..cluster.remote_exec import Request, command
from ..leader.notices import Notice, show
from . import schema
from .access import Role, explain_scope
from .answers import ApiError, has_reason, json_answer, machine_json, page_answer, state_json, unit_json
from .connections import CONNECTION
from .guard import get_client, require_access, require_admin
from .registry import Registry, UnitView
from .requests import changes_of, check_content_type, decide_put, decode_body, wanted_of
from .scope import confine_metadata, find_label_owner
from .streams import stream_text

BODY_MAX = 1024 * 1024  # bytes
BODY_TIMEOUT = 30.0  # seconds a client may take to send its body
TEXT_MAX = 1024 * 1024  # characters of a journal beyond which it is passed on as it comes, without its exit status
PUT_ATTEMPTS = 10  # reads and writes of a unit that others keep changing
GO_CLIENT = "google-api-go-client/"  # how upstream's fleetctl and others made with its package name themselves


def _is_upstreams(request: web.Request) -> bool:
    return request.headers.get(hdrs.USER_AGENT, "").startswith(GO_CLIENT)


def _period(request: web.Request) -> tuple[int, int]:
    """``since`` and ``until`` of a request for a journal, in seconds since the epoch; 0: no limit."""
    texts = {key: request.query.get(key, "0") for key in ("since", "until")}
    for key, text in texts.items():
        if not text.isascii() or not text.isdigit() or len(text) > 10:
            raise ApiError(400, f"{key} is {quote(text)}, allowed are seconds since 1970")
    return int(texts["since"]), int(texts["until"])


async def read_body(request: web.Request) -> bytes:
    try:
        async with asyncio.timeout(BODY_TIMEOUT):
            return await request.read()
    except TimeoutError:
        raise ApiError(408, f"the body did not arrive within {BODY_TIMEOUT:g} s") from None
    except web.HTTPRequestEntityTooLarge:
        raise ApiError(413, f"the body is larger than {BODY_MAX} bytes") from None


def _require_unit(name: str, view: UnitView | None) -> None:
    """Raise ApiError unless a unit is of an application of the client. It does not learn whether others exist."""
    client, application = get_client(), view.unit.application if view else ""
    if not client.sees(application):
        raise ApiError(403, explain_scope(client, f"the unit {name}"))
    if application:
        entry = CONNECTION.get().entry
        entry.application, entry.detail = application, name_replica(application, name)


class Handlers:
    """The handlers, and what they share. ``token_limit`` is the number of items on a page."""

    def __init__(self, registry: Registry, token_limit: int, notices: Callable[[], Sequence[Notice]]) -> None:
        self.registry = registry
        self.notices = notices
        self.token_limit = token_limit
        self._halted: set[str] = set()
        """Units that upstream's fleetctl has set to loaded and that it was not yet told to be launched."""

    # machines

    async def list_machines(self, request: web.Request) -> web.Response:
        machines, client = await self.registry.machines(), get_client()
        machines = [replace(one, metadata=confine_metadata(one.metadata, client)) for one in machines]
        if not client.sees_all:  # warnings name units
            machines = [replace(one, warnings=()) for one in machines]
        return page_answer(request, "machines", machines, self.token_limit, machine_json)

    async def patch_machines(self, request: web.Request) -> web.Response:
        changes = changes_of(decode_body(await read_body(request)))
        CONNECTION.get().what = " ".join(
            f"{machine}/{key}={quote(value) if value else '(removed)'}" for machine, key, value in changes
        )
        entry = CONNECTION.get().entry
        entry.action, entry.is_change = "metadata", not all(find_label_owner(key) for _machine, key, _value in changes)
        for machine, key, value in changes if get_client().role is not Role.ADMIN else ():
            if not find_label_owner(key) or value != "yes":  # a deployment notes which machines have its images
                require_admin("a change of a machine's metadata")
            require_access(find_label_owner(key))
            await self._present(machine)
        if changes:
            await self.registry.patch_metadata(changes)
        return web.Response(status=204, content_type="application/json")

    # units

    async def list_units(self, request: web.Request) -> web.Response:
        views = [view for view in await self.registry.unit_views() if get_client().sees(view.unit.application)]
        prefix = request.query.get("namePrefix", "")
        if prefix:
            views = [view for view in views if view.unit.name.startswith(prefix)]
        if request.query.get("withReason", "") in ("1", "true"):
            views = [view for view in views if has_reason(view)]
        return page_answer(request, "units", views, self.token_limit, lambda view: unit_json(view, listed=True))

    async def get_unit(self, request: web.Request) -> web.Response:
        view = await self.registry.unit_view(request.match_info["name"])
        if view is None or not get_client().sees(view.unit.application):
            raise ApiError(404, "unit does not exist")
        shown = unit_json(view)
        if view.unit.name in self._halted and not view.unit.is_global and _is_upstreams(request):
            shown["currentState"] = self._halting(view)
        return json_answer(shown)

    def _halting(self, view: UnitView) -> JobState:
        """The state of a unit that upstream's fleetctl has set to loaded, as its ``restart`` needs it.

        That waits for "launched" before it starts the unit, as upstream's daemon does not act for a second. Here it is
        told so once, when the unit has stopped; ``stop`` asks again. Until then neither of them goes on.
        """
        if view.current != LOADED:
            return INACTIVE
        self._halted.discard(view.unit.name)
        return LAUNCHED

    async def put_unit(self, request: web.Request) -> web.Response:
        name = request.match_info["name"]
        connection = CONNECTION.get()
        connection.what = f"unit={quote(name)}"
        check_content_type(request)
        wanted = wanted_of(name, decode_body(await read_body(request)))
        if wanted.options or wanted.desired not in (LOADED, LAUNCHED):
            require_admin("the text of a unit, and unloading one,")
        # Most units that come with their content are new: that is tried first, and etcd says when it is not so.
        guess = bool(wanted.options)
        for _attempt in range(PUT_ATTEMPTS):
            view = None if guess else await self.registry.unit_view(name)
            stored = None if view is None else view.unit
            _require_unit(name, view)
            step = decide_put(name, wanted, stored)
            options = stored.options if step.options is None and stored else step.options or ()
            connection.what = f"unit={quote(name)} desired={step.desired} hash={unit_hash(options)}"
            if connection.entry.application and not wanted.options:
                connection.entry.action = "start" if step.desired == LAUNCHED else "stop"
            # another revision has a machine try again what it has given up
            write = step.write or (view is not None and any(state.given_up for state in view.states))
            if not write or await self.registry.put_unit(name, step.options, step.desired, stored):
                if _is_upstreams(request) and step.desired == LOADED:
                    self._halted.add(name)
                else:
                    self._halted.discard(name)
                return web.Response(status=step.status)
            guess = False
        raise ApiError(
            409, f"unit {quote(name)} was changed by others during {PUT_ATTEMPTS} attempts to write it, try again"
        )

    async def delete_unit(self, request: web.Request) -> web.Response:
        name = request.match_info["name"]
        connection = CONNECTION.get()
        connection.what = f"unit={quote(name)}"
        digest = await self.registry.delete_unit(name)
        if digest is None:
            raise ApiError(404, "unit does not exist")
        connection.what += f" hash={digest or 'unknown'}"
        return web.Response(status=204)

    # operating

    async def _machine_of(self, request: web.Request, name: str) -> str:
        """The machine that runs a command about a unit: the one named, or the unit's only one."""
        asked = request.query.get("machineID", "")
        view = await self.registry.unit_view(name)
        _require_unit(name, view)
        if view is None:
            raise ApiError(404, "unit does not exist")
        CONNECTION.get().what = f"unit={quote(name)} hash={view.unit.hash}"
        if asked:
            return await self._present(asked)
        if view.unit.is_global:
            raise ApiError(400, f"unit {quote(name)} is global, name a machine with machineID")
        if not view.target.machine:
            raise ApiError(409, f"unit {quote(name)} is on no machine: {view.target.reason or 'it is inactive'}")
        return view.target.machine

    async def _present(self, machine: str) -> str:
        if machine not in [known.id for known in await self.registry.machines()]:
            raise ApiError(404, f"machine {quote(machine)} is not present")
        return machine

    async def get_status(self, request: web.Request) -> web.StreamResponse:
        return await self._execute(request, Request("status", request.match_info["name"]))

    async def get_journal(self, request: web.Request) -> web.StreamResponse:
        name, query = request.match_info["name"], request.query
        lines = query.get("lines", "10")
        if not lines.isascii() or not lines.isdigit() or len(lines) > 6:
            raise ApiError(400, f"lines is {quote(lines)}, allowed are 0 to 100000")
        follow = query.get("follow", "") in ("1", "true")
        wanted = Request("journal", name, int(lines), query.get("output", "short"), follow, *_period(request))
        return await self._execute(request, wanted)

    async def post_restart(self, request: web.Request) -> web.StreamResponse:
        name = request.match_info["name"]
        CONNECTION.get().what = f"unit={quote(name)}"
        return await self._execute(request, Request("restart", name))

    async def post_start(self, request: web.Request) -> web.StreamResponse:
        """Run a job now, unless it is running, and answer when its run has ended."""
        name = request.match_info["name"]
        CONNECTION.get().what = f"unit={quote(name)}"
        view = await self.registry.unit_view(name)
        _require_unit(name, view)
        if view and not view.unit.is_job:
            raise ApiError(409, f"unit {quote(name)} is no job: give it the desired state launched")
        return await self._execute(request, Request("start", name))

    async def get_volumes(self, request: web.Request) -> web.StreamResponse:
        """The volumes of a machine that have no backup, for who wants to drain it."""
        machine = await self._present(request.match_info["machine"])
        answers = [answer async for answer in self.registry.execute(machine, Request("volumes", ""))]
        text = "".join(answer.text for answer in answers).strip()
        if answers[-1].code:
            raise ApiError(503, f"machine {machine} cannot tell which volumes it has: {text}")
        return json_answer({"unsaved": text.splitlines()})

    async def get_usage(self, request: web.Request) -> web.StreamResponse:
        """What units take of a machine, for who looks at it now."""
        machine = await self._present(request.match_info["machine"])
        answer = [answer async for answer in self.registry.execute(machine, Request("usage", ""))][-1]
        if answer.code:
            raise ApiError(503, f"machine {machine} cannot tell what its units take: {answer.text.strip()}")
        return web.Response(text=answer.text, content_type="application/json")

    async def _execute(self, request: web.Request, wanted: Request) -> web.StreamResponse:
        """Have a machine run it; plain text, with the exit status in X-Exit-Status unless the text has no end."""
        command(wanted)  # raises for what no machine would run
        machine = await self._machine_of(request, wanted.unit)
        CONNECTION.get().what += f" machine={quote(machine)}"
        CONNECTION.get().entry.action = wanted.what
        if wanted.follow:
            return await stream_text(request, self.registry.execute(machine, wanted))
        text, code, answers = "", 0, self.registry.execute(machine, wanted)
        async for answer in answers:
            text += answer.text
            code = answer.code or 0
            if len(text) > TEXT_MAX and request.query.get("format") != "json":
                return await stream_text(request, answers, text)
        if request.query.get("format") == "json":
            return json_answer({"code": code, "text": text})
        return web.Response(text=text, headers={"X-Exit-Status": str(code), "X-Machine-ID": machine})

    async def set_drain(self, request: web.Request) -> web.Response:
        """Begin or end a drain. Volumes move with their units, unless the query has ``volumes=keep``."""
        machine, draining = request.match_info["machine"], request.method == hdrs.METH_POST
        if (volumes := request.query.get("volumes", "move")) not in ("move", "keep"):
            raise ApiError(400, "volumes must be move or keep")
        CONNECTION.get().what = f"machine={quote(machine)}"
        if draining and not is_machine_id(machine):  # one that is switched off may be told not to come back
            await self._present(machine)
        if draining and volumes == "move":
            # first, so that their units run on during the first copy
            await self.registry.volumes.drain(machine, request.query.getall("with", []))
        elif draining:
            await self.registry.volumes.switch_over(machine)
        await self.registry.set_drain(machine, draining, volumes == "move")
        return web.Response(status=204)

    async def rebalance(self, request: web.Request) -> web.Response:
        """Moves that would even out the machines; a POST asks for them to be made."""
        most = request.query.get("most", "10")
        if not most.isascii() or not most.isdigit() or len(most) > 4 or not 1 <= int(most) <= 1000:
            raise ApiError(400, f"most is {quote(most)}, allowed are 1 to 1000")
        moves = await self.registry.rebalance_moves(int(most))
        if request.method == hdrs.METH_POST:
            CONNECTION.get().what = f"moves={len(moves)}"
            await self.registry.request_moves(moves)
        return json_answer({"moves": [asdict(move) for move in moves]})

    async def list_notices(self, _request: web.Request) -> web.Response:
        """What needs attention; this machine's fleetd knows it, also while etcd is away."""
        notices, client = self.notices(), get_client()
        if not client.sees_all:
            # a subject begins with the name of its application, or of its unit
            units = await self._list_visible_units()
            named = ((one, one.subject.partition(" ")[0]) for one in notices)
            notices = [one for one, name in named if (client.sees(name) if one.kind == "release" else name in units)]
        return json_answer({"notices": [show(notice) for notice in notices]})

    async def _list_visible_units(self) -> set[str]:
        return {view.unit.name for view in await self.registry.unit_views() if get_client().sees(view.unit.application)}

    async def _confine_states(self, states: list[UnitState]) -> list[UnitState]:
        if get_client().sees_all:
            return states
        units = await self._list_visible_units()
        return [one for one in states if one.name in units]

    # states

    async def list_states(self, request: web.Request) -> web.Response:
        states = await self.registry.states(
            machine=request.query.get("machineID", ""), unit=request.query.get("unitName", "")
        )
        states = await self._confine_states(states)
        launched = await self._launched({state.name for state in states if state.job == LOADED})
        return page_answer(request, "states", states, self.token_limit, lambda state: state_json(state, launched))

    async def _launched(self, names: set[str]) -> set[str]:
        """Those of these units whose desired state is launched."""
        if len(names) > 1:
            views: Sequence[UnitView | None] = await self.registry.unit_views()
        else:
            try:
                views = [await self.registry.unit_view(name) for name in names]
            except RecordError:  # its states are shown all the same
                views = []
        return {view.unit.name for view in views if view and view.unit.name in names and view.unit.desired == LAUNCHED}

    async def get_state(self, request: web.Request) -> web.Response:
        states = await self._confine_states(await self.registry.states(unit=request.match_info["name"]))
        if not states:
            raise ApiError(404, "unit state does not exist")
        return json_answer(state_json(states[0]))

    async def get_discovery(self, _request: web.Request) -> web.Response:
        return json_answer(schema.document())
