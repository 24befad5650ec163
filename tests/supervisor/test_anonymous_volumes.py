# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a unit's next container gets of the anonymous volumes of the one before."""

import os

import pytest

from flotilla.supervisor import anonymous_volumes, host
from flotilla.supervisor.inspection import Inspection, Mounted


@pytest.fixture(params=[False, True], ids=["docker", "podman"])
def is_podman(request, monkeypatch):
    monkeypatch.setattr(host, "ROOT", "")
    monkeypatch.setattr(anonymous_volumes, "is_podman", lambda: request.param)
    return request.param


def make_container(folder, target):
    (folder / "_data").mkdir(parents=True)
    return Inspection(folder.name, folder.name, mounts=(Mounted(str(folder / "_data"), target, is_anonymous=True),))


def list_files(container):
    return sorted(os.listdir(container.mounts[0].source))


def test_what_was_written_goes_on_and_comes_back_after_a_failure(tmp_path, is_podman):
    old, new, third = (make_container(tmp_path / name, "/data/cache") for name in ("old", "new", "third"))
    assert not anonymous_volumes.list_handovers(old, new), "nothing has to stop first for an empty volume"
    (tmp_path / "old/_data/rows").touch()
    for _attempt in range(2):
        anonymous_volumes.hand_on(old, new)
        assert (list_files(old), list_files(new)) == ([], ["rows"])
    anonymous_volumes.hand_back(new, old)
    assert (list_files(old), list_files(new)) == (["rows"], [])
    anonymous_volumes.hand_on(old, third)
    assert list_files(third) == ["rows"]


def test_what_the_image_fills_is_new_in_each_container(tmp_path, is_podman):
    old, new = (make_container(tmp_path / name, "/app/node_modules") for name in ("old", "new"))
    (tmp_path / "old/_data/left-pad-1").touch()
    os.utime(tmp_path / "old/_data/left-pad-1", (1e9, 1e9))
    if not is_podman:
        (tmp_path / "new/_data/left-pad-2").touch()
    anonymous_volumes.hand_on(old, new)
    assert "left-pad-1" not in list_files(new)


def test_a_failed_container_gives_back_only_what_it_was_given(tmp_path, is_podman):
    old, new = (make_container(tmp_path / name, "/data") for name in ("old", "new"))
    (tmp_path / "new/_data/of-the-new-image").touch()
    anonymous_volumes.hand_back(new, old)
    assert list_files(old) == []


def test_tmp_is_not_handed_on(tmp_path, is_podman):
    old, new = (make_container(tmp_path / name, "/tmp") for name in ("old", "new"))
    (tmp_path / "old/_data/socket").touch()
    assert not anonymous_volumes.list_handovers(old, new)
