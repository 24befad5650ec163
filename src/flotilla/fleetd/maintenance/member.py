# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``fleetd --member``, on a member of etcd that is no machine: it reboots in turn, and has its warnings told."""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections.abc import Callable
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Protocol

from ... import etcd as e
from ...common.config import Config
from ...runtime.state_files import StateFiles
from ...runtime.tasks import run_until_first
from ...store.keys import Keys
from ...store.model import Machine, encode_machine
from ..host.systemd import Systemd
from ..leader.alarms import Sender
from .defragmentation import Defragmenter
from .health import HealthCheck
from .os_updates import OsUpdates
from .reboot import Members, Rebooter
from .room import RoomCheck
from .waiting_updates import watch_updates

log = logging.getLogger(__name__)

TELL_SECONDS, QUORUM_SECONDS = 60.0, 8.0
TOLD_SECONDS = 150  # how long etcd keeps warnings that are not told again


class Certificates(Protocol):
    etcd: ssl.SSLContext | None

    def renew(self) -> bool:
        """Show the certificate of now in new connections; False if the authorities have changed."""


class _ForReboot(Systemd):
    """Connected for the reboot alone."""

    async def reboot(self) -> None:
        try:
            await self.connect()
            await super().reboot()
        finally:
            await self.close()


async def tell(client: e.Etcd, keys: Keys, member: Machine) -> None:
    """Write the warnings where the leader makes notices of them."""
    if member.warnings:
        lease = await client.lease_grant(TOLD_SECONDS)
        await client.txn([], [e.op_put(keys.member(member.id), encode_machine(member), lease)])


async def _watch_etcd(
    client: e.Etcd, keys: Keys, machine: str, sender: Sender, warn: Callable[[tuple[str, ...]], None]
) -> None:
    """Raise an alarm whenever etcd takes no writes, for ever."""
    while True:
        await sender.watch_etcd(client, keys.member(machine), keys.leader)
        await sender.flush(0)
        warn(sender.warnings)
        await asyncio.sleep(QUORUM_SECONDS)


async def run(config: Config, member: Machine, members: Members, certificates: Certificates) -> None:
    """Run until the certificates have other authorities: systemd then starts it anew."""
    client, keys = members.connect(members.urls), Keys(config.etcd_key_prefix)
    warnings: dict[str, tuple[str, ...]] = {}
    health = HealthCheck(config, client, leads=lambda: False, tell=lambda texts: warnings.update(health=texts))
    state_files = StateFiles(Path(config.state_directory))
    updates = OsUpdates.of_service(state_files) if config.self_updating else None
    rebooter = Rebooter(
        config.reboot_window,
        member,
        client,
        keys,
        members,
        _ForReboot(lambda _name, _state: None, lambda: None, lambda: None),
        state_files,
        count_units=lambda: 0,
        tell=lambda texts: warnings.update(reboot=texts),
        in_fleet=False,
        updates=updates,
    )

    async def keep_telling() -> None:
        while True:
            await asyncio.sleep(TELL_SECONDS)
            try:
                if not certificates.renew():
                    return
                await tell(client, keys, replace(member, warnings=tuple(chain.from_iterable(warnings.values()))))
            except (e.EtcdError, OSError) as exc:
                log.warning("cannot report this member's status: %s", exc)

    room = RoomCheck(lambda texts: warnings.update(room=texts))
    jobs = [health.run(), room.run(), rebooter.run(), keep_telling()]
    jobs.append(watch_updates(state_files, lambda texts: warnings.update(packages=texts)))
    if config.etcd_upkeep:
        jobs.append(Defragmenter(Path(config.etcd_upkeep), certificates.etcd, member).run())
    if config.notify_command:
        sender = Sender(config.notify_command, member.name, state_files.open_lasting("alarms"), is_member=True)
        jobs.append(_watch_etcd(client, keys, member.id, sender, lambda texts: warnings.update(alarms=texts)))
    if updates:
        jobs.append(updates.run(lambda texts: warnings.update(update=texts)))
    try:
        await run_until_first(*jobs)
    finally:
        await client.close()
