# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plans what a release does for the password and the major version of PostgreSQL, which are in its data. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import PurePosixPath
from typing import NamedTuple

from ..common.lazy_dataclass import dataclass
from ..common.unit.file import runs_once
from ..common.unit.name import expand
from ..messages.data_calls import POSTGRES
from ..messages.database_calls import Major, ReadMajors, ServerImage, Upgrade
from ..messages.losses import Loss, LossKind
from ..messages.machine_requests import MachineReport, MachineRequest
from ..messages.releases import ImagePin, ReleaseUnit
from ..messages.service_names import short_name
from ..messages.volumes import VolumeIndex
from ..spec import order
from ..spec.container import Mount
from ..spec.deployment import Deployment
from ..spec.request import ReleaseRequest
from ..spec.run_options import parse_port
from ..spec.service import Service
from .data import data_mounts
from .isolation import name_for_clone, name_service
from .release import Known, ReleasePlan
from .steps import add_details

_PORT = 5432


@dataclass(frozen=True)
class Server:
    """A service that may be PostgreSQL, as one release has it."""

    service: Service
    variables: Mapping[str, str]

    @property
    def image(self) -> str:
        return self.service.pinned_image or self.service.image

    @property
    def password(self) -> object:
        """What changes with its password: the value, or the versions of the file's parts."""
        path, service = self.variables.get("POSTGRES_PASSWORD_FILE"), self.service
        placed = (file.parts for file in service.placed_files if file.path == path)
        given = (files.parts for files in service.project_files if files.target == path)
        return self.variables.get("POSTGRES_PASSWORD") or [*map(tuple, (*placed, *given))]

    def list_mounts(self) -> list[Mount]:
        """Return its mounts with data, as its first replica has them."""
        own = (mount for mount in data_mounts(self.service) if not mount.read_only)
        return [replace(mount, source=expand(mount.source, self.service.unit("1"))) for mount in own]

    def find_directory(self, image: ServerImage) -> PurePosixPath:
        return PurePosixPath(self.variables.get("PGDATA") or image.data)

    def locate(self, image: ServerImage) -> tuple[str, str]:
        """Return the volume with its data directory, and the path in that; empty texts if it is in none."""
        directory = self.find_directory(image)
        mounts = [mount for mount in self.list_mounts() if directory.is_relative_to(mount.target)]
        if not (mount := max(mounts, key=lambda mount: len(mount.target), default=None)):
            return "", ""
        return mount.source, posixpath.normpath(mount.subfolder / directory.relative_to(mount.target))


class Pair(NamedTuple):
    """A server before a release and after it. Before a clone's first release it is its source's."""

    old: Server
    new: Server


def may_be_server(service: Service, pins: Sequence[ImagePin]) -> bool:
    """Whether a service has PostgreSQL's port or its kind of dump, and keeps running."""
    exposes = any(f"{_PORT}/tcp" in pin.ports for pin in pins if pin.reference == service.image)
    ports = (port.target for port in (*map(parse_port, service.config.expose), *service.config.ports))
    return not service.ends and (exposes or service.dump == POSTGRES or _PORT in ports)


def list_changed(plan: ReleasePlan, known: Known) -> list[tuple[Service, Service]]:
    """Return the earlier and the new form of each changed service that has had data, and has PostgreSQL's port."""
    before = known.source or Deployment.from_json(known.state.earlier.description)
    if not (before and (after := Deployment.from_json(plan.release.description))):
        return []
    changed, found = {change.service for change in plan.changes}, []
    for old in filter(data_mounts, before.services):
        new = after.service(old.name) or after.service(name_service(old.name, before.name, after.name))
        if new and new.name in changed and may_be_server(new, plan.release.images):
            found.append((old, new))
    return found


def _put_first(units: Sequence[ReleaseUnit], names: Collection[str]) -> tuple[ReleaseUnit, ...]:
    """Return units so that all others that come wait for the named ones, but for those which these wait for."""
    first = {*names}
    for unit in reversed(units):
        first.update(unit.after if unit.name in first else ())
    start = next((number for number, unit in enumerate(units) if unit.state != "absent"), 0)
    others = (unit for unit in units[start:] if unit.name not in first)
    waiting = (replace(unit, after=tuple(dict.fromkeys((*unit.after, *names)))) for unit in others)
    return (*units[:start], *(unit for unit in units[start:] if unit.name in first), *waiting)


def _put_last(units: Sequence[ReleaseUnit], names: Collection[str]) -> tuple[ReleaseUnit, ...]:
    """Return units so that none waits for the named ones, which keep their order."""
    others = [
        replace(unit, after=tuple(name for name in unit.after if name not in names))
        for unit in units
        if unit.name not in names
    ]
    return (*others, *(unit for unit in units if unit.name in names))


