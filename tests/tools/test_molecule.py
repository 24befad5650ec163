# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What Molecule scenarios get from the collection, without starting a machine. tests/project runs it all."""

import json
import os
import re
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._localhosts import image, plan
from ansible_collections.flotilla.cluster.plugins.plugin_utils._localhosts.plan import HostsError
from ansible_collections.flotilla.cluster.plugins.plugin_utils._localhosts.system import Progress
from ansible_collections.flotilla.cluster.plugins.plugin_utils._molecule import containers, machines, scenario, steps
from ansible_collections.flotilla.cluster.plugins.plugin_utils._molecule.scenario import Scenario
from support.commands import ROOT

SHOP = Scenario(Path("/a/shop"), Path("/tmp/molecule.x.default"), "default")
WRITTEN = {"one": {"ansible_host": "10.79.1.11", "pki_directory": "/tmp/pki", "pki_secrets": {}}}


def inventory(config: dict[str, Any]) -> dict[str, Any]:
    wanted = scenario.platforms(config)
    return dict(scenario.inventory(SHOP, wanted, {platform.name: {} for platform in wanted}, {})["all"])


def test_without_platforms_there_are_three_machines_with_their_own_secrets() -> None:
    made = inventory({"platforms": []})
    names = ["core-01", "core-02", "core-03"]
    assert {group: list(members["hosts"]) for group, members in made["children"].items()} == {
        "etcd": names,
        "machines": names,
    }
    assert {host["pki_directory"] for host in made["hosts"].values()} == {"/tmp/molecule.x.default/pki"}


def test_groups_that_platforms_name_are_left_to_molecule() -> None:
    assert inventory({"platforms": [{"name": "a", "groups": ["etcd"]}, {"name": "b"}]})["children"] == {}


def test_hosts_get_the_names_of_their_platforms() -> None:
    empty = plan.Cluster("c", "core-", plan.choose_subnet("c", []))
    grown = plan.grow(plan.grow(empty, 1, ["x"], "12", ["db"]), 2, ["y"], "34", ["db", "web"])
    assert [(host.name, host.layers) for host in grown.hosts] == [("db", ("x",)), ("web", ("y",))]


def test_projects_and_scenarios_have_clusters_of_their_own() -> None:
    others = [Scenario(Path("/b/shop"), SHOP.ephemeral, "default"), Scenario(SHOP.project, Path("/tmp/y"), "default")]
    assert len({plan.tag(plan.check_cluster_name(one.cluster)) for one in (SHOP, *others)}) == 3


@pytest.mark.parametrize(
    ("platforms", "message"),
    [
        ([{"name": "../etc"}], "host name '../etc' is not usable"),
        ([{"name": "a"}, {"name": "a"}], "listed twice"),
        ([{"name": "a", "packages": "all"}], "choose one of installed, cached, cloud"),
        ([{"name": "a", "started": "no"}], "write true or false"),
    ],
)
def test_a_platform_that_cannot_be_a_local_host(platforms: list[dict[str, Any]], message: str) -> None:
    with pytest.raises(HostsError, match=re.escape(message)):
        scenario.check_local(scenario.platforms({"platforms": platforms}))


@pytest.mark.parametrize(
    ("overridden", "hosts", "message"),
    [
        ({}, ["one", "production-1"], "hosts that it did not create: production-1"),
        ({"ansible_host": "192.0.2.11"}, ["one"], "ansible_host of one"),
        ({"pki_directory": "/a/shop/.pki"}, ["one"], "pki_directory of one"),
        ({"pki_secrets": {"etcd-users/root": "canary"}}, ["one"], "pki_secrets of one"),
    ],
)
def test_an_inventory_that_leads_to_a_real_cluster(overridden: dict[str, Any], hosts: list[str], message: str) -> None:
    scenario.check_inventory(WRITTEN, WRITTEN, ["one"])
    with pytest.raises(HostsError, match=message) as refused:
        scenario.check_inventory(WRITTEN, {"one": {**WRITTEN["one"], **overridden}}, hosts)
    assert "canary" not in str(refused.value)


@pytest.mark.parametrize("variables", [{"ansible_host": "192.0.2.11"}, {"ansible_connection": "podman"}])
def test_only_test_machines_can_be_killed(variables: dict[str, str]) -> None:
    with pytest.raises(HostsError, match="db is not a test machine"):
        machines.machine_of("db", variables)


def test_destroy_leaves_the_state_of_a_project_with_the_same_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    theirs, ours = (Scenario(Path(parent, "shop"), tmp_path, "default") for parent in ("/a", "/b"))
    theirs.inventory.mkdir()
    theirs.inventory_file.write_text(json.dumps(scenario.inventory(theirs, [], {}, {})))
    with pytest.raises(HostsError, match="/a/shop is using: set MOLECULE_EPHEMERAL_DIRECTORY"):
        steps.destroy(ours, Progress())
    assert theirs.inventory_file.exists()


def test_errors_of_a_newcomer_name_the_fix(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    (tmp_path / "os-release").write_text('ID=ubuntu\nVERSION_CODENAME="noble"\n')
    for attempt, fix in (
        (lambda: steps.create(SHOP, Progress()), "run the command as root"),
        (lambda: steps.create(Scenario(SHOP.project, tmp_path, "podman"), Progress()), "prepare.yml as prepare"),
        (lambda: steps.prepare(Scenario(SHOP.project, tmp_path, "default"), Progress()), "check the path"),
        (lambda: Scenario.of({}), "run it with 'molecule test'"),
        (lambda: image.debian_codename(tmp_path / "os-release"), "runs ubuntu: use .* docker or podman driver"),
    ):
        with pytest.raises(HostsError, match=fix):
            attempt()


def test_all_that_a_container_lacks_is_named() -> None:
    assert containers.problems(True, "10.88.0.2", "systemd", "ext2/ext3") == []
    said = " ".join(containers.problems(False, "", "bash", "overlayfs"))
    assert all(fix in said for fix in ("privileged: true", "bridge network", "command:", "volumes:"))


def test_the_documented_scenario_is_that_of_the_example_and_has_two_files_and_25_lines() -> None:
    tests = ROOT / "examples/project/molecule/default"
    files = [path.read_text() for path in tests.rglob("*.*") if path.suffix != ".pyc"]
    assert len(files) == 2
    assert sum(len(text.splitlines()) for text in files) <= 25
    assert all(text.removeprefix("---\n") in (ROOT / "docs/molecule.md").read_text() for text in files)
