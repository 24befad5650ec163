# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The API as an aiohttp application: ``make_app`` gives it, ``make_runner`` what serves it with our limits.

Where it differs from upstream on purpose is listed in ``tests/fleet/test_contract.py``, with the reasons. New here:
``Unit.reason`` (why a wanted unit is not placed), ``namePrefix`` and ``withReason`` of ``/units``,
``GET /fleet/v1/events``, what a machine says of a unit (``/units/NAME/status``, ``journal``, ``restart``),
``/machines/ID/drain``, ``usage`` and ``volumes``, ``/rebalance``, ``/announcements``, ``/notices``, ``/files``,
``/backups``, ``/inventory``, ``/operations``, ``/streams``, ``/overview``, ``/job-runs``, ``/test-alarm``,
``/applications``, ``/images``, ``/machine-requests``, ``/volumes``, ``/volume-moves``,
``/version``, ``/access``, ``/audit``, and roles. ``GET /records`` is for the page of ``flotilla web``.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, cast

from aiohttp import hdrs, web
from aiohttp.http_exceptions import HttpProcessingError

from ... import __version__
from ...common import protocol
from ...common.unit.name import quote
from ...etcd import EtcdError
from ...plan.errors import DeniedError
from ...runtime.metrics import CONTENT_TYPE as METRICS_TYPE
from ...runtime.metrics import Metrics
from ...store.files import FileStore
from ...store.model import RecordError
from ...store.services import AnnouncementError, ServiceRegistry
from ..cluster.remote_exec import RequestError
from ..data.users import RefusedError
from ..data.work import WorkError
from ..host import supervisor_client
from ..leader.notices import Notice
from . import viewer
from .access import Role
from .access_list import AccessHandlers
from .answers import ApiError, json_answer
from .applications import Applications
from .connections import CONNECTION, IS_SHUTDOWN_BY_RUNNER, SHUTDOWN, Connections, Listener
from .files import Files
from .guard import WRITES, Guard, check_rule
from .handlers import BODY_MAX, Handlers
from .logs import Logs
from .overview import Overviews
from .registry import Registry
from .secrets import SecretHandlers
from .streams import Streams
from .this_machine import ThisMachine, render_figures
from .volumes import Volumes
from .websockets import WebSockets

log = logging.getLogger(__name__)

PREFIXES = ("/fleet/v1", "/v1-alpha")
TOKEN_LIMIT = 100  # items on a page
LINE_MAX = 16 * 1024  # bytes of a request line or a header: a name of 256 bytes, escaped, is 768
SERVER = f"fleetd/{__version__}"
#: Paths whose bodies change with the protocol. All others stay as they are, for clients of any version.
_BY_PROTOCOL = (
    "/applications",
    "/machine-requests",
    "/volumes",
    "/volume-moves",
    "/inventory",
    "/backups",
    "/operations",
    "/access",
)
_METHODS = (*WRITES, hdrs.METH_GET, hdrs.METH_HEAD, hdrs.METH_OPTIONS)

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


def _check_protocol(request: web.Request) -> None:
    """Refuse a client of another protocol. One that tells none, such as curl, may read."""
    told = request.headers.get(protocol.HEADER, "")
    problem = protocol.judge_client(protocol.Version.parse(told), protocol.OURS)
    if problem and (told or request.method in WRITES):
        raise ApiError(protocol.REFUSED, problem)


async def _get_version(_request: web.Request) -> web.Response:
    return json_answer(protocol.OURS._asdict())


def _resource(name: str, refusal: tuple[int, str] | None = None, **methods: Handler) -> Handler:
    """A handler for one path: by method, with upstream's words for the methods it does not know."""
    known = " and ".join(", ".join(methods).rsplit(", ", 1))
    status, text = refusal or (405, f"only {known} supported against this resource")

    async def dispatch(request: web.Request) -> web.StreamResponse:
        CONNECTION.get().resource = name
        handler = methods.get(request.method)
        if handler is None:
            raise ApiError(status, text)
        check_rule(request, name)
        if request.path.removeprefix(PREFIXES[0]).removeprefix(PREFIXES[1]).startswith(_BY_PROTOCOL):
            _check_protocol(request)
        response = await handler(request)
        # a stream has been sent by now, and was restricted line by line
        if CONNECTION.get().client.role is Role.VIEW and isinstance(response, web.Response):
            response.body = viewer.restrict(name, cast(bytes, response.body))
        return response

    return dispatch


async def _nothing(_request: web.Request) -> web.Response:
    raise ApiError(405)


