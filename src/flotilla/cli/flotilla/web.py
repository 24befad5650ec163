# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla web``: a page of the cluster in the browser of whoever runs it.

The browser talks to this process on the loopback, which passes on to fleetd what the page needs and nothing else. Other
users of the computer reach the port, too, and so do other web sites by way of the browser. So every request needs a
secret, in a header: cookies of 127.0.0.1 go to the servers of all its ports.
"""

from __future__ import annotations

import contextlib
import hmac
import json
import os
import re
import secrets
import socketserver
import sys
import tempfile
import threading
import webbrowser
from functools import partial
from http.client import HTTPException, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import NamedTuple
from urllib.parse import parse_qs, parse_qsl, urlsplit

from ...client.api import ASK_TIMEOUT, STREAM_TIMEOUT
from ...client.connection import Connection, read_body, read_pieces
from ...client.session import Session, err, tell
from ...common.unit.api import PREFIX, error_message
from ...common.unit.name import APPLICATION_NAME
from ...messages.errors import CtlError
from ...messages.overview import NO_ALARMS
from ...messages.service_names import choose_services, require_application
from ..fleetctl.commands import ENVIRONMENT
from .context import Context

_TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript"}
FILES = {
    f"/{path.name}".removesuffix("index.html"): path
    for path in Path(__file__).with_name("page").iterdir()
    if path.suffix in _TYPES
}
SESSION, ROLLBACK, RESTART = "/session", "/rollback", "/restart"
BROWSER_SECONDS = 60.0  # in which a browser comes up
HEADERS = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
    "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}
_READS = re.compile(
    rf"{PREFIX}/(records|overview|notices|volumes|rebalance|applications/[^/]+/(figures|logs)"
    r"|machines/[^/]+/(usage|volumes)|units/[^/]+(/journal)?)"
)
_WRITES = re.compile(
    rf"POST ({ROLLBACK}|{RESTART})|POST {PREFIX}/(rebalance|units/[^/]+/restart)"
    rf"|(POST|DELETE) {PREFIX}/machines/[^/]+/drain"
)


class Refusal(NamedTuple):
    status: int
    text: str


def refusal(method: str, path: str, headers: dict[str, str], port: int, secret: str, write: bool) -> Refusal | None:
    """Why a request is not answered, or None. Names of ``headers`` are in lower case."""
    hosts = (f"127.0.0.1:{port}", f"localhost:{port}")
    host, origin = headers.get("host", ""), headers.get("origin", "")
    if host not in hosts:
        return Refusal(403, f"this server is {hosts[0]}, not {host or 'one without a name'}")
    if origin not in ("", f"http://{host}"):
        return Refusal(403, f"pages of {origin} may not use this server")
    if method == "GET" and path in FILES:
        return None
    given = headers.get("authorization", "")
    if not hmac.compare_digest(given.encode("utf-8", "replace"), f"Bearer {secret}".encode()):
        return Refusal(401, "the secret is missing: open the address that the command has printed")
    if method == "GET" and (path == SESSION or _READS.fullmatch(path)):
        return None
    if not _WRITES.fullmatch(f"{method} {path}"):
        return Refusal(404, f"the page has no use for {method} {path}")
    return None if write else Refusal(403, "this page only shows the cluster: start it with web --write")


class Upstream:
    """fleetd, over the connection that the command has, for several threads."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._lock = threading.Lock()

    def request(self, method: str, path: str, timeout: float | None) -> tuple[Connection, HTTPResponse]:
        """An answer whose body is still to be read; raises :class:`CtlError` when there is none."""
        with self._lock:
            self._session.mend()
            client = self._session.client
        return client.open(method, path, timeout)

    def roll_back(self, application: str, number: int, base: str) -> dict[str, object]:
        """Return the ``sentences`` that a person has to agree to and their ``base``; with that, the ``release``."""
        from ...client.applications import Cluster
        from ...deploy import follow
        from ...spec.request import ReleaseRequest, RollBack

        with self._session.open_another() as session:
            cluster = Cluster(session)
            history = cluster.state(application).application
            follow.check_unlocked(history)
            if base not in ("", str(history.base)):
                raise CtlError(f"{application} has got another release meanwhile: choose again")
            wanted = RollBack(number, is_confirmed=bool(base))
            request = ReleaseRequest(history.base, secrets.token_hex(8), follow.local_author(), roll_back=wanted)
            if base:
                return {"release": follow.submit(cluster, application, request)[1]}
            if (plan := follow.fetch_plan(cluster, application, request)).refusals:
                raise CtlError("; ".join(plan.refusals))
        return {"sentences": [*plan.questions, *plan.warnings], "base": str(history.base)}

    def restart(self, application: str, service: str) -> dict[str, object]:
        """Restart a service as the command does, and return the ``warnings`` when it is up."""
        from ...client.applications import Cluster
        from ...deploy.replicas import Replicas, poll_goals

        with self._session.open_another() as session:
            cluster = Cluster(session)
            state = require_application(cluster.state(application))
            replicas = Replicas(cluster, state, partial(poll_goals, cluster, application, state.release.timeout))
            replicas.restart(replicas.plan_restart(choose_services(state, [service])))
        return {"warnings": replicas.warnings}

    def check(self) -> None:
        """Raise :class:`CtlError` where the page would stay empty."""
        connection, response = self.request("GET", f"{PREFIX}/records", STREAM_TIMEOUT)
        with contextlib.closing(connection):
            if response.status != 200:
                text = ""
                # an answer that is no JSON gets the general message below
                with contextlib.suppress(ValueError):
                    text = error_message(json.loads(read_body(response)))
                raise CtlError(text or "this API does not serve the page: give that of a cluster that site.yml made")


