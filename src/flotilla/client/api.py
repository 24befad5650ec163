# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The HTTP API from the client's side: one kept connection, errors in one sentence."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import ssl
import sys
from collections.abc import Callable, Iterator, Sequence
from http.client import HTTPException, HTTPResponse
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

from ..common import protocol
from ..common.unit.api import NOT_THERE, PREFIX, FleetApi, error_message, path_part
from ..messages.errors import CtlError, ForbiddenError, UnreachableError
from .connection import Connection, read_body, read_lines

Json = dict[str, Any]

ASK_TIMEOUT = 20.0  # seconds for a machine to answer through fleetd, which itself gives it 10
KEEPALIVE = 30  # seconds of silence on TCP after which the other end is asked for a sign of life
STREAM_TIMEOUT = 45.0  # seconds of silence after which an event stream is lost; it beats every 15


def unix_socket(path: str, timeout: float | None) -> socket.socket:
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    sock.settimeout(timeout)
    try:
        sock.connect(path)
    except BaseException:
        sock.close()
        raise
    return sock


def place_of(announcement: Json) -> str:
    """Where a replica of a service answers, as address and port."""
    address, port = str(announcement["address"]), announcement["port"]
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


class Endpoint:
    """Where the API is: ``unix:///path``, ``http://host:port`` or ``https://host:port``.

    ``ca_file`` replaces the system's authorities, ``cert_file`` and ``key_file`` are shown to the
    server. ``via`` is a local socket that leads to the endpoint (a tunnel). ``headers`` go with each request.
    """

    def __init__(self, url: str, ca_file: str = "", cert_file: str = "", key_file: str = "", via: str = "") -> None:
        self.url = url.split(",")[0].strip()  # as upstream: the first of a list
        self.via = via
        self.headers: dict[str, str] = {}
        self.authority = ""
        """Certificates in PEM form that count in place of the system's, unless there is a ``ca_file``."""
        self.files = {"--ca-file": ca_file, "--cert-file": cert_file, "--key-file": key_file}
        try:
            parts = urlsplit(self.url)
            self.host, self.port = parts.hostname or "", parts.port
            if self.host:
                self.host.encode("idna")  # as for looking it up, where a name like a..b is no OSError
        except ValueError:
            parts = urlsplit("")
            self.host, self.port = "", None
        self.scheme = parts.scheme
        self.path = parts.path
        local = self.scheme == "unix" and self.path and not parts.netloc
        remote = self.scheme in ("http", "https") and self.host and parts.path in ("", "/")
        if not (local or remote):
            raise CtlError(f"--endpoint is {url!r}, not unix:///PATH, http://HOST:PORT or https://HOST:PORT")
        if bool(cert_file) != bool(key_file):
            raise CtlError("--cert-file and --key-file must be given together")

    def connection(self, timeout: float | None) -> Connection:
        """A connection that is opened by its first request; without ``timeout`` (seconds) it waits for ever."""
        return Connection(lambda: self.open_socket(timeout or None), self.host or "localhost", self.headers)

    def open_socket(self, timeout: float | None) -> socket.socket:
        """Return a new connection. Raises OSError, and CtlError for certificates that cannot be used."""
        if self.scheme == "unix":
            return unix_socket(self.via or self.path, timeout)
        port = self.port or (443 if self.scheme == "https" else 80)
        raw = unix_socket(self.via, timeout) if self.via else self._tcp_socket(port, timeout)
        return raw if self.scheme == "http" else self._encrypted(raw)

    def _tcp_socket(self, port: int, timeout: float | None) -> socket.socket:
        raw = socket.create_connection((self.host, port), timeout)
        raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # a request must not wait for the handshake's ACK
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name in ("TCP_KEEPIDLE", "TCP_KEEPALIVE", "TCP_KEEPINTVL"):  # the second is what macOS calls the first
            if hasattr(socket, name):
                raw.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), KEEPALIVE)
        return raw

    def _encrypted(self, raw: socket.socket) -> socket.socket:
        try:
            for flag, name in self.files.items():
                if name and not os.path.isfile(name):
                    raise CtlError(f"{flag} names {name}, which is not a file")
            try:
                context = ssl.create_default_context(
                    cafile=self.files["--ca-file"] or None, cadata=self.authority or None
                )
                if self.files["--cert-file"]:
                    context.load_cert_chain(self.files["--cert-file"], self.files["--key-file"])
            except OSError as exc:  # ssl.SSLError is one
                names = ", ".join(name for name in self.files.values() if name)
                raise CtlError(f"cannot use the certificates in {names}: {exc.strerror or exc}") from None
            return context.wrap_socket(raw, server_hostname=self.host)
        except BaseException:
            raw.close()
            raise

    def explain(self, exc: Exception, timeout: float | None) -> CtlError:
        """Why no answer came, in one sentence."""
        where = self.path if self.scheme == "unix" else self.url
        if isinstance(exc, PermissionError):
            text = (
                f"no permission to use {where}: run as root, or as a member of the group fleet "
                "(usermod -aG fleet USER, then log in again)"
            )
        elif isinstance(exc, FileNotFoundError):
            text = (
                f"no fleetd here, as there is no socket {where}: start it "
                "(systemctl start fleet.socket), or name a cluster with --cluster, or another machine with --tunnel. "
                "In a folder from 'flotilla init', run site.yml first"
            )
        elif isinstance(exc, ConnectionRefusedError):
            text = f"nothing listens on {where}: is fleetd running (systemctl status fleet)?"
        elif isinstance(exc, TimeoutError):
            text = f"fleetd at {where} did not answer within {timeout or 0:g} s (--request-timeout)"
        elif isinstance(exc, socket.gaierror):
            text = f"cannot find the host {self.host} of --endpoint {where}: {exc.strerror}"
        elif isinstance(exc, ssl.SSLCertVerificationError):
            reason = getattr(exc, "verify_message", "") or exc
            of_key = "the access key is of another cluster, or older than its CA: ask an administrator for a new one"
            hint = of_key if self.authority else "check --ca-file"
            text = f"the certificate of {where} is not trusted ({reason}): {hint}"
        elif isinstance(exc, HTTPException):
            text = f"what answers at {where} is not fleetd: {exc}"
        else:
            text = f"cannot talk to fleetd at {where}: {str(exc) or type(exc).__name__}"
            if self.scheme == "https" and not (self.files["--cert-file"] or self.authority):
                text += " (it may want a certificate: --cert-file and --key-file)"
            elif self.via:
                text += " (fleet has to run there, and you have to be root or in its group: usermod -aG fleet USER)"
        return UnreachableError(text)


