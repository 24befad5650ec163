# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The program that a unit runs to have a container (src/flotilla/node/container), with engines that are played."""

from __future__ import annotations

import json
import os
import re
import socket
import socketserver
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import firewall
from support.wait import wait

from flotilla.node.container import arguments, run

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = ROOT / "src/flotilla/node/container/run.py"
IMAGES_SCRIPT = ROOT / "roles/docker/files/docker-images.sh"
SHORTER = {
    "PATIENCE = 60.0": 1.0,
    "SETTLE = 1.0": 0.1,
    "CHECKED = 5.0": 0.3,
    "LATE = 60.0": 1.0,
    "OTHER_PORTS = 10.0": 0.5,
}
AWAY = "away"
GONE = "gone"

# Answers of each subcommand, one a call, are lines "STATUS TEXT" in a file of its name; the last one stays.
COMMAND = """#!/bin/sh
echo "$*" >>{root}/calls
answers={root}/$1
[ -f "$answers" ] || exit 0
line=$(head -n 1 "$answers")
[ "$(wc -l <"$answers")" -le 1 ] || sed -i 1d "$answers"
status=${{line%% *}} text=${{line#* }}
if [ "$status" = 0 ]; then printf '%s\n' "$text"; else printf '%s\n' "$text" >&2; fi
exit "$status"
"""


def state(status: str, code: int = 0, health: str = "", said: str = "", terminal: bool = False) -> dict[str, Any]:
    """What an engine tells of a container, with values that look like its fields."""
    found: dict[str, Any] = {"Status": status, "Running": status == "running", "ExitCode": code}
    if health:
        found["Health"] = {"Status": health, "Log": [{"ExitCode": 1, "Output": said}] if said else []}
    deceit = '"Running":true, "Tty":true'
    config = {"Tty": terminal, "Env": [f"A={deceit}"], "Labels": {"flotilla": ""}}
    return {"Args": [deceit], "State": found, "Config": config}


class Engine:
    """A container as an engine shows it: what it is at each look, and what it writes."""

    def __init__(self, root: Path) -> None:
        self.root = root
        (root / "container").mkdir()
        for file in PROGRAM.parent.glob("*.py"):
            text = re.sub("/(run|var/lib|proc|etc(?=/docker))/", f"{root}/", file.read_text())
            for line, seconds in SHORTER.items():
                text = text.replace(line, f"{line.split()[0]} = {seconds}")
            (root / "container" / file.name).write_text(text)
        launcher = f"import sys; sys.path[:0] = ['{root}']; from container.main import main"
        self._play("container", f"#!{sys.executable} -IS\n{launcher}; sys.exit(main(sys.argv[1:]))\n")
        self._play("docker", COMMAND.format(root=root))
        self._play("systemd-run", f'#!/bin/sh\necho "$*" >>{root}/systemd-run\n')
        self.notified = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.notified.bind(str(root / "notify"))
        self.notified.setblocking(False)

    def _play(self, name: str, text: str) -> None:
        program = self.root / "bin" / name
        program.parent.mkdir(exist_ok=True)
        program.write_text(text)
        program.chmod(0o755)

    def answers(self, subcommand: str, *lines: str) -> None:
        (self.root / subcommand).write_text("".join(f"{line}\n" for line in lines))

    def looks(self, *states: dict[str, Any] | str) -> None:
        raise NotImplementedError

    def run(self, *words: str) -> tuple[int, str, str]:
        """Exit code, and what was written on standard output and error."""
        environment = {
            **os.environ,
            "PATH": f"{self.root}/bin:{os.environ['PATH']}",
            "NOTIFY_SOCKET": str(self.root / "notify"),
        }
        command = [str(self.root / "bin/container"), *words]
        done = subprocess.run(command, capture_output=True, text=True, env=environment, timeout=30, check=False)
        return done.returncode, done.stdout, done.stderr

    def calls(self) -> list[str]:
        """Commands but those that look or follow."""
        lines = (self.root / "calls").read_text().splitlines()
        return [line for line in lines if line.split()[0] not in ("inspect", "logs", "wait")]

    def ready(self) -> str | None:
        """What systemd was told."""
        try:
            return self.notified.recv(1000).decode()
        except BlockingIOError:
            return None

    def close(self) -> None:
        self.notified.close()


class Podman(Engine):
    def looks(self, *states: dict[str, Any] | str) -> None:
        words = {AWAY: "125 Error: database is locked", GONE: "125 Error: no such container web-1"}
        self.answers("inspect", *(words[s] if isinstance(s, str) else f"0 {json.dumps([s])}" for s in states))