class Server(ThreadingHTTPServer):
    """Serves the page and what it asks for on a free port of 127.0.0.1."""

    def __init__(self, upstream: Upstream, name: str, write: bool, port: int = 0) -> None:
        self.upstream = upstream
        self.write = write
        self.secret = secrets.token_urlsafe(24)
        self.about = json.dumps({"name": name, "write": write, "no_alarms": NO_ALARMS}).encode()
        self.shown = threading.Event()
        """Set when a browser shows the page."""
        self.files = {path: file.read_bytes() for path, file in FILES.items()}
        super().__init__(("127.0.0.1", port), Handler)

    def server_bind(self) -> None:
        """Without HTTPServer's question for the name of the address, which may take seconds."""
        socketserver.TCPServer.server_bind(self)
        self.server_name, self.server_port = self.server_address[:2]  # type: ignore[assignment]

    def handle_error(self, request: object, client_address: object) -> None:
        """A browser that goes away is no error."""
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)  # type: ignore[arg-type]

    @property
    def address(self) -> str:
        """With the secret behind #, which browsers send to nobody."""
        return f"http://127.0.0.1:{self.server_port}/#{self.secret}"


class Handler(BaseHTTPRequestHandler):
    server: Server
    timeout = 30  # seconds for a request to arrive

    def log_message(self, *_words: object) -> None:
        """Nothing: the terminal is the user's."""

    def _answer(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        path, server = urlsplit(self.path).path, self.server
        refused = refusal(self.command, path, headers, server.server_port, server.secret, server.write)
        if refused:
            self._error(*refused)
        elif path == SESSION:
            server.shown.set()
            self._whole(200, "application/json", server.about)
        elif path in FILES:
            self._whole(200, f"{_TYPES[FILES[path].suffix]}; charset=utf-8", server.files[path])
        else:
            try:
                {ROLLBACK: self._roll_back, RESTART: self._restart}.get(path, self._pass_on)()
            except CtlError as exc:
                self._error(502, str(exc))

    do_GET = do_POST = do_DELETE = _answer

    def _roll_back(self) -> None:
        query = dict(parse_qsl(urlsplit(self.path).query))
        application, number = query.get("application", ""), query.get("number", "")
        if not (APPLICATION_NAME.fullmatch(application) and re.fullmatch("[1-9][0-9]{0,8}", number)):
            raise CtlError("give an application and the number of one of its releases")
        answer = self.server.upstream.roll_back(application, int(number), query.get("base", ""))
        self._whole(200, "application/json", json.dumps(answer).encode())

    def _restart(self) -> None:
        query = dict(parse_qsl(urlsplit(self.path).query))
        application, service = query.get("application", ""), query.get("service", "")
        if not (APPLICATION_NAME.fullmatch(application) and service):
            raise CtlError("give an application and one of its services")
        self._whole(200, "application/json", json.dumps(self.server.upstream.restart(application, service)).encode())

    def _pass_on(self) -> None:
        """Ask fleetd, and hand on what it says as it comes, until one of the two is gone."""
        query = parse_qs(urlsplit(self.path).query)
        timeout = STREAM_TIMEOUT if "/records" in self.path else ASK_TIMEOUT if self.command == "GET" else None
        connection, response = self.server.upstream.request(self.command, self.path, timeout)
        # the browser sees the answer break off, and connects again
        with contextlib.closing(connection), contextlib.suppress(HTTPException):
            told = {name: response.headers.get(name, "") for name in ("Content-Type", "X-Exit-Status")}
            self._head(response.status, told)
            if "follow" in query:
                connection.set_timeout(None)
            self.connection.settimeout(None)
            threading.Thread(target=self._watch_browser, args=(connection,), daemon=True).start()
            for piece in read_pieces(response):
                self.wfile.write(piece)

    def _watch_browser(self, connection: Connection) -> None:
        """End the request to fleetd when the browser is gone: a quiet journal would be followed for ever."""
        # a connection that fails is a browser that has gone
        with contextlib.suppress(OSError):
            self.connection.recv(1)
        connection.interrupt()

    def _head(self, status: int, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in {**HEADERS, **headers}.items():
            if value:
                self.send_header(name, value)
        self.end_headers()

    def _whole(self, status: int, content_type: str, body: bytes) -> None:
        self._head(status, {"Content-Type": content_type})
        self.wfile.write(body)

    def _error(self, status: int, text: str) -> None:
        """As fleetd tells errors."""
        self._whole(status, "application/json", json.dumps({"error": {"code": status, "message": text}}).encode())


def open_browser(address: str, shown: threading.Event) -> None:
    """Give the browser a file of the user's that leads to the address: other users see the words of its command line.

    In the home directory, as browsers in a snap see no other, and for as long as the browser needs it.
    """
    with tempfile.NamedTemporaryFile("w", prefix="flotilla-web-", suffix=".html", dir=Path.home()) as file:
        file.write(f'<!DOCTYPE html><meta http-equiv="refresh" content="0; url={address}">')
        file.flush()
        webbrowser.open(Path(file.name).as_uri())
        shown.wait(BROWSER_SECONDS)


def has_browser() -> bool:
    """Whether a browser would have a window; else it would be one of the terminal."""
    return not sys.platform.startswith("linux") or bool(os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY"))


def name_cluster(cluster: str) -> str:
    """Return the page's heading for a cluster's name or file, or "". It names no machine, as any of them may die."""
    path = Path(cluster).absolute()
    if path.name == "fleetctl.conf":  # site.yml writes it into the project's folder of secrets
        return path.parent.parent.name
    return path.name.removesuffix(".conf") if cluster else ""


def web_command(context: Context) -> int:
    options, given, upstream = context.session.options, context.arguments, Upstream(context.session)
    upstream.check()
    name = name_cluster(options.text("cluster") or os.environ.get(f"{ENVIRONMENT}CLUSTER", ""))
    with Server(upstream, name, given.write) as server:
        tell(server.address)
        err("This address is for you alone, and works on this computer until Ctrl-C")
        if has_browser() and not given.no_browser:
            threading.Thread(target=open_browser, args=(server.address, server.shown)).start()
        try:
            server.serve_forever()
        finally:
            server.shown.set()
    return 0
