# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The requests of fleet's HTTP API about applications, with typed records, over any transport."""

from __future__ import annotations

import base64
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Any, NamedTuple, Protocol, TypeVar, runtime_checkable
from urllib.parse import urlencode

from ..common import codec, protocol
from ..common.unit.api import NOT_THERE, FleetApi, error_message
from ..messages.access import AccessChange, AccessList, AuditEntry, AuditLog
from ..messages.errors import CtlError, ForbiddenError, RejectedError, UnreachableError, VersionError
from ..messages.machine_calls import ReportNetwork, decode_reports, encode_request
from ..messages.machine_requests import SLOW_SECONDS, MachineReport, MachineRequest
from ..messages.overview import Overview
from ..messages.protection import IS_PAUSED, BackupList, Operation, OperationRequest, Protection
from ..messages.releases import (
    Application,
    ApplicationList,
    ApplicationSummary,
    ClusterState,
    ReleaseStatus,
    StoredUnit,
)
from ..messages.secrets import SecretChange, SecretExport, SecretInfo, SecretList
from ..messages.volumes import MovePlan, MoveRequest, Volume, VolumeList, VolumeStatus

T = TypeVar("T")
Json = dict[str, Any]

_FILES_BYTES = 900_000  # of one request; the API takes 1 MiB
_PIECES_AT_ONCE = 20  # the transport of a playbook holds them several times in a machine's memory
_PLAN_SECONDS = 600.0  # for files on a slow line, and for the preflight on many machines
_JOB_SECONDS = 7 * 86400.0  # the machine ends a job at its own limit
_ASKED_AT_ONCE = 10  # for the timeout: fleetd asks many machines in several rounds
_PAUSE_WAITS = (1, 2, 4, 8, *[15] * 19)  # seconds between the requests that the pause of a backup refuses


class Request(NamedTuple):
    """A request to a path below ``/fleet/v1``; ``seconds`` is its timeout. Each may be sent twice."""

    method: str
    path: str
    body: object = None
    seconds: float = 30.0


class Transport(Protocol):
    """The way to a fleetd: a connection of this process, or an Ansible module on one of the machines."""

    def send(self, requests: Sequence[Request]) -> list[tuple[int, Json]]:
        """Return status and body of each answer, up to the first error. Raises UnreachableError."""


@runtime_checkable
class ParallelTransport(Protocol):
    """A transport that can open a second connection to its fleetd."""

    def open_another(self) -> AbstractContextManager[Transport]: ...


class FileContent(Protocol):
    """A file of the cluster; bytes that are not UTF-8 are surrogates in its content."""

    @property
    def name(self) -> str: ...
    @property
    def content(self) -> str: ...
    @property
    def mode(self) -> str: ...
    @property
    def versioned(self) -> bool: ...


class PieceContent(NamedTuple):
    """A piece of the archive of one of a deployment's trees."""

    tree: str
    name: str
    content: bytes


def _piece_request(application: str, piece: PieceContent) -> Request:
    body = {"tree": piece.tree, "name": piece.name, "content": base64.b64encode(piece.content).decode()}
    return Request("PUT", f"/applications/{application}/pieces", body, _PLAN_SECONDS)


def _file_requests(application: str, files: Sequence[FileContent]) -> Iterator[Request]:
    batches: list[list[Json]] = []
    room = 0
    for file in files:
        content = base64.b64encode(file.content.encode("utf-8", "surrogateescape")).decode()
        if (room := room - len(content) - 400) < 0:
            batches.append([])
            room = _FILES_BYTES - len(content)
        batches[-1].append({"name": file.name, "content": content, "mode": file.mode, "versioned": file.versioned})
    return (Request("PUT", f"/applications/{application}/files", {"files": one}) for one in batches)


def _state_request(application: str) -> Request:
    return Request("GET", f"/applications/{application}?units=own")


def _machine_request(request: MachineRequest) -> Request:
    return Request("POST", "/machine-requests", encode_request(request), (request.seconds + 10) * _ASKED_AT_ONCE)


def _decoded(kind: type[T], answer: Json) -> T:
    try:
        return codec.decode(kind, answer)
    except codec.UnknownKeyError as error:
        raise VersionError(protocol.explain_stored_key(error.key)) from None
    except ValueError as error:
        raise CtlError(f"what answers is not fleet's API: {error}") from None


def _read_reports(answer: Json) -> Sequence[MachineReport]:
    try:
        return decode_reports(answer)
    except ValueError as error:
        raise CtlError(f"what answers is not fleet's API: {error}") from None


def _require_success(status: int, body: Json) -> None:
    message = error_message(body)
    if status == 503:
        raise UnreachableError(f"fleetd cannot do this now: {message or 'it gave no reason'}")
    if status == protocol.REFUSED:
        raise VersionError(message)
    if status in (401, 403):
        raise ForbiddenError(message)
    if status in (400, 413, 422):
        raise RejectedError(message)
    if status >= 300:
        raise CtlError(message or f"fleetd answered {status} without a reason; its log may say why")


