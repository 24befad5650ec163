# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The release and the secrets in a backup, and whose backup a restore takes; machines only pretend to copy."""

import getpass
import io
import json
import re
import sys
import time
from collections import Counter
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.cli.fleetctl.main import main as fleetctl
from flotilla.etcd import op_delete, op_put
from flotilla.fleetd.protection.clusters import mark_owners
from flotilla.fleetd.releases.secrets import SecretStore
from flotilla.messages.data_calls import FindLogWindows
from flotilla.messages.database_calls import SetPassword
from flotilla.messages.protection import Backup, BackupList, SavedVolume
from flotilla.messages.recovery_windows import RecoveryWindow
from flotilla.messages.volumes import Volume
from flotilla.node.backups import choose_expired
from flotilla.plan.render.files import name_backup_file
from flotilla.spec.deployment import Deployment
from flotilla.store.model import encode_record
from flotilla.store.promises import Promiser, Promisers

DB, MIGRATE, WEB = "shop-db@1.service", "shop-migrate.service", "shop-web@1.service"
BACKUP = {"target": "sftp:b:/b", "password": "${BACKUP_PASSWORD}", "times": "*-02-29", "stop": False}
LOGIN = {"DATABASE_URL": "postgres://shop:${DB_PASSWORD:?}@db/shop"}
SERVICES = {
    "db": {"image": "db", "volumes": ["data:/data"], "environment": {"DB_PASSWORD": "${DB_PASSWORD}"}},
    "migrate": {"image": "migrate", "depends_on": ["db"], "environment": LOGIN},
    "web": {
        "image": "web",
        "ports": ["8080:80"],
        "volumes": ["media:/media", "./site:/site:ro"],
        "depends_on": {"migrate": {"condition": "service_completed_successfully"}},
        "environment": {**LOGIN, "MAIL_PASSWORD": "${MAIL_PASSWORD}"},
        "secrets": ["API_KEY"],
    },
    "worker": {"image": "worker"},
}
NAMES = ("DB_PASSWORD", "API_KEY", "MAIL_PASSWORD", "BACKUP_PASSWORD")


def set_secrets(shop, word, *names):
    shop.ok("-p", "shop", "secret", "set", *(f"{name}={word}-{name.lower()}" for name in names))


def read_words(shop, previous=False):
    known = shop.cluster.run(SecretStore(shop.cluster.store.files).read("shop"))[0]
    return {name: kept.value.split("-")[0] for name, kept in (known.previous if previous else known.secrets).items()}


def read_running_password(shop):
    service = Deployment.from_json(shop.cluster.run(shop.cluster.store.state("shop")).release.description).services[0]
    assert service.environment_files[0] in shop.spec(DB).to_json()
    return shop.cluster.run(SecretStore(shop.cluster.store.files).read_variables(service))["DB_PASSWORD"]


def back_up(shop):
    """Return the time of a new backup. Releases have times in whole seconds."""
    time.sleep(1.1)
    shop.ok("backup")
    time.sleep(1.1)
    return f"--time={json.loads(shop.ok('backup', 'ls', '--format=json'))[-1]['time']}"


def write(shop, ours=None, **changes):
    file = {
        "name": "shop",
        "services": {name: {**service, **changes.get(name, {})} for name, service in SERVICES.items()},
        "volumes": {"data": None, "media": None},
        "secrets": {"API_KEY": {"external": True}},
        "x-flotilla": {"backup": BACKUP, **(ours or {})},
    }
    (shop.folder / "compose.yaml").write_text(json.dumps(file))


@pytest.fixture
def saved(shop: Shop) -> Shop:
    (shop.folder / "site").mkdir()
    (shop.folder / "site/logo").write_bytes(b"\xff\0logo")
    write(shop)
    set_secrets(shop, "first", *NAMES)
    shop.cluster.volumes["a"] |= {"shop_data", "shop_media"}
    shop.ok("up")
    wait("the first backup", SECONDS, lambda: shop.cluster.backups, pause=0.05)
    shop.await_operation()
    back_up(shop)
    return shop


def test_a_backup_has_the_release_and_no_credentials_of_the_repository(saved: Shop) -> None:
    archive = saved.cluster.archives[saved.cluster.backups[-1].saved_release]
    assert archive["services/shop-web/project/.%2Fsite/logo"] == b"\xff\0logo"
    assert b"first-db_password" in archive["services/shop-db/shop-db-environment"]
    assert Deployment.from_json(archive["description.json"].decode()).service("shop-worker")
    assert json.loads(archive["secrets.json"])["secrets"].keys() == {*NAMES} - {"BACKUP_PASSWORD"}
    assert b"first-backup" not in b"".join(archive.values())


