# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The problems that both the notices and the status of a cluster are made of. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from . import notices as n
from .job_notices import of_jobs
from .records import ClusterRecords


def list_certain(
    records: ClusterRecords, machines: Mapping[str, str], answering: Mapping[str, bool], now: float
) -> Iterator[n.Notice]:
    """Yield the problems that one look proves. Those of units look like any start until they have lasted.

    :param machines: as :func:`~.leader.notices.missed` returns them
    :param answering: whether each member of etcd does
    :param now: seconds since the epoch
    """
    yield from n.of_machines(machines, records)
    yield from n.of_etcd(answering, records.broken)
    yield from n.of_volumes(records)
    yield from n.of_backups(records, now)
    yield from n.of_releases(records)
    yield from n.list_cut_runs(records)
    yield from of_jobs(records, now)
