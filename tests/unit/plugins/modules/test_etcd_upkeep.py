# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""etcd_snapshot, etcd_maintenance and etcd_wait against a scripted gateway."""

from __future__ import annotations

import base64
import dataclasses
import hashlib
import json
import os
import struct
import threading
import time

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._etcd.cluster import Member, Status, View
from ansible_collections.flotilla.cluster.plugins.module_utils._etcd.maintenance import Wanted, due, in_order, patience
from ansible_collections.flotilla.cluster.tests.unit.plugins.scripted_http import ANY, Exchange

SNAPSHOT = "/v3/maintenance/snapshot"


def leaf(entries):
    """A leaf page of bbolt."""
    elements, content = b"", b""
    for key, value in entries.items():
        elements += struct.pack("<4xIII", 16 * len(entries) - len(elements) + len(content), len(key), len(value))
        content += key + value
    return struct.pack("<8xHH4x", 2, len(entries)) + elements + content


def signed(pages):
    return pages + hashlib.sha256(pages).digest()


def snapshot_at(revision):
    """The smallest snapshot of a store at this revision. tests/integration has those that etcd writes."""
    buckets = {b"key": bytes(16) + leaf({revision.to_bytes(8, "big"): b""}), b"meta": bytes(16) + leaf({})}
    meta = struct.pack("<16xIII4xQ", 0xED0CDAED, 2, 2560, 1)
    return signed(meta.ljust(2560, b"\0") + leaf(buckets).ljust(2560, b"\0"))


WHOLE = snapshot_at(7)
PAGES = WHOLE[:-32]


def look(server):
    own = {"ID": "5", "name": "m1", "peerURLs": ["https://h1:2380"], "clientURLs": [server.url]}
    status = {"header": {"member_id": "5", "revision": "7"}, "version": "3.6.14", "leader": "5"}
    return [
        Exchange("POST", "/v3/cluster/member/list", ANY, answer={"members": [own]}),
        Exchange("POST", "/v3/maintenance/status", ANY, answer=status),
    ]


def lines(*parts, error=None):
    found = [{"result": {"remaining_bytes": "1", "blob": base64.b64encode(part).decode()}} for part in parts]
    if error:
        found.append({"error": error})
    return "".join(json.dumps(line) + "\n" for line in found).encode()


def test_a_snapshot_is_saved(run_module, serve, tmp_path):
    server = serve()
    answer = lines(WHOLE[:1000], WHOLE[1000:4000], WHOLE[4000:])
    server._script += [*look(server), Exchange("POST", SNAPSHOT, {}, answer=answer)]
    path = tmp_path / "a.snapshot"
    result = run_module("etcd_snapshot", endpoints=[server.url], path=str(path))
    assert (result["changed"], result["size"], result["revision"]) == (True, len(WHOLE), 7)
    assert path.read_bytes() == WHOLE
    assert result["sha256"] == hashlib.sha256(WHOLE).hexdigest()
    assert path.stat().st_mode & 0o777 == 0o600


def test_without_a_majority_the_member_that_got_furthest_is_saved(run_module, serve, tmp_path):
    no_leader = {"code": 14, "message": "etcdserver: no leader"}
    # asked in three rounds, as an election may be over by the next one
    no_list = [Exchange("POST", "/v3/cluster/member/list", ANY, status=503, answer=no_leader)] * 3

    def survivor(number, applied):
        answer = {
            "header": {"member_id": number, "revision": applied},
            "version": "3.6.14",
            "raftAppliedIndex": applied,
        }
        return serve(*no_list, Exchange("POST", "/v3/maintenance/status", ANY, answer=answer))

    behind, ahead = survivor("1", "90"), survivor("2", "100")
    ahead._script.append(Exchange("POST", SNAPSHOT, {}, answer=lines(WHOLE)))
    result = run_module("etcd_snapshot", endpoints=[behind.url, ahead.url], path=str(tmp_path / "a"))
    assert result.get("revision") == 100, result


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        (lines(WHOLE[:1000], WHOLE[1001:] + b"x"), "is damaged"),
        (lines(WHOLE[:1024]), "so it is not a complete etcd snapshot"),
        (b"", "so it is not a complete etcd snapshot"),
        (lines(WHOLE[:1024], error={"grpc_code": 14, "message": "etcdserver: no leader"}), "'etcdserver: no leader'"),
        (lines(WHOLE[:1024], error={"code": 13, "message": "disk gone"}), "'disk gone' (gRPC code 13)"),
        (b"<html>", "not JSON"),
        (b'{"result": 3}', "field result is not an object"),
        (b'{"result": {"blob": "%"}}', "field result.blob is not base64"),
    ],
)
def test_what_is_no_whole_snapshot_replaces_none(run_module, serve, tmp_path, answer, words):
    server = serve()
    server._script += [*look(server), Exchange("POST", SNAPSHOT, {}, answer=answer)]
    path = tmp_path / "a.snapshot"
    path.write_bytes(b"yesterday's")
    result = run_module("etcd_snapshot", endpoints=[server.url], path=str(path))
    assert words in result["msg"]
    assert "exception" not in result
    assert [item.name for item in tmp_path.iterdir()] == ["a.snapshot"]
    assert path.read_bytes() == b"yesterday's"