class Docker(Engine):
    """Its socket; each request takes the next answer of its kind."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.states: list[dict[str, Any] | str] = []
        self.logs: list[tuple[int, bytes]] = []
        self.asked: list[str] = []
        self.sent: list[dict[str, Any]] = []
        engine = self

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                method, path, _version = self.rfile.readline().decode().split()
                length = 0
                while line := self.rfile.readline().strip():
                    length = int(line.split()[1]) if line.startswith(b"Content-Length:") else length
                engine.sent += [json.loads(self.rfile.read(length))] if length else []
                status, body = engine.answer(method, path)
                if status:
                    self.wfile.write(f"HTTP/1.0 {status} x\r\nA: b\r\n\r\n".encode() + body)

        class Server(socketserver.ThreadingUnixStreamServer):
            daemon_threads = True

        self._server = Server(str(root / "docker.sock"), Handler)
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def looks(self, *states: dict[str, Any] | str) -> None:
        self.states = list(states)

    def answer(self, method: str, path: str) -> tuple[int, bytes]:
        self.asked.append(f"{method} {path}")
        if path.endswith("/json"):
            found = self.states.pop(0) if len(self.states) > 1 else self.states[0]
            if isinstance(found, str):
                return (0, b"") if found == AWAY else (404, b'{"message":"No such container"}')
            return 200, json.dumps(found, separators=(",", ":")).encode() + b"\n"
        if "/logs?" in path:
            return self.logs.pop(0) if self.logs else (200, b"")
        return 201 if "/create?" in path else 200, b'{"StatusCode":0}'

    def close(self) -> None:
        super().close()
        self._server.shutdown()
        self._server.server_close()


@pytest.fixture(params=[Docker, Podman])
def engine(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Engine]:
    made: Engine = request.param(tmp_path)
    yield made
    made.close()


@pytest.fixture
def docker(tmp_path: Path) -> Iterator[Docker]:
    made = Docker(tmp_path)
    yield made
    made.close()


def test_a_container_that_starts_and_ends(engine: Engine) -> None:
    engine.looks(state("running"), state("exited", 3))
    status, _out, said = engine.run("web-1", "started", "--publish=80:80", "image", "two words")
    assert (status, said) == (3, "container web-1: ended with 3\n")
    assert engine.calls() == ["run --detach --name web-1 --label=flotilla --publish=80:80 image two words"]
    assert engine.ready() == "READY=1\nERRNO=0\nSTATUS=container is started"


def test_one_that_fails_at_once_is_not_ready(engine: Engine) -> None:
    engine.looks(state("exited", 1))
    assert engine.run("web-1", "started", "image")[0] == 1
    assert engine.ready() is None


def test_one_that_is_done_at_once_has_been_up(engine: Engine) -> None:
    engine.looks(state("exited", 0))
    assert engine.run("web-1", "started", "image")[0] == 0
    assert engine.ready() == "READY=1\nSTATUS=container has ended well"


def test_a_container_that_a_crash_has_left_is_replaced(engine: Engine) -> None:
    conflict = '125 docker: Error response from daemon: Conflict. The container name "/web-1" is already in use'
    engine.answers("run", conflict, "0 id")
    engine.looks(state("running"), state("exited"))
    assert engine.run("web-1", "started", "image") == (0, "", "")
    made = "run --detach --name web-1 --label=flotilla image"
    assert engine.calls() == [made, "rm --force --volumes web-1", made]


@pytest.mark.parametrize("labels", [None, {}, {"com.docker.compose.project": "shop"}])
def test_a_container_that_somebody_else_has_made_is_never_removed(
    engine: Engine, labels: dict[str, str] | None
) -> None:
    engine.answers("run", '125 docker: Error response from daemon: Conflict. The container name "/web-1" is in use')
    known = state("running")
    engine.looks({**known, "Config": {**known["Config"], "Labels": labels}})
    reason = "docker: web-1 is the name of a container that no unit has made: rename or remove it"
    assert engine.run("web-1", "started", "image") == (1, "", f"{reason}\n")
    assert engine.ready() == f"ERRNO=5\nSTATUS={reason}"
    assert engine.run("--remove", "web-1") == (0, "", "")
    assert len(engine.calls()) == 1


def test_the_end_of_a_unit_removes_what_a_killed_update_has_left(engine: Engine) -> None:
    engine.looks(state("running"), state("exited"))
    assert engine.run("--remove", "web-1") == (0, "", "")
    assert engine.calls() == ["rm --force --volumes web-1.new", "rm --force --volumes web-1"]


def test_the_end_of_a_unit_removes_its_container(engine: Engine) -> None:
    engine.looks(GONE, state("exited"), GONE)
    assert engine.run("--remove", "web-1") == engine.run("--remove", "web-1") == (0, "", "")
    assert engine.calls() == ["rm --force --volumes web-1"]


def test_what_an_engine_refuses_is_told_and_nothing_removed(engine: Engine) -> None:
    engine.answers("run", "125 docker: no such image")
    assert engine.run("web-1", "started", "image") == (1, "", "docker: no such image\n")
    assert len(engine.calls()) == 1
    assert engine.ready() == "ERRNO=5\nSTATUS=docker: no such image"


@pytest.mark.parametrize(
    "said",
    [
        "Unable to find image 'web:1' locally\n%s\n\nRun 'docker run --help' for more information\n",
        "%s\nSee 'docker run --help'.\n",
    ],
)
def test_the_sentence_that_tells_why_there_is_no_container(program: ModuleType, said: str) -> None:
    reason = "docker: Error response from daemon: driver failed: Bind for 0.0.0.0:80 failed: port is already allocated."
    assert program.sentence_of(said % reason) == reason
    assert program.sentence_of("Trying to pull web:1...\nError: no such image\n") == "Error: no such image"
    assert program.sentence_of("docker run failed\n") == "docker run failed"


@pytest.mark.parametrize(
    ("algorithm", "said"),
    [("sha256:", "Status: Downloaded newer image for web:1"), ("", "Writing manifest to image destination")],
    ids=["docker", "podman"],
)
def test_an_image_that_was_pulled_for_a_unit_is_noted(docker: Docker, algorithm: str, said: str) -> None:
    """And once a day old ones are looked for."""
    images, shown = docker.root / "flotilla/images", {"Image": algorithm + "ab" * 32}
    docker.looks({**state("running"), **shown}, {**state("exited"), **shown})
    assert docker.run("web-1", "started", "web:1")[0] == 0
    assert not images.exists(), "it was there before"
    docker._play("docker", f"#!/bin/sh\necho '{said}' >&2\n")
    docker.looks(*[{**state("running"), **shown}] * 2, {**state("exited"), **shown})
    assert docker.run("web-1", "started", "web:1")[0] == 0
    assert [note.name for note in images.iterdir()] == ["ab" * 32]
    assert (docker.root / "systemd-run").read_text().splitlines() == [
        f"--quiet --collect --no-block {docker.root}/bin/docker-images"
    ]


def test_images_go_a_week_after_their_last_container(docker: Docker) -> None:
    images = docker.root / "images"
    images.mkdir()
    note = images / "ab"
    note.touch()
    script = IMAGES_SCRIPT.read_text().replace("/var/lib/flotilla", str(docker.root))
    path = {"PATH": f"{docker.root}/bin:{os.environ['PATH']}"}

    def look(container: str, removal: str = "0 Deleted: sha256:ab") -> bool:
        """Eight days after the last look; returns whether docker was asked to remove it."""
        if note.exists():
            os.utime(note, (0, time.time() - 8 * 86400))
        docker.answers("ps", f"0 {container}")
        docker.answers("image", removal)
        (docker.root / "calls").write_text("")
        subprocess.run(["sh", "-c", script], check=True, env=path, timeout=30)
        return "image rm sha256:ab" in docker.calls()

    assert not look("web-1")
    assert not look(""), "it is unused only since now"
    assert not look("web-1"), "it is used again"
    assert not look("")
    assert look("", "1 conflict: image is referenced in multiple repositories")
    assert not look("")
    assert look("")
    assert not note.exists()
    note.write_text("unused")
    assert look("", "1 Error: No such image: sha256:ab")
    assert not note.exists()


def test_an_image_stays_while_a_unit_or_a_release_names_it(docker: Docker) -> None:
    """Nobody could pull it when the unit moves here."""
    script = docker.root / "docker-images"
    text = IMAGES_SCRIPT.read_text()
    script.write_text(text.replace("/var/lib/flotilla", str(docker.root)).replace("/run/flotilla", str(docker.root)))
    path = {"PATH": f"{docker.root}/bin:{os.environ['PATH']}"}
    for names in (["shop/web:0a"], ["shop/web:0b", "sha256:ab"]):
        subprocess.run(["sh", script, *names], check=True, env=path, timeout=30)
    # no unit may ever start here, so noting an image starts the removal, once a day
    assert [line.split()[-1] for line in (docker.root / "systemd-run").read_text().splitlines()] == [str(script)]

    def removed(fleetctl: str) -> set[str]:
        for note in (docker.root / "images").iterdir():
            note.write_text("unused")
            os.utime(note, (0, time.time() - 8 * 86400))
        docker._play("fleetctl", f"#!/bin/sh\n{fleetctl}\n")
        docker._play("../node", f"#!/bin/sh\n{fleetctl}\n")
        (docker.root / "calls").write_text("")
        subprocess.run(["sh", script], check=True, env=path, timeout=30)
        return {call.split()[2] for call in docker.calls() if call.startswith("image rm ")}

    assert removed("exit 1") == removed('[ "$1" != cat ] && echo 1f web@1.service') == set()
    units = '"cat web@1.service") echo \'ExecStart=x "shop/web:0b"\' ;; *) echo 1f web@1.service'
    assert removed(f'case "$*" in kept-images) echo sha256:ab ;; {units} ;; esac') == {"shop/web:0a"}
    assert removed(f'case "$*" in {units} ;; esac') == {"sha256:ab"}


def test_it_is_ready_when_it_is_healthy_and_a_late_one_is_told_of_once(engine: Engine) -> None:
    late = state("running", health="unhealthy", said="connection refused\n")
    engine.looks(state("running", health="starting"), late, late, state("running", health="healthy"), state("exited"))
    status, _out, said = engine.run("web-1", "healthy", "image")
    reason = "is not healthy yet; its check exits with 1: connection refused"
    assert (status, said) == (0, f"container web-1: {reason}\n")
    assert engine.ready() == f"ERRNO=0\nSTATUS=the container {reason}"
    assert engine.ready() == "READY=1\nERRNO=0\nSTATUS=container is healthy"


def test_who_waits_for_one_that_stays_unhealthy_hears_why(engine: Engine) -> None:
    late = state("running", health="unhealthy", said="connection refused\n")
    engine.looks(*[late] * 8, state("running", health="healthy"), state("exited"))
    assert engine.run("web-1", "healthy", "image")[0] == 0
    reason = "the container is not healthy yet; its check exits with 1: connection refused"
    assert engine.ready() == f"ERRNO=0\nSTATUS={reason}"
    assert engine.ready() == f"ERRNO=5\nSTATUS={reason}"
    assert engine.ready() == "READY=1\nERRNO=0\nSTATUS=container is healthy"


def test_a_check_that_finds_no_shell_is_told_with_the_cure(engine: Engine) -> None:
    said = 'OCI runtime exec failed: exec: "/bin/sh": stat /bin/sh: no such file or directory'
    engine.looks(state("running", health="unhealthy", said=said), state("running", health="healthy"), state("exited"))
    engine.run("web-1", "healthy", "image")
    assert "has no /bin/sh for its health check: give its command as a list" in engine.ready()


@pytest.mark.parametrize(("hostname", "kept"), [("0123456789ab", ""), ("own", "own")])
def test_a_check_that_is_a_list_of_words_needs_no_shell(docker: Docker, hostname: str, kept: str) -> None:
    """docker's command puts each check behind a shell; its API does not."""
    words, host = '["/check", "a b"]', {"UTSMode": "", "Binds": ["data:/data"]}
    config = {"Hostname": hostname, "Entrypoint": None, "Healthcheck": {"Test": ["CMD-SHELL", words], "Retries": 2}}
    made = {"Id": "0123456789abcd", "Config": config, "HostConfig": host, "NetworkSettings": {"Networks": {"n": {}}}}
    docker.looks(made, state("running", health="healthy"), state("exited"))
    assert docker.run("web-1", "healthy", f"--health-cmd={words}", "--platform=linux/arm64", "image") == (0, "", "")
    assert [call.split(" --name")[0] for call in docker.calls()] == ["create", "rm --volumes web-1", "start web-1"]
    assert "POST /containers/create?name=web-1&platform=linux/arm64" in docker.asked
    assert docker.sent == [
        {
            "Hostname": kept,
            "Entrypoint": [""],
            "Healthcheck": {"Test": ["CMD", "/check", "a b"], "Retries": 2},
            "StdinOnce": False,
            "AttachStdin": False,
            "HostConfig": host,
            "NetworkingConfig": {"EndpointsConfig": {"n": {}}},
        }
    ]


