# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""This machine's copy of the records in etcd that the network depends on, and the writing of its own.

While etcd does not answer, the copy stays as it is. It is kept on the disk, so that a restart needs no quorum.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from ipaddress import IPv4Network
from pathlib import Path

from ... import etcd as e
from ...common.atomic_file import write_atomic
from ...common.config import Config, ConfigError
from ...common.network import ApplicationNetwork, DrainReport, Endpoints, NetworkSettings, Peer
from ...common.unit.faults import NETWORK
from ...runtime.tasks import cancel_and_wait
from ...store import services
from ...store.keys import Keys
from ...store.machine_client import connect
from ...store.model import RecordError, decode_all, decode_machine, encode_record
from . import checks
from .view import View

log = logging.getLogger(__name__)
_encode = lru_cache(4)(encode_record)  # the machine's own records are compared with etcd's at each change


def free_subnet(settings: NetworkSettings, taken: Iterable[str], had: str) -> str:
    """Return the subnet that a machine had if it is still free, else the first free one. Raises OSError for none."""
    used = [IPv4Network(subnet) for subnet in taken]
    subnets = [*IPv4Network(settings.container_range).subnets(new_prefix=settings.subnet_size)]
    for subnet in sorted(subnets, key=lambda one: str(one) != had):
        if not any(subnet.overlaps(other) for other in used):
            return str(subnet)
    raise OSError(f"other machines have all {len(subnets)} subnets of network_container_range")


@lru_cache(1024)
def _read_presence(presence: bytes) -> tuple[str, bool]:
    """Return the id of a machine's boot, and whether it says that it is cut off."""
    # the engine reports a damaged record
    with suppress(RecordError):
        machine = decode_machine("", "", presence)
        return machine.boot_id, NETWORK in machine.faults
    return "", False


