# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the API does for applications: their state, files and releases, and requests to machines."""

from __future__ import annotations

import asyncio
import base64
import binascii
from dataclasses import replace

from aiohttp import web

from ...common import protocol
from ...common.image_names import kept_name
from ...common.machine_calls import RemoveVolume, decode_request
from ...common.machine_requests import MachineReport, MachineReports
from ...common.releases import (
    APPLICATION_NAME,
    DEPLOYING,
    FAILED,
    MONITORING,
    ROLLING_BACK,
    Application,
    ApplicationList,
    Release,
    Submission,
)
from ...common.unit.file import check_options, check_requirements, parse_unit
from ...common.unit.name import quote, validate_unit_name
from ..cluster.files import File, FileError, FileStore
from ..cluster.model import JOB_STATES, Machine
from ..releases import history
from ..releases.store import ConflictError, MixedVersionsError, ReleaseStore
from .answers import ApiError, json_answer
from .bodies import check_volume, decode_body, json_body, record_answer, record_body
from .connections import CONNECTION
from .registry import Registry

WAIT_SECONDS = 20.0  # for which a request for news is held
MACHINES_AT_ONCE = 32


def _name(request: web.Request) -> str:
    name = request.match_info["name"]
    CONNECTION.get().what = f"application={quote(name)}"
    if not APPLICATION_NAME.fullmatch(name):
        raise ApiError(400, f'{quote(name)} is not a name of an application: use letters, digits, ".", "_" and "-"')
    return name


def _number(text: str, what: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 19):
        raise ApiError(400, f"{what} is {quote(text)}: give a whole number")
    return int(text)


def _check_release(release: Release) -> None:
    """Refuse what ``PUT /units`` would refuse, as the leader stores these units without asking again."""
    checked = {""}
    for unit in (*release.units, *release.undo):
        try:
            validate_unit_name(unit.name)
            if unit.state not in (*JOB_STATES, "absent") or bool(unit.content) == (unit.state == "absent"):
                raise ValueError(f"it needs a content and one of the states {', '.join(JOB_STATES)}, or absent alone")
            if unit.content not in checked:
                options = parse_unit(unit.content)
                check_options(options)
                check_requirements(options)
                checked.add(unit.content)
        except ValueError as error:
            raise ApiError(400, f"unit {quote(unit.name)}: {error}") from None


class Applications:
    """The handlers of ``/applications``, ``/images`` and ``/machine-requests``."""

    def __init__(self, registry: Registry, files: FileStore | None) -> None:
        self._registry = registry
        self._files = files

    @property
    def store(self) -> ReleaseStore:
        if self._files is None:
            raise ApiError(503, "this fleetd keeps no applications")
        return ReleaseStore(self._files)

    async def list(self, _request: web.Request) -> web.Response:
        return record_answer(ApplicationList(tuple(await self.store.summaries())))

    async def get_state(self, request: web.Request) -> web.Response:
        return record_answer(await self.store.state(_name(request)))

    async def get_history(self, request: web.Request) -> web.Response:
        """The history, held until its revision is not ``revision``, or until release ``release`` leaves ``state``."""
        query = request.query
        revision, number = (_number(query.get(key, "0"), key) for key in ("revision", "release"))

        def is_news(application: Application) -> bool:
            if "state" not in query:
                return application.revision != revision or "revision" not in query
            status = application.release(number)
            return status is None or status.state != query["state"]

        return record_answer(await self.store.wait(_name(request), is_news, WAIT_SECONDS))

    async def put_files(self, request: web.Request) -> web.Response:
        """Store ``files`` as ``PUT /files`` does, and leave their other versions to the releases that need them."""
        _name(request)
        body, answers = await json_body(request), []
        try:
            for one in body["files"]:
                file = File(str(one["name"]), base64.b64decode(one["content"], validate=True), str(one["mode"]))
                dry_run = body.get("dryRun") is True
                name, changed = await self.store.files.put(file, one["versioned"] is True, dry_run, prune=False)
                answers.append({"name": name, "changed": changed})
        except FileError as error:
            raise ApiError(400, str(error)) from None
        except (KeyError, TypeError, binascii.Error, ValueError):
            raise ApiError(400, "give files, each with name, mode, versioned and its content in base64") from None
        return json_answer({"files": answers})

    async def post_release(self, request: web.Request) -> web.Response:
        name, submission = _name(request), await record_body(request, Submission)
        _check_release(submission.release)
        if not submission.status.token:
            raise ApiError(400, "status.token is missing: give a text that no other submission has")
        for volume in submission.volumes:
            check_volume(volume.machine, volume.name)
        try:
            application = await self.store.submit(name, submission)
        except MixedVersionsError as error:
            raise ApiError(protocol.REFUSED, str(error)) from None
        except ConflictError as error:
            raise ApiError(409, str(error)) from None
        CONNECTION.get().what += f" release={application.base[0]} author={quote(submission.status.author)}"
        return record_answer(application)

    async def get_release(self, request: web.Request) -> web.Response:
        name, number = _name(request), _number(request.match_info["number"], "the release")
        if (release := await self.store.release(name, number)) is None:
            raise ApiError(
                404, f"release {number} of {name} was rolled back or is no longer kept: see flotilla history"
            )
        return record_answer(release)

    async def patch_release(self, request: web.Request) -> web.Response:
        """Note that a failure was ``seen``, or ``cancel`` a release that is active, for the reason given."""
        name, number = _name(request), _number(request.match_info["number"], "the release")
        body = await json_body(request)
        if not isinstance(body, dict) or not (body.get("seen") is True or isinstance(body.get("cancel"), str)):
            raise ApiError(400, 'give {"seen": true}, or {"cancel": REASON}')
        while True:
            application = await self.store.application(name)
            if (status := application.release(number)) is None:
                raise ApiError(404, f"{name} has no release {number}: see flotilla history")
            if "cancel" not in body:
                status = replace(status, seen=True)
            elif status == application.active and status.state in (DEPLOYING, MONITORING):
                release = await self.store.release(name, number)
                state = ROLLING_BACK if release and release.can_be_undone else FAILED
                status = replace(status, state=state, message=body["cancel"], seen=True)
            if stored := await self.store.write(history.with_status(application, status)):
                return record_answer(stored)

    async def list_images(self, _request: web.Request) -> web.Response:
        """Names and ids of the images of all stored releases, which machines must keep."""
        pins = [pin for release in await self.store.releases() for pin in release.images]
        names = {name for pin in pins for name in (pin.reference, kept_name(pin.pinned), *pin.ids)}
        return json_answer({"images": sorted(names - {""})})

    async def post_machine_request(self, request: web.Request) -> web.Response:
        """Have machines answer a request; one that does not is reported as unreachable."""
        wanted = await decode_body(request, decode_request)
        if removal := wanted.find(RemoveVolume):
            CONNECTION.get().what = f"remove_volumes={quote(removal.volume)}"
        machines = [one for one in await self._registry.machines() if not wanted.machines or one.id in wanted.machines]
        limit = asyncio.Semaphore(MACHINES_AT_ONCE)

        async def ask(machine: Machine) -> MachineReport:
            async with limit:
                report = await self._registry.ask(machine.id, wanted)
            return replace(report, machine=machine.id, name=machine.name or machine.id[:8])

        reports = await asyncio.gather(*map(ask, machines))
        return record_answer(MachineReports(tuple(sorted(reports, key=lambda report: report.name))))
