# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What will fail on this machine before long: certificates that end, a wrong clock, and, told by the
machine that leads, an etcd near its quota or of a release with known faults. Each warning names the fix.
"""

from __future__ import annotations

import asyncio
import datetime
import glob
import logging
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from email.utils import parsedate_to_datetime
from pathlib import Path

from ... import etcd as e
from ...common.config import Config
from ...common.etcd_versions import floor_warning
from ...common.limits import SERVED, Certificate, Limits, certificate_findings, quota_findings
from ...common.unit.records import UNHEALTHY
from ...messages.service_names import name_replica, short_name
from ...runtime.certificate import read_certificate
from ...runtime.state_files import StateFiles
from ...store.model import Assignment, Unit
from .reboot import REQUEST
from .upgrade_turn import held_warnings

log = logging.getLogger(__name__)

LOOK_SECONDS = 3600.0
FIRST_SECONDS = 30.0  # until the first look: by then one machine leads
LIMITS = Limits()
REPLICA_SECONDS = 60.0  # between two looks at replicas; people hear of one that is unhealthy at both
UNIT_WARNINGS = "/run/flotilla-*/warning"  # in the runtime directories of units
REBOOT_DAYS = 7  # that people have for a reboot until they are reminded
CLOCK_SECONDS = 5.0  # by which a clock may differ from the cluster's


def certificate_files(config: Config) -> list[Path]:
    """The certificates that fleetd uses, those beside them, which other services of the machine use, and of proxies."""
    named = [config.etcd_cafile, config.etcd_certfile, config.listen_cafile, config.listen_certfile]
    files = {Path(name) for name in named if name}
    return sorted(files.union(*(file.parent.glob("*.crt") for file in files), SERVED.glob("*-tls/*.pem")))


def first_end(certificates: Iterable[Certificate]) -> int:
    """When the first certificate that is no authority's ends, in seconds since the epoch; 0: there is none."""
    return min((int(one.until.timestamp()) for one in certificates if one.until and not one.authority), default=0)


def machine_warnings(certificates: Iterable[Certificate]) -> list[str]:
    """Return the warnings of certificates, and of packages that are held back. It blocks."""
    return certificate_findings(certificates, LIMITS, datetime.datetime.now(datetime.UTC)) + held_warnings()


def reboot_warnings(config: Config) -> list[str]:
    """Without a window nothing but a person reboots this machine."""
    try:
        days = int(time.time() - REQUEST.stat().st_mtime) // 86400
    except OSError:
        return []
    if config.reboot_window or days < REBOOT_DAYS:
        return []
    return [f"updates have waited for a reboot for {days} days: run reboot.yml, or set fleet_reboot_window"]


def _warnings_of_units() -> Iterator[str]:
    for path in sorted(glob.glob(UNIT_WARNINGS)):
        with suppress(OSError):  # the unit has just stopped
            yield from Path(path).read_text("utf-8", "replace").splitlines()


def _describe_unhealthy(name: str, assigned: Assignment | None) -> str:
    unit = Unit(name, assigned.options if assigned else ())
    if not unit.application:
        return (
            f"the container of {name} is unhealthy, and gets no requests: 'fleetctl journal {name}' may tell why,"
            f" 'fleetctl restart {name}' restarts it"
        )
    command, service = f"flotilla -p {unit.application}", short_name(unit.application, unit.mark("Service"))
    return (
        f"replica {name_replica(unit.application, name)} of {unit.application} is unhealthy, and gets no requests:"
        f" '{command} logs {service}' may tell why, '{command} restart {service}' restarts it"
    )


async def watch_replicas(
    tell: Callable[[tuple[str, ...]], None],
    list_unhealthy: Callable[[], Iterable[str]],
    find_assignment: Callable[[str], Assignment | None],
    state_files: StateFiles,
) -> None:
    """Warn of containers that stay unhealthy, and of what units that are up have written to their file ``warning``.

    :param list_unhealthy: returns the units that the supervisor calls unhealthy
    :param state_files: keep the last look, as a warning that is absent after a restart would be sent as over
    """
    last = state_files.read("replica-warnings")
    before = set(last.get("unhealthy", ()))
    if last:
        tell(tuple(last.get("warnings", ())))
    while True:
        await asyncio.sleep(REPLICA_SECONDS)
        # the supervisor does not know the containers of hand-written units, for which "fleetctl announce" leaves files
        announced = (path.removeprefix(UNHEALTHY) for path in glob.glob(f"{UNHEALTHY}*"))
        units = {*list_unhealthy(), *announced} - {""}
        unhealthy = (_describe_unhealthy(unit, find_assignment(unit)) for unit in sorted(units & before))
        warnings = (*unhealthy, *_warnings_of_units())
        state_files.keep("replica-warnings", {"unhealthy": sorted(units), "warnings": warnings})
        tell(warnings)
        before = units


async def etcd_warnings(client: e.Etcd) -> list[str]:
    """What is true of all members, as the one says that this machine asks first."""
    status = await client.status()
    quota = quota_findings(status.size, status.in_use, status.quota, LIMITS)
    return [*(f"etcd: {text}" for text in quota), *filter(None, [floor_warning(status.version)])]


async def clock_warnings(client: e.Etcd, endpoints: Iterable[str]) -> list[str]:
    """Return a warning if this clock provably differs from the dates in the answers of most members of etcd."""

    async def compare(endpoint: str) -> str:
        asked = time.time()
        _text, date = await client.get_page(endpoint.rstrip("/"), "/version")
        theirs = parsedate_to_datetime(date).timestamp()  # rounded down to a second
        if asked - (theirs + 1) > CLOCK_SECONDS:
            return "ahead of"
        return "behind" if theirs - time.time() > CLOCK_SECONDS else ""

    # a member that does not answer is no evidence
    found = await asyncio.gather(*map(compare, endpoints), return_exceptions=True)
    return [
        f"the clock is over {CLOCK_SECONDS:.0f} s {side} that of most members of etcd, which upsets schedules and"
        " the age of copies: see 'timedatectl' here and there, and let them reach a time server (UDP port 123)"
        for side in ("ahead of", "behind")
        if found.count(side) > len(found) / 2
    ]


class HealthCheck:
    """Looks every hour and tells all warnings, and when the first certificate ends.

    ``leads`` says whether this machine speaks for the whole cluster.
    """

    def __init__(
        self,
        config: Config,
        client: e.Etcd,
        leads: Callable[[], bool],
        tell: Callable[[tuple[str, ...]], None],
        tell_end: Callable[[int], None] = lambda _end: None,
    ) -> None:
        self.warnings: tuple[str, ...] = ()
        self._config = config
        self._etcd = client
        self._leads = leads
        self._tell = tell
        self._tell_end = tell_end

    async def run(self) -> None:
        await asyncio.sleep(FIRST_SECONDS)
        while True:
            await self.look()
            await asyncio.sleep(LOOK_SECONDS)

    async def look(self) -> None:
        certificates = await asyncio.to_thread(lambda: [*map(read_certificate, certificate_files(self._config))])
        self._tell_end(first_end(certificates))
        warnings = await asyncio.to_thread(machine_warnings, certificates) + reboot_warnings(self._config)
        warnings += await clock_warnings(self._etcd, self._config.etcd_servers)
        if self._leads():
            try:
                warnings += await etcd_warnings(self._etcd)
            except e.EtcdError as exc:
                log.debug("etcd does not report its status: %s", exc)
        for text in warnings:
            if text not in self.warnings:
                log.warning("%s", text)
        self.warnings = tuple(warnings)
        self._tell(self.warnings)
