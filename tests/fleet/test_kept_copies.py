# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The copies that are kept from before a volume was emptied, and from before a migration."""

import re
import time
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.deploy import operations
from flotilla.etcd import op_put
from flotilla.fleetd.data import kept_copies
from flotilla.fleetd.data.users import Users
from flotilla.messages.volumes import Volume, is_old_copy
from flotilla.store.model import encode_record

STANDBY = "x-flotilla: {db: {standby: 10s}}"


def write(shop: Shop, version: int, ours: str = STANDBY) -> None:
    db = "db: {image: db, volumes: ['data:/data']}"
    migrate = f"migrate: {{image: 'migrate:{version}', volumes: ['data:/data']}}"
    web = f"web: {{image: 'web:{version}', depends_on: {{migrate: {{condition: service_completed_successfully}}}}}}"
    text = f"name: shop\nservices: {{{db}, {migrate}, {web}}}\nvolumes: {{data: }}\n{ours}\n"
    (shop.folder / "compose.yaml").write_text(text)


def deploy(shop: Shop, ours: str = STANDBY) -> None:
    shop.cluster.volumes["a"], shop.cluster.files = {"shop_data"}, {"shop_data": 500}
    write(shop, 1, ours)
    shop.ok("up")


def list_kept(shop: Shop, letter: str = "a") -> list[str]:
    """Return the labels of the copies on a machine's disk, without their last part."""
    time.sleep(2)  # for those that are superseded to go
    names = (name for name in shop.cluster.volumes[letter] if name.startswith("shop_data."))
    return sorted(name.removeprefix("shop_data.").rpartition("-")[0] for name in names)


def have_files(shop: Shop, count: int) -> None:
    shop.cluster.files = {"shop_data": count}
    time.sleep(25)  # two copies


def test_the_last_full_copy_of_an_emptied_volume_is_kept_and_restored_as_the_notice_says(shop: Shop) -> None:
    deploy(shop)
    have_files(shop, 100)
    assert (list_kept(shop), shop.list_data_notices()) == ([], [])
    have_files(shop, 2)
    (notice,) = shop.list_data_notices()
    assert (list_kept(shop), "shop_data has lost all or most of its files" in shop.refused("status")) == (
        ["full"],
        True,
    )
    shop.ok(*re.findall("'flotilla ([^']*)'", notice)[0].split(), "--yes")
    assert shop.list_data_notices() == []


def test_a_spool_has_two_copies_at_most_and_one_notice(shop: Shop) -> None:
    deploy(shop)
    have_files(shop, 0)
    first = shop.list_data_notices()
    for _round in range(2):
        have_files(shop, 1)
        have_files(shop, 0)
    assert (list_kept(shop), shop.list_data_notices(), len(first)) == (["full", "refilled"], first, 1)


def test_a_spool_whose_copy_was_given_up_is_no_notice_again(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    deploy(shop)
    have_files(shop, 0)
    shop.ok(*re.findall("'flotilla ([^']*)'", shop.list_data_notices()[0])[1].split(), "--yes")
    have_files(shop, 500)
    have_files(shop, 0)
    assert (list_kept(shop), "Nothing needs attention" in shop("status")[1]) == (["refilled"], True)
    monkeypatch.setattr(kept_copies, "HABIT_SECONDS", 20)
    have_files(shop, 500)
    have_files(shop, 0)
    assert (list_kept(shop), len(shop.list_data_notices())) == (["full"], 1), "after a long time it is news again"


def test_a_copy_on_a_retired_machine_is_no_notice_and_hides_none(shop: Shop) -> None:
    deploy(shop)
    api, label = shop.cluster.api, "full-20200101T000000"
    copy = Volume(f"shop_data.{label}", "9" * 32, "shop", used=True, kept_until=1, copy_of="shop_data", label=label)
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.volume(*copy.key), encode_record(copy))]))
    assert shop.list_data_notices() == []
    have_files(shop, 0)
    assert (list_kept(shop), len(shop.list_data_notices())) == (["full"], 1)