def test_a_password_goes_back_with_its_data_and_keys_stay(saved: Shop) -> None:
    set_secrets(saved, "second", *NAMES)
    starts = saved.starts(DB)
    said = saved.ok("restore", "--yes")
    assert ("DB_PASSWORD goes back" in said, "secret set --previous API_KEY' after" in said) == (True, True)
    assert ("first-" in said, "second-" in said) == (False, False)
    assert read_words(saved) == dict.fromkeys(NAMES, "second") | {"DB_PASSWORD": "first"}
    assert read_words(saved, previous=True) == dict.fromkeys(NAMES, "first") | {"DB_PASSWORD": "second"}
    assert (read_running_password(saved), saved.starts(DB)) == ("first-db_password", starts + 1)
    assert {DB, WEB, "shop-worker@1.service"} <= saved.cluster.running().keys()
    assert "up to date" in saved.ok("up")
    stored = saved.cluster.run(saved.cluster.store.etcd.prefix(saved.cluster.store.keys.prefix)).kvs
    assert not [kv.key for kv in stored if b"first-" in kv.value or b"second-" in kv.value]


def test_a_password_stays_with_a_database_that_is_not_restored(saved: Shop) -> None:
    set_secrets(saved, "second", "DB_PASSWORD")
    assert "DB_PASSWORD" not in saved.ok("restore", "--yes", "media")
    assert read_running_password(saved) == "second-db_password"


@pytest.mark.parametrize("web", [{}, {"ports": []}], ids=["serving users", "a worker"])
def test_a_service_with_data_that_logs_in_elsewhere_keeps_its_password(saved: Shop, web) -> None:
    write(saved, db={"environment": {}}, web=web)
    saved.ok("up")
    back_up(saved)
    set_secrets(saved, "second", "DB_PASSWORD")
    assert "unknown whether services can log in to them with DB_PASSWORD" in saved.refused("restore", "--yes")
    assert read_words(saved)["DB_PASSWORD"] == "second"


def test_restores_in_a_row_keep_the_newest_password(saved: Shop) -> None:
    first = back_up(saved)
    set_secrets(saved, "second", "DB_PASSWORD")
    back_up(saved)
    set_secrets(saved, "third", "DB_PASSWORD")
    saved.ok("restore", "--yes")
    saved.ok("restore", "--yes", first)
    assert (read_running_password(saved), read_words(saved, True)["DB_PASSWORD"]) == ("first-db_password", "third")


@pytest.mark.parametrize("environment", [LOGIN, {}], ids=["with the password", "without"])
def test_a_migration_that_the_data_lack_runs_once_and_before_its_users(saved: Shop, environment) -> None:
    write(saved, migrate={"image": "migrate:2", "environment": environment})
    saved.ok("up")
    set_secrets(saved, "second", "DB_PASSWORD")
    started = []

    class Starts(Counter):
        def __setitem__(self, unit, count):
            started.append(unit)
            super().__setitem__(unit, count)

    for machine in saved.cluster.machines:
        machine.systemd.starts = Starts()
    saved.ok("restore", "--yes")
    assert [unit for unit in started if unit in (DB, MIGRATE, WEB)] == [DB, MIGRATE, WEB]
    assert "up to date" in saved.ok("up")


def test_a_service_that_fails_with_the_password_fails_the_restore(saved: Shop) -> None:
    set_secrets(saved, "second", "DB_PASSWORD")
    saved.cluster.fail("web")
    assert "web" in saved.refused("restore", "--yes").splitlines()[-1]
    assert read_running_password(saved) == "first-db_password"


def test_secrets_that_cannot_be_saved_or_read_cost_no_data_and_are_told(saved: Shop) -> None:
    archive = saved.cluster.archives[saved.cluster.backups[-1].saved_release]
    archive["secrets.json"] = archive["secrets.json"].replace(b"API_KEY", b"../KEY")
    said = saved.refused("restore", "--yes")
    assert ("now with the data of" in said, "their secrets could not be read" in said) == (True, True)
    saved.cluster.failures["a", "save-release", False] = "no room"
    assert "lacks the release and its secrets" in saved.ok("backup")
    assert any("lacks the release" in text for text in saved.list_data_notices())


def forget_cluster(shop):
    store = shop.cluster.store
    shop.ok("down", "--volumes", "--yes")
    shop.ok("-p", "shop", "secret", "rm", "--yes", *NAMES)
    shop.cluster.run(store.etcd.txn([], [op_delete(store.keys.cluster), op_delete(store.keys.protection("shop"))]))


