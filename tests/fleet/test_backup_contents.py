# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What comes back from a backup on another machine, with a real restic. Volumes are folders of the test."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from support import debian

from flotilla.client.errors import CtlError
from flotilla.common.backups import BackupState
from flotilla.node import replica, restic, volumes

MOUNTS = ["db:/data", "uploads:/uploads", "bound:/bound", "site/inner:/inner"]


@pytest.fixture
def engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, dict[str, Any]]:
    """The volumes of the machine, as docker describes them."""
    known: dict[str, dict[str, Any]] = {}
    run = restic.run

    def with_docker(words: Sequence[str], *more: Any) -> str:
        if words[0] != "docker":
            return run(words, *more)
        if words[1] == "volume":
            (folder := tmp_path / "machine" / words[-1]).mkdir(parents=True)
            options = dict(one.split("=", 2)[1:] for one in words[3:-1])
            known[words[-1]] = {"Name": words[-1], "Mountpoint": str(folder), "Options": options}
        return ""

    monkeypatch.setattr(restic, "run", with_docker)
    monkeypatch.setattr(restic, "MOUNTS", str(tmp_path / "mounts"))
    monkeypatch.setattr(replica, "inspect_volume", lambda name: known.get(name, {}))
    monkeypatch.setattr(replica, "RECORDS", tmp_path / "machine")
    monkeypatch.setattr(replica, "STATE", tmp_path)
    for module in (replica, volumes):
        monkeypatch.setattr(module, "local_machine_id", lambda: "here")
    return known


def make_replica(folder: Path, record: dict[str, str]) -> replica.Replica:
    """:arg record: that of the cluster"""

    def remember(_name: str, **changes: str) -> dict[str, str]:
        record.update(changes)
        return record

    settings = {
        "target": str(folder / "repository"),
        "environment": {"RESTIC_PASSWORD": "word", "RESTIC_CACHE_DIR": str(folder / "cache")},
        "before": "",
        "copies": {"/data": "/uploads/co[p]y"},
        "volume_options": {"bound": ["type=none", "o=bind", f"device={folder}/machine/disk"]},
        "restore": True,
        "global": False,
    }
    session: Any = SimpleNamespace(client=SimpleNamespace(unit=lambda _name: None, backup=remember))
    return replica.Replica(session, "db@1.service", "db-1", settings)


@pytest.mark.root
def test_all_that_a_replica_has_written_comes_back(
    engine: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", f"{debian.program('restic', 'restic').parent}:{os.environ['PATH']}")
    machine, record = tmp_path / "machine", dict[str, str]()
    (first := make_replica(tmp_path, record)).find_volumes(MOUNTS)
    kept = ["uploads/photo", "uploads/copy", "disk/file", "site/inner/page"]
    for name in (*kept, "db/changing", "uploads/co[p]y/dump", "site/of-another-service"):
        (machine / name).parent.mkdir(exist_ok=True)
        (machine / name).write_text(name)
    (backup,) = volumes._back_up(first, at_rest=False)
    saved = [name for name in ("db", "uploads", "bound", "site") if BackupState(**record).time_of(name)]
    assert saved == ["db", "uploads", "bound"]

    shutil.rmtree(machine)
    engine.clear()
    (second := make_replica(tmp_path, record)).find_volumes(MOUNTS)
    second.restore(backup, [backup], is_old=False)
    assert {str(one.relative_to(machine)) for one in machine.glob("*/**/*") if one.is_file()} == {*kept, "db/dump"}


@pytest.mark.parametrize("volume", [{"Driver": "other"}, {"Options": {"type": "nfs", "device": ":/share"}}])
def test_a_volume_whose_files_are_not_at_its_mount_point_is_not_saved_empty(
    engine: dict[str, Any], tmp_path: Path, volume: dict[str, Any]
) -> None:
    engine["db"] = {"Name": "db", "Mountpoint": str(tmp_path), **volume}
    with pytest.raises(CtlError, match="db is mounted only while a container runs"):
        make_replica(tmp_path, {}).find_volumes(MOUNTS)


def test_a_link_in_place_of_a_subfolder_is_not_followed(engine: dict[str, Any], tmp_path: Path) -> None:
    engine["site"] = {"Name": "site", "Mountpoint": str(tmp_path)}
    (tmp_path / "inner").symlink_to(tmp_path)
    with pytest.raises(OSError, match="no link is followed"):
        make_replica(tmp_path, {}).find_volumes(MOUNTS)