@pytest.mark.parametrize(("words", "given"), [('["/check", "a"]', '["/check", "a"]'), ('["/check"]', "CMD /check")])
def test_podman_takes_a_list_of_words_itself(tmp_path: Path, words: str, given: str) -> None:
    """But podman 4.3.1 puts a list of one word behind a shell."""
    podman = Podman(tmp_path)
    podman.looks(state("exited"))
    podman.run("web-1", "healthy", f"--health-cmd={words}", "image")
    podman.close()
    assert podman.calls() == [f"run --detach --name web-1 --label=flotilla --health-cmd={given} image"]


def checked(health: str, *test: str) -> dict[str, Any]:
    """A container of which docker says that it starts, or is what its check found."""
    found = state("running", health=health)
    return {"Id": "ab12", **found, "Config": {**found["Config"], "Healthcheck": {"Test": test}}}


def test_a_health_check_is_run_before_docker_does_so(engine: Engine) -> None:
    """Which waits for a whole interval; who announces the container is told that it has passed."""
    engine.answers("exec", "1 connection refused", "0 ok")
    engine.looks(*[checked("starting", "CMD-SHELL", "curl a || exit 1")] * 20, state("exited"))
    status, _out, said = engine.run("web-1", "healthy", "image")
    assert (status, said) == (0, "")
    assert engine.calls()[1:] == ["exec web-1 /bin/sh -c curl a || exit 1"] * 2
    assert engine.ready() == "READY=1\nERRNO=0\nSTATUS=container is healthy"
    assert (engine.root / "flotilla/healthy-web-1").read_text() == "ab12"


