"""Makes a container and follows it, for the program "container".

It runs at each start of a container, and most of the time that takes is the processor's. So it loads little.
"""

from __future__ import annotations

import fcntl
import os
import select
import sys
import time
import zlib

from . import network, required_volumes
from .arguments import (
    JOINED,
    SUBFOLDER,
    WORDS,
    WRITABLE,
    make_missing_folders,
    with_labels,
    with_secrets,
)
from .engines import SOCKET, Docker, Podman
from .system import STATE, docker, notify, spawn, write

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from threading import Thread
    from typing import Any

    from .files import Volume

# A file for each image that was pulled for a unit; docker-images removes them one day.
IMAGES = "/var/lib/flotilla/images"
# Seconds that docker may not answer, as while it restarts.
PATIENCE = 300
# Seconds for which making a container keeps others waiting; one that takes longer waits for its image.
TURN = 3.0
# Seconds between health checks until one has passed. A database that is being made answers for a moment before others
# can use it: so the first check comes no sooner than with docker 25 and later, but for an update, which has its data.
CHECKED = 5.0
CHECKED_AT_UPDATE = 0.5
# Seconds for which a new container may be unhealthy until whoever waits for its unit hears of it: some programs need
# longer at their first start than their health check gives them.
LATE = 60.0
# What "docker stop" makes of programs is no failure.
STOPPED = (0, 137, 143)
# In the kernel's tables of sockets: the state of one that listens, and 127.0.0.1, ::1 and ::ffff:127.0.0.1.
LISTEN = "0A"
LOOPBACK = ("0100007F", "00000000000000000000000001000000", "0000000000000000FFFF00000100007F")
# Seconds for which a container without a health check and without ports has to run to be up.
SETTLE = 1.0


def with_files(arguments: list[str]) -> list[str]:
    """Return the arguments without the options JOINED, WRITABLE and SUBFOLDER, which docker lacks. Raises OSError."""
    if any(word.startswith(SUBFOLDER) for word in arguments):
        from .subfolders import with_subfolders

        arguments = with_subfolders(arguments)
    if not any(word.startswith((JOINED, WRITABLE)) for word in arguments):
        return arguments
    from .files import for_docker  # it loads much that most containers do not need

    return for_docker(arguments)


