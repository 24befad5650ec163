# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The delivery of a project's files, from a folder through their archive into a volume that a container changes."""

import hashlib
import os
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from flotilla.compose.trees import read_tree
from flotilla.messages.machine_calls import EngineVersion
from flotilla.spec.container import ContainerConfig, Mount
from flotilla.spec.project_files import FILE, FOLDER, ProjectFiles, Stat, pack
from flotilla.spec.replica import ReplicaSpec
from flotilla.supervisor import file_copies, host, volume_parts
from flotilla.supervisor.create_request import build_request
from flotilla.supervisor.project_files.folder import STAMP, Folder
from flotilla.supervisor.project_files.merge import plan_merge
from flotilla.supervisor.project_files.volume import RECORD, ProjectVolume

Edits = Mapping[str, str | None]
FIRST = {"a": "1", "deep/b": "1", "deep/c": "1"}


def edit(folder: Path, edits: Edits) -> None:
    """Write files, or for None remove a file or folder."""
    for name, text in edits.items():
        if text is None:
            (shutil.rmtree if (folder / name).is_dir() else os.unlink)(folder / name)
        else:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)


def read(folder: Path) -> dict[str, str]:
    return {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}


class Machine:
    """A folder of the ``project``, and the ``data`` of its volume."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.project, self.data = folder, folder / "project", folder / "_data"
        self.data.mkdir()
        self.volume = ProjectVolume(self.data, folder)

    def store(self, **more: Any) -> ProjectFiles:
        parts = []
        for _name, piece in pack(read_tree(str(self.project)).entries):
            parts.append(str(path := self.folder / hashlib.sha256(piece).hexdigest()))
            path.write_bytes(piece)
        return ProjectFiles("./conf", volume="shop_conf", parts=parts, **more)

    def up(self, edits: Edits, may_go_back: bool = False, **more: Any) -> list[str]:
        edit(self.project, edits)
        return self.volume.deliver(self.store(**more), ["nested/file"], ["a"], may_go_back)


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    (made := Machine(tmp_path)).up(FIRST)
    return made


@pytest.mark.parametrize(
    ("container", "project", "result"),
    [
        ({}, {"a": "2", "new/d": "2", "deep": None}, {"a": "2", "new/d": "2"}),
        ({}, {"a": None, "a/x": "2", "deep/": None, "deep": "2"}, {"a/x": "2", "deep": "2"}),
        ({"a": "x", "own": "x", "deep/b": None}, {"deep/c": "2"}, {"a": "x", "own": "x", "deep/c": "2"}),
        ({"a": "x"}, {"a": None}, {**FIRST, "a": "x"}),
        ({"a": "2"}, {"a": "2"}, {**FIRST, "a": "2"}),
        ({"deep": None}, {"deep/b": "2"}, {"a": "1", "deep/b": "2"}),
        ({"deep/own": "x"}, {"deep/b": None}, {"a": "1", "deep/c": "1", "deep/own": "x"}),
        # a checkout without the database that another one has brought
        ({"deep/b": "x"}, {"deep": None}, {**FIRST, "deep/b": "x"}),
        ({"own": "x"}, {"a": None, "deep": None}, {**FIRST, "own": "x"}),
    ],
)
def test_edits_arrive_around_what_was_written(
    machine: Machine, container: Edits, project: Edits, result: Edits
) -> None:
    edit(machine.data, container)
    assert machine.volume.is_written() == bool(container)
    assert machine.up(project) == []
    assert read(machine.data) == result


@pytest.mark.parametrize("name", ["a", "new"])
def test_a_conflict_changes_nothing_until_overwriting_is_allowed(machine: Machine, name: str) -> None:
    edit(machine.data, {name: "x"})
    with pytest.raises(OSError, match=f"./conf/{name} was edited in the project.*overwrite_files"):
        machine.up({name: "2", "deep/b": "2"}, may_go_back=True)
    with pytest.raises(OSError, match="was edited"):
        machine.volume.check(machine.store())
    assert read(machine.data) == {**FIRST, name: "x"}
    (said,), (kept,) = machine.up({}, overwrites=True), machine.folder.glob("replaced-*")
    assert (read(machine.data), read(kept)) == ({**FIRST, name: "2", "deep/b": "2"}, {name: "x"})
    assert kept.name in said


@pytest.mark.parametrize("edits", [{"a": "2"}, {"deep/b": "2"}, {"deep/b": None}, {"new": "2"}])
def test_what_a_container_writes_during_a_delivery_stays(machine: Machine, edits: Edits) -> None:
    def plan_and_write(*listings: Any) -> Any:
        edit(machine.data, dict.fromkeys(edits, "written"))
        return plan_merge(*listings)

    planning = mock.patch("flotilla.supervisor.project_files.volume.plan_merge", plan_and_write)
    with planning, pytest.raises(OSError, match=f"a container has written {min(edits)} just as"):
        machine.up({**edits, "deep/c": "2"})
    machine.up(dict.fromkeys(edits) | FIRST, may_go_back=True)
    assert (read(machine.data), machine.volume.is_written()) == ({**FIRST, **dict.fromkeys(edits, "written")}, True)


POSTGRES = {"pg/PG_VERSION": "17", "pg/global/pg_control": "1", "pg/base/1": "1", "pg/postgresql.conf": "1"}
DATABASES = {**POSTGRES, "app.db": "1", "appendonlydir/1.aof": "1"}


@pytest.mark.parametrize("overwrites", [False, True])
@pytest.mark.parametrize(
    ("container", "project"),
    [
        ({"pg/global/pg_control": "x"}, {"pg/base/2": "2"}),
        ({"pg/base/3": "x"}, {"pg/base/1": "2", "pg/global/pg_control": "2"}),
        ({"appendonlydir/1.aof": "x"}, {"appendonlydir/2.aof": "2"}),
        ({"app.db": "x"}, {"app.db-wal": "2"}),
        ({"0": "x", "app.db-wal": "x", "z": "x"}, {"app.db": "2"}),
    ],
)
def test_files_of_two_databases_never_mix(machine: Machine, container: Edits, project: Edits, overwrites: bool) -> None:
    machine.up(DATABASES)
    edit(machine.data, container)
    before = read(machine.data)
    with pytest.raises(OSError, match="belongs to a database that a container has written to"):
        machine.up(project, overwrites=overwrites)
    (machine.folder / RECORD).unlink()  # after a move the service has to start, also for a second time
    for _start in range(2):
        machine.up({}, may_go_back=True, overwrites=overwrites)
        assert read(machine.data) == before


def test_settings_arrive_beside_a_database_and_its_removal_from_the_project_leaves_it_whole(machine: Machine) -> None:
    machine.up(DATABASES)
    edit(machine.data, written := {"pg/global/pg_control": "x", "appendonlydir/1.aof": "x", "app.db-wal": "x"})
    machine.up(edits := {"pg/postgresql.conf": "2", "a": "2"})
    machine.up({"pg": None, "pg/.gitkeep": "", "app.db": None, "appendonlydir": None})
    assert read(machine.data) == {**FIRST, **DATABASES, **written, **edits, "pg/.gitkeep": ""}


def test_a_database_that_was_only_read_takes_edits(machine: Machine) -> None:
    machine.up(DATABASES)
    edit(machine.data, {"app.db-wal": "", "app.db-shm": "x"})
    machine.up(edits := {"app.db": "2", "pg/base/2": "2"})
    assert edits.items() <= read(machine.data).items()


def test_the_version_before_starts_with_what_the_failed_one_has_written(machine: Machine) -> None:
    machine.up({"a": "2", "deep/b": "2"})
    edit(machine.data, {"a": "x"})
    assert "./conf/a stays as the volume" in machine.up(FIRST, may_go_back=True)[0]
    assert read(machine.data) == {**FIRST, "a": "x"}


def test_what_engines_and_entry_points_do_at_each_start_is_no_write(machine: Machine) -> None:
    edit(machine.data, {"a": "1", "nested/file": ""})
    (machine.data / "a").chmod(0o600)
    (machine.data / "cache/empty").mkdir(parents=True)
    assert not machine.volume.is_written()
    (machine.data / "cache/empty/installed").touch()
    assert machine.volume.is_written()


def test_a_file_that_is_mounted_alone_stays_the_same_file(machine: Machine) -> None:
    with (machine.data / "a").open("a") as mounted:
        machine.up({"a": "2"})
        mounted.write("x")
    assert read(machine.data)["a"] == "2x"


@pytest.mark.parametrize("starts_between", [True, False])
def test_edits_arrive_after_a_move_which_leaves_the_record_behind(machine: Machine, starts_between: bool) -> None:
    edit(machine.data, {"a": "x"})
    (machine.folder / RECORD).unlink()
    assert not starts_between or machine.up({}) == []
    machine.up({"deep/b": "2", "new": "2"})
    assert read(machine.data) == {**FIRST, "a": "x", "deep/b": "2", "new": "2"}


def test_nothing_is_mixed_into_data_that_were_copied_from_elsewhere(tmp_path: Path) -> None:
    edit((machine := Machine(tmp_path)).data, {"a": "x"})
    assert "./conf/a (and 3 more) stays" in machine.up(FIRST)[0]
    assert read(machine.data) == {"a": "x"}
    machine.up({}, overwrites=True)
    assert read(machine.data) == FIRST


def test_a_delivery_that_was_cut_is_taken_back(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_arguments: object) -> None:
        raise OSError("the disk is full")

    with monkeypatch.context() as patch, pytest.raises(OSError, match="is full"):  # noqa: PT012
        patch.setattr(Folder, "adjust", fail)
        machine.up({"a": "2", "b": "2", "deep/b": None, "last/x": "2"})
    assert (read(machine.data), machine.volume.is_written()) == ({"a": "2", "b": "2", "deep/c": "1"}, False)
    assert machine.up({**FIRST, "b": None, "last": None}) == []
    assert read(machine.data) == FIRST


@pytest.mark.parametrize("name", ["a", "deep"])
def test_no_link_of_a_container_is_followed(machine: Machine, name: str) -> None:
    edit(outside := machine.folder / "outside", FIRST)
    edit(machine.data, {name: None})
    (machine.data / name).symlink_to(outside / name)
    with pytest.raises(OSError, match="remove it in the container"):
        machine.up({"a": "2", "deep/b": "2"}, overwrites=True)
    with pytest.raises(OSError, match=r"Not a directory|no longer a file"):  # as if it had come after the scan
        Folder(machine.data).rewrite("a" if name == "a" else "deep/b", Stat(FILE), memoryview(b"2"))
    assert read(outside) == FIRST


def test_a_new_owner_arrives_only_where_nothing_was_written() -> None:
    base, wanted = ({"": Stat(FOLDER, uid=uid)} for uid in (1000, 0))
    assert plan_merge(base, wanted, base).adjust == wanted
    assert plan_merge(base, wanted, {**base, "own": Stat(FILE)}).adjust == {}


def test_volume_and_copy_are_equal_to_the_project(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host, "STATE", machine.folder)
    (machine.project / "empty").mkdir(0o700)
    (machine.project / "link").symlink_to("deep")
    (machine.project / "50% \udcff\n").write_bytes(os.urandom(1_200_000))
    (machine.project / "a").chmod(0o600)
    machine.project.chmod(0o1777)
    machine.up({})
    copy = file_copies.provide_copy(files := machine.store()).source
    assert read_tree(copy) == read_tree(str(machine.data)) == read_tree(str(machine.project))
    file_copies.remove_unused_copies([])
    os.unlink(files.parts[0])
    file_copies.remove_unused_copies([copy])
    assert os.path.exists(copy)
    file_copies.remove_unused_copies([])
    assert not os.path.exists(copy)


def cut_delivery(machine: Machine, edits: Edits, method: str) -> None:
    """Deliver edits up to the first call of a method of Folder."""
    with mock.patch.object(Folder, method, side_effect=OSError("cut")), pytest.raises(OSError, match="cut"):
        machine.up(edits)


def test_a_write_counts_in_a_file_whose_delivery_was_once_cut(machine: Machine) -> None:
    cut_delivery(machine, {"a": "2"}, "rewrite")
    os.setxattr(machine.data / "a", STAMP, b"half written")  # its first step; then the disk was full
    machine.up(FIRST, may_go_back=True)
    edit(machine.data, {"a": "x"})
    assert machine.volume.is_written()
    with pytest.raises(OSError, match="was edited"):
        machine.up({"a": "3"})


def test_a_folder_gets_its_mode_after_a_delivery_that_was_cut(machine: Machine) -> None:
    (machine.project / "new").mkdir()
    (machine.project / "new").chmod(0o755)
    cut_delivery(machine, {}, "adjust")
    machine.up({})
    assert read_tree(str(machine.data)) == read_tree(str(machine.project))


@pytest.mark.parametrize(
    ("engine", "has_subpath"), [("docker 20.10.24+dfsg1", False), ("docker 26.1.5", True), ("podman 5.4.2", False)]
)
def test_the_engine_knows_the_volume_of_a_single_file_to_be_in_use(engine: str, has_subpath: bool) -> None:
    config = ContainerConfig(volumes=[Mount("shop_a", "/a", file="a")])
    spec = ReplicaSpec(
        service="web",
        name="web-1",
        image="x",
        config=config,
        project_files=[ProjectFiles("./a", volume="shop_a", file="a")],
    )
    mounts = volume_parts.name_file_volumes(spec, [Mount("/run/a", "/a")], EngineVersion(*engine.split()))
    asked = build_request(ContainerConfig(volumes=mounts), "x", "", "podman" in engine)["HostConfig"]
    subpaths = [(one["Source"], one["VolumeOptions"]["Subpath"], one["Target"]) for one in asked.get("Mounts", ())]
    assert subpaths == [("shop_a", "a", "/a")] * has_subpath
    assert [text.partition(":")[0] for text in asked.get("Binds", ())] == ([] if has_subpath else ["/run/a", "shop_a"])
