# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Requests to fleet's HTTP API v1, for ``fleetctl`` and the modules. How they travel is up to the two."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Any, TypeVar
from urllib.parse import quote, urlencode

from .. import protocol
from .option import UnitOption
from .records import Machine, Unit, UnitState

Json = dict[str, Any]
Record = TypeVar("Record")

PREFIX = "/fleet/v1"
MOST_PAGES = 10_000  # a list has 100 units to a page
FEW = 5  # names up to which single reads cost less than the whole list
NOT_THERE = (404, 405)  # 405: upstream's answer to a method that only ours has


class FleetApi:
    """Works with this collection's fleetd and with upstream 1.0.0, whose answers have no ``reason`` and no ``error``.

    Who derives from it makes the requests: :meth:`_request`, :meth:`_exchange` and :meth:`_error`.
    """

    _is_understood = False

    def _request(self, method: str, path: str, body: object = None, missing: bool = False) -> tuple[int, Json]:
        """Status and answer of a request to a path below ``PREFIX``; raises for others than success.

        :param missing: ``NOT_THERE`` is an answer, too
        """
        raise NotImplementedError

    def _error(self, text: str) -> Exception:
        """What is raised for an answer that makes no sense, or for want of a resource."""
        raise NotImplementedError

    def _exchange(self, method: str, path: str, body: object) -> tuple[int, Json, protocol.Version]:
        """Send a request with our version, and return status and body of any answer, and the server's version."""
        raise NotImplementedError

    def exchange(self, method: str, path: str, body: object) -> tuple[int, Json]:
        """Return status and body of the answer to a request about applications or volumes, also of an error.

        A server of another protocol gives ``protocol.REFUSED``. It gets no request that writes, as it might not refuse.
        """
        if method != "GET" and not self._is_understood:
            status, answer = self.exchange("GET", "/version", None)
            if status >= 300:
                return status, answer
        status, answer, server = self._exchange(method, path, body)
        problem = protocol.judge_client(protocol.OURS, server)
        self._is_understood = not problem
        # other errors may come from something in front of fleetd
        if problem and (status < 300 or status in NOT_THERE):
            return protocol.REFUSED, {"error": {"message": problem}}
        return status, answer

    def machines(self) -> list[Machine]:
        """All machines that are present, by id."""
        return self._list("/machines", "machines", _machine)

    def units(self, **query: str) -> list[Unit]:
        """All units, by name.

        :param query: what only our server knows (any other gives all units): ``namePrefix``, and ``withReason=1`` for
            the wanted units that have no machine or a reason to tell
        """
        return self._list("/units", "units", _unit, query)

    def unit(self, name: str) -> Unit | None:
        """One unit, None when there is none of that name."""
        status, data = self._request("GET", f"/units/{path_part(name)}", missing=True)
        return None if status in NOT_THERE else self._record(_unit, data)

    def states(self, unit: str = "", machine: str = "") -> list[UnitState]:
        """What machines say of their units, by name, then machine; of one unit or by one machine alone."""
        query = {"unitName": unit, "machineID": machine}
        return self._list("/state", "states", _state, {key: value for key, value in query.items() if value})

    def units_named(self, names: Collection[str]) -> dict[str, Unit]:
        """Those of these units that exist, by name."""
        units = self.units() if len(names) > FEW else [unit for unit in map(self.unit, names) if unit is not None]
        return {unit.name: unit for unit in units if unit.name in names}

    def states_named(self, names: Collection[str]) -> list[UnitState]:
        """What machines say of these units."""
        states = self.states() if len(names) > FEW else [state for name in names for state in self.states(name)]
        return [state for state in states if state.name in names]

    def put_unit(self, name: str, desired_state: str, options: Iterable[UnitOption] | None = None) -> None:
        """Creates a unit, replaces its content, or without options sets its desired state alone.

        The content never goes without the state: without one the API takes ``inactive``.
        """
        body: Json = {"name": name, "desiredState": desired_state}
        if options is not None:
            body["options"] = [option._asdict() for option in options]
        self._request("PUT", f"/units/{path_part(name)}", body)

    def delete_unit(self, name: str) -> bool:
        """Deletes a unit; False when there was none."""
        return self._request("DELETE", f"/units/{path_part(name)}", missing=True)[0] not in NOT_THERE

    def patch_metadata(self, machine: str, changes: Mapping[str, str]) -> None:
        """Sets metadata of a machine; "" takes a key away."""
        operations = []
        for key, value in changes.items():
            operation = {"op": "add", "value": value} if value else {"op": "remove"}
            operations.append({**operation, "path": f"/{machine}/metadata/{key}"})
        self._only_ours("PATCH", "/machines", "change metadata", operations)

    def set_drain(self, machine: str, draining: bool, move_volumes: bool = True, others: Iterable[str] = ()) -> None:
        """Moves all units off a machine and places none there, or ends that.

        :param move_volumes: whether the volumes of those units go to other machines, as far as they can
        :param others: ids of machines that are about to be drained too, and so get no volumes
        """
        query = f"?volumes={'move' if move_volumes else 'keep'}"
        query += "".join(f"&with={path_part(one)}" for one in others if one != machine)
        path = f"/machines/{path_part(machine)}/drain{query if draining else ''}"
        self._only_ours("POST" if draining else "DELETE", path, "drain machines")

    def files(self) -> list[str]:
        """Names of the files that units may have, each with its version."""
        return [str(name) for name in self._only_ours("GET", "/files", "keep files").get("files") or []]

    def put_file(self, file: Json) -> Json:
        """Stores a file of units; its whole ``name``, and whether it ``changed``."""
        return self._only_ours("PUT", "/files", "keep files", file)

    def reencrypt_files(self, dry_run: bool = False) -> dict[str, list[str]]:
        """Encrypts all files with the current key; their names as ``reencrypted``, ``unchanged`` or ``unreadable``."""
        answer = self._only_ours("POST", f"/files?dryRun={int(dry_run)}", "encrypt files again")
        return {
            kind: [str(name) for name in answer.get(kind) or []] for kind in ("reencrypted", "unchanged", "unreadable")
        }

    def remove_unused_files(self, beginning: str, dry_run: bool = False, alone: bool = False) -> list[str]:
        """Removes files whose names begin so, and that no unit names; their names.

        :param alone: the one of just this name, also when a unit names its group
        """
        query = urlencode({"name": beginning, "dryRun": int(dry_run), **({"alone": 1} if alone else {})})
        return [str(name) for name in self._only_ours("DELETE", f"/files?{query}", "keep files").get("files") or []]

    def _only_ours(self, method: str, path: str, what: str, body: object = None) -> Json:
        """A request that upstream's fleetd knows nothing of."""
        status, answer = self._request(method, path, body, missing=True)
        if status in NOT_THERE:
            raise self._lacks(what, answer)
        return answer

    def _lacks(self, what: str, answer: Json) -> Exception:
        text = error_message(answer)
        return self._error(text or f"this fleetd cannot {what}: it has no such resource")

    def _list(
        self, path: str, field: str, read: Callable[[Json], Record], query: Mapping[str, str] | None = None
    ) -> list[Record]:
        return [self._record(read, item) for item in self._pages(path, field, dict(query or {}))]

    def _record(self, read: Callable[[Json], Record], data: Json) -> Record:
        try:
            return read(data)
        except ValueError as error:
            raise self._error(f"what answers is not fleet's API of version 1: {error}") from None

    def _pages(self, path: str, field: str, query: dict[str, str]) -> Iterator[Json]:
        """The objects of a list that comes in pages."""
        for _number in range(MOST_PAGES):
            suffix = f"?{urlencode(query, errors='surrogateescape')}" if query else ""
            items, following = self._record(lambda data: _page(data, field), self._request("GET", path + suffix)[1])
            yield from items
            if not following:
                return
            if following == query.get("nextPageToken"):
                break
            query["nextPageToken"] = following
        raise self._error(f"what answers is not fleet's API of version 1: {path} has no last page")