def _with_first(plan: ReleasePlan, names: Collection[str]) -> ReleasePlan:
    release = plan.release
    return replace(
        plan, release=replace(release, units=_put_first(release.units, names), undo=_put_first(release.undo, names))
    )


def add_passwords(plan: ReleasePlan, pairs: Sequence[Pair], request: ReleaseRequest, known: Known) -> ReleasePlan:
    """Return a plan in which each server gets its changed password, and then its clients do.

    One that is no secret may differ by mistake, as from a developer's ``.env``, and so has to be accepted.
    """
    passwords, details, errors = dict[str, tuple[str, ...]](), {}, []
    for old, new in () if known.source else pairs:
        name, short = new.service.name, short_name(known.state.application.name, new.service.name)
        has_new_data = {mount.source for mount in old.list_mounts()}.isdisjoint(one.source for one in new.list_mounts())
        if has_new_data or not (old.password and new.password and old.password != new.password):
            continue
        had, has = known.state.earlier.secrets.get(name, {}), plan.release.secrets.get(name, {})
        secrets = tuple(sorted({secret for secret, _version in had.items() ^ has.items()}))
        if not (secrets or request.roll_back):
            text = f"service {name} has another POSTGRES_PASSWORD, which its database would get in place of its own"
            loss = Loss(LossKind.PASSWORD, short, text, "deploy with the earlier value")
            plan = replace(plan, losses=(*plan.losses, loss))
        units = [unit.name for unit in plan.release.units if unit.service == name and unit.state == "launched"]
        if not units:
            hint = f"run 'flotilla start {short}', and then this again"
            errors.append(f"service {name} is stopped, so its database cannot take the new password: {hint}")
        passwords |= dict.fromkeys(units, secrets)
        details[name] = "password"
    if errors or not passwords:
        return replace(plan, errors=(*plan.errors, *errors))
    plan = _with_first(replace(plan, release=replace(plan.release, passwords=passwords)), passwords)
    if request.apply_secrets:  # the data have had these migrations, and no client can log in until its turn
        release = plan.release
        needed = {name for unit in release.units if unit.name in passwords for name in unit.after}
        done = {unit.name for unit in known.state.own_units if unit.up}.intersection(release.migrations) - needed
        plan = replace(plan, release=replace(release, units=_put_last(release.units, done)))
    return add_details(plan, details)


