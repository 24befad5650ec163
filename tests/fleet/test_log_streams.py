# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine resumes the streams of logs by itself only while it misses etcd."""

import asyncio
from types import SimpleNamespace

from flotilla.fleetd.agent import log_streams
from flotilla.messages.commit_logs import RECEIVED
from flotilla.messages.machine_requests import MachineReport
from flotilla.runtime.clock import now
from flotilla.runtime.tasks import cancel_and_wait


async def test_only_a_machine_with_a_stream_and_without_etcd_starts_a_process(tmp_path, monkeypatch):
    async def ask(request):
        names.add(request.calls[0].name)
        return MachineReport()

    monkeypatch.setattr(log_streams, "STREAMS", tmp_path)
    monkeypatch.setattr(log_streams, "LOOK_SECONDS", 0.01)
    names, fence = set(), SimpleNamespace(lease_end=now())
    task = asyncio.create_task(log_streams.keep_resuming(fence, 0.05, ask))
    await asyncio.sleep(0.2)
    fence.lease_end = now() + 60
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop" / RECEIVED).touch()
    await asyncio.sleep(0.2)
    assert not names
    fence.lease_end = now()
    await asyncio.sleep(0.2)
    await cancel_and_wait(task)
    assert names == {"resume-logs"}
