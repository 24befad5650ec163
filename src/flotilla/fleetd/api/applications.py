# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the API does for applications: their state, files and releases, and requests to machines."""

from __future__ import annotations

import asyncio
import base64
import binascii
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, nullcontext
from dataclasses import replace
from functools import cached_property
from typing import Any

from aiohttp import web

from ...common import protocol
from ...common.unit.name import APPLICATION_NAME, quote
from ...messages import volume_calls
from ...messages.data_calls import CommitBackup, DiscardStaged, InstallVolumes, SaveVolumes, StageVolumes
from ...messages.errors import VersionError
from ...messages.image_names import kept_name
from ...messages.machine_calls import (
    Connect,
    ListResources,
    RemoveContainers,
    RemoveVolume,
    RestoreContainers,
    StopContainers,
    decode_request,
)
from ...messages.machine_requests import Call, MachineReport, MachineReports, MachineRequest
from ...messages.overview import NO_ALARMS
from ...messages.releases import (
    ACTIVE,
    DEPLOYED,
    DEPLOYING,
    FAILED,
    MONITORING,
    ROLLING_BACK,
    Application,
    ApplicationList,
    ClusterState,
)
from ...messages.secrets import find_placeholders
from ...plan.access.authorization import list_held, require_grants
from ...plan.access.names import Names
from ...plan.access.needs import list_needs
from ...plan.errors import PlanError
from ...plan.render.files import fill_backup_file, name_backup_file, read_backup_file
from ...spec.deployment import Deployment
from ...spec.request import REQUEST_MAX, PieceUpload, ReleaseRequest
from ...store.files import File, FileError, FileStore, is_versioned
from ...store.model import Machine
from ..protection.requests import Requests
from ..releases import history, pieces
from ..releases.admission import Admission, Rights
from ..releases.secrets import SecretStore
from ..releases.store import ConflictError, MixedVersionsError, ReleaseStore
from .access import Role, explain_scope
from .answers import ApiError, json_answer
from .bodies import check_volume, decode_body, json_body, read_large_record, record_answer
from .connections import CONNECTION
from .guard import Guard, get_client, require_admin
from .handlers import BODY_MAX
from .image_access import ImageAccess, list_deployed, list_requested
from .registry import Registry
from .scope import MachineScope, confine_state

WAIT_SECONDS = 20.0  # for which a request for news is held
MACHINES_AT_ONCE = 32
_OF_CONTAINERS = (StopContainers, RestoreContainers, RemoveContainers)
_OF_DATA = (RemoveVolume, SaveVolumes, CommitBackup, StageVolumes, InstallVolumes, DiscardStaged)


def read_name(request: web.Request) -> str:
    """Return the name of the application in a request's path. Raises ApiError."""
    name = request.match_info["name"]
    CONNECTION.get().what = f"application={quote(name)}"
    if not APPLICATION_NAME.fullmatch(name):
        raise ApiError(400, f'{quote(name)} is not a name of an application: use letters, digits, ".", "_" and "-"')
    return name


def read_number(text: str, what: str) -> int:
    """Return the whole number in a part of a request. Raises ApiError."""
    if not (text.isascii() and text.isdigit() and len(text) < 19):
        raise ApiError(400, f"{what} is {quote(text)}: give a whole number")
    return int(text)


@contextmanager
def translate_errors() -> Iterator[None]:
    """Raise the errors of planning and storing as ApiError."""
    try:
        yield
    except (MixedVersionsError, VersionError) as error:
        raise ApiError(protocol.REFUSED, str(error)) from None
    except PlanError as error:
        raise ApiError(422, "\n- ".join(error.args)) from None
    except ConflictError as error:
        raise ApiError(409, str(error)) from None
    except FileError as error:
        raise ApiError(400, str(error)) from None
    except UnicodeError:
        raise ApiError(400, "the description holds bytes that are not UTF-8, which only files may") from None


def _describe_request(wanted: ReleaseRequest) -> tuple[str, str]:
    """Return the action and the detail that the audit log has of a request."""
    if wanted.deploy:
        clone = f"clone of {wanted.deploy.clone.source}" if wanted.deploy.clone else ""
        return "up", ", ".join(filter(None, (clone, wanted.commit and f"commit {wanted.commit[:8]}")))
    if wanted.scale:
        return "scale", " ".join(f"{name}={count}" for name, count in wanted.scale.items())
    if wanted.remove:
        volumes = sorted({name for names in wanted.remove_volumes.values() for name in names})
        return "down", f"with the volumes {' '.join(volumes)}" if volumes else ""
    return "rollback" if wanted.roll_back else "secret", ""


