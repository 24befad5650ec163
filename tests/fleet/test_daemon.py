# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What fleetd does on signals and with its sockets."""

import concurrent.futures
import contextlib
import http.client
import json
import logging
import os
import signal
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from support import debian
from support.commands import ROOT

from flotilla.common.config import Config, load
from flotilla.fleetd import daemon, main
from flotilla.fleetd.api.access import NO_TLS
from flotilla.fleetd.daemon import Daemon

ALONE = """
import sys
from flotilla.fleetd import daemon, main
daemon.read_machine_id = lambda: "a" * 32
sys.exit(main.main(["-config", sys.argv[1]]))
"""
HOLD_REQUESTS = """
import asyncio
from flotilla.fleetd import daemon
from flotilla.fleetd.api import app
async def hold(_request):
    print("held", flush=True)
    await asyncio.Event().wait()
app._get_version, daemon.EXIT_SECONDS = hold, 40
"""
HOLD_THE_END = """
import asyncio, time
from flotilla.fleetd import daemon
async def hold(_self):
    try:
        print("held", flush=True)
        await asyncio.Event().wait()
    finally:
        {}
daemon.RoomCheck.run, daemon.EXIT_SECONDS = hold, 1
"""


def write(path: Path, text: str) -> Path:
    path.write_text(text)
    return path


@pytest.fixture
def settings(tmp_path: Path) -> Path:
    """A fleetd for which there is neither etcd nor systemd, and which has a unit from before."""
    (tmp_path / "units").mkdir()
    write(tmp_path / "units/u.service", "[Service]\nExecStart=/bin/true\n")
    return write(
        tmp_path / "fleet.conf",
        f"etcd_servers=http://127.0.0.1:1\npublic_ip=192.0.2.1\nsocket={tmp_path}/socket\n"
        f"units_directory={tmp_path}/units\nstate_directory={tmp_path}/state\n",
    )


@contextlib.contextmanager
def started(
    settings: Path, before: str = "", fds: tuple[int, ...] = (), python: str = sys.executable
) -> Iterator[subprocess.Popen[str]]:
    """A fleetd with these settings that does something ``before`` it begins."""
    bus = f"unix:path={settings.parent}/none"
    environment = {**os.environ, "DBUS_SYSTEM_BUS_ADDRESS": bus, "PYTHONPATH": str(ROOT / "src")}
    with subprocess.Popen(
        [python, "-c", before + ALONE, str(settings)],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env=environment,
        pass_fds=fds,
    ) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.fixture
def fleetd(settings: Path) -> Iterator[subprocess.Popen[str]]:
    with started(settings) as process:
        yield process


def test_a_tcp_socket_of_systemd_serves_nobody_and_says_why(settings: Path) -> None:
    """CoreOS's usual fleet-tcp.socket, on which upstream let everybody do everything."""
    with socket.create_server(("127.0.0.1", 0)) as listening:
        number, port = listening.fileno(), listening.getsockname()[1]
        handed = f"import os; os.dup2({number}, 3); os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS='1')"
        with started(settings, handed, (number,)) as process:
            assert process.stdout is not None
            line = next(line for line in process.stdout if "systemd handed over" in line)
            assert f"('127.0.0.1', {port}): {NO_TLS}" in line
            connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
            connection.request("GET", "/fleet/v1/machines")
            answer = connection.getresponse()
            assert (answer.status, json.loads(answer.read())["error"]["message"]) == (403, NO_TLS)
            connection.close()


def test_signals_that_do_not_end_fleetd(fleetd: subprocess.Popen[str], settings: Path) -> None:
    assert fleetd.stdout is not None
    lines = iter(fleetd.stdout)
    next(line for line in lines if "cannot connect to the D-Bus system bus" in line)
    fleetd.send_signal(signal.SIGHUP)
    next(line for line in lines if line.endswith(f"Reloading configuration from {settings}\n"))
    told = next(line for line in lines if "cannot reload" in line)
    assert told.endswith("going on as before: systemd did not start this fleetd and cannot restart it\n")
    fleetd.send_signal(signal.SIGUSR1)
    units = json.loads(next(line for line in lines if line.startswith("{")))
    assert units["u.service"]["held"]["job"] == "loaded"
    fleetd.send_signal(signal.SIGTERM)
    assert fleetd.wait(20) == 0


@pytest.mark.parametrize("python", [sys.executable, pytest.param("/usr/bin/python3", marks=pytest.mark.root)])
def test_an_open_request_does_not_hold_up_the_end(settings: Path, python: str) -> None:
    """Debian 12's aiohttp would wait for it as long as a restart may take, and the machine would count as lost."""
    if python != sys.executable:
        debian.install("python3-aiohttp", "python3-cryptography", "python3-dbus-fast")
    with started(settings, HOLD_REQUESTS, python=python) as process, socket.socket(socket.AF_UNIX) as client:
        assert process.stdout is not None
        next(line for line in process.stdout if "cannot connect to the D-Bus system bus" in line)
        client.connect(str(settings.parent / "socket"))
        client.sendall(b"GET /fleet/v1/version HTTP/1.1\r\nHost: fleet\r\n\r\n")
        next(line for line in process.stdout if line == "held\n")
        process.terminate()
        assert process.wait(60) == 0


