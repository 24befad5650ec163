# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The one blocking HTTP client of modules and plugins: ``requests`` with bounds, and failures as sentences."""

from __future__ import annotations

import contextlib
import json
import math
import os
import re
import socket
import ssl
import threading
import time
import traceback
import typing as t
from urllib.parse import urlsplit

from ansible.module_utils.basic import missing_required_lib

from ._http_errors import ClusterError, HttpError, OptionError, closed, explain, printable, slow, ssl_reason

try:
    import requests
    from requests.adapters import HTTPAdapter
    from requests.utils import get_environ_proxies
    from urllib3.connection import HTTPConnection
    from urllib3.connectionpool import HTTPConnectionPool

    REQUESTS_ERROR: str | None = None
except ImportError:
    REQUESTS_ERROR = traceback.format_exc()
    if not t.TYPE_CHECKING:
        # base classes of what is defined below, so that the file can be read everywhere
        HTTPAdapter = HTTPConnection = HTTPConnectionPool = object

if t.TYPE_CHECKING:
    from ansible.module_utils.basic import AnsibleModule

MISSING = (
    "python3-requests is not installed on this host: run site.yml or role bootstrap, which install it; on the"
    " controller, run 'pip install requests' for Ansible's Python"
)

_MEGABYTE = 1_000_000
# 45 bytes of answer are enough to tell a proxy's page from a truncated reply
_SNIPPET = 45
_JSON_TYPES = {bool: "boolean", str: "string", list: "array", type(None): "null"}
# what the URLs of a session to a Unix socket begin with
_SOCKET_ROOT = "http+unix://localhost"


def require_requests(module: AnsibleModule) -> None:
    """Ends the module with one sentence where ``requests`` is missing."""
    if REQUESTS_ERROR is not None:
        module.fail_json(msg=f"{missing_required_lib('requests')}. {MISSING}", exception=REQUESTS_ERROR)


def answer(module: AnsibleModule, work: t.Callable[[], dict[str, t.Any]], online: bool = True) -> t.NoReturn:
    """Ends a module with the result of its work, or with the one sentence that says why there is none.

    :param online: whether the work needs ``requests``
    """
    if online:
        require_requests(module)
    try:
        result = work()
    except ClusterError as error:
        module.fail_json(msg=str(error))
    module.exit_json(**result)


class Deadline:
    """Seconds that several requests may take together, counted from now."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self._end = time.monotonic() + seconds

    def left(self) -> float:
        """Seconds left, 0 when it has passed."""
        return max(0.0, self._end - time.monotonic())

    @property
    def passed(self) -> bool:
        return self.left() <= 0


class Tls(t.NamedTuple):
    """PEM files for an ``https`` URL. An empty string: the host's authorities, or no certificate."""

    ca_cert: str = ""
    client_cert: str = ""
    client_key: str = ""

    @classmethod
    def of(cls, params: t.Mapping[str, t.Any]) -> Tls:
        """The files that a module's parameters name."""
        return cls(params["ca_cert"] or "", params["client_cert"] or "", params["client_key"] or "")

    def check(self) -> None:
        """Raises ``OptionError`` for a file that is missing, unreadable or not what it should be.

        requests would find out on the first connection, and say so less clearly.
        """
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if self.ca_cert:
            _readable("ca_cert", self.ca_cert)
            try:
                context.load_verify_locations(self.ca_cert)
            except (ssl.SSLError, OSError) as error:
                raise OptionError(
                    f"ca_cert {self.ca_cert} holds no PEM certificate ({ssl_reason(error)});"
                    " name the file with the authority's certificate"
                ) from error
        if not self.client_cert:
            return
        if not self.client_key:
            raise OptionError(f"client_cert {self.client_cert} is given without client_key; give the file with its key")
        _readable("client_cert", self.client_cert)
        _readable("client_key", self.client_key)
        try:
            # the password is asked for on the terminal when none is given
            context.load_cert_chain(self.client_cert, self.client_key, password=b"")
        except (ssl.SSLError, OSError, ValueError) as error:
            raise OptionError(
                f"client_cert {self.client_cert} and client_key {self.client_key} are not a PEM certificate"
                f" and its unencrypted key ({ssl_reason(error)}); name a pair that belongs together"
            ) from error


