# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lock of playbook reboot.yml on a real etcd. On this very machine, which does not ask for a reboot."""

import base64
import json
import platform
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.lookup import this_run
from ansible_collections.flotilla.cluster.tests.unit.plugins.conftest import run_module as run_module
from support.commands import ANSIBLE_PLAYBOOK
from support.etcd import EtcdProcess, running_etcd
from support.fleet_modules import Run
from support.plays import LOCAL
from support.warm_python import warm_python

pytestmark = pytest.mark.etcd
ROOT = Path(__file__).resolve().parents[2]
LOCK, MARK = "/flotilla/reboot/lock", "/flotilla/reboot/drained/m"


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    yield from running_etcd(tmp_path_factory.mktemp("etcd"))


@pytest.fixture(autouse=True)
def no_reboot() -> None:
    assert not Path("/run/reboot-required").exists(), "the playbook would reboot this machine: reboot it first"


def reboot(etcd: EtcdProcess, folder: Path, **variables: str) -> str:
    """What the playbook says. There is one member of etcd, which a run before has left drained."""
    host = {**LOCAL, "ansible_python_interpreter": warm_python()}
    (folder / "hosts.json").write_text(json.dumps({"all": {"children": {"etcd": {"hosts": {"m": host}}}}}))
    access = {"names": ["m"], "patient": {"endpoints": [etcd.url]}}
    given = {"__flotilla_plan": {"hosts": {"m": {"etcd_access": access}}}, **variables}
    done = subprocess.run(
        [*ANSIBLE_PLAYBOOK, "-i", str(folder / "hosts.json"), "playbooks/reboot.yml", "-e", json.dumps(given)],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
    )
    return " ".join((done.stdout + done.stderr).split())


def test_a_second_run_of_one_controller_waits_for_the_first(etcd: EtcdProcess, tmp_path: Path, run_module: Run) -> None:
    def held() -> dict[str, str]:
        found: dict[str, str] = run_module("etcd_kv_info", endpoints=[etcd.url], keys=[LOCK, MARK])["data"]
        return found

    holder = platform.node()
    # as a run leaves it with the times that are the default
    keys = [{"key": LOCK, "value": holder, "ttl": 1800}, {"key": MARK, "value": holder}]
    run_module("etcd_kv", endpoints=[etcd.url], keys=keys)
    refused = reboot(etcd, tmp_path)
    assert f"{holder} reboots or updates machines of this cluster and has the lock" in refused
    assert f"-e reboot_owner={holder}" in refused
    assert held() == {LOCK: holder, MARK: holder}
    # a run that was killed is finished by who names it; one that fails keeps nobody waiting
    failed = reboot(etcd, tmp_path, reboot_owner=holder, etcd_name="nobody")
    assert "nobody" in failed
    assert held() == {MARK: holder}
    done = reboot(etcd, tmp_path)
    assert "failed=0" in done
    assert held() == {}


def test_the_next_run_goes_on_where_one_was_killed(etcd: EtcdProcess, tmp_path: Path, run_module: Run) -> None:
    with subprocess.Popen(["sleep", "100"]) as killed:
        holder = this_run.name_of(killed.pid)
        keys = [{"key": LOCK, "value": holder, "ttl": 1800}, {"key": MARK, "value": holder}]
        run_module("etcd_kv", endpoints=[etcd.url], keys=keys)
        assert f"-e reboot_owner={holder}" in reboot(etcd, tmp_path)
        killed.kill()
    assert "failed=0" in reboot(etcd, tmp_path)
    assert run_module("etcd_kv_info", endpoints=[etcd.url], keys=[LOCK, MARK])["data"] == {}


def test_a_run_that_has_lost_the_lock_does_not_go_on(etcd: EtcdProcess, tmp_path: Path, run_module: Run) -> None:
    """As when it has expired during a long upgrade: another run takes it before the first module that follows."""
    key, value = (base64.b64encode(text.encode()).decode() for text in (LOCK, "another"))
    exists = {"key": key, "target": "VERSION", "result": "GREATER", "version": "0"}
    take = json.dumps({"compare": [exists], "success": [{"request_put": {"key": key, "value": value}}]})
    (python := tmp_path / "python").write_text(
        f"#!{sys.executable}\nimport os, sys, urllib.request\n"
        f"urllib.request.urlopen('{etcd.url}/v3/kv/txn', {take.encode()!r})\n"
        f"os.execv({warm_python()!r}, sys.argv)\n"
    )
    python.chmod(0o755)
    run_module("etcd_kv", endpoints=[etcd.url], keys={MARK: "earlier"})
    try:
        assert "failed=1" in reboot(etcd, tmp_path, ansible_python_interpreter=str(python))
        held = run_module("etcd_kv_info", endpoints=[etcd.url], keys=[LOCK, MARK])["data"]
        assert held == {LOCK: "another", MARK: "earlier"}
    finally:
        run_module("etcd_kv", endpoints=[etcd.url], keys=[LOCK, MARK], state="absent")
