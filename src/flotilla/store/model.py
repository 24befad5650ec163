# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The records that the parts of fleet hand to each other, and how they are written to etcd.

Every record is frozen: a part that wants another value makes another record. ``encode`` gives the JSON text that is
stored; ``decode_*`` reads it back and raises :class:`RecordError` for anything that is not such a record, so that a
broken value is told apart from a missing one.
"""

from __future__ import annotations

import hashlib
import json
import logging
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeVar, cast

from ..common import codec
from ..common.protocol import PROTOCOL
from ..common.unit.claim import NO_CLAIMS, Claims
from ..common.unit.file import Requirements, requirements, serialize, unit_hash
from ..common.unit.name import expand, is_part, is_quadlet
from ..common.unit.option import UnitOption
from ..common.unit.quadlet import dependencies, implied_by, own_options, references
from ..common.unit.records import HAS_RUN
from ..messages.releases import SECTION
from ..messages.volumes import STANDBY, MoveKind, MovePhase, MoveState, Volume, covers

if TYPE_CHECKING:  # fleetctl loads this module, and has no aiohttp
    from ..etcd import KV

log = logging.getLogger(__name__)

T = TypeVar("T")

JobState = Literal["inactive", "loaded", "launched"]

INACTIVE: JobState = "inactive"
LOADED: JobState = "loaded"
LAUNCHED: JobState = "launched"
JOB_STATES: tuple[JobState, ...] = (INACTIVE, LOADED, LAUNCHED)


def digest_of(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "surrogateescape")).hexdigest()


class RecordError(ValueError):
    """A stored value that is not the record its key promises; the text says which key and why."""


@dataclass(frozen=True)
class Unit:
    """A unit as its owner wants it: name, parsed options, desired state."""

    name: str
    options: tuple[UnitOption, ...]
    desired: JobState = INACTIVE
    revision: int = field(default=0, compare=False)
    """The revision of etcd at which it was written; 0: it was not read from there.

    As the API writes only what changes something, each start of a job, new content and a unit that was destroyed and
    came back have one of their own.
    """
    shared: Requirements | None = field(default=None, compare=False)
    """What it asks of a machine together with other units, instead of what its own file says."""
    claims: Claims = NO_CLAIMS
    """What its container holds, as the planner of a release has computed it."""

    @cached_property
    def hash(self) -> str:
        """SHA-1 of the serialised unit file, 40 hex digits, as upstream's API gives it."""
        return unit_hash(own_options(self.name, self.options))

    @cached_property
    def needs(self) -> Requirements:
        """What the [X-Fleet] section asks of a machine, specifiers expanded for this name."""
        return self.shared or requirements(self.name, self.options)

    @cached_property
    def dependencies(self) -> set[str]:
        """The units that it has an order with, needs or starts, as its file calls them."""
        named = (*references(self.name, self.options), *implied_by(self.name, self.options))
        joined = [name for name in named if not is_part(name)] if is_quadlet(self.name) else []
        return dependencies(self.name, self.options).union(joined)

    @cached_property
    def application(self) -> str:
        """The name of the application that it belongs to, or ""."""
        return self.mark("Group")

    @cached_property
    def service(self) -> str:
        """The name of the application's service that it belongs to, or ""."""
        return self.mark("Service")

    def mark(self, name: str) -> str:
        """Return a value of the section that deployments write, or ""."""
        return next((one.value for one in self.options if one.name == name and one.section == SECTION), "")

    @property
    def is_global(self) -> bool:
        return self.needs.is_global

    @cached_property
    def is_job(self) -> bool:
        """Whether it is a scheduled job or a migration of an application."""
        return self.mark("Job") == "true"

    @property
    def retries(self) -> int:
        """How often it is restarted after failures, on all machines together; 0 for no limit."""
        return int(text) if (text := self.mark("Retries")).isdecimal() else 0

    @property
    def retry_window(self) -> int:
        """The seconds for which it has to run until earlier retries no longer count; a day unless it says."""
        return int(text) if (text := self.mark("RetryWindowSec")).isdecimal() else 86400

    @property
    def is_never_restarted(self) -> bool:
        return ("Service", "Restart", "no") in self.options

    @cached_property
    def data_if_written(self) -> list[str]:
        """Its volumes with files of a project, which are data only where the cluster has a record of them."""
        return self.mark("DataIfWritten").split()

    def writes(self, volume: str) -> bool:
        """Whether it belongs to an application, and its container writes to a volume or folder."""
        return any(covers(expand(name, self.name), volume) for name in (*self.claims.volumes, *self.data_if_written))


