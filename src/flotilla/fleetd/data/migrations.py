# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which migrations an application's data have had, and which they lack after going back in time. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from ...store.model import LAUNCHED, LOADED, Target, Unit
from ..leader.records import ClusterRecords


def _list_migrations(records: ClusterRecords, *applications: str) -> Iterator[Unit]:
    own = (one for one in records.units.values() if one.application in applications)
    return (one for one in own if one.is_job and one.desired == LAUNCHED)


def list_pending(records: ClusterRecords, *applications: str) -> set[str]:
    """Return the units that have to run again. Each new run has another revision, which ends that."""
    undone = {pair for volume in records.volumes.values() if volume.undone for pair in volume.undone.items()}
    return (
        {one.name for one in _list_migrations(records, *applications) if (one.name, one.revision) in undone}
        if undone
        else set()
    )


def list_failed_migrations(records: ClusterRecords, application: str) -> set[str]:
    """Return the units whose last run has failed, as on restored data. Nothing starts them again by itself."""
    failed = {(state.name, state.hash) for state in records.states.values() if state.active == "failed"}
    return {unit.name for unit in _list_migrations(records, application) if (unit.name, unit.hash) in failed}


def has_stopped_service(records: ClusterRecords, application: str, besides: Collection[str] = ()) -> bool:
    """Whether a person has stopped a service with data, without which a migration could not run."""
    own = (one for one in records.units.values() if one.application == application and one.name not in besides)
    return any(one.desired == LOADED and one.needs.data and not one.is_job for one in own)


def list_applied(records: ClusterRecords, application: str) -> dict[str, str]:
    """Return the hash of each migration that the data have had, by its unit, to be kept with a copy of them."""
    pending = list_pending(records, application)
    return {
        one.name: one.hash
        for one in _list_migrations(records, application)
        if records.targets.get(one.name, Target()).done == one.revision and one.name not in pending
    }


def list_undone(records: ClusterRecords, application: str, applied: Mapping[str, str]) -> dict[str, int]:
    """Return the revision of each migration that a copy with the ``applied`` ones lacks, by its unit."""
    single = (one for one in _list_migrations(records, application) if not one.is_global)
    return {one.name: one.revision for one in single if applied.get(one.name) != one.hash}


def find_settled_release(records: ClusterRecords, application: str) -> str:
    """Return the token of an application's last release; "" while one is changing its units, or it has none.

    A release that has converted a database has a word meanwhile, as no earlier copy fits the database's new unit.
    """
    history = records.applications.get(application)
    if history and (holder := history.lock_holder) and holder.upgraded:
        return f"{holder.token}+{len(holder.upgraded)}"
    return history.latest.token if history and history.latest and not history.lock_holder else ""
