# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The outbox drops nothing and stays small, and a real etcd says whether it takes writes."""

import json
from pathlib import Path

from support.etcd import EtcdProcess

from flotilla import etcd as e
from flotilla.fleetd.leader import notices, outbox
from flotilla.fleetd.leader.alarms import try_write
from flotilla.fleetd.leader.outbox import Outbox


def post(box: Outbox, texts: dict[str, str], time: int = 0) -> Outbox:
    return outbox.post(box, texts, {}, {}, time)


def send_all(box: Outbox) -> list[str]:
    calls = []
    while box.messages:
        text, messages = outbox.choose_call(box, 0)
        calls.append(text)
        box = outbox.remove_sent(box, messages)
    return calls


def test_what_does_not_fit_one_call_follows_in_the_next() -> None:
    texts = {f"unit web@{number}": f"{number} {'ü' * 250}" for number in range(150)}
    box = outbox.post_own(post(Outbox(), texts), {notices.ETCD_FULL: "etcd is full"}, 0)
    calls = send_all(box)
    assert max(len(json.dumps(text)) for text in calls) <= outbox.CALL_BYTES
    assert "\n".join(calls).splitlines() == [f"new: {text}" for text in ("etcd is full", *texts.values())]
    assert outbox.choose_call(box, 0, failures=20)[0] == "new: etcd is full", "a chat may refuse long texts"


def test_a_notice_that_comes_and_goes_is_one_message() -> None:
    box = Outbox()
    for _round in range(500):
        box = post(post(box, {"unit web": "web"}), {})
    assert send_all(box) == ["new: web (500 times, undelivered since 1970-01-01 00:00:00 UTC)\nover: web"]


def test_days_of_messages_are_joined_by_cause_and_all_counted() -> None:
    for make_key in ("job mail@1.service cut {}".format, "release clone{} backup".format):
        box = post(Outbox(), lasting := {"release shop backup": "the backup has failed"})
        for number in range(400):
            box = post(box, {**lasting, make_key(number): "it was cut"})
            assert len(box.messages) <= outbox.MOST_PAST + 2
        assert sum(1 + message.others for message in box.messages) == 401
        (text,) = send_all(box)
        assert ("new: the backup has failed\n" in text, "more like it" in text) == (True, True)


def test_an_end_that_is_posted_while_the_command_runs_follows() -> None:
    box = post(Outbox(), {"job mail": "mail"})
    _text, sent = outbox.choose_call(box, 0)
    assert send_all(outbox.remove_sent(post(box, {}), sent)) == ["over: mail"]


def test_a_leader_keeps_what_the_next_one_has_not_got() -> None:
    box = post(Outbox(), {f"unit web@{number}": "x" * 2000 for number in range(1000)})
    copy = outbox.copy_for_etcd(box)
    assert len(notices.encode(notices.Record(outbox=copy))) < 2.1 * outbox.SHARED_BYTES
    box = outbox.mark_shared(box, copy)
    taken = outbox.take_over(Outbox(), copy, "a", "b")
    assert taken.messages + outbox.leave_to(box, "b").messages == box.messages
    assert outbox.leave_to(outbox.leave_to(box, ""), "b").messages == box.messages, "an earlier version has led"


def test_the_newer_of_disk_and_etcd_counts() -> None:
    older = post(Outbox(), {"unit web": "web"})
    older = outbox.mark_shared(older, older)
    newer = outbox.remove_sent(older, older.messages)
    for disk, etcd in ((older, newer), (newer, older)):
        assert outbox.take_over(disk, outbox.copy_for_etcd(etcd), "a", "a").messages == ()


async def test_a_real_etcd_says_that_it_is_full_and_nothing_is_written(
    etcd_process: EtcdProcess, tmp_path: Path
) -> None:
    client = e.Etcd([etcd_process.url], timeout=20)
    key = f"/{tmp_path.name}"
    try:
        before = await client.range(key)
        assert await try_write(client, key) is None
        assert await client.range(key) == before
        await client.call("/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": "1"})
        error = await try_write(client, key)
        assert notices.describe_stall("a", error).key == notices.ETCD_FULL
    finally:
        await client.close()
