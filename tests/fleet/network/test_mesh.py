# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The tunnels, with a stand-in for ``wg`` as AppArmor confines it on Ubuntu since 25.04."""

import asyncio
import json
import socket
from pathlib import Path

import pytest
from network_views import PEERS, SETTINGS

from flotilla.supervisor.network import mesh, system
from flotilla.supervisor.network.system import CommandError


async def test_wg_gets_a_key_that_apparmor_lets_it_read(monkeypatch: pytest.MonkeyPatch) -> None:
    read = []

    async def run(*words: str, text: str = "") -> str:
        if "private-key" in words:
            read.append(Path(words[words.index("private-key") + 1]))
            if not read[-1].is_relative_to("/etc/wireguard"):
                raise CommandError("fopen: Permission denied")
        if "-details" in words:
            return '[{"linkinfo": {"info_kind": "wireguard"}}]'
        return "(none)\t(none)\t0\toff\n" if "dump" in words else ""

    monkeypatch.setattr(mesh, "run", run)
    monkeypatch.setattr(system, "run", run)
    for machine in "ab":
        await mesh.Mesh(SETTINGS, machine).apply(PEERS[machine], {}, {})
    assert len({*read}) == 2  # also from one cloned disk


async def test_a_machine_that_got_another_subnet_gives_up_its_old_address(monkeypatch: pytest.MonkeyPatch) -> None:
    """Another machine may get the old subnet, and answers to its proxy would stay on this one."""
    changes = []

    async def run(*words: str, text: str = "") -> str:
        changes.extend(text.splitlines() if "-batch" in words else ())
        if "-details" in words:
            return '[{"linkinfo": {"info_kind": "wireguard"}}]'
        if "address" in words:
            return json.dumps([{"addr_info": [{"local": PEERS[one].gateway, "prefixlen": 32} for one in "ab"]}])
        return "(none)\t(none)\t0\toff\n" if "dump" in words else ""

    monkeypatch.setattr(mesh, "run", run)
    monkeypatch.setattr(system, "run", run)
    await mesh.Mesh(SETTINGS, "b").apply(PEERS["b"], {"c": PEERS["c"]}, {})
    assert [one for one in changes if "delete" in one] == ["address delete 10.68.0.1/32 dev flotilla-mesh"]


async def test_wg_is_not_run_before_wireguard_go_listens(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """It would delete the socket."""
    listening = []

    async def run(*words: str, text: str = "") -> str:
        if "-details" in words or "wireguard" in words:
            raise CommandError("the kernel has no WireGuard")
        if words[0] == "systemctl":
            server.bind(str(tmp_path / "s"))
            asyncio.get_running_loop().call_later(0.2, server.listen)
        if words[0] == "wg":
            listening.append(server.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
        return "(none)\t(none)\t0\toff\n" if "dump" in words else ""

    monkeypatch.setattr(mesh, "run", run)
    monkeypatch.setattr(system, "run", run)
    monkeypatch.setattr(mesh, "_GO_SOCKET", tmp_path / "s")
    with socket.socket(socket.AF_UNIX) as server:
        await mesh.Mesh(SETTINGS, "a").apply(PEERS["a"], {}, {})
    assert set(listening) == {1}