def test_a_new_cluster_needs_only_the_folder_and_the_password(saved: Shop, monkeypatch) -> None:
    forget_cluster(saved)
    assert "backup needs the variable BACKUP_PASSWORD" in saved.refused("restore", "--yes")
    monkeypatch.setenv("BACKUP_PASSWORD", "first-backup_password")
    assert ("of another cluster" in saved.ok("restore", "--dry-run"), read_words(saved)) == (True, {})
    said = saved.ok("restore", "--yes")
    assert ("API_KEY, DB_PASSWORD, MAIL_PASSWORD" in said, "run 'flotilla up'" in said) == (True, True)
    assert not saved.cluster.units(), "the folder may have only been meant to say where the backups are"
    assert "another cluster, with core-a, has" in saved.ok("up")
    assert (read_running_password(saved), WEB in saved.cluster.running()) == ("first-db_password", True)


def test_on_a_new_cluster_a_database_gets_its_password_as_its_log_may_have_changed_that(saved, monkeypatch) -> None:
    cluster, answer, pretend, seen = saved.cluster, saved.cluster._answer, saved.cluster._pretend, []
    cluster.backups[-1] = backup = replace(cluster.backups[-1], id="last", log=7)
    windows = {"last": RecoveryWindow(int(backup.time), int(backup.time) + 1, ("shop_data",), 7)}

    def note(letter, call, report):
        if isinstance(call, SetPassword):
            seen.append((call.unit, call.secrets, any(WEB in one.systemd.active for one in cluster.machines)))
        return answer(letter, call, report)

    monkeypatch.setattr(cluster, "_answer", note)
    monkeypatch.setattr(
        cluster, "_pretend", lambda letter, call: windows if isinstance(call, FindLogWindows) else pretend(letter, call)
    )
    forget_cluster(saved)
    write(saved, db={"expose": ["5432"]})
    monkeypatch.setenv("BACKUP_PASSWORD", "first-backup_password")
    assert "and its log until" in saved.ok("restore", "--yes")
    saved.ok("up")
    assert seen == [(DB, ("DB_PASSWORD",), False)]
    saved.ok("up")
    assert len(seen) == 1


def test_a_new_cluster_reaches_an_sftp_target_with_the_keys_of_its_settings(saved: Shop) -> None:
    key = "-----BEGIN OPENSSH PRIVATE KEY-----\nhorse\n-----END OPENSSH PRIVATE KEY-----\n"
    login = {"ssh_key": key, "host_key": "ssh-ed25519 AAAAC3Nz"}

    def read_logins():
        files, run = saved.cluster.store.files, saved.cluster.run
        names = [name for name in run(files.names()) if name.startswith("shop/Backup")]
        return {file.name: json.loads(file.content).get("login") for file in run(files.read(names))}

    write(saved, {"backup": {**BACKUP, **login, "ssh_key": "${BACKUP_KEY}"}})
    saved.ok("secret", "set", f"BACKUP_KEY={login['ssh_key']}")
    said = saved.ok("up")
    description = saved.cluster.run(saved.cluster.store.state("shop")).release.description
    assert (login in read_logins().values(), "horse" in said, "_key" in description) == (True, False, False)
    forget_cluster(saved)
    saved.ok("-p", "shop", "secret", "rm", "--yes", "BACKUP_KEY")
    set_secrets(saved, "first", "BACKUP_PASSWORD")
    assert "'flotilla secret set BACKUP_KEY <FILE'" in saved.refused("restore", "--yes")
    saved.ok("secret", "set", f"BACKUP_KEY={login['ssh_key']}")
    saved.ok("restore", "--yes")
    assert read_logins()[name_backup_file("shop")] == login


def test_at_a_terminal_a_restore_asks_for_the_password_and_keeps_it_only_if_it_goes_on(saved, monkeypatch) -> None:
    forget_cluster(saved)
    terminal, prompts = io.StringIO("n\ny\n"), []
    monkeypatch.setattr(terminal, "isatty", lambda: True, raising=False)
    monkeypatch.setattr(sys, "stdin", terminal)
    monkeypatch.setattr(getpass, "getpass", lambda prompt: prompts.append(prompt) or "first-backup_password")
    assert ("Nothing was changed" in saved.refused("restore"), read_words(saved)) == (True, {})
    saved.ok("restore")
    assert (prompts, read_words(saved)) == (["BACKUP_PASSWORD: "] * 2, dict.fromkeys(NAMES, "first"))
    saved.ok("up")
    assert read_running_password(saved) == "first-db_password"


def test_a_key_of_ssh_is_not_asked_for_as_it_has_several_lines(shop: Shop) -> None:
    backup = {**BACKUP, "ssh_key": "${BACKUP_KEY}", "host_key": "ssh-ed25519 AAAA"}
    file = {
        "name": "shop",
        "services": {"db": SERVICES["db"]},
        "volumes": {"data": {}},
        "x-flotilla": {"backup": backup},
    }
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    assert "'flotilla secret set BACKUP_KEY <FILE'" in shop.refused("restore")


