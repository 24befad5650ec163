# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Applications of tests/network/peer.py, for tests of the cluster's network."""

import contextlib
import json
import subprocess
from collections.abc import Iterator, Sequence
from typing import Any

from support.commands import ROOT
from support.docker_engines import APT
from support.lab import Lab
from support.project_folder import Project

IMAGE = "host:1"
PEER = "/usr/local/lib/peer.py"
# The hosts reach no registry. With their /usr, an image of a few links has Python and all else that they have.
_MAKE_IMAGE = f"""set -e; cat >{PEER}; cd $(mktemp -d); mkdir usr tmp etc; chmod 755 .; chmod 1777 tmp
for name in bin sbin lib lib64; do ln -s usr/$name $name; done; cp /etc/passwd /etc/group etc
tar --create --mtime=@0 --sort=name . | docker import - {IMAGE}"""


def prepare(lab: Lab) -> None:
    """Give all hosts the image and the program."""
    lab.on(lab.hosts[0], _MAKE_IMAGE, stdin=(ROOT / "tests/network/peer.py").read_text())
    for host in lab.hosts[1:]:
        lab.on(host, f"cat >{PEER}", stdin=(ROOT / "tests/network/peer.py").read_text())
    image = subprocess.run([*lab.ssh(lab.hosts[0]), f"docker save {IMAGE}"], capture_output=True, check=True).stdout
    for host in lab.hosts[1:]:
        subprocess.run([*lab.ssh(host), "docker load --quiet"], input=image, capture_output=True, check=True)


def install(lab: Lab, *packages: str) -> None:
    """Install packages on the hosts that lack them, without starting their services."""
    policy, names = "/usr/sbin/policy-rc.d", " ".join(packages)
    script = f"""set -e; dpkg --status {names} >/dev/null 2>&1 && exit
printf '#!/bin/sh\\nexit 101\\n' >{policy}; chmod +x {policy}; {APT} install {names}; rm {policy}"""
    lab.on_all(script)


def peer(name: str, listens: Sequence[int] = (7000,), **more: Any) -> dict[str, Any]:
    """Return a compose service that answers with this name at these ports. ``more`` are further keys."""
    return {
        "image": IMAGE,
        "command": ["python3", "-IS", PEER, "serve", *map(str, listens)],
        "stop_signal": "SIGKILL",
        **more,
        "environment": {"NAME": name, **more.get("environment", {})},
        "volumes": ["/usr:/usr:ro", *more.get("volumes", ())],
    }


class Application(Project):
    """A project whose services can be put on chosen hosts."""

    def deploy(
        self, services: dict[str, Any], on: dict[str, int] | None = None, fails: bool = False, **more: Any
    ) -> str:
        """Run ``flotilla up``. ``on`` has the number of a service's host, from 1; ``more`` are keys of the file."""
        ours = more.pop("ours", {})
        for name, number in (on or {}).items():
            machine = self.lab.machine_id(self.lab.hosts[number - 1])
            ours[name] = {**ours.get(name, {}), "constraints": {"machine_id": machine}}
        self.write({"compose.yaml": json.dumps({"services": services, "x-flotilla": ours, **more})})
        return self.up(fails=fails)

    def host(self, service: str, replica: int = 1) -> str:
        (host,) = self.lab.active(f"{self.name}-{service}@{replica}.service")
        return host

    def run(self, service: str, command: str, host: str = "", replica: int = 1) -> str:
        """Return the output of a command in a service's container. With ``host`` fleet is not asked where it is."""
        container = f"{self.name}-{service}-{replica}"
        return self.lab.on(host or self.host(service, replica), f"docker exec {container} {command}").strip()

    def ask(self, service: str, *places: str, kind: str = "tcp", host: str = "", **variables: object) -> list[str]:
        """Return who answers a service's container at each HOST:PORT, "-" for nobody."""
        environment = " ".join(f"{key}={value}" for key, value in variables.items())
        return self.run(service, f"env {environment} python3 -IS {PEER} ask {kind} {' '.join(places)}", host).split()

    def resolve(self, service: str, name: str) -> str:
        return self.run(service, f"python3 -IS -c 'import socket; print(socket.gethostbyname(\"{name}\"))'")


@contextlib.contextmanager
def meanwhile(lab: Lab, host: str, before: str, arguments: str) -> Iterator[list[str]]:
    """Run ``peer.py hold`` or ``capture`` while the block runs. The list then gets the words of its last line.

    :arg before: what runs it in a container, such as "docker exec NAME"; "" for the host itself
    """
    file, said = f"/tmp/end-{abs(hash(arguments))}", list[str]()
    command = f"{before} rm -f {file}; {before} python3 -IS {PEER} {arguments} {file}"
    with subprocess.Popen([*lab.ssh(host), command], stdout=subprocess.PIPE, text=True) as running:
        assert running.stdout is not None
        try:
            assert running.stdout.readline() == "open\n"
            yield said
        finally:
            lab.on(host, f"{before} touch {file}", check=False)
        said += running.stdout.read().split()