def test_a_check_that_takes_longer_than_it_may_has_not_passed(engine: Engine) -> None:
    """docker would never call such a container healthy."""
    slow = checked("starting", "CMD", "check")
    slow["Config"]["Healthcheck"]["Timeout"] = 1000  # nanoseconds
    engine.looks(*[slow] * 10, state("exited"))
    engine.run("web-1", "healthy", "image")
    assert not (engine.root / "flotilla/healthy-web-1").exists()


def test_an_image_that_brings_a_check_is_up_at_once_and_announced_when_that_has_passed(docker: Docker) -> None:
    docker.looks(*[checked("starting", "CMD", "check", "a b")] * 20, state("exited"))
    docker.logs = [(0, b"")] * 3
    assert docker.run("web-1", "started", "image")[0] == 0
    assert docker.ready() == "READY=1\nERRNO=0\nSTATUS=container is started"
    assert docker.calls()[1:] == ["exec web-1 check a b"]
    assert (docker.root / "flotilla/healthy-web-1").read_text() == "ab12"


def test_one_that_ends_before_it_is_healthy_is_not_ready(engine: Engine) -> None:
    engine.looks(state("running", health="starting"), state("exited", 1, health="unhealthy"))
    assert engine.run("web-1", "healthy", "image")[0] == 1
    assert engine.ready() is None


def test_a_container_that_somebody_removed_is_an_end(engine: Engine) -> None:
    engine.looks(state("running"), GONE)
    status, _out, said = engine.run("web-1", "started", "image")
    assert (status, said) == (1, "container web-1: ended with 1\n")


def test_an_engine_that_is_away_for_a_moment_ends_nothing(engine: Engine) -> None:
    engine.looks(state("running"), AWAY, state("running"), state("exited"))
    assert engine.run("web-1", "started", "image")[0] == 0


