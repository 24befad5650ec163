# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""journal: of one unit, or of all replicas of a template as one, in order of time.

Machines give the time of each line in seconds since the epoch (short-unix): that orders lines of machines in several
time zones, and tells which ones were there before a unit moved, or a connection broke. It is shown as journalctl does,
by the clock of who reads.
"""

from __future__ import annotations

import queue
import re
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from ...client.api import ASK_TIMEOUT, Answer, Stream
from ...client.flags import Options
from ...client.session import Session, err, mangle
from ...client.ssh import as_root
from ...client.wait import Events
from ...common.journal import build_journal_command
from ...common.unit.events import SETTLE, taken
from ...common.unit.name import is_instance, is_part, is_template, prefix_of, template_of
from ...common.unit.quadlet import service_of
from ...common.unit.records import Unit
from ...messages.errors import CtlError, UsageError
from .remote import (
    JOURNAL_GROUPS,
    RemoteCommand,
    each_machine,
    find,
    machines_of,
    machines_with_part,
    only_one,
    places,
    split_place,
)
from .times import parse_time
from .watch import LOOK, RETRY, still_gone

HOLD = 0.4  # seconds for which a line waits for older ones of other machines
LINGER = 2.0  # seconds in which a machine tells the last words of a unit that has left it
AFTER_MOVE = 200  # lines to ask for where a unit has come to: those that are older than its move are left out
ALL_LINES = 100_000  # the most that fleetd gives
QUICK = 1.0  # seconds in which a journal that ends has not been followed
MOST_ENDS = 5  # such ends in a row before it is given up
_STAMPED = re.compile(r"(\d+\.\d+) (.*)", re.DOTALL)


class Source(NamedTuple):
    """The journal of a unit on a machine."""

    unit: str
    machine: str


class Choice(NamedTuple):
    """Whose journals are wanted: ``name`` is a unit, or a template for all replicas; ``machine`` one, or ""."""

    name: str
    machine: str = ""

    @property
    def replicas(self) -> bool:
        return is_template(self.name)

    def has(self, unit: str) -> bool:
        return is_instance(unit) and template_of(unit) == self.name if self.replicas else unit == self.name


def choose(session: Session, argument: str) -> Choice:
    """An argument that names no instance stands for all of them, also for those that come later."""
    first, *others = find(session, argument)
    name, place = split_place(argument)
    if is_instance(first.name) and (others or not is_instance(mangle(name))):
        return Choice(template_of(first.name))
    machines = places(session, first, place).machines
    return Choice(first.name, machines[0].id if place else "")


def sources(session: Session, choice: Choice) -> set[Source]:
    """Where the units are now: where they are to be, and where a machine still tells of them."""
    if is_part(choice.name):
        return {
            Source(choice.name, one) for one in machines_with_part(session, choice.name) if choice.machine in ("", one)
        }
    units = {
        unit.name: unit for unit in session.client.units(namePrefix=prefix_of(choice.name)) if choice.has(unit.name)
    }
    found = {Source(state.name, state.machine_id) for state in session.client.states_named(units.keys())}
    found |= {Source(unit.name, unit.machine_id) for unit in units.values() if unit.machine_id}
    return {source for source in found if choice.machine in ("", source.machine)}


# -- lines in order ------------------------------------------------------------


class Line(NamedTuple):
    """Sorted by ``stamp``, then as it came. ``due``: when it has waited long enough for others."""

    stamp: float
    number: int
    due: float
    text: str


class Merger:
    """Puts lines of several journals in order of their time. ``hold`` is for how long each waits for older ones."""

    def __init__(self, hold: float) -> None:
        self._hold = hold
        self._waiting: list[Line] = []
        self._count = 0
        self.newest: dict[str, float] = {}
        """Time of the last line of each unit."""
        self._last: dict[Source, float] = {}

    def add(self, source: Source, text: str, label: str, now: float, after: float = 0.0) -> None:
        """A line as it came. One that is not younger than ``after`` was shown before."""
        match = _STAMPED.fullmatch(text)
        stamp = float(match[1]) if match else self._last.get(source, 0.0)  # more of the line before
        self._last[source] = stamp
        if stamp and stamp <= after:
            return
        self.newest[source.unit] = max(stamp, self.newest.get(source.unit, 0.0))
        if match:
            text = f"{time.strftime('%b %d %H:%M:%S', time.localtime(stamp))} {match[2]}"
        self._count += 1
        self._waiting.append(Line(stamp, self._count, now + self._hold, f"{label}{text}\n"))

    def pause(self, now: float) -> float | None:
        """Seconds until there is something to show; None when nothing waits."""
        return max(min(line.due for line in self._waiting) - now, 0) if self._waiting else None

    def ready(self, now: float) -> str:
        """What has waited long enough, and all that is older."""
        due = [line for line in self._waiting if line.due <= now]
        if not due:
            return ""
        last = max(due)
        shown = sorted(line for line in self._waiting if line <= last)
        self._waiting = [line for line in self._waiting if line > last]
        return "".join(line.text for line in shown)


# -- the command ---------------------------------------------------------------


def journal(session: Session, arguments: list[str]) -> int:
    if len(arguments) != 1:
        raise CtlError("One unit file must be provided.")
    _complete_options(session.options)
    choice = choose(session, arguments[0])
    follow = session.options.on("follow")
    if follow and not session.options.on("ssh"):
        return _Follower(session, choice).run()
    if choice.replicas and not session.options.on("ssh"):
        return _all_at_once(session, choice)
    placed = machines_of(session, arguments[0])
    if follow:
        only_one(session, placed, "follow")
    return each_machine(session, placed, _command(session, placed.unit))


def _complete_options(options: Options) -> None:
    """Give --lines its value, and --since and --until theirs in seconds since the epoch: machines have other zones."""
    if "tail" in options.given:
        options.put("lines", options.number("tail"))
    for flag in filter(options.text, ("since", "until")):
        options.put(flag, parse_time(f"--{flag}", options.text(flag), datetime.now()))
        if "lines" not in options.given:
            options.put("lines", ALL_LINES)
    if options.on("until") and options.on("follow"):
        raise UsageError("--until and --follow cannot be used together")
    if options.on("since") and options.on("until") and options.number("since") > options.number("until"):
        raise UsageError("--since is later than --until")


def _period(session: Session) -> dict[str, str]:
    """``since`` and ``until`` in seconds since the epoch, as far as they are given."""
    return {flag: session.options.text(flag) for flag in ("since", "until") if session.options.on(flag)}


def _command(session: Session, unit: Unit) -> RemoteCommand:
    options, period = session.options, _period(session)
    query = {"lines": str(options.number("lines")), "output": options.text("output"), **period}
    match = f"--unit={service_of(unit.name, unit.options)}"
    since, until = (int(period.get(flag, 0)) for flag in ("since", "until"))
    words = build_journal_command(match, options.number("lines"), query["output"], since, until, options.on("follow"))
    words = as_root(words, unless_in=() if options.on("sudo") else JOURNAL_GROUPS)
    return RemoteCommand("journal", words, max(session.client.timeout, ASK_TIMEOUT), query)


def _output(session: Session) -> str:
    """Return the output that is wanted, with times that can be compared if it has any."""
    output = session.options.text("output")
    return "short-unix" if output == "short" else output


def _label(session: Session, choice: Choice, source: Source) -> str:
    if choice.replicas:
        return f"{source.unit.removesuffix('.service')}: "
    return f"{source.unit}@{session.short_name(source.machine)}: "


def _said(session: Session, source: Source) -> Answer:
    """What its machine says."""
    ask, seconds = session.client.ask, max(session.client.timeout, ASK_TIMEOUT)
    query = {"lines": session.options.text("lines"), **_period(session)}
    return ask("journal", *source, seconds, output=_output(session), **query)


def _all_at_once(session: Session, choice: Choice) -> int:
    """A machine that does not answer keeps nobody from the journals of the others."""
    merger, result = Merger(0), 0
    for source in sorted(sources(session, choice)):
        label = _label(session, choice, source)
        try:
            answer = _said(session, source)
        except CtlError as exc:
            err(f"{label}{exc}")
            result = 1
            continue
        for line in answer.text.splitlines():
            merger.add(source, line, label, 0)
        result = answer.code or result
    sys.stdout.write(merger.ready(0))
    return result


class _Event(NamedTuple):
    """What a thread has for the main one: a ``line`` of a source, its ``end``, or that it is time to ``look``."""

    kind: str
    source: Source = Source("", "")
    text: str = ""


def _later(seconds: float, act: Callable[[], None]) -> None:
    timer = threading.Timer(seconds, act)
    timer.daemon = True
    timer.start()


class _Follower:
    """Shows the journals until Ctrl-C, wherever the units go. A thread reads each, and one the stream of events."""

    def __init__(self, session: Session, choice: Choice) -> None:
        self._session = session
        self._client = session.client  # of other threads, too; the main one opens another when its tunnel has ended
        self._choice = choice
        self._begun = time.time()
        self._events: queue.SimpleQueue[_Event] = queue.SimpleQueue()
        self._streams: dict[Source, Stream | None] = {}
        self._after: dict[Source, float] = {}
        self._gone_since: float | None = None
        self._said = ""
        self._started: dict[Source, float] = {}
        self._heard = False
        self._ends = 0
        self._labelled = choice.replicas
        self._merger = Merger(0)

    def run(self) -> int:
        first = sources(self._session, self._choice)
        if self._labelled or len(first) > 1:
            self._labelled, self._merger = True, Merger(HOLD)
        for source in sorted(first):
            self._start(source, self._session.options.number("lines"))
        threading.Thread(target=self._listen, daemon=True).start()
        while True:
            with suppress(queue.Empty):  # lines have waited long enough
                self._take(taken(self._events, self._merger.pause(time.monotonic())))
            sys.stdout.write(self._merger.ready(time.monotonic()))
            sys.stdout.flush()

    def _take(self, event: _Event) -> None:
        source = event.source
        if event.kind == "line":
            label = _label(self._session, self._choice, source) if self._labelled else ""
            self._merger.add(source, event.text, label, time.monotonic(), self._after.get(source, 0.0))
        elif event.kind == "look":
            self._look()
        elif source in self._streams:  # else it was ended, as the unit has left
            del self._streams[source]
            self._count_end(event)
            if event.text not in ("", self._said):
                err(f"{event.text} (trying again)")
            self._said = event.text
            self._look_later()

    def _count_end(self, event: _Event) -> None:
        """Raise the error when no journal is left and none was ever heard, or they end at once again and again."""
        quick = time.monotonic() - self._started.get(event.source, 0.0) < QUICK
        self._ends = self._ends + 1 if quick else 0
        if not self._streams and ((event.text and not self._heard) or self._ends > MOST_ENDS):
            raise CtlError(event.text or f"the journal of {event.source.unit} keeps disconnecting")

    # main thread: where the units are

    def _look_later(self) -> None:
        _later(RETRY, lambda: self._events.put(_Event("look")))

    def _look(self) -> None:
        try:
            self._client = self._session.client
            now = sources(self._session, self._choice)
        except CtlError as exc:
            self._gone_since = still_gone(self._session, exc, self._gone_since)
            self._look_later()
            return
        self._gone_since = None
        for source in self._streams.keys() - now:
            stream = self._streams.pop(source)
            if stream is not None:
                _later(LINGER, stream.stop)
        for source in sorted(now - self._streams.keys()):
            self._after[source] = self._merger.newest.get(source.unit) or self._begun
            self._start(source, max(self._session.options.number("lines"), AFTER_MOVE))

    def _start(self, source: Source, lines: int) -> None:
        self._streams[source] = None
        self._started[source] = time.monotonic()
        threading.Thread(target=self._read, args=(source, lines), daemon=True).start()

    # other threads

    def _listen(self) -> None:
        """Have the main thread look when one of the units may have got another place."""
        while True:
            events = Events(self._client)
            self._events.put(_Event("look"))  # for what happened before the stream began
            while events.open:
                if events.expect(lambda _kind, name: self._choice.has(name), LOOK, SETTLE):
                    self._events.put(_Event("look"))
            events.close()
            time.sleep(RETRY)

    def _read(self, source: Source, lines: int) -> None:
        try:
            query = {"lines": str(lines), **_period(self._session)}
            stream = self._client.follow(*source, output=_output(self._session), **query)
        except CtlError as exc:
            self._events.put(_Event("end", source, str(exc)))
            return
        if source not in self._streams:  # the unit has left before it was heard
            stream.close()
            return
        self._streams[source], self._heard = stream, True
        for line in stream.lines():
            self._events.put(_Event("line", source, line.decode("utf-8", "replace")))
        stream.close()
        self._events.put(_Event("end", source))
