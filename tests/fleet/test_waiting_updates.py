# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Security updates that nothing installs become a warning."""

import asyncio

from flotilla.fleetd.maintenance import waiting_updates
from flotilla.runtime.state_files import StateFiles
from flotilla.runtime.tasks import cancel_and_wait

SIMULATED = """\
Inst libssl3 [3.0.15-1] (3.0.17-1 Debian:12.12/oldstable, Debian-Security:12/oldstable-security [amd64]) []
Inst curl [8.5.0-2] (8.5.0-2ubuntu10.6 Ubuntu:24.04/noble-updates, Ubuntu:24.04/noble-security [amd64])
Inst tzdata [2024b-0] (2025b-0 Debian:12.12/oldstable [all])
Conf libssl3 (3.0.17-1 Debian-Security:12/oldstable-security [amd64])
"""


def test_only_security_updates_count_and_each_installed_version_has_its_own_time():
    before = {"libssl3=3.0.15-1": 1.0, "curl=8.5.0-1": 1.0}
    assert waiting_updates.note_waiting(SIMULATED, before, 9.0) == {"libssl3=3.0.15-1": 1.0, "curl=8.5.0-2": 9.0}


async def test_the_warning_comes_after_a_week_and_ends_with_the_update(tmp_path, monkeypatch):
    (answer := tmp_path / "answer").write_text(SIMULATED)
    days, told, sleep = [0.0], [], asyncio.sleep
    done = asyncio.Event()

    async def pass_four_days(_seconds):
        days[0] += 4
        if told[-1]:
            answer.write_text("")
        if len(told) == 5:
            done.set()
        await sleep(0)

    monkeypatch.setattr(waiting_updates, "SIMULATION", ("cat", str(answer)))
    monkeypatch.setattr(waiting_updates, "now", lambda: days[0] * 86400)
    monkeypatch.setattr(asyncio, "sleep", pass_four_days)
    task = asyncio.create_task(waiting_updates.watch_updates(StateFiles(tmp_path), told.append))
    await done.wait()
    await cancel_and_wait(task)
    assert told[:5] == [(), (), (), (waiting_updates.WARNING,), ()]
