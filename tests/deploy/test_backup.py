# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import json
import re
import typing as t

import pytest
from support.compose_files import Files
from support.planning import report, service_plan

from flotilla.common.unit import file as _unit_file

BACKUP = {"target": "rest:http://192.0.2.1/shop/", "password": "correct horse", "environment": {"TOKEN": "battery"}}
DISK = "--mount=source=disk,target=/disk,volume-opt=device=/dev/sdb"
DB = {
    "name": "db",
    "image": "postgres:17",
    "volumes": ["db:/data", "/etc/db:/etc/db", "/srv/x:/x:ro"],
    "backup": BACKUP,
}


def units(**change: t.Any) -> dict[str, dict[tuple[str, str], list[str]]]:
    """Options of each unit that runs, or may."""
    found: dict[str, dict[tuple[str, str], list[str]]] = {}
    for unit in service_plan([{**DB, **change}], [], "shop").units:
        for option in _unit_file.parse_unit(unit["content"]):
            found.setdefault(unit["name"], {}).setdefault((option.section, option.name), []).append(option.value)
        _unit_file.requirements(unit["name"], _unit_file.parse_unit(unit["content"]))
    return found


def test_a_timer_beside_the_replica_saves_its_data() -> None:
    found = units()
    assert sorted(name for name in found if "@." not in name) == [
        "db-backup@1.service",
        "db-backup@1.timer",
        "db@1.service",
    ]
    assert found["db-backup@1.service"]["Service", "ExecStart"] == [
        "/usr/lib/flotilla/node volumes save db@%i.service db-%i db:/data"
    ]
    assert found["db-backup@1.timer"]["Timer", "OnCalendar"] == ["daily"]
    for name in ("db-backup@1.service", "db-backup@1.timer"):
        assert found[name]["X-Fleet", "MachineOf"] == ["db@%i.service"]
    states = {unit["name"]: unit["state"] for unit in service_plan([DB], [], "shop").units}
    assert (states["db-backup@1.service"], states["db-backup@1.timer"]) == ("loaded", "launched")


def test_a_replica_stays_with_its_data_unless_it_restores_them() -> None:
    stays, moves = units()["db@1.service"], units(backup={**BACKUP, "restore": True})["db@1.service"]
    assert (stays["X-Fleet", "Data"], stays.get(("X-Fleet", "Sticky"))) == (["db"], ["true"])
    stops = ["-/usr/lib/flotilla/replica stop %n 10", "/usr/lib/flotilla/replica kill %n"]
    assert stays["Service", "ExecStopPost"] == moves["Service", "ExecStopPost"][:2] == stops
    assert moves["X-Fleet", "Sticky"] == ["false"]
    assert moves["Service", "ExecStopPost"][2] == "/usr/lib/flotilla/node volumes leave db@%i.service db-%i db:/data"
    # so that turning it on later starts no container anew
    assert stays["Service", "ExecStartPre"] == moves["Service", "ExecStartPre"]
    own_will = units(constraints={"sticky": False})["db@1.service"]
    assert own_will["X-Fleet", "Sticky"] == ["false"]


def test_a_global_service_saves_on_each_machine() -> None:
    found = units(**{"global": True})
    assert sorted(found) == ["db-backup.service", "db-backup.timer", "db.service"]
    assert found["db-backup.timer"]["X-Fleet", "Global"] == ["true"]
    assert found["db-backup.service"]["Service", "ExecStart"] == [
        "/usr/lib/flotilla/node volumes save db.service db db:/data"
    ]


def test_the_password_is_in_no_unit_and_another_one_restarts_nothing() -> None:
    path = "/run/fleet/files/shop/db-backup@0000000000000000"
    plan = service_plan([DB], [], "shop")
    assert "horse" not in plan.public_text
    assert "battery" not in plan.public_text
    (file,) = plan.files
    assert (file["name"], file["mode"]) == ("shop/db-backup", "0400")
    assert json.loads(file["content"])["environment"] == {"RESTIC_PASSWORD": "correct horse", "TOKEN": "battery"}
    named = [
        (unit["name"], option.section)
        for unit in plan.units
        for option in _unit_file.parse_unit(unit["content"])
        if path in option.value
    ]
    # fleetd restarts no unit for what this section says
    assert named == [("db@.service", "X-Flotilla"), ("db@1.service", "X-Flotilla")]


@pytest.mark.parametrize(("keep", "seconds"), [("", 14 * 86400), ("48h", 172800), ("3w", 1814400), ("forever", 0)])
def test_backups_are_kept_for_a_time(keep: str, seconds: int) -> None:
    (file,) = service_plan([{**DB, "backup": {**BACKUP, "keep": keep} if keep else BACKUP}], [], "shop").files
    assert json.loads(file["content"])["keep_seconds"] == seconds


