# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps the machine's HAProxy in line with the routes of all applications. It runs only while there are any."""

from __future__ import annotations

import asyncio
import csv
import hashlib
import os
import re
import shutil
import socket
import ssl
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from ...common.atomic_file import write_atomic
from ...common.network import CERTIFICATES, Route, certificate_file
from ...messages.releases import certificates_group
from ...store.files import Cipher, File, FileError
from . import haproxy, holding
from .haproxy import ADMIN_SOCKET, MASTER_SOCKET, Configuration, Served, server_name
from .system import CommandError, run
from .udp_relay import HAS_IPV6, UdpRelay
from .view import View

UNIT = "flotilla-proxy.service"
FILE = Path(f"{haproxy.DIRECTORY}/haproxy.cfg")
RELOAD_SECONDS = 10.0
_FREE_IT = "free it, or publish another one"


def certificate_groups(view: View) -> set[str]:
    """Return the groups of the cluster's files that hold certificates for routes."""
    networks = view.applications.items()
    return {certificates_group(name) for name, network in networks if any(route.tls for route in network.routes)}


def store_certificates(groups: set[str], files: Sequence[File]) -> None:
    """Make the machine's copies of certificates these. Raises OSError."""
    root = Path(CERTIFICATES)
    for group in groups:
        (root / group).mkdir(mode=0o700, parents=True, exist_ok=True)
    wanted = {root / file.name: file.content for file in files}
    for path, content in wanted.items():
        if not path.exists() or path.read_bytes() != content:
            write_atomic(path, content, 0o400)
    for path in [path for path in root.glob("*/*") if path not in wanted]:
        path.unlink()
    for folder in [folder for folder in root.glob("*") if folder.name not in groups]:
        shutil.rmtree(folder)


def _certificate(application: str, route: Route) -> Path:
    return Path(CERTIFICATES, certificates_group(application), certificate_file(route.host))


def read_secret() -> str:
    """Return the secret for the cookies of sticky routes and for probes; "" if the machine lacks the cluster's key."""
    try:
        return Cipher().derive_key("cookies of sticky routes")
    except FileError:
        return ""


def _bind_error(address: str, port: int) -> str:
    """Return why HAProxy could not listen there, or "". It shares a port with another HAProxy, as this test does."""
    families = [socket.AF_INET6 if ":" in address else socket.AF_INET]
    for family in families + [socket.AF_INET6] * (not address and os.path.exists(HAS_IPV6)):
        with socket.socket(family) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            if family == socket.AF_INET6:
                probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            try:
                probe.bind((address, port))
            except OSError as error:
                return str(error.strerror)
    return ""


async def ask(command: str, of_master: bool = False) -> str:
    """Return HAProxy's answer to a command of its management guide, section 9.3. Raises OSError."""
    async with asyncio.timeout(RELOAD_SECONDS):
        reader, writer = await asyncio.open_unix_connection(MASTER_SOCKET if of_master else ADMIN_SOCKET)
        try:
            writer.write(f"{command}\n".encode())
            if of_master:  # which waits for further commands
                writer.write_eof()
            return (await reader.read()).decode(errors="replace")
        finally:
            writer.close()


async def _list_workers() -> list[str]:
    """Return the prefix by which the master passes a command to each worker, also to those that were replaced."""
    async with asyncio.timeout(RELOAD_SECONDS):
        while True:
            try:
                with suppress(ConnectionError):  # the master starts anew for a reload, and once more after it
                    listed = await ask("show proc", of_master=True)
                    if workers := re.findall(r"^([0-9]+) +worker ", listed, re.MULTILINE):
                        return [f"@!{pid} " for pid in workers]
            except FileNotFoundError:  # HAProxy has run since before it had this socket
                return [""]
            await asyncio.sleep(0.02)


async def list_busy_servers() -> set[str]:
    """Return ``ADDRESS:PORT`` of the servers that are answering HTTP requests. Raises OSError.

    A WebSocket is no request: it would never end by itself.
    """
    busy: set[str] = set()
    for prefix in await _list_workers() if FILE.exists() else ():
        table = await ask(f"{prefix}show table {holding.TABLE}", bool(prefix))
        upgraded = Counter({key: int(count) for key, count in re.findall(r" key=(\S+) .* conn_cur=([0-9]+)", table)})
        if not (listed := await ask(f"{prefix}show stat -1 4 -1", bool(prefix))):
            raise OSError("HAProxy is being reloaded")
        sessions = Counter[str]()
        for row in csv.DictReader(listed.splitlines()):  # of a worker that has ended, there is only an error
            if row.get("mode") == "http":
                sessions[row["addr"]] += int(row["scur"])
        busy.update(sessions - upgraded)
    return busy


