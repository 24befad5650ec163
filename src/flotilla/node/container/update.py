"""Puts a new version in place of a container, for the program "container"."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time

from . import network
from .run import Container, awaited_ports, health_of, listening, remove_old_images, sentence_of, state_of
from .system import docker, notify, spawn

TYPE_CHECKING = False
if TYPE_CHECKING:
    from .files import Volume

# Seconds in which all proxies turn to the new address, also on a busy machine, before the old container stops.
TOLD = 5
# Seconds that a new version which listens at one port has for the others: it may have given them up.
OTHER_PORTS = 10.0
# Seconds before systemd would kill this program, in which it takes back a new version that does not listen.
SPARE = 10.0
# From here on Linux chooses ports for programs that ask for any, and so another one at each start.
FIRST_EPHEMERAL_PORT = 32768


def own_unit() -> tuple[list[str], float]:
    """Return the arguments of this unit's ExecStart as systemd has them now, and its start timeout in seconds."""
    unit = ["org.freedesktop.systemd1", "/org/freedesktop/systemd1/unit/self", "org.freedesktop.systemd1.Service"]
    asked = ["busctl", "--json=short", "get-property", *unit, "ExecStart", "TimeoutStartUSec"]
    start, limit = map(json.loads, subprocess.run(asked, stdout=subprocess.PIPE, check=True).stdout.splitlines())
    return [word.replace("$$", "$") for word in start["data"][0][1]], limit["data"] / 1e6


def published(known: bytes) -> set[int]:
    """Return the TCP ports at which others may call a container.

    In the network that is every port that a program chooses itself. Else they are published, or announced to proxies.
    """
    bindings = json.loads(known or "{}").get("HostConfig", {}).get("PortBindings") or {}
    labels = json.loads(known or "{}").get("Config", {}).get("Labels") or {}
    announced = {int(port) for port in labels.get("flotilla.announce", "").split(",") if port}
    announced.update(range(1, FIRST_EPHEMERAL_PORT) if network.has_joined(known) else ())
    return announced | {int(port.removesuffix("/tcp")) for port in bindings if port.endswith("/tcp")}


def await_ports(container: Container, before: set[int], end: float) -> bool:
    """Whether it listens at the published ports of the version before, or has ended, until the end (monotonic)."""
    while state_of(known := container.look())["Status"] == "running":
        now = listening(known) & published(known)
        if not (missing := before & published(known) - now):
            break
        if now:
            end = min(end, time.monotonic() + OTHER_PORTS)
        if time.monotonic() > end:
            if not now:
                container.status = (
                    f"the new version does not listen at 0.0.0.0:{min(missing)} as the old one did (if it needs longer,"
                    " raise start_timeout; if it shall not, give it a health check)"
                )
                notify(f"STATUS={container.status}")
            return bool(now)
        time.sleep(0.2)
    return True


def _answers(container: Container, known: bytes, ports: set[int], before: set[int], end: float) -> bool:
    """Whether a new version without a health check listens where it has to and the old one did, or has ended."""
    known = container.await_up(known, ports, end)
    if ports and state_of(known)["Status"] == "running" and not ports & listening(known):
        container.status = (
            f"the new version does not listen at 0.0.0.0:{min(ports)} (if it needs longer, raise start_timeout; if it"
            " shall not, give it a health check, or set wait_for_ports)"
        )
        notify(f"STATUS={container.status}")
        return False
    return not before or await_ports(container, before, end)


def is_up(container: Container, ports: set[int], before: set[int], end: float) -> bool:
    """Whether a new version has come up, as soon as that is known.

    :param ports: of which it has to listen at one, if it has no health check
    :param before: at which the version before listens
    """
    known = container.look()
    if not health_of(state_of(known)) and not _answers(container, known, ports, before, end):
        return False
    state = state_of(container.await_health(patient=False))
    if state["Status"] != "running":
        container.status = f"the new version ended with {state['ExitCode']}"
        notify(f"STATUS={container.status}")
    return bool(state["Status"] == "running" and health_of(state) != "unhealthy")


def _gets_connections(container: Container) -> bool:
    """Tell the network that a container is up; returns whether that has worked."""
    try:
        network.tell_up(container.look())
    except OSError as error:
        container.status = f"the container gets no connections: {error}"
        notify(f"STATUS={container.status}")
        return False
    return True


def _take_back(new: Container, name: str, volumes: list[Volume], way: str) -> None:
    """Remove a new version that has not come up, and have the container with this name run as before."""
    if not network.needs_no_process(new.look()):  # else the journal has them
        docker("logs", "--tail=20", new.name, to=2)
    docker("rm", "--force", "--volumes", new.name)
    for volume in volumes:
        volume.undo()
    old_one = "the old one still runs"
    again = "did not start again" if docker("start", name) else "was started again"
    _gets_connections(Container(name))
    if way == "instead":
        old_one = f"the old one was stopped for it, and {again}"
        notify(f"STATUS={new.status[:300] or 'docker did not start the new version'}; {old_one}")
    new.say(f"this version did not come up, and {old_one}")


def update(way: str, grace: str) -> int:
    """Replace the running container by one with the unit's new command; returns 0 if that has come up."""
    signal.signal(signal.SIGTERM, lambda *_args: sys.exit(1))
    (_program, name, ready, *arguments), limit = own_unit()
    end = time.monotonic() + max(limit - SPARE, limit / 2)
    # another update may come before this one's old container has gone
    new, old = Container(f"{name}.new"), f"{name}.old-{os.getpid()}"
    if problem := new.run(arguments, ("create",)):
        notify(f"STATUS={sentence_of(problem)}")
        return 1
    if problem := new.missing_check(ready):
        new.remove()
        notify(f"STATUS={problem}")
        return 1
    replaced = False
    volumes: list[Volume] = []
    # the unit's main process waits until it is decided which container is the unit's
    lock = Container(name).updating()
    try:
        ports = listening(before := Container(name).look())
        if way == "instead":
            if network.has_joined(before):
                network.tell_leaving(name)
            docker("stop", f"--time={grace}", name)
        volumes, problem = new.copy_files(arguments)
        new.status = problem.strip()
        replaced = not problem and docker("start", new.name) == 0 and is_up(new, awaited_ports(ready), ports, end)
        replaced = replaced and _gets_connections(new)
        if replaced:
            docker("rename", name, old)
            docker("rename", new.name, name)
    finally:
        if not replaced:
            _take_back(new, name, volumes, way)
        os.close(lock)
    if not replaced:
        return os.EX_UNAVAILABLE if way == "instead" else 1  # fleet does not stop it for another try
    for volume in volumes:
        volume.commit()
    notify("STATUS=container runs its new version")
    # By a unit of its own, as nobody has to wait for that. No timer, which each daemon-reload would start anew.
    delay = TOLD if way == "beside" else 0
    remove = f"sleep {delay}; docker stop --time={grace} {old}; docker rm --force --volumes {old}"
    later = [f"--setenv=PATH={os.environ['PATH']}", "sh", "-c", remove]
    os.waitpid(spawn(["systemd-run", "--quiet", "--collect", *later], []), 0)
    remove_old_images()
    return 0
