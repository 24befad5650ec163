# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Authenticates each request, applies the rule of its route, and records it in the audit log."""

from __future__ import annotations

import logging
import socket
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from aiohttp import hdrs, web

from ...common import protocol
from ...common.unit.name import APPLICATION_NAME, quote
from ...etcd import EtcdError
from ...messages.access import ACCEPTED, FAILED, REFUSED, AuditEntry
from ...messages.access_keys import name_key
from ...plan.access.names import RESERVED_ENDINGS
from ...store.files import FileStore
from ..access.audit import Audit
from ..access.expiry import KeyUses, find_warning
from ..access.store import AccessStore, InvalidKeyError, find_valid_key
from .access import NO_CREDENTIALS, NO_TLS, Client, Role, Scope, explain_role, explain_scope, find_rule
from .answers import ApiError
from .connections import CONNECTION

journal = logging.getLogger("flotilla.audit")

WRITES = (hdrs.METH_PUT, hdrs.METH_DELETE, hdrs.METH_PATCH, hdrs.METH_POST)
REFUSALS = (401, 403)


def get_client() -> Client:
    """Return who has sent the request that the running task answers."""
    return CONNECTION.get().client


def require_access(application: str) -> None:
    """Raise ApiError unless the client's role is for an application."""
    client = get_client()
    CONNECTION.get().entry.application = application
    if not client.sees(application):
        raise ApiError(403, explain_scope(client, application or "what belongs to no application"))
    if client.role is Role.DEPLOY and application.endswith(RESERVED_ENDINGS):
        endings = " or ".join(RESERVED_ENDINGS)
        raise ApiError(403, f"only an administrator may use a name that ends with {endings}: choose another")


def require_admin(what: str) -> None:
    """Raise ApiError unless the client is an administrator."""
    if (client := get_client()).role is not Role.ADMIN:
        raise ApiError(403, explain_role(client, what))


def check_rule(request: web.Request, resource: str) -> None:
    """Raise ApiError for what the client's role does not allow."""
    connection, rule = CONNECTION.get(), find_rule(request.method, resource)
    if (client := connection.client).role < rule.role:
        connection.entry.application = request.match_info.get("name", "") if rule.scope is Scope.NAMED else ""
        raise ApiError(403, explain_role(client, f"this request ({request.method} {resource})", rule.role))
    if rule.scope is Scope.NAMED:
        require_access(request.match_info["name"])
    elif rule.scope is Scope.CLUSTER and client.role is not Role.ADMIN:
        connection.client = client._replace(role=Role.VIEW)  # which also filters the answer
        if not connection.client.sees_all:
            raise ApiError(403, explain_scope(client, f"the {resource} of the whole cluster"))


class Guard:
    """Without ``files`` it belongs to a fleetd that keeps no keys and no audit log."""

    def __init__(self, files: FileStore | None) -> None:
        self._access = AccessStore(files.etcd, files.keys) if files else None
        self._audit = Audit(files.etcd, files.keys) if files else None
        self._uses = KeyUses(files.etcd, files.keys) if files else None

    @property
    def access(self) -> AccessStore:
        if self._access is None:
            raise ApiError(503, "this fleetd keeps no access keys")
        return self._access

    @property
    def audit(self) -> Audit:
        if self._audit is None:
            raise ApiError(503, "this fleetd keeps no audit log")
        return self._audit

    async def close(self, _app: web.Application) -> None:
        if self._audit:
            await self._audit.close()

    @asynccontextmanager
    async def authenticate(self, request: web.Request) -> AsyncIterator[None]:
        """Find out who has sent a request, and end it if the key does not stay valid. Raises ApiError."""
        connection = CONNECTION.get()
        peer, (scheme, _space, text) = connection.peer, request.headers.get(hdrs.AUTHORIZATION, "").partition(" ")
        if peer.plain:
            raise ApiError(403, NO_TLS)
        if scheme.lower() != "bearer":
            connection.client = _restrict_git_job(peer, request.headers.get(protocol.GIT_JOB_HEADER))
            if peer.role is Role.NOBODY:
                raise ApiError(403 if peer.name else 401, NO_CREDENTIALS)
            yield
            return
        origin = f"key={quote(name_key(text)[:64])} {peer.origin}"
        connection.client = Client(Role.NOBODY, False, "", origin, peer.address)
        try:
            key = find_valid_key(await self.access.read(), text.strip(), time.time())
        except InvalidKeyError as error:
            connection.entry.action = "authenticate"
            raise ApiError(401, str(error)) from None
        connection.admit(Client(Role[key.role.upper()], False, key.name, origin, peer.address, False, key.applications))
        connection.warning = find_warning(key, time.time())
        if self._uses and not request.path.endswith("/version"):  # which "access add" asks with each new key
            await self._uses.note(key)
        with self.access.guard(key, connection.abort):
            yield

    def _add(self, action: str, result: str, error: str) -> None:
        connection = CONNECTION.get()
        client, draft = connection.client, connection.entry
        entry = AuditEntry(
            *(time.time(), client.name or "unknown", draft.action or action, draft.application),
            *(draft.detail or ("" if draft.application else connection.what), result, error, client.address),
        )
        if self._audit:
            self._audit.add(entry, client.name)

    def record(self, request: web.Request, status: int, message: str) -> None:
        """Write what a request has changed, or its refusal, to the journal and the audit log."""
        connection, is_write = CONNECTION.get(), request.method in WRITES
        what, client = connection.what or f"path={quote(request.path)}", connection.client
        if is_write or status in REFUSALS:
            result = f"{status} {quote(message)}" if message else str(status)
            journal.info("%s %s %s by %s: %s", request.method, connection.resource, what, client.origin, result)
        action = f"{request.method} {connection.resource}"
        if status in REFUSALS and (client.name or hdrs.AUTHORIZATION in request.headers):  # not the internet's scans
            self._add(action, REFUSED, " ".join(message.split()))
        elif client.role and (is_write if connection.entry.is_change is None else connection.entry.is_change):
            # another error may quote a value
            self._add(action, ACCEPTED if status < 400 else FAILED, "" if status < 400 else f"status {status}")

    async def record_stream(self, refusal: str = "") -> None:
        """Record a stream before it is opened, or its refusal. Raises EtcdError unless etcd has the former then."""
        self._add("stream", REFUSED if refusal else ACCEPTED, " ".join(refusal.split()))
        if self._audit and not refusal:
            try:
                await self._audit.flush()
            except EtcdError:
                if get_client().role is not Role.ADMIN:  # who may need a shell to repair the cluster
                    raise


def _restrict_git_job(peer: Client, application: str | None) -> Client:
    """Return a client of the machine's socket as the deployer of an application, if it asks for that."""
    if application is None or not peer.local:
        return peer
    if not APPLICATION_NAME.fullmatch(application):
        raise ApiError(400, f"{protocol.GIT_JOB_HEADER} is {quote(application)}: give the name of an application")
    return Client(Role.DEPLOY, False, f"git job on {socket.gethostname()}", peer.origin, applications=(application,))