async def _answer(request: web.Request, handler: Handler, guard: Guard) -> tuple[web.StreamResponse, str]:
    """The handler's answer, or the error that it ended with and its message."""
    status, message = 500, ""
    try:
        async with guard.authenticate(request):
            return await handler(request), ""
    except ApiError as exc:
        status, message = exc.status, exc.message
    except DeniedError as exc:
        status, message = 403, str(exc)
    except (RequestError, AnnouncementError) as exc:
        status, message = 400, str(exc)
    except (RefusedError, WorkError) as exc:
        status, message = 409, str(exc)
    except (EtcdError, RecordError) as exc:
        status, message = 503, str(exc)
    except web.HTTPException as exc:
        status, message = exc.status, ""
    except Exception:
        log.exception("cannot answer %s %s", request.method, quote(request.path))
    role = CONNECTION.get().client.role
    if status >= 500 and role <= Role.VIEW:  # it may quote a record or a program
        message = f"the cluster cannot answer now {viewer.HIDDEN}"
    response = json_answer({"error": {"code": status, "message": message}}, status)
    if role is Role.NOBODY:  # also if its key cannot be checked here: it then turns to another machine
        response.force_close()
    return response, message


async def _on_prepare(_request: web.Request, response: web.StreamResponse) -> None:
    response.headers[hdrs.SERVER] = SERVER
    response.headers[protocol.HEADER] = protocol.OURS.text
    if warning := CONNECTION.get().warning:
        response.headers[protocol.WARNING_HEADER] = warning
    if response.headers.get(hdrs.CONTENT_TYPE) == "application/octet-stream":
        del response.headers[hdrs.CONTENT_TYPE]  # aiohttp's default for an answer without a body


def _routes(
    units: Handlers,
    streams: Streams,
    files: Files,
    apps: Applications,
    volumes: Volumes,
    here: ThisMachine,
    access: AccessHandlers,
) -> dict[str, Handler]:
    logs, sockets = Logs(units.registry, apps, streams.hub), WebSockets(units.registry, apps)
    secrets, overviews = SecretHandlers(apps), Overviews(units.registry, apps, units.notices)
    return {
        "": _nothing,
        "/units": _resource("units", GET=units.list_units),
        "/units/{name}": _resource("unit", GET=units.get_unit, PUT=units.put_unit, DELETE=units.delete_unit),
        "/machines": _resource("machines", GET=units.list_machines, PATCH=units.patch_machines),
        "/state": _resource("states", GET=units.list_states),
        "/state/{name}": _resource("state", GET=units.get_state),
        "/units/{name}/status": _resource("status", GET=units.get_status),
        "/units/{name}/journal": _resource("journal", GET=units.get_journal),
        "/units/{name}/restart": _resource("restart", POST=units.post_restart),
        "/units/{name}/start": _resource("restart", POST=units.post_start),
        "/job-runs": _resource("job-runs", POST=here.post_job_run),
        "/test-alarm": _resource("test-alarm", POST=here.post_test_alarm),
        "/overview": _resource("overview", GET=overviews.get),
        "/applications/{name}/figures": _resource("figures", GET=overviews.get_figures),
        "/machines/{machine}/drain": _resource("drain", POST=units.set_drain, DELETE=units.set_drain),
        "/machines/{machine}/usage": _resource("usage", GET=units.get_usage),
        "/machines/{machine}/volumes": _resource("volumes", GET=units.get_volumes),
        "/files": _resource("files", GET=files.list, PUT=files.put, POST=files.reencrypt, DELETE=files.delete),
        "/applications": _resource("applications", GET=apps.list),
        "/applications/{name}": _resource("application", GET=apps.get_state),
        "/applications/{name}/files": _resource("application-files", PUT=apps.put_files),
        "/applications/{name}/pieces": _resource("pieces", PUT=apps.put_piece),
        "/applications/{name}/logs": _resource("logs", GET=logs.get),
        "/applications/{name}/secrets": _resource("secrets", GET=secrets.get, PATCH=secrets.patch),
        "/applications/{name}/secret-export": _resource("secret-export", POST=secrets.post_export),
        "/applications/{name}/plan": _resource("plan", POST=apps.post_plan),
        "/applications/{name}/releases": _resource("releases", GET=apps.get_history, POST=apps.post_release),
        "/applications/{name}/releases/{number}": _resource("release", GET=apps.get_release, PATCH=apps.patch_release),
        "/images": _resource("images", GET=apps.list_images),
        "/machine-requests": _resource("machine-requests", POST=apps.post_machine_request),
        "/volumes": _resource("volume", GET=volumes.list, PUT=volumes.put, DELETE=volumes.delete),
        "/volume-moves": _resource("volume-moves", POST=volumes.post_move, DELETE=volumes.delete_move),
        "/access": _resource("access", GET=access.get, PUT=access.put),
        "/audit": _resource("audit", GET=access.get_audit),
        "/version": _resource("version", GET=_get_version),
        "/backups": _resource("backups", GET=volumes.list_backups),
        "/inventory": _resource("inventory", POST=volumes.post_inventory),
        "/operations": _resource("operations", GET=volumes.get_protection, POST=volumes.post_operation),
        "/notices": _resource("notices", GET=units.list_notices),
        "/rebalance": _resource("rebalance", GET=units.rebalance, POST=units.rebalance),
        "/events": _resource("events", GET=streams.get_events),
        "/streams": _resource("streams", GET=sockets.get),
        "/records": _resource("records", GET=streams.get_records),
        "/announcements": _resource("announcements", GET=streams.get_announcements, POST=streams.post_announcement),
        "/discovery": _resource(
            "discovery", (400, "only HTTP GET supported against this resource"), GET=units.get_discovery
        ),
    }


