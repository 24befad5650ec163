# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The records of applications in etcd: ``application/NAME`` is the history, ``release/NAME/NUMBER`` one release."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, replace
from typing import Any, cast

from ... import etcd as e
from ...common.network import ApplicationNetwork, Peer
from ...common.unit.records import BUILT
from ...messages.releases import (
    Application,
    ApplicationSummary,
    Clone,
    ClusterState,
    ImagePin,
    Release,
    ReleaseStatus,
    StoredUnit,
    certificates_group,
)
from ...messages.volumes import Volume
from ...spec.deployment import Deployment
from ...store.files import FileStore, is_versioned
from ...store.model import decode_all, decode_record, encode_record
from ..data.volume_store import merge_record, record_volumes
from ..leader.notices import missed
from ..leader.records import ClusterRecords, read_entries, read_records
from . import history, observe

_KINDS = ("unit", "target", "state", "presence", "metadata", "drain", "application")
_VOLUMES_AT_ONCE = 100  # of the 128 operations that etcd allows in a transaction


class ConflictError(Exception):
    """A request that does not fit what the cluster has now; the text says why and what to do."""


class MixedVersionsError(ConflictError):
    """Some machines have been upgraded, and others not yet."""


@dataclass(frozen=True)
class ClusterView:
    """The cluster at one revision of etcd: as the planner takes it, and as records."""

    state: ClusterState
    records: ClusterRecords
    revision: int


def _decode_pins(kv: e.KV) -> Sequence[ImagePin]:
    return decode_record(Release, kv.key, kv.value).images


