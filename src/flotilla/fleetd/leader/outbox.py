# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the command has been told of, and what it has yet to be told. Pure.

A message leaves the outbox in two ways only: the command has taken it, or another leader has.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TypeVar

from ...messages.times import time_text

T = TypeVar("T")

OVERDUE_SECONDS = 600.0  # for which a message may wait while the heartbeat goes on
MOST_PAST = 100  # messages about what is over; more are joined
#: Bytes for one call of the command. The kernel takes 128 KiB in one word.
CALL_BYTES = 16 * 1024
#: Bytes of etcd's record for what was told, and as many for the messages. etcd takes 1.5 MiB in one request.
SHARED_BYTES = 256 * 1024


@dataclass(frozen=True)
class Message:
    """All that is to be said of one notice.

    :ivar key: that of the notice
    :ivar time: since when it waits, in seconds since the epoch
    :ivar appeared: how often the notice has appeared since then
    :ivar others: how many more messages were joined with it
    :ivar is_shared: whether etcd has it, so that the next leader finds it
    """

    key: str
    text: str
    time: int
    appeared: int = 1
    is_over: bool = False
    others: int = 0
    is_shared: bool = field(default=False, compare=False)


@dataclass(frozen=True)
class Outbox:
    """That of one host. The leader keeps a copy of it in etcd.

    :ivar told: the texts by key of the cluster's notices that were posted as new, and not yet as over
    :ivar own: the same for what this host says of etcd, whoever leads
    :ivar failures: for each application, the token of the last failed release that was posted
    :ivar serial: counts changes, to tell whether the disk or etcd has the newer copy
    """

    messages: tuple[Message, ...] = ()
    told: Mapping[str, str] = field(default_factory=dict)
    own: Mapping[str, str] = field(default_factory=dict)
    failures: Mapping[str, str] = field(default_factory=dict)
    serial: int = 0


def name_cause(key: str) -> str:
    """Return what a notice is about: its kind, and the application, the service or the machine."""
    return " ".join(re.split("[ @]", key)[:2])


def _name_kind(key: str) -> str:
    return key.partition(" ")[0]


def _change(before: Outbox, after: Outbox) -> Outbox:
    return before if after == before else replace(after, serial=after.serial + 1)


def _merge(messages: Iterable[Message]) -> list[Message]:
    """Return one message for each key, with its latest text and state."""
    merged: dict[str, Message] = {}
    for message in messages:
        first = merged.get(message.key)
        if first is None:
            merged[message.key] = message
        else:
            appeared, others = first.appeared + message.appeared, first.others + message.others
            merged[message.key] = replace(message, time=first.time, appeared=appeared, others=others, is_shared=False)
    return list(merged.values())


def _join(messages: Sequence[Message], name_group: Callable[[str], str]) -> list[Message]:
    """Return the last message of each group, which counts the others."""
    joined: dict[str, Message] = {}
    for message in messages:
        first = joined.get(group := name_group(message.key))
        if first is None:
            joined[group] = message
        else:
            others = first.others + 1 + message.others
            joined[group] = replace(message, time=min(first.time, message.time), others=others, is_shared=False)
    return list(joined.values())


def _add(outbox: Outbox, messages: Iterable[Message]) -> Outbox:
    """Add messages. Those of open notices are no more than the cluster has problems; the others have no such bound."""
    merged = _merge([*outbox.messages, *messages])
    is_open = {*outbox.told, *outbox.own}
    # who has heard of a notice is always told that this very one is over
    past = [message for message in merged if message.appeared and message.key not in is_open]
    if len(past) <= MOST_PAST:
        return replace(outbox, messages=tuple(merged))
    others = [message for message in merged if not message.appeared or message.key in is_open]
    past = _join(past, name_cause)
    return replace(outbox, messages=(*others, *(past if len(past) <= MOST_PAST else _join(past, _name_kind))))


def _compare(told: Mapping[str, str], notices: Mapping[str, str], time: int) -> tuple[list[Message], dict[str, str]]:
    """Return the messages that lead from what was told to the notices, and what is told with them."""
    new = [Message(key, text, time) for key, text in notices.items() if key not in told]
    over = [Message(key, text, time, 0, is_over=True) for key, text in told.items() if key not in notices]
    return new + over, {key: told.get(key, text) for key, text in notices.items()}


def post(
    outbox: Outbox, notices: Mapping[str, str], failed: Mapping[str, str], failures: Mapping[str, str], time: int
) -> Outbox:
    """Return the outbox with what has changed in the cluster.

    :param notices: the texts by key of all that are due
    :param failed: likewise of releases that have failed since ``outbox.failures``. They are never over
    """
    messages, told = _compare(outbox.told, notices, time)
    messages = [*(Message(key, text, time) for key, text in failed.items()), *messages]
    return _change(outbox, _add(replace(outbox, told=told, failures=failures), messages))