def make_app(
    registry: Registry,
    machine_id: str,
    *,
    token_limit: int = TOKEN_LIMIT,
    metrics: Metrics | None = None,
    services: ServiceRegistry | None = None,
    notices: Callable[[], Sequence[Notice]] = tuple,
    files: FileStore | None = None,
    here: ThisMachine | None = None,
    authority: str = "",
) -> web.Application:
    """The API over ``registry`` as an aiohttp application.

    ``token_limit`` is the number of items on a page, 1 to 65535. ``metrics`` are shown at ``/metrics`` beside those of
    the API itself; the caller may declare its own there. ``notices`` gives what needs attention now.
    ``authority`` is the path of the CA certificates that new access keys get.
    """
    if not 1 <= token_limit <= 0xFFFF:
        raise ValueError(f"token_limit is {token_limit}, not 1 to 65535")
    shown = metrics or Metrics()
    shown.counter("fleet_http_requests_total", "Requests answered by the API.")
    labels = {"machine_id": machine_id, "version": __version__}
    shown.gauge("fleet_info", "The daemon that exports these metrics.", lambda: 1, labels)

    guard = Guard(files)

    @web.middleware
    async def answer(request: web.Request, handler: Handler) -> web.StreamResponse:
        """Make errors into answers; count, and record what writes or is refused."""
        connection = CONNECTION.get()
        with connection.request():
            response, message = await _answer(request, handler, guard)
            guard.record(request, response.status, message)
            method = request.method if request.method in _METHODS else "other"
            counted = {"code": str(response.status), "method": method, "resource": connection.resource}
            shown.count("fleet_http_requests_total", counted)
            return response

    async def get_metrics(_request: web.Request) -> web.Response:
        text = shown.render() + (render_figures(await supervisor_client.read_figures()) if here else "")
        return web.Response(body=text.encode(), headers={hdrs.CONTENT_TYPE: METRICS_TYPE})

    app = web.Application(middlewares=[answer], client_max_size=BODY_MAX)
    streams = Streams(registry, services)
    app.on_response_prepare.append(_on_prepare)
    app.on_shutdown.append(streams.close)
    app.on_cleanup.append(guard.close)
    routes = _routes(
        Handlers(registry, token_limit, notices),
        streams,
        Files(files),
        Applications(registry, files, guard, here is not None and here.lacks_alarms),
        Volumes(registry, files),
        here or ThisMachine(),
        AccessHandlers(guard, registry, authority),
    )
    for prefix in PREFIXES:
        for path, handler in routes.items():
            app.router.add_route("*", prefix + path, handler)
    app.router.add_route("*", "/", _nothing)
    app.router.add_route("*", "/metrics", _resource("metrics", GET=get_metrics))
    return app


def _shorten(record: logging.LogRecord) -> bool:
    """A request that is no HTTP is the client's fault: one line, not a traceback."""
    fault = record.exc_info[1] if record.exc_info else None
    if isinstance(fault, HttpProcessingError):
        record.levelno, record.levelname = logging.INFO, "INFO"
        record.msg = "refused a malformed request: %s"
        record.args = (" ".join(fault.message.split()),)
        record.exc_info = record.exc_text = None
    return True


class _Runner(web.AppRunner):
    """Serves an application to no more clients than ``connections`` allows."""

    def __init__(self, app: web.Application, connections: Connections, **options: Any) -> None:
        super().__init__(app, **options)
        self._connections = connections

    @property
    def server(self) -> web.Server | None:
        """Each listener asks for it once, and counts for itself."""
        server = super().server
        return None if server is None else cast(web.Server, Listener(self._connections, server))

    async def cleanup(self) -> None:
        await super().cleanup()
        self._connections.abort()
        await asyncio.sleep(0)


def make_runner(
    app: web.Application, connections: Connections | None = None, shutdown_timeout: float = SHUTDOWN
) -> web.AppRunner:
    """What serves the application: limits on request lines, headers and connections, no access log.

    ``shutdown_timeout`` is how many seconds ``cleanup()`` waits for open requests; see also ``SITE_OPTIONS``.
    """
    options: dict[str, Any] = {"max_line_size": LINE_MAX, "max_field_size": LINE_MAX}
    if IS_SHUTDOWN_BY_RUNNER:
        options["shutdown_timeout"] = shutdown_timeout
    http_log = logging.getLogger("flotilla.http")
    http_log.addFilter(_shorten)
    return _Runner(app, connections or Connections(), access_log=None, logger=http_log, **options)
