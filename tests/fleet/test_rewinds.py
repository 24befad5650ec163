# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Until when lost data get their backups' log, after restores that no backup has followed."""

from dataclasses import replace

import pytest

from flotilla.fleetd.data.kept_copies import KEPT_SECONDS
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.fleetd.protection.rewinds import choose_time, note_restore
from flotilla.messages.protection import (
    LOG,
    UPLOAD,
    VOLUME,
    Backup,
    BackupList,
    Protection,
    RestoredVolume,
    RestorePlan,
    SavedVolume,
)
from flotilla.messages.recovery_windows import RecoveryWindow
from flotilla.messages.volumes import BACKUP, OLD_COPY_SECONDS, STANDBY, Volume, format_aside_label
from flotilla.store.keys import Keys

DATA, FILES = Volume("shop_data", "a", "shop", id="1"), Volume("shop_files", "a", "shop", id="2")
NEWEST = Backup(1000, volumes=(SavedVolume(DATA.name, "a", "1"), SavedVolume(FILES.name, "a", "2")), log=7)


def make_copy(label, kept_until=0):
    return Volume(f"{DATA.name}.{label}", "a", "shop", copy_of=DATA.name, label=label, kept_until=kept_until)


def make_aside(moment):
    return make_copy(format_aside_label(moment))


def choose_after(monkeypatch, restores, lost=(DATA,), databases=(DATA,)):
    """Restore the database at 2000, 3000 and so on, each 10 s after that was begun, and then lose volumes."""
    records = ClusterRecords(Keys("/f/"))
    monkeypatch.setattr(records, "is_gone", lambda _machine: False)
    window = RecoveryWindow(500, 0, tuple(one.name for one in databases), 7)
    record = Protection("shop", backup=NEWEST, windows={BACKUP: (window,)})
    records.volumes[DATA.key] = DATA
    for index, copy in enumerate(restores):
        origin, moment, source = (VOLUME, 0, copy) if isinstance(copy, Volume) else (*copy, DATA)
        records.volumes[source.key] = source
        plan = RestorePlan(origin, "shop", (RestoredVolume(DATA, SavedVolume(source.name, "a"), "a"),), moment)
        record = note_restore(records, record, plan, 2010 + 1000 * index)
    records.protections["shop"] = record
    records.volumes.update({one.key: replace(one, missing=True) for one in lost})
    return choose_time(records, "shop", BackupList((replace(NEWEST, time=100), NEWEST)))


@pytest.mark.parametrize(
    ("restores", "until"),
    [
        pytest.param([(STANDBY, 1500)], 1499, id="the standby copy"),
        pytest.param([make_copy("before-7-ab12", 1500 + KEPT_SECONDS)], 1499, id="before a migration"),
        pytest.param([make_copy("full-19700101T002500", 9999 + KEPT_SECONDS)], 1499, id="before it was emptied"),
        pytest.param([make_copy("ab12cd34", 700 + OLD_COPY_SECONDS)], 700, id="before a move"),
        pytest.param([make_aside(700)], 700, id="set aside before the newest backup"),
        pytest.param([(LOG, 1500), make_aside(2000)], 0, id="a restore that is taken back"),
        pytest.param([(LOG, 1500), (LOG, 1700)], 1700, id="another time"),
        pytest.param([(LOG, 1500), (LOG, 2500)], 1500, id="a time after the first restore"),
        pytest.param([(LOG, 1500), make_aside(2000), make_aside(3000)], 1500, id="taken back twice"),
        pytest.param([(LOG, 1500), (UPLOAD, 0)], 0, id="other files"),
    ],
)
def test_the_log_ends_where_the_restored_data_have_left_it(monkeypatch, restores, until):
    assert choose_after(monkeypatch, restores) == until


@pytest.mark.parametrize(("moment", "until"), [(1500, 1500), (700, NEWEST.time)])
def test_a_database_that_went_back_alone_takes_no_other_volume_with_it(monkeypatch, moment, until):
    assert choose_after(monkeypatch, [(LOG, moment)], lost=(DATA, FILES)) == until


def test_a_database_that_went_back_alone_takes_no_commit_of_another_one(monkeypatch):
    assert choose_after(monkeypatch, [(LOG, 1500)], lost=(DATA, FILES), databases=(DATA, FILES)) == 0


def test_a_sound_database_that_gets_the_standbys_log_has_not_gone_back():
    """Another volume is lost, or its machine has returned since the plan was made."""
    records, restored = ClusterRecords(Keys("/f/")), RestoredVolume(DATA, SavedVolume(DATA.name, "a"), "a")
    plan = RestorePlan(STANDBY, "shop", (restored,), 1500, with_log=True)
    assert note_restore(records, Protection("shop", backup=NEWEST), plan, 2000).rewound == {}