@dataclass(frozen=True)
class Machine:
    """A machine that is present: its presence record with dynamic metadata merged in."""

    id: str
    ip: str = ""
    metadata: dict[str, str] = field(default_factory=dict, hash=False)
    boot_id: str = ""
    nonce: str = ""
    version: str = ""
    memory: int = 0
    """Bytes of memory that reservations may use; 0: not told."""
    cpus: float = 0.0
    """Processors that reservations may use; 0: not told."""
    booted: int = 0
    """When it was started, in seconds since the epoch, by its own clock; 0: not told."""
    faults: dict[str, str] = field(default_factory=dict, hash=False)
    """Why it cannot do all of its work, as in :class:`~..common.unit.faults.Health`."""
    recovering: tuple[str, ...] = ()
    """Kinds of those that seem to be over: no unit leaves for them, and none comes yet."""
    warnings: tuple[str, ...] = ()
    """What will fail here before long, a sentence each with a hint."""
    podman: str = ""
    """The release of podman whose generator makes services of Quadlets here; "": none, or not told."""
    draining: bool = False
    """Nothing is placed here and what is here goes away. Only the drain of a shutdown is in the presence record."""
    name: str = ""
    """That of the host."""
    api_address: str = ""
    """``HOST:PORT`` at which its API listens with TLS; "": it does not."""
    certificates_end: int = 0
    """When the first of its certificates ends, in seconds since the epoch; 0: not told."""
    protocol: int = PROTOCOL
    written: dict[str, str] = field(default_factory=dict, hash=False)
    """The volumes that have become data here, as in :class:`~..common.unit.faults.Health`."""
    floating: tuple[str, ...] = ()
    """The floating addresses that it has."""
    stream_certificate: str = ""
    """By which other machines know it in streams: DER in base64."""
    time_zone: str = ""


class Failed(NamedTuple):
    """The machines that a replica has left because it kept failing there, with that revision of its unit."""

    machines: tuple[str, ...] = ()
    revision: int = 0


NOT_FAILED = Failed()


@dataclass(frozen=True)
class Target:
    """The leader's decision for a non-global unit: a machine id, or "" with the reason why there is none.

    A reason beside a machine says what the unit waits for there. ``done`` is the revision of the unit that has run to
    completion (Type=oneshot), which is not run again; 0: none. ``leaves`` is the machine that was told to let go a unit
    that must not run twice (OnPartition=stop), until it has stopped it; ``data`` is where a unit that sticks keeps its
    data, for when it comes again. The record outlives the unit for both. ``exited`` is the hash with which a replica
    has exited with 0, and ``failed_with`` that with which it has failed for good. Neither is started again.
    ``exited_on`` and ``given_up_on`` keep the same for a global unit, by the machines that it has left.
    """

    machine: str = ""
    reason: str = ""
    done: int = 0
    leaves: str = ""
    data: str = ""
    moved: str = field(default="", compare=False)
    """Why it is not on the machine any more that it was on before, or ""; decides nothing."""
    failed: Failed = NOT_FAILED
    exited: str = ""
    failed_with: str = ""
    exited_on: dict[str, str] = field(default_factory=dict, hash=False)
    given_up_on: dict[str, str] = field(default_factory=dict, hash=False)

    @property
    def last_machine(self) -> str:
        """Where it has had data, else where it is, or ""."""
        return self.data or self.machine

    def reason_for(self, unit: Unit) -> str:
        """Return the reason to show for a unit. Until the leader has planned again, it may be of the version before."""
        has_run_before = self.reason == HAS_RUN and self.done != unit.revision
        return "" if unit.desired == INACTIVE or has_run_before else self.reason


@dataclass(frozen=True)
class Assignment:
    """What one machine shall run: a copy of the unit with the state it shall have there (loaded or launched)."""

    name: str
    options: tuple[UnitOption, ...]
    desired: JobState
    done: bool = False
    """It has run to completion, or is a replica that has ended: the machine keeps the file and does not start it."""
    revision: int = 0
    """That of the unit: with another one, a Type=oneshot unit is run again."""
    failed: bool = False
    """It is ``done`` as a replica that has failed, and not as one that has exited with 0."""

    @cached_property
    def hash(self) -> str:
        return unit_hash(own_options(self.name, self.options))

    @cached_property
    def needs(self) -> Requirements:
        """What this copy asks of a machine."""
        return requirements(self.name, self.options)

    @cached_property
    def digest(self) -> str:
        """That of the file which the machine writes."""
        return digest_of(serialize(self.options))