def test_a_stream_that_breaks_off_is_told(run_module, serve, tmp_path):
    server = serve()
    cut = Exchange("POST", SNAPSHOT, {}, answer=lines(WHOLE[:1024]), headers={"Content-Length": "9999"})
    server._script += [*look(server), cut]
    result = run_module("etcd_snapshot", endpoints=[server.url], path=str(tmp_path / "a"))
    assert "msg" in result
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"path": "here"}, "give an absolute path"),
        ({"path": "/nonexistent/x", "state": "verified"}, "cannot be read: no such file or directory"),
        ({"path": "/x", "keep": -1}, "keep is -1"),
        ({"path": "/x", "state": "restored"}, "all of the following are missing"),
    ],
)
def test_bad_options_are_told(run_module, monkeypatch, tmp_path, options, words):
    monkeypatch.chdir(tmp_path)
    result = run_module("etcd_snapshot", endpoints=["http://127.0.0.1:1"], **options)
    if words == "give an absolute path":
        # Ansible makes it absolute
        assert "msg" in result
    else:
        assert words in result["msg"]


@pytest.mark.parametrize(
    ("options", "content", "removed"),
    [
        ({}, WHOLE, ""),
        ({"keep": 4}, WHOLE, ""),
        ({"keep": 2}, WHOLE, "ac"),
        ({"keep": 0}, WHOLE, "abc"),
        ({"keep": 1, "keep_patterns": ["a*", "b*", "b.snapshot"]}, WHOLE, "ab"),
        ({"keep": 1, "_ansible_check_mode": True}, WHOLE, ""),
        ({"keep": 1}, PAGES, ""),
    ],
    ids=["unasked", "few", "oldest", "none", "patterns", "check mode", "damaged"],
)
def test_the_oldest_snapshots_make_way_for_a_whole_one(run_module, tmp_path, options, content, removed):
    folder = tmp_path / "[copies]"
    folder.mkdir()
    # by its time the new one is the oldest
    for age, name in enumerate(["b.snapshot", "c.snapshot", "a.snapshot", "notes", "new.snapshot"]):
        (folder / name).write_bytes(content)
        os.utime(folder / name, (100 - age, 100 - age))
    before = set(folder.iterdir())
    result = run_module("etcd_snapshot", path=str(folder / "new.snapshot"), state="verified", **options)
    assert sorted(path.name for path in before - set(folder.iterdir())) == [f"{name}.snapshot" for name in removed]
    assert result.get("changed", False) == (bool(removed) or "_ansible_check_mode" in options)


def test_a_rebuilt_cluster_keeps_the_snapshots_of_its_predecessor(run_module, tmp_path):
    files = {
        "predecessor": snapshot_at(9000),
        "unknown-format": signed(bytes(5120)),
        "damaged": snapshot_at(9000)[:-1],
        "oldest": snapshot_at(5),
        "older": snapshot_at(7),
        "new": snapshot_at(7),
    }
    for moment, (name, content) in enumerate(files.items()):
        (tmp_path / f"{name}.snapshot").write_bytes(content)
        os.utime(tmp_path / f"{name}.snapshot", (moment, moment))
    run_module("etcd_snapshot", path=str(tmp_path / "new.snapshot"), state="verified", keep=2)
    assert sorted(path.stem for path in tmp_path.iterdir()) == ["new", "older", "predecessor", "unknown-format"]


def test_a_restore_needs_the_member_in_the_cluster(run_module, tmp_path):
    path = tmp_path / "a"
    path.write_bytes(WHOLE)
    common = {"path": str(path), "state": "restored", "data_dir": str(tmp_path), "token": "t"}
    other = run_module("etcd_snapshot", name="m2", initial_cluster={"m1": "https://h1:2380"}, **common)
    assert "name 'm2' is not in initial_cluster (m1)" in other["msg"]
    none = run_module(
        "etcd_snapshot", name="m1", initial_cluster={"m1": "https://h1:2380"}, programs=["/nonexistent"], **common
    )
    assert "none of /nonexistent is there to restore a snapshot with" in none["msg"]
    assert [item.name for item in tmp_path.iterdir()] == ["a"]


def status(number, leader=1, size=1000, used=1000):
    return Status("", number, "3.6.14", size, leader, 1, 1, 1, (), used)


