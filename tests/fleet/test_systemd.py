# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What systemd tells over D-Bus."""

import asyncio
import itertools
from pathlib import Path
from unittest.mock import Mock

import pytest
from dbus_fast import Message, Variant

from flotilla.fleetd.host import systemd
from flotilla.fleetd.host.systemd import (
    CASCADE,
    MANAGER,
    MANAGER_PATH,
    PROPERTIES,
    UNIT,
    UNIT_PATH,
    Ended,
    StopCanceledError,
    Systemd,
    SystemdError,
    unescape_path,
)

pytestmark = pytest.mark.usefixtures("virtual_time")


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/org/freedesktop/systemd1/unit/hello_2eservice", "hello.service"),
        ("/org/freedesktop/systemd1/unit/web_401_2eservice", "web@1.service"),
        ("/org/freedesktop/systemd1/unit/a_2db_5fc_5cx2d_2etimer", "a-b_c\\x2d.timer"),
        ("/org/freedesktop/systemd1/unit/bad_zz", ""),
    ],
)
def test_unit_names_of_object_paths(path: str, name: str) -> None:
    assert unescape_path(path) == name


async def test_how_jobs_end(tmp_path: Path) -> None:
    """As systemd 252 tells it: first of the job that failed, then of those that needed it."""
    ends: list[tuple[str, Ended]] = []
    connection = Systemd(lambda *_state: None, lambda: None, lambda: None, lambda *end: ends.append(end))

    def removed(name: str, result: str) -> None:
        body = [1, "/org/freedesktop/systemd1/job/1", name, result]
        connection._on_message(Message.new_signal(MANAGER_PATH, MANAGER, "JobRemoved", "uoss", body))

    def tested(name: str, met: bool) -> None:
        changed = {
            "ActiveState": Variant("s", "inactive"),
            "ConditionResult": Variant("b", met),
            "ConditionTimestamp": Variant("t", 1),
        }
        path = UNIT_PATH + name.replace(".", "_2e")
        connection._on_message(
            Message.new_signal(path, PROPERTIES, "PropertiesChanged", "sa{sv}as", [UNIT, changed, []])
        )

    removed("x.mount", "failed")
    removed("b.service", "dependency")
    removed("a.service", "dependency")
    tested("c.service", False)
    removed("c.service", "done")
    tested("c.service", True)
    removed("c.service", "done")
    await asyncio.sleep(2 * CASCADE)
    removed("d.service", "dependency")
    assert ends == [
        ("x.mount", Ended("failed")),
        ("b.service", Ended("dependency", "x.mount")),
        ("a.service", Ended("dependency", "x.mount")),
        ("c.service", Ended("condition")),
        ("c.service", Ended("done")),
        ("d.service", Ended("dependency")),
    ]


@pytest.mark.parametrize(
    ("inhibitor", "reboots"),
    [
        (["shutdown", "APT", "APT is installing or removing packages", "block", 0, 7], False),
        (["sleep:shutdown", "backup", "runs", "block", 0, 7], False),
        (["shutdown", "Unattended Upgrades Shutdown", "stops first", "delay", 0, 7], True),
        (["handle-lid-switch", "desk", "lid", "block", 0, 7], True),
    ],
)
async def test_no_reboot_while_packages_are_installed(
    monkeypatch: pytest.MonkeyPatch, inhibitor: list[object], reboots: bool
) -> None:
    connection = Systemd(lambda *_state: None, lambda: None, lambda: None)
    called: list[str | None] = []

    async def answer(message: Message) -> list[object]:
        called.append(message.member)
        return [[inhibitor]] if message.member == "ListInhibitors" else []

    monkeypatch.setattr(connection, "_call", answer)
    if reboots:
        await connection.reboot()
    else:
        with pytest.raises(SystemdError, match="must not be interrupted"):
            await connection.reboot()
    assert ("Reboot" in called) == reboots


@pytest.mark.parametrize(
    ("result", "status", "failure"),
    [("exit-code", 1, "harmless"), ("exit-code", 69, "stopped"), ("timeout", 0, "timeout")],
)
async def test_a_reload_that_failed_tells_whether_it_has_stopped_what_ran(
    monkeypatch: pytest.MonkeyPatch, result: str, status: int, failure: str
) -> None:
    connection = Systemd(lambda *_state: None, lambda: None, lambda: None)
    properties = {
        "ReloadResult": Variant("s", result),
        "ExecReload": Variant("a(sasbttttuii)", [["/bin/x", ["/bin/x"], False, 1, 1, 2, 2, 77, 1, status]]),
    }

    async def answer(message: Message, _patience: None = None) -> list[object]:
        return [properties[message.body[1]]] if message.member == "Get" else [UNIT_PATH + "u_2eservice"]

    monkeypatch.setattr(connection, "_call", answer)
    assert await connection.reload_failure("u.service") == failure


class MergingSystemd(Systemd):
    """Merges all jobs into one. The test says when each call reads its answer, and when signals come."""

    JOB = "/org/freedesktop/systemd1/job/7"

    def __init__(self) -> None:
        super().__init__(lambda *_state: None, lambda: None, lambda: None)
        self._bus = Mock()
        self.answers: list[asyncio.Event] = []
        self.queued = [self.JOB]
        self.active = "inactive"

    async def _manager(self, member: str, *_arguments: object, **_options: object) -> list[object]:
        if member == "ListJobs":
            return [[[7, "u.service", "stop", "running", path, "/"] for path in self.queued]]
        if member == "ListUnitsByNames":
            return [[["u.service", "", "loaded", self.active, "dead"]]]
        self.answers.append(answer := asyncio.Event())
        await answer.wait()
        return [self.JOB]

    def remove(self, result: str = "done", path: str = JOB) -> None:
        body = [7, path, "u.service", result]
        self._on_message(Message.new_signal(MANAGER_PATH, MANAGER, "JobRemoved", "uoss", body))

    async def stop_twice(self, *steps: int | str) -> list[BaseException | None]:
        """How two stops end after these steps; a number lets that call read its answer."""
        stops = [asyncio.create_task(self.stop("u.service")) for _ in range(2)]
        for step in steps:
            await asyncio.sleep(0)
            if isinstance(step, int):
                self.answers[step].set()
            elif step == "close":
                await self.close()
            else:
                self.remove(step)
                for number in range(1000):  # as when many units stop together
                    self.remove(path=f"{self.JOB}{number}")
        async with asyncio.timeout(5):
            results = await asyncio.gather(*stops, return_exceptions=True)
        await self.close()
        return list(results)


@pytest.mark.parametrize(
    ("end", "error"), [("done", type(None)), ("canceled", StopCanceledError), ("close", SystemdError)]
)
async def test_every_waiter_of_a_merged_job_gets_its_result_in_any_order(end: str, error: type) -> None:
    steps: list[int | str] = [0, 1, end]
    for order in itertools.permutations(steps):
        assert list(map(type, await MergingSystemd().stop_twice(*order))) == [error, error], order


@pytest.mark.parametrize(("active", "error"), [("inactive", type(None)), ("active", StopCanceledError)])
async def test_a_job_that_is_gone_without_a_signal_is_judged_by_its_unit(
    monkeypatch: pytest.MonkeyPatch, active: str, error: type
) -> None:
    monkeypatch.setattr(systemd, "JOB_CHECK_SECONDS", 0.01)
    connection = MergingSystemd()
    stops = asyncio.create_task(connection.stop_twice(0, 1))
    await asyncio.sleep(0.1)
    assert not stops.done()
    connection.queued, connection.active = [], active
    assert list(map(type, await stops)) == [error, error]