class Registry:
    """``changed`` is called after each change of the copy, ``on_file`` with the name of each file that changes."""

    def __init__(
        self, load: Callable[[], Config], machine: str, changed: Callable[[], None], on_file: Callable[[str], None]
    ) -> None:
        self._load, self._machine, self._changed, self._on_file = load, machine, changed, on_file
        self.keys = keys = Keys(load().etcd_key_prefix)
        self.client: e.Etcd | None = None
        self.is_current = asyncio.Event()
        """Set while the copy follows etcd."""
        self.watches_files = asyncio.Event()
        """To be set once files matter; every large file of the cluster then passes through here."""
        self.on_report: Callable[[], None] = lambda: None
        """Is called in place of ``changed`` for machines' reports on draining, as no view depends on them."""
        self._prefixes = [
            *map(keys.all, ("peer", "endpoints", "network", "presence", "announce", "requests")),
            keys.metadata(machine),
        ]
        self._kvs: dict[str, e.KV] = {}
        self._revisions: dict[str, int] = {}
        """For each prefix, the revision of etcd up to which all changes are in the copy."""
        self._failed = asyncio.Event()
        self._published: Endpoints | None = None
        self._reported: DrainReport | None = None
        self._is_confirmed = False
        """Whether the copy has shown what was published, so that a difference from now on is somebody else's work."""

    # the copy

    def save(self, path: Path, prefix: str = "") -> None:
        """Write the records below a prefix to a file, unless it has them. Raises OSError."""
        own = {
            key: kv.value.decode(errors="replace") for key, kv in sorted(self._kvs.items()) if key.startswith(prefix)
        }
        if not path.exists() or path.read_text("utf-8", "replace") != json.dumps(own):
            write_atomic(path, json.dumps(own), 0o600)

    def restore(self, path: Path) -> None:
        """Take the records that :meth:`save` wrote."""
        # without the file, the copy is empty until etcd answers
        with suppress(OSError, ValueError, AttributeError):
            self._kvs |= {key: e.KV(key, text.encode(), 0, 0) for key, text in json.loads(path.read_bytes()).items()}

    def _below(self, prefix: str) -> list[e.KV]:
        return [kv for key, kv in self._kvs.items() if key.startswith(prefix)]

    def peers(self, settings: NetworkSettings) -> dict[str, Peer]:
        found = decode_all(Peer, self.keys.peer(), self._kvs.values())
        return {machine: peer for machine, peer in found.items() if checks.is_peer(peer, settings)}

    def list_reports(self) -> dict[str, DrainReport]:
        """Return what each machine says of draining containers."""
        return decode_all(DrainReport, self.keys.requests(), self._kvs.values())

    def _metadata(self) -> dict[str, str]:
        own, prefix, metadata = self._kvs.get(self.keys.presence(self._machine)), self.keys.metadata(self._machine), {}
        # the engine reports a damaged record
        with suppress(RecordError):
            metadata = decode_machine(own.key, self._machine, own.value).metadata if own else {}
        return metadata | {kv.key.removeprefix(prefix): kv.value.decode(errors="replace") for kv in self._below(prefix)}

    def complete(self, view: View) -> View:
        """Return a view that has the machine's own peer and endpoints with all that the copy holds.

        While fleet does not count this machine as present, it keeps its units: etcd may have lost their records.
        Applications and metadata that have vanished are then kept as well.
        """
        keys, kvs = self.keys, self._kvs.values()
        present = {keys.split(kv.key)[1]: _read_presence(kv.value) for kv in self._below(keys.all("presence"))}
        boots = {machine: boot for machine, (boot, _is_cut_off) in present.items() if boot}
        # A restored etcd may give this machine's subnet to a lost one. A route to that would replace the bridge's own.
        own_subnets = {peer.subnet for peer in view.peers.values()}
        peers = {machine: peer for machine, peer in self.peers(view.settings).items() if peer.subnet not in own_subnets}
        peers |= view.peers
        applications = checks.applications(decode_all(ApplicationNetwork, keys.network(), kvs))
        known = set(map(keys.endpoints, view.endpoints))
        others = {
            machine: one
            for machine, one in decode_all(
                Endpoints, keys.endpoints(), (kv for kv in kvs if kv.key not in known)
            ).items()
            # a machine that has returned is present before it has said that its containers are gone
            if machine in peers and one.boot_id in ("", boots.get(machine, one.boot_id))
        }
        endpoints = {machine: checks.endpoints(one.endpoints, peers[machine]) for machine, one in others.items()}
        announced = (services.decode(keys, kv) for kv in self._below(keys.all("announce")))
        is_present = self._machine in present
        return replace(
            view,
            peers=peers,
            present=frozenset(present),
            cut_off=frozenset(machine for machine, (_boot, is_cut_off) in present.items() if is_cut_off),
            applications=applications if is_present else {**view.applications, **applications},
            endpoints={**endpoints, **view.endpoints},
            awaited_replicas=tuple(one for machine in present if machine in others for one in others[machine].awaited),
            announced=tuple(one for one in announced if one and checks.is_address(one.address)),
            metadata=self._metadata() if is_present else view.metadata,
        )

    # following etcd

    def etcd(self) -> e.Etcd:
        """Return the client. Raises EtcdError while there is none."""
        if self.client is None:
            raise e.Unreachable("etcd does not answer")
        return self.client

    async def read(self) -> int:
        """Bring the copy up to what etcd holds now, and return that revision. Raises EtcdError."""
        result = await self.etcd().txn([], [e.op_get(prefix, e.prefix_end(prefix)) for prefix in self._prefixes])
        for prefix, kvs in zip(self._prefixes, result.ranges, strict=True):
            if result.revision > self._revisions.get(prefix, 0):
                self._revisions[prefix] = result.revision
                self._kvs = {key: kv for key, kv in self._kvs.items() if not key.startswith(prefix)}
                self._kvs |= {kv.key: kv for kv in kvs}
        self._changed()
        return result.revision

    async def _watch(self, prefix: str, revision: int) -> None:
        async for batch in self.etcd().watch(prefix, revision + 1):
            changes = [change for change in batch if change.revision > self._revisions[prefix]]
            for change in changes:
                self._revisions[prefix] = change.revision
                if change.kv:
                    self._kvs[change.key] = change.kv
                else:
                    self._kvs.pop(change.key, None)
            if changes:
                (self.on_report if prefix == self.keys.requests() else self._changed)()

    async def _watch_files(self) -> None:
        await self.watches_files.wait()
        revision = (await self.etcd().range(self.keys.leader)).revision
        self._on_file("")
        async for batch in self.etcd().watch(self.keys.file(), revision + 1):
            for change in batch:
                self._on_file(change.key.removeprefix(self.keys.file()))

    async def _follow(self) -> None:
        self._revisions.clear()  # etcd may have been restored to an earlier revision
        self._failed.clear()
        self._published = self._reported = None
        revision = await self.read()
        self.is_current.set()
        works = [
            *(self._watch(prefix, revision) for prefix in self._prefixes),
            self._watch_files(),
            e.probe_watches(self.etcd),
            self._failed.wait(),
        ]
        tasks = [asyncio.ensure_future(work) for work in works]
        try:
            done, _pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            done.pop().result()
        finally:
            self.is_current.clear()
            await cancel_and_wait(*tasks)

    async def run(self) -> None:
        """Follow etcd for ever. Each new connection has the settings, passwords and certificates of its time."""
        delay, said = 0.1, ""
        while True:
            try:
                self.client = connect(self._load())
                await self._follow()
            except (e.EtcdError, OSError, ConfigError) as error:
                if str(error) != said:
                    log.warning("cannot follow etcd, and goes on with what is known: %s", error)
                said = str(error)
            client, self.client = self.client, None
            if client:
                await client.close()
            delay = 0.1 if self._revisions else min(2 * delay, 1.0)
            self._revisions.clear()
            await asyncio.sleep(delay)

    # this machine's own records

    async def _write(self, key: str, record: Peer | Endpoints, guards: Iterable[e.Json] = ()) -> bool:
        try:
            return (await self.etcd().txn(list(guards), [e.op_put(key, _encode(record))])).succeeded
        except e.EtcdError:
            self._failed.set()  # the watches may live on with a certificate or password that is no longer valid
            raise

    def _holds(self, key: str, record: Peer | Endpoints) -> bool:
        return key in self._kvs and self._kvs[key].value == _encode(record).encode()

    async def publish(self, endpoints: Endpoints) -> bool:
        """Store this machine's endpoints, unless etcd has them; returns whether it did. Raises EtcdError."""
        key = self.keys.endpoints(self._machine)
        if is_due := self._published != endpoints or (self._is_confirmed and not self._holds(key, endpoints)):
            self._published = None
            await self._write(key, endpoints)
            self._published, self._is_confirmed = endpoints, False
        self._is_confirmed = self._is_confirmed or self._holds(key, endpoints)
        return is_due

    async def report(self, report: DrainReport) -> None:
        """Store this machine's report on draining containers, or remove an empty one. Raises EtcdError."""
        key, is_empty = self.keys.requests(self._machine), report == DrainReport()
        if self._reported != report and (self._reported or key in self._kvs or not is_empty):
            await self.etcd().txn([], [e.op_delete(key) if is_empty else e.op_put(key, encode_record(report))])
        self._reported = report

    async def register(self, settings: NetworkSettings, own: Peer) -> Peer:
        """Store this machine's peer with a subnet that no other machine has, and return it. Raises EtcdError, OSError.

        :param own: with the subnet that the machine had, or ""
        """
        prefix, key = self.keys.peer(), self.keys.peer(self._machine)
        while not self._holds(key, own):
            revision, peers = await self.read(), self.peers(settings)
            stored = peers.pop(self._machine, own)
            had = own.subnet or stored.subnet  # a restored etcd may have an older one than the containers
            own = replace(own, subnet=free_subnet(settings, (peer.subnet for peer in peers.values()), had))
            if self._holds(key, own) or await self._write(key, own, [e.if_unchanged_since(prefix, revision)]):
                break
        return own
