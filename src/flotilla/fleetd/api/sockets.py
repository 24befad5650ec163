# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Opens the sockets on which fleetd serves its API."""

from __future__ import annotations

import contextlib
import grp
import logging
import os
import socket
import ssl
from pathlib import Path

from aiohttp import web

from ...common.config import Config, ConfigError
from .access import NO_TLS
from .app import make_runner
from .connections import SITE_OPTIONS, TlsSite

log = logging.getLogger(__name__)

FIRST_PASSED_FD = 3


def _take_passed_sockets() -> list[socket.socket]:
    """Return the sockets that systemd hands over (fleet.socket)."""
    if os.environ.pop("LISTEN_PID", "") != str(os.getpid()):
        return []
    count = int(os.environ.pop("LISTEN_FDS", "0"))
    os.environ.pop("LISTEN_FDNAMES", None)
    sockets = [socket.socket(fileno=FIRST_PASSED_FD + index) for index in range(count)]
    for item in sockets:
        item.setblocking(False)
        os.set_inheritable(item.fileno(), False)
    return sockets


def _bind_own_socket(path: Path) -> socket.socket:
    """Return the API's socket when systemd hands none over: 0660, group fleet where there is one."""
    with contextlib.suppress(FileNotFoundError):  # the first start has none
        path.unlink()
    item = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    old = os.umask(0o117)
    try:
        item.bind(str(path))
    except OSError as exc:
        raise ConfigError(f"cannot listen on {path}: {exc}") from None
    finally:
        os.umask(old)
    with contextlib.suppress(KeyError, PermissionError):  # then only root may use it
        os.chown(path, -1, grp.getgrnam("fleet").gr_gid)
    return item


async def serve(app: web.Application, config: Config, tls: ssl.SSLContext | None) -> web.AppRunner:
    """Serve on all sockets until the returned runner is cleaned up. Raises ConfigError and OSError."""
    runner = make_runner(app)
    await runner.setup()
    for item in _take_passed_sockets() or [_bind_own_socket(Path(config.socket))]:
        if item.family != socket.AF_UNIX:
            log.warning("systemd handed over %s: %s", item.getsockname(), NO_TLS)
        await web.SockSite(runner, item, **SITE_OPTIONS).start()
    if config.listen and tls:
        await TlsSite(runner, *config.listen, tls).start()
    return runner