def post_own(outbox: Outbox, notices: Mapping[str, str], time: int) -> Outbox:
    """Return the outbox with what has changed in the notices that this host gives of etcd."""
    messages, own = _compare(outbox.own, notices, time)
    return _change(outbox, _add(replace(outbox, own=own), messages))


def is_overdue(outbox: Outbox, time: float) -> bool:
    """Return whether a message has waited for so long that people must hear of that in another way."""
    return any(time - message.time >= OVERDUE_SECONDS for message in outbox.messages)


# -- calls of the command -------------------------------------------------------


def _fit(items: Iterable[T], get_text: Callable[[T], str], limit: int) -> Iterator[T]:
    """Yield the first items whose texts have up to so many bytes as JSON, and at least one."""
    size = 0
    for number, item in enumerate(items):
        size += len(json.dumps(get_text(item)))
        if number and size > limit:
            return
        yield item


def _render(message: Message, time: float) -> str:
    remarks = [f"{message.appeared} times"] if message.appeared > 1 else []
    if message.others:
        remarks.append(f"and {message.others} more like it")
    if remarks or time - message.time >= OVERDUE_SECONDS:
        remarks.append(f"undelivered since {time_text(message.time)}")
    text = f"{message.text} ({', '.join(remarks)})" if remarks else message.text
    lines = [f"new: {text}"] if message.appeared else []
    if message.is_over:
        lines.append(f"over: {message.text if lines else text}")
    return "\n".join(lines)


def choose_call(outbox: Outbox, time: float, failures: int = 0) -> tuple[str, tuple[Message, ...]]:
    """Return the next text for the command, and the messages in it. etcd comes first, as all else may follow from it.

    :param failures: of the command in a row. Each halves the text, as a chat may refuse it for its length
    """
    ordered = sorted(outbox.messages, key=lambda message: _name_kind(message.key) != "etcd")
    chosen = tuple(_fit(ordered, lambda message: _render(message, time), CALL_BYTES >> failures))
    return "\n".join(_render(message, time) for message in chosen), chosen


def remove_sent(outbox: Outbox, sent: Iterable[Message]) -> Outbox:
    """Return the outbox without what the command has taken. What was added to a message meanwhile stays."""
    by_key, left = {message.key: message for message in sent}, []
    for message in outbox.messages:
        taken = by_key.get(message.key)
        if taken is None:
            left.append(message)
        elif message != taken:
            appeared, others = max(0, message.appeared - taken.appeared), max(0, message.others - taken.others)
            left.append(replace(message, appeared=appeared or int(not message.is_over), others=others))
    return _change(outbox, replace(outbox, messages=tuple(left)))


# -- changes of leader ----------------------------------------------------------


def copy_for_etcd(outbox: Outbox) -> Outbox:
    """Return what the next leader gets. It repeats what ``told`` lacks; other messages are sent from here."""
    # a message has some 100 bytes beside its key and its text
    messages = _fit(outbox.messages, lambda message: f"{message.key}{message.text}{'':100}", SHARED_BYTES)
    told = dict(_fit(outbox.told.items(), "".join, SHARED_BYTES))
    shared = tuple(replace(message, is_shared=False) for message in messages)
    return Outbox(shared, told, failures=outbox.failures, serial=outbox.serial)


def mark_shared(outbox: Outbox, copy: Outbox) -> Outbox:
    """Return the outbox of the leader once etcd has this copy of it."""
    shared = set(copy.messages)
    return replace(outbox, messages=tuple(replace(known, is_shared=known in shared) for known in outbox.messages))


def leave_to(outbox: Outbox, sender: str) -> Outbox:
    """Return the outbox after another leader has written to etcd.

    :param sender: that leader; "" for one of an earlier version, which has taken over no messages
    """
    if not sender:
        return mark_shared(outbox, Outbox())
    return replace(outbox, messages=tuple(message for message in outbox.messages if not message.is_shared))


def take_over(outbox: Outbox, copy: Outbox, sender: str, machine: str) -> Outbox:
    """Return the outbox of a machine that begins to lead, and finds the copy of ``sender`` in etcd."""
    if sender == machine and copy.serial <= outbox.serial:
        return outbox
    kept = [message for message in leave_to(outbox, sender).messages if message not in copy.messages]
    messages = sorted([*copy.messages, *kept], key=lambda message: message.time)
    return _add(Outbox((), copy.told, outbox.own, copy.failures, max(copy.serial, outbox.serial) + 1), messages)