@dataclass(frozen=True)
class UnitState:
    """What systemd says of a unit on one machine; ``job`` is how far the agent got: loaded or launched."""

    name: str
    machine: str
    hash: str
    load: str
    active: str
    sub: str
    job: JobState = LOADED
    done: int = 0
    """The revision of the Type=oneshot unit that has run to completion, or 0."""
    error: str = ""
    """What keeps the machine from doing what is wanted of the unit, or ""."""
    digest: str = ""
    """That of a Quadlet with its parts; "" for other units."""
    given_up: bool = False
    """The machine does not try the unit's update again before the unit has another revision."""
    unhealthy: bool = False
    """It is being restarted because it fails its health check."""
    keeps_failing: bool = False
    """It is down after several failures in a row."""
    was_stable: bool = False
    """Before those it had run well on this machine for a long time."""
    last_error: str = ""
    """Why its last start has failed, if systemd or a timer tries again; unlike ``error`` it ends nobody's wait."""
    crashes: int = 0
    """How often this content of a replica has ended and been started again by systemd, since fleetd has watched it."""
    error_revision: int = 0
    """The revision of the unit that ``error`` is about, or else whose one run has failed; 0 if it holds for any."""
    updating: bool = False
    """The machine is replacing the content ``hash`` by a reload, so that content may have stopped running."""
    excused: bool = False
    """It has failed with its machine, which is no end by itself."""
    is_culprit: bool = False
    """It was killed for using up its machine's disk, memory or processes, and would use up those of the next."""


def _dump(record: dict[str, object], **optional: object) -> str:
    """JSON with sorted keys; what is ``optional`` is left out when it is empty."""
    record.update((name, value) for name, value in optional.items() if value)
    return json.dumps(record, sort_keys=True, separators=(",", ":"), ensure_ascii=False)


def _load(key: str, text: bytes | str) -> dict[str, Any]:
    try:
        value = json.loads(text)
    except (ValueError, UnicodeDecodeError) as exc:
        raise RecordError(f"the value of etcd key {key} is not JSON: {exc}") from None
    if not isinstance(value, dict):
        raise RecordError(f"the value of etcd key {key} is a JSON {type(value).__name__}, not an object")
    return value


def _text(key: str, record: dict[str, Any], name: str) -> str:
    value = record.get(name, "")
    if not isinstance(value, str):
        raise RecordError(f"field {name} of etcd key {key} is {value!r}, not a string")
    return value


def _texts(key: str, record: dict[str, Any], name: str) -> dict[str, str]:
    value = record.get(name, {})
    if not isinstance(value, dict) or not all(isinstance(text, str) for text in value.values()):
        raise RecordError(f"field {name} of etcd key {key} is not a map of strings")
    return value


def _list(key: str, record: dict[str, Any], name: str) -> tuple[str, ...]:
    value = record.get(name, [])
    if not isinstance(value, list) or not all(isinstance(text, str) for text in value):
        raise RecordError(f"field {name} of etcd key {key} is not a list of strings")
    return tuple(value)


def _number(key: str, record: dict[str, Any], name: str) -> float:
    value = record.get(name, 0)
    if isinstance(value, bool) or not isinstance(value, (int, float)) or not 0 <= value < 2**60:
        raise RecordError(f"field {name} of etcd key {key} is {value!r}, not a number of 0 or greater")
    return value


def _job(key: str, record: dict[str, Any], name: str, allowed: tuple[JobState, ...]) -> JobState:
    value = record.get(name)
    for state in allowed:
        if value == state:
            return state
    raise RecordError(f"field {name} of etcd key {key} is {value!r}, not one of {', '.join(allowed)}")


#: By the type of a field. Unlike ``codec``, they take a missing field for an empty one, and refuse negative numbers.
_READERS: dict[object, Callable[[str, dict[str, Any], str], object]] = {
    str: _text,
    float: _number,
    int: lambda key, record, name: int(_number(key, record, name)),
    bool: lambda _key, record, name: record.get(name) is True,
    tuple[str, ...]: _list,
    dict[str, str]: _texts,
}