class Container:
    """One container, by its name."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.status = ""
        self.was_not_answered = False
        self.has_joined = False
        """Whether the supervisor knows its process."""
        own = "DOCKER_HOST" not in os.environ and os.path.exists(SOCKET) and "podman" not in os.path.realpath(SOCKET)
        self.engine: Docker | Podman = Docker() if own else Podman()

    def say(self, text: str) -> None:
        write(2, f"container {self.name}: {text}\n".encode(errors="replace"))

    def run(self, arguments: list[str], how: tuple[str, ...] = ("run", "--detach")) -> str:
        """Start the container, in place of one of its name that a crash has left; returns an error or "".

        With "create" it gets its image and is not started.
        """
        problem = self._make(arguments, how)
        if problem:
            from .missing_image import with_fetched_image  # most starts do not need it

            if fetched := with_fetched_image(arguments, problem):
                problem = self._make(arguments := fetched, how)
        # to look for it each time would cost more than this
        if " in use" in problem and f'{self.name}"' in problem:
            if self.remove():
                problem = self._make(arguments, how)
            else:
                problem = f"docker: {self.name} is the name of a container that no unit has made: rename or remove it\n"
        write(2, problem.encode(errors="replace"))
        return problem

    def start(self, arguments: list[str]) -> str:
        """Create and start the container, with its writable files; returns an error or ""."""
        if not any(word.startswith(WRITABLE) for word in arguments):
            return self.run(arguments)
        if problem := self.run(arguments, ("create",)):
            return problem
        volumes, problem = self.copy_files(arguments)
        for volume in volumes:
            volume.commit()
        problem = problem or self._call("start", self.name)
        write(2, problem.encode(errors="replace"))
        return problem

    def copy_files(self, arguments: list[str]) -> tuple[list[Volume], str]:
        """Copy the writable files into the created container's volumes; returns those, and an error or ""."""
        if not any(word.startswith(WRITABLE) for word in arguments):
            return [], ""
        from .files import copy_writable

        try:
            return copy_writable(arguments, self.look(), self.say), ""
        except OSError as error:
            return [], f"Error: cannot copy a file into its volume, where no symbolic link is followed: {error}\n"

    def remove(self) -> bool:
        """Remove the container and its anonymous volumes if a unit has made it; returns whether it did."""
        import json

        try:
            known = self.engine.inspect(self.name)
        except OSError:
            self.was_not_answered = True
            return False
        labels = json.loads(known)["Config"].get("Labels") if known else None
        ours = any(label.startswith("flotilla") for label in labels or ())
        if ours:
            docker("rm", "--force", "--volumes", self.name)
        return ours

    def prepare(self, arguments: list[str]) -> list[str]:
        """Provide the files, folders and address that arguments need, and return the engine's. Raises OSError."""
        arguments, is_podman = with_secrets(with_files(arguments)), isinstance(self.engine, Podman)
        if is_podman:
            make_missing_folders(arguments)
        return with_labels(network.with_network(arguments, self.name, is_podman))

    def _make(self, arguments: list[str], how: tuple[str, ...]) -> str:
        """Why there is no container, "" when it runs."""
        try:
            arguments = self.prepare(arguments)
        except OSError as error:
            return f"Error: {error}\n"
        words = ["--name", self.name, "--label=flotilla", *arguments]
        if isinstance(self.engine, Podman):
            # it takes such a list itself, but one of a single word for a text
            alone = [word for word in arguments if word.startswith(WORDS) and '", "' not in word]
            return self._call(*how, *(f"--health-cmd=CMD {w[len(WORDS) : -2]}" if w in alone else w for w in words))
        if not any(word.startswith(WORDS) for word in arguments):
            return self._call(*how, *words)
        problem = self._call("create", *words) or self.engine.drop_shell(self.name, arguments)
        return problem if problem or "create" in how else self._call("start", self.name)

    def _call(self, *words: str) -> str:
        """Why a command that makes or starts it has failed, or "".

        As many are made at one time as there are processors: each of them takes more time of these when there are more.
        """
        turn = os.open(f"{STATE}/turn-{os.getpid() % (os.cpu_count() or 1)}", os.O_CREAT | os.O_RDWR, 0o600)
        fcntl.flock(turn, fcntl.LOCK_EX)
        reader, writer = os.pipe()
        child = spawn(["docker", *words], [(os.POSIX_SPAWN_DUP2, writer, 2)])
        os.close(writer)
        select.select([reader], [], [], TURN)
        os.close(turn)
        said = b""
        while part := os.read(reader, 65536):
            said += part
        os.close(reader)
        _child, status = os.waitpid(child, 0)
        if b"Downloaded newer image" in said or b"Writing manifest to image destination" in said:  # docker, podman
            self._note_image()
        return (said.decode(errors="replace") or "docker run failed\n") if status else ""

    def _note_image(self) -> None:
        """What was there before somebody else has pulled or built, and nobody notes it."""
        try:
            known = self.engine.inspect(self.name)
            # podman says it without the algorithm
            _before, _field, rest = known.replace(b'": ', b'":').replace(b"sha256:", b"").partition(b'"Image":"')
            if rest:
                os.makedirs(IMAGES, exist_ok=True)
                os.close(os.open(f"{IMAGES}/{rest[:64].decode()}", os.O_CREAT | os.O_TRUNC | os.O_WRONLY, 0o644))
        except OSError:
            return

    def look(self) -> bytes:
        """Return the container's inspection as JSON, b"" if it is gone. Waits while the engine does not answer."""
        end = time.monotonic() + PATIENCE
        while True:
            try:
                return self.engine.inspect(self.name)
            except OSError as error:
                if self.has_joined and network.processes(self.name) == []:
                    self.say(f"has ended, and docker does not answer: {error}")
                    return b""
                if time.monotonic() > end:
                    self.say(f"docker has not answered for {PATIENCE // 60} minutes: {error}")
                    sys.exit(1)
            time.sleep(1)

    def missing_check(self, ready: str) -> str:
        """Return an error if the unit waits for the image's health check and there is none; else ""."""
        known = self.look() if ready == "image-healthy" else b""
        if not known or check_of(self.name, known):
            return ""
        problem = (
            "its image has no health check to wait for: give the service one, or add HEALTHCHECK to the image (podman"
            " ignores it in images of the OCI format)"
        )
        self.say(problem)
        return problem

    def await_health(self, patient: bool = True, known: bytes = b"") -> bytes:
        """Return the inspection once the container is healthy, has no check, or has ended.

        Without ``patient`` it also returns when the container is unhealthy. Otherwise systemd's TimeoutStartSec
        ends the wait.
        """
        again = 0.0
        check = Check(self.name, CHECKED if patient else CHECKED_AT_UPDATE)
        while True:
            known = known or self.look()
            state = state_of(known)
            health = health_of(state)
            if state["Status"] not in ("created", "running") or health not in ("starting", "unhealthy"):
                break
            if health == "unhealthy" and time.monotonic() > again:
                last = (state["Health"].get("Log") or [{}])[-1]
                words = f"is not healthy yet; its check exits with {last.get('ExitCode')}: {last.get('Output')}".strip()
                if "/bin/sh" in words and ("exec failed" in words or "executable file" in words):  # docker, podman
                    words = "has no /bin/sh for its health check: give its command as a list of words (CMD)"
                self.say(words)
                subject = "the container" if patient else "the new version"
                self.status = f"{subject} {' '.join(words.split())}"
                notify(f"ERRNO={5 if again else 0}\nSTATUS={self.status}")
                if not patient:
                    break
                again = time.monotonic() + LATE
            if health == "starting" and check.has_passed(known):
                break
            time.sleep(0.2)
            known = b""
        check.end()
        return known

    def await_up(self, known: bytes, ports: set[int], end: float = float("inf")) -> bytes:
        """Return the inspection once the container listens at one of the ports or has ended, or at ``end``.

        Without ports it has to run for a moment, which a wrong command or a missing variable does not survive.
        """
        begun, pause = time.monotonic(), 0.02
        if not ports:
            time.sleep(SETTLE)
            return self.look()
        while says(known, "Running") and not ports & listening(known) and time.monotonic() < end:
            if not self.status and time.monotonic() > begun + 5:
                self.status = f"does not listen at 0.0.0.0:{min(ports)} yet"
                self.say(self.status)
                notify(f"STATUS=the container {self.status}")
            time.sleep(pause := min(pause * 1.3, 0.5))
            # asking the engine costs a hundred times as much as reading the kernel's tables
            if pause > 0.2 or not os.path.exists(f"/proc/{state_of(known).get('Pid', 0)}"):
                known = self.look()
        return known

    def copy_output(self, since: float, known: bytes) -> None:
        """Returns when it has ended, or docker has."""
        try:
            self.engine.follow(self.name, since, says(known, "Tty"))
        except OSError:
            return

    def copy_output_meanwhile(self, known: bytes) -> Thread:
        """Start and return a thread that copies the container's output from its beginning."""
        import threading

        thread = threading.Thread(target=self.copy_output, args=(0.0, known), daemon=True)
        thread.start()
        return thread

    def restored(self) -> str:
        """Return the note that "fleetctl volumes" has left after a restore, for the unit's status; else ""."""
        try:
            with open(f"{STATE}/restored-{self.name}") as file:
                return f"; {file.read()}"
        except FileNotFoundError:
            return ""

    def note_stop(self, is_stopping: bool) -> None:
        """Note for :meth:`follow` whether the unit is being stopped."""
        path = f"{STATE}/stopping-{self.name}"
        if is_stopping:
            os.makedirs(STATE, mode=0o755, exist_ok=True)
            os.close(os.open(path, os.O_CREAT | os.O_WRONLY, 0o600))
        elif os.path.exists(path):
            os.unlink(path)

    def updating(self) -> int:
        """Take the lock that is held while the container is replaced; returns a descriptor to close."""
        lock = os.open(f"{STATE}/update-{self.name}", os.O_CREAT | os.O_RDWR, 0o600)
        fcntl.flock(lock, fcntl.LOCK_EX)
        return lock

    def follow(self, known: bytes, failures: Failures, early: Thread | None = None) -> int:
        """Return the exit code when the container has ended and none has replaced it; 0 if the unit's stop killed it.

        Until then it copies the output, which the thread ``early`` may do already. Where nothing has to be copied, it
        does not return while the container runs: a shell waits, and calls :func:`resume`.
        """
        since, self.has_joined = 0.0, self.has_joined or network.has_joined(known)
        while True:
            required_volumes.note(known)
            pipe = network.open_pipe(known) if network.needs_no_process(known) else None
            if early:
                early.join()
                early = None
            elif pipe is None:
                self.copy_output(since, known)
            since = time.time()
            os.close(self.updating())
            before, known = known, self.look()
            if identity(before) != identity(known):
                since = 0.0
            state = state_of(known)
            if state["Status"] not in ("running", "restarting", "paused"):
                code = int(state["ExitCode"])
                return 0 if code in STOPPED and os.path.exists(f"{STATE}/stopping-{self.name}") else code
            if pipe is None:
                time.sleep(0.2)
            elif network.needs_no_process(known):
                network.wait_in_shell(pipe, ["--resume", self.name, *failures.words()])
            else:
                os.close(pipe)


