# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Playbooks that speak to fleet for many hosts: fleet's API is real, the cluster behind it in memory."""

import os
import shutil
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "fleet"))

from api_server import Server
from memory_etcd import file_store
from memory_store import MACHINES, Cluster, MemoryStore
from support.plays import LOCAL, LOST, Host, Plays


@dataclass
class Fleet(Plays):
    cluster: Cluster


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[Fleet]:
    store = MemoryStore()
    cluster = Cluster(store)
    with Server(store, tmp_path / "fleet.sock", files=file_store(tmp_path)) as server:
        yield Fleet(tmp_path, server.path, cluster)


def machine(number: int, **more: Any) -> Host:
    """A host that is one of the machines in memory."""
    return {"id": MACHINES[number].id, "fleet_public_ip": MACHINES[number].ip, **more}


def test_a_lost_machine_does_not_keep_others_from_being_drained_and_used_again(fleet: Fleet) -> None:
    hosts = {"a-lost": machine(0, **LOST), "two": machine(1, **LOCAL), "three": machine(2, **LOCAL)}
    for name, draining in (("drain", True), ("undrain", False)):
        code, output = fleet.playbook(name, hosts, drain_hosts="two")
        assert code == 0, output
        assert fleet.cluster.store.present[MACHINES[1].id].draining is draining


@pytest.mark.root
def test_what_a_killed_run_has_left_is_not_deployed(fleet: Fleet, monkeypatch: pytest.MonkeyPatch) -> None:
    program, shop = fleet.folder / "bin" / "fleetctl", fleet.folder / "shop"
    left = Path("/run/fleet/deploy/shop")
    for folder in (program.parent, shop, left):
        folder.mkdir(parents=True, exist_ok=True)
    program.write_text(f'#!/bin/sh\n[ "$1" = start ] && ls "$3" > {fleet.folder}/seen\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")
    (left / "old.container").touch()
    (shop / "new.container").touch()
    try:
        code, output = fleet.playbook("quadlets", {"one": LOCAL}, quadlets=str(shop))
        assert code == 0, output
        assert (fleet.folder / "seen").read_text() == "new.container\n"
        assert [*left.parent.iterdir()] in ([left], [])
    finally:
        shutil.rmtree(left, ignore_errors=True)


def test_the_report_asks_a_machine_that_has_fleet(fleet: Fleet) -> None:
    hosts = {"a-lost": machine(0, **LOST), "two": machine(1, **LOCAL)}
    _code, output = fleet.playbook("status", hosts, {"member": LOCAL})
    assert "a-lost cannot be reached" in output
    assert "fleet does not answer" not in output
    assert "[member -> two]" in output
