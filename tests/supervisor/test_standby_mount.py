# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The folder by which a database's commits wait for its standby."""

from dataclasses import replace

import pytest

from flotilla.messages.commit_logs import SETTINGS_MOUNT
from flotilla.spec.container import Mount
from flotilla.supervisor import host, standby_mount
from flotilla.supervisor.inspection import NAME_LABEL, UNIT_LABEL, Inspection, Mounted

UNIT = "shop-db@1.service"


@pytest.fixture
def unit_file(tmp_path, monkeypatch):
    monkeypatch.setattr(host, "ROOT", str(tmp_path))
    (file := host.locate(f"/run/fleet/units/{UNIT}")).parent.mkdir(parents=True)
    file.write_text("[X-Fleet]\nStandbySec=60\n")
    return file


def test_only_a_unit_with_a_standby_gets_it(unit_file):
    assert standby_mount.provide("shop", UNIT) == [Mount("/var/lib/flotilla/standby/shop", SETTINGS_MOUNT, True)]
    assert host.locate("/var/lib/flotilla/standby/shop").is_dir()
    unit_file.write_text("[X-Fleet]\nSticky=true\n")
    assert standby_mount.provide("shop", UNIT) == standby_mount.provide("shop", "") == []


def test_a_unit_with_data_in_the_pool_gets_it_before_it_has_a_standby(unit_file):
    unit_file.write_text("[X-Fleet]\nData=shop_data\n")
    assert standby_mount.provide("shop", UNIT) == []
    host.locate("/var/lib/flotilla/pool/shop/live-1").mkdir(parents=True)
    assert [mount.target for mount in standby_mount.provide("shop", UNIT)] == [SETTINGS_MOUNT]
    unit_file.write_text("[X-Fleet]\nSticky=true\n")
    assert standby_mount.provide("shop", UNIT) == []


@pytest.mark.usefixtures("unit_file")
def test_only_a_stopped_postgresql_is_replaced_for_it():
    data = Mounted("/volume", "/data", "shop_data")
    stopped = Inspection("id", "db", {UNIT_LABEL: UNIT, NAME_LABEL: "db"}, mounts=(data,))
    host.locate("/volume/global").mkdir(parents=True)
    assert not standby_mount.is_needed_by(stopped)
    for name in ("PG_VERSION", "global/pg_control"):
        host.locate(f"/volume/{name}").touch()
    assert standby_mount.is_needed_by(stopped)
    assert not standby_mount.is_needed_by(replace(stopped, pid=7))
    assert not standby_mount.is_needed_by(replace(stopped, mounts=(data, Mounted("/settings", SETTINGS_MOUNT))))