def test_what_a_new_cluster_has_generated_gives_way_and_what_was_given_stays(saved: Shop) -> None:
    forget_cluster(saved)
    set_secrets(saved, "given", "BACKUP_PASSWORD", "MAIL_PASSWORD")
    saved.ok("secret", "set", "--generate", "API_KEY")
    saved.ok("restore", "--yes")
    assert read_words(saved) == dict(zip(NAMES, ("first", "first", "given", "given"), strict=True))


def read_restored_time(shop):
    return shop.cluster.run(shop.cluster.api.volumes.read_records()).get_protection("shop").ended["restore"].plan.time


def test_a_restore_takes_the_newest_backup_of_its_own_cluster_or_the_one_that_is_named(saved: Shop) -> None:
    own = saved.cluster.backups[-1]
    volumes = tuple(replace(volume, id=f"{volume.id}-other") for volume in own.volumes)
    other = replace(own, time=time.time(), volumes=volumes, cluster="other", host="staging-1")
    saved.cluster.backups.append(other)
    assert saved.ok("backup", "ls").count("another cluster's, with staging-1") == 1
    said = saved.ok("restore", "--yes")
    assert ("is of another cluster" in said, read_restored_time(saved)) == (False, own.time)
    (advice,) = re.findall("staging-1, has a newer backup: .* (--time=.*)\\.", said)
    assert "is of another cluster" in saved.ok("restore", "--yes", advice)
    assert read_restored_time(saved) == other.time
    assert "warning: another cluster, with staging-1" in saved.ok("backup")
    assert "warning" not in saved.ok("backup")


def test_a_cluster_from_an_old_snapshot_of_etcd_takes_its_newest_backup_and_newer_secrets(saved: Shop) -> None:
    """The snapshot is from before the cluster had an id, and before a key was changed."""
    cluster, store = saved.cluster, SecretStore(saved.cluster.store.files)
    cluster.backups[:] = [replace(backup, cluster="", saved_release="") for backup in cluster.backups]
    earlier = cluster.run(store.read("shop"))[0]
    set_secrets(saved, "second", "API_KEY")
    back_up(saved)
    cluster.run(store.write("shop", earlier, cluster.run(store.read("shop"))[1]))
    cluster.run(cluster.store.etcd.txn([], [op_delete(cluster.store.keys.cluster)]))
    assert "another cluster" not in saved.ok("restore", "--yes")
    assert read_restored_time(saved) == cluster.backups[-1].time
    assert (read_words(saved)["API_KEY"], read_words(saved, previous=True)["API_KEY"]) == ("second", "first")


def test_a_backup_is_known_by_its_volumes_and_none_of_another_cluster_expires() -> None:
    kinds = [("", "lost"), ("", "id"), ("other", "its"), ("before a restore of etcd", "id"), *[("this", "id")] * 2]
    backups = [
        Backup(number, volumes=(SavedVolume("data", "m", volume),), number=number, cluster=cluster)
        for number, (cluster, volume) in enumerate(kinds)
    ]
    marked = mark_owners(BackupList(tuple(backups)), "this", [Volume("data", "m", id="id")])
    assert [backup.is_own for backup in marked.backups] == [None, True, False, True, True, True]
    assert [backup.number for backup in choose_expired(backups, 9)] == [1, 3, 4]


def test_a_restore_goes_on_once_a_lost_machine_and_its_standby_are_drained(saved: Shop) -> None:
    cluster, beside_db = saved.cluster, {"standby": "1m"}
    write(saved, {"db": beside_db, "web": beside_db})
    saved.ok("up")
    back_up(saved)
    set_secrets(saved, "second", "DB_PASSWORD")
    (copy,) = (row for row in cluster.run(cluster.api.volumes.read_records()).snapshots.values() if row.is_copy)
    lost = [machine for machine in cluster.machines if machine.id in (copy.source, copy.machine)]
    (left,) = (machine for machine in cluster.machines if machine not in lost)
    promisers = encode_record(Promisers({DB: Promiser("shop", copy.machine)}))
    cluster.run(left.etcd.txn([], [op_put(left.keys.promisers(copy.source), promisers)]))
    for machine in sorted(lost, key=lambda machine: machine.id == copy.source):
        cluster.run(machine.die())
    wait("their absence", SECONDS, lambda: len(cluster.run(cluster.api.machines())) == 1, pause=0.1)
    (advice,) = re.findall("'fleetctl (drain .*?)'", saved.refused("restore", "--yes"))
    assert (fleetctl(advice.split()), DB in left.systemd.active) == (0, False)
    said = saved.refused("restore", "--yes")  # one machine is left, and none for a new standby
    assert ("count as switched off" in said, "shop runs, but its standby copy fails" in said) == (True, True)
    assert ({DB, WEB} <= left.systemd.active.keys(), read_running_password(saved)) == (True, "first-db_password")
