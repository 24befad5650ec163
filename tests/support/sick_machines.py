# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Three hosts whose docker has a disk of its own, an application for them, and faults that leave them alive."""

import contextlib
import http.client
import json
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from support import peers
from support.commands import ROOT
from support.lab import Lab

APP = "/usr/local/lib/app.py"
_DISK = """set -e; truncate --size=3G /var/docker.img; mkfs.ext4 -q /var/docker.img; mkdir -p /var/lib/docker
mkdir -p /etc/systemd/system/docker.service.d; cat >/etc/systemd/system/docker.service.d/disk.conf <<END
[Service]
ExecStartPre=/bin/sh -c 'findmnt -n -o SOURCE /var/lib/docker | grep -q loop || mount /var/docker.img /var/lib/docker'
END
systemctl daemon-reload; mount -o loop,discard /var/docker.img /var/lib/docker"""
_TUNNELS = "chain in { type filter hook prerouting priority -500; udp dport 51871 drop; }"
#: What breaks a host, and what mends it.
FAULTS = {
    "broken": (
        "cp /etc/docker/daemon.json /root; docker ps -q | xargs -r docker kill; echo { >/etc/docker/daemon.json;"
        " systemctl stop docker.socket docker",
        # a dockerd that is older than its file, as one of the failing tries may be, would be restarted by site.yml
        "cp /root/daemon.json /etc/docker; systemctl reset-failed 'docker.*'; systemctl start docker.socket;"
        " systemctl restart docker",
    ),
    "hung": ("systemctl kill --kill-whom=main -s STOP docker", "systemctl kill --kill-whom=main -s CONT docker"),
    "full": (
        # with the room of the reserve, which the supervisor would free
        "cd /var/lib/docker; fallocate --length=3G filler; rm -f flotilla-reserve/*; fallocate --length=3G filler || :",
        "rm /var/lib/docker/filler",
    ),
    "cut off": (f"nft 'table inet test {{ {_TUNNELS}; }}'", "nft delete table inet test"),
    "etcd stalls": ("systemctl kill -s STOP etcd", "systemctl kill -s CONT etcd"),
}


@contextlib.contextmanager
def cluster(folder: Path, name: str) -> Iterator[Lab]:
    packages = {"bootstrap_packages": ["curl", "keepalived"]}
    with Lab(folder, name, f"{name[:2]}-", 3, packages="installed", variables=packages) as lab:
        lab.on_all(_DISK)
        lab.play("site.yml")
        peers.prepare(lab)
        lab.on_all(f"cat >{APP}", stdin=(ROOT / "tests/healing/app.py").read_text())
        yield lab


@contextlib.contextmanager
def fault(lab: Lab, host: str, kind: str) -> Iterator[None]:
    lab.on(host, FAULTS[kind][0])
    try:
        yield
    finally:
        lab.on(host, FAULTS[kind][1])


def faults(lab: Lab) -> dict[str, list[str]]:
    """The kinds of the faults of each host that has any."""
    return {one.name: [kind for kind, _text in one.faults] for one in lab.machines() if one.faults}


def app(name: str, **more: Any) -> dict[str, Any]:
    """A compose service of tests/healing/app.py."""
    service = peers.peer(name, **more)
    service["environment"] = {**service["environment"], "MACHINE": "{{.Node.Hostname}}"}
    return {**service, "command": ["python3", "-IS", APP], "expose": ["8000"]}


def free_address(lab: Lab) -> str:
    return f"{lab.addresses[0].rpartition('.')[0]}.200"


def get(address: str, path: str = "/", port: int = 80, seconds: float = 10, **headers: str) -> tuple[int, Any]:
    """The status, and the body as JSON or text, or the place of a redirect. Raises OSError."""
    with contextlib.closing(http.client.HTTPConnection(address, port, timeout=seconds)) as connection:
        try:
            connection.request("GET", path, headers={name.replace("_", "-"): text for name, text in headers.items()})
            answer = connection.getresponse()
            body = answer.read().decode()
        except http.client.HTTPException as error:
            raise OSError(error) from None
        return answer.status, json.loads(body) if answer.status == 200 else answer.getheader("Location", body)


@dataclass
class Requests:
    """When requests were answered, and when and why the others were not."""

    answered: list[float] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    @property
    def gap(self) -> float:
        return max(later - earlier for earlier, later in zip(self.answered, self.answered[1:], strict=False))


@contextlib.contextmanager
def requesting(ask: Callable[[], object]) -> Iterator[Requests]:
    """Call a function twenty times a second while the block runs. A false result or an OSError is a failure."""
    result, end = Requests(), threading.Event()

    def loop() -> None:
        while not end.wait(0.05):
            try:
                cause = "" if ask() else "a wrong answer"
            except OSError as error:
                cause = repr(error)
            if cause:
                result.failures.append(f"{time.strftime('%T')} {cause}")
            else:
                result.answered.append(time.monotonic())

    (thread := threading.Thread(target=loop)).start()
    try:
        time.sleep(0.5)
        yield result
    finally:
        end.set()
        thread.join()
