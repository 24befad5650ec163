# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What is planned for the ``./files`` and ``./folders`` of a project, and when they count as data."""

import json
import os
from dataclasses import replace
from typing import Any

import pytest
from support.compose_files import Files
from support.planning import Planned, StillCluster, after, list_rollback_losses, report, service_plan

from flotilla.compose import trees
from flotilla.messages.releases import ClusterState
from flotilla.messages.volumes import Volume
from flotilla.plan.release import plan_rollback, plan_scale
from flotilla.plan.validation import validate
from flotilla.spec.container import ContainerConfig, Mount
from flotilla.spec.deployment import Deployment
from flotilla.spec.project_files import FILE, FOLDER, LINK, Entry, ProjectFiles, encode_content, find_tree_error, pack
from flotilla.spec.service import Service

TOP = Entry("", FOLDER)
RECORD = Volume("shop_conf", "core-01", "shop", used=True)


@pytest.fixture(autouse=True)
def _write_project(files: Files) -> None:
    (files.folder / "conf").mkdir()
    (files.folder / "conf/rules").write_bytes(b"\xffhidden")


def plan(files: Files, volumes: dict[str, list[str]], ours: Any = None, /, **cluster: Any) -> Planned:
    services = {name: {"image": "x", "expose": [80], "volumes": some} for name, some in volumes.items()}
    return files.read(json.dumps({"services": services, "x-flotilla": ours or {}}), **cluster).planned


def list_lines(planned: Planned) -> set[str]:
    assert planned.errors == []
    return {line for unit in planned.units for line in unit["content"].splitlines()}


def test_a_writable_path_costs_nothing_until_the_cluster_or_a_machine_has_it_as_data(files: Files) -> None:
    first = plan(files, web := {"web": ["./conf:/c"]})
    assert {"StartFirst=true", "DataIfWritten=shop_conf"} <= list_lines(first)
    assert (
        first.warnings,
        "Data=shop_conf" in list_lines(first),
        encode_content(b"\xffhidden") in first.public_text,
    ) == ([], False, False)
    assert first.read_project_files("shop-web")["shop_conf/rules"][0] == b"\xffhidden"
    having = [report("core-01", volumes=("shop_conf",))]
    for later in (plan(files, web, volumes=[RECORD]), plan(files, web, reports=having)):
        assert list_lines(later) & {"Data=shop_conf", "StartFirst=true"} == {"Data=shop_conf"}
        assert later.specs == first.specs  # no container is replaced for it


def test_what_is_empty_or_backed_up_is_data_at_once(files: Files) -> None:
    (files.folder / "acme.json").touch()
    (files.folder / "db").mkdir()
    (files.folder / "db/.gitignore").write_text("*")
    volumes = {"a": ["./acme.json:/a", "./db:/d", "./missing:/m"], "b": ["./conf:/c"]}
    assert "Data=shop_conf" in list_lines(plan(files, volumes, {"backup": {"target": "/backups", "password": "word"}}))
    planned = plan(files, volumes)
    assert {f"Data=shop_{name}" for name in ("acme-json", "db", "missing")} <= list_lines(planned)
    assert planned.read_project_files("shop-a").keys() == {"shop_acme-json", "shop_db"}


def test_a_reader_of_a_folder_sees_what_another_service_writes_inside_it(files: Files) -> None:
    planned = plan(files, {"a": ["./conf:/c:ro"], "b": ["./conf/rules:/r", "./conf/new/uploads:/u"]})
    assert {(one.source, one.target, one.file, one.read_only) for one in planned.specs["shop-a"].config.volumes} == {
        ("shop_conf-rules", "/c/rules", "rules", True),
        ("shop_conf-new-uploads", "/c/new/uploads", "", True),
    }
    assert "/c/new/uploads" in planned.read_project_files("shop-a")
    assert "Data=shop_conf-rules" in list_lines(planned)
    (warning,) = planned.warnings
    assert "a, b share ./conf/rules, so they stay on one machine" in warning


def test_a_folder_beyond_the_limits_is_never_left_out_in_silence(files: Files, monkeypatch: pytest.MonkeyPatch) -> None:
    first = plan(files, web := {"web": ["./conf:/c"]})
    monkeypatch.setattr(trees, "ENTRIES_MAX", 1)
    assert "'flotilla volume cp ./conf shop_conf:'" in plan(files, web).errors[0]
    assert "edits do not arrive" in plan(files, web, volumes=[RECORD]).warnings[0]
    assert "is not copied" in plan(files, web, volumes=[RECORD], current=first.plan.release, **after(first)).errors[0]