class Check:
    """Runs a container's health check until it has passed once.

    docker runs the first one after a whole interval, mostly 30 seconds, in which nobody would reach what is up.
    """

    def __init__(self, name: str, rest: float) -> None:
        self._name = name
        self._rest = rest
        self._next = time.monotonic() + rest
        self._child = 0

    def has_passed(self, known: bytes) -> bool:
        """Whether it has. A "fleetctl announce" beside it is told, as docker goes on to say that it starts."""
        if not self._child:
            if time.monotonic() >= self._next and (command := check_of(self._name, known)):
                self._child = spawn(command, [(os.POSIX_SPAWN_DUP2, 1, 2)])
            return False
        child, status = os.waitpid(self._child, os.WNOHANG)
        if not child:
            return False
        self._child = 0
        self._rest = min(2 * self._rest, CHECKED)
        self._next = time.monotonic() + self._rest
        if status == 0:
            import json

            with open(f"{STATE}/healthy-{self._name.removesuffix('.new')}", "w") as file:
                file.write(json.loads(known)["Id"])
        return status == 0

    def end(self) -> None:
        """End the check that is running, if any."""
        if self._child:
            os.kill(self._child, 15)
            os.waitpid(self._child, 0)


def check_of(name: str, known: bytes) -> list[str]:
    """Return the command that runs a container's health check once, with its timeout; [] if it has none."""
    import json

    config = json.loads(known)["Config"]
    check = config.get("Healthcheck") or {}
    kind, *words = check.get("Test") or [""]
    shell = config.get("Shell") or ["/bin/sh", "-c"] if kind == "CMD-SHELL" else []
    limit = ["timeout", "--kill-after=1", str((check.get("Timeout") or 30e9) / 1e9)]
    return [*limit, "docker", "exec", name, *shell, *words] if kind.startswith("CMD") else []


