# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Has machines install their updates one after the other, as packages restart members of etcd.

systemd runs this before and after its ``apt-daily-upgrade.service``. Updates come first: a cluster that is down, or a
turn that never ends, only delays them. Those of etcd alone are left out while its restart could cost the majority.
"""

from __future__ import annotations

import asyncio
import logging
import time
from pathlib import Path
from urllib.parse import urlsplit

from ... import etcd as e
from ...common.atomic_file import write_atomic
from ...common.config import ETCD_WAITS
from ...runtime.clock import now
from ...store.model import Machine
from .reboot import LOCK, Members, holder_name, is_name

log = logging.getLogger(__name__)

WHO = "upgrade"
LOOK_SECONDS = 5.0
PATIENCE = 1800.0  # then a machine leaves its updates for the next day, unless etcd does not answer
LONGEST = 3600  # seconds after which the turn of a machine that died with it ends
SETTLES = 60  # how many seconds a member of etcd may take to be back
HELD = Path(ETCD_WAITS)
PROGRAMS = (Path("/usr/bin/etcd"), Path("/usr/bin/unattended-upgrade"))  # without both, nothing waits
TOLD_AFTER_DAYS = 2  # one morning without a turn heals by itself

NO_TURN = "this machine got no turn"


class NoTurnError(Exception):
    """Another machine has held the lock for all the time that this one has waited."""


async def take_turn(client: e.Etcd, machine: Machine, patience: float = PATIENCE) -> bool:
    """Wait for the lock that reboots take, too. Raises :class:`NoTurnError`.

    Returns False if etcd has never answered: the updates may be what mends it.
    """
    end, problem, holder = now() + patience, "", ""
    while now() < end:
        try:
            kv = await client.get(LOCK)
            if kv is not None and is_name(WHO, machine, kv.value.decode("utf-8", "replace")):
                return True  # left by a run that was killed
            if kv is None:
                lease = await client.lease_grant(LONGEST)
                put = e.op_put(LOCK, holder_name(WHO, machine), lease)
                if (await client.txn([e.if_mod(LOCK, 0)], [put])).succeeded:
                    return True
                await client.lease_revoke(lease)
            holder = kv.value.decode("utf-8", "replace") if kv else "another machine"
        except e.EtcdError as exc:
            problem = str(exc)
        await asyncio.sleep(LOOK_SECONDS)
    if holder:
        raise NoTurnError(f"no updates are installed, as {holder} still has {LOCK} after {patience:.0f} s")
    log.warning("updates are installed without a turn: %s", problem)
    return False


async def prepare(client: e.Etcd, machine: Machine, members: Members, patience: float = PATIENCE) -> None:
    """Take the turn, and have unattended-upgrades leave etcd alone unless all other members are well then.

    So a package that breaks one member reaches no second one, and the one that mends it reaches the first. Raises
    :class:`NoTurnError`.
    """
    others = Members([url for url in members.urls if urlsplit(url).hostname != machine.ip], members.connect)
    problems = [NO_TURN]
    try:
        if await take_turn(client, machine, patience):
            problems = await others.problems()
    finally:
        _hold(problems)


def _hold(problems: list[str]) -> None:
    if not problems:
        HELD.unlink(missing_ok=True)
        return
    reason = " ".join(problems[0].split())
    log.warning("updates of etcd wait: %s", reason)
    if not HELD.exists():
        write_atomic(HELD, f'// {reason}\nUnattended-Upgrade::Package-Blacklist {{ "etcd-"; }};\n')


def held_warnings() -> list[str]:
    """What people are told when updates have waited for long."""
    try:
        days, reason = int(time.time() - HELD.stat().st_mtime) // 86400, HELD.read_text().partition("\n")[0][3:]
    except OSError:
        return []
    what, programs = ("updates", PROGRAMS[-1:]) if reason == NO_TURN else ("updates of etcd", PROGRAMS)
    if days < TOLD_AFTER_DAYS or not all(path.exists() for path in programs):
        return []
    hint = "check that all members are healthy, then run 'systemctl start apt-daily-upgrade' on this machine"
    return [f"{what} have waited for {days} days ({reason}): {hint}"]


async def give_turn(client: e.Etcd, machine: Machine, members: Members, patience: int = SETTLES) -> None:
    """Let the next machine go on when this one's member of etcd is well, or after a while all the same."""
    for _second in range(patience):
        if not await members.problems(machine.ip):
            break
        await asyncio.sleep(1.0)
    try:
        kv = await client.get(LOCK)
        if kv is not None and is_name(WHO, machine, kv.value.decode("utf-8", "replace")):
            await client.lease_revoke(kv.lease)
    except e.EtcdError as exc:
        log.warning("the turn ends by itself within an hour: %s", exc)
