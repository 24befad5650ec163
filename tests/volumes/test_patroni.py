# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""examples/patroni with the real Patroni on the applications' etcd. POWER_CUTS says how often its primary dies."""

import json
import os
from pathlib import Path

import pytest
import yaml
from support import peers, postgresql
from support.commands import ROOT
from support.lab import Lab
from support.project_folder import Project
from support.wait import wait

CUTS = int(os.environ.get("POWER_CUTS", "1"))
GATEWAY = "flotilla-etcd-gateway"
GATEWAY_STATE = f"systemctl is-active {GATEWAY}.service {GATEWAY}.socket || :"
IDLE = {**peers.peer(""), "command": ["sleep", "100000"]}


def example() -> str:
    """The hosts reach no registry, and have the image's programs in their /usr."""
    file = yaml.safe_load((ROOT / "examples/patroni/compose.yaml").read_text())
    for service in file["services"].values():
        del service["build"]
        service.update(image=peers.IMAGE, volumes=["/usr:/usr:ro", *service.get("volumes", ())])
    file["services"]["db"]["ports"] = ["127.0.0.1:5432:5432"]
    return json.dumps(file)


def roles(lab: Lab) -> dict[str, str]:
    """The host of each role, once all three members are there."""
    command = "docker exec $(docker ps -q --filter=name=patroni-postgres) patronictl -c /etc/patroni.yml list -f json"
    members = json.loads(lab.on(lab.hosts[0], command, check=False) or "[]")
    found = {one["Role"]: one["Member"] for one in members if one["State"] in ("running", "streaming")}
    return found if found.keys() == {"Leader", "Sync Standby", "Replica"} else {}


def test_no_acknowledged_row_is_lost(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PG_PASSWORD", "secret")
    monkeypatch.setenv("PG_REPLICATION_PASSWORD", "other")
    with postgresql.cluster(tmp_path, "patroni") as lab:
        project = Project(lab, tmp_path / "project", "patroni")
        project.write({"compose.yaml": example()})
        assert set(lab.on_all(GATEWAY_STATE).values()) == {"inactive\ninactive\n"}
        project.up()
        primary = wait("three members", 120, lambda: roles(lab))["Leader"]
        other_applications_see_none_of_its_keys(lab, tmp_path)
        the_gateway_is_confined_and_comes_back(lab, primary)

        with postgresql.writing(lab, lab.others(primary)[0]) as result:
            lab.fleetctl(f"drain --keep-volumes {primary}", check=False)
        print(f"a drain of the primary: {result}", flush=True)
        assert (result["lost"], result["gap"] < 20) == (0, True)
        lab.fleetctl(f"undrain {primary}")

        for number in range(1, CUTS + 1):
            primary = wait("three members", 180, lambda: roles(lab))["Leader"]
            with postgresql.writing(lab, lab.others(primary)[0]) as result:
                lab.kill(primary)
            print(f"power cut {number}: {result}", flush=True)
            assert result["lost"] == 0
            lab.revive()

        project.flotilla("down")
        wait("no gateway runs", 60, lambda: set(lab.on_all(GATEWAY_STATE).values()) == {"inactive\ninactive\n"})


def the_gateway_is_confined_and_comes_back(lab: Lab, host: str) -> None:
    process = lab.on(host, f"systemctl show -P MainPID {GATEWAY}").strip()
    status = dict(line.split(":\t", 1) for line in lab.on(host, f"cat /proc/{process}/status").splitlines())
    assert "0" not in status["Uid"].split()
    assert int(status["CapBnd"], 16) == 0
    assert lab.on(host, f"systemctl show -P MemoryMax {GATEWAY}") == f"{512 << 20}\n"
    lab.on(host, f"kill -KILL {process}")
    keys = "etcdctl --dial-timeout=60s --command-timeout=60s get --keys-only --prefix /"
    assert "/leader" in lab.on(host, f"docker exec $(docker ps -q --filter=name=patroni-postgres) {keys}")


def other_applications_see_none_of_its_keys(lab: Lab, folder: Path) -> None:
    flags = peers.Application(lab, folder / "flags", "flags")
    flags.deploy({"allowed": IDLE, "plain": IDLE}, ours={"allowed": {"etcd": True}})
    assert flags.run("allowed", "etcdctl put /flag on") == "OK"
    assert flags.run("allowed", "etcdctl get '' --from-key").split() == ["/flag", "on"]
    assert flags.ask("plain", "etcd.flotilla.internal:2379") == ["-"]
    flags.flotilla("down")