def says(known: bytes, field: str) -> bool:
    """Whether a field is true. In values quotes are escaped, so nothing else looks like it; json takes long to load."""
    return f'"{field}":true'.encode() in known.replace(b'": ', b'":')


def identity(known: bytes) -> bytes:
    """Return the beginning of a container's inspection, which holds its id."""
    return known.replace(b" ", b"").replace(b"\n", b"")[:80]


def remove_old_images() -> None:
    """Start the removal of unused images, at most once a day, as a unit that outlives this one."""
    path = f"{STATE}/images-looked-at"
    try:
        if time.time() - os.stat(path).st_mtime < 86400:
            return
    except FileNotFoundError:  # the first time since the machine booted
        pass
    os.close(os.open(path, os.O_CREAT | os.O_WRONLY, 0o600))
    os.utime(path)
    beside = f"{os.path.dirname(sys.argv[0])}/docker-images"
    os.waitpid(spawn(["systemd-run", "--quiet", "--collect", "--no-block", beside], []), 0)


def state_of(known: bytes) -> dict[str, Any]:
    """Return ``State`` of a container's inspection; a container that was removed counts as failed."""
    import json

    state: dict[str, Any] = json.loads(known)["State"] if known else {"Status": "gone", "ExitCode": 1}
    return state


def health_of(state: dict[str, Any]) -> str:
    """Return starting, healthy or unhealthy; "" without a health check."""
    status = str((state.get("Health") or {}).get("Status") or "")
    return "" if status == "none" else status


def listening(known: bytes) -> set[int]:
    """Return the TCP ports at which a container listens, other than on loopback."""
    ports = set()
    for table in ("tcp", "tcp6"):
        try:
            with open(f"/proc/{state_of(known).get('Pid', 0)}/net/{table}") as lines:
                rows = [line.split() for line in lines]
        except OSError:  # it has ended, or there is no IPv6
            continue
        places = [row[1].split(":") for row in rows if row[3] == LISTEN]
        ports |= {int(port, 16) for address, port in places if address not in LOOPBACK}
    return ports


