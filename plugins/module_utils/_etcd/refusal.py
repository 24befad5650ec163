# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What etcd's refusals mean, and what to do about them."""

from __future__ import annotations

import typing as t

from .._http import Reply
from .._http_errors import ClusterError, HttpError, printable

# gRPC codes
INVALID_ARGUMENT = 3
DEADLINE_EXCEEDED = 4
NOT_FOUND = 5
PERMISSION_DENIED = 7
RESOURCE_EXHAUSTED = 8
FAILED_PRECONDITION = 9
UNAVAILABLE = 14
UNAUTHENTICATED = 16

_LEARNER = "not supported for learner"  # findings/etcd-learner-code.sh


class EtcdError(ClusterError):
    """An answer of etcd that is an error.

    :ivar code: gRPC code
    :ivar message: etcd's own words
    """

    def __init__(self, asked: str, code: int, message: str, fix: str) -> None:
        super().__init__(f"{asked}: etcd answered {message!r} (gRPC code {code}); {fix}")
        self.code = code
        self.message = message
        self.fix = fix

    @property
    def is_from_learner(self) -> bool:
        """Whether the member has no vote yet, and so has done nothing. Its code for that changed in etcd 3.6."""
        return _LEARNER in self.message


class EtcdUnavailable(ClusterError):
    """No endpoint gave an answer; nothing was changed by the request.

    :ivar transient: whether an endpoint failed as members do during an election, which a refused connection is not
    """

    def __init__(self, message: str, *, transient: bool = False) -> None:
        super().__init__(message)
        self.transient = transient


class EtcdUncertain(ClusterError):
    """A write was sent, and no answer tells whether it was done. To be read before it is tried again."""


def unavailable(path: str, failures: t.Mapping[str, ClusterError]) -> EtcdUnavailable:
    """The error for a request that no endpoint answered."""
    transient = any(_is_transient(error) for error in failures.values())
    if len(failures) == 1:
        return EtcdUnavailable(str(next(iter(failures.values()))), transient=transient)
    told = ", ".join(
        f"{url}: {error.cause if isinstance(error, HttpError) else _words(error)}"
        for url, error in sorted(failures.items())
    )
    # a certificate that one refuses is the likely reason of what the others do
    certain = [error.fix for error in failures.values() if isinstance(error, HttpError) and error.kind == "tls"]
    fixes = set(certain[:1]) or {getattr(error, "fix", "") for error in failures.values()}
    fix = fixes.pop() if len(fixes) == 1 else "check that a quorum of members is running, and that the URLs are theirs"
    return EtcdUnavailable(f"no endpoint answered POST /v3{path} ({told}); {fix}", transient=transient)


def _is_transient(error: ClusterError) -> bool:
    # a login is a write: one that was sent to a leader that has lost its place gets no answer at all
    if isinstance(error, HttpError):
        return error.kind == "timeout"
    return isinstance(error, EtcdError) and not error.is_from_learner


def _words(error: ClusterError) -> str:
    return repr(error.message) if isinstance(error, EtcdError) else str(error)


def refusal(reply: Reply) -> HttpError | EtcdError:
    """The error for an answer whose status is not 200, or for a part of a stream that is one."""
    text = reply.body[:200]
    if b"HTTP request to an HTTPS server" in text:
        return reply.unusable("demand for TLS", "write https:// in endpoints")
    if b"CommonName of client" in text:
        # with authentication on, and whatever user is given
        return reply.unusable(
            "refusal of a client certificate with a common name",
            "its authentication is on: use a client certificate without one, and give username and password",
        )
    try:
        data = reply.json_object()
    except HttpError as error:
        if reply.status == 404:
            return reply.unusable(
                "page, so it has no JSON gateway at /v3/",
                "give an etcd of version 3.4 or later that was not started with --enable-grpc-gateway=false",
            )
        return error
    # streams have it one level deeper, where the gateway of etcd 3.4 says grpc_code
    inner = data["error"] if isinstance(data.get("error"), dict) else data
    code = inner.get("code", inner.get("grpc_code"))
    message = inner.get("message") or inner.get("error")
    if isinstance(code, bool) or not isinstance(code, int) or not isinstance(message, str):
        return reply.unusable("JSON object that is not an etcd error")
    return EtcdError(reply.asked, code, printable(message), _fix(code, message))


# a member's gateway is a client of that member, and shows the certificate that the member serves with
_GATEWAY_FIX = "the member's gateway cannot reach it: its server certificate must allow client authentication, too"
_ROOT = "site.yml keeps root's in .pki/CLUSTER/etcd-users, and recover_secrets.yml replaces a lost one"
_USER_FIX = f"its authentication is on: give username and password; {_ROOT}"


def _fix(code: int, message: str) -> str:
    """What to do about an error; by etcd's words where one code has several meanings."""
    for words, fix in (
        ("user name is empty", _USER_FIX),
        ("authentication failed", f"correct username and password; {_ROOT}"),
        ("bad certificate", _GATEWAY_FIX),
        ("connection closed", _GATEWAY_FIX),
        ("connection error", _GATEWAY_FIX),
        # the member has refused the certificate and hung up, and the gateway was still writing
        ("broken pipe", _GATEWAY_FIX),
        ("connection reset", _GATEWAY_FIX),
        ("remote error: tls", _GATEWAY_FIX),
        ("SubConns", _GATEWAY_FIX),
        (_LEARNER, "that member has no vote yet: add a voting member to endpoints"),
        ("request is too large", "one value is larger than the members' --max-request-bytes; store less in it"),
        ("too many operations", "the members' --max-txn-ops is below its default of 128; raise it"),
        ("database space exceeded", "compact, defragment, and disarm the NOSPACE alarm, or raise the quota"),
        ("required revision has been compacted", "read at a newer revision"),
        ("requested lease not found", "grant a new lease"),
        ("role name not found", "make the role first"),
        ("invalid auth management", "root has to stay, with its role, while authentication is on"),
    ):
        if words in message:
            return fix
    return {
        PERMISSION_DENIED: "grant the user a role that allows it",
        RESOURCE_EXHAUSTED: "the members are overloaded or full; try again, or look at their alarms",
        UNAVAILABLE: "check that a quorum of members is running and that they reach each other",
        DEADLINE_EXCEEDED: "check that a quorum of members is running and that they reach each other",
        UNAUTHENTICATED: "give username and password",
    }.get(code, "check the request against what etcd's version allows")