def _list_protected(deployment: Deployment) -> set[str]:
    """Return the names of the services with a standby, and "" if there is a backup."""
    standbys = {service.name for service in deployment.services if service.standby}
    return standbys | {""} if deployment.backup else standbys


def _changes(call: Call[Any]) -> bool:
    """Return whether a call changes containers or data."""
    if call.__module__ == volume_calls.__name__:
        return not isinstance(call, volume_calls.InspectVolume)
    return isinstance(call, (*_OF_CONTAINERS, *_OF_DATA))


async def require_volume_owner(registry: Registry, machine: str, name: str) -> str:
    """Return the application of a volume, or "". Raises ApiError unless the client may remove it."""
    volumes = (one.volume for one in await registry.volumes.statuses())
    # the copy of a project's files has no record, and its name has the application's before the last "_"
    unrecorded = name.rpartition("_")[0] if "/" not in name else ""
    owner = next((one.application for one in volumes if one.key == (machine, name)), None)
    if owner is None and unrecorded and not get_client().sees_all:
        report = await registry.ask(machine, MachineRequest.of(ListResources()))
        owner = unrecorded if name not in report.get(ListResources).volumes and not report.failure else ""
    if not get_client().sees(owner or ""):
        raise ApiError(403, explain_scope(get_client(), f"the volume {name}"))
    return owner or ""


