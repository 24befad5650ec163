# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a restore or a copy into a volume does to services, migrations and passwords; machines only pretend to copy."""

import json
import time
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.fleetd.protection.changed_secrets import list_changed_secrets
from flotilla.messages.data_calls import StageVolumes
from flotilla.messages.releases import Release
from flotilla.plan.secrets import Secret, Secrets

DB, MIGRATE, WEB, WORKER = "shop-db@1.service", "shop-migrate.service", "shop-web@1.service", "shop-worker@1.service"
AFTER_MIGRATION = {"migrate": {"condition": "service_completed_successfully"}}
BACKUP = {"target": "sftp:b:/b", "password": "word", "times": "*-02-29", "stop": False}


def deploy(shop, ours=None, **changes):
    services = {
        "db": {"image": "db", "volumes": ["data:/data"]},
        "migrate": {"image": "migrate", "depends_on": ["db"]},
        "web": {"image": "web", "volumes": ["media:/media"], "user": "1000", "depends_on": AFTER_MIGRATION},
        "worker": {"image": "worker"},
    }
    services = {name: {**service, **changes.get(name, {})} for name, service in services.items()}
    file = {"name": "shop", "services": services, "volumes": {"data": None, "media": None}, "x-flotilla": ours or {}}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    shop.cluster.volumes["a"] |= {"shop_data", "shop_media"}
    shop.ok("up")
    statuses = shop.cluster.api.volumes.statuses
    wait(
        "its volumes",
        SECONDS,
        lambda: all(row.volume.used for row in shop.cluster.run(statuses()) if row.units),
        pause=0.05,
    )


def copy_into(shop, volume):
    """Copy a folder of the machine into a volume; return the exit status, the output, and the units started."""
    before = {unit: shop.starts(unit) for unit in (DB, MIGRATE, WEB, WORKER)}
    status, said = shop("volume", "cp", "--yes", "--machine=core-a", "/opt/old:", f"{volume}:")
    return status, said, {unit for unit, count in before.items() if shop.starts(unit) != count}


@pytest.mark.parametrize("ours", [{}, {"db": {"standby": "1m"}}], ids=["plain", "standby"])
def test_only_a_volumes_users_pause_for_a_copy(shop: Shop, ours) -> None:
    deploy(shop, ours)
    status, said, started = copy_into(shop, "shop_media")
    assert (status, started, "web will stop for the exchange" in said) == (0, {WEB}, True), said
    assert copy_into(shop, "shop_data")[::2] == (0, {DB, MIGRATE, WEB}), "web waits for the migration"


def test_a_migration_that_names_no_data_runs_again_for_what_it_may_reach(shop: Shop) -> None:
    deploy(shop, migrate={"depends_on": []}, worker={"volumes": ["media:/media:ro"], "depends_on": AFTER_MIGRATION})
    assert copy_into(shop, "shop_media")[::2] == (0, {WEB, WORKER})
    assert MIGRATE in copy_into(shop, "shop_data")[2]


def test_only_data_from_elsewhere_get_new_owners(shop: Shop, monkeypatch) -> None:
    deploy(shop, {"backup": BACKUP})
    answer, staged = shop.cluster._pretend, []

    def note(letter, call):
        if isinstance(call, StageVolumes):
            staged.extend((volume.is_foreign, volume.user) for volume in call.plan.volumes)
        return answer(letter, call)

    monkeypatch.setattr(shop.cluster, "_pretend", note)
    shop.ok("backup")
    copy_into(shop, "shop_media")
    shop.ok("restore", "--yes", "media")
    assert staged == [(True, "1000"), (False, "")]


def test_up_runs_a_migration_again_that_has_failed_on_new_data(shop: Shop) -> None:
    deploy(shop)
    shop.cluster.fail("migrate")
    status, said, _started = copy_into(shop, "shop_data")
    assert (status, "Replica migrate failed" in said) == (1, True)
    assert "Replica migrate failed" in shop.refused("up")
    for machine in shop.cluster.machines:
        machine.systemd.failing.clear()
    starts = shop.starts(MIGRATE)
    shop.ok("up")
    assert ("up to date" in shop.ok("up"), shop.starts(MIGRATE)) == (True, starts + 1)


def set_password(shop, monkeypatch, value):
    with monkeypatch.context() as patch:
        patch.setenv("DB_PASSWORD", value)
        shop.ok("secret", "set", "--from-env", "DB_PASSWORD")


def back_up(shop):
    """Releases have times in whole seconds."""
    time.sleep(1.1)
    shop.ok("backup")


def test_a_backup_without_secrets_names_one_that_has_changed_and_the_cure(shop: Shop, monkeypatch) -> None:
    (shop.folder / "compose.yaml").write_text("name: shop\nservices: {db: {image: db}}")
    set_password(shop, monkeypatch, "first-password")
    deploy(shop, {"backup": BACKUP}, db={"environment": {"PASSWORD": "${DB_PASSWORD}"}})
    back_up(shop)
    shop.cluster.backups[:] = [replace(backup, saved_release="", cluster="") for backup in shop.cluster.backups]
    assert "warning" not in shop.ok("restore", "--dry-run")
    set_password(shop, monkeypatch, "second-password")
    said = shop.refused("restore")
    assert ("the secret DB_PASSWORD has been set since" in said, "-password" in said) == (True, False)
    ended = shop.refused("restore", "--yes")
    assert ended.count("secret set --previous DB_PASSWORD") == 2, "in the plan, and at the end"
    assert ("now with the data of" in ended, "unknown whether services can log in" in ended) == (True, True)
    shop.ok("restore", "--yes", "media")
    shop.ok(*said.partition("run 'flotilla ")[2].partition("'")[0].split())
    assert "warning" not in shop.ok("restore", "--dry-run")


def test_a_restore_names_a_password_of_the_file_that_has_changed(shop: Shop) -> None:
    deploy(shop, {"backup": BACKUP}, db={"environment": {"PASSWORD": "first", "LEVEL": "1"}})
    back_up(shop)
    deploy(shop, {"backup": BACKUP}, db={"environment": {"PASSWORD": "second", "LEVEL": "2"}})
    said = shop.ok("restore", "--dry-run")
    assert ("the variable PASSWORD has changed" in said, "LEVEL" in said) == (True, False)
    assert "can log in to them with PASSWORD" in shop.refused("restore", "--yes")


def test_a_changed_key_or_password_of_another_service_is_only_a_warning(shop: Shop) -> None:
    def deploy_with(value):
        services = {"web": {"environment": {"API_KEY": value}}, "worker": {"environment": {"MAIL_PASSWORD": value}}}
        deploy(shop, {"backup": BACKUP}, **services)

    deploy_with("first")
    back_up(shop)
    deploy_with("second")
    said = shop.ok("restore", "--yes")
    assert ("API_KEY has changed" in said, "MAIL_PASSWORD has changed" in said) == (True, True)


def test_without_the_release_of_a_copy_the_times_of_secrets_decide() -> None:
    times = {"KEPT": 10, "ONCE": 30, "TWICE": 40, "UNUSED": 30}
    secrets = {name: Secret("", name, moment, is_generated=name == "TWICE") for name, moment in times.items()}
    known = Secrets(secrets, {"ONCE": Secret("", time=10), "TWICE": Secret("", time=30)})
    now = Release(description="{}", secrets={"shop-db": {name: name for name in ("KEPT", "ONCE", "TWICE")}})
    assert list_changed_secrets(known, now, None, 20) == {"ONCE": True, "TWICE": False}
    assert list_changed_secrets(known, Release(), None, 20) == {"TWICE": False}