def awaited_ports(ready: str) -> set[int]:
    """Return the ports in a readiness argument such as "up:80,443"."""
    return {int(port) for port in ready.partition(":")[2].split(",") if port}


def sentence_of(problem: str) -> str:
    """Return the line with the reason from the engine's error output, which may begin with a pull's progress."""
    lines = problem.strip().splitlines()
    return next((line for line in lines if line.startswith(("docker: ", "Error"))), lines[-1])


class Failures:
    """How often the same container has failed within ten seconds of its start.

    While a database is away, starting all that cannot be without it would keep the machine busy: what fails again and
    again rests longer each time. Who stops the unit ends the rest, and another version has none.
    """

    def __init__(self, name: str, version: str, count: str = "0", begun: str = "0") -> None:
        """``version`` stands for the container's arguments. All but ``name`` may come from :meth:`words`."""
        self._path = f"{STATE}/failures-{name}"
        self._text = version
        self._count = int(count)
        self._begun = float(begun)

    def words(self) -> list[str]:
        """Return what a later process needs to go on counting."""
        return [self._text, str(self._count), f"{self._begun:.1f}"]

    def rest(self) -> None:
        """Sleep for the back-off that the last failures have earned."""
        try:
            with open(self._path) as file:
                count, _newline, text = file.read().partition("\n")
            os.unlink(self._path)
        except FileNotFoundError:  # it has not failed before
            pass
        else:
            if text == self._text:
                self._count = int(count)
                time.sleep((1 << self._count) - 2 if self._count < 5 else 30)
        self._begun = time.monotonic()

    def note(self, code: int) -> None:
        if code in STOPPED or time.monotonic() - self._begun > 10:
            return
        with open(self._path, "w") as file:
            file.write(f"{self._count + 1}\n{self._text}")


def aside(work: Callable[[], object]) -> None:
    """Run a function in a detached process."""
    if child := os.fork():
        os.waitpid(child, 0)
        return
    try:
        if not os.fork():
            os.environ.pop("NOTIFY_SOCKET", None)  # the unit is up, whatever comes of it
            work()
    finally:
        os._exit(0)


def supervise(container: Container, ready: str, failures: Failures) -> int:
    """Tell systemd when a started container is up, and follow it to its end; returns its exit code."""
    known, early = container.look(), None
    has_check = b'"Health":' in known and bool(health_of(state_of(known)))
    if ready != "started":
        # what it says while it starts tells why it does not come up
        early = None if network.needs_no_process(known) else container.copy_output_meanwhile(known)
        ready = "healthy" if has_check else ready
        is_checked = ready == "healthy"
        known = container.await_health(known=known) if is_checked else container.await_up(known, awaited_ports(ready))
    runs = says(known, "Running")
    if runs:
        try:
            network.tell_up(known)
        except OSError as error:
            container.say(f"gets no connections: {error}")
            notify(f"ERRNO=5\nSTATUS={error}")
            return 1
        notify(f"READY=1\nERRNO=0\nSTATUS=container is {ready.partition(':')[0]}{container.restored()}")
        if ready == "started" and has_check and not network.has_joined(known):
            aside(container.await_health)  # "fleetctl announce" waits for the image's check
        remove_old_images()
    code = container.follow(known, failures, early)
    if code:
        container.say(f"ended with {code}")
    elif not runs:
        notify("READY=1\nSTATUS=container has ended well")
    return code


def main(name: str, ready: str, arguments: list[str]) -> int:
    os.makedirs(STATE, mode=0o755, exist_ok=True)
    failures = Failures(name, str(zlib.crc32("\0".join(arguments).encode(errors="surrogateescape"))))
    failures.rest()
    container = Container(name)
    container.note_stop(False)
    code = 1
    if problem := required_volumes.refusal(arguments):
        container.say(problem)
    if problem := problem or container.start(arguments) or container.missing_check(ready):
        # who waits for the unit hears of it at once, and need not see it fail again and again
        notify(f"ERRNO=5\nSTATUS={sentence_of(problem)}")
    else:
        code = supervise(container, ready.removeprefix("image-"), failures)
    failures.note(code)
    return code


def resume(name: str, *counted: str) -> int:
    """Go on following a container that may have ended; returns its exit code. ``counted`` is of its Failures."""
    container, failures = Container(name), Failures(name, *counted)
    container.has_joined = True
    os.close(container.updating())
    if code := container.follow(container.look(), failures):
        container.say(f"ended with {code}")
    failures.note(code)
    return code
