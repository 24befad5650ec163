# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Connections between the fleetds of two machines, with mutual TLS.

Each makes a certificate of its own once after a boot, and has it in its presence record, which only that machine can
write. So a machine is trusted for as long as it is present, and a revoked one is not.

Requests for promises (:mod:`..cluster.promise_rule`) are made when etcd does not answer. They go by certificates
that both sides have remembered, and their connections can carry nothing else.
"""

from __future__ import annotations

import asyncio
import base64
import logging
import socket
import ssl
import subprocess
from collections.abc import Awaitable, Callable, Collection
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from ... import etcd as e
from ...common.network import Peer
from ...common.reserved_ports import STREAM_PORT
from ...common.unit.name import is_machine_id
from ...messages import stream_calls as calls
from ...runtime.certificate import PEER_CERTIFICATE, PEER_KEY, build_self_signing_command, make_peer_context
from ...runtime.link import GoneError, Link, MachineCall
from ...store.keys import Keys
from ...store.model import Machine, RecordError, decode_machine, decode_record

log = logging.getLogger(__name__)

#: Seconds for a connection, its handshake and its call.
CONNECT_SECONDS = 5.0
#: Connections that may be in their handshakes at one time.
HANDSHAKES = 64
_ID_BYTES = 32
#: Comes before the id in a request for a promise. It is no id, so an older fleetd closes the connection.
_FOR_PROMISE = "promise".ljust(_ID_BYTES)

Serve = Callable[[Link, MachineCall], Awaitable[None]]


@dataclass(frozen=True)
class Contact:
    """Where another machine's fleetd listens, and its certificate as in its presence record."""

    address: str
    certificate: str


@dataclass(frozen=True)
class _Applications:
    """The request for a promise, and its answer."""

    names: tuple[str, ...] = ()


class Giver(Protocol):
    """Answers requests for promises: see :class:`~..agent.promises.Giver`."""

    def find_certificate(self, asker: str) -> str: ...

    def promise(self, asker: str, applications: Collection[str]) -> list[str]: ...


class Identity:
    """This machine's key and certificate, in a folder that only root can read.

    :ivar certificate: DER in base64; "" if none could be made
    """

    def __init__(self, folder: Path) -> None:
        self._key, self._file = folder / PEER_KEY, folder / PEER_CERTIFICATE
        self.certificate = self._read() or self._make()

    def _read(self) -> str:
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(self._file, self._key)
            return base64.b64encode(ssl.PEM_cert_to_DER_cert(self._file.read_text("ascii"))).decode()
        except (OSError, ValueError):  # there is none after a boot
            return ""

    def _make(self) -> str:
        try:
            subprocess.run(build_self_signing_command(self._key, self._file), capture_output=True, check=True)
        except (OSError, subprocess.CalledProcessError) as error:  # units must run all the same
            log.warning("cannot make the certificate for streams, so other machines get no logs from here: %s", error)
        return self._read()

    def make_context(self, certificate: str, is_server: bool) -> ssl.SSLContext:
        """Return a context that shows this certificate, and trusts that of one machine. Raises OSError."""
        return make_peer_context(self._key.parent, certificate, is_server)


