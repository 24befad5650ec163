# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Large files that are joined for a container."""

from pathlib import Path

import pytest

from flotilla.spec.replica import PlacedFile
from flotilla.supervisor import files, host


def test_a_joined_file_goes_when_fleet_has_removed_a_part(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host, "STATE", tmp_path)
    parts = [tmp_path / name for name in "ab"]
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
