# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Records in etcd: what protocol 2 has stored goes on, and a fleetd of protocol 2 understands a move of today."""

import json
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from support.wait import wait

from flotilla import etcd as e
from flotilla.messages.volumes import MoveKind, MovePhase, MoveState, Volume
from flotilla.store.model import (
    Assignment,
    Target,
    decode_assignment,
    decode_target,
    decode_volume,
    encode_assignment,
    encode_record,
    encode_target,
)

PREPARING, STOPPED = MovePhase
VOLUME = Volume("data", "a", "shop", used=True)
OLD = '{"application":"shop","machine":"a","name":"data","used":true,%s}'


def read(text):
    return decode_volume("volume/a/data", "a", "data", text)


@pytest.mark.parametrize(
    ("keys", "kind", "phase", "target"),
    [
        ('"target":"b","token":"t"', MoveKind.REQUESTED, PREPARING, "b"),
        ('"stopped":true,"target":"b","token":"t"', MoveKind.REQUESTED, STOPPED, "b"),
        ('"for_drain":true,"target":"b","token":"t"', MoveKind.DRAIN, PREPARING, "b"),
        ('"for_drain":true,"stopped":true,"target":"b","token":"t"', MoveKind.DRAIN, STOPPED, "b"),
        ('"stopped":true,"target":"a","token":"t"', MoveKind.POOL, STOPPED, "a"),
        ('"origin":"standby","target":"b","token":"t"', MoveKind.FAILOVER, PREPARING, "b"),
        ('"origin":"standby","stopped":true,"target":"b","token":"t"', MoveKind.FAULT_FAILOVER, STOPPED, "b"),
    ],
)
def test_both_protocols_read_the_move_of_the_other(keys, kind, phase, target):
    volume = read(OLD % keys)
    assert volume == replace(VOLUME, move=MoveState(kind, phase, target, "t"))
    assert json.loads(encode_record(volume)) == {**json.loads(OLD % keys), "move_kind": kind}


def test_a_failed_drain_outlasts_its_move():
    text = OLD % '"error":"no room","for_drain":true'
    assert read(text) == replace(VOLUME, error="no room", fails_drain=True)
    assert json.loads(encode_record(read(text))) == json.loads(text)


@pytest.mark.parametrize("kind", MoveKind)
def test_a_move_goes_on_alike_after_protocol_2_has_dropped_its_kind(kind):
    volume = replace(VOLUME, move=MoveState.begin(kind, "a" if kind is MoveKind.POOL else "b", "t"))
    assert read(encode_record(volume)) == volume
    record = json.loads(encode_record(volume))
    del record["move_kind"]
    with_last_copy = kind in (MoveKind.SWITCHOVER, MoveKind.SHUTDOWN, MoveKind.FAULT)
    assert read(json.dumps(record)).move == replace(volume.move, kind=MoveKind.REQUESTED if with_last_copy else kind)


def test_the_end_of_a_failed_replica_is_read_in_its_earlier_form():
    target = decode_target("target/web", '{"done":0,"exited":"failed 1a2b","machine":"a","reason":""}')
    assert target == Target("a", failed_with="1a2b") == decode_target("target/web", encode_target(target))
    assert decode_target("target/web", '{"exited":"1a2b","machine":"a"}') == Target("a", exited="1a2b")
    old = '{"desired":"launched","done":true,"options":[],"revision":%d}'
    assert [decode_assignment("assign/a/web", "web", old % revision).failed for revision in (0, 7)] == [True, False]
    failed = Assignment("web", (), "launched", done=True, revision=7, failed=True)
    assert decode_assignment("assign/a/web", "web", encode_assignment(failed)) == failed


@pytest.mark.parametrize(
    ("keys", "arrives", "has_loss"),
    [
        ({}, True, False),
        ({"stopped": True}, True, False),
        ({"origin": "standby", "stopped": True}, True, True),
        ({"origin": "standby"}, False, False),  # its machine is back
    ],
)
def test_the_leader_ends_a_move_that_protocol_2_has_begun(shop, keys, arrives, has_loss):
    cluster, source = shop.cluster, "a" * 32
    cluster.volumes["a"] = {"shop_data"}
    services = "services: {db: {image: db, volumes: ['data:/data']}}\nvolumes: {data: }"
    (shop.folder / "compose.yaml").write_text(f"name: shop\n{services}\nx-flotilla: {{db: {{standby: 10s}}}}\n")
    shop.ok("up")

    def read_volume():
        return next(one for one in cluster.run(cluster.api.volumes.read_records()).volumes.values() if not one.copy_of)

    def runs_on():
        return cluster.call(lambda: [one.id for one in cluster.machines if "shop-db@1.service" in one.systemd.active])

    (copy,) = (one for one in cluster.run(cluster.api.volumes.read_records()).snapshots.values() if one.is_copy)
    record = {**json.loads(encode_record(read_volume())), "target": copy.machine, "token": "0123456789abcdef", **keys}
    cluster.run(cluster.api.etcd.txn([], [e.op_put(cluster.api.keys.volume(source, "shop_data"), json.dumps(record))]))
    wait("the end of the move", SECONDS, lambda: not read_volume().move, pause=0.05)
    volume = read_volume()
    assert (volume.machine, bool(volume.loss), volume.error) == (copy.machine if arrives else source, has_loss, "")
    wait("the database", SECONDS, lambda: runs_on() == [volume.machine], pause=0.05)
