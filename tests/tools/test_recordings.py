# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Examples and test applications give the units and files that tests/recordings holds.

A changed unit restarts or reloads users' containers with their next deployment. If that is meant, run
``make recordings`` and read the difference with ``git diff``.
"""

import pytest
from support import recordings

SOURCES = recordings.sources()


def test_each_source_has_a_recording_and_each_recording_a_source() -> None:
    assert {path.name for path in recordings.FOLDER.glob("*.txt")} == SOURCES.keys(), "run make recordings"


@pytest.mark.parametrize("name", sorted(SOURCES))
def test_units_and_files_are_as_recorded(name: str) -> None:
    assert recordings.record(SOURCES[name]) == (recordings.FOLDER / name).read_text()