async def _switch_holding(backends: Iterable[str], state: str) -> None:
    """Have the requests of backends wait with the state "ready", and no longer with "maint". Raises OSError."""
    for backend in sorted(backends):
        await ask(f"set server {backend}/{holding.SERVER} state {state}")


def _identify_program() -> int:
    """Return a number that differs between builds of the installed HAProxy; 0 without one."""
    return os.stat(path).st_mtime_ns if (path := shutil.which("haproxy")) else 0


async def _running_version() -> str:
    try:
        lines = (await ask("show info")).splitlines()
    except OSError:
        return ""
    return next((line.partition(": ")[2] for line in lines if line.startswith("description: ")), "")


class Proxy:
    """:ivar errors: for each application, why routes of it are not served"""

    def __init__(self) -> None:
        self.errors: dict[str, list[str]] = {}
        self.backends: dict[str, str] = {}
        """The services that get HTTP requests, by the names of their backends."""
        self._refused: dict[Served, str] = {}
        """Routes that HAProxy has refused, with its words."""
        self._applied: tuple[str, Configuration, frozenset[str]] | None = None
        self._free: set[tuple[str, range]] = set()
        """Addresses with TCP ports at which nothing else has listened when they were tried."""
        self._udp = UdpRelay()

    def forget(self) -> None:
        """Have the next :meth:`apply` look at HAProxy, whether anything has changed or not."""
        self._applied = None
        self._refused.clear()  # the reason may have passed
        self._free.clear()

    async def is_serving(self) -> bool:
        """Return whether HAProxy answers within two seconds, or all routes are of UDP and so need none."""
        if self._udp.routes and not FILE.exists():
            return True
        with suppress(TimeoutError):
            async with asyncio.timeout(2.0):
                return bool(await _running_version())
        return False

    def _refusal(self, application: str, route: Route) -> str:
        if route.protocol == "tcp" and (route.address, route.ports) not in self._free:
            for port in route.ports:
                if error := _bind_error(route.address, port):
                    return f"cannot listen at port {port} ({error}): {_FREE_IT}"
            self._free.add((route.address, route.ports))
        if route.options.sticky and not read_secret():
            return "cannot read the cluster's key for files, which sticky_sessions needs: run site.yml"
        return self._refused.get((application, route), "")

    def select(self, view: View) -> tuple[list[Served], dict[str, list[str]]]:
        """Return the routes that this machine serves, and by application why it leaves out others.

        It takes the ports of those with UDP. A port that a program has is never served, not by the kernel either.
        """
        served, errors = haproxy.select(view, self._refusal)
        self._free &= {(route.address, route.ports) for _application, route in served}
        of_udp = (route for _application, route in served if route.mode == "udp" and route.service in view.services)
        taken = self._udp.serve({route: view.address_of(route.service) for route in of_udp})
        for application, route in (one for one in served if one[1] in taken):
            error = f"cannot listen at port {route.ports_text}/udp ({taken[route]}): {_FREE_IT}"
            errors.setdefault(application, []).append(error)
        return [one for one in served if one[1] not in taken], errors

    def _certificates(self, served: Sequence[Served]) -> dict[str, str]:
        """Return the text of each list of certificates. A host that has no usable one fails alone."""
        lists = {haproxy.certificate_list(route.address, route.port): "" for _application, route in served if route.tls}
        usable: list[tuple[Route, Path, str]] = []
        # the routes of a host's paths have one certificate
        for application, route in {(name, *route.key[:3]): (name, route) for name, route in served}.values():
            if route.tls and route.host and (path := _certificate(application, route)).exists():
                # by the digest in a comment a new certificate changes the list
                digest = hashlib.sha256(path.read_bytes()).hexdigest()
                if error := _certificate_error(path, digest):
                    self.errors.setdefault(application, []).append(
                        f"cannot use the certificate of {route.host}: {error}"
                    )
                else:
                    usable.append((route, path, digest))
        for route, path, digest in usable:
            # HAProxy prefers an ECDSA wildcard to a name's own RSA certificate, unless the wildcard excludes that name
            others = usable if route.host.startswith("*") else []
            beside = (one.host for one, _path, _digest in others if one.key[:2] == route.key[:2])
            hosts = [route.host, *(f"!{host}" for host in beside if host != route.host and route.takes_host(host))]
            lists[haproxy.certificate_list(route.address, route.port)] += f"# {digest}\n{path} {' '.join(hosts)}\n"
        return lists

    async def _find_refused(self, view: View, served: Sequence[Served]) -> bool:
        """Have HAProxy judge each route alone; returns whether it refuses any."""
        count, trial = len(self._refused), FILE.with_suffix(".trial")
        for one in served:
            self._write(trial, haproxy.configuration(view, [one], False), self._certificates([one]), "trial")
            try:
                await run("haproxy", "-c", "-f", str(trial))
            except CommandError as error:
                self._refused[one] = f"has a proxy that refuses the route for port {one[1].port}: {error}"
        return len(self._refused) > count

    @staticmethod
    def _write(path: Path, configuration: Configuration, lists: Mapping[str, str], version: str) -> None:
        for name, text in {**lists, **configuration.pages}.items():
            write_atomic(Path(name), text, 0o600)
        write_atomic(path, configuration.text(version), 0o600)

    async def apply(self, view: View) -> None:
        """Return when HAProxy serves what the view says. Raises OSError."""
        served, self.errors = self.select(view)
        served = [one for one in served if one[1].protocol == "tcp"]
        self.backends = haproxy.map_backends(served)
        wanted = haproxy.configuration(view, served, os.path.exists(HAS_IPV6), read_secret())
        lists = self._certificates(served)
        # with the program, as a reload starts the one that an update has installed
        parts = wanted.lines, wanted.backends, wanted.holding, lists, _identify_program()
        version = hashlib.sha256(repr(parts).encode()).hexdigest()[:16]
        running = frozenset(
            one.address for _name, route in served if not route.is_forwarded for one in view.containers(route.service)
        )
        if (version, wanted, running) == self._applied:
            return None
        self._applied = None
        if not served:
            if FILE.exists():
                await run("systemctl", "stop", "--no-block", UNIT)
                FILE.unlink()
        elif await _running_version() == version:
            self._write(FILE, wanted, {}, version)  # for a restart
            await self._set_servers(view, wanted, running)
        elif not await self._reload(view, served, wanted, lists, version):
            return await self.apply(view)
        self._applied = version, wanted, running
        return None

    async def _reload(
        self, view: View, served: Sequence[Served], wanted: Configuration, lists: Mapping[str, str], version: str
    ) -> bool:
        """Returns False if routes have to be left out first."""
        new = FILE.with_suffix(".new")
        self._write(new, wanted, lists, version)
        try:
            await run("haproxy", "-c", "-f", str(new))
        except CommandError:
            if await self._find_refused(view, served):
                return False
            raise
        new.replace(FILE)
        if await _running_version():
            with suppress(OSError):  # a master that is still starting anew would ignore the signal
                await _list_workers()
        await run("systemctl", "reload-or-restart", UNIT)
        try:
            async with asyncio.timeout(RELOAD_SECONDS):
                while await _running_version() != version:  # HAProxy 2.6 has no way to tell that it has reloaded
                    await asyncio.sleep(0.02)
        except TimeoutError:
            raise OSError(f"HAProxy has not taken its new configuration: see 'journalctl -u {UNIT}'") from None
        return True

    async def _set_servers(self, view: View, wanted: Configuration, running: frozenset[str]) -> None:
        """Change the servers without a reload, which would leave a process behind for each lasting connection."""
        rows = [*csv.DictReader((await ask("show stat -1 4 -1")).splitlines())]  # of all backends, the servers alone
        own = (row for row in rows if row["# pxname"] in wanted.servers and row["svname"] != holding.SERVER)
        present = {(row["# pxname"], row["addr"]): row["status"] for row in own}
        held = {row["# pxname"] for row in rows if row["svname"] == holding.SERVER and row["status"] != "MAINT"}
        # in this order, so that a request either finds a server or waits
        await _switch_holding(wanted.held - held, "ready")
        for backend, places in wanted.servers.items():
            for place in sorted(places):
                name = f"{backend}/{server_name(place)}"
                if (backend, place) not in present:
                    said = await ask(
                        f"experimental-mode on; add server {name} {place} {wanted.server_options(backend)}"
                    )
                    if "New server registered" not in said:
                        raise OSError(f"HAProxy does not add the server {name}: {said.strip()}")
                    if backend in wanted.sticky:  # an added server has no cookie before this
                        await ask(f"enable dynamic-cookie backend {backend}")
                if present.get((backend, place), "MAINT").startswith("MAINT"):
                    await ask(f"enable health {name}; set server {name} state ready; set server {name} health up")
        await _switch_holding(held - wanted.held, "maint")
        for backend, place in present:
            if place not in wanted.servers.get(backend, ()):
                name, address = f"{backend}/{server_name(place)}", place.rpartition(":")[0]
                has_ended = not place.startswith("[") and view.is_container(address) and address not in running
                end = f"shutdown sessions server {name}; " if has_ended else ""
                # it refuses the last command while the server has connections
                await ask(f"set server {name} state maint; {end}experimental-mode on; del server {name}")


@lru_cache(4096)
def _certificate_error(path: Path, _digest: str) -> str:
    """Return why a file is no certificate with its key, or "". By the digest each content is judged once."""
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(path, password="")
    except ssl.SSLError as error:
        return f"{error.reason or error}; deploy another one"
    return ""
