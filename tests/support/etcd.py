# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""etcd servers on loopback for tests: the distribution's own binary, unpacked into a cache outside the checkout."""

import os
import random
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.extensions.fixtures import get

from support import debian
from support.wait import wait

#: Go would spend much of etcd's processor time on threads that look for work, and on the garbage of a small heap.
THRIFTY = {"GOMAXPROCS": "1", "GOGC": "400"}
# Held until this process ends, so that no other test process is given the same port.
_claims: list[socket.socket] = []


def free_port() -> int:
    """A TCP port of loopback that stays free until its server binds it.

    The kernel's own choice for port 0 does not: it comes out of the range from which it also serves outgoing
    connections, and one of these may have taken it by the time that the server starts.
    """
    first_outgoing = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    for port in random.sample(range(10_000, max(first_outgoing, 20_000)), 100):
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0flotilla-test-port-{port}")
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            claim.close()
            continue
        _claims.append(claim)
        return port
    raise RuntimeError("none of 100 ports above 10000 is free on 127.0.0.1")


class EtcdProcess:
    """One etcd on loopback. ``flags`` are added to the command line."""

    def __init__(self, program: Path, directory: Path, *flags: str) -> None:
        self.program = program
        self.directory = directory
        self.client, self.peer = free_port(), free_port()
        self.url = f"http://127.0.0.1:{self.client}"
        self.flags = flags
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        peer = f"http://127.0.0.1:{self.peer}"
        command = [
            str(self.program),
            *("--name", "m", "--data-dir", str(self.directory / "data"), "--logger", "zap", "--log-level", "warn"),
            *("--bcrypt-cost", "4"),
            *("--listen-client-urls", self.url, "--advertise-client-urls", self.url),
            *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"m={peer}"),
            *self.flags,
        ]
        self.directory.mkdir(parents=True, exist_ok=True)
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | THRIFTY)
        wait(f"etcd is healthy (see {log.name})", 60, self._is_healthy, 0.05)

    def _is_healthy(self) -> bool:
        if self.process is None or self.process.poll() is not None:
            pytest.fail(f"etcd has ended: {(self.directory / 'log').read_text()[-2000:]}")
        return '"true"' in get("127.0.0.1", self.client, "/health", 10)

    def kill(self) -> None:
        """As power loss; the data directory stays."""
        if self.process is not None:
            self.process.kill()
            self.process.wait(60)
            self.process = None

    def stop(self) -> None:
        if self.process is not None:
            self.process.terminate()
            self.process.wait(60)
            self.process = None


def running_etcd(directory: Path, *flags: str) -> Iterator[EtcdProcess]:
    """A running etcd for a fixture. It does not wait for the disk, which other tests can keep busy for seconds."""
    server = EtcdProcess(debian.program("etcd", "etcd-server"), directory, "--unsafe-no-fsync", *flags)
    server.start()
    try:
        yield server
    finally:
        server.stop()