def test_a_written_file_is_not_lost_by_ro_a_rename_or_a_checkout_without_it(files: Files) -> None:
    first = plan(files, web := {"web": ["./conf/rules:/r"]})
    cluster = {"volumes": [replace(RECORD, name="shop_conf-rules")], "current": first.plan.release, **after(first)}
    assert "leave its data in" in plan(files, {"web": ["./conf/rules:/r:ro"]}, **cluster).errors[0]
    (files.folder / "conf/rules").rename(files.folder / "other")
    assert "would become a folder" in plan(files, web, **cluster).errors[0]
    assert "leave its data in shop_conf-rules" in plan(files, {"web": ["./other:/r"]}, **cluster).errors[0]


def test_overwrite_files_names_a_writable_path(files: Files) -> None:
    (error,) = plan(files, {"web": ["./conf:/c"]}, {"web": {"overwrite_files": ["conf/", "./c"]}}).errors
    assert "overwrite_files holds ./c, which" in error


def test_what_a_copy_lacks_is_told(files: Files) -> None:
    os.mkfifo(files.folder / "conf/pipe")
    (files.folder / "conf/rules").chmod(0o4755)
    pipes, bits = plan(files, {"web": ["./conf:/c:ro"]}).warnings
    assert ("pipes" in pipes, "setuid" in bits) == (True, True)


def test_hard_links_and_acls_are_not_dropped_in_silence(files: Files, monkeypatch: pytest.MonkeyPatch) -> None:
    attributes = ["security.selinux"]
    monkeypatch.setattr(os, "listxattr", lambda _path, **_options: attributes)
    os.link(files.folder / "conf/rules", files.folder / "outside")
    web = {"web": ["./conf:/c:ro"]}
    assert plan(files, web).warnings == []
    os.link(files.folder / "conf/rules", files.folder / "conf/twin")
    attributes.append("system.posix_acl_access")
    acls, links = plan(files, web).warnings
    assert ("without ACLs" in acls, "without hard links, as of twin" in links) == (True, True)