def path_part(text: str) -> str:
    """A name as one part of a path. What is no UTF-8 in it came so from the command line."""
    return quote(text, safe="@:", errors="surrogateescape")


def error_message(body: object) -> str:
    """The words of an answer that is an error, or ""."""
    error = body.get("error") if isinstance(body, dict) else None
    message = error.get("message", "") if isinstance(error, dict) else ""
    return message if isinstance(message, str) else ""


# -- answers to records: a ValueError names the field that is not as it should be -----


def _objects(data: Json, field: str) -> list[Json]:
    """A list of objects; the API leaves out an empty one."""
    items = data.get(field) or []
    if not isinstance(items, list) or not all(isinstance(item, dict) for item in items):
        raise ValueError(f"{field} is not a list of objects")
    return items


def _text(data: Json, field: str, needed: bool = False) -> str:
    value = data.get(field, "")
    if not isinstance(value, str):
        raise ValueError(f"{field} is not a text")
    if needed and not value:
        raise ValueError(f"{field} is missing")
    return value


def _page(data: Json, field: str) -> tuple[list[Json], str]:
    return _objects(data, field), _text(data, "nextPageToken")


def _unit(data: Json) -> Unit:
    options = (UnitOption(*(_text(option, key) for key in UnitOption._fields)) for option in _objects(data, "options"))
    return Unit(
        name=_text(data, "name", needed=True),
        options=tuple(options),
        desired_state=_text(data, "desiredState") or "inactive",
        current_state=_text(data, "currentState"),
        machine_id=_text(data, "machineID"),
        reason=_text(data, "reason"),
        moved=_text(data, "moved"),
    )


def _state(data: Json) -> UnitState:
    return UnitState(
        name=_text(data, "name", needed=True),
        machine_id=_text(data, "machineID"),
        hash=_text(data, "hash"),
        load=_text(data, "systemdLoadState"),
        active=_text(data, "systemdActiveState"),
        sub=_text(data, "systemdSubState"),
        error=_text(data, "error"),
        digest=_text(data, "digest"),
        unstarted=data.get("unstarted") is True,
        updating=data.get("updating") is True,
    )


def _machine(data: Json) -> Machine:
    metadata, faults = data.get("metadata") or {}, data.get("faults") or {}
    if not isinstance(metadata, dict):
        raise ValueError("metadata is not an object")
    if not isinstance(faults, dict):
        raise ValueError("faults is not an object")
    return Machine(
        id=_text(data, "id", needed=True),
        primary_ip=_text(data, "primaryIP"),
        metadata={key: _text(metadata, key) for key in metadata},
        draining=data.get("draining") is True,
        warnings=tuple(map(str, data.get("warnings") or ())),
        name=_text(data, "name"),
        faults=tuple((kind, _text(faults, kind)) for kind in sorted(faults)),
    )
