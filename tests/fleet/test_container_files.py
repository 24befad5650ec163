# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Large files that are joined for a container, and writable ones that are copied into its volume."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from flotilla.spec.replica import PlacedFile
from flotilla.supervisor import files, host
from flotilla.supervisor.inspection import Inspection, Mounted


@dataclass
class Machine:
    """A volume that containers see at /www, and what the supervisor has said."""

    folder: Path
    said: list[str] = field(default_factory=list)

    @property
    def volume(self) -> Path:
        return self.folder / "volume"

    def copy(self, contents: dict[str, str], service: str = "web") -> list[files.Copied]:
        placed = []
        for number, (name, text) in enumerate(contents.items()):
            (self.folder / str(number)).write_text(text)
            placed.append(PlacedFile(f"/www/{name}", [str(self.folder / str(number))], writable=True))
        known = Inspection(
            "id", service, {"flotilla.service": service}, mounts=(Mounted(str(self.volume), "/www", True),)
        )
        return files.copy_writable(placed, known, "", self.said.append)

    def contents(self) -> dict[str, str]:
        """By path; those that were kept aside are in the folder replaced, without their time."""
        found = {
            str(path.relative_to(self.volume)): path.read_text() for path in self.volume.rglob("*") if path.is_file()
        }
        del found[files.RECORD]
        return {name.removeprefix(".flotilla/").partition(".")[0]: text for name, text in found.items()}


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    monkeypatch.setattr(host, "STATE", tmp_path)
    monkeypatch.setattr(host, "ROOT", "")
    (tmp_path / "volume").mkdir()
    return Machine(tmp_path)


def test_what_the_container_changes_stays_until_the_release_changes_it_and_is_never_lost(machine: Machine) -> None:
    first = {"a": "1", "deep/b": "1", "c": "1", "d": "1"}
    files.commit(machine.copy(first))
    for name in ("a", "c", "own"):
        (machine.volume / name).write_text("mine")
    files.commit(machine.copy(first))
    assert machine.contents() == {**first, "a": "mine", "c": "mine", "own": "mine"}
    files.commit(machine.copy({"a": "2", "deep/b": "2"}))
    assert machine.contents() == {"a": "2", "deep/b": "2", "own": "mine", "replaced/a": "mine", "replaced/c": "mine"}
    assert len(machine.said) == 2


def test_an_update_that_fails_leaves_the_volume_as_it_was(machine: Machine) -> None:
    files.commit(machine.copy({"a": "1", "b": "1"}))
    (machine.volume / "a").write_text("mine")
    files.undo(machine.copy({"a": "2", "new": "2"}))
    files.commit(machine.copy({"a": "1", "b": "1"}))
    assert machine.contents() == {"a": "mine", "b": "1"}


def test_a_service_leaves_the_files_of_another_alone(machine: Machine) -> None:
    files.commit(machine.copy({"a": "1"}))
    files.commit(machine.copy({"b": "1"}, service="worker"))
    assert machine.contents() == {"a": "1", "b": "1"}


@pytest.mark.parametrize("link", ["deep", ".flotilla"])
def test_no_link_to_a_folder_is_followed(machine: Machine, link: str) -> None:
    (outside := machine.folder / "outside").mkdir()
    (machine.volume / link).symlink_to(outside)
    with pytest.raises(NotADirectoryError):
        machine.copy({"a": "1", "deep/b": "1"})
    assert not [*outside.iterdir(), *machine.volume.glob("a")]


def test_no_link_in_place_of_a_file_and_no_record_leads_out(machine: Machine) -> None:
    (outside := machine.folder / "outside").write_text("of the machine")
    (machine.volume / "a").symlink_to(outside)
    files.commit(machine.copy({"a": "1"}))
    (machine.volume / files.RECORD).write_text(json.dumps({"../outside": ["", "web"]}))
    with pytest.raises(OSError, match="outside of the volume"):
        machine.copy({"a": "2"})
    assert (outside.read_text(), (machine.volume / "a").read_text()) == ("of the machine", "1")


def test_a_joined_file_goes_when_fleet_has_removed_a_part(machine: Machine) -> None:
    parts = [machine.folder / name for name in "ab"]
    for part in parts:
        part.write_text(part.name)
        part.chmod(0o440)
    joined = Path(files.join_parts(PlacedFile("/x", [str(part) for part in parts])))
    assert (joined.read_text(), joined.stat().st_mode & 0o777) == ("ab", 0o440)
    files.remove_unused_joined()
    assert joined.exists()
    parts[1].unlink()
    files.remove_unused_joined()
    assert not list(joined.parent.iterdir())
