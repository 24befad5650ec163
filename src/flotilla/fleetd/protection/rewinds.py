# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps what a restore has undone from coming back when the data are lost before their next backup. Pure.

Until that backup the target has the history from before the restore, and its log goes on to the restore itself.
"""

from __future__ import annotations

import calendar
import time
from dataclasses import replace

from ...messages.protection import LOG, VOLUME, BackupList, Protection, RestoredVolume, RestorePlan, Rewind
from ...messages.volumes import BACKUP, BEFORE, OLD_COPY_SECONDS, STANDBY
from ..data.kept_copies import KEPT_SECONDS, is_snapshot
from ..leader.records import ClusterRecords
from .restore_plan import is_lost


def choose_time(records: ClusterRecords, application: str, listing: BackupList) -> float:
    """Return the time to which lost volumes have gone back since the newest backup; 0 if they have not."""
    record = records.get_protection(application)
    backups = [backup for backup in listing.backups if backup.is_own is not False]
    if not (record.backup and backups and backups[-1].time == record.backup.time):
        return 0
    lost = (one for one in records.volumes.values() if is_lost(one, records) and record.backup.has(one))
    times = [(one.name, record.rewound.get(one.id, 0)) for one in lost]
    if times and all(moment for _name, moment in times):
        return max(*(moment for _name, moment in times), backups[0].time)
    # Databases that went back get less of the log, and the other volumes keep their newest backup. The log has one end
    # for all, and no database may lose commits for the sake of another.
    databases = {name for window in record.windows.get(BACKUP, ()) for name in window.volumes}
    ends = [moment for name, moment in times if name in databases]
    return max(*ends, record.backup.time) if ends and all(ends) else 0


def _date_data(records: ClusterRecords, plan: RestorePlan, restored: RestoredVolume) -> tuple[float, bool]:
    """Return when a volume has had the data that it gets, or 0; and whether its log has ended with them.

    A snapshot counts as of the second before it, as its own may have later commits.
    """
    if plan.origin in (BACKUP, LOG):
        return plan.until or plan.time, False
    if plan.origin == STANDBY and restored.source.name == restored.volume.name:
        return plan.time - 1, False
    copy = (records.found | records.volumes).get((restored.source.machine, restored.source.name))
    if plan.origin != VOLUME or copy is None or copy.copy_of != restored.volume.name:
        return 0, False
    try:
        made = calendar.timegm(time.strptime(copy.label.partition("-")[2], "%Y%m%dT%H%M%S"))
    except ValueError:  # the label has a release or a move
        made = copy.kept_until - (KEPT_SECONDS if copy.label.startswith(BEFORE) else OLD_COPY_SECONDS)
    return max(made - is_snapshot(copy), 0), not is_snapshot(copy)


def _trace(record: Protection, volume: str, moment: float, is_end: bool) -> float:
    """Return until when the backups and their log agree with a volume's data of a moment; 0 for all of them."""
    if not (moment and (last := record.backup)):
        return 0
    if earlier := [one for one in record.rewinds.get(volume, ()) if one.time <= moment]:
        return earlier[-1].to
    return moment if moment < last.time or (last.log and not is_end) else 0


def note_restore(records: ClusterRecords, record: Protection, plan: RestorePlan, now: float) -> Protection:
    """Return an application's record once a restore has taken effect."""
    rewound, rewinds = dict(record.rewound), dict(record.rewinds)
    for restored in (one for one in plan.volumes if one.volume.id and record.backup):
        key, old = restored.volume.id, records.volumes.get((restored.replaces, restored.volume.name))
        if plan.with_log or (plan.origin == STANDBY and old and is_lost(old, records)):
            continue  # the copy continues the data, and undoes nothing
        rewound[key] = _trace(record, key, *_date_data(records, plan, restored))
        rewinds[key] = (*rewinds.get(key, ()), Rewind(now, rewound[key]))
    return replace(
        record,
        passwords={**record.passwords, **plan.passwords},
        rewound={key: moment for key, moment in rewound.items() if moment},
        rewinds=rewinds,
        restored=now if plan.origin == BACKUP else record.restored,
    )