class Peers:
    """Opens streams to machines, and takes those of others.

    :param serve: answers a call to this machine
    """

    def __init__(
        self, client: e.Etcd, keys: Keys, machine: str, identity: Identity, serve: Serve, port: int = STREAM_PORT
    ) -> None:
        self._etcd, self._keys, self._machine = client, keys, machine
        self._identity, self._serve, self._port = identity, serve, port
        self.giver: Giver | None = None
        self._handshakes = 0
        self._tasks: set[asyncio.Task[None]] = set()

    async def _find(self, machine: str) -> tuple[Machine, str]:
        """Return a present machine and its address: that in the tunnels if both have them. Raises OSError."""
        keys = self._keys.presence(machine), self._keys.peer(machine), self._keys.peer(self._machine)
        try:
            present, peer, own = (await self._etcd.txn([], [e.op_get(key) for key in keys])).ranges
            if not present:
                raise OSError("it is not present")
            found = decode_machine(present[0].key, machine, present[0].value)
            return found, decode_record(Peer, peer[0].key, peer[0].value).gateway if peer and own else found.ip
        except (e.EtcdError, RecordError) as error:
            raise OSError(str(error)) from None

    async def is_silent(self, machine: str, seconds: float) -> bool:
        """Whether not even a machine's kernel answers in the tunnels within so many seconds. Raises EtcdError."""
        if not (kv := await self._etcd.get(self._keys.peer(machine))):
            return False
        try:
            async with asyncio.timeout(seconds):
                address = decode_record(Peer, kv.key, kv.value).gateway
                (await asyncio.open_connection(address, self._port))[1].close()
        except (ConnectionError, RecordError):
            return False
        except OSError:
            return True
        return False

    async def open(self, machine: str, call: MachineCall) -> Link:
        """Send a call to a machine, and return its stream once that has begun to answer. Raises OSError."""
        link = await (self._connect_here() if machine == self._machine else self._connect(machine))
        try:
            await link.send(calls.CALL, calls.encode_message(call))
            await link.receive(CONNECT_SECONDS)  # its first sign of life
        except BaseException as error:
            link.close()
            if isinstance(error, GoneError):
                raise OSError(f"its fleetd does not take the stream: {error}") from None
            raise
        return link

    async def _connect_here(self) -> Link:
        with ExitStack() as unused:  # the client may be gone in the meantime
            ends = [unused.enter_context(one) for one in socket.socketpair()]
            near, far = [unused.enter_context(closing(Link(*await asyncio.open_connection(sock=one)))) for one in ends]
            unused.pop_all()
        self._tasks.add(task := asyncio.create_task(self._answer(far)))
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _task: far.close())
        return near

    async def _connect(self, machine: str) -> Link:
        other, address = await self._find(machine)
        hint = "see 'flotilla network'" if address != other.ip else "open that port between the machines"
        return await self._shake_hands(Contact(address, other.stream_certificate), self._machine, hint)

    async def ask_promise(self, contact: Contact, applications: Collection[str]) -> tuple[str, ...]:
        """Return the applications that a machine promises not to take over. It needs no etcd. Raises OSError."""
        with closing(await self._shake_hands(contact, _FOR_PROMISE + self._machine, "see whether it is up")) as link:
            try:
                await link.send(calls.CALL, calls.encode_message(_Applications(tuple(applications))))
                return calls.decode_message(_Applications, (await link.receive(CONNECT_SECONDS))[1]).names
            except (GoneError, ValueError) as error:
                raise OSError(f"its fleetd does not answer: {error}") from None

    async def _shake_hands(self, contact: Contact, greeting: str, hint: str) -> Link:
        address, writer = contact.address, None
        context = self._identity.make_context(contact.certificate, is_server=False)
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                reader, writer = await asyncio.open_connection(address, self._port)
                writer.write(greeting.encode())
                await reader.readexactly(1)
                await writer.start_tls(context)
            link, writer = Link(reader, writer), None
        except (OSError, EOFError) as error:
            why = "it has closed the connection" if isinstance(error, EOFError) else str(error) or "timed out"
            raise OSError(f"no connection to {address}, TCP port {self._port} ({why}): {hint}") from None
        finally:
            if writer:
                writer.transport.abort()
        return link

    async def _greet(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> str:
        """Return when the other side has proved to be the machine that it names. Raises OSError.

        Returns its id if it asks for a promise, and "" for a stream.
        """
        self._handshakes += 1
        try:
            if self._handshakes > HANDSHAKES:
                raise OSError("too many handshakes")
            async with asyncio.timeout(CONNECT_SECONDS):
                asker, claimed = "", (await reader.readexactly(_ID_BYTES)).decode("ascii", "replace")
                if claimed == _FOR_PROMISE and self.giver:
                    asker = (await reader.readexactly(_ID_BYTES)).decode("ascii", "replace")
                    certificate = self.giver.find_certificate(asker)
                else:
                    certificate = (await self._find(claimed))[0].stream_certificate if is_machine_id(claimed) else ""
                if not certificate:
                    raise OSError("no machine that is known")
                context = self._identity.make_context(certificate, is_server=True)
                writer.write(b"\n")
                await writer.start_tls(context)
                return asker
        finally:
            self._handshakes -= 1

    async def _take(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(Link(reader, writer)) as link:
            try:
                asker = await self._greet(reader, writer)
            except (OSError, EOFError) as error:
                log.debug("refused a stream from %s: %r", writer.get_extra_info("peername"), error)
                return
            await (self._give_promise(link, self.giver, asker) if asker and self.giver else self._answer(link))

    async def _give_promise(self, link: Link, giver: Giver, asker: str) -> None:
        with suppress(GoneError, ValueError, OSError):  # the other fleetd reports that it has got no promise
            wanted = calls.decode_message(_Applications, (await link.receive(CONNECT_SECONDS))[1])
            await link.send(calls.END, calls.encode_message(_Applications(tuple(giver.promise(asker, wanted.names)))))
            await link.receive(CONNECT_SECONDS)  # until it closes, as closing here could take the answer back

    async def _answer(self, link: Link) -> None:
        with closing(link), suppress(GoneError, ValueError):  # the other fleetd reports a stream that ends like this
            _kind, content = await link.receive(CONNECT_SECONDS)
            call = calls.decode_message(MachineCall, content)
            await link.send(calls.ALIVE)
            await self._serve(link, call)

    def _on_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._tasks.add(task := asyncio.create_task(self._take(reader, writer)))
        task.add_done_callback(self._tasks.discard)

    async def run(self, address: str | None = None) -> None:
        """Take the streams of other machines for ever, at one address or at all."""
        server, said = None, ""
        try:
            while server is None:
                try:
                    server = await asyncio.start_server(self._on_connection, address, self._port)
                except OSError as error:
                    if said != (said := str(error)):
                        log.warning("cannot take the streams of other machines, trying again: %s", error)
                    await asyncio.sleep(CONNECT_SECONDS)
            await asyncio.Event().wait()
        finally:
            if server is not None:
                server.close()
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)
