# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A replica that systemd starts again, without fleetd's check, keeps its /folder."""

import json
from unittest import mock

import pytest

from flotilla.messages.volume_calls import CheckVolumes
from flotilla.messages.volumes import Volume
from flotilla.node import required_volumes, storage, volume_tasks
from flotilla.supervisor import host
from flotilla.supervisor.inspection import Inspection, Mounted
from flotilla.supervisor.unit_containers import UnitContainers

UNIT = "shop-db@1.service"


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.setattr(host, "ROOT", "")
    monkeypatch.setattr(host, "STATE", tmp_path / "run")
    monkeypatch.setattr(host, "UNIT_FILES", str(tmp_path))
    monkeypatch.setattr(required_volumes, "FOLDER", str(tmp_path / "required"))
    monkeypatch.setattr(storage, "FOLDER_MARKERS", tmp_path / "markers")
    monkeypatch.setattr(volume_tasks, "STATE", tmp_path / "state")
    (tmp_path / "required" / UNIT).mkdir(parents=True)
    (tmp_path / UNIT).write_text(f"[X-Fleet]\nData={tmp_path}/absent\nData={tmp_path}/data\n")
    (tmp_path / "data/rows").mkdir(parents=True)
    return tmp_path / "data"


def start_first_container(data):
    container = Inspection("id", "db", {}, mounts=(Mounted(f"{data}/rows", "/rows"),))
    UnitContainers(UNIT, mock.Mock(containers=mock.Mock(known={"id": container}))).adopt("id")


def pass_check(data):
    volume_tasks.check(CheckVolumes((Volume(str(data), "a"),), UNIT))


def find_refusal(source):
    return required_volumes.find_refusal(UNIT, [str(source)], host.locate)


@pytest.mark.parametrize("begin", [start_first_container, pass_check])
def test_a_folder_that_is_gone_is_refused_until_it_is_given_up(data, begin):
    begin(data)
    assert find_refusal(data / "rows") == ""
    data.rename(data.with_name("other"))
    assert f"{data} has had data on this machine, and is gone" in find_refusal(data / "rows")
    assert find_refusal(data.with_name("other")) == ""
    storage.Storage(str(data)).forget()  # flotilla volume rm
    assert find_refusal(data / "rows") == ""


def test_an_empty_folder_is_refused_only_on_another_file_system(data, tmp_path):
    pass_check(data)
    (data / "rows").rmdir()
    assert find_refusal(data) == ""
    (entry,) = (tmp_path / "required" / UNIT).iterdir()
    entry.write_text(json.dumps([str(data), data.stat().st_dev + 1]))
    assert "mount its disk" in find_refusal(data)
    (data / "put back").touch()
    assert find_refusal(data) == ""
