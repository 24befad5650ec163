# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Warnings before something runs out: from certificates, disks and etcd to fleetctl and the metrics."""

import asyncio
import datetime
import os
import subprocess
import time
from dataclasses import replace
from email.utils import formatdate
from pathlib import Path

import pytest
from api_server import Server
from memory_store import MACHINES, MemoryStore

from flotilla.cli.fleetctl.main import main
from flotilla.common.config import Config, Window
from flotilla.common.limits import Certificate, Limits, certificate_findings
from flotilla.common.unit.file import parse_unit
from flotilla.etcd import Status, Unreachable
from flotilla.fleetd.maintenance import health
from flotilla.runtime.certificate import read_certificate
from flotilla.runtime.metrics import Metrics
from flotilla.runtime.state_files import StateFiles
from flotilla.store.model import Assignment, decode_machine, encode_machine

GIB = 2**30


def certificate(path: Path, days: int, authority: bool = False) -> Path:
    """A self-signed certificate that ends after so many days."""
    extension = f"basicConstraints=critical,CA:{str(authority).upper()}"
    subprocess.run(
        [
            *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"),
            *("-keyout", str(path.with_suffix(".key")), "-out", str(path), "-subj", "/CN=x", "-days", str(days)),
            *("-addext", extension),
        ],
        check=True,
        capture_output=True,
    )
    return path


class Later(datetime.datetime):
    """A clock that is half a year ahead."""

    @classmethod
    def now(cls, tz: datetime.tzinfo | None = None) -> Later:
        return super().now(tz) + datetime.timedelta(days=190)


def test_certificates_near_their_end_are_told_with_the_cure(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health.datetime, "datetime", Later)
    monkeypatch.setattr(health, "LIMITS", Limits(certificate_days=10, authority_days=60))
    used = certificate(tmp_path / "etcd-client.crt", 400)
    neighbour = certificate(tmp_path / "docker-server.crt", 200)
    authority = certificate(tmp_path / "ca.pem", 249, authority=True)
    (tmp_path / "broken.crt").write_text("no certificate")
    files = health.certificate_files(Config(etcd_certfile=str(used), etcd_cafile=str(authority)))
    certificates = [*map(read_certificate, files)]
    broken, ca, docker = health.machine_warnings(certificates)
    assert 199 < (health.first_end(certificates) - time.time()) / 86400 <= 200  # that of the authority does not count
    day = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=10)
    assert docker.startswith(f"the certificate {neighbour} expires on {day:%Y-%m-%d}, in 10 days")
    assert "site.yml" in docker
    assert ca.startswith(f"the authority {authority} expires on ")
    assert broken.startswith(f"the certificate {tmp_path}/broken.crt cannot be read: ")


@pytest.mark.parametrize("days", [1, 2, 7, 364])
def test_a_certificate_is_not_told_before_its_machine_has_failed_to_renew_it(days: int) -> None:
    """It is dated back by a day, due at half of the rest, and looked at about every hour."""
    made, life = datetime.datetime(2030, 1, 1, tzinfo=datetime.UTC), datetime.timedelta(days=days)
    one = Certificate("etcd-client.crt", until=made + life, since=made - datetime.timedelta(days=1))
    assert not certificate_findings([one], Limits(), made + life / 2 + datetime.timedelta(hours=2))
    assert certificate_findings([one], Limits(), made + life * 0.95)


class OneEtcd:
    def __init__(self, status: Status | None) -> None:
        self._status = status

    async def status(self) -> Status:
        if self._status is None:
            raise Unreachable("nobody answers")
        return self._status

    async def get_page(self, endpoint: str, _path: str) -> tuple[str, str]:
        """A member's address is the seconds by which its clock is ahead."""
        if endpoint.startswith("http"):
            raise Unreachable("nobody answers")
        return "", formatdate(time.time() + int(endpoint), usegmt=True)


@pytest.mark.parametrize(
    ("members", "side"),
    [
        (("0", "5", "-5"), ""),
        (("0", "60", "0"), ""),
        (("60", "http://silent", "http://silent"), ""),
        (("0", "60", "60"), "behind"),
        (("-7", "-7", "http://silent"), "ahead of"),
    ],
)
async def test_a_clock_that_differs_from_most_members_is_told(members: tuple[str, ...], side: str) -> None:
    check = health.HealthCheck(Config(etcd_servers=members), OneEtcd(None), lambda: False, lambda _found: None)  # type: ignore[arg-type]
    await check.look()
    told = [text.partition(" that of")[0] for text in check.warnings if "clock" in text]
    assert told == ([f"the clock is over 5 s {side}"] if side else [])


