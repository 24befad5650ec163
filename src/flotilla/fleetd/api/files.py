# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the API does for files of units: it takes contents and tells names, never contents."""

from __future__ import annotations

import base64
import binascii

from aiohttp import web

from ...common.protocol import GIT_RECORD
from ...common.unit.name import quote
from ...store.files import File, FileError, FileStore
from .answers import ApiError, json_answer
from .connections import CONNECTION
from .handlers import read_body
from .requests import check_content_type, decode_body


class Files:
    """The handlers of ``/files``."""

    def __init__(self, store: FileStore | None) -> None:
        self._store = store

    @property
    def store(self) -> FileStore:
        if self._store is None:
            raise ApiError(503, "this fleetd keeps no files")
        return self._store

    async def list(self, _request: web.Request) -> web.Response:
        return json_answer({"files": await self.store.names()})

    async def put(self, request: web.Request) -> web.Response:
        """Store ``content`` (base64) as ``name`` with ``mode``, a version of its own unless ``versioned`` is false."""
        check_content_type(request)
        body = decode_body(await read_body(request))
        if not isinstance(body, dict) or not all(isinstance(body.get(key), str) for key in ("name", "content")):
            raise ApiError(400, "give an object with name and content, which are text")
        name = body["name"]
        CONNECTION.get().what = f"file={quote(name)}"
        entry, dry_run = CONNECTION.get().entry, body.get("dryrun") is True
        entry.action = "store file"
        try:
            content = base64.b64decode(body["content"], validate=True)
        except binascii.Error:
            raise ApiError(400, f"the content of file {quote(name)} is not base64") from None
        file = File(name, content, str(body.get("mode") or "0444"))
        try:
            stored, changed = await self.store.put(file, body.get("versioned") is not False, dry_run)
        except FileError as exc:
            raise ApiError(400, str(exc)) from None
        CONNECTION.get().what = f"file={quote(stored)}"
        # a git job's releases have entries of their own
        entry.is_change = changed and not dry_run and not stored.endswith(f"-state/{GIT_RECORD}")
        return json_answer({"name": stored, "changed": changed})

    async def reencrypt(self, request: web.Request) -> web.Response:
        """Encrypt all files with the current key, after a rotation."""
        CONNECTION.get().what = "file=all"
        return json_answer(await self.store.reencrypt(request.query.get("dryRun", "") in ("1", "true")))

    async def delete(self, request: web.Request) -> web.Response:
        """Remove the files whose names begin like the query's ``name`` and that no unit names."""
        name = request.query.get("name", "")
        CONNECTION.get().what = f"file={quote(name)}"
        if "/" not in name:
            raise ApiError(400, f"name is {quote(name)}: give GROUP/ or the beginning of a file's name")
        dry_run, alone = (request.query.get(flag, "") in ("1", "true") for flag in ("dryRun", "alone"))
        return json_answer({"files": await self.store.remove_unused(name, dry_run=dry_run, alone=alone)})