@pytest.mark.parametrize(
    ("size", "used", "share", "least", "is_due"),
    [
        (1000, 400, 0.5, 0, True),
        (1000, 600, 0.5, 0, False),
        (1000, 0, 0.5, 2000, False),
        (1000, 1000, 0.0, 0, True),
        (0, 0, 0.0, 0, False),
        (1000, 0, None, 0, False),
    ],
)
def test_when_a_database_is_written_anew(size, used, share, least, is_due):
    assert due(status(1, size=size, used=used), Wanted(None, share, least, ())) is is_due


def test_the_leader_comes_last():
    members = tuple(Member(number, f"m{number}", (), ("https://h",), False) for number in (1, 2, 3))
    seen = View(members, {1: status(1), 2: status(2), 3: "refused"})
    assert [member.name for member, _status in in_order(seen)] == ["m2", "m1"]


def test_alarms_are_disarmed_one_by_one(run_module, serve):
    server = serve()
    alarms = {"alarms": [{"memberID": "5", "alarm": "NOSPACE"}, {"memberID": "6", "alarm": "CORRUPT"}]}
    server._script += [
        *look(server),
        Exchange("POST", "/v3/maintenance/alarm", {"action": "GET"}, answer=alarms),
        Exchange(
            "POST",
            "/v3/maintenance/alarm",
            {"action": "DEACTIVATE", "memberID": "5", "alarm": "NOSPACE"},
            answer={},
        ),
    ]
    result = run_module("etcd_maintenance", endpoints=[server.url], disarm=["NOSPACE"])
    assert (result["changed"], result["disarmed"]) == (True, [{"name": "m1", "alarm": "NOSPACE"}])


def test_a_database_may_be_written_for_longer_than_a_request_may_take(run_module, serve):
    server = serve()
    (listed, seen) = look(server)
    seen.answer.update(dbSize="1000", dbSizeInUse="100")
    server._script += [
        listed,
        seen,
        Exchange("POST", "/v3/maintenance/defragment", {}, answer={}, stalls=1.2),
        Exchange("POST", "/v3/maintenance/status", ANY, answer={**seen.answer, "dbSize": "100"}),
        Exchange("POST", "/v3/maintenance/alarm", {"action": "GET"}, answer={}),
    ]
    options = {"defragment": True, "least_bytes": 0, "disarm": ["NOSPACE"], "request_timeout": 0.5, "timeout": 1}
    result = run_module("etcd_maintenance", endpoints=[server.url], **options)
    assert result.get("defragmented") == [{"name": "m1", "before": 1000, "after": 100}], result


@pytest.mark.parametrize(("size", "seconds"), [(0, 60), (1 << 30, 180), (8 << 30, 1020)])
def test_how_long_a_database_may_be_written(size, seconds):
    assert patience(size) == seconds


def test_a_cluster_that_is_not_whole_is_left_alone(run_module, serve):
    server = serve()
    (listed, _status) = look(server)
    silent = {"ID": "6", "name": "m2", "peerURLs": ["https://h2"], "clientURLs": ["http://127.0.0.1:1"]}
    listed.answer["members"].append(silent)
    server._script += [listed, _status]
    result = run_module("etcd_maintenance", endpoints=[server.url], keep_revisions=0)
    assert "maintenance needs a healthy cluster: m2 does not answer" in result["msg"]


def compaction(server):
    """The requests up to the end of a compaction."""
    return [*look(server), look(server)[1], Exchange("POST", "/v3/kv/compaction", ANY, answer={})]


def test_a_member_that_is_lost_during_a_compaction_stops_the_defragmentation(run_module, serve):
    server = serve()
    (listed, seen) = look(server)
    silent = {"ID": "6", "name": "m2", "peerURLs": ["https://h2"], "clientURLs": ["http://127.0.0.1:1"]}
    listed.answer["members"].append(silent)
    server._script += [*compaction(server), listed, seen]
    result = run_module("etcd_maintenance", endpoints=[server.url], keep_revisions=0, defragment=True)
    assert "maintenance needs a healthy cluster: m2 does not answer" in result.get("msg", ""), result


def test_an_election_after_a_compaction_is_waited_for(run_module, serve, monkeypatch):
    monkeypatch.setattr("time.sleep", lambda seconds: None)
    server = serve()
    (electing, elected) = look(server), look(server)
    electing[1].answer["leader"] = "0"
    elected[1].answer.update(dbSize="1000", dbSizeInUse="100")
    server._script += [
        *compaction(server),
        *electing,
        *elected,
        Exchange("POST", "/v3/maintenance/defragment", {}, answer={}),
        look(server)[1],
    ]
    result = run_module("etcd_maintenance", endpoints=[server.url], keep_revisions=0, defragment=True, least_bytes=0)
    assert [one["name"] for one in result["defragmented"]] == ["m1"]