def _read_fields(kind: type[T], key: str, record: dict[str, Any], /, **given: object) -> T:
    """Return a dataclass with the ``given`` fields, and with all others as a record has them."""
    stored = ((name, of_type) for name, of_type in codec.annotations_of(cast("Any", kind)).items() if name not in given)
    return kind(**given, **{name: _READERS[of_type](key, record, name) for name, of_type in stored})


def _dump_fields(record: Any, always: Collection[str], without: Collection[str] = ()) -> str:
    """Return the JSON text of a dataclass. An empty field is left out, unless it is one of ``always``."""
    fields = {name: getattr(record, name) for name in codec.annotations_of(record.__class__) if name not in without}
    return _dump({name: fields[name] for name in always}, **fields)


@lru_cache(4096)
def _shared(options: tuple[UnitOption, ...]) -> tuple[UnitOption, ...]:
    """The same object for equal options: a unit, its assignments and other instances of its template hold one."""
    return options


def _options(key: str, record: dict[str, Any]) -> tuple[UnitOption, ...]:
    raw = record.get("options")
    if not isinstance(raw, list):
        raise RecordError(f"field options of etcd key {key} is not a list")
    options = []
    for item in raw:
        if not (isinstance(item, list) and len(item) == 3 and all(isinstance(x, str) for x in item)):
            raise RecordError(f"an option of etcd key {key} is {item!r}, not [section, name, value]")
        options.append(UnitOption(*item))
    return _shared(tuple(options))


def encode_record(record: object) -> str:
    """Return the JSON text of a dataclass, by :mod:`..common.codec`."""
    return _encode_volume(record) if isinstance(record, Volume) else _dump(codec.encode(record))


def decode_record(kind: type[T], key: str, text: bytes | str) -> T:
    """Return the dataclass that :func:`encode_record` wrote to this key."""
    record = _load(key, text)
    try:
        return codec.decode(kind, record)
    except ValueError as exc:
        raise RecordError(f"the value of etcd key {key} is damaged: {exc}") from None


@lru_cache(8192)
def _find_cache(_kind: Any, _key: str) -> dict[bytes, Any]:
    """Return where a key's latest record is kept, by its text. Earlier ones would fill the memory."""
    return {}


def _readable(kind: Any, key: str, text: bytes) -> Any:
    if text in (cache := _find_cache(kind, key)):
        return cache[text]
    try:
        record = decode_record(kind, key, text)
    except RecordError as exc:
        log.warning("%s: it is left out", exc)
        record = None
    cache.clear()
    cache[text] = record
    return record


def decode_all(kind: type[T], prefix: str, kvs: Iterable[KV]) -> dict[str, T]:
    """Return the records below a prefix by the rest of their keys. A damaged one is logged and left out."""
    found = {kv.key.removeprefix(prefix): _readable(kind, kv.key, kv.value) for kv in kvs if kv.key.startswith(prefix)}
    return {name: record for name, record in found.items() if record is not None}


def _claims(key: str, record: dict[str, Any]) -> Claims:
    try:
        return codec.decode(Claims, record["claims"]) if "claims" in record else NO_CLAIMS
    except ValueError as exc:
        raise RecordError(f"field claims of etcd key {key} is damaged: {exc}") from None


def encode_unit(unit: Unit) -> str:
    return _dump(
        {"desired": unit.desired, "options": [list(o) for o in unit.options]}, claims=codec.encode(unit.claims)
    )


def decode_unit(key: str, name: str, text: bytes | str, revision: int = 0) -> Unit:
    record = _load(key, text)
    desired = _job(key, record, "desired", JOB_STATES)
    return Unit(name, _options(key, record), desired, revision, claims=_claims(key, record))


def encode_assignment(assignment: Assignment, epoch: int = 0) -> str:
    """``epoch`` tells those who read the history which leader wrote; nothing depends on it."""
    options = [list(o) for o in assignment.options]
    return _dump(
        {"desired": assignment.desired, "options": options, "revision": assignment.revision},
        done=assignment.done,
        failed=assignment.failed,
        epoch=epoch,
    )


def decode_assignment(key: str, name: str, text: bytes | str) -> Assignment:
    record = _load(key, text)
    desired = _job(key, record, "desired", (LOADED, LAUNCHED))
    revision = int(_number(key, record, "revision"))
    done = record.get("done") is True
    failed = done and (record.get("failed") is True or not revision)  # earlier records tell it by revision 0
    return Assignment(name, _options(key, record), desired, done, revision, failed)