@pytest.mark.parametrize("place", ["", "ops/"])
def test_a_mounted_project_has_no_inventory_and_no_repository_with_a_clusters_keys(files: Files, place: str) -> None:
    for name in (".git/HEAD", "lib/.git/HEAD", "lib/inventory.yml", f"{place}inventory.yml", f"{place}group_vars/all"):
        (files.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (files.folder / name).write_text("a")
    whole = plan(files, web := {"web": [".:/app:ro"]}).read_project_files("shop-web").keys()
    (files.folder / place / ".pki/flotilla").mkdir(parents=True)
    (files.folder / place / ".pki/flotilla/etcd-client-ca.crt").touch()
    secret = (".git", ".git/HEAD", *(place + name for name in ("inventory.yml", "group_vars", "group_vars/all")))
    assert plan(files, web).read_project_files("shop-web").keys() ^ whole == {f"/app/{name}" for name in secret}
    named = plan(files, {"web": [".:/app", "./.git:/repository:ro"]}).read_project_files("shop-web")
    assert {name for name in named if name.endswith("HEAD") and "/lib/" not in name} == {"/repository/HEAD"}


def test_a_missing_repository_is_told_and_can_be_mounted_in_its_place(files: Files) -> None:
    for name in (".git/HEAD", ".git/config", ".pki/flotilla/etcd-client-ca.crt"):
        (files.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (files.folder / name).write_text("a")
    for mount in (".:/app", ".:/app:ro"):
        (warning,) = plan(files, {"web": [mount]}).warnings
        assert ("without .git, " in warning, "by its own name" in warning) == (True, True)
    # an engine cannot make a mount point in a read-only copy
    for name, points in ((".git", {"/app/.git"}), (".git/HEAD", {"/app/.git", "/app/.git/HEAD"})):
        planned = plan(files, {"web": [".:/app:ro", f"./{name}:/version:ro"]})
        found = {path: one[0] for path, one in planned.read_project_files("shop-web").items() if "/app/.git" in path}
        assert (found.keys(), any(found.values()), planned.errors, planned.warnings) == (points, False, [], [])
    tree = trees.read_tree(str(files.folder), [str(files.folder / ".git/HEAD")])
    assert [one.kind for one in tree.entries if one.path.startswith(".git")] == [FOLDER, FILE]


def test_an_edit_of_a_large_folder_changes_few_pieces() -> None:
    entries = [Entry(f"{number}.jpg", content=encode_content(b"%05d" % number * 10_000)) for number in range(200)]
    before = {*pack([TOP, *entries])}
    assert (
        len({*pack([TOP, Entry("0.jpg", content=encode_content(b"short")), *entries[1:]])} - before)
        <= 4
        < len(before) / 4
    )


@pytest.mark.parametrize(
    "entries",
    [
        [Entry("..")],
        [Entry("/a")],
        [Entry("a", content="?")],
        [Entry("a", LINK, content=encode_content(b"c")), Entry("a/b")],
        [Entry("a")] * 2,
        [Entry("\ud800")],
        [Entry("a", LINK, content=encode_content(b"\0"))],
        [Entry("a" + "/a" * depth, FOLDER) for depth in range(101)],
        [Entry("a", mode=0o4755)],
    ],
)
def test_a_tree_that_no_folder_could_be_is_refused(entries: list[Entry]) -> None:
    assert find_tree_error([TOP, *entries])


def test_a_folder_that_is_too_deep_is_refused(files: Files) -> None:
    (files.folder / "conf" / ("a/" * 101)).mkdir(parents=True)
    assert "more than 100 levels" in plan(files, {"web": ["./conf:/c:ro"]}).errors[0]


def make_written_state(current: Planned) -> ClusterState:
    """Return the cluster after a deployment, and a container's write to ./conf."""
    return StillCluster(current.units, current=current.plan.release, volumes=[RECORD]).state("shop")


def test_a_rollback_does_not_leave_written_files_behind(files: Files) -> None:
    read_only, writable = (plan(files, {"web": [mount]}) for mount in ("./conf:/c:ro", "./conf:/c"))
    state = make_written_state(writable)
    assert plan_rollback(writable.plan.release, state).errors == ()
    assert list_rollback_losses(writable.plan.release, state) == []
    assert "leave its data in shop_conf" in "".join(list_rollback_losses(read_only.plan.release, state))


def test_scale_adds_replicas_that_share_written_files(files: Files) -> None:
    state = make_written_state(plan(files, {"web": ["./conf:/c"]}))
    deployment = Deployment.from_json(state.release.description)
    assert deployment
    scaled = plan_scale({"shop-web": 2}, deployment, state)
    assert scaled.errors == ()
    assert all(("X-Flotilla", "SharedIfWritten", "true") in unit.options for unit in scaled.release.units)


@pytest.mark.parametrize("volume", ["blog_conf", "shop_old_conf"])
def test_files_are_delivered_only_into_a_volume_of_their_application(volume: str) -> None:
    config = ContainerConfig(volumes=(Mount(volume, "/c", read_only=True),))
    web = Service(name="web", image="x", compose_config=config, project_files=[ProjectFiles("./conf", "t", volume)])
    assert "is not named after" in "".join(validate(Deployment("shop", [web], trees={"t": [TOP]}), 0))


def test_replicas_with_a_writable_path_run_together(files: Files) -> None:
    text = "services: {web: {image: x, scale: 2, volumes: ['./conf:/c']}}"
    planned = files.read(text).planned
    assert {"Affinity=shop-web@.service", "SharedIfWritten=true"} <= list_lines(planned)
    assert [one.detail for one in planned.plan.mounts] == [
        "./conf:/c  kept once it is written to, shared by its replicas, which run on one machine (:ro spreads them)"
    ]
    apart = files.read(text, "services: {web: {deploy: {placement: {max_replicas_per_node: 1}}}}").planned
    assert "SharedIfWritten=true" not in list_lines(apart)


def test_another_checkout_of_the_same_files_is_no_change(files: Files) -> None:
    def read_files(folder_mode: int, file_mode: int, **cluster: Any) -> Planned:
        for path, mode in (("", folder_mode), ("conf", folder_mode), ("conf/rules", file_mode)):
            (files.folder / path).chmod(mode)
        return plan(files, {"db": ["./conf:/c:ro"]}, **cluster)

    first = read_files(0o755, 0o644)
    assert read_files(0o775, 0o664, current=first.plan.release).files == first.files
    for modes in ((0o755, 0o664), (0o755, 0o755), (0o755, 0o600)):
        assert read_files(*modes, current=first.plan.release).files != first.files, "somebody has set this mode"


@pytest.mark.parametrize(("uid", "mode", "seen"), [(1001, 0o644, 1000), (472, 0o644, 472), (1001, 0o600, 1001)])
def test_only_the_owner_of_the_checkout_stands_for_that_of_the_first(uid: int, mode: int, seen: int) -> None:
    checkouts = trees.Checkouts(Entry("", FOLDER, 0o755, 1001, 1001), Entry("", FOLDER, 0o755, 1000, 1000))
    assert checkouts.translate(Entry("a", mode=mode, uid=uid, gid=uid)) == Entry("a", mode=mode, uid=seen, gid=seen)


def test_a_volume_that_is_no_data_yet_has_its_owner(files: Files) -> None:
    first = plan(files, web := {"web": ["./conf:/c"]})
    (error,) = service_plan([{"name": "other", "image": "x", "volumes": ["shop_conf:/c"]}], first.units, "blog").errors
    assert "shop_conf, which belongs to the application shop" in error
    assert plan(files, web, **after(first)).errors == []
