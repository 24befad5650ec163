# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No commit that the verdict has promised is lost, in generated histories; under a broken rule some are.

All decisions are those of ``fleetd/data/log_rule.py``, and a failover adds the log by ``postgres_wal.add_log``, to
segments of 1 kB. Writes to etcd and calls to machines take any time, get lost, and outlive their leader. The fence of
a machine that was taken for dead comes only if the rule waits for it.
"""

import itertools
import random
import shutil
import struct
from dataclasses import dataclass, field, replace

import pytest
from support.seed import HISTORIES, SEED

from flotilla.fleetd.data import log_rule as rule
from flotilla.fleetd.data.log_rule import Step
from flotilla.messages.commit_logs import CommitLog, LogPhase
from flotilla.messages.errors import CtlError
from flotilla.messages.volumes import MoveKind, StoredSnapshot
from flotilla.node.databases import postgres_wal

SEGMENT, PAGE, SLOT, SYSTEM = 1024, 512, 64, 7
PER_SEGMENT = SEGMENT // SLOT - 1  # the first slot is the header


class LostCommitError(AssertionError):
    """Its text is the history."""


class RefusedError(Exception):
    """A write or a call has failed, or was not answered."""


@dataclass
class Database:
    """``awaited`` is the number in its file of settings, and ``heeded`` the one that its checkpointer has read."""

    wal: list[int]
    awaited: int = 0
    heeded: int = 0
    stream: int = 0
    acknowledged: int = 0
    is_running: bool = True
    was_replaced: bool = False


@dataclass
class Log:
    """The commits from ``start`` on, which is the beginning of a segment."""

    database: Database
    start: int
    commits: list[int] = field(default_factory=list)
    is_running: bool = True
    lost_segment: int | None = None


def write_segments(folder, first, commits, is_received):
    """Write commits as segments. A server's own have other bytes after their end, as they were used before."""
    folder.mkdir(parents=True)
    for index in range(len(commits) // PER_SEGMENT + 1):
        own = commits[index * PER_SEGMENT : (index + 1) * PER_SEGMENT]
        content = struct.pack("=24xQII", SYSTEM, SEGMENT, PAGE).ljust(SLOT, b"\0")
        content += b"".join(b"commit %57d" % commit for commit in own)
        content = content.ljust(-(-len(content) // PAGE) * PAGE, b"\0").ljust(SEGMENT, b"\0" if is_received else b"x")
        suffix = ".partial" if is_received and len(own) < PER_SEGMENT else ""
        (folder / f"{1:08X}{0:08X}{first + index:08X}{suffix}").write_bytes(content)


def recover(data):
    """Return the commits that a server would find: it takes the first gap for the end."""
    commits = []
    for number in range(10_000):
        file = data / f"pg_wal/{1:08X}{0:08X}{number:08X}"
        content = file.read_bytes() if file.exists() else b""
        for offset in range(SLOT, SEGMENT, SLOT):
            if not content.startswith(b"commit", offset):
                return commits
            commits.append(int(content[offset + 6 : offset + SLOT]))
    return commits


class History:
    def __init__(self, seed, folder):
        self.dice, self.folder, self.events, self.ids = random.Random(seed), folder, [seed], itertools.count(1)
        self.log, self.copy, self.holder, self.generation, self.move = CommitLog(), None, "a", 1, None
        self.log_revision = self.volume_revision = self.term = self.lossless_failovers = 0
        self.present, self.paused, self.has_quorum = set("abc"), set(), True
        self.databases, self.logs, self.snapshots = {"a": Database([])}, {}, {}
        self.promised = 0
        """How many of the holder's commits the verdict has spoken for."""
        self.jobs, self.in_flight = {}, []

    def fail(self, text):
        raise LostCommitError("\n".join([*self.events[:1], *self.events[-60:], text]))

    @property
    def situation(self):
        is_usable = self.copy and (self.copy.source, self.copy.generations) == (self.holder, {"v": self.generation})
        copy = self.copy if is_usable else None
        return rule.Situation(self.holder, {"v": self.generation}, copy, set(self.present), self.move)

    # What machines do. Each returns False while it is not done.

    def start_stream(self, log):
        database = self.databases.get(log.source)
        if not database or not database.is_running or (log.machine, log.number) in self.logs:
            raise RefusedError
        database.stream = log.number
        self.logs[log.machine, log.number] = Log(database, len(database.wal) // PER_SEGMENT * PER_SEGMENT)

    def require(self, log):
        if not (database := self.databases.get(log.source)) or database.stream != log.number:
            raise RefusedError
        database.awaited = log.number

    def confirm(self, log):
        database, received = self.databases.get(log.source), self.logs[log.machine, log.number]
        if not database or database.stream != log.number:
            raise RefusedError
        return database.heeded == log.number and received.start + len(received.commits) >= database.acknowledged

    def release(self, log):
        if database := self.databases.get(log.source):
            database.stream = 0 if database.stream <= log.number else database.stream
            database.awaited = 0 if database.awaited <= log.number else database.awaited

    def take_snapshot(self, content):
        if not (database := self.databases.get(content.source)):
            raise RefusedError
        self.snapshots[content.name] = list(database.wal)

    def stop_receivers(self, standby):
        for (machine, _number), log in self.logs.items():
            log.is_running &= machine != standby

    def resume(self, machine, database):
        """Without etcd both ends of a broken stream connect again, unless the receiver was stopped."""
        for (receiver, number), log in self.logs.items():
            is_awaited = log.database is database and number == database.awaited
            if is_awaited and self.may_resume(log) and not {machine, receiver} & self.paused:
                database.stream, log.is_running = number, True

    def may_resume(self, log):
        return log.is_running

    def promote(self, copy, is_required, result):
        self.stop_receivers(copy.machine)
        shutil.rmtree(self.folder, ignore_errors=True)
        write_segments((data := self.folder / "data") / "pg_wal", 0, self.snapshots[copy.name], is_received=False)
        (data / "global").mkdir()
        (data / "global/pg_control").write_bytes(struct.pack("=Q32xQ", SYSTEM, 0))
        if log := self.logs.get((copy.machine, copy.log)):
            write_segments(self.folder / "log", log.start // PER_SEGMENT, log.commits, is_received=True)
            if log.lost_segment is not None:
                sorted((self.folder / "log").iterdir())[log.lost_segment].unlink()
            try:
                postgres_wal.add_log(self.folder / "log", log.start // PER_SEGMENT * SEGMENT, data)
            except CtlError:
                if is_required:
                    raise RefusedError from None
                self.promised = 0  # a failover says that it has lost something
        result[:] = recover(data)
        if len(result) < len(self.snapshots[copy.name]):
            self.fail("the log has destroyed what the snapshot had")

    # What the leader does. Each yields a machine, or "" for etcd, and what is to happen there.

    def write(self, **changes):
        known = self.term if "copy" in changes else (self.log_revision, self.volume_revision)

        def apply():
            if known != (self.term if "copy" in changes else (self.log_revision, self.volume_revision)):
                raise RefusedError
            self.events.append(f"etcd: {changes}")
            vars(self).update(changes)
            self.log_revision += "log" in changes
            self.volume_revision += bool(changes.keys() & {"holder", "move", "generation"})

        return "", apply

    def write_log(self, known, **changes):
        if self.log != known or self.situation.is_frozen:
            raise RefusedError
        return self.write(log=replace(known, **changes))

    def keep_log(self):
        log, situation = self.log, self.situation
        database = self.databases.get(log.source)
        is_broken = log.is_open and log.source not in self.paused and (not database or database.stream != log.number)
        match rule.choose_step(log, situation, "broken" if is_broken else ""):
            case Step.BEGIN if situation.has_ready_standby:
                new = CommitLog(
                    log.number + 1, LogPhase.STARTING, self.holder, self.copy.machine, situation.generations
                )
                yield self.write(log=new)
                yield new.source, lambda: self.start_stream(new)
                yield self.write_log(new, phase=LogPhase.RECEIVING)
            case Step.SYNCHRONIZE:
                yield log.source, lambda: self.require(log)
                yield log.source, lambda: self.confirm(log)
                yield self.write_log(log, phase=LogPhase.SYNCHRONOUS)
            case Step.END:
                yield self.write_log(log, phase=LogPhase.ENDED)
            case Step.RELEASE:
                yield log.source, lambda: self.release(log)
                yield self.write_log(log, phase=LogPhase.RELEASED)
            case Step.ABANDON:
                yield self.write_log(log, phase=LogPhase.RELEASED)

    def send_snapshot(self, target, is_final=False):
        if self.log.is_open and self.log.machine != target:
            yield self.write(log=replace(self.log, phase=LogPhase.ENDED))
        content = StoredSnapshot("shop", target, str(next(self.ids)), 0, self.holder, {"v": self.generation})
        content = replace(content, log=0 if is_final else rule.name_log(self.log, content, target))
        yield self.holder, lambda: self.take_snapshot(content)
        yield target, lambda: None
        yield self.write(copy=content)

    def change_holder(self, machine, wal, is_lossless=False):
        """Yield the write after which a machine has the volumes with this content."""
        _etcd, write = self.write(holder=machine, generation=self.generation + 1, move=None)

        def apply():
            old = self.databases[self.holder]
            write()
            old.was_replaced = True
            if (needed := old.acknowledged if is_lossless else self.promised) and wal[:needed] != old.wal[:needed]:
                self.fail(f"{needed} commits were promised, and the new holder has {len(wal)}")
            self.lossless_failovers += is_lossless
            self.databases[machine], self.promised = Database(list(wal), acknowledged=len(wal)), 0

        return "", apply

    def keep_data(self):
        copy, others = self.situation.copy, sorted(self.present - {self.holder})
        database = self.databases[self.holder]
        if self.move is MoveKind.FAILOVER and self.holder not in self.present:
            is_lossless, wal = rule.is_lossless(self.log, self.situation), []
            yield copy.machine, lambda: self.promote(copy, is_lossless, wal)
            if self.holder not in self.present:
                if not rule.list_cut_off({"v": ["db"]}, ["v"] * is_lossless):
                    database.is_running, database.stream = False, 0  # the fence
                yield self.change_holder(copy.machine, wal, is_lossless and rule.is_lossless(self.log, self.situation))
        elif self.move:  # it has failed, or its machine is back
            yield self.write(move=None)
        elif self.holder not in self.present:
            if copy and copy.machine in self.present:
                yield self.write(move=MoveKind.FAILOVER)
        elif others and (choice := self.dice.random()) < 0.5:
            yield from self.send_snapshot(copy.machine if copy and copy.machine in others else others[0])
        elif others and choice < 0.53:
            target = self.dice.choice(others)
            yield self.write(move=MoveKind.REQUESTED)
            yield from self.send_snapshot(target)
            database.is_running, database.stream = False, 0
            yield from self.send_snapshot(target, is_final=True)
            yield self.change_holder(target, self.snapshots[self.copy.name], is_lossless=True)
        elif others and choice < 0.54:
            self.events.append("a restore")
            database.is_running, database.stream, self.promised = False, 0, 0
            self.copy = None  # so that no failover takes the restore back
            yield self.change_holder(self.holder, database.wal[: len(database.wal) // 2])

    def lead(self):
        for name, work in (("log", self.keep_log), ("data", self.keep_data)):
            job, state = self.jobs.setdefault(name, (work(), ["done"]))
            try:
                if state == ["failed"]:
                    raise RefusedError
                if state == ["done"]:
                    state[:] = ["waiting"]
                    self.in_flight.append((*next(job), state, self.dice.choice([0.7] * 9 + [0.03])))
                elif self.dice.random() < 0.1:  # the leader gives up, and it is still on its way
                    raise RefusedError
            except StopIteration, RefusedError:
                del self.jobs[name]
                self.term += name == "data"

    def deliver(self):
        for message in list(self.in_flight):
            machine, effect, state, speed = message
            if (machine in self.paused if machine else not self.has_quorum) or self.dice.random() > speed:
                continue
            try:
                if self.dice.random() < 0.02:
                    raise RefusedError
                if effect() is False:
                    continue
                state[:] = ["failed" if self.dice.random() < 0.02 else "done"]
            except RefusedError:
                state[:] = ["failed"]
            self.in_flight.remove(message)

    def serve(self):
        """Let each database commit, stream and acknowledge."""
        for machine, database in self.databases.items():
            if machine in self.paused or not database.is_running:
                continue
            if len(database.wal) - database.acknowledged < 8:
                database.wal += [next(self.ids) for _ in range(self.dice.randrange(3))]
            database.heeded = database.awaited if self.dice.random() < 0.1 else database.heeded
            if not database.stream and self.dice.random() < 0.1:
                self.resume(machine, database)
            confirmed = 0
            for (receiver, number), log in self.logs.items():
                if log.database is database and number == database.stream and receiver not in self.paused:
                    database.stream *= log.is_running
                    new = database.wal[log.start + len(log.commits) :] if log.is_running else []
                    log.commits += new[: self.dice.choice([0, 0, 1, 20])]
                    confirmed = log.start + len(log.commits) if number == database.heeded else 0
            count = confirmed if database.heeded else len(database.wal)
            if count > database.acknowledged and database.was_replaced:
                self.fail(f"{machine} acknowledges a commit beside its successor")
            database.acknowledged = max(count, database.acknowledged)

    def disturb(self):
        machine, database = self.dice.choice("abc"), self.databases[self.holder]
        kinds = ("cut", "cut", "pause", "reboot", "restart", "leader", "quorum", "disk", "heal", "heal", "heal")
        self.events.append(f"{(kind := self.dice.choice(kinds))} {machine}")
        if kind == "heal":
            self.present, self.paused, self.has_quorum = set("abc"), set(), True
        elif kind in ("cut", "pause"):
            self.present.discard(machine := self.dice.choice([machine, self.holder]))
            self.paused |= {machine} if kind == "pause" else set()
        elif kind == "quorum":
            self.has_quorum = False
        elif kind == "leader":
            self.jobs, self.term = {}, self.term + 1
        elif (
            kind == "disk"
            and (log := self.logs.get((self.log.machine, self.log.number)))
            and len(log.commits) > PER_SEGMENT
        ):
            log.lost_segment = self.dice.randrange(len(log.commits) // PER_SEGMENT)
        elif kind == "restart" or (kind == "reboot" and machine == self.holder):  # as by a release
            database.stream, database.heeded = 0, database.awaited
        elif kind == "reboot":
            self.stop_receivers(machine)

    def run(self):
        for _tick in range(600):
            if self.dice.random() < 0.05:
                self.disturb()
            if self.has_quorum:
                self.lead()
            self.deliver()
            database = self.databases[self.holder]
            if not (self.move or "data" in self.jobs):
                database.is_running = True
            self.serve()
            if rule.is_lossless(self.log, self.situation):
                self.promised = database.acknowledged
        return self.lossless_failovers


def run_histories(folder, count):
    return [History(f"{SEED}-{number}", folder / "promoted").run() for number in range(count)]


def test_no_promised_commit_is_lost(tmp_path):
    failovers = run_histories(tmp_path, 4 * HISTORIES)
    assert sum(count > 1 for count in failovers) > HISTORIES / 4, "the histories reach no second failover"


def trust_sync_state(patch):
    patch.setattr(History, "confirm", lambda _self, _log: True)


def release_before_the_record(patch):
    choose = rule.choose_step
    patch.setattr(rule, "choose_step", lambda *given: Step.RELEASE if (step := choose(*given)) is Step.END else step)


def forget_the_partial_segment(patch):
    listing = postgres_wal.list_segments
    patch.setattr(postgres_wal, "list_segments", lambda log: [one for one in listing(log) if not one.path.suffix])


def overlook_a_missing_segment(patch):
    patch.setattr(postgres_wal, "_require_all", lambda *_given: None)


def overwrite_a_snapshot_that_is_ahead(patch):
    patch.setattr(postgres_wal, "_join", lambda _own, received, _page_size: received)


def go_on_with_any_snapshot(patch):
    patch.setattr(rule, "continues", lambda _log, copy: copy is not None)


def skip_the_fence_without_a_synchronous_log(patch):
    listing = rule.list_cut_off
    patch.setattr(rule, "list_cut_off", lambda users, _lossless: listing(users, users))


def leave_the_receiver_running(patch):
    patch.setattr(History, "stop_receivers", lambda _self, _standby: None)


def resume_a_receiver_that_was_stopped(patch):
    patch.setattr(History, "may_resume", lambda _self, _log: True)


@pytest.mark.parametrize(
    "breaking",
    [
        trust_sync_state,
        release_before_the_record,
        forget_the_partial_segment,
        overlook_a_missing_segment,
        overwrite_a_snapshot_that_is_ahead,
        go_on_with_any_snapshot,
        skip_the_fence_without_a_synchronous_log,
        leave_the_receiver_running,
        resume_a_receiver_that_was_stopped,
    ],
)
def test_a_broken_rule_loses_commits(breaking, tmp_path, monkeypatch):
    breaking(monkeypatch)
    with pytest.raises(LostCommitError):
        run_histories(tmp_path, 3000)
