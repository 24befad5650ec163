# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The client: endpoints, users, and what may be believed of the answers.

Endpoints are tried in turn, beginning with the one that answered last. Every answer must come from the cluster that
answered first and must not go back in revisions: etcd restored from an older snapshot, or another cluster, is an error
and never an empty registry. Errors come with a gRPC code, whose HTTP status changed between releases.
"""

from __future__ import annotations

import asyncio
import io
import json
import logging
import random
import re
import ssl
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from functools import lru_cache
from urllib.parse import urlsplit

import aiohttp
from yarl import URL

from . import messages as e
from . import streams
from .cluster import Cluster
from .messages import Json
from .repeats import find_applied

__all__ = ["FROZEN", "Etcd", "backoff", "nearest_first"]

log = logging.getLogger(__name__)

PAGE = 2000
_PIECE = 2**18
_RATE = 2**20  # bytes a second that a request may take beside the time for its answer

_LOGIN = "/v3/auth/authenticate"
_RENEW = "/v3/lease/keepalive"
_STATUS = "/v3/maintenance/status"
_WATCH = "/v3/watch"
_WRITES = ("/v3/kv/txn", "/v3/lease/grant", "/v3/lease/revoke")
_NO_CURRENT_TOKEN = ("user name is empty", "auth store is old")
_UNKNOWN_TOKEN = ("permission denied", "invalid auth token", *_NO_CURRENT_TOKEN)
"""What the end of a watch says when its token is none, outdated, or one that a restarted member has forgotten."""
FROZEN = (
    "everything on this machine stays as it is; when this is the registry that it shall follow, "
    "run fleetd --accept-registry there"
)
_NO_SPACE = (
    "; etcd takes no writes until it has space again. If fleetd has made none in ten minutes, free some (etcdctl del, "
    "compact, defrag) or raise --quota-backend-bytes, then etcdctl alarm disarm"
)
# a machine may have a new id, and a restored snapshot has the roles of its time
_NO_RIGHT = "; run site.yml, which gives fleet its users of etcd and their rights"
RETURN_SECONDS = 5.0  # between two questions whether the nearest endpoint answers again
DOUBT_SECONDS = 1.0  # how long etcd may look like another one before it is taken for one
RETRY_MOST = 1.0  # seconds between two tries to reach etcd, at most: a machine that was cut off is to be back soon


@lru_cache(256)  # taking a URL apart costs a tenth of a request
def _url(endpoint: str, path: str) -> URL:
    return URL(endpoint + path)


def nearest_first(endpoints: Sequence[str], address: str) -> list[str]:
    """The endpoints, those on this machine (``address``, or loopback) first; else in the order they have.

    A member of one's own dies with the machine, and others do not hang on it.
    """
    own = (address, "127.0.0.1", "::1", "localhost")
    return sorted(endpoints, key=lambda endpoint: urlsplit(endpoint).hostname not in own)


def _no_answer(endpoint: str, exc: Exception) -> e.Unreachable:
    """What a broken connection, or a timeout, means for who asked."""
    error = e.Unreachable(f"{endpoint} did not answer: {str(exc) or type(exc).__name__}")
    error.late = isinstance(exc, TimeoutError)
    return error


class Etcd:
    """One connection pool to the members of one cluster.

    ``endpoints`` are URLs; ``timeout`` is for one try at one endpoint, in seconds. All tries of a call together take no
    longer than twice that, however many endpoints there are. With a ``username`` requests are that user's; a cluster
    whose authentication is off takes them all the same, and may be told to use it at any time.
    """

    def __init__(
        self,
        endpoints: Sequence[str],
        tls: ssl.SSLContext | None = None,
        timeout: float = 2.0,
        username: str = "",
        password: str = "",
    ) -> None:
        if not endpoints:
            raise ValueError("etcd_servers is empty: give at least one URL")
        self._endpoints = [endpoint.rstrip("/") for endpoint in endpoints]
        self._tls = tls
        self._timeout = timeout
        self._username = username
        self._password = password
        self._token = ""
        self._generation = 0
        """The one that the token belongs to."""
        self._login = asyncio.Lock()
        self._login_failed: e.Unreachable | None = None
        self._anonymous = False
        """The cluster's authentication was off when it was asked for a token."""
        self.probe = "\0"
        """The key that is read to see what etcd it is; users are allowed to read some keys only."""
        self.cluster = Cluster()

    def as_user(self, username: str, password: str) -> Etcd:
        """The same client, connections and knowledge of the cluster included, as another user."""
        twin = Etcd(self._endpoints, self._tls, self._timeout, username, password)
        twin.probe, twin.cluster = self.probe, self.cluster
        return twin

    async def close(self) -> None:
        """Connections end. Who asks afterwards, a task that ends late for one, gets Unreachable."""
        self.cluster.closed = True
        for response in list(self.cluster.watches):
            response.close()  # closing the session would not tell those who read them
        if self.cluster.returning is not None:
            self.cluster.returning.cancel()
        if self.cluster.session is not None:
            await self.cluster.session.close()
            self.cluster.session = None

    def _client(self) -> aiohttp.ClientSession:
        if self.cluster.closed:
            raise e.Unreachable("the connection to etcd was closed")
        if self.cluster.session is None:
            streams.shrink_tls_buffers()
            # With TLS switched off (tests) the connector takes True: the default context is never used for http URLs.
            limit = self.cluster.most_connections
            connector = aiohttp.TCPConnector(ssl=self._tls or None, limit=limit)  # type: ignore[arg-type]
            # Limits of time are asyncio.timeout's here: aiohttp 3.8's own leave the task marked as cancelled, and the
            # next asyncio.timeout in it that ends, wherever that is, cancels it for good.
            no_limit = aiohttp.ClientTimeout(total=None)
            self.cluster.session = aiohttp.ClientSession(
                connector=connector, timeout=no_limit, cookie_jar=aiohttp.DummyCookieJar()
            )
        return self.cluster.session

    # -- endpoints -----------------------------------------------------------------

    def _order(self) -> list[int]:
        count = len(self._endpoints)
        return [(self.cluster.first + step) % count for step in range(count)]

    def _turn_to(self, index: int) -> None:
        """Ask this endpoint first from now on, and only until the nearest one answers again.

        What happens to another machine is none of this one's business, and would be if its member were asked for ever.
        """
        self.cluster.first = index
        if index and (self.cluster.returning is None or self.cluster.returning.done()):
            self.cluster.returning = asyncio.create_task(self._return())

    async def _return(self) -> None:
        while self.cluster.first:
            await asyncio.sleep(RETURN_SECONDS)
            try:
                await self._post(self._endpoints[0], "/v3/kv/range", e.key_range(self.probe), self._timeout)
            except e.EtcdError as exc:
                if exc.code in e.RETRY_ELSEWHERE or isinstance(exc, e.Unreachable):
                    continue
            self.cluster.first = 0
            self.cluster.move_watches(0)

    # -- users -----------------------------------------------------------------------

    def _headers(self) -> dict[str, str]:
        return {"Authorization": self._token} if self._token else {}

    async def _authenticate(self, refused: str = "") -> None:
        """Get a token in place of the one ``refused``, unless somebody has meanwhile: each costs etcd much time.

        A cluster whose authentication is off gives none and wants none. Who waited while somebody else tried and nobody
        answered is told that, and does not wait once more.
        """
        failed = self._login_failed
        async with self._login:
            if self._token != refused:
                return
            if self._login_failed is not failed:
                raise e.Unreachable(str(self._login_failed))
            try:
                await self._log_in()
            except e.Unreachable as exc:
                self._login_failed = exc
                raise

    async def _log_in(self) -> None:
        self._token = ""
        try:
            answer = await self._call(_LOGIN, {"name": self._username, "password": self._password}, linearizable=False)
        except e.EtcdError as exc:
            if exc.code != e.PRECONDITION or "not enabled" not in str(exc):
                raise
            self._anonymous = True
        else:
            self._anonymous = False
            self._token = str(answer.get("token", ""))

    def _drop(self, token: str) -> None:
        """Forget a token with which nobody answered in time, unless there is another one by now.

        A token names the revision at which it was made, and an etcd that is behind that holds the request back until it
        gets there. One that was emptied or restored may be behind for hours, and refuses the token only then.
        """
        if self._token == token:
            self._token = ""

    def _needs_token(self, exc: e.EtcdError) -> bool:
        """Whether etcd refused a request because of its token: none, one that it has forgotten, or an outdated one."""
        if not self._username:
            return False
        return exc.code == e.UNAUTHENTICATED or (
            exc.code == e.INVALID and any(said in str(exc) for said in _NO_CURRENT_TOKEN)
        )

    # -- requests --------------------------------------------------------------------

    async def _post(self, endpoint: str, path: str, body: Json, seconds: float) -> Json:
        """One try; :class:`Unreachable` when it has no answer."""
        self.cluster.requests += 1
        text = json.dumps(body, separators=(",", ":"))
        # A file is sent in pieces, between which others have their turn.
        data = io.BytesIO(text.encode()) if len(text) > _PIECE else text
        try:
            async with (
                asyncio.timeout(seconds + len(text) / _RATE),
                self._client().post(_url(endpoint, path), data=data, headers=self._headers()) as response,
            ):
                text = (await streams.read(response, self.cluster.most_answer_bytes)).decode("utf-8", "replace")
        except (TimeoutError, aiohttp.ClientError, OSError) as exc:
            raise _no_answer(endpoint, exc) from None
        return self._answer(endpoint, response.status, text)

    def _answer(self, endpoint: str, status: int, text: str) -> Json:
        try:
            answer = json.loads(text)
        except ValueError:
            raise e.Unreachable(
                f"{endpoint} answered {status} with something that is not JSON: {text[:80]!r}"
            ) from None
        if not isinstance(answer, dict):
            raise e.Unreachable(f"{endpoint} answered {status} with a JSON {type(answer).__name__}")
        if status != 200 or "code" in answer or "error" in answer:
            raise self._error(endpoint, answer)
        return answer

    def _error(self, endpoint: str, answer: Json) -> e.EtcdError:
        if isinstance(answer.get("error"), dict):  # that of a stream (findings/etcd-keepalive-token.sh)
            answer = answer["error"]
        code = int(answer.get("code") or answer.get("grpc_code") or -1)
        message = str(answer.get("message") or answer.get("error") or answer)
        if "not supported for learner" in message:  # etcd 3.6 has another code (findings/etcd-learner-code.sh)
            code = e.UNAVAILABLE
        kind = e.Compacted if code == e.COMPACTED else e.EtcdError
        hint = _NO_SPACE if code == e.EXHAUSTED and "space" in message else _NO_RIGHT if code == e.FORBIDDEN else ""
        return kind(f"{endpoint} says: {message}{hint}", code)

    def _check_header(self, endpoint: str, answer: Json, known: int, *, linearizable: bool) -> None:
        """``known`` is the revision that an answer must have reached."""
        # A renewal of a lease is a stream, whose answers are wrapped.
        header = answer.get("header") or answer.get("result", {}).get("header") or {}
        cluster_id, revision = int(header.get("cluster_id", 0)), int(header.get("revision", 0))
        if cluster_id and not self.cluster.id:
            self.cluster.id = cluster_id
        if cluster_id and cluster_id != self.cluster.id:
            raise self._foreign(
                f"{endpoint} belongs to etcd cluster {cluster_id:x}, this machine to {self.cluster.id:x}; {FROZEN}"
            )
        if linearizable and revision and revision < known:
            raise self._foreign(
                f"{endpoint} is at revision {revision} after {known} was seen: etcd went back in time "
                f"(restored from a snapshot?); {FROZEN}"
            )
        self.cluster.revision = max(self.cluster.revision, revision)
        if linearizable:
            self.cluster.doubt, self.cluster.unsure = "", False

    def _foreign(self, text: str) -> e.ForeignCluster:
        """Doubt at first, as old releases of etcd may answer with the past when they were paused; then refuse."""
        moment = time.monotonic()
        self.cluster.unsure = True
        if not self.cluster.doubt:
            self.cluster.doubted = moment
        elif moment - self.cluster.doubted > DOUBT_SECONDS and not self.cluster.refusal:
            self.cluster.refusal = text
            log.error("%s", text)
        self.cluster.doubt = text
        return e.ForeignCluster(text)

    def accept(self) -> None:
        """Forget which cluster and revision were seen: what answers next counts."""
        known = self.cluster
        known.id, known.revision, known.refusal, known.doubt, known.unsure = 0, 0, "", "", True
        known.generation += 1

    async def _prepare(self, path: str) -> None:
        """What has to be done before a request: to refuse it, to log in, or to look which etcd would be written to."""
        if self.cluster.refusal and path not in (_RENEW, _LOGIN):  # newer releases renew for a valid token only
            raise e.ForeignCluster(self.cluster.refusal)
        if self._generation != self.cluster.generation:
            self._generation, self._token, self._anonymous = self.cluster.generation, "", False
        if self._username and not self._token and not self._anonymous and path != _LOGIN:
            await self._authenticate()
        if self.cluster.unsure and path in _WRITES:
            await self.confirm()

    async def _call(self, path: str, body: Json, *, linearizable: bool = True, tried: list[str] | None = None) -> Json:
        """Ask the endpoints in turn until one answers, and add each to ``tried``. Raises :class:`Unreachable`."""
        await self._prepare(path)
        last: e.EtcdError = e.Unreachable("no endpoint")
        order = self._order()
        first, late = self._token, False
        end = time.monotonic() + 2 * self._timeout
        for number, index in enumerate(order):
            endpoint = self._endpoints[index]
            if tried is not None:
                tried.append(endpoint)
            # Two calls under way may answer in either order: only what was known when this one was sent binds it.
            known, token = self.cluster.revision, self._token
            seconds = min(self._timeout, max(0.1, end - time.monotonic()) / (len(order) - number))
            try:
                answer = await self._post(endpoint, path, body, seconds)
            except e.EtcdError as exc:
                if path != _LOGIN and self._needs_token(exc):
                    await self._authenticate(token)
                    answer = await self._post(endpoint, path, body, seconds)
                elif isinstance(exc, e.Unreachable):
                    self.cluster.unsure, late, last = True, late or exc.late, exc
                    continue
                elif exc.code in e.RETRY_ELSEWHERE:
                    last = exc
                    continue
                else:
                    raise
            self._turn_to(index)
            self._check_header(endpoint, answer, known, linearizable=linearizable)
            self.cluster.move_watches(index)
            return answer
        if late:
            self._drop(first)
        cause = "" if last.code == e.EXHAUSTED else "etcd has no quorum, or cannot be reached from here: "
        raise e.Unreachable(f"{cause}{last}")

    async def call(self, path: str, body: Json) -> Json:
        """Make any call of etcd's JSON gateway, for a client whose answers may be from any revision."""
        answer = await self._call(path, body, linearizable=False, tried=(tried := list[str]()))
        if path == "/v3/kv/txn" and tried[1:] and not answer.get("succeeded"):  # its compares may be of any kind
            raise e.Unreachable(f"{tried[0]} did not answer, and may have applied the transaction")
        return answer

    async def get(self, key: str) -> e.KV | None:
        result = await self.range(key)
        return result.kvs[0] if result.kvs else None

    async def confirm(self) -> None:
        """Raise :class:`ForeignCluster` when etcd is not the one that was read before, or is in an older state.

        To be called before a watch goes on at a revision: etcd takes a watch from a revision that it has not reached.
        """
        await self.range(self.probe)

    async def range(
        self, key: str, end: bytes = b"", limit: int = 0, revision: int = 0, keys_only: bool = False
    ) -> e.RangeResult:
        body = e.key_range(key, end)
        if keys_only:
            body["keys_only"] = True
        if limit:
            body["limit"] = str(limit)
        if revision:
            body["revision"] = str(revision)
        answer = await self._call("/v3/kv/range", body)
        return e.RangeResult(int(answer["header"]["revision"]), tuple(map(e.kv_of, answer.get("kvs", ()))))

    async def prefix(self, prefix: str, keys_only: bool = False) -> e.RangeResult:
        """All keys with the prefix at one revision, read in pages; ``keys_only``: without values."""
        end = e.prefix_end(prefix)
        result = page = await self.range(prefix, end, PAGE, 0, keys_only)
        kvs = list(result.kvs)
        while len(page.kvs) == PAGE:
            page = await self.range(kvs[-1].key + "\0", end, PAGE, result.revision, keys_only)
            kvs.extend(page.kvs)
        return e.RangeResult(result.revision, tuple(kvs))

    async def txn(self, compares: Sequence[Json], success: Sequence[Json]) -> e.TxnResult:
        """Make a transaction. One that a member has applied without answering in time has succeeded."""
        body, since, tried = {"compare": [*compares], "success": [*success]}, self.cluster.revision, list[str]()
        result = e.txn_result_of(await self._call("/v3/kv/txn", body, tried=tried))
        if tried[1:] and not result.succeeded and (revision := await find_applied(self.txn, compares, success, since)):
            return e.TxnResult(True, revision, (), 0)
        return result

    async def lease_grant(self, ttl: int) -> int:
        answer = await self._call("/v3/lease/grant", {"TTL": str(ttl)}, linearizable=False)
        return int(answer["ID"])

    async def lease_keepalive(self, lease: int) -> int:
        """Renew; returns the seconds to live that etcd granted, 0 when the lease is gone."""
        answer = await self._call(_RENEW, {"ID": str(lease)}, linearizable=False)
        return int(answer.get("result", {}).get("TTL", 0))

    async def lease_is_overdue(self, lease: int) -> bool:
        """Whether the leader still has a lease whose time ran out a second ago or more."""
        answer = await self._call("/v3/lease/timetolive", {"ID": str(lease)}, linearizable=False)
        return int(answer.get("grantedTTL", 0)) > 0 > int(answer.get("TTL", 0))

    async def lease_revoke(self, lease: int) -> None:
        await self._call("/v3/lease/revoke", {"ID": str(lease)}, linearizable=False)

    async def status(self) -> e.Status:
        """Of the member that is asked first."""
        answer = await self._call(_STATUS, {}, linearizable=False)
        size, in_use, quota = (int(answer.get(name, 0)) for name in ("dbSize", "dbSizeInUse", "dbSizeQuota"))
        ids = int(answer.get("header", {}).get("member_id", 0)), int(answer.get("leader", 0))
        return e.Status(str(answer.get("version", "")), size, in_use, quota or await self._quota_metric(), *ids)

    async def answering(self) -> dict[str, bool]:
        """Every endpoint, and whether it answers; a refusal is an answer, too."""
        nobody = self.as_user("", "")  # nothing here renews a token, and etcd 3.6 logs each that has expired
        tries = [nobody._post(endpoint, _STATUS, {}, self._timeout) for endpoint in self._endpoints]
        answers = await asyncio.gather(*tries, return_exceptions=True)
        return {
            one: not isinstance(answer, e.Unreachable) for one, answer in zip(self._endpoints, answers, strict=True)
        }

    async def _quota_metric(self) -> int:
        """The quota as etcd before 3.6 tells it; 0 when it does not."""
        try:
            text, _date = await self.get_page(self._endpoints[self.cluster.first], "/metrics")
        except e.Unreachable:
            return 0
        quota = re.search(r"^etcd_server_quota_backend_bytes (\d[\d.]*(?:e\+\d+)?)$", text, re.MULTILINE)
        return int(float(quota[1])) if quota else 0

    async def get_page(self, endpoint: str, path: str) -> tuple[str, str]:
        """Return the text of a member's page, and its header Date."""
        try:
            async with asyncio.timeout(self._timeout), self._client().get(_url(endpoint, path)) as response:
                return await response.text("utf-8", "replace"), response.headers.get("Date", "")
        except (TimeoutError, aiohttp.ClientError, OSError) as exc:
            raise _no_answer(endpoint, exc) from None

    # -- watches ---------------------------------------------------------------------

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[tuple[e.WatchEvent, ...], None]:
        """Batches of changes below the prefix from ``revision`` on (0: from now), in order. The first is empty.

        Ends with :class:`EtcdError` when the stream is lost: watch again from the revision after the last batch, or, on
        :class:`Compacted`, list again. The member ends the stream itself when it has no leader any more.
        """
        body = {"create_request": {**e.key_range(prefix, e.prefix_end(prefix)), "start_revision": str(revision)}}
        async with aclosing(self.watch_answers(body)) as results:
            async for result in results:
                if result.get("canceled"):
                    raise e.Compacted(f"the watch starts before compacted revision {result['compact_revision']}")
                if result.get("created") or result.get("events"):
                    yield _events(result)

    async def watch_answers(self, body: Json, meter: streams.Meter | None = None) -> AsyncGenerator[Json, None]:
        """Yield etcd's answers to a request for a watch, as one stream also when the watch moves to another member.

        It ends as :meth:`watch` does, or with a compacted revision.
        """
        request, is_created = body["create_request"], False
        revision = int(request.get("start_revision", 0))
        while True:
            # without reports of progress, a silent watch would go on at a revision that is compacted by then
            resumed = {**request, "start_revision": str(revision), "progress_notify": True}
            async with aclosing(self._watch_with_token({"create_request": resumed}, meter)) as results:
                async for result in results:
                    if result.get("canceled"):
                        yield result
                        return
                    if result.get("created"):
                        revision = revision or int(result["header"]["revision"]) + 1
                        is_wanted, is_created = not is_created, True
                    elif result.get("events"):
                        revision, is_wanted = int(result["events"][-1]["kv"]["mod_revision"]) + 1, True
                    else:
                        revision = max(revision, int(result.get("header", {}).get("revision", 0)) + 1)
                        is_wanted = bool(request.get("progress_notify"))
                    if is_wanted:
                        yield result

    def _is_token_refused(self, exc: e.EtcdError) -> bool:
        return bool(self._username) and any(said in str(exc) for said in _UNKNOWN_TOKEN)

    async def _watch_with_token(self, body: Json, meter: streams.Meter | None) -> AsyncGenerator[Json, None]:
        """Yield as :meth:`_watch` does. As a call is, a watch that is refused for its token is tried once more."""
        for is_first in (True, False):
            may_retry = is_first
            try:
                async with aclosing(self._watch(body, meter)) as results:
                    async for result in results:
                        may_retry = False
                        yield result
            except e.EtcdError as exc:
                if not (may_retry and self._is_token_refused(exc)):
                    raise
            else:
                return

    async def _watch(self, body: Json, meter: streams.Meter | None) -> AsyncGenerator[Json, None]:
        """Yield the answers of one member. It ends without an error only when the watch is to move."""
        await self._prepare(_WATCH)
        last: e.EtcdError = e.Unreachable("no endpoint")
        token, late = self._token, False
        for index in self._order():
            endpoint, sent = self._endpoints[index], self._token
            try:
                response = await self._open_stream(endpoint, body)
            except e.EtcdError as exc:
                if self._needs_token(exc):
                    self._token, self._anonymous = "", False
                late = late or (isinstance(exc, e.Unreachable) and exc.late)
                last = exc
                continue
            self.cluster.watches[response] = index
            try:
                async with response, aclosing(self._results(endpoint, response, meter)) as results:
                    async for result in results:
                        yield result
            except e.EtcdError as exc:
                if response not in self.cluster.watches:
                    return
                if self._is_token_refused(exc):
                    self._drop(sent)
                    self._anonymous = False
                else:  # cut off from the others it would take the next watch and end it again
                    self._turn_to((index + 1) % len(self._endpoints))
                raise
            finally:
                self.cluster.watches.pop(response, None)
            raise e.Unreachable(f"{endpoint} ended the watch")
        if late:
            self._drop(token)
        raise e.Unreachable(str(last))

    async def _open_stream(self, endpoint: str, body: Json) -> aiohttp.ClientResponse:
        headers = {**self._headers(), "Grpc-Metadata-hasleader": "true"}
        self.cluster.requests += 1
        try:
            async with asyncio.timeout(self._timeout):
                response = await self._client().post(endpoint + _WATCH, data=json.dumps(body), headers=headers)
                if response.status != 200:
                    text = await response.text("utf-8", "replace")
                    response.close()
                    self._answer(endpoint, response.status, text)
        except (TimeoutError, aiohttp.ClientError, OSError) as exc:
            raise _no_answer(endpoint, exc) from None
        streams.keep_tcp_alive(response)
        return response

    async def _results(
        self, endpoint: str, response: aiohttp.ClientResponse, meter: streams.Meter | None
    ) -> AsyncGenerator[Json, None]:
        try:
            async for line in streams.lines(response, meter):
                answer = json.loads(line)
                del line  # a silent watch would keep it
                if "error" in answer:
                    raise self._error(endpoint, answer)
                result = answer.get("result", {})
                self._check_header(endpoint, result, 0, linearizable=False)
                if result.get("canceled") and not int(result.get("compact_revision", 0)):
                    raise e.EtcdError(
                        f"{endpoint} cancelled the watch: {result.get('cancel_reason', 'no reason given')}"
                    )
                yield result
        except (TimeoutError, aiohttp.ClientError, OSError, ValueError) as exc:
            raise e.Unreachable(f"{endpoint} broke the watch: {str(exc) or type(exc).__name__}") from None


def _events(result: Json) -> tuple[e.WatchEvent, ...]:
    try:
        return tuple(map(e.event_of, result.get("events", ())))
    except ValueError as exc:
        raise e.Unreachable(f"etcd broke the watch: {exc}") from None


async def backoff(delay: float) -> float:
    """Wait about ``delay`` seconds, machines differently so that they do not all return at once; the next delay."""
    await asyncio.sleep(delay * random.uniform(0.5, 1.5))
    return min(delay * 2, RETRY_MOST)
