# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What reaches people when there is no leader: the message of a member of etcd, and the missing heartbeat."""

import asyncio
from pathlib import Path

import pytest
from aiohttp import test_utils, web

from flotilla.fleetd.leader import alarms
from flotilla.runtime.state_files import StateFiles

pytestmark = pytest.mark.usefixtures("virtual_time")


async def test_an_outage_is_told_once_also_across_a_restart(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    clock, told = [0.0], []
    monkeypatch.setattr(alarms, "now", lambda: clock[0])
    monkeypatch.setattr(alarms, "run_command", lambda _path, text: told.append(text.split()[0]))

    async def play(*problems: str) -> None:
        """A fleetd that looks every ten seconds."""
        alarm = alarms.OutageAlarm("command", "core-01", StateFiles(tmp_path))
        for problem in problems:
            alarm.observe(problem)
            clock[0] += 10
            await (alarm._sending or asyncio.sleep(0))

    await play("no leader", "no leader", "", "no leader", "")
    assert told == [], "an election is no outage"
    await play(*["no leader"] * 8)
    await play(*["no leader"] * 8)
    assert told == ["new:"]
    await play("", "")
    assert told == ["new:", "over:"]


async def test_a_heartbeat_says_why_it_failed_but_not_its_url(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(request: web.Request) -> web.Response:
        await asyncio.sleep(3 * (request.match_info["how"] == "hangs"))
        return web.Response(status=200 if request.match_info["how"] == "good" else 404)

    async def send(url: object) -> str:
        await asyncio.to_thread((tmp_path / "url").write_text, f"{url}\n")
        return await alarms.send_heartbeat(str(tmp_path / "url"))

    app = web.Application()
    app.router.add_get("/canary/{how}", answer)
    async with test_utils.TestServer(app) as server:
        good = server.make_url("/canary/good")
        assert await send(good) == ""
        assert await send(server.make_url("/canary/unknown")) == "it answers with status 404"
        monkeypatch.setattr(alarms, "HEARTBEAT_TIMEOUT", 0.5)
        assert await send(server.make_url("/canary/hangs")) == "it does not answer within 0.5 s"
    for failure in (await send(good), await send("canary")):
        assert failure
        assert "canary" not in failure
