# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a restore or a copy into a volume does to services, migrations and passwords; machines only pretend to copy."""

import json

from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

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
    wait("its volumes", SECONDS, lambda: all(row.volume.used for row in shop.cluster.run(statuses())), pause=0.05)


def copy_into(shop, volume):
    """Copy a folder of the machine into a volume; return the exit status, the output, and the units started."""
    before = {unit: shop.starts(unit) for unit in (DB, MIGRATE, WEB, WORKER)}
    status, said = shop("volume", "cp", "--yes", "--machine=core-a", "/opt/old:", f"{volume}:")
    return status, said, {unit for unit, count in before.items() if shop.starts(unit) != count}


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