def test_copies_go_before_the_disk_is_full_but_for_the_last_of_lost_files(shop: Shop) -> None:
    deploy(shop)
    write(shop, 2)
    shop.ok("up")
    have_files(shop, 0)
    assert list_kept(shop) == ["before-2", "full"]
    shop.cluster.lacks_room = True
    time.sleep(70)
    assert list_kept(shop) == ["full"]
    records = shop.cluster.run(shop.cluster.api.volumes.read_records())
    assert Users(records).old_copies() == [], "nor does it make room for a move"


def test_down_takes_a_copy_that_was_kept_after_it_had_listed_the_volumes(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    def list_and_empty(*arguments: object) -> object:
        listed = volumes_of(*arguments)
        have_files(shop, 0)
        return listed

    deploy(shop)
    volumes_of = operations.volumes_of
    monkeypatch.setattr(operations, "volumes_of", list_and_empty)
    shop.ok("down", "--volumes", "--yes")
    assert (list_kept(shop), shop.list_data_notices()) == ([], [])


def test_a_copy_that_a_person_has_named_does_not_count_as_one_that_goes() -> None:
    labels = ("before-17-0a1f", "full-20270108T120000", "before-17-upgrade", "before-2027-01")
    assert [is_old_copy(f"data.{label}") for label in labels] == [True, True, False, False]


def test_no_empty_copy_counts_while_the_full_one_cannot_be_set_aside(shop: Shop) -> None:
    deploy(shop)
    shop.cluster.failures = {(letter, "stage-volumes", False): "has no room" for letter in "abc"}
    have_files(shop, 0)
    records = shop.cluster.run(shop.cluster.api.volumes.read_records())
    assert {one.files.get("shop_data") for one in records.snapshots.values() if one.name} == {500}
    del shop.cluster.failures["b", "stage-volumes", False], shop.cluster.failures["c", "stage-volumes", False]
    wait("the standby's copy", SECONDS, lambda: list_kept(shop, "b") + list_kept(shop, "c") == ["full"])


def test_a_rollback_names_the_copy_from_before_its_migration(shop: Shop) -> None:
    deploy(shop)
    write(shop, 2)
    shop.ok("up")
    assert list_kept(shop) == ["before-2"]
    for version in (3, 4, 5):
        shop.cluster.fail(f"web:{version}")
        write(shop, version)
        said = shop.refused("up")
        assert f"restore --from shop_data.before-{version}-" in said
    assert list_kept(shop) == ["before-3", "before-5"], "only the first has data that no failed release has migrated"
    assert "now with the data of" in shop.ok(*re.findall("'flotilla (-p shop restore[^']*)'", said)[0].split(), "--yes")


def test_a_kept_copy_goes_at_its_time(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kept_copies, "KEPT_SECONDS", 30)
    deploy(shop)
    write(shop, 2)
    shop.ok("up")
    assert list_kept(shop) == ["before-2"]
    wait("its removal", SECONDS, lambda: not list_kept(shop))


@pytest.mark.parametrize("ours", ["", STANDBY], ids=["no snapshots", "the snapshot fails"])
def test_a_rollback_says_that_no_copy_was_kept(shop: Shop, ours: str) -> None:
    deploy(shop, ours)
    shop.cluster.failures["a", "stage-volumes", False] = "has no room"
    shop.cluster.fail("web:2")
    write(shop, 2, ours)
    assert "was not undone: no copy of the data from before it was kept" in shop.refused("up")


def test_down_takes_what_a_machine_sets_aside_after_it_had_listed_the_volumes(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    def list_and_return(*arguments: object) -> object:
        listed, api = volumes_of(*arguments), shop.cluster.api
        record = shop.cluster.run(api.volumes.read_records()).volumes["a" * 32, "shop_data"]
        record = replace(record, leftovers={"b" * 32: "aside-20270108T120000"})
        shop.cluster.volumes["b"] = {"shop_data"}
        shop.cluster.run(api.etcd.txn([], [op_put(api.keys.volume(*record.key), encode_record(record))]))
        return listed

    deploy(shop, "")
    volumes_of = operations.volumes_of
    monkeypatch.setattr(operations, "volumes_of", list_and_return)
    shop.ok("down", "--volumes", "--yes")
    assert ("b", "keep-aside", False) in shop.cluster.tasks
    assert (shop.cluster.volumes["a"], shop.cluster.volumes["b"]) == (set(), set())
