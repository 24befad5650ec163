# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the gateway to etcd (``fleetd/etcd_gateway/``) while a container on this machine needs it."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from pathlib import Path

from ... import etcd as e
from ...common.atomic_file import write_atomic
from ...common.config import Config, logins
from ...messages.gateway_handover import ACCESS_FILE, CERTIFICATE_FILE, USERS_FILE, Access
from ...store.keys import Keys
from ...store.model import encode_record
from .system import run

UNIT, SOCKET = "flotilla-etcd-gateway.service", "flotilla-etcd-gateway.socket"


def _read_pem(*paths: str) -> str:
    return "".join(f"{Path(path).read_text('ascii', 'ignore')}\n" for path in paths if path)


def _collect_credentials(config: Config) -> dict[str, str]:
    """Return the content of each secret file, with the machine's user and no other. Raises OSError, ConfigError."""
    user, servers = logins(config)["machine"], tuple(e.nearest_first(config.etcd_servers, config.public_ip))
    has_tls = any(url.startswith("https:") for url in servers)
    authorities = _read_pem(config.etcd_cafile) if has_tls else ""
    probe = Keys(config.etcd_key_prefix).leader
    access = Access(servers, authorities, config.etcd_request_timeout, user.name, user.password, probe)
    certificate = _read_pem(config.etcd_certfile, config.etcd_keyfile) if has_tls else ""
    return {ACCESS_FILE: encode_record(access), CERTIFICATE_FILE: certificate or "\n"}


class GatewayUnit:
    """``directory`` gets the files for the gateway. ``load`` returns fleet's settings of now."""

    def __init__(self, directory: Path, load: Callable[[], Config]) -> None:
        self._directory, self._load = directory, load
        self._users: Mapping[str, str] = {}
        self._credentials: dict[str, str] = {}
        """What the gateway was last started with."""
        self._is_started = False

    def forget(self) -> None:
        """Have the next :meth:`apply` start the gateway if somebody has stopped it."""
        self._is_started = False

    async def apply(self, users: Mapping[str, str]) -> None:
        """Run the gateway for these containers, and stop it if there are none. Raises OSError, ConfigError.

        :param users: the application of each container that has ``etcd``, by its address
        """
        if not users:
            await self._stop()
            return
        if users != self._users:
            write_atomic(self._directory / USERS_FILE, json.dumps(users), 0o644)
            self._users = users
        if (credentials := _collect_credentials(self._load())) != self._credentials:
            for name, text in credentials.items():
                write_atomic(self._directory / name, text, 0o600)
            await run("systemctl", "restart", UNIT)  # it gets its copies when it starts
        elif not self._is_started:
            await run("systemctl", "start", UNIT)
        self._credentials, self._is_started = credentials, True

    async def _stop(self) -> None:
        self._users, self._credentials = {}, {}
        if (self._directory / USERS_FILE).exists():
            await run("systemctl", "stop", SOCKET, UNIT)
            for name in (ACCESS_FILE, CERTIFICATE_FILE, USERS_FILE):
                (self._directory / name).unlink(missing_ok=True)
