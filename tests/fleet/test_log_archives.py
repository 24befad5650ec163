# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether the leader has a log sent to the backup target when its spooling does not end well."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from flotilla.fleetd.data import log_archive
from flotilla.fleetd.data.work import WorkError


@pytest.fixture
def upload(monkeypatch):
    record = SimpleNamespace(backup=SimpleNamespace(local_to="", log=1), has_new_target=False, windows={})
    worker, spool, send, note = Mock(), AsyncMock(), AsyncMock(), AsyncMock()
    worker.leader.records.get_protection.return_value = record
    monkeypatch.setattr(log_archive, "read_current", AsyncMock(return_value=(Mock(), Mock())))
    monkeypatch.setattr(log_archive, "spool_log", spool)
    monkeypatch.setattr(log_archive, "change_protection", note)
    monkeypatch.setattr(log_archive.LogArchives, "_send", send)
    return SimpleNamespace(run=log_archive.LogArchives(worker)._archive, spool=spool, send=send, note=note)


async def test_what_was_received_is_sent_after_a_failure(upload):
    upload.spool.side_effect = WorkError("the disk is full")
    await upload.run("shop")
    upload.send.assert_awaited_once()
    assert upload.note.await_args.args[-1].args[-1].endswith("backup target: the disk is full")


async def test_a_leader_that_ends_begins_no_upload(upload):
    """It would wait for it, though its own machine answers no more."""
    upload.spool.side_effect = asyncio.CancelledError
    with pytest.raises(asyncio.CancelledError):
        await upload.run("shop")
    upload.send.assert_not_awaited()