@pytest.mark.parametrize(
    "work",
    [
        "await asyncio.sleep(3600)",
        "time.sleep(3600)",
        "asyncio.get_running_loop().run_in_executor(None, time.sleep, 3600)",
    ],
    ids=["task", "loop", "thread"],
)
def test_work_that_goes_on_does_not_hold_up_the_end(settings: Path, work: str) -> None:
    with started(settings, HOLD_THE_END.format(work)) as process:
        assert process.stdout is not None
        next(line for line in process.stdout if line == "held\n")
        process.terminate()
        assert process.wait(40) == 1, "after a failure systemd has fleetd --fence look at the lease"
        assert "has not ended within 1 s" in process.stdout.read()


def test_what_stays_broken_is_logged_once(fleetd: subprocess.Popen[str]) -> None:
    """Without etcd and D-Bus everything is tried again about once a second."""
    assert fleetd.stdout is not None
    lines = [next(line for line in fleetd.stdout if "cannot follow the assignments" in line)]
    time.sleep(4)
    fleetd.terminate()
    lines += fleetd.stdout
    assert len(lines) == len(set(lines)), lines


def test_a_failure_is_logged_again_when_it_lasts_or_comes_back(monkeypatch: pytest.MonkeyPatch) -> None:
    moment = 0.0
    monkeypatch.setattr(main.time, "monotonic", lambda: moment)
    repeats = main.Repeats()

    def passes(*arguments: object) -> bool:
        return repeats.filter(logging.LogRecord("fleet", logging.WARNING, "", 1, "cannot: %s", arguments, None))

    gone, refused = OSError("gone"), OSError("refused")
    assert passes(gone)
    assert passes(refused)
    assert [passes(gone), passes("gone"), passes("gone")] == [False, True, True]
    told = []
    for _ in range(1300):
        moment += 1
        if passes(gone):
            told.append(moment)
    assert told == [600, 1200]
    moment += main.TOLD_ANEW
    assert passes(gone)


async def test_a_reload_is_a_restart_unless_the_settings_are_bad(
    settings: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(daemon, "read_machine_id", lambda: "a" * 32)
    monkeypatch.setattr(daemon, "read_own_cgroup", lambda: "0::/system.slice/fleet.service\n")
    monkeypatch.setenv("SYSTEMD_EXEC_PID", str(os.getpid()))
    restarts: list[str] = []

    async def restart(name: str) -> None:
        restarts.append(name)

    one = Daemon(load(settings)[0], settings)
    monkeypatch.setattr(one.systemd, "restart", restart)
    await one.reload()
    assert restarts == ["fleet.service"]
    for number, bad in enumerate(
        ("agent_ttl=soon", "etcd_credentials=/none", "etcd_servers=https://h\netcd_cafile=/x")
    ):
        one.path = write(settings.parent / f"bad{number}.conf", bad)
        caplog.clear()
        await one.reload()
        assert "cannot reload, going on as before: " in caplog.text
    assert restarts == ["fleet.service"]


def shown(context: ssl.SSLContext, client: ssl.SSLContext) -> bytes | None:
    """The certificate that a server shows in a new connection."""
    ours, theirs = socket.socketpair()
    with concurrent.futures.ThreadPoolExecutor() as pool, ours, theirs:
        serving = pool.submit(context.wrap_socket, theirs, server_side=True)
        with client.wrap_socket(ours) as connection:
            serving.result(10).close()
            return connection.getpeercert(binary_form=True)


def test_new_certificates_are_shown_at_once_and_other_authorities_take_a_restart(tmp_path: Path) -> None:
    pair = tmp_path / "new.crt", tmp_path / "new.key"
    make = ("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=x", "-keyout", str(pair[1]))
    subprocess.run([*make, "-out", str(pair[0])], check=True, capture_output=True)
    authority = write(tmp_path / "ca.crt", pair[0].read_text())
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    client.load_cert_chain(*pair)
    config = Config(
        listen=("192.0.2.1", 1), listen_cafile=str(authority), listen_certfile=str(pair[0]), listen_keyfile=str(pair[1])
    )
    certificates = daemon.Certificates(config)
    assert certificates.listen is not None
    first = shown(certificates.listen, client)
    subprocess.run([*make, "-out", str(pair[0])], check=True, capture_output=True)
    assert shown(certificates.listen, client) == first
    assert certificates.renew()
    assert shown(certificates.listen, client) not in (first, None)
    write(authority, authority.read_text() + pair[0].read_text())
    assert not certificates.renew()


def test_a_reboot_asks_members_with_the_certificate_that_is_renewed(
    settings: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(daemon, "read_machine_id", lambda: "a" * 32)
    one = Daemon(replace(load(settings)[0], etcd_servers=("https://192.0.2.1:2379",)), settings)
    assert one._rebooter(None).members.connect(one.config.etcd_servers)._tls is one.certificates.etcd
