# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which volumes the supervisor has put into the pool."""

import os
from unittest import mock

import pytest

from flotilla.spec.container import ContainerConfig, Mount
from flotilla.spec.replica import ReplicaSpec
from flotilla.store.keys import Keys
from flotilla.supervisor import host, new_volumes
from flotilla.supervisor.inspection import Mounted

MOUNTS = (
    Mount("shop_old", "/old"),
    Mount("shop_new", "/new", flags=("z", "nocopy")),
    Mount("shop_site", "/site", subfolder="a"),
    Mount("shop_nfs", "/nfs", options=("type=nfs",)),
    Mount("/srv", "/srv"),
)
SPEC = ReplicaSpec(service="web", name="web", image="", config=ContainerConfig(volumes=MOUNTS), application="shop")


@pytest.mark.parametrize(("has_backups", "standby"), [(False, ""), (True, ""), (False, "StandbySec=60")])
async def test_only_new_plain_volumes_are_moved_and_a_failure_stops_nothing(
    tmp_path, monkeypatch, has_backups, standby
):
    (tmp_path / "shop-web@1.service").write_text(f"[X-Fleet]\nData=shop_new\n{standby}\n")
    monkeypatch.setattr(host, "ROOT", "")
    monkeypatch.setattr(host, "UNIT_FILES", str(tmp_path))
    engine, registry, etcd = mock.AsyncMock(), mock.Mock(keys=Keys("/")), mock.AsyncMock()
    engine.list_volumes.return_value, registry.etcd.return_value = {"shop_old": "shop"}, etcd
    etcd.prefix.return_value.kvs = ["a file"] if has_backups else []
    monkeypatch.setattr(host, "run_outside", run := mock.AsyncMock(side_effect=OSError("no btrfs")))
    async with new_volumes.NewVolumes(engine, registry).place(SPEC, "id", "shop-web@1.service"):
        pass
    assert etcd.prefix.call_args_list == ([] if standby else [mock.call("/file/shop/Backup", keys_only=True)])
    moved = [("shop", "id", "", "shop_new:/new:nocopy", "shop_site")] if has_backups or standby else []
    assert [one.args[3:] for one in run.call_args_list] == moved


@pytest.mark.root
def test_a_volume_gets_the_owner_that_docker_has_given_its_link(tmp_path, monkeypatch):
    monkeypatch.setattr(host, "ROOT", "")
    (folder := tmp_path / "in-pool").mkdir()
    (link := tmp_path / "_data").symlink_to(folder)
    os.lchown(link, 70, 71)
    mounts = [Mounted(str(link), "/data", "shop_data")]
    new_volumes.pass_on_owners(mounts)
    assert (folder.stat().st_uid, folder.stat().st_gid) == (70, 71)
    os.chown(folder, 5, 5)  # as the service may do
    new_volumes.pass_on_owners(mounts)
    assert folder.stat().st_uid == 5
