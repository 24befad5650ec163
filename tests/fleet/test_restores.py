# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A restore takes the backup that was meant, and harms no data beside it."""

from __future__ import annotations

import json
from datetime import timedelta
from pathlib import Path

import pytest
from shop import Shop
from test_volumes import FIRST, NOON, Machine

from flotilla.client.errors import CtlError
from flotilla.common.backups import parse_moment
from flotilla.common.machine_requests import RESTORE, VolumeTask
from flotilla.common.volumes import Volume, VolumeStatus
from flotilla.node import replica, volume_tasks, volumes
from flotilla.node.restic import Backup

SHARING = """
name: shop
services:
  db: {image: db, volumes: ['own:/own', 'shared:/shared']}
  other: {image: other, volumes: ['shared:/shared']}
volumes: {own: {}, shared: {}}
x-flotilla:
  db: {backup: {target: 'rest:http://backups/', password: word}}
"""


@pytest.mark.parametrize("more", ["", "  other: {schedule: daily}"])
def test_a_writer_of_any_volume_in_the_backup_has_to_stop(shop: Shop, more: str) -> None:
    (shop.folder / "compose.yaml").write_text(SHARING + more)
    shop.ok("up")
    assert "writes to shop_shared too" in shop.refused("volume", "restore", "--yes", "shop_own")
    assert RESTORE not in [action for _letter, action, _final in shop.cluster.tasks]
    shop.ok("stop", "other")
    shop.ok("volume", "restore", "--yes", "shop_own")


@pytest.fixture
def grown(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    """A replica that has got the folder ``new`` after its only backup."""
    machine = Machine(tmp_path, monkeypatch)
    machine.write("rows")
    machine.call("save")
    machine.more = [f"{tmp_path}/new:/new"]
    # an update in place runs no "prepare"
    machine.configure(sources={"/data": str(machine.data), "/new": f"{tmp_path}/new"})
    (tmp_path / "new").mkdir()
    return machine


def test_a_volume_that_is_newer_than_the_backup_keeps_its_files(grown: Machine) -> None:
    (photo := grown.folder / "new/photo").touch()
    task = VolumeTask(RESTORE, str(grown.data), final=True, units=("db@1.service",))
    assert str(photo.parent) in volume_tasks.restore(grown.session(), task).text
    assert grown.call("prepare") == "saved-0"
    assert photo.exists()
    assert "warning" not in grown.record


def test_a_volume_is_not_restored_from_a_backup_without_it(grown: Machine) -> None:
    with pytest.raises(CtlError, match="choose a later backup"):
        volume_tasks.restore(grown.session(), VolumeTask(RESTORE, f"{grown.folder}/new", units=("db@1.service",)))


def test_the_playbook_hears_of_writers_and_of_what_is_replaced(
    grown: Machine, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(volumes, "judge_restore", lambda *_given: "web writes too")
    grown.command("find", "db@1.service", "2100-01-01")
    answer = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert (answer["folders"], answer["refusal"]) == (["/data"], "web writes too")


@pytest.mark.parametrize("seconds", [0, 86400])
def test_a_volume_that_starts_empty_is_a_notice(grown: Machine, monkeypatch: pytest.MonkeyPatch, seconds: int) -> None:
    monkeypatch.setattr(replica, "LOSS_SECONDS", seconds)
    grown.become_another()
    assert grown.call("prepare") == "saved-0"
    assert f"{grown.folder}/new" in grown.record["warning"]
    grown.call("save")
    assert ("warning" in grown.record) == bool(seconds)


def test_a_listed_time_selects_its_backup() -> None:
    meant, later = Backup("meant", NOON + timedelta(seconds=7.6)), Backup("later", NOON + timedelta(seconds=8))
    listed = VolumeStatus(Volume("data", "a"), backup=meant.time.isoformat()).at_risk.removeprefix("changes since ")
    for moment in map(parse_moment, (listed, "2026-12-20 13:00:07 UTC+01:00", "2026-12-20T12:00:07Z")):
        assert replica.chosen([FIRST, meant, later], moment) == meant
        assert replica.is_restored(replica.Record(restored=meant.time.isoformat()), meant, moment)
