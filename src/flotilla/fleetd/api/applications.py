# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the API does for applications: their state, files and releases, and requests to machines."""

from __future__ import annotations

import asyncio
import base64
import binascii
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext
from dataclasses import replace
from functools import cached_property

from aiohttp import web

from ...client.errors import VersionError
from ...client.secrets import find_placeholders
from ...common import protocol
from ...common.image_names import kept_name
from ...common.machine_calls import RemoveVolume, decode_request
from ...common.machine_requests import MachineReport, MachineReports, MachineRequest
from ...common.releases import (
    DEPLOYING,
    FAILED,
    MONITORING,
    ROLLING_BACK,
    Application,
    ApplicationList,
    certificates_group,
)
from ...common.unit.name import APPLICATION_NAME, quote
from ...plan.errors import PlanError
from ...plan.render.files import fill_backup_file, name_backup_file
from ...spec.request import REQUEST_MAX, ReleaseRequest
from ..cluster.files import File, FileError, FileStore, is_versioned
from ..cluster.model import Machine
from ..releases import history
from ..releases.admission import Admission
from ..releases.secrets import SecretStore
from ..releases.store import ConflictError, MixedVersionsError, ReleaseStore
from .answers import ApiError, json_answer
from .bodies import decode_body, json_body, read_large_record, record_answer
from .connections import CONNECTION
from .handlers import BODY_MAX
from .registry import Registry

WAIT_SECONDS = 20.0  # for which a request for news is held
MACHINES_AT_ONCE = 32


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


class Applications:
    """The handlers of ``/applications``, ``/images`` and ``/machine-requests``."""

    def __init__(self, registry: Registry, files: FileStore | None) -> None:
        self._registry = registry
        self._files = files
        self._large_request = asyncio.Lock()

    @property
    def store(self) -> ReleaseStore:
        if self._files is None:
            raise ApiError(503, "this fleetd keeps no applications")
        return ReleaseStore(self._files)

    @cached_property
    def _admission(self) -> Admission:
        return Admission(self.store, self.ask_machines)

    async def list(self, _request: web.Request) -> web.Response:
        return record_answer(ApplicationList(tuple(await self.store.summaries())))

    async def get_state(self, request: web.Request) -> web.Response:
        """Answer with an application and the cluster around it, without the options of other applications' units."""
        state = await self.store.state(read_name(request))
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
        """Store files of an application that are needed apart from a release: backup settings, and certificates."""
        name, body = read_name(request), await json_body(request)
        try:
            for one in body["files"]:
                file = File(str(one["name"]), base64.b64decode(one["content"], validate=True), str(one["mode"]))
                if file.name.partition("/")[0] not in (name, certificates_group(name)) or is_versioned(file.name):
                    raise FileError(f"{quote(file.name)} is not a file of {name}: give {name}/NAME, without a version")
                if file.name == name_backup_file(name) and find_placeholders(text := file.content.decode()):
                    values = (await SecretStore(self.store.files).read(name))[0].values
                    file = replace(file, content=fill_backup_file(text, values).encode())
                await self.store.files.put(file, one["versioned"] is True, prune=False)
        except FileError as error:
            raise ApiError(400, str(error)) from None
        except (KeyError, TypeError, binascii.Error, ValueError):
            raise ApiError(400, "give files, each with name, mode, versioned and its content in base64") from None
        return web.Response(status=204)

    @asynccontextmanager
    async def _receive(self, request: web.Request) -> AsyncIterator[ReleaseRequest]:
        """Yield what a client asks for. Large requests take turns, as each needs several times its size in memory."""
        is_small = request.content_length is not None and request.content_length <= BODY_MAX
        async with nullcontext() if is_small else self._large_request:
            wanted = await read_large_record(request, ReleaseRequest, BODY_MAX if is_small else REQUEST_MAX)
            with translate_errors():
                yield wanted

    async def post_plan(self, request: web.Request) -> web.Response:
        name = read_name(request)
        async with self._receive(request) as wanted:
            return record_answer(await self._admission.plan(name, wanted))

    async def post_release(self, request: web.Request) -> web.Response:
        name = read_name(request)
        async with self._receive(request) as wanted:
            history = await self._admission.release(name, wanted)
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
        """Note that a failure was ``seen``, or ``cancel`` a release that is active, for the reason given."""
        name, number = read_name(request), read_number(request.match_info["number"], "the release")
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
        return record_answer(MachineReports(await self.ask_machines(wanted)))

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