class Stream:
    """Lines that the server sends as things happen. One thread reads, another one may stop it."""

    def __init__(self, connection: Connection, response: HTTPResponse) -> None:
        self._connection = connection
        self._response = response

    def lines(self) -> Iterator[bytes]:
        """Until the stream is stopped, lost or silent for too long."""
        # callers treat the end of the stream as a lost connection
        with contextlib.suppress(OSError, HTTPException):
            yield from read_lines(self._response)

    def stop(self) -> None:
        self._connection.interrupt()

    def close(self) -> None:
        """When nobody reads any more."""
        self._connection.close()


class Answer(NamedTuple):
    """What a machine says of a unit; ``code`` is the exit status of what it ran there."""

    text: str
    code: int


class Client(FleetApi):
    """Requests to one endpoint. Every method raises :class:`CtlError` when it cannot be done.

    :param warn: gets the warning that an answer has for the user
    """

    def __init__(
        self, endpoint: Endpoint, timeout: float, debug: bool = False, warn: Callable[[str], None] = lambda _text: None
    ) -> None:
        self._warn = warn
        self.endpoint = endpoint
        self.timeout = timeout
        self._debug = debug
        self._connection = endpoint.connection(timeout)

    def close(self) -> None:
        self._connection.close()

    def rebalance(self, most: int, apply: bool) -> list[Json]:
        """Moves as ``name``, ``source`` and ``target``; with ``apply`` they are asked for."""
        body = self._only_ours("POST" if apply else "GET", f"/rebalance?most={most}", "rebalance")
        return list(body.get("moves", ()))

    # what machines say of units

    def ask(self, what: str, unit: str, machine: str, timeout: float | None, **query: str) -> Answer:
        """The machine's ``status``, ``journal`` or ``restart`` of a unit."""
        connection, response = self._ask(what, unit, machine, timeout, query)
        text = self._whole(connection, response, timeout)
        code = response.headers.get("x-exit-status", "0")
        return Answer(text.decode("utf-8", "replace"), int(code) if code.isdecimal() else 1)

    def follow(self, unit: str, machine: str, **query: str) -> Stream:
        """The journal of a unit as it grows, until the server ends it."""
        connection, response = self._ask("journal", unit, machine, self.timeout, {**query, "follow": "1"})
        connection.set_timeout(None)
        return Stream(connection, response)

    def _ask(
        self, what: str, unit: str, machine: str, timeout: float | None, fields: dict[str, str]
    ) -> tuple[Connection, HTTPResponse]:
        method = "POST" if what == "restart" else "GET"
        query = urlencode({"machineID": machine, **fields}, errors="surrogateescape")
        path = f"{PREFIX}/units/{path_part(unit)}/{what}?{query}"
        connection, response = self.open(method, path, timeout)
        if response.status != 200:
            self._answer(response.status, self._whole(connection, response, timeout), missing=False)
        return connection, response

    def open(self, method: str, path: str, timeout: float | None) -> tuple[Connection, HTTPResponse]:
        """A request on a connection of its own, and the answer whose body is still to be read."""
        self._debug_line(f"{method} {self.endpoint.url} {path}")
        connection = self.endpoint.connection(timeout)
        try:
            return connection, self._take_warning(connection.ask(method, path))
        except (OSError, HTTPException) as exc:
            connection.close()
            raise self.endpoint.explain(exc, timeout) from None

    def open_lines(self, path: str, timeout: float) -> Stream:
        """Return the lines of the answer to a GET, between which so many seconds may pass."""
        connection, response = self.open("GET", path, timeout)
        if response.status != 200:
            raise self.explain_refusal(response.status, self._whole(connection, response, timeout))
        return Stream(connection, response)

    def explain_refusal(self, status: int, text: bytes) -> CtlError:
        """Return the error for an answer that does not begin a stream."""
        body = self._answer(200, text, missing=False)[1]
        if status in NOT_THERE and not error_message(body):
            return CtlError("this fleetd has no such stream: upgrade the cluster with site.yml")
        kind = {503: UnreachableError, 401: ForbiddenError, 403: ForbiddenError}.get(status, CtlError)
        return kind(error_message(body) or f"fleetd answered {status} without a reason; its log may say why")

    def _whole(self, connection: Connection, response: HTTPResponse, timeout: float | None) -> bytes:
        """The body of an answer, with which its connection ends."""
        try:
            return read_body(response)
        except (OSError, HTTPException) as exc:
            raise self.endpoint.explain(exc, timeout) from None
        finally:
            connection.close()

    def usage(self, machine: str) -> Json:
        """Figures of a machine's ``units``, and the moment ``at``. Several threads may ask."""
        return self._of_machine(machine, "usage", "tell what units take")

    def unsaved(self, machine: str) -> list[str]:
        """The volumes of a machine that have no backup, each with who uses it."""
        return list(self._of_machine(machine, "volumes", "tell which volumes machines have")["unsaved"])

    def _of_machine(self, machine: str, what: str, ability: str) -> Json:
        connection, response = self.open("GET", f"{PREFIX}/machines/{path_part(machine)}/{what}", ASK_TIMEOUT)
        text = self._whole(connection, response, ASK_TIMEOUT)
        status, body = self._answer(response.status, text, missing=True)
        if status in NOT_THERE:
            raise self._lacks(ability, body)
        return body

    def events(self) -> Stream | None:
        """A stream of changes on a connection of its own; None when the server has none."""
        try:
            connection, response = self.open("GET", f"{PREFIX}/events", STREAM_TIMEOUT)
        except CtlError:
            return None
        if response.status == 200 and "ndjson" in response.headers.get("content-type", ""):
            return Stream(connection, response)
        connection.close()
        return None

    def notices(self) -> list[Json]:
        """What needs attention in the cluster, as ``kind``, ``since`` (seconds since the epoch) and ``text``."""
        return list(self._only_ours("GET", "/notices", "tell what needs attention").get("notices", ()))

    def kept_images(self) -> list[str]:
        """Names and ids of the images that stored releases need."""
        return list(self._only_ours("GET", "/images", "tell which images releases need").get("images", ()))

    # announcements

    def announcements(self) -> list[Json]:
        """What is announced, as ``service``, ``unit``, ``machine``, ``address`` and ``port``."""
        return list(self._only_ours("GET", "/announcements", "tell where services are").get("announcements", ()))

    def follow_announcements(self, services: Sequence[str]) -> Stream:
        """A line with all that is announced of these services, now and after each change; empty ones between them."""
        return self._lines("GET", urlencode([("watch", "1"), *(("service", service) for service in services)]))

    def announce(self, **query: str) -> Stream:
        """Announce ``unit`` of ``service`` at ``port`` for as long as the stream is open."""
        return self._lines("POST", urlencode(query, errors="surrogateescape"))

    def _lines(self, method: str, query: str) -> Stream:
        connection, response = self.open(method, f"{PREFIX}/announcements?{query}", STREAM_TIMEOUT)
        if response.status == 200:
            return Stream(connection, response)
        _status, body = self._answer(response.status, self._whole(connection, response, STREAM_TIMEOUT), missing=True)
        raise self._lacks("tell where services are", body)

    # transport

    def exchange_within(self, method: str, path: str, body: object, seconds: float) -> tuple[int, Json]:
        """Do an :meth:`exchange` with a timeout of its own."""
        self._connection.set_timeout(seconds)
        try:
            with self._explaining(seconds):
                return self.exchange(method, path, body)
        finally:
            self._connection.set_timeout(self.timeout or None)

    def _exchange(self, method: str, path: str, body: object) -> tuple[int, Json, protocol.Version]:
        response, text = self._send(method, path, body)
        told = response.headers
        server = protocol.read_server(told.get(protocol.HEADER, ""), told.get("server", ""))
        return response.status, self._answer(200, text, missing=False)[1], server

    def _error(self, text: str) -> CtlError:
        return CtlError(text)

    @contextlib.contextmanager
    def _explaining(self, timeout: float) -> Iterator[None]:
        """Raise a failure of the kept connection as CtlError."""
        try:
            yield
        except (OSError, HTTPException) as exc:
            self.close()
            raise self.endpoint.explain(exc, timeout) from None

    def _send(self, method: str, path: str, body: object) -> tuple[HTTPResponse, bytes]:
        self._debug_line(f"{method} {self.endpoint.url} {PREFIX}{path}")
        raw = None if body is None else json.dumps(body).encode()
        headers = {"Accept": "application/json", protocol.HEADER: protocol.OURS.text}
        if raw is not None:
            headers["Content-Type"] = "application/json"
        reused = self._connection.sock is not None
        try:
            response = self._take_warning(self._connection.ask(method, PREFIX + path, raw, headers))
            text = read_body(response)
        except (ConnectionError, HTTPException):
            self._connection.close()
            if not reused:
                raise
            # The server closed a connection that lay idle: every request here may be sent twice.
            return self._send(method, path, body)
        return response, text

    def _take_warning(self, response: HTTPResponse) -> HTTPResponse:
        if warning := response.headers.get(protocol.WARNING_HEADER):
            self._warn(warning)
        return response

    def _debug_line(self, text: str) -> None:
        if self._debug:
            print(f"DEBUG {text}", file=sys.stderr)

    def _request(self, method: str, path: str, body: object = None, missing: bool = False) -> tuple[int, Json]:
        with self._explaining(self.timeout):
            response, text = self._send(method, path, body)
        self._debug_line(f"{response.status} {len(text)} bytes")
        return self._answer(response.status, text, missing)

    def _answer(self, status: int, text: bytes, missing: bool) -> tuple[int, Json]:
        try:
            body = json.loads(text) if text.strip() else {}
        except ValueError:
            body = None
        if not isinstance(body, dict):
            raise CtlError(f"what answers at {self.endpoint.url} is not fleetd (status {status}, no JSON)")
        if status < 300 or (missing and status in NOT_THERE):
            return status, body
        message = error_message(body)
        if status == 503:
            raise CtlError(f"fleetd cannot do this now: {message or 'it gave no reason'}")
        raise CtlError(message or f"fleetd answered {status} without a reason; its log may say why")
