# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Running a few commands on another machine, by way of etcd: status, restart, usage, volumes, machine.

Machines reach each other through etcd anyway, with mutual TLS and nothing more to open. The client writes
``ask/<machine>/<id>`` under a short lease; the machine answers in ``answer/<machine>/<id>/<number>`` under the same
lease. When the client goes away, the lease ends, and with it request, answer, and whatever was still running for it.
etcd may apply a write twice, as one that is not answered in time goes to the next member: both ends ignore repeats.

A journal is asked for with the same :class:`Request`, and comes as a stream: see ``fleetd/streams``.
"""

from __future__ import annotations

import asyncio
import codecs
import json
import logging
import secrets
import sys
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Mapping
from contextlib import aclosing, suppress
from dataclasses import asdict, dataclass, replace
from typing import Any

from ... import etcd as e
from ...common import codec
from ...common.journal import build_journal_command
from ...common.layout import installed
from ...common.unit.name import UnitNameError, validate_unit_name
from ...common.unit.quadlet import restart_command, service_of
from ...messages.data_calls import ReadPromise, ReadSecrets, SaveRelease
from ...messages.database_calls import SetPassword
from ...messages.machine_calls import (
    Connect,
    FetchImages,
    IdentifyFirewall,
    InspectImages,
    ListPorts,
    ListResources,
    ListUnhealthyUnits,
    ProbeFirewall,
    ReportNetwork,
    decode_report,
    decode_request,
    encode_request,
)
from ...messages.machine_requests import MachineReport, MachineRequest
from ...runtime.child_process import end_child, start_child
from ...runtime.rate_limit import RateLimit
from ...runtime.tasks import cancel_and_wait
from ...store.files import Cipher, FileError, FileStore
from ...store.keys import Keys
from ...store.presence import Lease
from ..host import supervisor_client, usage
from ..host.systemd import SystemdError

log = logging.getLogger(__name__)
Batches = AsyncIterator[tuple[e.WatchEvent, ...]]

OUTPUTS = (
    *("short", "short-iso", "short-precise", "short-monotonic", "short-unix"),
    *("cat", "json", "verbose", "export", "with-unit"),
)
_STARTS = ("restart", "start")
LEASE_SECONDS = 15
CHUNK = 256 * 1024  # bytes of text in one answer; etcd takes requests of 1.5 MiB
FIRST_ANSWER_SECONDS = 10.0
#: Bytes of figures that a machine puts into etcd at once, and then a second: etcd keeps what was deleted for an hour.
USAGE_BURST, USAGE_RATE = 16 * 2**20, 16 * 1024


@dataclass(frozen=True)
class Request:
    """``what`` is status, journal, restart, start, or usage, volumes or machine, which name no unit.

    For machine, ``body`` is a :class:`~..common.machine_requests.MachineRequest` in JSON.

    ``lines`` and ``output`` are journalctl's; ``follow`` never ends. ``since`` and ``until`` limit a journal,
    in seconds since the epoch; 0: no limit.
    """

    what: str
    unit: str
    lines: int = 10
    output: str = "short"
    follow: bool = False
    since: int = 0
    until: int = 0
    body: str = ""


@dataclass(frozen=True)
class Answer:
    """A piece of text; the last piece has the exit status of what was run."""

    text: str
    code: int | None = None


#: Has the machine with an id run a request, and gives the pieces of its answer.
Execute = Callable[[str, Request], AsyncIterator[Answer]]


class RequestError(ValueError):
    """A request that no machine will take."""


def _outside_sandbox(seconds: int, *words: str, with_libraries: bool = False) -> list[str]:
    """Return the call that runs ``node`` as a unit of its own, as podman does not work in fleetd's sandbox.

    :param with_libraries: whether it runs on fleetd's Python; by itself it has only the standard library
    """
    python = (sys.executable, "-I") if with_libraries else ()
    # without the default dependencies it also starts during a shutdown, for the last copy of volumes
    properties = (f"--property={one}" for one in (f"RuntimeMaxSec={seconds}", "DefaultDependencies=no"))
    return ["systemd-run", "--quiet", "--collect", "--pipe", *properties, *python, installed().node, *words]


def machine_request(request: Request) -> MachineRequest:
    """Return the body of a request for ``machine``. Raises :class:`RequestError`."""
    try:
        return decode_request(json.loads(request.body))
    except ValueError as exc:
        raise RequestError(f"not a request for a machine: {exc}") from None


def _machine_input(request: Request, files: Mapping[str, str], number: str = "") -> bytes:
    """Return the input of ``node machine-request``. ``number`` is the id of a request that came through etcd."""
    return json.dumps({"request": json.loads(request.body), "files": files, "id": number}).encode()


def command(request: Request, service: str = "") -> list[str]:
    """The program to run; raises :class:`RequestError` for anything but the few allowed ones.

    ``service`` is what systemd calls the unit, "": the same.
    """
    if request.what == "usage":
        return ["systemctl", "show"]  # of what, the machine knows: see usage.py
    if request.what == "volumes":
        return _outside_sandbox(8, "unsaved-volumes")
    if request.what == "machine":
        wanted = machine_request(request)
        with_libraries = any(isinstance(call, (SaveRelease, ReadSecrets)) for call in wanted.calls)
        return _outside_sandbox(wanted.seconds, "machine-request", with_libraries=with_libraries)
    try:
        validate_unit_name(request.unit)
    except UnitNameError as exc:
        raise RequestError(str(exc)) from None
    if request.what == "status":
        return ["systemctl", "status", "--full", "--no-pager", "--", service or request.unit]
    if request.what == "restart":
        return restart_command(request.unit, service or request.unit)
    if request.what == "start":  # it joins a run that has begun, and ends with it
        return ["systemctl", "start", "--", service or request.unit]
    if request.what != "journal":
        raise RequestError(f"a machine cannot be asked for {request.what!r}; allowed are status, journal and restart")
    return _build_journal_command(request, service)


def _build_journal_command(request: Request, service: str) -> list[str]:
    if request.output not in OUTPUTS:
        raise RequestError(f"journal output {request.output!r} is unknown; allowed are {', '.join(OUTPUTS)}")
    if not 0 <= request.lines <= 100_000:
        raise RequestError(f"the number of journal lines is {request.lines}; allowed are 0 to 100000")
    which = f"--unit={service or request.unit}"
    return build_journal_command(which, request.lines, request.output, request.since, request.until, request.follow)


def read_request(record: Mapping[str, Any]) -> tuple[Request, int]:
    """A request and its lease out of what etcd holds."""
    try:
        request = Request(str(record["what"]), str(record["unit"]), body=str(record.get("body", "")))
        if request.what == "journal":
            raise ValueError("journals do not pass through etcd")
        return request, int(record["lease"])
    except (KeyError, TypeError, ValueError) as exc:
        raise RequestError(f"not a request: {exc!r}") from None


async def _answer_in_fleetd(request: MachineRequest) -> MachineReport | None:
    """Return the report on a call that needs no new process; None for a request to ``node machine-request``."""
    match request.calls:
        case [ReportNetwork()]:
            return MachineReport().with_result(ReportNetwork, await supervisor_client.report())
        case [Connect() | ListPorts() | IdentifyFirewall()]:
            return await supervisor_client.pass_on(request)
        case (
            [InspectImages()]
            | [FetchImages(), InspectImages()]
            | [ListResources()]
            | [ListResources(), ProbeFirewall()]
        ):  # a deployment asks these of each machine, whose supervisor mostly knows the answer
            return await supervisor_client.try_passing_on(request)
        case [ListUnhealthyUnits()]:
            if health := await supervisor_client.read_health():
                return MachineReport().with_result(ListUnhealthyUnits, health.unhealthy)
            return MachineReport(errors=(supervisor_client.SILENT,))
    return None


class Executor:
    """Runs what this machine is asked to."""

    def __init__(
        self, client: e.Etcd, keys: Keys, machine_id: str, services: Callable[[], Mapping[str, str]] = dict
    ) -> None:
        """``services`` gives what systemd calls the units that are here."""
        self._services = services
        self.before_restart: Callable[[str], Awaitable[str]] | None = None
        """Returns why the unit with this name must not be restarted, or ""."""
        self.after_restart: Callable[[str], Awaitable[None]] | None = None
        """Brings the state of the unit with this name up to date in etcd."""
        self.mask: Callable[[str, str], Awaitable[str]] = lambda _name, text: asyncio.sleep(0, text)
        """Returns a text about the unit with this name without the secrets of its application."""
        self.read_promise: Callable[[str], float] | None = None
        """Answers :class:`ReadPromise` for an application."""
        self.faults: Mapping[str, str] = {}
        self.etcd = client
        self.keys = keys
        self.machine_id = machine_id
        self.prefix = keys.request(machine_id)
        self._taken: dict[str, asyncio.Task[None]] = {}
        """By their keys, the requests that etcd has, answered or not."""
        self._usage_limit = RateLimit(USAGE_BURST, USAGE_RATE)

    async def run(self) -> None:
        """Serve for ever; a broken watch drops nothing but requests whose client will not wait any longer."""
        delay = 0.2
        while True:
            try:
                listing = await self.etcd.prefix(self.prefix)
                for key in self._taken.keys() - {kv.key for kv in listing.kvs}:
                    self._taken.pop(key).cancel()
                for kv in listing.kvs:
                    self._take(kv)
                delay = 0.2
                async for batch in self.etcd.watch(self.prefix, listing.revision + 1):
                    for change in batch:
                        if change.kv is not None:
                            self._take(change.kv)
                        elif task := self._taken.pop(change.key, None):
                            task.cancel()
            except e.EtcdError as exc:
                log.debug("cannot watch for requests: %s", exc)
                delay = await e.backoff(delay)

    def _take(self, kv: e.KV) -> None:
        if kv.key not in self._taken:
            self._taken[kv.key] = asyncio.create_task(self._serve(kv))

    async def _serve(self, kv: e.KV) -> None:
        number = kv.key.removeprefix(self.prefix)
        try:
            request, lease = read_request(json.loads(kv.value))
        except ValueError as exc:  # RequestError is one
            log.warning("request %s: %s", number, exc)
            return
        count = 0
        try:
            if request.what in _STARTS:
                # May take long: an empty piece tells at once that the machine is there.
                await self._put(number, count, Answer(""), lease)
                count = 1
            async with aclosing(self._answers(request, number)) as answers:
                async for answer in answers:
                    if request.what == "usage":
                        await asyncio.sleep(self._usage_limit.wait(time.monotonic()))
                        self._usage_limit.take(len(answer.text), time.monotonic())
                    await self._put(number, count, answer, lease)
                    count += 1
        except e.EtcdError as error:
            if error.code == e.NOT_FOUND:  # the lease has ended: the client has gone
                return
            log.warning("request %s (%s) cannot be answered: %s", number, request.what, error)
            with suppress(e.EtcdError):  # the client that gets no last piece reports that
                await self._put(number, count, Answer(f"\nits answer did not pass through etcd: {error}\n", 1), lease)

    def _answers(self, request: Request, number: str) -> AsyncGenerator[Answer, None]:
        if request.what == "usage":
            return self._usage()
        if request.what == "machine":
            return self._machine(request, number)
        return self._of_unit(request)

    async def _of_unit(self, request: Request) -> AsyncGenerator[Answer, None]:
        if request.what in _STARTS and self.before_restart and (why := await self.before_restart(request.unit)):
            yield Answer(f"{why}\n", 1)
            return
        service = self._services().get(request.unit) or service_of(request.unit)  # parts are not among them
        async with aclosing(run(request, service)) as answers:
            if request.what == "status":  # it quotes health checks and the log, and a secret may span two pieces
                pieces = [answer async for answer in answers]
                text = await self.mask(request.unit, "".join(piece.text for piece in pieces))
                for start in range(0, len(text), CHUNK // 4):  # a character has up to four bytes
                    yield Answer(text[start : start + CHUNK // 4])
                yield Answer("", pieces[-1].code)
                return
            async for answer in answers:
                is_restarted = request.what == "restart" and answer.code == 0
                yield await self._confirm_restart(request.unit, answer) if is_restarted else answer

    async def _confirm_restart(self, unit: str, last: Answer) -> Answer:
        """Return the last answer once the unit's state is of the new start, as the client goes on to judge that."""
        try:
            if self.after_restart:
                await self.after_restart(unit)
        except (e.EtcdError, SystemdError) as error:
            return Answer(
                f"{unit} was restarted, but its state is not known ({error}): see fleetctl status {unit}\n", 1
            )
        return last

    def _obstacle(self, wanted: MachineRequest) -> str:
        """Return the fault for which a request would hang or fail. A deployment leaves such a machine out."""
        kinds = (kind for call in wanted.calls for kind in call.blocking_faults)
        return next(filter(None, map(self.faults.get, kinds)), "")

    async def _answer_itself(self, wanted: MachineRequest) -> MachineReport | None:
        match wanted.calls:
            case [ReadPromise(application)] if self.read_promise:
                return MachineReport().with_result(ReadPromise, self.read_promise(application))
        return await _answer_in_fleetd(wanted)

    async def _machine(self, request: Request, number: str) -> AsyncGenerator[Answer, None]:
        """Run ``node machine-request``. Its input is the request, and the decrypted files that it names."""
        try:
            wanted = machine_request(request)
            if fault := self._obstacle(wanted):
                yield Answer(f"it {fault}\n", 1)
                return
            own = asyncio.create_task(self._answer_itself(wanted))
            try:
                if not (await asyncio.wait([own], timeout=FIRST_ANSWER_SECONDS / 20))[0] or not own.result():
                    yield Answer("")  # it may take long, so this tells that the machine is there
                report = await own
            finally:
                own.cancel()
            if report:
                yield Answer(json.dumps(codec.encode(report)), 0)
                return
            names = {name for call in wanted.calls for name in call.files}
            with_secrets = all(isinstance(call, SetPassword) for call in wanted.calls)
            files = await FileStore(self.etcd, self.keys, Cipher()).read(names, with_secrets)
        except (RequestError, FileError) as exc:
            yield Answer(f"{exc}\n", 2)
            return
        texts = {file.name: file.content.decode("utf-8", "replace") for file in files}
        async with aclosing(run(request, data=_machine_input(request, texts, number))) as answers:
            async for answer in answers:
                yield answer

    async def _usage(self) -> AsyncGenerator[Answer, None]:
        try:
            yield Answer(await usage.read({service: unit for unit, service in sorted(self._services().items())}), 0)
        except OSError as exc:
            yield Answer(f"{exc}\n", 2)

    async def _put(self, number: str, count: int, answer: Answer, lease: int) -> None:
        """Write a piece of an answer."""
        key, record = self.keys.answer(self.machine_id, number), json.dumps(asdict(answer), ensure_ascii=False)
        await self.etcd.txn([], [e.op_put(f"{key}{count:08d}", record, lease)])