def piece(stream: int, text: str) -> bytes:
    return bytes([stream, 0, 0, 0]) + len(text).to_bytes(4, "big") + text.encode()


def test_output_is_copied_to_where_it_belongs_and_goes_on_after_a_restart_of_docker(docker: Docker) -> None:
    docker.looks(state("running"), state("running"), state("exited"))
    docker.logs = [(200, piece(1, "one\n") + piece(2, "two\n") + piece(1, "three\n")), (200, piece(1, "four\n"))]
    begun = time.time()
    assert docker.run("web-1", "started", "image") == (0, "one\nthree\nfour\n", "two\n")
    first, second = (float(path.rpartition("since=")[2]) for path in docker.asked if "/logs?" in path)
    assert first == 0
    assert begun <= second <= time.time()


def test_output_of_a_terminal_is_copied_as_it_is(docker: Docker) -> None:
    docker.looks(state("running", terminal=True), state("exited"))
    docker.logs = [(200, b"\x01plain text\r\n")]
    assert docker.run("web-1", "started", "--tty", "image")[1] == "\x01plain text\n"


def test_a_log_that_nothing_keeps_is_not_asked_for_all_the_time(docker: Docker) -> None:
    docker.looks(state("running"), state("exited"))
    docker.logs = [(501, b'{"message":"configured logging driver does not support reading"}')]
    assert docker.run("web-1", "started", "image")[0] == 0
    assert [path.split("?")[0] for path in docker.asked[1:3]] == [
        "GET /containers/web-1/logs",
        "POST /containers/web-1/wait",
    ]


def played_unit(engine: Engine, *words: str, seconds: int = 300) -> None:
    """What systemd says that the unit of the program starts."""
    property_of = {"type": "a(sasbttttuii)", "data": [["/usr/lib/flotilla/container", ["container", *words], False]]}
    (engine.root / "unit").write_text(f"{json.dumps(property_of)}\n{json.dumps({'data': seconds * 10**6})}\n")
    (engine.root / "flotilla").mkdir()  # the unit runs already
    engine._play("busctl", f"#!/bin/sh\ncat {engine.root}/unit\n")


NEW = "create --name web-1.new --label=flotilla --env=PRICE=$5 image:2"


def test_a_new_version_is_healthy_before_the_old_one_stops(engine: Engine) -> None:
    played_unit(engine, "web-1", "healthy", "--env=PRICE=$$5", "image:2")
    engine.looks(state("running", health="starting"), state("running", health="healthy"))
    assert engine.run("--update", "beside", "7")[0] == 0
    made, started, aside, named = engine.calls()
    assert (made, started, named) == (NEW, "start web-1.new", "rename web-1.new web-1")
    old = aside.removeprefix("rename web-1 ")
    assert old.startswith("web-1.old-")
    later = (engine.root / "systemd-run").read_text()
    assert later.startswith("--quiet --collect --setenv=PATH=")
    assert "docker-images" in later, "a unit that is only ever updated would fill the disk"
    assert f"sleep 5; docker stop --time=7 {old}; docker rm --force --volumes {old}" in later


def test_waiting_for_the_check_of_an_image_that_has_none_is_an_error(engine: Engine) -> None:
    engine.looks(state("running"), state("exited"))
    assert engine.run("web-1", "image-healthy", "image")[0] == 1
    assert engine.ready().startswith("ERRNO=5\nSTATUS=its image has no health check")
    engine.looks(*[checked("healthy", "CMD", "check")] * 2, state("exited"))
    assert engine.run("web-1", "image-healthy", "image:2")[0] == 0
    assert engine.ready() == "READY=1\nERRNO=0\nSTATUS=container is healthy"


def test_a_new_version_whose_image_has_lost_its_check_stops_nothing(engine: Engine) -> None:
    played_unit(engine, "web-1", "image-healthy", "image:2")
    engine.looks(state("created"))
    assert engine.run("--update", "instead", "7")[0] == 1
    assert engine.calls()[1:] == ["rm --force --volumes web-1.new"]
    assert engine.ready().startswith("STATUS=its image has no health check")


def test_a_new_version_is_up_when_the_check_of_its_image_has_passed(engine: Engine) -> None:
    played_unit(engine, "web-1", "started", "image:2")
    engine.looks(checked("starting", "CMD", "check"))
    assert engine.run("--update", "beside", "7")[0] == 0
    assert engine.calls()[1:3] == ["start web-1.new", "exec web-1.new check"]
    assert (engine.root / "flotilla/healthy-web-1").read_text() == "ab12"
    engine.looks(checked("starting", "CMD", "check"), checked("unhealthy", "CMD", "check"))
    assert engine.run("--update", "beside", "7")[0] == 1


def listener(engine: Engine, process: int, *places: str) -> dict[str, Any]:
    """A container that publishes the ports 80 and 81, and listens at these places, as the kernel writes them."""
    table = engine.root / f"{process}/net/tcp"
    table.parent.mkdir(parents=True)
    rows = [f"0: {place} 00000000:0000 0A" for place in places]
    table.write_text("\n".join(["sl local_address rem_address st", "0: 020011AC:0050 010011AC:A000 01", *rows]))
    running = state("running")
    running["State"]["Pid"] = process
    return {**running, "HostConfig": {"PortBindings": {"80/tcp": [], "81/tcp": [], "53/udp": []}}}


