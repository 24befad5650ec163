# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What may begin beside what: the whole table, and that only one of two begins although both have read first."""

from dataclasses import replace

import pytest
from release_cluster import SECONDS
from support.wait import wait

from flotilla import etcd as e
from flotilla.fleetd.data.users import RefusedError
from flotilla.fleetd.data.volume_store import VolumeStore
from flotilla.fleetd.leader.conflicts import Activity, judge
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.fleetd.releases.store import ReleaseStore
from flotilla.messages.protection import COMMITTED, STAGED, Operation, Protection
from flotilla.messages.releases import DEPLOYED, DEPLOYING, MONITORING, Application, Change, ReleaseStatus
from flotilla.messages.volumes import MoveKind, MoveRequest, MoveState, Volume
from flotilla.store.keys import Keys
from flotilla.store.model import encode_record

KEYS, DATA = Keys(), Volume("shop_data", "a", "shop")


def release(state):
    status = ReleaseStatus(1, state, changes=(Change("web", "update"),))
    return KEYS.application("shop"), Application("shop", (status,))


def operation(kind, **fields):
    return KEYS.protection("shop"), Protection("shop", operation=Operation("shop", kind, "t", 0, **fields))


def move(kind):
    return KEYS.volume(*DATA.key), replace(DATA, move=MoveState.begin(kind, "b", "t"))


UNDER_WAY = {
    "nothing": release(DEPLOYED),
    "release": release(DEPLOYING),
    "watch": release(MONITORING),
    "backup": operation("backup"),
    "verify": operation("verify-standby"),
    "check": operation("check"),
    "saving": operation("backup", is_saving=True),
    "stopped": operation("backup", stopped=("shop-db@1.service",)),
    "migrate": operation("migrate"),
    "restore": operation("restore"),
    "staged": operation("restore", stage=STAGED),
    "firm": operation("restore", stage=COMMITTED),
    "unasked": operation("verify-backup", unasked_since=1),
    "move": move(MoveKind.REQUESTED),
    "failover": move(MoveKind.FAILOVER),
}
#: For each of UNDER_WAY: "." may begin, "w" waits, "R" is refused.
EXPECTED = {
    Activity.PLAN: ". .. ..... .... . RR",
    Activity.RELEASE: ". R. ....R ..RR . RR",
    Activity.DOWN: ". R. ....R ..RR . ..",
    Activity.UPKEEP: ". .. wwwww wwww . ..",
    Activity.UNASKED: ". ww wwwww wwww w ww",
    Activity.MIGRATE: ". .. ..... wwww . ..",
    Activity.RESTORE: ". .. ..... ...w . RR",
    Activity.STOP: ". ww ..... .... . ..",
    Activity.SAVE: ". .. ..... .... . ww",
    Activity.MOVE: ". R. ..... ..RR . RR",
    Activity.COPY: ". .. ...ww .... . ..",
    Activity.OWN_MOVE: ". ww ....w ..ww . ww",
    Activity.FAULT_FAILOVER: ". ww ..... .... . ww",
    Activity.RESCUE: ". .. ..... .... . ww",
    Activity.REMOVE_VOLUME: ". .. ....R ..RR . RR",
    Activity.FIRST_COPY: ". ww ....w ..ww . ww",
    Activity.DROP_SNAPSHOTS: ". ww ..... .... . ww",
    Activity.CLONE: ". .. ....R ..RR . RR",
}


def clear(activity, *stored):
    pairs = enumerate([(KEYS.volume(*DATA.key), DATA), *stored], 1)
    records = ClusterRecords(KEYS, [e.KV(key, encode_record(record).encode(), 1, at) for at, (key, record) in pairs])
    return judge(records, activity, ["shop"], records.volumes.values()), records


@pytest.mark.parametrize("activity", Activity)
def test_each_pair_is_decided_and_each_conflict_is_guarded(activity):
    before, records = clear(activity)
    for (name, (key, record)), expected in zip(UNDER_WAY.items(), EXPECTED[activity].replace(" ", ""), strict=True):
        after = clear(activity, (key, record))[0]
        assert ("w" if after.waits else "R" if after.obstacle else ".") == expected, name
        if after.obstacle:
            assert e.if_mod(key, records.mod(key)) in before.guards, name


def test_many_volumes_take_one_guard():
    volumes = [(KEYS.volume("a", f"v{number}"), Volume(f"v{number}", "a")) for number in range(200)]
    assert clear(Activity.RESCUE, *volumes)[0].guards == (e.if_unchanged_since(KEYS.all("volume"), 201),)


@pytest.fixture
def with_data(shop):
    shop.cluster.volumes["a"] = {"shop_data"}
    shop.up(1, "db: {image: db, volumes: ['data:/data']}")
    wait("its volume", SECONDS, lambda: read_volume(shop).used, pause=0.05)
    return shop


def read_volume(shop):
    (volume,) = shop.cluster.run(shop.cluster.api.volumes.read_records()).volumes.values()
    return volume


@pytest.mark.parametrize("words", [("scale", "web=3"), ("up",)])
def test_a_release_is_refused_for_a_move_that_begins_after_it_was_planned(with_data, monkeypatch, words):
    cluster, volume, add_release = with_data.cluster, read_volume(with_data), ReleaseStore.add_release
    cluster.held.add(("a", "serve", False))

    async def add_after_move(*arguments):
        await cluster.api.volumes.move(MoveRequest(volume.name, volume.machine))
        return await add_release(*arguments)

    monkeypatch.setattr(ReleaseStore, "add_release", add_after_move)
    with_data.write(2, "db: {image: db, volumes: ['data:/data']}")
    assert "shop_data is moving to" in with_data.refused(*words)
    assert len(cluster.history().releases) == 1


@pytest.mark.parametrize(("other", "words"), [("release", "is being deployed"), ("staged", "is stopped for a restore")])
def test_a_move_is_refused_for_what_begins_after_it_was_planned(with_data, monkeypatch, other, words):
    cluster, volume, read_records = with_data.cluster, read_volume(with_data), VolumeStore.read_records
    for machine in cluster.machines:  # a leader would carry the other one out
        cluster.run(machine.crash())
    key, record = UNDER_WAY[other]
    key = cluster.api.keys.prefix + key.removeprefix(KEYS.prefix)

    async def read_before_other(store):
        records = await read_records(store)
        await cluster.api.etcd.txn([], [e.op_put(key, encode_record(record))])
        return records

    monkeypatch.setattr(VolumeStore, "read_records", read_before_other)
    with pytest.raises(RefusedError, match=words):
        cluster.run(cluster.api.volumes.move(MoveRequest(volume.name, volume.machine)))
