# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What runs out before long, one sentence each with the fix: certificates, disks, the database of an etcd.

Standard library only, as fleetd has this file, too.
"""

from __future__ import annotations

import datetime
import os
import typing as t
from pathlib import Path

from .lazy_dataclass import dataclass
from .network import CERTIFICATES

_RENEW = "run site.yml, which renews what role pki has made"
SERVED = Path(CERTIFICATES)
"""Where the certificates are that proxies serve, which no play renews."""
_RENEW_SERVED = "see why with 'fleetctl journal' of the proxy's unit -acme, or deploy a new one, if it is your own"


@dataclass(frozen=True)
class Limits:
    """:ivar certificate_days: least days that a certificate has to have left; an authority's: authority_days. A third
        of its life is enough, as machines renew theirs at half of it, and plays authorities in the last third
    :ivar quota: greatest share of its quota that a database may have
    :ivar disk: greatest share of its disk that may be in use
    """

    certificate_days: int = 21
    authority_days: int = 365
    quota: float = 0.8
    disk: float = 0.85


@dataclass(frozen=True)
class Certificate:
    """:ivar name: where it is: a path, or the URL that serves it
    :ivar since: from when it is valid, None when that is not known
    :ivar problem: why it cannot be read, "" when it can
    """

    name: str
    authority: bool = False
    until: datetime.datetime | None = None
    problem: str = ""
    since: datetime.datetime | None = None


@dataclass(frozen=True)
class Disk:
    """Bytes of the disk that has ``path``; ``free`` is what a service may still use."""

    path: str
    size: int
    free: int


def certificate_findings(certificates: t.Iterable[Certificate], limits: Limits, now: datetime.datetime) -> list[str]:
    """One sentence for each certificate that ends too soon or cannot be read."""
    findings = []
    for one in certificates:
        if one.until is None:
            findings.append(f"the certificate {one.name} cannot be read: {one.problem}")
            continue
        least: float = limits.authority_days if one.authority else limits.certificate_days
        if one.since is not None:
            life = (one.until - one.since).total_seconds() / 86400
            least = min(least, max(life - 1, life / 2) / 3)  # role pki dates back by a day
        left = (one.until - now).total_seconds() / 86400
        if left < least:
            when = (
                f"expired on {one.until:%Y-%m-%d}"
                if left < 0
                else f"expires on {one.until:%Y-%m-%d}, in {left:.0f} days"
            )
            what = "authority" if one.authority else "certificate"
            hint = _RENEW_SERVED if SERVED in Path(one.name).parents else _RENEW
            findings.append(f"the {what} {one.name} {when}, and the limit is {least:.0f}: {hint}")
    return findings


def disk_findings(disk: Disk | None, limits: Limits) -> list[str]:
    """A sentence when a disk is too full."""
    if disk is None or not disk.size:
        return []
    used = 1 - disk.free / disk.size
    if used < limits.disk:
        return []
    return [
        f"the disk of {disk.path} is {used:.0%} full with {_bytes(disk.free)} left, and the limit is {limits.disk:.0%}:"
        " make room, for instance with 'docker image prune --all' and 'journalctl --vacuum-size=500M', or give it a"
        " larger disk"
    ]


def quota_findings(size: int, in_use: int, quota: int, limits: Limits) -> list[str]:
    """A sentence when the database of an etcd, of which ``in_use`` bytes hold something, comes near its quota.

    :param quota: in bytes; 0 when it is not known
    """
    if not quota or size < limits.quota * quota:
        return []
    if in_use < limits.quota * quota:
        advice = f"defragment it with 'etcdctl defrag --cluster', as only {_bytes(in_use)} are in use"
    else:
        advice = "delete keys or compact and defragment, or raise quota-backend-bytes"
    return [
        f"its database has {_bytes(size)}, {size / quota:.0%} of its quota of {_bytes(quota)}, and"
        f" the limit is {limits.quota:.0%}: {advice}"
    ]


def _bytes(number: int) -> str:
    value = float(number)
    for unit in ("bytes", "KiB", "MiB", "GiB"):
        if value < 1024:
            return f"{value:.0f} {unit}" if unit == "bytes" else f"{value:.1f} {unit}"
        value /= 1024
    return f"{value:.1f} TiB"


def read_disk(path: str) -> Disk | None:
    """The disk of a folder, None when there is no such folder."""
    try:
        stat = os.statvfs(path)
    except OSError:
        return None
    # as df counts: without what is kept for root
    size = stat.f_blocks - stat.f_bfree + stat.f_bavail
    return Disk(path, size * stat.f_frsize, stat.f_bavail * stat.f_frsize)
