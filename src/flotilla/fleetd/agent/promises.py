# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Asks standby machines for promises, and gives this machine's. :mod:`..cluster.promise_rule` has the rule.

The first promiser in a cluster is named only once all machines are present and have a version that knows promises, as
an older leader would wait for none.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace

from ... import etcd as e
from ...common import codec
from ...common.network import Peer
from ...common.unit.file import requirements
from ...messages.volumes import StoredSnapshot
from ...runtime.clock import now
from ...runtime.state_files import StateFiles
from ...runtime.tasks import cancel_and_wait
from ...store.model import Machine, RecordError, decode_all, decode_machine, encode_record
from ...store.promises import Promiser, Promisers
from ..cluster import promise_rule as rule
from ..streams.peers import Contact
from .agent import Agent

log = logging.getLogger(__name__)

#: Seconds between two looks for the standby machines, and between two requests for a promise.
LOOK_SECONDS, ASK_SECONDS = 3.0, 0.5
#: The most units that run on by promises: their states have to fit into the transaction that registers the machine.
MOST_UNITS = 100
#: The first protocol whose leader waits for promises.
_SINCE = 3

#: Asks a machine for its promise for applications, and returns those for which it has given it. Raises OSError.
Ask = Callable[[Contact, Collection[str]], Awaitable[Collection[str]]]


@dataclass(frozen=True)
class _Contacts:
    by_machine: Mapping[str, Contact] = field(default_factory=dict)


@dataclass(frozen=True)
class _Askers:
    by_machine: Mapping[str, Promisers] = field(default_factory=dict)


def choose_promisers(
    machine: str, units: Mapping[str, str], snapshots: Iterable[StoredSnapshot], present: Collection[str]
) -> dict[str, Promiser]:
    """Return for each unit the present machine with the newest copy of what ``machine`` has. Pure.

    :param units: the application of each
    """
    copies = (copy for copy in snapshots if copy.is_copy and copy.source == machine and copy.machine in present)
    standbys = {copy.application: copy.machine for copy in sorted(copies, key=lambda copy: copy.name)}
    found = [(unit, Promiser(name, standbys[name])) for unit, name in sorted(units.items()) if name in standbys]
    return dict(found[:MOST_UNITS])


def _decode_machines(prefix: str, kvs: Iterable[e.KV]) -> dict[str, Machine]:
    machines = {}
    for kv in kvs:
        with suppress(RecordError):  # the leader reports it, and such a machine is asked for nothing
            machines[kv.key.removeprefix(prefix)] = decode_machine(kv.key, kv.key.removeprefix(prefix), kv.value)
    return machines


class Holder:
    """Names the promisers of this machine's units in etcd, and asks them while the lease is not renewed.

    :param certificate: by which they know this machine; with "" it names none
    """

    def __init__(self, agent: Agent, state_files: StateFiles, certificate: str, ttl: float, ask: Ask) -> None:
        self._agent, self._fence, self._state_files = agent, agent.fence, state_files
        self._etcd, self._keys = agent.assignments.etcd, agent.assignments.keys
        self._certificate, self._ttl, self._ask = certificate, ttl, ask
        self._contacts = (state_files.load("contacts", _Contacts) or _Contacts()).by_machine
        self._is_unsure = True
        """Whether a write of the record may still be on its way, or has not been followed by a look."""

    async def follow_standbys(self) -> None:
        """Keep the record of promisers up to date, for ever."""
        while True:
            try:
                if self._agent.assignments.known and not self._fence.is_up:
                    await self._name_promisers()
            except (e.EtcdError, OSError) as error:
                log.warning("cannot name the standby machines, whose promises stand in for etcd: %s", error)
            await asyncio.sleep(LOOK_SECONDS)

    def _list_units(self) -> dict[str, str]:
        """Return the application of each unit here that has a standby."""
        wanted = self._agent.assignments.wanted if self._certificate else {}
        fenced = ((name, local) for name, local in self._agent.local.items() if local.fenced and name in wanted)
        return {name: local.application for name, local in fenced if requirements(name, wanted[name].options).standby}

    async def _read(self, *prefixes: str) -> list[tuple[e.KV, ...]]:
        result = await self._etcd.txn([], [e.op_get(prefix, e.prefix_end(prefix)) for prefix in prefixes])
        return [tuple(kvs) for kvs in result.ranges]

    async def _name_promisers(self) -> None:
        keys, machine, units = self._keys, self._agent.machine_id, self._list_units()
        if not (units or self._fence.held.promisers or self._is_unsure):
            return
        stored, own, kvs = await self._read(keys.promisers(machine), keys.presence(machine), keys.all("snapshot"))
        if not own:
            return
        snapshots = [copy for copy in decode_all(StoredSnapshot, "", kvs).values() if copy.source == machine]
        contacts = await self._find_contacts({copy.machine for copy in snapshots if copy.is_copy})
        wanted = choose_promisers(machine, units, snapshots, contacts)
        if not stored and not (wanted and await self._is_rule_known()):
            self._fence.rely_on(rule.Held())
            self._is_unsure = False
            return
        if contacts != self._contacts:
            self._state_files.write("contacts", codec.encode(_Contacts(contacts)))
            self._contacts = contacts
        record = encode_record(Promisers(wanted, self._certificate))
        if self._is_unsure or wanted != self._fence.held.promisers or [kv.value for kv in stored] != [record.encode()]:
            await self._store(wanted, record, stored[0].mod if stored else 0, own[0].create)

    async def _store(self, wanted: Mapping[str, Promiser], record: str, revision: int, present_since: int) -> None:
        """Write the record, unless it has changed or the machine has been missing since they were read."""
        key, presence = self._keys.promisers(self._agent.machine_id), self._keys.presence(self._agent.machine_id)
        self._fence.rely_on(self._fence.held.narrow(wanted))
        self._is_unsure = True
        guards = [e.if_mod(key, revision), e.if_create(presence, present_since)]
        if (await self._etcd.txn(guards, [e.op_put(key, record)])).succeeded:
            self._fence.rely_on(replace(self._fence.held, promisers=wanted))
            self._is_unsure = False

    async def _find_contacts(self, machines: Collection[str]) -> dict[str, Contact]:
        """Return how to reach those of these machines that are present."""
        keys, contacts = self._keys, {}
        for machine in machines:
            presence, peer = await self._read(keys.presence(machine), keys.peer(machine))
            present = _decode_machines(keys.presence(""), presence).get(machine)
            if present and (network := decode_all(Peer, keys.peer(), peer).get(machine)):
                contacts[machine] = Contact(network.gateway, present.stream_certificate)
        return contacts

    async def _is_rule_known(self) -> bool:
        """Whether no fleetd is left that could lead without waiting for promises, also on a machine that is away."""
        keys = self._keys
        records, presence, peers = await self._read(keys.promisers(), keys.presence(""), keys.peer())
        upgraded = {
            name for name, one in _decode_machines(keys.presence(""), presence).items() if one.protocol >= _SINCE
        }
        return bool(records) or {keys.split(kv.key)[1] for kv in (*presence, *peers)} <= upgraded

    async def keep_asking(self) -> None:
        """Ask for promises whenever the lease may end, for ever. No request waits for the answer to the one before."""
        requests: set[asyncio.Task[None]] = set()
        try:
            while True:
                seconds = rule.count_until_asking(self._fence.lease_end - now(), self._ttl)
                needed = {*self._fence.held.list_running(self._fence.lease_end, now()).values()} if seconds <= 0 else ()
                for machine in self._contacts.keys() & {promiser.machine for promiser in needed}:
                    applications = sorted(promiser.application for promiser in needed if promiser.machine == machine)
                    requests.add(task := asyncio.create_task(self._request(machine, applications)))
                    task.add_done_callback(requests.discard)
                await asyncio.sleep(min(seconds, self._ttl / 2) if seconds > 0 else min(ASK_SECONDS, self._ttl / 10))
        finally:
            await cancel_and_wait(*requests)

    async def _request(self, machine: str, applications: Collection[str]) -> None:
        asked, fence = now(), self._fence
        try:
            promised = [Promiser(name, machine) for name in await self._ask(self._contacts[machine], applications)]
            fence.rely_on(fence.held.prolong(promised, asked, fence.lease_end, now()))
        except OSError as error:
            log.warning("no promise from standby machine %s: %s", machine, error)