@pytest.mark.parametrize(
    ("change", "saved", "leaves"),
    [
        ({"arguments": ["--mount=type=volume,source=more,target=/more"]}, ["more:/more"], True),
        ({"arguments": ["--mount=type=bind,source=/srv/more/,target=/more"]}, ["/srv/more:/more"], True),
        ({"arguments": ["-v", "more:/more"]}, ["more:/more"], True),
        ({"volumes": ["db:/data", "/more"]}, ["shop_db_more:/more"], True),
        ({"arguments": ["--mount=src=db,volume-subpath=inner,dst=/more"]}, [], True),
        ({"arguments": ["--mount=src=more,volume-subpath=inner,dst=/more"]}, ["more/inner:/more"], False),
        ({"volumes": ["db:/data", "more:/more:ro"]}, [], False),
        ({"arguments": ["--mount=source=more,target=/more,volume-opt=type=nfs"]}, [], True),
    ],
)
def test_a_replica_leaves_its_machine_only_if_its_backups_have_all_of_its_data(
    change: dict[str, t.Any], saved: list[str], leaves: bool
) -> None:
    found = units(**change, backup={**BACKUP, "restore": True})
    replica = found["db@1.service"]
    assert found["db-backup@1.service"]["Service", "ExecStart"][0].split()[5:] == ["db:/data", *saved]
    assert replica["X-Fleet", "Sticky"] == [str(not leaves).lower()]
    assert (replica["X-Flotilla", "Saves"] == replica["X-Fleet", "Data"]) is leaves


COMPOSE = """
services:
  db:
    image: x
    volumes: [plain:/a, local:/b, bound:/c, theirs:/d, named:/e, /anonymous, ./own:/f, /srv/host:/g, share:/h]
volumes:
  plain:
  local: {driver: local}
  bound: {driver: local, driver_opts: {type: none, o: bind, device: "${FOLDER:-/srv/100%}/bound"}}
  theirs: {external: true}
  named: {name: other}
  share: {driver_opts: {type: nfs, device: ":/share"}}
"""


def test_backups_and_placement_have_the_same_volumes_of_a_compose_file(files: Files) -> None:
    ours, reports = f"x-flotilla: {{db: {{backup: {json.dumps(BACKUP)}}}}}", [report("one", volumes=("theirs",))]
    planned = files.read(COMPOSE, ours, reports=reports).planned
    assert planned.errors == []
    (content,) = (one["content"] for one in planned.units if one["name"] == "shop-db@1.service")
    (command,) = re.findall(r"(?m)^ExecStartPre=(.*)", content)
    saved = sorted(word.partition(":")[0] for word in command.split()[5:])
    assert saved == re.findall(r"(?m)^Data=(.*)", content) == re.findall(r"(?m)^Saves=(.*)", content)
    assert len(saved) == 8
    (settings,) = (json.loads(one["content"]) for one in planned.files if one["name"].endswith("-backup"))
    assert sorted(settings["volume_options"]["shop_bound"]) == ["device=/srv/100%/bound", "o=bind", "type=none"]


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({"schedule": "daily"}, "backup and schedule are mutually exclusive"),
        ({"once": True}, "backup and once are mutually exclusive"),
        ({"volumes": ["/etc/db:/etc/db"]}, "backup needs volumes in which the service keeps data"),
        (
            {"constraints": {"sticky": True}, "backup": {**BACKUP, "restore": True}},
            "are mutually exclusive: with the first",
        ),
        *(({"backup": {**BACKUP, "keep": keep}}, f'backup.keep is "{keep}"') for keep in (7, 0, "0d", "-1d", "1m")),
        ({"arguments": [f"{DISK},volume-opt=type=ext4"]}, "backup cannot save disk"),
        ({"backup": {**BACKUP, "times": "at noon;"}}, 'backup.times is "at noon;": give a calendar event'),
        (
            {"backup": {**BACKUP, "copies": {"/x": "/data/x"}}},
            'copies holds "/x", which is no volume: give one of /data',
        ),
        ({"backup": {**BACKUP, "copies": {"/data": "/data/x"}}}, 'the copy "/data/x", which is in no other volume'),
    ],
)
def test_what_is_wrong_with_a_backup(change: dict[str, t.Any], sentence: str) -> None:
    (problem,) = service_plan([{**DB, **change}], [], "shop").errors
    assert sentence in problem
