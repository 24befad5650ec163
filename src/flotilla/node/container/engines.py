# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Asks docker by its socket, as each "docker" command takes as long as three of these programs; podman has none."""

from __future__ import annotations

from _socket import AF_UNIX, SOCK_STREAM, socket

from .arguments import WORDS
from .system import docker, write

SOCKET = "/run/docker.sock"
# Seconds that an inspection may take.
SECONDS = 15.0


class Away(OSError):
    """The engine does not answer."""


class Docker:
    """Asks dockerd by its socket."""

    def inspect(self, name: str) -> bytes:
        """What docker knows of a container, as JSON; b"" when there is none of that name."""
        status, body, connection = self._ask("GET", f"{name}/json", seconds=SECONDS)
        while part := connection.recv(65536):
            body += part
        if status == 404:
            return b""
        if status != 200 or not body.rstrip().endswith(b"}"):
            raise Away(f"it answered {status} {body[:200].decode(errors='replace').strip()!r}")
        return body

    def follow(self, name: str, since: float, terminal: bool) -> None:
        """Copies the container's output until it ends, or docker does."""
        path = f"{name}/logs?follow=1&stdout=1&stderr=1&since={since:.9f}"
        status, body, connection = self._ask("GET", path)
        if status != 200:
            # no log driver keeps it, so there is nothing to copy
            _status, _body, connection = self._ask("POST", f"{name}/wait")
            while connection.recv(65536):
                pass
            return
        while True:
            if terminal:
                write(1, body)
                body = b""
            # each piece has a head: its stream, three zeros, its length
            while len(body) >= 8 and len(body) >= (end := 8 + int.from_bytes(body[4:8], "big")):
                write(2 if body[0] == 2 else 1, body[8:end])
                body = body[end:]
            part = connection.recv(65536)
            if not part:
                return
            body += part

    def drop_shell(self, name: str, arguments: list[str]) -> str:
        """Create a container again with its health check as a list, which only the API can; returns an error or ""."""
        import json

        known = json.loads(self.inspect(name))
        config, host = known["Config"], known["HostConfig"]
        if not f"--health-cmd={config['Healthcheck']['Test'][-1]}".startswith(WORDS):
            return ""  # a later option has replaced it
        config["Healthcheck"]["Test"] = ["CMD", *json.loads(config["Healthcheck"]["Test"][-1])]
        config["Entrypoint"] = config["Entrypoint"] or [""]  # else that of the image comes back
        if config["Hostname"] == known["Id"][:12] or host["UTSMode"]:
            config["Hostname"] = ""
        config["StdinOnce"] = config["AttachStdin"] = False  # as with --detach
        config.update(HostConfig=host, NetworkingConfig={"EndpointsConfig": known["NetworkSettings"]["Networks"]})
        docker("rm", "--volumes", name)
        platform = "".join(f"&{word[2:]}" for word in arguments if word.startswith("--platform="))
        status, said, _connection = self._ask("POST", f"create?name={name}{platform}", json.dumps(config))
        return "" if status == 201 else f"docker: it answered {status} {said.decode(errors='replace').strip()}\n"

    @staticmethod
    def _ask(method: str, path: str, text: str = "", seconds: float | None = None) -> tuple[int, bytes, socket]:
        """Status, the beginning of the body, and the connection that has the rest."""
        connection = socket(AF_UNIX, SOCK_STREAM)
        connection.settimeout(seconds)
        connection.connect(SOCKET)
        lines = f"Host: docker\r\nContent-Type: application/json\r\nContent-Length: {len(text)}"
        connection.sendall(f"{method} /containers/{path} HTTP/1.0\r\n{lines}\r\n\r\n{text}".encode())
        answer = b""
        while b"\r\n\r\n" not in answer:
            part = connection.recv(65536)
            if not part:
                raise Away("it hung up")
            answer += part
        head, _blank, body = answer.partition(b"\r\n\r\n")
        return int(head.split(None, 2)[1]), body, connection


class Podman:
    """Asks podman, which has no daemon, by its command of docker's name."""

    def inspect(self, name: str) -> bytes:
        import subprocess

        command = ["timeout", "--verbose", str(4 * SECONDS), "docker", "inspect", "--type=container", name]
        # the exit status is judged below
        done = subprocess.run(command, capture_output=True, check=False)
        if done.returncode and b"no such" not in done.stderr.lower():
            raise Away(done.stderr.decode(errors="replace").strip())
        return b"" if done.returncode else done.stdout.strip()[1:-1]

    def follow(self, name: str, since: float, terminal: bool) -> None:
        import subprocess

        command = ["docker", "logs", "--follow", f"--since={int(since)}", name]
        # without its log, the container is only waited for; the caller inspects how it ended
        if subprocess.run(command, check=False).returncode:
            subprocess.run(["docker", "wait", name], stdout=subprocess.DEVNULL, check=False)