class Giver:
    """Promises not to take over, to the machines that have named this one."""

    def __init__(self, agent: Agent, state_files: StateFiles, ttl: float) -> None:
        self._agent, self._state_files, self._ttl = agent, state_files, ttl
        self._etcd, self._keys = agent.assignments.etcd, agent.assignments.keys
        self._askers = (state_files.load("askers", _Askers) or _Askers()).by_machine
        self._given = rule.recall(state_files.load("given", rule.Given), now())
        state_files.keep("given", codec.encode(self._given))
        self._lapsed_at = -math.inf

    async def follow_askers(self) -> None:
        """Remember for ever which machines have named this one, as they ask when etcd cannot say who they are."""
        prefix, delay = self._keys.promisers(), 0.2
        while True:
            try:
                listing = await self._etcd.prefix(prefix)
                kvs, delay = {kv.key: kv for kv in listing.kvs}, 0.2
                self._remember(kvs.values())
                async for batch in e.follow(self._etcd, prefix, listing.revision + 1):
                    changed = kvs | {change.key: change.kv for change in batch}
                    kvs = {key: kv for key, kv in changed.items() if kv}
                    self._remember(kvs.values())
            except e.EtcdError as error:
                log.debug("cannot follow %s: %s", prefix, error)
                delay = await e.backoff(delay)

    def _remember(self, kvs: Iterable[e.KV]) -> None:
        records = decode_all(Promisers, self._keys.promisers(), kvs)
        askers = {machine: record for machine, record in records.items() if self._list_applications(record)}
        if askers != self._askers:
            self._askers = askers
            self._state_files.keep("askers", codec.encode(_Askers(askers)))

    def _list_applications(self, record: Promisers) -> set[str]:
        return {one.application for one in record.by_unit.values() if one.machine == self._agent.machine_id}

    def find_certificate(self, asker: str) -> str:
        """Return the certificate of a machine that has named this one; "" for any other."""
        return self._askers.get(asker, Promisers()).certificate

    def promise(self, asker: str, applications: Collection[str]) -> list[str]:
        """Return the applications for which a machine gets a promise now. Raises OSError if that cannot be noted."""
        moment = now()
        if (lease_left := self._agent.fence.lease_end - moment) <= 0:
            self._lapsed_at = moment
        # Another or an older etcd may not know of the promisers, and its leader would ask nobody.
        if self._etcd.cluster.refusal or not rule.is_willing(lease_left, self._ttl, moment - self._lapsed_at):
            return []
        promised = sorted(self._list_applications(self._askers.get(asker, Promisers())).intersection(applications))
        self._given = self._given.give(promised, moment)
        self._state_files.write("given", codec.encode(self._given))
        return promised

    def count_left(self, application: str) -> float:
        """Return the seconds for which the last promise for an application holds; less than 0 if it is over."""
        return self._given.count_left(application, now())
