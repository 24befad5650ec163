# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rule by which a failover loses no acknowledged commit. Pure.

While :func:`is_lossless` holds, every commit waits for the receiver, and a failover uses all of its log.

1. A snapshot names a log only if that was being received before the snapshot was asked for (:func:`name_log`). So
   the two leave no gap.
2. A log is recorded as SYNCHRONOUS only after the standby has such a snapshot, and the databases' machine has confirmed
   that commits wait and that the receiver has all earlier ones.
3. That machine is told to let commits go on only for a log that the records have as ENDED. The call names the log, and
   numbers only grow, so one that comes late frees no later log.
4. Nothing ends a log while its machine is missing or a failover is under way. The failover stops the receiver before
   it reads the log, so whatever the old database still does, it acknowledges nothing more.
5. So that database alone need not wait for its machine's fence (:func:`list_cut_off`). All other units do.
6. A broken stream may go on without the leader: with the same data, while commits wait for it, and unless its receiver
   was stopped. The log then still has every acknowledged commit.

Each write compares the log's record and those of the volumes, so one that is late or repeated changes nothing.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from enum import Enum, auto

from ...messages.commit_logs import BROKEN, NO_STANDBY, CommitLog, LogPhase
from ...messages.volumes import MoveKind, StoredSnapshot

#: Seconds after its lease and promises at which a database that is cut off starts elsewhere, if its machine has been
#: silent for as long. It has had its stop signal by then; and a machine that is only slow answers, and keeps its data.
SHORT_GRACE = 2.0


class Step(Enum):
    """What the leader does next for an application's log."""

    WAIT = auto()
    BEGIN = auto()
    """Look for databases. With a ready standby, record a new log and start its receivers."""
    SYNCHRONIZE = auto()
    """Have commits wait, and then record that."""
    END = auto()
    RELEASE = auto()
    """Let commits go on, and then record that."""
    ABANDON = auto()
    """Record it as released without a call: the volumes have left its machine, which may not know that yet."""


@dataclass(frozen=True)
class Situation:
    """What the other records say of an application.

    :ivar holder: the id of the machine with its volumes; "" if it has none
    :ivar generations: of those, by name
    :ivar copy: the standby copy that a failover would use
    :ivar present: the ids of the machines that are there
    :ivar move: the kind of the one that is under way
    :ivar is_wanted: whether it asks for a log
    """

    holder: str
    generations: Mapping[str, int]
    copy: StoredSnapshot | None
    present: Collection[str]
    move: MoveKind | None = None
    is_wanted: bool = True

    @property
    def is_frozen(self) -> bool:
        """Whether a failover is under way or may come, so that the log's record has to stay as it is."""
        is_failing_over = self.move is not None and self.move.uses_standby_copy
        return is_failing_over or bool(self.holder and self.holder not in self.present)

    @property
    def has_ready_standby(self) -> bool:
        return self.copy is not None and self.copy.machine in self.present and not self.copy.obstacle

    def is_subject_of(self, log: CommitLog) -> bool:
        """Whether a log is of the volumes as they are now, and not from before a move or a restore."""
        return (log.source, log.generations) == (self.holder, self.generations)


def name_log(log: CommitLog, snapshot: StoredSnapshot, target: str) -> int:
    """Return the number of the log that continues a snapshot which is about to be made for a machine; else 0."""
    is_same = (log.source, log.generations, log.machine) == (snapshot.source, snapshot.generations, target)
    return log.number if log.is_open and is_same else 0


def continues(log: CommitLog, copy: StoredSnapshot | None) -> bool:
    """Whether a log continues a standby copy."""
    return copy is not None and (copy.machine, copy.log) == (log.machine, log.number)


def is_lossless(log: CommitLog, situation: Situation) -> bool:
    """Whether a failover would have every acknowledged commit of the log's volumes."""
    return log.phase is LogPhase.SYNCHRONOUS and situation.is_subject_of(log) and continues(log, situation.copy)


def list_cut_off(users: Mapping[str, Collection[str]], lossless: Collection[str]) -> set[str]:
    """Return the databases that can write nothing which counts, once their receivers are stopped.

    :param users: the names of the units that mount each volume of an application
    :param lossless: the volumes of which every commit waits for a receiver
    """
    others = {unit for volume, units in users.items() if volume not in lossless or len(units) > 1 for unit in units}
    return {unit for units in users.values() for unit in units} - others


def find_end(log: CommitLog, situation: Situation) -> str:
    """Return why the records leave an open log without use, or ""."""
    copy = situation.copy
    if not situation.is_wanted:
        return "it is switched off"
    if not situation.is_subject_of(log):
        return "its volumes have changed"
    if log.machine not in situation.present:
        return "its standby machine is away"
    if copy is None or copy.machine != log.machine or (log.phase is LogPhase.SYNCHRONOUS and copy.log != log.number):
        return "its standby copy was replaced"
    return ""


def choose_step(log: CommitLog, situation: Situation, trouble: str = "") -> Step:
    """Return what to do for a log, while no earlier step is under way.

    :param trouble: what has been seen to be wrong with it, such as a broken stream
    """
    if situation.is_frozen:
        return Step.WAIT
    if log.phase is LogPhase.RELEASED:
        return Step.BEGIN if situation.is_wanted and not situation.move else Step.WAIT
    if log.phase is LogPhase.ENDED:
        return Step.RELEASE if log.source == situation.holder else Step.ABANDON
    if log.phase is LogPhase.STARTING or trouble or find_end(log, situation):
        return Step.END
    is_ready = log.phase is LogPhase.RECEIVING and continues(log, situation.copy)
    return Step.SYNCHRONIZE if is_ready else Step.WAIT


def is_on_its_way(log: CommitLog, situation: Situation) -> bool:
    """Whether the leader is about to say more of a log, for which a client may wait."""
    if situation.is_frozen or not (situation.is_wanted and situation.has_ready_standby):
        return False
    if log.phase is LogPhase.RELEASED:
        return not situation.is_subject_of(log) or log.reason in (BROKEN, NO_STANDBY)
    return not is_lossless(log, situation)