def _readable(option: str, path: str) -> None:
    hint = (
        f"give {option}, make it readable, or set it to an empty string to do without"
        if option != "client_key"
        else "give client_key, or make it readable"
    )
    try:
        with open(path, "rb"):
            pass
    except OSError as error:
        raise OptionError(f"{option} {path} cannot be read: {os.strerror(error.errno or 0).lower()}; {hint}") from error


def check_seconds(option: str, seconds: float) -> None:
    """:raises OptionError: unless a time is one that can be waited for"""
    if not math.isfinite(seconds) or seconds <= 0:
        raise OptionError(f"{option} is {seconds:g}; give seconds greater than 0")


def base_url(option: str, value: str, *, sockets: bool = False) -> str:
    """A checked base URL without the slash at its end.

    :param option: name of the option, for the message
    :param sockets: whether ``unix:///path`` is allowed, too
    :raises OptionError: when the value is no such URL
    """
    forms = "https://host:port or http://host:port"
    if sockets:
        forms = f"unix:///path, {forms}"
    try:
        parts = urlsplit(value)
        port = parts.port
    except ValueError:
        raise OptionError(f"{option} {printable(value)!r} is not a URL; give {forms}") from None
    if sockets and parts.scheme == "unix":
        if parts.netloc or not parts.path.startswith("/") or parts.query or parts.fragment:
            raise OptionError(f"{option} {printable(value)!r} names no absolute path; give unix:///path/to/socket")
        return f"unix://{parts.path}"
    if parts.username is not None or parts.password is not None:
        # the value is not repeated: it holds a password
        raise OptionError(f"{option} has a user or password in the URL, which ends up in logs; give {forms}")
    sound = parts.scheme in ("http", "https") and parts.hostname and not re.search(r"[\s\x00-\x1f]", value)
    if not sound or parts.query or parts.fragment or port == 0:
        raise OptionError(f"{option} {printable(value)!r} is not a URL of a server; give {forms}")
    return value.rstrip("/")


class Reply(t.NamedTuple):
    """An answer: status, body, and what was asked, for messages."""

    asked: str
    status: int
    body: bytes
    headers: t.Mapping[str, str] | None = None

    def json_object(self) -> dict[str, t.Any]:
        """The body as a JSON object.

        :raises HttpError: of kind ``answer`` when it is anything else
        """
        try:
            data = json.loads(self.body)
            if b"\\ud" in self.body.lower():
                # half of a surrogate pair is JSON, but no text that anything could print
                json.dumps(data, ensure_ascii=False).encode("utf-8")
        except (ValueError, RecursionError):
            raise self.unusable("answer that is not JSON") from None
        if not isinstance(data, dict):
            raise self.unusable(f"JSON {_JSON_TYPES.get(type(data), 'number')} where an object belongs")
        return data

    def unusable(self, what: str, fix: str = "") -> HttpError:
        """The error for an answer that is not what was asked for."""
        cause = f"got status {self.status} with {_article(what)}{self._snippet()}"
        fix = fix or "check that this address and port belong to the service, not to a proxy or another program"
        return HttpError(self.asked, cause, fix, kind="answer", sent=True)

    def _snippet(self) -> str:
        """The beginning of a page; never of JSON, whose values may be secrets."""
        text = self.body[:200].decode("utf-8", "replace").lstrip()
        if not text:
            return " (an empty body)"
        if text[0] in '{["':
            return f" ({len(self.body)} bytes)"
        return f" ({printable(text, _SNIPPET)!r})"


def _article(what: str) -> str:
    return what if what.startswith("JSON") else ("an " if what[0] in "aeiou" else "a ") + what


# --- sessions -------------------------------------------------------------------------------------------------------


class _UnixConnection(HTTPConnection):
    def __init__(self, path: str) -> None:
        super().__init__("localhost")
        self._path = path

    def connect(self) -> None:
        # urllib3 closes it also when connecting fails
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout if isinstance(self.timeout, (int, float)) else None)
        self.sock.connect(self._path)


class _UnixPool(HTTPConnectionPool):
    def __init__(self, path: str) -> None:
        super().__init__("localhost")
        self._path = path

    def _new_conn(self) -> _UnixConnection:
        return _UnixConnection(self._path)