class Upgrades:
    """Judges the servers whose images change. One of several replicas has a manager of its own, such as Patroni."""

    def __init__(self, pairs: Sequence[Pair], request: ReleaseRequest, known: Known) -> None:
        single = (pair for pair in pairs if not pair.new.service.alone and (pair.new.service.replicas or 1) == 1)
        self._pairs = [pair for pair in single if pair.old.image != pair.new.image]
        self._request, self._known, self._name = request, known, known.state.application.name

    def make_request(self) -> MachineRequest | None:
        """Return what to ask the machines; None if no such image changes."""
        images = {server.image for pair in self._pairs for server in pair}
        volumes = {mount.source for pair in self._pairs for mount in pair.old.list_mounts()}
        return MachineRequest.of(ReadMajors(tuple(sorted(images)), tuple(sorted(volumes)))) if images else None

    def _find_machine(self, server: Server, volume: str) -> str:
        state, source = self._known.state, self._known.source
        own = next((unit.last_machine for unit in state.units if unit.name == server.service.unit("1")), "")
        return VolumeIndex(state.volumes).locate([volume], own, "", source.name if source else self._name).machine

    def _list_stops(self, plan: ReleasePlan, server: Service, volume: str) -> tuple[str, ...]:
        """Return the running units of the services that wait for a database, or have its volume."""
        services = (Deployment.from_json(plan.release.description) or Deployment("")).services
        clients = {service.name for service in services if server.name in order.find_needed(service, services)}
        return tuple(
            unit.name
            for unit in self._known.state.own_units
            if unit.service in clients or volume in (*unit.claims.volumes, *unit.claims.read_volumes)
            if unit.service != server.name and unit.state == "launched" and unit.claims.container
            if not (runs_once(unit.options) or any(replica.has_ended for replica in unit.replicas))
        )

    def _add(self, plan: ReleasePlan, server: Service, upgrade: Upgrade) -> ReleasePlan:
        old, new, release = upgrade.old.number, upgrade.new.number, plan.release
        subject = f"{short_name(self._name, server.name)}:{old}"
        text = (
            f"service {server.name} would go from PostgreSQL {old} to {new}. The same command with"
            f" '--accept-loss {LossKind.VERSION}:{subject}' stops it and its clients, converts its data, and sets the"
            " old ones aside. No rollback returns to them"
        )
        undone = {unit.name for unit in release.undo}
        again = (
            ReleaseUnit(unit.name, unit.state, unit.options, service=unit.service, claims=unit.claims)
            for unit in self._known.state.own_units
            if unit.name in upgrade.stops and unit.name not in undone
        )
        end = max((number for number, unit in enumerate(release.undo, 1) if unit.state != "absent"), default=0)
        release = replace(
            release,
            upgrades=(*release.upgrades, upgrade),
            undo=(*release.undo[:end], *again, *release.undo[end:]),
            spared=tuple(name for name in release.spared if name not in upgrade.stops),
        )
        loss = Loss(LossKind.VERSION, subject, text, f"keep an image of version {old}")
        plan = _with_first(replace(plan, release=release, losses=(*plan.losses, loss)), [upgrade.unit])
        return add_details(plan, {server.name: f"PostgreSQL {old} to {new}"})

    def _explain_refusal(self, new: Server, image: ServerImage, volume: str, old: Major, has_image: bool) -> str:
        """Return why data of another version, in a volume that the new server calls so, cannot be converted; or ""."""
        said = f"service {new.service.name} would run PostgreSQL {image.major} on data of version {old.number}"
        if image.major < old.number:
            way_back = f"'flotilla stop', and 'flotilla restore --from' with what was set aside of {volume}"
            return f"{said}, which cannot go back: keep an image of version {old.number}, or first run {way_back}"
        if not self._request.deploy:
            return f"{said}: deploy that version with 'flotilla up', or restore data that have it"
        if new.locate(image)[0] != volume:
            directory = new.find_directory(image)
            place = directory.parents[1] if directory.parent.name == str(image.major) else directory
            accept = f"--accept-loss {LossKind.VERSION}:{short_name(self._name, new.service.name)}:{old.number}"
            hint = f"mount {volume} at {place} in place of its present folder, and convert them with '{accept}'"
            return f"{said}, and look for them in {directory}: {hint}"
        if any(mount.subfolder for mount in new.list_mounts() if mount.source == volume):
            return f"{said}, and those in a subpath cannot be converted: give it a volume of its own"
        if not self._request.policy.rollback:
            return f"{said}, and a failure of their conversion has to be rolled back: allow rollbacks"
        hint = f"deploy one of version {old.number} first"
        return "" if has_image else f"{said}, and no machine has an image of it that could read them: {hint}"

    def _judge(self, plan: ReleasePlan, pair: Pair, reports: Sequence[MachineReport]) -> ReleasePlan:
        (old, new), source = pair, self._known.source
        images = {name: image for report in reports for name, image in report.get(ReadMajors).images.items()}
        if not (image := images.get(new.image)):
            return plan
        earlier = images.get(old.image)
        (volume, folder), (new_volume, new_folder) = old.locate(earlier or image), new.locate(image)
        if not (machine := self._find_machine(old, volume) if volume else ""):
            return plan
        own = name_for_clone(volume, self._name, source.name) if source else volume
        report = next((report for report in reports if report.machine == machine and not report.failure), None)
        if report is None:
            said = f"service {new.service.name} gets PostgreSQL {image.major}, and the machine of {volume} is silent"
            is_other = earlier and earlier.major != image.major
            return replace(plan, errors=(*plan.errors, f"{said}: see 'flotilla status'")) if is_other else plan
        found = report.get(ReadMajors).data.get(volume, {})
        folder = new_folder if new_volume == own and new_folder in found else folder
        leaving = Loss(LossKind.DATA, own, "", "")
        # the volume may be at another folder, where the server finds its data all the same
        kept = replace(plan, losses=tuple(loss for loss in plan.losses if loss.name != leaving.name))
        if found.get(folder, image.major) == image.major:
            return kept if (new_volume, new_folder) == (own, folder) and folder in found else plan
        if source and image.major < found[folder]:
            return plan  # its copy may be from before an upgrade
        is_left = all(mount.source != own for mount in new.list_mounts())
        if is_left and (source or self._request.policy.accepts(leaving)):
            return plan  # it is to begin with other data
        had = Major(found[folder], old.image, folder, tuple(old.service.config.command))
        if error := self._explain_refusal(new, image, own, had, bool(earlier and earlier.major == had.number)):
            return replace(plan if is_left else kept, errors=(*plan.errors, error))
        seeded = (restored.volume for restored in plan.release.seed.volumes)
        machine = next((volume.machine for volume in seeded if volume.name == own), machine)
        wanted = Major(image.major, new.image, new_folder, tuple(new.service.config.command))
        stops = self._list_stops(plan, new.service, own)
        return self._add(kept, new.service, Upgrade(new.service.unit("1"), machine, own, had, wanted, stops))

    def add_to(self, plan: ReleasePlan, reports: Sequence[MachineReport]) -> ReleasePlan:
        """Return a plan with an upgrade and its loss, or an error, for each server whose data have another version."""
        for pair in self._pairs:
            plan = self._judge(plan, pair, reports)
        return plan