def encode_target(target: Target, epoch: int = 0) -> str:
    """``epoch`` as for :func:`encode_assignment`."""
    return _dump(
        {"done": target.done, "machine": target.machine, "reason": target.reason},
        data=target.data,
        epoch=epoch,
        exited=target.exited,
        failed_on=target.failed.machines,
        failed_revision=target.failed.revision,
        failed_with=target.failed_with,
        exited_on=target.exited_on,
        given_up_on=target.given_up_on,
        leaves=target.leaves,
        moved=target.moved,
    )


def decode_target(key: str, text: bytes | str) -> Target:
    record = _load(key, text)
    failed = Failed(_list(key, record, "failed_on"), int(_number(key, record, "failed_revision")))
    target = _read_fields(Target, key, record, failed=failed)
    if target.exited.startswith("failed "):  # earlier records have both ends in one field
        return replace(target, exited="", failed_with=target.exited.removeprefix("failed "))
    return target


def _encode_volume(volume: Volume) -> str:
    """Return a volume's record, with its move in the keys that protocol 2 has, and the move's kind beside them.

    While site.yml upgrades a cluster, a fleetd of protocol 2 may lead. It must see that the units are stopped, and it
    drops the kind when it writes the record.
    """
    record, move = codec.encode(replace(volume, move=None, fails_drain=False)), volume.move
    if move is None:
        return _dump(record, for_drain=volume.fails_drain)
    return _dump(
        record,
        move_kind=move.kind,
        target=move.target,
        token=move.token,
        stopped=volume.is_stopped,
        origin=STANDBY if move.kind.uses_standby_copy else "",
        for_drain=move.kind is MoveKind.DRAIN,
    )


def _read_move(key: str, machine: str, record: dict[str, Any]) -> MoveState | None:
    """Return the move in a volume's record. Protocol 2 has stored no kind, which then follows from the other keys."""
    if not (target := _text(key, record, "target")):
        return None
    phase = MovePhase.STOPPED if record.get("stopped") is True else MovePhase.PREPARING
    if record.get("move_kind") in list(MoveKind):
        kind = MoveKind(record["move_kind"])
    elif _text(key, record, "origin"):
        kind = MoveKind.FAULT_FAILOVER if phase is MovePhase.STOPPED else MoveKind.FAILOVER
    elif target == machine:
        kind = MoveKind.POOL
    else:  # the other kinds with a last copy go on like these, once they have begun
        kind = MoveKind.DRAIN if record.get("for_drain") is True else MoveKind.REQUESTED
    return MoveState(kind, phase, target, _text(key, record, "token"))


def decode_volume(key: str, machine: str, name: str, text: bytes | str) -> Volume:
    """A damaged record still says by its key where the data are, which is what keeps units with them."""
    try:
        volume, record = decode_record(Volume, key, text), _load(key, text)
        move = _read_move(key, machine, record)
        fails_drain = move is None and record.get("for_drain") is True
        return replace(volume, machine=machine, name=name, move=move, fails_drain=fails_drain)
    except RecordError as exc:
        log.warning("%s: the volume counts as used", exc)
        return Volume(name, machine, used=True)


def encode_state(state: UnitState) -> str:
    return _dump_fields(state, ("active", "hash", "job", "load", "sub"), without=("name", "machine"))


def decode_state(key: str, machine: str, name: str, text: bytes | str) -> UnitState:
    record = _load(key, text)
    return _read_fields(UnitState, key, record, name=name, machine=machine, job=_job(key, record, "job", JOB_STATES))


def decode_places(key: str, text: bytes | str) -> dict[str, str]:
    """Names and addresses of machines by id, of the record of notices; one that cannot be read is written anew."""
    try:
        return {machine: str(place) for machine, place in _load(key, text)["machines"].items() if place}
    except (RecordError, KeyError, AttributeError):
        return {}


def decode_etcd_members(key: str, text: bytes | str) -> dict[str, bool]:
    """Return whether each member of etcd answers, by its URL, from the record of notices; {} if that is damaged."""
    try:
        return {url: answers is True for url, answers in _load(key, text)["etcd"].items()}
    except (RecordError, KeyError, AttributeError):
        return {}


def encode_machine(machine: Machine) -> str:
    return _dump_fields(machine, ("boot_id", "cpus", "id", "ip", "memory", "metadata", "nonce", "protocol", "version"))


def decode_machine(key: str, machine_id: str, text: bytes | str) -> Machine:
    return _read_fields(Machine, key, _load(key, text), id=machine_id)