@pytest.mark.parametrize(
    ("status", "words"),
    [
        (Status("3.6.18", 9, 9, 10), ["etcd: its database has 9 bytes, 90% of its quota"]),
        (Status("3.4.23", 1, 1, 10), ["etcd 3.4.23 is older"]),
        (Status("3.6.18", 1, 1, 0), []),
        (None, []),
    ],
)
async def test_the_leader_tells_what_etcd_runs_out_of(status: Status | None, words: list[str]) -> None:
    for leads in (True, False):
        told: list[tuple[str, ...]] = []
        check = health.HealthCheck(Config(), OneEtcd(status), lambda leads=leads: leads, told.append)  # type: ignore[arg-type]
        await check.look()
        about_etcd = [text for text in told[0] if "etcd" in text]
        assert len(about_etcd) == (len(words) if leads else 0)
        assert all(text.startswith(word) for word, text in zip(words, about_etcd, strict=False))


@pytest.mark.parametrize(
    ("days", "window", "told"), [(8, None, True), (6, None, False), (8, Window(frozenset({6}), 120, 120), False)]
)
async def test_a_reboot_that_is_left_to_people_is_told(
    days: int, window: Window | None, told: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "REQUEST", tmp_path)
    os.utime(tmp_path, (0, time.time() - days * 86400))
    check = health.HealthCheck(Config(reboot_window=window), OneEtcd(None), lambda: False, lambda _found: None)  # type: ignore[arg-type]
    await check.look()
    assert any(f"waited for a reboot for {days} days: run reboot.yml" in text for text in check.warnings) == told


def test_warnings_reach_the_user(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    machine = replace(MACHINES[0], warnings=("the disk of / is 90% full",))
    assert decode_machine("key", machine.id, encode_machine(machine)).warnings == machine.warnings
    store = MemoryStore()
    store.present = {machine.id: machine}
    metrics = Metrics()
    metrics.labelled("fleet_warning", "What will fail.", lambda: [({"text": text}, 1) for text in machine.warnings])
    with Server(store, tmp_path / "s", metrics=metrics) as server:
        assert main(["--endpoint", f"unix://{server.path}", "list-machines", "--no-legend"]) == 0
        assert 'fleet_warning{text="the disk of / is 90% full"} 1' in server.call("GET", "/metrics").body.decode()
    said = capfd.readouterr()
    assert len(said.out.splitlines()) == 1
    assert said.err == f"Warning: {machine.id[:8]}.../{machine.ip}: the disk of / is 90% full\n"


async def test_a_container_that_stays_unhealthy_is_told(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "UNHEALTHY", f"{tmp_path}/unhealthy-")
    monkeypatch.setattr(health, "REPLICA_SECONDS", 0)
    told: asyncio.Queue[tuple[str, ...]] = asyncio.Queue()
    lasting, brief = tmp_path / "unhealthy-db@1.service", tmp_path / "unhealthy-web@1.service"
    changes = [brief.unlink, lasting.unlink]
    lasting.touch()
    brief.touch()

    def tell(warnings: tuple[str, ...]) -> None:
        told.put_nowait(tuple(text.partition(",")[0] for text in warnings))
        if changes:
            changes.pop(0)()

    watching = asyncio.create_task(health.watch_replicas(tell, tuple, {}.get, StateFiles(tmp_path)))
    assert [await told.get() for _ in range(3)] == [(), ("the container of db@1.service is unhealthy",), ()]
    watching.cancel()


async def test_a_replica_that_stays_unhealthy_needs_no_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "REPLICA_SECONDS", 0)
    told: asyncio.Queue[tuple[str, ...]] = asyncio.Queue()
    looks = iter([["shop-db@1.service", "web@1.service"], ["shop-db@1.service"]])
    options = tuple(parse_unit("[X-Flotilla]\nGroup=shop\nService=shop-db\n"))
    assigned = Assignment("shop-db@1.service", options, "launched")
    watching = asyncio.create_task(
        health.watch_replicas(told.put_nowait, lambda: next(looks, []), lambda _name: assigned, StateFiles(tmp_path))
    )
    first, (second,), third = [await told.get() for _look in range(3)]
    watching.cancel()
    assert first == third == ()
    assert second.startswith("replica db-1 of shop is unhealthy, and gets no requests: 'flotilla -p shop logs db'")
