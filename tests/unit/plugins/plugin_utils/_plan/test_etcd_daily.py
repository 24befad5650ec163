# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which daily snapshot the controller fetches."""

from __future__ import annotations

import dataclasses

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import etcd_daily
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.plugins.plugin_utils._store import Store
from ansible_collections.flotilla.cluster.tests.unit.plugins import planned

OLDER, NEWER = (f"flotilla-2027010{day}T010000Z.snapshot" for day in (1, 2))


def decide(folder, *offered, store=None, check_mode=False, **variables):
    hosts = [
        planned.host(number, {"paths": {"etcd_daily": {"text": name}}}, pki_directory="pki", **variables)
        for number, name in enumerate(offered, 1)
    ]
    cluster = dataclasses.replace(planned.cluster(*hosts), check_mode=check_mode)
    return etcd_daily.plan_etcd_daily(hosts[0], cluster, Disk(str(folder), False, store), "/ops")


def test_the_newest_one_of_all_members_is_fetched_once_and_hidden_from_git(tmp_path):
    plan, folder = decide(tmp_path, OLDER, NEWER, ""), tmp_path / "pki/snapshots"
    assert (plan.host, plan.path) == ("core-02", f"/var/backups/flotilla/etcd/daily/{NEWER}")
    assert (plan.fetch_to, plan.writes[0].folder) == (str(folder), str(folder))
    folder.mkdir(parents=True)
    (folder / NEWER).touch()
    assert [decide(tmp_path, name).name for name in (OLDER, NEWER)] == ["", ""]


@pytest.mark.parametrize(
    "given",
    [
        {"check_mode": True},
        {"etcd_backup_fetch_to": ""},
        {"store": Store(read_only=True)},
        {"store": Store(in_awx=True)},
    ],
)
def test_a_play_that_keeps_no_file_fetches_none(tmp_path, given):
    plan = decide(tmp_path, NEWER, **given)
    assert (plan.name, plan.writes) == ("", ())


@pytest.mark.parametrize("name", ["", f"../{NEWER}", NEWER.replace("flotilla", "another")])
def test_a_member_cannot_name_another_file(tmp_path, name):
    assert decide(tmp_path, name).name == ""
