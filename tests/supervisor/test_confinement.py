# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a machine keeps from a container, whatever its spec says."""

import json
from pathlib import Path

import pytest

from flotilla.common.unit.records import FILES
from flotilla.spec.container import ContainerConfig, Mount
from flotilla.spec.replica import PlacedFile, ReplicaSpec
from flotilla.supervisor import resolve
from flotilla.supervisor.factory import read_spec
from flotilla.supervisor.inspection import OWN_LABELS


def resolve_stored(tmp_path: Path, **fields: object) -> ReplicaSpec:
    (path := tmp_path / "shop/spec").parent.mkdir(exist_ok=True)
    path.write_text(ReplicaSpec(service="shop-web", name="web", image="web", **fields).to_json())  # type: ignore[arg-type]
    return resolve.resolve_texts(read_spec(str(path)), "other@1.service", "a" * 32)


@pytest.mark.parametrize("path", [f"{FILES}/other/a", f"/{FILES}/shop/../other/a", f"{FILES}/%p/a"])
def test_no_file_of_another_application(tmp_path: Path, path: str) -> None:
    for fields in (
        {"files": [PlacedFile("/a", [path])]},
        {"config": ContainerConfig(env_file=[path])},
        {"config": ContainerConfig(volumes=[Mount(path, "/a")])},
    ):
        with pytest.raises(OSError, match="file of another application"):
            resolve_stored(tmp_path, **fields)
    resolve_stored(tmp_path, files=[PlacedFile("/a", [path, f"{FILES}/shop/a"])], file_groups=["other"])


def test_nor_by_a_secret_in_its_path(tmp_path: Path) -> None:
    (variables := tmp_path / "variables").write_text(f"FLOTILLA_ARGUMENT_1={json.dumps(f'{FILES}/other/a')}")
    config = ContainerConfig(env_file=[str(variables)], volumes=[Mount("@FLOTILLA_ARGUMENT_1@", "/a")])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(resolve.host, "locate", Path)
        with pytest.raises(OSError, match="file of another application"):
            resolve_stored(tmp_path, config=config)


def test_no_label_of_its_identity(tmp_path: Path) -> None:
    labels = {**dict.fromkeys(OWN_LABELS, "other"), "a": "b"}
    assert resolve_stored(tmp_path, config=ContainerConfig(labels=labels)).config.labels == {"a": "b"}


def test_no_path_of_the_machine_as_a_volume_without_a_name(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="volume without a name"):
        resolve_stored(tmp_path, config=ContainerConfig(volumes=[Mount("", "/a:/b")]))
