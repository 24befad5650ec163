# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The one fleet client of the modules: HTTP API v1 over the Unix socket or TLS.

Works with this collection's fleetd and with upstream 1.0.0. What only ours has (why a unit is not placed,
the stream of events) is empty or missing with the other.
"""

from __future__ import annotations

import time
import typing as t
from urllib.parse import urlencode

from .._common import protocol
from .._common.unit.api import NOT_THERE, PREFIX, FleetApi, error_message, path_part
from .._common.unit.records import Unit, UnitState
from .._http import HttpClient, Reply, Tls, base_url, check_seconds
from .._http_errors import ClusterError, HttpError, printable
from .._pki.directory import PKI_DIRECTORY

# The documentation that belongs to it: plugins/doc_fragments/_fleet.py.
FLEET_ARGUMENTS: dict[str, dict[str, t.Any]] = {
    "endpoint": {"type": "str", "default": "unix:///run/fleet.sock"},
    "ca_cert": {"type": "path", "default": f"{PKI_DIRECTORY}/fleet-api-ca.crt"},
    "client_cert": {"type": "path", "default": f"{PKI_DIRECTORY}/fleet-api.crt"},
    # the path is no secret, and hiding it would hide it in error messages
    "client_key": {"type": "path", "default": f"{PKI_DIRECTORY}/fleet-api.key", "no_log": False},
    "request_timeout": {"type": "float", "default": 10.0},
}

# fleetd says 503 while it cannot reach etcd, which an election or its own start makes last seconds
UNAVAILABLE_SECONDS = 10.0
_UNAVAILABLE_PAUSE = 0.5
#: For modules that wait for nothing else, so that module_defaults can give the whole group a timeout.
RETRY_ARGUMENTS = {"timeout": {"type": "float"}}


class FleetClient(FleetApi):
    """Speaks to the fleetd behind one endpoint, which stands for the whole cluster."""

    def __init__(
        self, endpoint: str, *, tls: Tls | None = None, request_timeout: float = 10.0, timeout: float | None = None
    ) -> None:
        """:param timeout: seconds for which a request is repeated while fleetd cannot reach etcd; None for the usual
        :raises OptionError: for an endpoint or a time that cannot be
        """
        if timeout is not None:
            check_seconds("timeout", timeout)
        self._timeout = timeout or UNAVAILABLE_SECONDS
        check_seconds("request_timeout", request_timeout)
        # the way upstream's own client takes a path alone
        value = f"unix://{endpoint}" if endpoint.startswith("/") else endpoint
        self.endpoint = base_url("endpoint", value, sockets=True)
        self._http = HttpClient(self.endpoint, tls=tls, timeout=request_timeout)

    def close(self) -> None:
        self._http.close()

    def journal(self, unit: str, machine: str, lines: int) -> list[str]:
        """The last lines that a machine's journal has of a unit; none when that cannot be had, as from upstream's."""
        query = urlencode({"machineID": machine, "lines": lines, "output": "cat"})
        try:
            reply = self._http.request("GET", f"{PREFIX}/units/{path_part(unit)}/journal?{query}")
        except HttpError:
            return []
        text = reply.body.decode("utf-8", "replace") if reply.status == 200 else ""
        return [printable(line, 500) for line in text.splitlines() if line.strip()]

    def events(self) -> t.Iterator[bytes] | None:
        """A line for each change in the cluster, None when this fleetd does not tell."""
        return self._http.lines(f"{PREFIX}/events")

    def ask(self, method: str, path: str, body: object) -> tuple[int, dict[str, t.Any]]:
        """Return status and body of any answer, whatever the server's version."""
        return self._exchange(method, path, body)[:2]

    def _error(self, text: str) -> ClusterError:
        return ClusterError(f"{self.endpoint}: {text}")

    def _exchange(self, method: str, path: str, body: object) -> tuple[int, dict[str, t.Any], protocol.Version]:
        reply = self._reply(method, path, body)
        told = reply.headers or {}
        return reply.status, _body(reply), protocol.read_server(told.get(protocol.HEADER, ""), told.get("Server", ""))

    def _request(
        self, method: str, path: str, body: object = None, missing: bool = False
    ) -> tuple[int, dict[str, t.Any]]:
        reply = self._reply(method, path, body)
        answer = _body(reply)
        if reply.status < 300 or (missing and reply.status in NOT_THERE):
            return reply.status, answer
        raise _refusal(reply, error_message(answer))

    def _reply(self, method: str, path: str, body: object) -> Reply:
        """Every request of the API can be sent twice with the same effect as once."""
        end = time.monotonic() + self._timeout
        again = True
        while True:
            try:
                reply = self._http.request(method, PREFIX + path, body, headers={protocol.HEADER: protocol.OURS.text})
            except HttpError as error:
                if error.kind != "closed" or not again:
                    raise
                again = False
                continue
            if reply.status != 503 or time.monotonic() >= end:
                return reply
            time.sleep(_UNAVAILABLE_PAUSE)


def _body(reply: Reply) -> dict[str, t.Any]:
    if reply.status >= 300:
        return _error_body(reply)
    return {} if reply.status in (201, 204) else reply.json_object()


def _error_body(reply: Reply) -> dict[str, t.Any]:
    """The body of an error; that of any other server than fleetd, which may have pages, too, is none."""
    try:
        answer = reply.json_object()
    except HttpError:
        answer = {}
    if not isinstance(answer.get("error"), dict):
        raise reply.unusable("answer that is not fleet's", "check that endpoint is fleet's API")
    return answer


def _refusal(reply: Reply, message: str) -> ClusterError:
    fix = {
        400: "correct the unit",
        403: "use a certificate that is allowed to do this",
        409: "give the unit's content",
        500: "look at fleetd's log on that machine",
        503: "check that etcd is up and that fleetd may reach it",
    }.get(reply.status, "check that endpoint is fleet's API of version 1")
    words = printable(message, 500) or "no reason"
    return ClusterError(f"{reply.asked}: fleet answered {words} (status {reply.status}); {fix}")


def fleet_client(params: t.Mapping[str, t.Any], timeout: float | None = None) -> FleetClient:
    """The client for the parameters of ``FLEET_ARGUMENTS``, and the timeout of ``RETRY_ARGUMENTS``."""
    return FleetClient(
        params["endpoint"],
        tls=Tls.of(params),
        request_timeout=params["request_timeout"],
        timeout=timeout,
    )


def describe(unit: Unit, states: t.Iterable[UnitState]) -> dict[str, t.Any]:
    """A unit the way modules return it.

    :param states: of any units; those of others are left out
    """
    return {
        "name": unit.name,
        "desired_state": unit.desired_state,
        "current_state": unit.current_state,
        "machine_id": unit.machine_id,
        "reason": unit.reason,
        "hash": unit.hash,
        "states": [
            {key: value for key, value in state._asdict().items() if key not in ("name", "unstarted", "updating")}
            for state in states
            if state.name == unit.name
        ],
    }