class Applications:
    """The handlers of ``/applications``, ``/images`` and ``/machine-requests``."""

    def __init__(self, registry: Registry, files: FileStore | None, guard: Guard, lacks_alarms: bool = False) -> None:
        self._registry, self.guard, self.lacks_alarms = registry, guard, lacks_alarms
        self._files = files
        self._large_request = asyncio.Lock()

    @cached_property
    def store(self) -> ReleaseStore:
        if self._files is None:
            raise ApiError(503, "this fleetd keeps no applications")
        return ReleaseStore(self._files)

    @cached_property
    def _admission(self) -> Admission:
        copies = Requests(self._registry.etcd, self._registry.keys, self._registry.ask)
        return Admission(self.store, self.ask_machines, copies.find_for_clone)

    async def list(self, _request: web.Request) -> web.Response:
        return record_answer(
            ApplicationList(tuple(one for one in await self.store.summaries() if get_client().sees(one.name)))
        )

    async def require_within_grants(self, state: ClusterState) -> Sequence[str]:
        """Return what a deployer's application holds. Raises DeniedError if it runs with more than it is granted."""
        if get_client().role is Role.ADMIN:
            return ()
        access, history = await self.guard.access.read(), state.application
        if history.current and history.current.state not in (MONITORING, DEPLOYED):  # replicas of others may still run
            kept = await self.store.read_releases(history, (*ACTIVE, DEPLOYED, FAILED))
            last = max((one.number for one in history.releases if one.state in (MONITORING, DEPLOYED)), default=0)
            for release in (one for number, one in kept.items() if number >= last):
                list_held(replace(state, release=release), access)
        return list_held(state, access)

    async def get_state(self, request: web.Request) -> web.Response:
        """Answer with an application and the cluster around it, without the options of other applications' units.

        With ``units=own`` those units are left out, and only counted.
        """
        read = self.store.read_own_state if request.query.get("units") == "own" else self.store.state
        state = await read(read_name(request))
        if not (client := get_client()).sees_all:
            state = confine_state(state, client, (await self.guard.access.read()).list_grants(state.application.name))
        units = (one if one.application == state.application.name else replace(one, options=()) for one in state.units)
        return record_answer(replace(state, units=tuple(units)))

    async def get_history(self, request: web.Request) -> web.Response:
        """The history, held until its revision is not ``revision``, or until release ``release`` leaves ``state``."""
        query = request.query
        revision, number = (read_number(query.get(key, "0"), key) for key in ("revision", "release"))

        def is_news(application: Application) -> bool:
            if "state" not in query:
                return application.revision != revision or "revision" not in query
            status = application.release(number)
            return status is None or status.state != query["state"]

        return record_answer(await self.store.wait(read_name(request), is_news, WAIT_SECONDS))

    async def put_files(self, request: web.Request) -> web.Response:
        """Store files of an application that are needed apart from a release: the settings of backups."""
        name, body = read_name(request), await json_body(request)
        CONNECTION.get().entry.action = "store files"
        try:
            for one in body["files"]:
                file = File(str(one["name"]), base64.b64decode(one["content"], validate=True), str(one["mode"]))
                if file.name.partition("/")[0] != name or is_versioned(file.name):
                    raise FileError(f"{quote(file.name)} is not a file of {name}: give {name}/NAME, without a version")
                if file.name == name_backup_file(name) and find_placeholders(text := file.content.decode()):
                    values = (await SecretStore(self.store.files).read(name))[0].values
                    file = replace(file, content=fill_backup_file(text, values).encode())
                if get_client().role is not Role.ADMIN:
                    await self._authorize_file(name, file)
                await self.store.files.put(file, one["versioned"] is True, prune=False)
        except FileError as error:
            raise ApiError(400, str(error)) from None
        except (KeyError, TypeError, binascii.Error, ValueError):
            raise ApiError(400, "give files, each with name, mode, versioned and its content in base64") from None
        return web.Response(status=204)

    async def put_piece(self, request: web.Request) -> web.Response:
        """Store a piece of a large project file or folder, for a release that is about to name it."""
        name = read_name(request)
        CONNECTION.get().entry.is_change = False  # the release has an entry
        body = await read_large_record(request, PieceUpload, BODY_MAX)
        with translate_errors():
            await pieces.receive(self.store.files, name, body)
        return web.Response(status=204)

    async def _authorize_file(self, name: str, file: File) -> None:
        """Raise ApiError or DeniedError unless a deployer may store a file. Machines run restic as root with one."""
        held = await self.require_within_grants(state := await self.store.state(name))
        if file.name == name_backup_file(name):
            described = Deployment(name, backup=read_backup_file(name, file.content.decode()))
            require_grants(name, list_needs(described, Names(state)), held)
        else:
            require_admin(f"storing the file {file.name}")

    async def read_image_access(self) -> ImageAccess:
        """Return what judges the images that the client, a deployer, names."""
        return ImageAccess(get_client(), await self.guard.access.read(), self.store, self.ask_machines)

    async def _read_rights(self) -> Rights:
        access = await self.guard.access.read()
        if get_client().role is Role.ADMIN:
            return Rights(access)
        return Rights(access, self.require_within_grants)

    @asynccontextmanager
    async def _receive(self, request: web.Request) -> AsyncIterator[ReleaseRequest]:
        """Yield what a client asks for. Large requests take turns, as each needs several times its size in memory."""
        is_small = request.content_length is not None and request.content_length <= BODY_MAX
        async with nullcontext() if is_small else self._large_request:
            wanted = await read_large_record(request, ReleaseRequest, BODY_MAX if is_small else REQUEST_MAX)
            entry = CONNECTION.get().entry
            entry.action, entry.detail = _describe_request(wanted)
            with translate_errors():
                if wanted.deploy and get_client().role is not Role.ADMIN:
                    access = await self.read_image_access()
                    await access.require({*list_deployed(wanted.deploy)}, request.match_info["name"])
                yield replace(wanted, author=get_client().sign(wanted.author))

    async def _adds_protection(self, wanted: Deployment) -> bool:
        """Return whether a deployment has a backup or a standby that the current release lacks."""
        current = (await self.store.application(wanted.name)).current
        release = current and await self.store.release(wanted.name, current.number)
        before = Deployment.from_json(release.description) if release else None
        return bool(_list_protected(wanted) - _list_protected(before or Deployment(wanted.name)))

    async def post_plan(self, request: web.Request) -> web.Response:
        name = read_name(request)
        CONNECTION.get().entry.is_change = False
        async with self._receive(request) as wanted:
            plan = await self._admission.plan(name, wanted, await self._read_rights())
            deploy = None if plan.errors or not self.lacks_alarms else wanted.deploy
            if deploy and not deploy.clone and await self._adds_protection(deploy.deployment):
                plan = replace(plan, warnings=(*plan.warnings, NO_ALARMS))
        if plan.reports and wanted.deploy and not (client := get_client()).sees_all:
            volumes = {one.source for service in wanted.deploy.deployment.services for one in service.config.volumes}
            scope, known = MachineScope(client, ClusterState(Application(name))), {*volumes, *plan.release.volumes}
            plan = replace(plan, reports=tuple(scope.confine_report(one, known) for one in plan.reports))
        return record_answer(plan)

    async def post_release(self, request: web.Request) -> web.Response:
        name = read_name(request)
        async with self._receive(request) as wanted:
            for machine, volume in ((at, one) for at, names in wanted.remove_volumes.items() for one in names):
                check_volume(machine, volume)
                await require_volume_owner(self._registry, machine, volume)
            history = await self._admission.release(name, wanted, await self._read_rights())
        entry = CONNECTION.get().entry
        entry.detail = ", ".join(filter(None, (f"release {history.base[0]}", entry.detail)))
        CONNECTION.get().what += f" release={history.base[0]} author={quote(wanted.author)}"
        return record_answer(history)

    async def get_release(self, request: web.Request) -> web.Response:
        name, number = read_name(request), read_number(request.match_info["number"], "the release")
        if (release := await self.store.release(name, number)) is None:
            raise ApiError(
                404, f"release {number} of {name} was rolled back or is no longer kept: see flotilla history"
            )
        return record_answer(release)

    async def patch_release(self, request: web.Request) -> web.Response:
        """Note that a failure was ``seen``, or ``cancel`` a release that is active."""
        name, number = read_name(request), read_number(request.match_info["number"], "the release")
        body = await json_body(request)
        if not isinstance(body, dict) or not (body.get("seen") is True or isinstance(body.get("cancel"), str)):
            raise ApiError(400, 'give {"seen": true}, or {"cancel": AUTHOR}')
        entry = CONNECTION.get().entry
        entry.action, entry.detail, entry.is_change = "rollback", f"release {number} is cancelled", "cancel" in body
        while True:
            application = await self.store.application(name)
            if (status := application.release(number)) is None:
                raise ApiError(404, f"{name} has no release {number}: see flotilla history")
            if "cancel" not in body:
                status = replace(status, seen=True)
            elif status == application.active and status.state in (DEPLOYING, MONITORING):
                release = await self.store.release(name, number)
                state = ROLLING_BACK if release and release.can_be_undone else FAILED
                status = replace(
                    status, state=state, message=f"{get_client().sign(body['cancel'])} has cancelled it", seen=True
                )
            if stored := await self.store.write(history.with_status(application, status)):
                return record_answer(stored)

    async def list_images(self, _request: web.Request) -> web.Response:
        """Names and ids of the images of all stored releases, which machines must keep."""
        pins = await self.store.list_pins()
        names = {name for pin in pins for name in (pin.reference, kept_name(pin.pinned), *pin.ids)}
        return json_answer({"images": sorted(names - {""})})

    async def post_machine_request(self, request: web.Request) -> web.Response:
        """Have machines answer a request; one that does not is reported as unreachable."""
        wanted = await decode_body(request, decode_request)
        if removal := wanted.find(RemoveVolume):
            CONNECTION.get().what = f"remove_volumes={quote(removal.volume)}"
        entry, client = CONNECTION.get().entry, get_client()
        entry.action, entry.is_change = ", ".join(one.name for one in wanted.calls), any(map(_changes, wanted.calls))
        if client.role is Role.ADMIN:
            return record_answer(MachineReports(await self.ask_machines(wanted)))
        scope = await self._read_scope(wanted)
        if refused := next((f"{one.name} of {what}" for one in wanted.calls for what in scope.list_refused(one)), ""):
            require_admin(refused)
        await (await self.read_image_access()).require({*list_requested(wanted)})
        return record_answer(MachineReports(tuple(map(scope.confine_report, await self.ask_machines(wanted)))))

    async def _read_scope(self, wanted: MachineRequest) -> MachineScope:
        client, view = get_client(), await self.store.read_snapshot("")
        names = (
            filter(client.sees, view.records.applications) if wanted.find(Connect) or wanted.find(ListResources) else ()
        )
        return MachineScope(
            client, view.state, [(await self.store.read_current(view.records, one))[1] for one in names]
        )

    async def ask_machines(self, wanted: MachineRequest) -> tuple[MachineReport, ...]:
        """Return the reports of a request's machines, by name."""
        machines = [one for one in await self._registry.machines() if not wanted.machines or one.id in wanted.machines]
        limit = asyncio.Semaphore(MACHINES_AT_ONCE)

        async def ask(machine: Machine) -> MachineReport:
            async with limit:
                report = await self._registry.ask(machine.id, wanted)
            return replace(report, machine=machine.id, name=machine.name or machine.id[:8])

        reports = await asyncio.gather(*map(ask, machines))
        return tuple(sorted(reports, key=lambda report: report.name))
