# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What systemd tells over D-Bus."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from dbus_fast import Message, Variant

from flotilla_fleet.systemd import (
    CASCADE,
    MANAGER,
    MANAGER_PATH,
    PROPERTIES,
    UNIT,
    UNIT_PATH,
    Ended,
    Systemd,
    SystemdError,
    unescape_path,
)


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
