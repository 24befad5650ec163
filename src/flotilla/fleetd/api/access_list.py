# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The handlers of ``/access`` and ``/audit``."""

from __future__ import annotations

import asyncio
import time
from dataclasses import replace
from pathlib import Path

from aiohttp import web

from ...messages.access import AccessChange, AccessList, AuditLog
from ...messages.access_keys import make_key
from ...plan.access import changes
from ..access.store import digest_key
from .answers import ApiError
from .applications import read_number
from .bodies import record_answer, record_body
from .connections import CONNECTION
from .guard import Guard
from .registry import Registry

#: How many machines a key names.
ADDRESSES_MAX = 7
CLOSED = "the API is closed, so no key would work: set fleet_listen to 0.0.0.0:49153 for the machines, and run site.yml"


class AccessHandlers:
    """``authority`` is the path of the file with the CA certificates of the API."""

    def __init__(self, guard: Guard, registry: Registry, authority: str) -> None:
        self._guard, self._registry, self._authority = guard, registry, authority

    async def get(self, _request: web.Request) -> web.Response:
        access = await self._guard.access.read()
        return record_answer(replace(access, keys=tuple(replace(one, digest="") for one in access.keys)))

    async def _issue(self, names: list[str]) -> dict[str, str]:
        """Return the texts of new keys by name. Raises ApiError."""
        if not names:
            return {}
        machines = sorted(await self._registry.machines(), key=lambda one: (one.draining, one.name))
        if not (addresses := [one.api_address for one in machines if one.api_address][:ADDRESSES_MAX]):
            raise ApiError(409, CLOSED)
        try:
            authority = await asyncio.to_thread(Path(self._authority).read_text, "ascii", "ignore")
        except OSError:
            raise ApiError(409, f"this machine's API is closed: ask one of {', '.join(addresses)}") from None
        return {name: make_key(name, addresses, authority) for name in names}

    async def put(self, request: web.Request) -> web.Response:
        """Replace the list of that revision. Keys whose names are new are made, and the others keep their secrets."""
        wanted, before = changes.normalize(await record_body(request, AccessList)), await self._guard.access.read()
        dry_run, entry = request.query.get("dryRun", "") in ("1", "true"), CONNECTION.get().entry
        entry.action = "access"
        if errors := list(changes.find_errors(wanted, before, time.time())):
            raise ApiError(422, "; ".join(errors))
        issued = await self._issue([one.name for one in wanted.keys if not before.find_key(one.name)])
        digests = {one.name: one.digest for one in before.keys} | {n: digest_key(text) for n, text in issued.items()}
        after = replace(wanted, keys=tuple(replace(one, digest=digests[one.name]) for one in wanted.keys))
        lines = changes.list_changes(before, after)
        entry.detail, entry.is_change = "; ".join(lines), bool(lines) and not dry_run
        CONNECTION.get().what = f"changes={len(lines)} dry_run={dry_run}"
        is_current = wanted.revision == before.revision
        if not is_current or (after != before and not dry_run and not await self._guard.access.write(after)):
            raise ApiError(409, "somebody else has changed the access list meanwhile: run this again")
        warnings = changes.list_warnings(before, after)
        return record_answer(AccessChange(tuple(lines), tuple(warnings), {} if dry_run else issued))

    async def get_audit(self, request: web.Request) -> web.Response:
        """Answer with the last ``tail`` entries, by default all, of ``application`` and ``since`` if they are given."""
        since, tail = (read_number(request.query.get(key, "0"), key) for key in ("since", "tail"))
        name = request.query.get("application")
        entries = [
            one for one in await self._guard.audit.read() if one.time >= since and name in (None, one.application)
        ]
        return record_answer(AuditLog(tuple(entries[-tail:])))