class ReleaseStore:
    """Reads and writes applications. Every call may raise ``EtcdError``, and ``RecordError`` for a damaged record."""

    def __init__(self, files: FileStore) -> None:
        self.files = files
        self.etcd = files.etcd
        self.keys = files.keys
        self._turn = asyncio.Lock()
        """Releases are stored one by one, so that none is overtaken again and again."""

    async def application(self, name: str) -> Application:
        """Return the stored history of an application; it is empty, with revision 0, if there is none."""
        kv = await self.etcd.get(self.keys.application(name))
        return replace(decode_record(Application, kv.key, kv.value), revision=kv.mod) if kv else Application(name)

    async def release(self, name: str, number: int) -> Release | None:
        """Return a stored release, or None if it was rolled back or is no longer kept."""
        kv = await self.etcd.get(self.keys.release(name, number))
        return decode_record(Release, kv.key, kv.value) if kv else None

    async def releases(self, name: str = "") -> list[Release]:
        """Return all stored releases of an application, or without a name those of all applications."""
        listing = await self.etcd.prefix(self.keys.release(name) if name else self.keys.all("release"))
        return [decode_record(Release, kv.key, kv.value) for kv in listing.kvs]

    async def list_pins(self) -> list[ImagePin]:
        """Return the images of the stored releases of all applications."""
        by_release, _revision = await e.read_decoded(self.etcd, [self.keys.all("release")], _decode_pins)
        return [pin for pins in by_release for pin in pins]

    async def read_current(self, records: ClusterRecords, name: str) -> tuple[Application, Release]:
        """Return an application's history and its current release; empty ones if it has none."""
        if self.keys.application(name) in records.broken:
            await self.application(name)  # raises the error that says what is wrong with it
        if name not in records.applications:
            return Application(name), Release()
        application = records.applications[name]
        release = application.current and await self.release(name, application.current.number)
        return application, release or Release()

    async def state(self, name: str) -> ClusterState:
        """Return an application and the cluster around it."""
        return (await self.read_snapshot(name)).state

    async def read_own_state(self, name: str) -> ClusterState:
        """Return the same with only the application's own units. No plan and no check of rights can be made on that."""
        view = await self._read_view(name, (), lambda records: observe.stored_units(records, {name}))
        counts = observe.count_other_units(view.records, name)
        machines = (replace(one, omitted_units=counts[one.id]) for one in view.state.machines)
        return replace(view.state, machines=tuple(machines))

    async def read_snapshot(self, name: str, *more: str) -> ClusterView:
        """Return what a release of an application is planned on, with the records of more kinds."""
        return await self._read_view(name, more, lambda records: observe.list_all_units(records, name))

    async def _read_view(
        self, name: str, more: Sequence[str], list_units: Callable[[ClusterRecords], tuple[StoredUnit, ...]]
    ) -> ClusterView:
        kinds = (*_KINDS, "announce", "peer", "network", "volume", "snapshot", "protection", *more)
        entries, revision = await read_entries(self.etcd, self.keys, kinds)
        records = ClusterRecords.of(self.keys, entries)
        kvs = [entry.kv for entry in entries if entry.kind in ("peer", "network")]
        peers = decode_all(Peer, self.keys.peer(), kvs)
        expected = missed(records.places.get("", {}), records)
        state = ClusterState(
            *await self.read_current(records, name),
            units=list_units(records),
            machines=observe.cluster_machines(records, peers),
            missing=tuple(sorted(place.partition("/")[0] for key, place in expected.items() if records.is_gone(key))),
            announced=tuple(sorted({one.kv.key.split("/")[-2] for one in entries if one.kind == "announce"})),
            networks=decode_all(ApplicationNetwork, self.keys.network(), kvs),
            volumes=tuple(records.volumes[key] for key in sorted(records.volumes)),
            hosts={key: records.host_name(key) for key in records.places.get("", {}) if records.is_gone(key)},
            etcd_members=len(records.etcd_members),
        )
        is_running = state.own_units and state.application.current
        return ClusterView(state if is_running else await self._add_past(state), records, revision)

    async def _add_past(self, state: ClusterState) -> ClusterState:
        """Return the state of an application of which nothing runs, with what its removal has left of it."""
        name, removed = state.application.name, None
        if not state.application.releases and (kv := await self.etcd.get(self.keys.removed(name))):
            removed = replace(decode_record(Application, kv.key, kv.value), revision=kv.mod)
        for status in reversed((removed or state.application).releases):
            release = await self.release(name, status.number)  # there is none after its rollback
            if release and (release.network.routes or any(unit.state != "absent" for unit in release.units)):
                is_current = status == state.application.current  # which has only routes, or no units yet
                return replace(state, removed=removed, last_release=None if is_current else release)
        return replace(state, removed=removed)

    async def forget_expired(self, guard: e.Json) -> None:
        """Remove the histories of removed applications that are no longer kept, with their releases and files."""
        kvs = (await self.etcd.prefix(self.keys.removed())).kvs
        removed = (replace(decode_record(Application, kv.key, kv.value), revision=kv.mod) for kv in kvs)
        for expired in history.list_expired(removed, time.time()):
            key, releases = self.keys.removed(expired.name), self.keys.release(expired.name)
            guards = [guard, e.if_mod(key, expired.revision)]  # a new release removes that key
            # The history goes last: a next leader would find the files by it.
            if (await self.etcd.txn(guards, [e.op_delete(releases, e.prefix_end(releases))])).succeeded:
                await self.prune(expired.name, certificates=True)
                await self.etcd.txn(guards, [e.op_delete(key)])

    async def read_releases(self, application: Application, states: Collection[str]) -> dict[int, Release]:
        """Return by number those stored releases of a history that are in one of these states."""
        numbers = [one.number for one in application.releases if one.state in states]
        return {number: one for number in numbers if (one := await self.release(application.name, number))}

    async def read_records(self) -> ClusterRecords:
        """Return all that people are shown of the cluster."""
        kinds = ("assign", "member", "volume", "snapshot", "commits", "protection", "job", "cut", "found")
        return await read_records(self.etcd, self.keys, (*_KINDS, *kinds))

    async def read_networks(self) -> dict[str, ApplicationNetwork]:
        """Return the names and routes of each application."""
        entries, _revision = await read_entries(self.etcd, self.keys, ["network"])
        return decode_all(ApplicationNetwork, self.keys.network(), (entry.kv for entry in entries))

    async def summaries(self) -> list[ApplicationSummary]:
        """Return all applications by name."""
        records = await read_records(self.etcd, self.keys, (*_KINDS, "volume"))
        units: dict[str, list[StoredUnit]] = {name: [] for name in sorted(records.applications)}
        for unit in observe.stored_units(records, units):
            units[unit.application].append(unit)
        summaries = []
        for name, own in units.items():
            if latest := (one := records.applications[name]).latest:
                source = one.clone.source if one.clone else ""
                summaries.append(ApplicationSummary(name, latest, *observe.count_units(own), source, one.expires))
        return summaries

    async def wait(self, name: str, is_news: Callable[[Application], bool], seconds: float) -> Application:
        """Return the history as soon as ``is_news`` holds for it, or as it is after so many seconds."""
        key = self.keys.application(name)
        revision = (await self.etcd.range(key)).revision
        application = await self.application(name)
        with suppress(TimeoutError):  # the client asks again
            async with asyncio.timeout(seconds), aclosing(cast(Any, self.etcd.watch(key, revision + 1))) as batches:
                while not is_news(application):
                    if any(change.key == key for change in await anext(batches)):
                        application = await self.application(name)
        return application

    async def write(
        self, application: Application, more: Sequence[e.Json] = (), guards: Sequence[e.Json] = ()
    ) -> Application | None:
        """Store a history, with more operations in the same transaction. An empty one is removed.

        Returns it with its new revision; None if the record has changed since it was read, or a guard is false.
        """
        key = self.keys.application(application.name)
        own = (
            e.op_put(key, encode_record(replace(application, revision=0))) if application.releases else e.op_delete(key)
        )
        result = await self.etcd.txn([e.if_mod(key, application.revision), *guards], [own, *more])
        return replace(application, revision=result.revision) if result.succeeded else None

    async def add_release(
        self,
        view: ClusterView,
        release: Release,
        status: ReleaseStatus,
        volumes: Sequence[Volume],
        clone: Clone | None = None,
        conditions: Sequence[e.Json] = (),
        wildcards: tuple[str, ...] = (),
        dropped: Collection[int] = (),
        recheck: Callable[[int], Awaitable[int]] | None = None,
    ) -> Application | None:
        """Store a release for the leader to roll out, with the records of its volumes, and return the new history.

        Returns None if the plan may no longer hold: this history or one of these records has changed, or one of the
        ``conditions`` is false. The releases ``dropped`` leave the history. Raises :class:`ConflictError`.

        :param recheck: is called with a revision after which another application has got a release, which may own the
            same things. It returns a newer revision at which the plan holds, or 0
        """
        application, records, removed = view.state.application, view.records, view.state.removed
        if removed and not clone:  # a clone must not be rolled back to what was none
            application = replace(removed, revision=application.revision)
        await record_volumes(self.etcd, self.keys, volumes[_VOLUMES_AT_ONCE:])
        release = history.with_inherited_watch(release, application, view.state.release)
        status = replace(status, ends_early=status.ends_early and not (release.replaced or release.takeover))
        new = history.with_new_release(application, replace(status, created=int(time.time()), monitor=release.monitor))
        new = replace(new, releases=tuple(kept for kept in new.releases if kept.number not in dropped))
        had = {one.service: application.since.get(one.service, 0) for one in view.state.own_units}
        since = {one.service: had.get(one.service, new.releases[-1].created) for one in release.units}
        described = Deployment.from_json(release.description)
        external = tuple(sorted(described.external)) if described else new.external
        new = replace(new, clone=clone or new.clone, since=since, external=external, wildcards=wildcards)
        writes = self._release_writes(removed or application, new, release)
        guards = [*conditions]
        if removed:
            writes.append(e.op_delete(self.keys.removed(application.name)))
            guards.append(e.if_mod(self.keys.removed(application.name), removed.revision))
        for volume in volumes[:_VOLUMES_AT_ONCE]:
            key = self.keys.volume(*volume.key)
            writes.append(e.op_put(key, encode_record(merge_record(records.volumes.get(volume.key), volume))))
            guards.append(e.if_mod(key, records.mod(key)))
        stored, revision, own = None, view.revision, e.if_mod(self.keys.application(new.name), new.revision)
        async with self._turn:
            while revision:
                await self._check_files(release, is_rollback=bool(status.rollback_to))
                # A rollback removes its release, which no guard sees; it has written the network before.
                others = [e.if_unchanged_since(self.keys.all(kind), revision) for kind in ("release", "network")]
                if stored := await self.write(new, writes, [*guards, *others]):
                    break
                is_overtaken = (await self.etcd.txn([own, *guards], [])).succeeded
                revision = await recheck(revision) if recheck and is_overtaken else 0
        if stored:
            await self.prune(application.name, certificates=bool(removed and clone))
        return stored

    def _release_writes(self, old: Application, new: Application, release: Release) -> list[e.Json]:
        writes = [e.op_put(self.keys.release(new.name, new.releases[-1].number), encode_record(release))]
        dropped = [one.number for one in old.releases if not new.release(one.number)]
        return writes + [e.op_delete(self.keys.release(old.name, number)) for number in dropped]

    async def _check_files(self, release: Release, is_rollback: bool) -> None:
        # A certificate that replaces another has no version, and is stored when the release is up.
        needed = {name for name in release.files if is_versioned(name) or is_rollback}
        groups = {f"{name.partition('/')[0]}/" for name in needed}
        if missing := sorted(needed.difference(*[await self.files.names(group) for group in groups])):
            raise ConflictError(f"the release needs the file {missing[0]}, which the cluster lacks: deploy it again")

    async def _prune_jobs(self) -> None:
        """Remove the records of the jobs that are gone."""
        if records := (await self.etcd.prefix(self.keys.all("job"), keys_only=True)).kvs:
            units = (await read_records(self.etcd, self.keys, ["unit"])).creates
            gone = (kv.key for kv in records if self.keys.unit(self.keys.split(kv.key)[2]) not in units)
            await e.write(self.etcd, [*map(e.op_delete, gone)])

    async def prune(self, name: str, certificates: bool = False) -> None:
        """Remove the application's files, records of jobs and image labels that no unit or stored release needs.

        :param certificates: whether to remove its TLS certificates too, as when it has ended
        """
        for group in (name, certificates_group(name)) if certificates else (name,):
            await self.files.remove_unused(f"{group}/")
        await self._prune_jobs()
        metadata = (await read_records(self.etcd, self.keys, ["metadata"])).metadata
        labels = {self.keys.metadata(machine, label): label for machine, label in metadata}
        own = {key: label for key, label in labels.items() if label.rpartition(".")[0] == f"{BUILT}{name}"}
        if own:
            needed = {label for release in await self.releases(name) for label in release.labels}
            await e.write(self.etcd, [e.op_delete(key) for key, label in own.items() if label not in needed])
