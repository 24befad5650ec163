# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""announce: runs beside a container and keeps the cluster told of it, through the machine's own fleetd.

The container engine tells by its event stream when something happens to the container; then it is looked at, and
:func:`whereabouts` decides. One thread listens to the engine, one to fleetd while something is announced, and all they
hear goes into one queue.
"""

from __future__ import annotations

import contextlib
import ipaddress
import json
import queue
import signal
import threading
import time
from http.client import HTTPException
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from ..client.api import Stream, unix_socket
from ..client.connection import Connection, read_body, read_lines
from ..client.session import Session, mangle, tell
from ..common.network import ALL_ADDRESSES
from ..common.unit.events import taken
from ..common.unit.records import UNHEALTHY
from ..messages.errors import CtlError, UsageError

Json = dict[str, Any]

RETRY = 0.2  # seconds between two attempts to reach fleetd, which may be restarting
ENGINE_RETRY = 1.0  # seconds between two attempts to reach the container engine
EVENTS = ("start", "die", "stop", "destroy", "pause", "unpause", "rename", "health_status", "died", "remove")
"""What may change where a container answers. The last two are what podman calls "die" and "destroy"."""
IS_UNHEALTHY = "the container is unhealthy"


class Place(NamedTuple):
    """Where a container answers; without an address, at that of its machine."""

    address: str
    port: int


def whereabouts(container: Json | None, port: int) -> Place | str:
    """Return where other machines reach the container's port, or why nothing is to be announced.

    ``container`` is what the engine's inspection gives, None when there is no such container.
    """
    if container is None:
        return "there is no container"
    state = container.get("State") or {}
    if not state.get("Running") or state.get("Paused"):
        return f"the container is {state.get('Status') or 'not running'}"
    health = (state.get("Health") or {}).get("Status", "none")
    if health == "starting":
        return "the container is starting"
    if health == "unhealthy":
        return IS_UNHEALTHY
    if ((container.get("HostConfig") or {}).get("NetworkMode")) == "host":
        return Place("", port)
    published = ((container.get("NetworkSettings") or {}).get("Ports") or {}).get(f"{port}/tcp") or []
    places = [Place(_address(entry), int(entry.get("HostPort") or 0)) for entry in published]
    reachable = [place for place in places if place.port and not _is_loopback(place.address)]
    if not reachable:
        return f"port {port} of the container is not published on an address that other machines reach"
    return reachable[0]


def _address(entry: Json) -> str:
    address = str(entry.get("HostIp") or "")
    return "" if address in ALL_ADDRESSES else address


def _is_loopback(address: str) -> bool:
    try:
        return bool(address) and ipaddress.ip_address(address).is_loopback
    except ValueError:
        return False


class Engine:
    """Docker's API, as much as is needed of it, on its Unix socket."""

    def __init__(self, path: str, container: str) -> None:
        self._path = path
        self._container = container
        self._id = ""

    def _connection(self, timeout: float | None) -> Connection:
        return Connection(lambda: unix_socket(self._path, timeout), "localhost")

    def inspect(self, name: str) -> Json | None:
        with contextlib.closing(self._connection(10)) as connection:
            response = connection.ask("GET", f"/containers/{quote(name, safe='')}/json")
            text = read_body(response)
        if response.status == 404:
            return None
        if response.status != 200:
            raise HTTPException(f"it answered {response.status}")
        try:
            container = json.loads(text)
        except ValueError:
            raise HTTPException("it answered with something that is not JSON") from None
        if not isinstance(container, dict):
            raise HTTPException("it answered with something that is not a container")
        return container

    def _current(self) -> Json | None:
        """At an update the old container gives up its name before the new one gets it, and counts until then."""
        container = self.inspect(self._container) or (self.inspect(self._id) if self._id else None)
        self._id = str((container or {}).get("Id", ""))
        return container

    def follow(self, look: Any) -> None:
        """Call ``look`` with the container now and after each event of it, until the engine goes away."""
        filters = {"type": ["container"], "container": [self._container], "event": list(EVENTS)}
        with contextlib.closing(self._connection(None)) as connection:
            response = connection.ask("GET", f"/events?{urlencode({'filters': json.dumps(filters)})}")
            if response.status != 200:
                raise HTTPException(f"it answered {response.status}")
            # What happened before the stream flowed is seen by this look.
            look(self._current())
            for line in read_lines(response):
                if line.strip():
                    look(self._current())


