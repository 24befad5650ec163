# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads, moves, copies and removes volumes for the modules volume and volume_info."""

from __future__ import annotations

import time
import typing as t
from contextlib import closing
from urllib.parse import urlencode

from .._common import codec, volume_moves
from .._common.machine_calls import RunVolumeTasks, decode_reports, encode_request
from .._common.machine_requests import COPY, SLOW_SECONDS, MachineRequest, VolumeTask
from .._common.unit.api import error_message
from .._common.unit.events import Events
from .._common.unit.progress import DONE, ENDED, Goal, Patience, progress
from .._common.volumes import RECORDED, MovePlan, MoveRequest, Volume, VolumeList, VolumeStatus
from .._http import check_seconds
from .._http_errors import ClusterError, OptionError, printable
from .client import FleetClient, fleet_client, with_names
from .machines import choose

T = t.TypeVar("T")
Params = t.Mapping[str, t.Any]


def _send(client: FleetClient, method: str, path: str, record: object = None) -> dict[str, t.Any]:
    return _exchange(client, method, path, record and codec.encode(record))


def _exchange(client: FleetClient, method: str, path: str, data: object) -> dict[str, t.Any]:
    status, body = client.exchange(method, path, data)
    if status >= 300:
        raise ClusterError(printable(error_message(body), 1000) or f"fleetd answered {status} without a reason")
    return body


def _decoded(kind: type[T], body: object) -> T:
    return _decode_with(lambda data: codec.decode(kind, data), body)


def _decode_with(decode: t.Callable[[object], T], body: object) -> T:
    try:
        return decode(body)
    except ValueError as error:
        raise ClusterError(f"what answers is not fleet's API ({error}); check endpoint") from None


def _statuses(client: FleetClient) -> t.Sequence[VolumeStatus]:
    return _decoded(VolumeList, _send(client, "GET", "/volumes")).volumes


def fetch(client: FleetClient, kind: type[T], method: str, path: str, record: object = None) -> T:
    """Send a record, and return the answer as a dataclass of this kind. Raises ClusterError."""
    return _decoded(kind, _send(client, method, path, record))


def read_volumes(params: Params) -> dict[str, t.Any]:
    """Return the result of volume_info."""
    request = ("POST", "/inventory") if params["refresh"] else ("GET", "/volumes")
    seconds = max(params["request_timeout"], SLOW_SECONDS * params["refresh"])
    with closing(fleet_client({**params, "request_timeout": seconds}, params["timeout"])) as client:
        listing = fetch(client, VolumeList, *request)
    own = (one for one in listing.volumes if params["application"] in (None, one.volume.application))
    return {"volumes": [*map(volume_moves.describe, own)], "failures": list(listing.failures)}


def _chosen(statuses: t.Sequence[VolumeStatus], params: Params) -> VolumeStatus:
    try:
        return volume_moves.choose(statuses, params["name"], params["source"])
    except LookupError as error:
        raise OptionError(str(error)) from None


def _result(name: str, before: str, after: str, units: t.Sequence[str] = ()) -> dict[str, t.Any]:
    sides = {
        side: {"name": name, "machine": host} if host else {} for side, host in (("before", before), ("after", after))
    }
    return {"changed": before != after, "units": list(units), "diff": sides}


def _await_units(client: FleetClient, names: t.Collection[str], pause: t.Callable[[], None]) -> None:
    patience = Patience()
    while True:
        units, states = client.units_named(set(names)), client.states_named(set(names))
        steps = {
            name: progress(
                Goal(name, unit.desired_state, only_moves=True), unit, [one for one in states if one.name == name]
            )
            for name, unit in units.items()
            if unit.desired_state != "inactive"
        }
        pending = {name: step for name, step in steps.items() if step.kind not in (DONE, ENDED)}
        if not pending:
            return
        for name, step in pending.items():
            if patience.left(name, step, time.monotonic()) == 0:
                raise ClusterError(with_names(f"the volumes have moved, but: {step.text}", client.machines()))
        pause()


def _copy(params: Params, volume: Volume) -> None:
    task = VolumeTask(COPY, volume.name, volume.generation, source=params["copy_of"])
    with closing(fleet_client({**params, "request_timeout": params["timeout"]})) as client:
        request = MachineRequest.of(RunVolumeTasks((task,)), machines=[volume.machine])
        reports = _decode_with(decode_reports, _exchange(client, "POST", "/machine-requests", encode_request(request)))
        if why := reports[0].failure if reports else "it is not present":
            raise ClusterError(printable(f"{params['machine']} cannot copy {task.source}: {why}", 1000))
        size = reports[0].get(RunVolumeTasks)[0].size
        _send(client, "PUT", "/volumes", Volume(volume.name, volume.machine, used=True, size=size))


def _have(client: FleetClient, params: Params, check_mode: bool) -> dict[str, t.Any]:
    statuses, name = [one for one in _statuses(client) if one.kind == RECORDED], params["name"]
    target = choose(client.machines(), params["machine"]) if params["machine"] else None
    if target and params["copy_of"] and not volume_moves.matching(statuses, name, ""):
        if not check_mode:
            _copy(params, Volume(name, target.id))
        return _result(name, "", params["machine"])
    arrived = volume_moves.matching(statuses, name, target.id) if target else []
    if arrived and not (params["source"] and volume_moves.matching(statuses, name, params["source"])):
        return _result(name, arrived[0].host, arrived[0].host)
    status = _chosen(statuses, params)
    if target is None or target.id == status.volume.machine:
        return _result(name, status.host, status.host)
    request = MoveRequest(status.volume.name, status.volume.machine, target.id, check_mode)
    plan = _decoded(MovePlan, _send(client, "POST", "/volume-moves", request))
    if not check_mode:
        end, events = time.monotonic() + params["timeout"], Events(client.events(), first_look=0)

        def pause() -> None:
            if (left := end - time.monotonic()) <= 0:
                raise ClusterError(f"{name} is not in use on {plan.host} yet; the cluster goes on: raise timeout")
            events.pause({"volume", "target", "state"}, min(left, 1.0))

        try:
            volume_moves.follow(plan, lambda: _statuses(client), pause)
        except volume_moves.MoveFailedError as error:
            raise ClusterError(printable(str(error), 1000)) from None
        _await_units(client, plan.units, pause)
    return _result(name, status.host, plan.host, plan.units)


def carry_out(params: Params, check_mode: bool) -> dict[str, t.Any]:
    """The result of the module volume."""
    check_seconds("timeout", params["timeout"])
    if params["state"] == "present":
        with closing(fleet_client(params)) as client:
            return _have(client, params, check_mode)
    # removing many files takes its time
    with closing(fleet_client({**params, "request_timeout": params["timeout"]})) as client:
        statuses = _statuses(client)
        if not volume_moves.matching(statuses, params["name"], params["source"]):
            return _result(params["name"], "", "")
        status = _chosen(statuses, params)
        if not check_mode:
            query = urlencode({"machine": status.volume.machine, "name": status.volume.name})
            _send(client, "DELETE", f"/volumes?{query}")
        return _result(params["name"], status.host, "")