async def run(request: Request, service: str = "", data: bytes = b"") -> AsyncGenerator[Answer, None]:
    """Run the program on this machine with ``data`` as its input, and give its output in pieces.

    With ``data`` the output is a report, and the error stream is part of the answer only if the program fails.
    """
    try:
        words = command(request, service)
        process = await start_child(words, has_input=bool(data), merges_errors=not data)
    except (RequestError, OSError) as exc:
        yield Answer(f"{exc}\n", 2)
        return
    assert process.stdout is not None
    if process.stdin is not None:
        process.stdin.write(data)
        process.stdin.close()
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    errors = asyncio.create_task(process.stderr.read()) if process.stderr else None
    try:
        while data := await process.stdout.read(CHUNK):
            yield Answer(decoder.decode(data))
        said, code = await errors if errors else b"", await process.wait()
        yield Answer(decoder.decode(said[-CHUNK:] if code else b"", final=True), code)
    finally:
        await end_child(process)


async def execute(client: e.Etcd, keys: Keys, machine_id: str, request: Request) -> AsyncIterator[Answer]:
    """Have a machine run it; the pieces of its answer, the last with an exit status.

    Raises :class:`RequestError` for a request that makes no sense and :class:`~.etcd.EtcdError` when etcd or the
    machine does not answer.
    """
    command(request)
    number = secrets.token_hex(8)
    # Machines cannot share a lease: etcd lets a user add a key to it only if that user may write all its other keys.
    lease = await Lease.grant(client, LEASE_SECONDS)
    keeper = asyncio.create_task(lease.keep())
    try:
        record = json.dumps({**asdict(request), "lease": str(lease.id)}, sort_keys=True)
        # The watch comes first: etcd serves one that begins in the past only every 100 ms.
        async with aclosing(client.watch(keys.answer(machine_id, number), 0)) as batches:
            await _await_batch(batches, "etcd")
            await client.txn([], [e.op_put(keys.request(machine_id, number), record, lease.id)])
            async for answer in _read_answers(batches, machine_id):
                yield answer
                if answer.code is not None:
                    break
    finally:
        await cancel_and_wait(keeper)
        # the lease expires by itself
        with suppress(e.EtcdError):
            await client.lease_revoke(lease.id)