class Sidekick:
    """Announces one container while it is up. ``run`` lasts until SIGTERM or SIGINT."""

    def __init__(self, session: Session, service: str, unit: str, port: int, engine: Engine, linger: float) -> None:
        self._session = session
        self._what = {"service": service, "unit": unit}
        self._port = port
        self._engine = engine
        self._linger = linger
        self._events: queue.SimpleQueue[tuple[str, Any]] = queue.SimpleQueue()
        self._place: Place | None = None
        self._stream: Stream | None = None
        self._said = ""

    def run(self) -> int:
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_args: self._events.put(("end", None)))
        threading.Thread(target=self._listen, daemon=True).start()
        while True:
            rest = RETRY if self._place and not self._stream else None
            try:
                what, value = taken(self._events, rest)
            except queue.Empty:
                what, value = "again", None
            if what == "end":
                self._note(unhealthy=False)
                announced = self._stream is not None
                self._withdraw()
                time.sleep(self._linger if announced else 0)
                return 0
            if what == "container":
                place_or_reason = whereabouts(value, self._port)
                self._note(unhealthy=place_or_reason == IS_UNHEALTHY)
                self._follow(place_or_reason)
            elif what == "lost" and value is self._stream:
                self._withdraw()
            if self._place and not self._stream and what != "lost":
                self._announce(self._place)

    def _note(self, unhealthy: bool) -> None:
        """For fleetd, which tells people when it lasts: the unit itself runs on."""
        path = Path(UNHEALTHY + self._what["unit"])
        with contextlib.suppress(OSError):  # it is as it should be, or this is no root
            if unhealthy:
                path.touch(exist_ok=False)
            else:
                path.unlink()

    def _say(self, text: str) -> None:
        if text != self._said:
            tell(text)
        self._said = text

    def _follow(self, place_or_reason: Place | str) -> None:
        place = place_or_reason if isinstance(place_or_reason, Place) else None
        if place is None:
            self._withdraw()
        elif place != self._place and self._stream is not None:
            self._announce(place)
        self._place = place
        if isinstance(place_or_reason, str):
            self._say(f"not announced: {place_or_reason}")

    def _announce(self, place: Place) -> None:
        """Announce this place; the one before is withdrawn when this one has taken its key."""
        query = {**self._what, "port": str(place.port)}
        before = self._stream
        try:
            self._stream = self._session.client.announce(
                **query, **({"address": place.address} if place.address else {})
            )
        except CtlError as exc:
            self._say(f"cannot announce: {exc}")
            self._withdraw()
            return
        if before is not None:
            before.stop()
        threading.Thread(target=self._read, args=(self._stream, place), daemon=True).start()

    def _withdraw(self) -> None:
        """The connection is the announcement."""
        if self._stream is not None:
            self._stream.stop()
            self._stream = None

    def _read(self, stream: Stream, place: Place) -> None:
        for line in stream.lines():
            if line.strip():
                self._say(f"announced at {place.address or 'the address of this machine'}, port {place.port}")
        stream.close()
        self._events.put(("lost", stream))

    def _listen(self) -> None:
        """While the engine is away nothing changes: its containers go on without it."""
        while True:
            try:
                self._engine.follow(lambda container: self._events.put(("container", container)))
            except (OSError, HTTPException) as exc:
                self._say(f"cannot ask the container engine: {exc}")
            time.sleep(ENGINE_RETRY)


def announce(session: Session, arguments: list[str]) -> int:
    options = session.options
    if len(arguments) != 2 or not options.text("container"):
        raise UsageError("give SERVICE, UNIT, and the name of the container with --container")
    port = options.number("port")
    if not 0 < port < 65536:
        raise UsageError(f"--port is {port}, not 1 to 65535")
    engine = Engine(options.text("docker"), options.text("container"))
    return Sidekick(session, arguments[0], mangle(arguments[1]), port, engine, options.seconds("linger")).run()