def test_without_a_check_it_is_up_when_it_listens_for_others(engine: Engine) -> None:
    local, listening = listener(engine, 1, "0100007F:0050"), listener(engine, 2, "00000000:0051")
    engine.looks(local, local, state("exited", 1))
    assert (engine.run("web-1", "up:80,81", "image")[0], engine.ready()) == (1, None)
    engine.looks(local, listening, state("exited"))
    assert engine.run("web-1", "up:80,81", "image:2")[0] == 0
    assert engine.ready() == "READY=1\nERRNO=0\nSTATUS=container is up"


def test_without_ports_it_is_up_when_it_has_run_for_a_moment(engine: Engine) -> None:
    engine.looks(state("running"), state("exited", 1))
    assert (engine.run("web-1", "up", "image")[0], engine.ready()) == (1, None)
    engine.looks(state("running"), state("running"), state("exited"))
    assert engine.run("web-1", "up", "image:2")[0] == 0
    assert engine.ready() == "READY=1\nERRNO=0\nSTATUS=container is up"


def test_a_new_version_without_a_check_listens_before_the_old_one_stops(docker: Docker) -> None:
    played_unit(docker, "web-1", "started", "image:2")
    old, silent = listener(docker, 1, "00000000:0050", "00000000:0051", "00000000:0035"), listener(docker, 2)
    docker.looks(old, *[silent] * 6, listener(docker, 3, "00000000:0050", "00000000:0051"), silent)
    assert docker.run("--update", "beside", "7")[0] == 0
    assert len(docker.asked) == 10, "the last one is for the network"


def test_in_the_network_a_new_version_has_to_listen_at_ports_that_are_not_published(docker: Docker) -> None:
    def private(process: int, *places: str) -> dict[str, Any]:
        found = listener(docker, process, *places)
        config = {"Labels": {"flotilla.lease": "10.68.0.2"}}
        return {**found, "Id": "a", "Config": config, "HostConfig": {"LogConfig": {"Type": "json-file"}}}

    played_unit(docker, "db-1", "started", "image:2", seconds=2)
    docker.looks(private(1, "00000000:1538", "00000000:A001"), private(2, "00000000:A002"))
    assert docker.run("--update", "beside", "7")[0] == 1
    assert str(docker.ready()).startswith("STATUS=the new version does not listen at 0.0.0.0:5432 as the old one did")


def test_a_new_version_may_give_up_one_of_its_ports(engine: Engine) -> None:
    played_unit(engine, "web-1", "started", "image:2")
    engine.looks(listener(engine, 1, "00000000:0050"), listener(engine, 2, "00000000:0051"))
    assert engine.run("--update", "beside", "7")[0] == 0


def test_a_new_version_that_nobody_can_reach_goes_before_systemd_ends_the_update(engine: Engine) -> None:
    played_unit(engine, "web-1", "started", "image:2", seconds=2)
    engine.looks(listener(engine, 1, "00000000:0050"), listener(engine, 2, "0100007F:0050"))
    assert engine.run("--update", "beside", "7")[0] == 1
    assert str(engine.ready()).startswith("STATUS=the new version does not listen at 0.0.0.0:80 as the old one did")
    assert engine.calls()[2:] == ["rm --force --volumes web-1.new", "start web-1"]


def test_a_version_whose_checks_fail_goes_at_once_and_the_old_one_was_never_stopped(engine: Engine) -> None:
    played_unit(engine, "web-1", "healthy", "--env=PRICE=$$5", "image:2")
    engine.looks(state("running", health="starting"), state("running", health="unhealthy", said="no answer"))
    status, _out, said = engine.run("--update", "beside", "7")
    assert status == 1
    reason = "is not healthy yet; its check exits with 1: no answer"
    assert reason in said
    assert engine.ready() == f"ERRNO=0\nSTATUS=the new version {reason}"
    assert "the old one still runs" in said
    assert engine.calls() == [NEW, "start web-1.new", "rm --force --volumes web-1.new", "start web-1"]


def test_what_cannot_run_side_by_side_has_its_image_before_the_old_one_stops(engine: Engine) -> None:
    played_unit(engine, "db-1", "started", "image:2")
    engine.looks(state("running"))
    assert engine.run("--update", "instead", "7")[0] == 0
    made = "create --name db-1.new --label=flotilla image:2"
    assert engine.calls()[:3] == [made, "stop --time=7 db-1", "start db-1.new"]
    engine.looks(state("exited", 1))
    (engine.root / "calls").unlink()
    assert engine.run("--update", "instead", "7")[0] == os.EX_UNAVAILABLE
    assert engine.calls()[3:] == ["rm --force --volumes db-1.new", "start db-1"]
    assert [engine.ready(), engine.ready()] == [
        "STATUS=container runs its new version",
        "STATUS=the new version ended with 1",
    ]
    assert (
        engine.ready() == "STATUS=the new version ended with 1; the old one was stopped for it, and was started again"
    )


def test_an_old_version_that_does_not_start_again_is_not_said_to_run(engine: Engine) -> None:
    played_unit(engine, "db-1", "started", "image:2")
    engine.looks(state("running"))
    engine.answers("start", "1 no space left on device")
    status, _out, said = engine.run("--update", "instead", "7")
    assert status == os.EX_UNAVAILABLE
    assert "still runs" not in said
    assert engine.ready() == (
        "STATUS=docker did not start the new version; the old one was stopped for it, and did not start again"
    )


