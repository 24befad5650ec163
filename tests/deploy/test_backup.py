# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The keys backup, dump and verify, from a compose file to the plan."""

import json
from typing import Any

import pytest
from support.compose_files import Files
from support.planning import Planned, after, report

from flotilla.messages.data_calls import ListBackups
from flotilla.messages.volumes import Volume
from flotilla.plan.backups import choose_method
from flotilla.spec.deployment import Deployment

BACKUP = {"target": "rest:https://me:staple@backup.example/", "password": "correct horse"}
SFTP = {"target": "sftp:b:/b", "password": "word"}
KEY, HOST_KEY = "-----BEGIN OPENSSH PRIVATE KEY-----\nhorse", "ssh-ed25519 AAAAC3Nz"
DB = {"image": "x", "volumes": ["data:/data"]}
AGENT = {"image": "x", "volumes": ["more:/data"], "deploy": {"mode": "global"}}
TWO = [report("one"), report("two")]


def plan(files: Files, ours: dict[str, Any], services: dict[str, Any] | None = None, **cluster: Any) -> Planned:
    file = {"services": {"db": DB, **(services or {})}, "volumes": {"data": {}, "more": {}}, "x-flotilla": ours}
    return files.read(json.dumps(file), **{"reports": TWO, **cluster}).planned


def describe(planned: Planned) -> Deployment:
    assert planned.errors == []
    return Deployment.from_json(planned.plan.release.description)


@pytest.mark.parametrize(
    ("stop", "db", "others", "method"),
    [
        ({}, {}, {}, "snapshot"),
        ({}, {"standby": "1m"}, {"agent": AGENT}, "snapshot"),
        ({"stop": True}, {}, {}, "stop"),
        ({}, {"dump": "postgres"}, {}, "live"),
        ({"stop": False}, {}, {}, "live"),
    ],
)
def test_a_backup_is_from_one_moment_unless_the_file_says_otherwise(
    files: Files, stop: dict[str, bool], db: dict[str, str], others: dict[str, Any], method: str
) -> None:
    planned = plan(files, {"backup": BACKUP | stop, "db": db}, others)
    assert (choose_method(describe(planned)), [one for one in planned.warnings if "backup" in one]) == (method, [])


def test_a_pause_for_backups_is_announced(files: Files) -> None:
    with_folder = plan(files, {"backup": BACKUP}, {"web": {"image": "x", "volumes": ["/srv/uploads:/uploads"]}})
    assert "/srv/uploads can have no snapshot" in str(with_folder.warnings)
    first, volumes = plan(files, {}), [Volume("shop_data", "two", "shop")]
    added = plan(files, {"backup": BACKUP}, volumes=volumes, current=first.plan.release, **after(first))
    assert "will restart once for the first backup" in str(added.warnings)


def test_only_a_new_repository_is_tried_on_the_machine_of_the_data_and_no_password_travels(files: Files) -> None:
    def list_asked(planned: Planned) -> list[tuple[str, ...]]:
        return [one.machines for one in planned.cluster.requests if one.find(ListBackups)]

    volumes = [Volume("shop_data", "two", "shop")]
    first = plan(files, {"backup": BACKUP}, volumes=volumes)
    assert list_asked(first) == [("two",)]
    assert [word for word in ("horse", "staple") if word in f"{first.cluster.requests} {first.public_text}"] == []
    again = plan(
        files, {"backup": {**BACKUP, "keep": "8w"}}, volumes=volumes, current=first.plan.release, **after(first)
    )
    assert (list_asked(again), [one.service for one in again.plan.changes]) == ([], ["(backup)"])
    assert plan(files, {"backup": BACKUP}, reports=[report("one", errors=("it is full",))]).errors == [
        "one: it is full"
    ]


def test_a_service_may_be_called_backup(files: Files) -> None:
    for settings in ({}, BACKUP):
        described = describe(plan(files, {"backup": {"schedule": "daily", **settings}}, {"backup": {"image": "x"}}))
        assert (described.service("shop-backup").schedule, bool(described.backup)) == ("daily", bool(settings))


def test_what_stays_behind_on_a_machine_with_a_standby_is_named(files: Files) -> None:
    db = {
        **DB,
        "volumes": ["data:/d", "/etc/letsencrypt:/l", "/srv/media:/m:ro", "/etc/localtime:/t"],
        "devices": ["/dev/ttyUSB0"],
    }
    assert "uses /dev/ttyUSB0, /etc/letsencrypt, /srv/media of" in str(
        plan(files, {"db": {"standby": "1m"}}, {"db": db}).warnings
    )


@pytest.mark.parametrize(
    ("ours", "said"),
    [
        ({"db": {"backup": BACKUP}}, "write it as x-flotilla.backup"),
        ({"backup": {**BACKUP, "restore": True}}, "restore is not known"),
        ({"backup": {**BACKUP, "keep": 14}}, 'backup.keep is "14"'),
        ({"backup": {**BACKUP, "times": "0 3 * * *"}}, "calendar event"),
        ({"backup": {**BACKUP, "target": "./backups"}}, "absolute path"),
        ({"backup": {**BACKUP, "target": "rclone::ftp,host=b,pass=staple:backups"}}, "in backup.environment"),
        ({"backup": {**BACKUP, "target": "/b", "ssh_key": KEY, "host_key": HOST_KEY}}, "begins with sftp:"),
        ({"backup": {**SFTP, "ssh_key": KEY}}, "ssh-keyscan"),
        ({"backup": {**SFTP, "ssh_key": KEY, "host_key": "SHA256:fingerprint"}}, "host_key has no public key"),
        ({"backup": {**SFTP, "ssh_key": KEY, "host_key": f"@revoked b {HOST_KEY}"}}, "host_key has no public key"),
        ({"backup": {**SFTP, "host_key": HOST_KEY}}, "ssh_key has no private key"),
        ({"backup": {**SFTP, "ssh_key": "/root/.ssh/horse", "host_key": HOST_KEY}}, "ssh_key has no private key"),
        ({"backup": {**SFTP, "ssh_key": "", "host_key": HOST_KEY}}, "ssh_key is empty"),
        ({"db": {"dump": "postgres"}}, "without the application's backup"),
        ({"backup": BACKUP, "db": {"dump": "pg_dump shop"}}, "neither postgres nor a mapping"),
        ({"backup": BACKUP, "db": {"dump": {"/other": "tar"}}}, "is in no volume"),
        ({"backup": {**BACKUP, "stop": True}, "db": {"dump": "postgres"}}, "mutually exclusive"),
        ({"verify": {"times": "weekly"}}, "no copy to start"),
        ({"backup": BACKUP, "verify": {"check": {"web": "true"}}}, "no long-running service"),
    ],
)
def test_what_is_wrong_with_these_keys(files: Files, ours: dict[str, Any], said: str) -> None:
    (error,) = plan(files, ours).errors
    assert (said in error, "horse" in error) == (True, False), error