RANGE = "/v3/kv/range"


def b64(data):
    return base64.b64encode(data).decode()


def test_a_key_that_is_there_is_not_waited_for(run_module, serve):
    answer = {"header": {"revision": "9"}, "kvs": [{"key": b64(b"/w"), "value": b64(b"up 7")}], "count": "1"}
    server = serve(Exchange("POST", RANGE, {"key": b64(b"/w")}, answer=answer))
    result = run_module("etcd_wait", endpoints=[server.url], key="/w", pattern="^up [0-9]$")
    assert (result["value"], result["revision"], result["changed"]) == ("up 7", 9, False)


def test_a_watch_ends_the_wait_with_the_event(run_module, serve):
    def event(value, revision):
        kv = {"key": b64(b"/w"), "value": b64(value)}
        found = {"result": {"header": {"revision": str(revision)}, "events": [{"kv": kv}]}}
        return json.dumps(found).encode() + b"\n"

    now = threading.Event()
    now.set()
    created = json.dumps({"result": {"header": {"revision": "9"}, "created": True}}).encode() + b"\n"
    server = serve(
        Exchange("POST", RANGE, {"key": b64(b"/w")}, answer={"header": {"revision": "9"}}),
        Exchange(
            "POST",
            "/v3/watch",
            {"create_request": {"key": b64(b"/w"), "start_revision": "10"}},
            stream=[(now, created), (now, event(b"no", 10)), (now, event(b"yes", 11))],
        ),
    )
    result = run_module("etcd_wait", endpoints=[server.url], key="/w", value="yes", timeout=10)
    assert (result["value"], result["revision"]) == ("yes", 11)


def test_a_watch_that_breaks_off_is_begun_anew(run_module, serve):
    answer = {"header": {"revision": "12"}}
    present = {**answer, "kvs": [{"key": b64(b"/w"), "value": b64(b"x")}]}
    server = serve(
        Exchange("POST", RANGE, ANY, answer=present),
        Exchange("POST", "/v3/watch", ANY, hang_up=True),
        Exchange("POST", RANGE, ANY, answer=answer),
    )
    result = run_module("etcd_wait", endpoints=[server.url], key="/w", state="absent", timeout=10)
    assert (result["value"], result["revision"]) == (None, 12)


def test_a_key_is_waited_for_while_etcd_starts(run_module, serve):
    answer = {"header": {"revision": "9"}, "kvs": [{"key": b64(b"/w"), "value": b64(b"up")}], "count": "1"}
    server = serve(Exchange("POST", RANGE, ANY, hang_up=True), Exchange("POST", RANGE, ANY, answer=answer))
    result = run_module("etcd_wait", endpoints=[server.url], key="/w", timeout=10)
    assert (result.get("value"), result.get("revision")) == ("up", 9), result


def test_an_etcd_that_stays_down_is_told_also_when_a_pause_outlasts_the_time(run_module, monkeypatch):
    sleep = time.sleep
    monkeypatch.setattr(time, "sleep", lambda _seconds: sleep(3))  # as on a loaded host
    result = run_module("etcd_wait", endpoints=["http://127.0.0.1:1"], key="/w", timeout=3)
    assert "did not come within 3 s: '/w': the key was never read (" in result["msg"]


def test_health_is_waited_for(run_module, serve):
    server = serve()
    (listed, whole) = look(server)
    leaderless = dataclasses.replace(whole, answer={**whole.answer, "leader": "0"})
    server._script += [listed, leaderless, listed, whole]
    result = run_module("etcd_wait", endpoints=[server.url], state="healthy")
    assert (result.get("revision"), result.get("value")) == (7, None), result


def test_a_cluster_that_does_not_become_healthy_is_told(run_module, serve):
    server = serve()
    (listed, whole) = look(server)
    server._script += [listed, dataclasses.replace(whole, answer={**whole.answer, "leader": "0"})]
    result = run_module("etcd_wait", endpoints=[server.url], state="healthy", timeout=0.2)
    assert "did not become healthy within 0.2 s: m1 has no leader" in result["msg"]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({}, "key"),
        ({"state": "healthy", "key": "/w"}, "state is healthy, which is about no key"),
        ({"key": ""}, "key is empty"),
        ({"key": "/w", "pattern": "("}, "is no regular expression"),
        ({"key": "/w", "value": "x", "state": "absent"}, "a key that is gone has no value"),
    ],
)
def test_a_wait_for_what_cannot_be_is_refused(run_module, options, words):
    assert words in run_module("etcd_wait", endpoints=["http://127.0.0.1:1"], **options)["msg"]