def test_an_image_that_cannot_be_had_stops_nothing(engine: Engine) -> None:
    played_unit(engine, "db-1", "started", "image:2")
    engine.answers("create", "125 docker: no such image")
    assert engine.run("--update", "instead", "7") == (1, "", "docker: no such image\n")
    assert engine.ready() == "STATUS=docker: no such image"
    assert len(engine.calls()) == 1


def test_the_unit_goes_on_with_the_container_that_took_the_place(docker: Docker) -> None:
    docker.looks({"Id": "a", **state("running")}, {"Id": "b", **state("running")}, {"Id": "b", **state("exited")})
    docker.logs = [(200, piece(1, "old\n")), (200, piece(1, "new\n"))]
    assert docker.run("web-1", "started", "image:1")[:2] == (0, "old\nnew\n")
    assert docker.asked[3].endswith("since=0.000000000"), "the beginning of what the new one says is lost"


@pytest.fixture
def program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    monkeypatch.setattr(run, "STATE", str(tmp_path))
    return run


def test_what_fails_again_and_again_rests_longer_each_time(
    program: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    rests: list[float] = []
    monkeypatch.setattr(time, "sleep", rests.append)

    def rest(code: int, image: str = "image:1") -> list[float]:
        rests.clear()
        failures = program.Failures("web-1", image)
        failures.rest()
        failures.note(code)
        return list(rests)

    assert [rest(1) for _try in range(7)] == [[], [0], [2], [6], [14], [30], [30]]
    # another version begins at once, and so does what was stopped or has ended well
    assert rest(1, "image:2") == []
    assert rest(143, "image:2") == [0]
    assert rest(0, "image:2") == []


def test_one_that_ran_for_a_while_has_no_rest(program: ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
    failures = program.Failures("web-1", "image")
    failures.rest()
    begun = time.monotonic()
    monkeypatch.setattr(time, "monotonic", lambda: begun + 11)
    failures.note(1)
    monkeypatch.setattr(time, "sleep", pytest.fail)
    program.Failures("web-1", "image").rest()


def test_ports_for_the_cluster_come_from_the_range_that_the_firewall_closes() -> None:
    first, last = firewall.REPLICA_PORTS
    assert range(first, last + 1) == arguments.REPLICA_PORTS


class Network:
    """The socket of the machine's supervisor. It notes each request among the engine's calls."""

    def __init__(self, root: Path) -> None:
        self.refused = ""
        network = self

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                request = json.loads(self.rfile.readline())
                with (root / "calls").open("a") as calls:
                    print(*request.values(), file=calls)
                options = ["--ip=198.18.1.2", "--volume=/r:/etc/resolv.conf"]
                answer = {"error": "it refuses"} if request["action"] == network.refused else {"options": options}
                self.wfile.write(json.dumps(answer).encode())

        self.server = socketserver.UnixStreamServer(str(root / "flotilla-supervisor.sock"), Handler)


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    made = Network(tmp_path)
    with made.server:
        threading.Thread(target=made.server.serve_forever, args=(0.01,), daemon=True).start()
        yield made
        made.server.shutdown()


UNIT = "--label=flotilla.unit=web@1.service"


def joined(status: str, code: int = 0, log: str = "json-file", name: str = "ab12") -> dict[str, Any]:
    """A container in the network."""
    found = state(status, code)
    found["Config"]["Labels"] |= {"flotilla.lease": "1", "flotilla.unit": "web@1.service", "OBJECT_SYSTEMD_UNIT": "x"}
    return {"Id": name, **found, "HostConfig": {"LogConfig": {"Type": log}}}


@pytest.mark.usefixtures("network")
def test_a_container_gets_its_address_first_and_connections_when_it_is_up(docker: Docker) -> None:
    docker.looks(joined("running"), joined("exited"))
    assert docker.run("web-1", "started", "--join=web", UNIT, "image") == (0, "", "")
    assert docker.calls() == [
        "join web web@1.service bridge",
        f"run --detach --name web-1 --label=flotilla --ip=198.18.1.2 --volume=/r:/etc/resolv.conf {UNIT} image",
        "up ab12",
    ]


@pytest.mark.usefixtures("network")
def test_a_container_keeps_a_resolv_conf_of_its_own(engine: Engine) -> None:
    engine.looks(joined("exited"))
    engine.run("web-1", "started", "--join=web:host", "--volume=/own:/etc/resolv.conf:ro", "image")
    asked, made = engine.calls()
    assert (asked, re.findall(r"--volume=(\S+)", made)) == ("join web  host", ["/own:/etc/resolv.conf:ro"])


@pytest.mark.usefixtures("network")
@pytest.mark.parametrize(
    ("unlimited", "settings", "own", "is_journal"),
    [
        (True, "{}", "--init", True),
        (False, "{}", "--init", False),
        (True, "{}", "--log-driver=none", False),
        (True, '{"log-driver": "gelf"}', "--init", False),
    ],
)
def test_output_goes_straight_to_the_journal_unless_it_is_limited_or_wanted_elsewhere(
    docker: Docker, unlimited: bool, settings: str, own: str, is_journal: bool
) -> None:
    (docker.root / "docker").mkdir()
    (docker.root / "docker/daemon.json").write_text(settings)
    (docker.root / "systemd/units").mkdir(parents=True)
    if unlimited:
        (docker.root / "systemd/units/log-rate-limit-burst:docker.service").symlink_to("100")
    docker.looks(joined("exited"))
    docker.run("web-1", "started", "--join=web", UNIT, own, "image")
    words = docker.calls()[1].split()
    assert ({"--log-driver=journald", "--label=OBJECT_SYSTEMD_UNIT=web@1.service"} <= {*words}) == is_journal


@pytest.mark.parametrize(("action", "said"), [("join", "Error: it refuses"), ("up", "it refuses")])
def test_what_the_network_refuses_is_not_ready(docker: Docker, network: Network, action: str, said: str) -> None:
    network.refused = action
    docker.looks(joined("running"))
    assert docker.run("web-1", "started", "--join=web", "image")[0] == 1
    assert (docker.ready(), docker.calls()[-1].split()[0]) == (f"ERRNO=5\nSTATUS={said}", action)


def test_without_the_network_service_nothing_starts_and_all_stops(docker: Docker) -> None:
    status, _out, said = docker.run("web-1", "started", "--join=web", "--env=SECRET=x", "image")
    assert (status, "supervisor does not answer" in said) == (1, True)
    assert "SECRET" not in (docker.root / "flotilla/failures-web-1").read_text()
    assert docker.run("--stop", "web-1", "7")[0] == 0
    assert docker.calls() == ["stop --time=7 web-1"]


@pytest.mark.usefixtures("network")
def test_connections_turn_away_before_a_container_stops(docker: Docker) -> None:
    assert docker.run("--stop", "web-1", "7")[0] == 0
    assert docker.calls() == ["leave web-1", "stop --time=7 web-1"]


@pytest.mark.usefixtures("network")
def test_a_shell_waits_for_the_end_and_goes_on_after_a_false_alarm(docker: Docker) -> None:
    def shell() -> list[str]:
        found = subprocess.run(
            ["pgrep", "-f", f"^sh -c read .*{docker.root}/"], capture_output=True, text=True, check=False
        )
        return found.stdout.split()

    docker.looks(joined("running", log="journald"))
    pipe = docker.root / "flotilla/waiting-web@1.service"
    with ThreadPoolExecutor() as pool:
        ended = pool.submit(docker.run, "web-1", "started", "--join=web", UNIT, "image")
        wait("the shell", 20, shell, pause=0.05)
        first, looks = shell(), len(docker.asked)
        pipe.write_text("\n")
        wait("the shell again", 20, lambda: len(docker.asked) > looks and shell() == first, pause=0.05)
        docker.looks(joined("exited", 3, log="journald"))
        pipe.write_text("\n")
        assert ended.result() == (3, "", "container web-1: ended with 3\n")
    assert not any("/logs" in path for path in docker.asked)


def test_failures_are_counted_on_after_the_shell(docker: Docker) -> None:
    (docker.root / "flotilla").mkdir()
    docker.looks(joined("exited", 3, log="journald"))
    assert docker.run("--resume", "web-1", "version", "2", str(time.monotonic()))[0] == 3
    assert (docker.root / "flotilla/failures-web-1").read_text() == "3\nversion"


def test_a_new_version_gets_connections_before_it_takes_the_name_or_else_goes(docker: Docker, network: Network) -> None:
    played_unit(docker, "web-1", "started", "--join=web", "image:2")
    docker.looks(joined("running"), joined("running", name="new"))
    assert docker.run("--update", "instead", "7")[0] == 0
    steps = ["join", "create", "leave", "stop", "start", "up", "rename", "rename"]
    assert ([call.split()[0] for call in docker.calls()], docker.calls()[5]) == (steps, "up new")
    network.refused = "up"
    assert docker.run("--update", "beside", "7")[0] == 1
    assert docker.calls()[-3:-1] == ["rm --force --volumes web-1.new", "start web-1"]


DIGEST, KEPT = f"web@sha256:{'1a' * 32}", f"web:flotilla-{'1a' * 16}"


@pytest.mark.parametrize(
    ("image", "said", "fetched"),
    [
        (KEPT, f"docker: Error response from daemon: No such image: {KEPT}.", KEPT),
        (DIGEST, f"Error: initializing source docker://docker.io/library/{DIGEST}: connection refused", KEPT),
        ("shop-web:0a", "Unable to find image 'shop-web:0a' locally", "shop-web:0a"),
    ],
    ids=["loaded", "registry-is-gone", "built"],
)
def test_a_missing_image_comes_from_another_machine(engine: Engine, image: str, said: str, fetched: str) -> None:
    engine._play("node", f'#!/bin/sh\n[ "$*" = "fetch-image {image}" ] && echo {fetched}\n')
    engine.answers("run", f"125 {said}", "0 id")
    engine.looks(state("exited"))
    assert engine.run("web-1", "started", "--env=A=b:c", image, "serve")[0] == 0
    assert [call.split()[-2] for call in engine.calls() if call.startswith("run ")] == [image, fetched]


def test_a_single_run_gets_its_missing_image_first(docker: Docker) -> None:
    docker._play("node", f"#!/bin/sh\necho {KEPT}\n")
    docker.answers("image", "1 Error: No such image")
    docker.run("--once", DIGEST, "serve")
    assert docker.calls()[-1].endswith(f" {KEPT} serve")