class _Fleet(FleetApi):
    """The requests about units and machines, over a transport."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def _request(self, method: str, path: str, body: object = None, missing: bool = False) -> tuple[int, Json]:
        ((status, answer),) = self._transport.send([Request(method, path, body)])
        if not (missing and status in NOT_THERE):
            _require_success(status, answer)
        return status, answer

    def _error(self, text: str) -> CtlError:
        return CtlError(text)


class Cluster:
    """A cluster's applications. Each method is one exchange over the transport, and raises CtlError."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self.fleet: FleetApi = _Fleet(transport)

    def _send(self, *requests: Request) -> list[Json]:
        answers = self._transport.send(requests) if requests else []
        for seconds in _PAUSE_WAITS:  # nobody has asked for that backup now, and one follows the first release
            if not any(status == 409 and IS_PAUSED in error_message(body) for status, body in answers):
                break
            time.sleep(seconds)
            answers = self._transport.send(requests)
        for status, body in answers:
            _require_success(status, body)
        return [body for _status, body in answers]

    def applications(self) -> Sequence[ApplicationSummary]:
        return _decoded(ApplicationList, self._send(Request("GET", "/applications"))[0]).applications

    def read_overview(self) -> Overview:
        """Return all applications and machines; none from a fleetd that has yet to be upgraded to show them."""
        ((status, answer),) = self._transport.send([Request("GET", "/overview")])
        if status in NOT_THERE:
            return Overview()
        _require_success(status, answer)
        return _decoded(Overview, answer)

    def state(self, application: str) -> ClusterState:
        """Return an application and the cluster around it. Of the units, only an older fleetd sends those of others."""
        return _decoded(ClusterState, self._send(_state_request(application))[0])

    def list_other_units(self, application: str) -> Sequence[StoredUnit]:
        """Return the units that are not an application's, without their options."""
        return _decoded(ClusterState, self._send(Request("GET", f"/applications/{application}"))[0]).other_units

    def read(self, application: str, request: MachineRequest) -> tuple[ClusterState, Sequence[MachineReport]]:
        """Return the state, and the machines' reports."""
        state, reports = self._send(_state_request(application), _machine_request(request))
        return _decoded(ClusterState, state), _read_reports(reports)

    def network(self, application: str) -> tuple[ClusterState, Sequence[MachineReport]]:
        """Return the state, and each machine's report on the network once it has applied what etcd holds."""
        return self.read(application, MachineRequest.of(ReportNetwork()))

    def ask(self, *requests: MachineRequest) -> list[MachineReport]:
        """Have machines answer requests, one request after the other."""
        answers = self._send(*map(_machine_request, requests))
        return [report for answer in answers for report in _read_reports(answer)]

    def ask_meanwhile(self, request: MachineRequest) -> list[MachineReport]:
        """Have machines answer while another thread waits in :meth:`ask`. Only a ParallelTransport gives reports."""
        if not isinstance(self._transport, ParallelTransport):
            return []
        with self._transport.open_another() as transport:
            return Cluster(transport).ask(request)

    def store_files(self, application: str, files: Sequence[FileContent]) -> None:
        self._send(*_file_requests(application, files))

    def store_pieces(self, application: str, pieces: Sequence[PieceContent]) -> None:
        """Store pieces for a release that is about to name them. This takes several exchanges."""
        for start in range(0, len(pieces), _PIECES_AT_ONCE):
            self._send(*(_piece_request(application, piece) for piece in pieces[start : start + _PIECES_AT_ONCE]))

    def list_secrets(self, application: str) -> Sequence[SecretInfo]:
        return _decoded(SecretList, self._send(Request("GET", f"/applications/{application}/secrets"))[0]).secrets

    def change_secrets(self, application: str, change: SecretChange) -> SecretList:
        """Set and remove secrets. No service gets them before a release."""
        patch = Request("PATCH", f"/applications/{application}/secrets", codec.encode(change), SLOW_SECONDS)
        return _decoded(SecretList, self._send(patch)[0])

    def export_secrets(self, application: str, passphrase: str) -> str:
        """Return all secrets as a file of Ansible Vault."""
        post = Request("POST", f"/applications/{application}/secret-export", codec.encode(SecretExport(passphrase)))
        return _decoded(SecretExport, self._send(post)[0]).vault

    def read_access(self) -> AccessList:
        return _decoded(AccessList, self._send(Request("GET", "/access"))[0])

    def write_access(self, access: AccessList, dry_run: bool = False) -> AccessChange:
        """Replace the list that has the same revision. Keys with new names are made."""
        return _decoded(
            AccessChange, self._send(Request("PUT", f"/access?dryRun={int(dry_run)}", codec.encode(access)))[0]
        )

    def read_audit(self, query: Mapping[str, object]) -> Sequence[AuditEntry]:
        """Return the audit log; ``query`` may have ``application``, ``since`` and ``tail``."""
        return _decoded(AuditLog, self._send(Request("GET", f"/audit?{urlencode(query)}"))[0]).entries

    def label(self, labels: Mapping[str, Sequence[str]]) -> None:
        """Set these keys of metadata to "yes", by the ids of machines."""
        paths = [f"/{machine}/metadata/{key}" for machine, keys in labels.items() for key in keys]
        self._send(Request("PATCH", "/machines", [{"op": "add", "path": path, "value": "yes"} for path in paths]))

    def plan(self, application: str, request: Json, kind: type[T]) -> T:
        """Return the cluster's plan for an encoded ``ReleaseRequest``, as a dataclass of this kind."""
        return _decoded(
            kind, self._send(Request("POST", f"/applications/{application}/plan", request, _PLAN_SECONDS))[0]
        )

    def submit(self, application: str, request: Json) -> Application:
        """Have the cluster make a release of an encoded ``ReleaseRequest``. Returns the history that has it."""
        post = Request("POST", f"/applications/{application}/releases", request, _PLAN_SECONDS)
        return _decoded(Application, self._send(post)[0])

    def news(self, known: Application, status: ReleaseStatus, with_progress: bool) -> Application:
        """Return the history once a release has left its state, or has made progress; after 20 s as it is."""
        query = {"revision": known.revision} if with_progress else {"release": status.number, "state": status.state}
        path = f"/applications/{known.name}/releases?{urlencode(query)}"
        return _decoded(Application, self._send(Request("GET", path, seconds=40))[0])

    def acknowledge(self, application: str, number: int) -> None:
        """Note that a person has been told of a release's failure, which ends its notice."""
        self._send(Request("PATCH", f"/applications/{application}/releases/{number}", {"seen": True}))

    def cancel(self, application: str, number: int, author: str) -> Application:
        """Have the cluster roll back a release that it is deploying or monitoring."""
        request = Request("PATCH", f"/applications/{application}/releases/{number}", {"cancel": author})
        return _decoded(Application, self._send(request)[0])

    def set_states(self, units: Sequence[str], state: str) -> None:
        """Give units a desired state, without waiting for it."""
        self._send(*(Request("PUT", f"/units/{one}", {"name": one, "desiredState": state}) for one in units))

    def _control(self, verb: str, unit: str, machine: str, seconds: float) -> str:
        query = urlencode({"machineID": machine, "format": "json"})
        answer = self._send(Request("POST", f"/units/{unit}/{verb}?{query}", seconds=seconds))[0]
        return str(answer.get("text")).strip() or "it has failed" if answer.get("code") else ""

    def restart(self, unit: str, machine: str, seconds: float) -> str:
        """Restart a unit on a machine, until systemd says that it is up. Returns what the machine says if it is not."""
        return self._control("restart", unit, machine, seconds)

    def run_job(self, unit: str, machine: str) -> str:
        """Run a job on a machine, or join its run, up to the end. Returns what the machine says if that has failed."""
        return self._control("start", unit, machine, _JOB_SECONDS)

    def volume_statuses(self) -> Sequence[VolumeStatus]:
        return _decoded(VolumeList, self._send(Request("GET", "/volumes"))[0]).volumes

    def take_inventory(self, machine: str = "") -> VolumeList:
        """Return all data, after all machines, or the one with this id, have said what they have and its size."""
        path = f"/inventory?{urlencode({'machine': machine})}"
        return _decoded(VolumeList, self._send(Request("POST", path, seconds=_PLAN_SECONDS))[0])

    def list_backups(self, application: str, settings: str = "") -> BackupList:
        """Return what an application's repository has. ``settings`` is as in an ``OperationRequest``."""
        path = f"/backups?{urlencode({'application': application, 'settings': settings})}"
        return _decoded(BackupList, self._send(Request("GET", path, seconds=SLOW_SECONDS))[0])

    def read_protection(self, application: str, revision: int = 0) -> Protection:
        """Return what is known of an application's copies, once its revision is not this one, or after 20 s."""
        path = f"/operations?{urlencode({'application': application, 'revision': revision})}"
        return _decoded(Protection, self._send(Request("GET", path, seconds=40))[0])

    def begin_operation(self, request: OperationRequest) -> Operation:
        """Have the leader begin an operation, and return it; or another one, whose end this has to wait for."""
        return _decoded(Operation, self._send(Request("POST", "/operations", codec.encode(request), SLOW_SECONDS))[0])

    def record_volume(self, volume: Volume) -> None:
        """Have the cluster know of data that a machine has."""
        self._send(Request("PUT", "/volumes", codec.encode(volume)))

    def remove_volume(self, machine: str, name: str) -> None:
        """Remove a volume and its record; of a folder, or on a machine that is away, the record alone."""
        self._send(Request("DELETE", f"/volumes?{urlencode({'machine': machine, 'name': name})}", None, SLOW_SECONDS))

    def move_volume(self, request: MoveRequest) -> MovePlan:
        """Begin a move, which the cluster finishes or takes back by itself."""
        return _decoded(MovePlan, self._send(Request("POST", "/volume-moves", codec.encode(request)))[0])

    def cancel_move(self, machine: str, name: str) -> None:
        self._send(Request("DELETE", f"/volume-moves?{urlencode({'machine': machine, 'name': name})}"))
