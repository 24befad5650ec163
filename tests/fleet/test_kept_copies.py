# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The copies that are kept from before a volume was emptied, and from before a migration."""

import re
import time

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.fleetd.data import kept_copies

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
