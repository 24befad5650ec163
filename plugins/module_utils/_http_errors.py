# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Failures of requests, each as the one sentence that a module shows."""

from __future__ import annotations

import http.client
import re
import socket
import ssl
import typing as t

try:
    import requests
    from urllib3.exceptions import ConnectTimeoutError, ProtocolError

    TLS_ERROR: type[BaseException] = requests.exceptions.SSLError
    TIMEOUT: type[BaseException] = requests.exceptions.Timeout
    NO_CONNECTION: tuple[type[BaseException], ...] = (ConnectTimeoutError, requests.exceptions.ConnectTimeout)
    #: around what befalls a connection that was made
    BROKEN: tuple[type[BaseException], ...] = (ProtocolError,)
except ImportError:  # told by module_utils/_http.py
    TLS_ERROR, TIMEOUT, NO_CONNECTION, BROKEN = ssl.SSLError, TimeoutError, (ConnectionRefusedError,), ()

Kind = t.Literal["refused", "unreachable", "dns", "timeout", "tls", "closed", "local", "answer"]


class ClusterError(Exception):
    """What went wrong, as the one sentence that a module shows."""


class HttpError(ClusterError):
    """A request that got no usable answer.

    :ivar kind: class of the failure
    :ivar sent: whether the other side may have acted on the request
    :ivar asked: what was asked of whom, the beginning of the sentence
    :ivar cause: what came instead
    :ivar fix: what to do about it
    """

    def __init__(self, asked: str, cause: str, fix: str, *, kind: Kind, sent: bool) -> None:
        super().__init__(f"{asked}: {cause}; {fix}")
        self.kind: Kind = kind
        self.sent = sent
        self.asked = asked
        self.cause = cause
        self.fix = fix


class OptionError(ClusterError):
    """An option's value that cannot be used; nothing was asked of anyone."""


def printable(text: str, limit: int = 200) -> str:
    """Text of unknown origin for a message: one line, no control characters, at most ``limit`` long."""
    clean = re.sub(r"\s+", " ", text.encode("utf-8", "replace").decode("utf-8")).strip()
    clean = "".join(char if char.isprintable() else "?" for char in clean)
    return clean if len(clean) <= limit else clean[: limit - 3] + "..."


def ssl_reason(error: BaseException) -> str:
    """What OpenSSL has to say, in small letters."""
    reason = getattr(error, "reason", None)
    return str(reason).lower().replace("_", " ") if reason else printable(str(error))


def slow(asked: str, seconds: float, *, sent: bool, option: str = "request_timeout") -> HttpError:
    """The error when the time had passed.

    :param sent: whether the request was on its way by then
    :param option: what gives that time
    """
    what = "no whole answer" if sent else "no connection"
    fix = (
        f"check that it is healthy, or raise {option}"
        if sent
        else "check the address, and that no firewall is in between"
    )
    return HttpError(asked, f"{what} within {seconds:.3g} s", fix, kind="timeout", sent=sent)


def closed(asked: str, cause: str) -> HttpError:
    """The error when the other side ended the connection."""
    fix = "check the log of the service there"
    if " http://" in asked:
        fix += ", and write https:// if it speaks TLS"
    elif " https://" in asked:
        # the alert that says so is lost when we are still writing
        fix += ", and that it accepts client_cert"
    return HttpError(asked, cause, fix, kind="closed", sent=True)


def _chain(error: BaseException) -> list[BaseException]:
    """The error and all that it wraps, in whichever way: requests, urllib3 and ssl each have their own."""
    errors: list[BaseException] = []
    todo: list[t.Any] = [error]
    while todo:
        item = todo.pop()
        if isinstance(item, BaseException) and all(item is not other for other in errors):
            errors.append(item)
            todo += [item.__cause__, item.__context__, getattr(item, "reason", None), *item.args]
    return errors


def explain(asked: str, error: BaseException, seconds: float, base: str) -> HttpError:
    """The sentence for what requests or the standard library raised."""
    chain = _chain(error)

    def first(*kinds: type[BaseException]) -> t.Any:
        return next((item for item in chain if isinstance(item, kinds)), None)

    tls = _explain_tls(asked, first(ssl.SSLCertVerificationError), first(ssl.SSLError), first(TLS_ERROR))
    if tls is not None:
        return tls
    if first(TIMEOUT, TimeoutError, socket.timeout) is not None:
        return slow(asked, seconds, sent=first(*NO_CONNECTION) is None)
    local = first(FileNotFoundError, PermissionError)
    if local is not None and base.startswith("unix://"):
        missing = isinstance(local, FileNotFoundError)
        cause = "there is no such socket" if missing else "permission denied on the socket"
        fix = (
            "start the service that listens on it"
            if missing
            else "run the task with become, or as a member of the socket's group"
        )
        return HttpError(asked, cause, fix, kind="local", sent=False)
    if first(ConnectionRefusedError) is not None:
        return HttpError(
            asked,
            "connection refused",
            "check that the service runs there and listens on this address",
            kind="refused",
            sent=False,
        )
    if first(socket.gaierror) is not None:
        return HttpError(
            asked, "the host name cannot be resolved", "correct the name, or give an address", kind="dns", sent=False
        )
    if first(http.client.HTTPException, ConnectionResetError, BrokenPipeError, ConnectionAbortedError) is not None:
        return closed(asked, "the connection was closed before a complete response arrived")
    system = next((item for item in chain if isinstance(item, OSError) and item.errno and item.strerror), None)
    if system is not None:
        cause = str(system.strerror).lower()
        # a route may go while an answer is waited for
        sent = first(*BROKEN) is not None
        return HttpError(asked, cause, "check the address and the route to it", kind="unreachable", sent=sent)
    cause = f"no usable answer ({printable(str(error))})"
    return HttpError(asked, cause, "check that this address belongs to the service", kind="answer", sent=True)


def _explain_tls(asked: str, unverified: t.Any, low: t.Any, high: t.Any) -> HttpError | None:
    """The sentence for a failed TLS handshake, None when it was not that."""
    if unverified is None and low is None and high is None:
        return None
    if unverified is not None:
        cause = f"its certificate does not verify ({printable(str(unverified.verify_message))})"
        fix = "ca_cert must hold the authority that signed it, and it must name the host that the URL names"
        return HttpError(asked, cause, fix, kind="tls", sent=False)
    reason = str(getattr(low, "reason", None) or "")
    if reason in ("WRONG_VERSION_NUMBER", "HTTP_REQUEST", "RECORD_LAYER_FAILURE", "PACKET_LENGTH_TOO_LONG"):
        return HttpError(
            asked, "what listens there does not speak TLS", "correct the port, or use http://", kind="tls", sent=False
        )
    if "ALERT" in reason:
        cause = f"it refused the TLS connection ({ssl_reason(low)})"
        fix = "client_cert and client_key must hold a valid certificate signed by an authority that it trusts"
        return HttpError(asked, cause, fix, kind="tls", sent=False)
    if "EOF" in reason or isinstance(low, ssl.SSLEOFError):
        return closed(asked, "the TLS connection was closed before a complete response arrived")
    cause = f"the TLS connection failed ({ssl_reason(low) if low is not None else printable(str(high))})"
    return HttpError(asked, cause, "check ca_cert, client_cert and client_key", kind="tls", sent=False)