class UnixAdapter(HTTPAdapter):
    """Lets a requests session reach one Unix socket, whatever host its URLs name."""

    def __init__(self, path: str) -> None:
        self._pool = _UnixPool(path)
        super().__init__()

    def get_connection_with_tls_context(
        self, request: t.Any, verify: t.Any, proxies: t.Any = None, cert: t.Any = None
    ) -> t.Any:
        return self._pool

    def get_connection(self, url: t.Any, proxies: t.Any = None) -> t.Any:
        # what requests before 2.32 calls
        return self._pool

    def request_url(self, request: t.Any, proxies: t.Any) -> str:
        return str(request.path_url)

    def close(self) -> None:
        self._pool.close()
        super().close()


def _lines_of(response: requests.Response) -> t.Iterator[bytes]:
    """Lines of an endless answer. Whatever ends it, its end is all that the reader needs."""
    with response, contextlib.suppress(Exception):
        yield from iter(lambda: response.raw.readline(_MEGABYTE), b"")


# --- the client -------------------------------------------------------------------------------------------------------


class HttpClient:
    """One kept session to one base URL.

    :param base: as ``base_url`` returns it
    :param tls: files for ``https``; checked when the first request is made
    :param timeout: seconds for one request, from name look-up to the last byte
    :param deadline: bound for all requests together
    :param max_body: bytes that an answer may have
    :param proxies: whether the environment's proxy variables count
    """

    def __init__(
        self,
        base: str,
        *,
        tls: Tls | None = None,
        timeout: float = 10.0,
        deadline: Deadline | None = None,
        max_body: int = 64 * _MEGABYTE,
        proxies: bool = False,
    ) -> None:
        self.base = base
        self._tls = tls or Tls()
        self._timeout = timeout
        self._deadline = deadline or Deadline(math.inf)
        self._max_body = max_body
        self._use_proxies = proxies
        self._session: requests.Session | None = None

    def request(
        self,
        method: str,
        path: str,
        payload: object = None,
        *,
        headers: t.Mapping[str, str] | None = None,
        shown: str | None = None,
    ) -> Reply:
        """Asks and waits for the whole answer, whatever its status.

        :param path: path and query, beginning with a slash
        :param payload: sent as JSON
        :param shown: what messages have in place of a path that holds a secret
        :raises HttpError: when no whole answer came
        :raises OptionError: when the TLS files cannot be used
        """
        asked = f"{method} {self.base}{path if shown is None else shown}"
        seconds = self._left(asked)
        session = self._session = self._session or self._new_session()

        def ask() -> Reply:
            with self._explained(asked, seconds):
                return self._reply(asked, self._send(session, method, path, payload, headers, seconds))

        try:
            return bounded(seconds, ask)
        except Overdue:
            # the thread that waits still owns the session
            self._session = None
            raise slow(asked, seconds, sent=True) from None

    @contextlib.contextmanager
    def _explained(self, asked: str, seconds: float) -> t.Iterator[None]:
        try:
            yield
        except HttpError:
            raise
        except Exception as error:  # requests lets some of urllib3's and ssl's errors through
            raise explain(asked, error, seconds, self.base) from error

    def _left(self, asked: str) -> float:
        """Seconds that a request may take now."""
        left = self._deadline.left()
        if not left:
            cause = f"not sent, as the {self._deadline.seconds:g} s for all requests have passed"
            raise HttpError(asked, cause, "raise timeout, or find out what was slow", kind="timeout", sent=False)
        return min(self._timeout, left)

    def close(self) -> None:
        """Closes the kept connection."""
        if self._session is not None:
            self._session.close()
            self._session = None

    def _send(
        self,
        session: requests.Session,
        method: str,
        path: str,
        payload: object,
        headers: t.Mapping[str, str] | None,
        seconds: float,
        *,
        read_timeout: float | None = -1,
    ) -> requests.Response:
        body = None if payload is None else json.dumps(payload, separators=(",", ":")).encode()
        sent_headers = {} if body is None else {"Content-Type": "application/json"}
        sent_headers.update(headers or {})
        root = _SOCKET_ROOT if self.base.startswith("unix://") else self.base
        url = root + path
        return session.request(
            method,
            url,
            data=body,
            headers=sent_headers,
            timeout=(seconds, seconds if read_timeout == -1 else read_timeout),
            allow_redirects=False,
            stream=True,
            proxies=get_environ_proxies(url, no_proxy=None) if self._use_proxies else None,
        )

    def _reply(self, asked: str, response: requests.Response) -> Reply:
        body = bytearray()
        with response:
            for part in response.iter_content(65536):
                body += part
                if len(body) > self._max_body:
                    cause = f"the answer is larger than {self._max_body / _MEGABYTE:g} MB"
                    fix = "ask for less, or check that this address belongs to the service"
                    raise HttpError(asked, cause, fix, kind="answer", sent=True)
        expected = response.headers.get("Content-Length", "")
        # requests with urllib3 before 2.0 is silent about an answer that ends early
        if expected.isdigit() and len(body) < int(expected) and not response.headers.get("Content-Encoding"):
            raise closed(asked, "the connection was closed before a complete response arrived")
        return Reply(asked, response.status_code, bytes(body), response.headers)

    def _new_session(self) -> requests.Session:
        """One that keeps its connections."""
        if REQUESTS_ERROR is not None:
            raise OptionError(MISSING)
        session = requests.Session()
        # neither proxies nor .netrc nor a bundle from the environment: they are not meant for a cluster's inside
        session.trust_env = False
        session.headers.update({"Accept": "application/json", "Accept-Encoding": "identity"})
        if self.base.startswith("unix://"):
            session.mount("http+unix://", UnixAdapter(self.base.removeprefix("unix://")))
        elif self.base.startswith("https://"):
            self._tls.check()
            session.verify = self._tls.ca_cert or True
            if self._tls.client_cert:
                session.cert = (self._tls.client_cert, self._tls.client_key)
        return session

    def rows(
        self,
        path: str,
        payload: dict[str, t.Any],
        *,
        headers: t.Mapping[str, str] | None = None,
        silence: float,
    ) -> Reply | t.Iterator[bytes]:
        """Posts, and hands out the lines of the answer as they come; whole answers may be larger than memory.

        :param silence: seconds that may pass without a byte
        :returns: the whole reply when its status is not 200
        :raises HttpError: here or from the iterator, when no answer or not all of it came
        """
        asked = f"POST {self.base}{path}"
        session = self._new_session()
        seconds = self._left(asked)
        quiet = min(silence, self._deadline.left()) or seconds
        with self._explained(asked, quiet):
            response = self._send(session, "POST", path, payload, headers, seconds, read_timeout=quiet)
            if response.status_code != 200:
                return self._reply(asked, response)
        return self._split(asked, response, quiet)

    def _split(self, asked: str, response: requests.Response, quiet: float) -> t.Iterator[bytes]:
        rest = b""
        with response, self._explained(asked, quiet):
            for part in response.iter_content(None):
                *lines, rest = (rest + part).split(b"\n")
                yield from (line for line in lines if line.strip())
                if self._deadline.passed:
                    raise slow(asked, self._deadline.seconds, sent=True, option="timeout")
        if rest.strip():
            yield rest

    def lines(self, path: str) -> t.Iterator[bytes] | None:
        """Opens an endless answer of lines, on a connection of its own; None when the server has no such thing."""
        session = self._new_session()

        def ask() -> requests.Response | None:
            response = self._send(session, "GET", path, None, None, self._timeout, read_timeout=None)
            if response.status_code == 200:
                return response
            response.close()
            return None

        try:
            response = bounded(self._timeout, ask)
        except Exception:
            return None
        return None if response is None else _lines_of(response)


class Overdue(Exception):
    """The work did not end in time."""


_T = t.TypeVar("_T")


def bounded(seconds: float, work: t.Callable[[], _T]) -> _T:
    """Does the work in a thread and waits for it only so long.

    A socket's time-out bounds each read, not all of them, and nothing bounds a name look-up. The thread of
    a work that is overdue is left behind; as a daemon it keeps no process alive.
    """
    results: list[_T] = []
    errors: list[BaseException] = []

    def run() -> None:
        try:
            results.append(work())
        except BaseException as error:  # handed to the caller's thread
            errors.append(error)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    # the socket's own time-out ends the usual case, and tells more
    thread.join(seconds + 0.2)
    if errors:
        raise errors[0]
    if not results:
        raise Overdue
    return results[0]
