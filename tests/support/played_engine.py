# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine in a folder: the real script of units and the real supervisor, over an engine that is played.

A container's variables say how it behaves: EXIT (at once, with this code), LISTEN (entries of /proc/net/tcp), HEALTH
(what the engine says), CHECK (the exit status of its health check), REFUSE (why it does not start), and BROKEN
(a request that fails). Its only output is one line at its end.
"""

import contextlib
import itertools
import json
import os
import shutil
import socketserver
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from flotilla.spec.container import ContainerConfig
from flotilla.spec.replica import ReplicaSpec
from support.commands import ROOT
from support.played_supervisor import Supervisor
from support.wait import wait

UNIT = "web@1.service"
Json = dict[str, Any]


class _Handler(BaseHTTPRequestHandler):
    server: Machine

    def answer(self) -> None:
        url, machine = urlsplit(self.path), self.server
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length") or 0)) or "{}")
        with contextlib.suppress(OSError):  # the supervisor was killed
            with machine.lock:
                status, answer = machine.answer(self.command, url.path.split("/")[1:], dict(parse_qsl(url.query)), body)
                content = (answer or b"") if isinstance(answer, bytes | None) else json.dumps(answer).encode()
                self.wfile.write(f"HTTP/1.0 {status} X\r\n\r\n".encode() + content)
                machine.watchers += [self.connection] * (url.path == "/events")
            if url.path == "/events":
                self.rfile.read()

    do_GET = do_POST = do_DELETE = do_HEAD = answer


class Machine(socketserver.ThreadingUnixStreamServer):
    """:ivar kill_after: the beginning of an event at which the supervisor is killed, before the engine answers"""

    daemon_threads = True

    def __init__(self, root: Path) -> None:
        super().__init__(str(root / "engine"), _Handler)
        self.root, self.lock, self.kill_after, self.nonsense = root, threading.RLock(), "", False
        self.containers: dict[str, Json] = {}
        self.watchers: list[Any] = []
        self._ids, self._numbers, self._processes = itertools.count(1), itertools.count(1), []
        script = (ROOT / "roles/network/files/replica.sh").read_text().replace("/run/flotilla", f"{root}/run")
        for name, text in {"replica": script.replace("/sys/fs", str(root)), "events": "", "machine": "here"}.items():
            (root / name).write_text(text)
        (root / "run").mkdir()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        self.supervisor = Supervisor(root)

    def __exit__(self, *_exception: object) -> None:
        for process in (*self._processes, self.supervisor):
            process.kill()
            process.wait()
        self.shutdown()
        self.server_close()

    def _spawn(self, *words: str) -> subprocess.Popen[bytes]:
        variables = {"INVOCATION_ID": str(next(self._numbers))}
        self._processes.append(subprocess.Popen(words, env={**os.environ, **variables}))
        return self._processes[-1]

    def restart_supervisor(self) -> None:
        self.supervisor.kill()
        self.supervisor.wait()
        self.supervisor = Supervisor(self.root)

    def call(self, action: str, *words: str) -> subprocess.Popen[bytes]:
        """Run the unit's script."""
        return self._spawn("sh", str(self.root / "replica"), action, UNIT, *words)

    def write_spec(self, config: Json | None = None, **keys: Any) -> str:
        """Return the path of a new spec. Keys in capitals are the container's variables."""
        variables = {key: keys.pop(key) for key in list(keys) if key.isupper()}
        check = ("CMD", "check") if "HEALTH" in variables else None
        own = ContainerConfig(environment=variables, health_test=check, **(config or {}))
        spec = ReplicaSpec(**{"service": "web", "name": "web-%i", "image": "web:1", "config": own, **keys})
        (path := self.root / f"spec-{next(self._numbers)}").write_text(spec.to_json())
        return str(path)

    def list_events(self, *beginnings: str) -> list[str]:
        """Return what the engine has done, and what the network and systemd were told, in that order of time."""
        return [line for line in (self.root / "events").read_text().splitlines() if line.startswith(beginnings or "")]

    def await_event(self, beginning: str, count: int = 1) -> str:
        return wait(beginning, 30, lambda: self.list_events(beginning)[count - 1], pause=0.01)

    def list_names(self) -> dict[str, str]:
        with self.lock:
            return {key: one["Name"] for key, one in self.containers.items()}

    # the engine

    def tell(self, verb: str, container: str) -> None:
        with (self.root / "events").open("a") as events:
            events.write(f"{verb} {container}\n")
        if self.kill_after == f"{verb} {container}":
            self.kill_after = ""
            self.restart_supervisor()
        event = {"Action": verb, "Actor": {"ID": container}, "timeNano": time.time_ns()}
        for watcher in self.watchers:
            with contextlib.suppress(OSError):  # that of an earlier supervisor
                watcher.sendall(json.dumps(event).encode() + b"\n")

    def end(self, container: str, code: int, verb: str = "exit") -> None:
        with self.lock:
            state = self.containers[container]["State"]
            shutil.rmtree(self.root / f"proc/{state['Pid']}")
            state |= {"Running": False, "Pid": 0, "ExitCode": code}
            self.tell(verb, container)

    def listen(self, container: str, places: str) -> None:
        table = self.root / f"proc/{self.containers[container]['State']['Pid']}/net/tcp"
        table.write_text("".join(f"0: {one} 0:0 0A 0:0 0:0 0 0 0 {hash(one)}\n" for one in places.split()))

    def _start(self, known: Json, variables: Json) -> tuple[int, Any]:
        if "REFUSE" in variables:
            return 400, {"message": variables["REFUSE"]}
        if not known["State"].get("Running"):
            pid, said = next(self._numbers), [{"ExitCode": 1, "Output": variables.get("SAYS", "no database")}]
            (self.root / f"proc/{pid}/net").mkdir(parents=True)
            (self.root / f"proc/{pid}/cgroup").write_text(known["Id"])
            health = {"Status": variables.get("HEALTH"), "Log": said}
            known["State"] = {"Running": True, "Pid": pid, "StartedAt": str(pid), "Health": health}
            self.listen(known["Id"], variables.get("LISTEN", ""))
            self.tell("start", known["Id"])
        if "EXIT" in variables:
            self.end(known["Id"], int(variables["EXIT"]))
        return 204, None

    def create(self, name: str, body: Json) -> tuple[int, Any]:
        if name in self.list_names().values():
            return 409, {"message": "the name is in use"}
        key, attached = f"c{next(self._ids)}", {"flotilla": {"IPAddress": body["Labels"].get("flotilla.lease")}}
        self.containers[key] = {"Id": key, "Name": name, "State": {}, "Config": body}
        self.containers[key] |= {"HostConfig": body.get("HostConfig"), "NetworkSettings": {"Networks": attached}}
        self.tell("create", key)
        return 201, {"Id": key}

    def _change(self, known: Json, verb: str, query: Json) -> tuple[int, Any]:
        if verb == "stop":
            if known["State"].get("Running"):
                self.end(known["Id"], 143, "stop")
        elif verb == "rename" and query["name"] not in self.list_names().values():
            known["Name"] = query["name"]
            self.tell("rename", known["Id"])
        elif verb == "DELETE" and not known["State"].get("Running"):
            self.tell("remove", self.containers.pop(known["Id"])["Id"])
        else:
            return 409, {"message": f"cannot {verb} it"}
        return 204, None

    def answer(self, method: str, path: list[str], query: Json, body: Json) -> tuple[int, Any]:
        kind, name, verb = [*path, method, method][:3]
        if self.nonsense or kind in ("events", "_ping", "images"):
            answer = ["nonsense"] if self.nonsense else {"Id": "sha256:ab"} if kind == "images" else None
            return 404 if kind == "images" and name != "web:1" else 200, answer
        if name in ("json", "create"):
            return self.create(query["name"], body) if body else (200, list(self.containers.values()))
        if not (known := next((one for one in self.containers.values() if name in (one["Id"], one["Name"])), None)):
            return 404, {"message": "no such container"}
        variables = dict(one.split("=", 1) for one in known["Config"].get("Env", ()))
        if variables.get("BROKEN") == verb:
            return 500, {"message": "its layer is damaged"}
        if verb == "logs":
            line = f"{known['Id']} has ended\n".encode()
            return 200, None if known["State"].get("Running") else b"\1\0\0\0" + len(line).to_bytes(4) + line
        if kind == "exec" or verb in ("exec", "json"):
            return 200, {**known, "ExitCode": int(variables.get("CHECK", 1))}
        return self._start(known, variables) if verb == "start" else self._change(known, verb, query)