async def ask_machine(run_there: Execute, machine_id: str, wanted: MachineRequest) -> MachineReport:
    """Return a machine's report, without its id and name; that of one which does not answer says why."""
    request = Request("machine", "", body=json.dumps(encode_request(replace(wanted, machines=()))))
    try:
        async with asyncio.timeout(wanted.seconds + 5):
            answers = [answer async for answer in run_there(machine_id, request)]
        text = "".join(answer.text for answer in answers)
        if answers[-1].code:
            return MachineReport(unreachable=text.strip()[-300:] or f"it did not answer in {wanted.seconds} s")
        return decode_report(json.loads(text))
    except (e.EtcdError, TimeoutError, ValueError) as error:
        return MachineReport(unreachable=str(error) or "it did not answer")


async def ask_this_machine(wanted: MachineRequest) -> MachineReport:
    """Return this machine's report on a request that names no files. It needs no etcd."""

    def run_here(_machine_id: str, request: Request) -> AsyncIterator[Answer]:
        return run(request, data=_machine_input(request, {}))

    return await ask_machine(run_here, "", wanted)


async def _await_batch(batches: Batches, sender: str) -> tuple[e.WatchEvent, ...]:
    try:
        async with asyncio.timeout(FIRST_ANSWER_SECONDS):
            return await anext(batches)
    except TimeoutError:
        raise e.Unreachable(f"{sender} did not answer in {FIRST_ANSWER_SECONDS:.0f} s") from None


async def _read_answers(batches: Batches, machine_id: str) -> AsyncIterator[Answer]:
    seen = set[tuple[str, bytes]]()
    while True:
        batch = await (anext(batches) if seen else _await_batch(batches, f"machine {machine_id}"))
        for change in batch:
            # with the value, as a fleetd that has been restarted numbers its pieces anew
            if change.kv is None or (change.key, change.kv.value) in seen:
                continue
            seen.add((change.key, change.kv.value))
            record = json.loads(change.kv.value)
            yield Answer(str(record.get("text", "")), record.get("code"))
