# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a deployment would take away, and the edits of every day that take nothing."""

import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from support.planning import Planned, StillCluster, plan_sources, report

from flotilla.deploy.checkout import normalize_url
from flotilla.deploy.sources import Sources
from flotilla.messages.origin import Checkout, Origin
from flotilla.messages.volumes import Volume
from flotilla.spec.request import Policy

WEB = {"name": "web", "image": "web", "announce": [80]}
DB = {"name": "db", "image": "db", "volumes": ["rows:/data"]}
AGENT = {"name": "agent", "image": "agent", "global": True, "volumes": ["old:/data"]}
UPLOADS = {**WEB, "volumes": ["deploy_data:/uploads"]}
BACKUP = {"target": "/backups", "password": "secret"}
SITE = {"service": "web", "host": "shop.example"}
ALLOW, USERS = {"allow": ["192.0.2.0/24"]}, {"basic_auth": {"ada": "$6$salt$" + "a" * 86}}
ADMIN = {**SITE, "path": "/admin", **ALLOW}


def describe(*services, listen=(), backup=None) -> Sources:
    proxies = [{"name": "front", "listen": list(listen), "acme": {"email": "a@shop.example"}}] if listen else []
    return Sources("shop", services=services, proxies=proxies, settings={"backup": backup})


def deploy(sources: Sources, before: Planned | None = None, accepted=(), reported=("old",)) -> Planned:
    cluster = StillCluster(reports=[report("one", volumes=reported), report("two")])
    if before:
        assert before.errors == []
        cluster.units = [{**unit, "machine": "one"} for unit in before.units]
        cluster.current, cluster.networks = before.plan.release, {before.name: before.network}
        cluster.volumes = [Volume(name, "one", before.name, used=True) for name in ("rows", "deploy_data")]
    return plan_sources(sources, cluster, policy=Policy(accept_losses=tuple(accepted)), dry_run=True)


def list_refused(sources: Sources, before: Planned, **more) -> list[str]:
    """Return the losses that a deployment is refused for, having seen that their names are all that it needs."""
    errors = deploy(sources, before, **more).errors
    names = [name for error in errors for name in re.findall(r"accept the loss (\S+)", error)]
    assert len(names) == len(errors), errors
    if names:
        accepted = deploy(sources, before, names, **more)
        assert (accepted.errors, [loss.name for loss in accepted.plan.losses]) == ([], names)
    return names


@pytest.mark.parametrize(
    ("before", "after", "lost"),
    [
        ([{**SITE, **ALLOW}], [SITE], ["guard:shop.example"]),
        ([{**SITE, **ALLOW, **USERS}], [{**SITE, **ALLOW}], ["guard:shop.example"]),
        ([SITE, ADMIN], [SITE], ["guard:shop.example/admin"]),
        ([{**SITE, **USERS, **ALLOW}], [{**SITE, "tls": True}], ["guard:shop.example"]),
        ([{**SITE, **ALLOW}], [{**SITE, "host": "new.example"}], ["guard:shop.example"]),
        ([{"service": "web", "address": "127.0.0.1"}], [{"service": "web"}], ["guard:80"]),
        ([{**SITE, "tls": True}], [SITE], ["certificate:shop.example"]),
        ([SITE, ADMIN], [SITE, ADMIN], []),
        ([{"service": "web", "address": "127.0.0.1", "port": 8000}], [{**SITE, "tls": True}], []),
        ([SITE, ADMIN], [{**SITE, "tls": True}, {**ADMIN, "tls": True}], []),
        ([{**SITE, **ALLOW}], [{**SITE, "allow": ["192.0.2.0/24", "198.51.100.7"]}], []),
        ([{**SITE, **ALLOW}], [{**SITE, "allow": ["0.0.0.0/0", "::/0"]}], []),
        ([{**SITE, **ALLOW, "tls": True}], [], []),
        ([SITE, {**ADMIN, "service": "other"}], [SITE], []),
    ],
)
def test_a_route_that_stays_keeps_its_guards_and_its_certificate(before, after, lost) -> None:
    services = (WEB, {**WEB, "name": "other"})
    assert list_refused(describe(*services, listen=after), deploy(describe(*services, listen=before))) == lost


@pytest.mark.parametrize(
    ("before", "after", "lost"),
    [
        (describe(DB, backup=BACKUP), describe(DB), ["protection:backup"]),
        (describe(DB, backup=BACKUP), describe(DB, backup={**BACKUP, "keep": "2d"}), ["protection:backup.keep"]),
        (describe(DB, backup=BACKUP), describe(DB, backup={**BACKUP, "keep": "forever"}), []),
        (describe({**DB, "dump": "postgres"}, backup=BACKUP), describe(DB, backup=BACKUP), ["protection:db.dump"]),
        (describe({**DB, "standby": "1m"}), describe(DB), ["protection:standby"]),
        (describe(DB, WEB), describe(WEB), ["service:db"]),
        (describe(DB, WEB), describe(DB), []),
        (describe(DB), describe({**DB, "name": "renamed"}), []),
        (describe(DB), describe({**DB, "image": "other", "command": ["x"], "environment": {"A": "b"}}, WEB), []),
        (describe(DB), describe({**DB, "volumes": []}), ["data:rows"]),
        (describe(DB), describe({**DB, "volumes": ["rows:/date"]}), ["data:rows"]),
        (describe(DB), describe({**DB, "volumes": []}, {**WEB, "volumes": ["rows:/rows:ro"]}), ["data:rows"]),
        (describe(DB, UPLOADS), describe({**DB, "volumes": ["deploy_data:/data"]}, UPLOADS), ["data:rows"]),
        (describe(AGENT), describe({**AGENT, "volumes": ["new:/data"]}), ["data:old"]),
        (describe(AGENT), describe({**AGENT, "image": "agent:2"}), []),
    ],
)
def test_data_keep_their_folder_and_their_protections(before, after, lost) -> None:
    assert list_refused(after, deploy(before)) == lost


def test_a_global_volume_may_be_renamed_if_machines_have_the_new_one_or_lack_the_old() -> None:
    first, renamed = deploy(describe(AGENT)), describe({**AGENT, "volumes": ["new:/data"]})
    assert list_refused(renamed, first, reported=("old", "new")) == list_refused(renamed, first, reported=()) == []


def test_only_the_name_or_the_kind_of_a_loss_accepts_it() -> None:
    first = deploy(describe(DB, backup=BACKUP))
    assert deploy(describe(DB), first, ["protection:standby", "data"]).errors
    assert not deploy(describe(DB), first, ["protection"]).errors


def write(folder: Path, **files: str) -> Sources:
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (folder / f"{name}.yaml").write_text(text)
    return Sources("", [f"{name}.yaml" for name in files], str(folder), is_command=True)


BASE, MORE = "services: {web: {image: web}}", "services: {worker: {image: web}, web: {ports: ['8080:80']}}"


def test_a_forgotten_file_takes_nothing_away_and_a_renamed_one_is_not_missed(tmp_path: Path) -> None:
    first = deploy(write(tmp_path / "a/shop", base=BASE, prod=MORE))
    for folder, files in (("a", {}), ("b", {}), ("a", {"dev": "services: {}"})):
        sources = write(tmp_path / folder / "shop", base=BASE, **files)
        assert list_refused(sources, first) == ["service:worker", "route:8080"]
    assert list_refused(write(tmp_path / "c/shop", base=BASE, live="services: {}"), first) == []
    old = replace(first, plan=replace(first.plan, release=replace(first.plan.release, origin=None)))
    assert list_refused(write(tmp_path / "b/shop", base=BASE), old) == []


def test_each_loss_of_a_forgotten_file_names_that_file(tmp_path: Path) -> None:
    base = "{services: {db: {image: db, ports: ['8080:80'], volumes: ['/srv/dev:/data']}}}"
    production = (
        "{services: {db: {volumes: ['rows:/data']}}, volumes: {rows: {name: rows}}, x-flotilla: {db: {standby: 1m}}}"
    )
    first = deploy(write(tmp_path / "shop", base=base, prod=production))
    forgotten = write(tmp_path / "shop", base=base)
    assert list_refused(forgotten, first) == ["data:rows", "protection:standby"]
    assert all("give prod.yaml too" in error for error in deploy(forgotten, first).errors)


def test_a_file_for_production_may_take_the_place_of_the_usual_override() -> None:
    usual, production = (Origin(("compose.yaml", name)) for name in ("compose.override.yaml", "production.yaml"))
    assert Checkout(production, unread_files=("compose.override.yaml",)).list_lacking(usual) == []
    assert Checkout(usual, unread_files=("production.yaml",)).list_lacking(production) == ["production.yaml"]


def test_the_command_misses_what_only_a_playbook_has() -> None:
    earlier, origin = Origin(("compose.yaml",), has_lists=True), Origin(("compose.yaml",))
    assert Checkout(origin, is_command=True).list_lacking(earlier) == ["the lists of a playbook"]
    assert Checkout(origin).list_lacking(earlier) == []


def test_the_command_is_refused_what_a_playbook_has_added(tmp_path: Path) -> None:
    command = write(tmp_path / "shop", base=BASE)
    proxies = [{"name": "front", "listen": [SITE]}]
    first = deploy(replace(command, is_command=False, services=[{**WEB, "name": "worker"}], proxies=proxies))
    assert list_refused(command, first) == ["service:worker", "route:shop.example"]


def test_another_project_in_a_folder_of_the_same_name_needs_a_name(tmp_path: Path) -> None:
    first = deploy(write(tmp_path / "wiki/deploy", compose="services: {wiki: {image: wiki}, db: {image: db}}"))
    blog = write(tmp_path / "blog/deploy", compose="services: {blog: {image: blog}, db: {image: db}}")
    assert list_refused(blog, first) == ["application:deploy"]
    assert deploy(blog, first, ["service"]).errors, "--remove-orphans is in many scripts"
    assert list_refused(replace(blog, name="deploy"), first) == []
    assert list_refused(write(tmp_path / "ci/deploy", compose="services: {db: {image: 'db:2'}}"), first) == []


def test_a_repository_without_a_remote_is_not_every_other_one(tmp_path: Path) -> None:
    def create(owner: str, services: str) -> Sources:
        sources = write(tmp_path / owner / "deploy", compose=f"services: {{{services}}}")
        commit = ["-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "--allow-empty", "-m", owner]
        for words in (["init"], commit):
            subprocess.run(["git", "-C", tmp_path / owner / "deploy", *words], check=True, capture_output=True)
        return sources

    first = deploy(create("ada", "wiki: {image: wiki}"))
    assert list_refused(create("bob", "blog: {image: blog}"), first) == ["application:deploy"]
    assert list_refused(create("amended", "wiki: {image: 'wiki:2'}, cache: {image: cache}"), first) == []
    assert list_refused(write(tmp_path / "ada/deploy", compose="services: {blog: {image: blog}}"), first) == []


def test_another_project_is_named_before_the_losses_that_follow_from_it(tmp_path: Path) -> None:
    wiki = "{services: {wiki: {image: wiki}, db: {image: db, volumes: ['data:/data']}}, volumes: {data: {}}}"
    first = deploy(write(tmp_path / "wiki/deploy", compose=wiki))
    blog = write(tmp_path / "blog/deploy", compose="services: {blog: {image: blog}, db: {image: db}}")
    assert list_refused(blog, first) == ["application:deploy", "data:deploy_data"]


def test_a_repository_is_known_in_any_folder_and_spelling_and_its_url_is_not_stored(tmp_path: Path) -> None:
    def check_out(folder: str, url: str, service: str) -> Sources:
        sources = write(tmp_path / folder / "deploy", compose=f"services: {{{service}: {{image: app}}}}")
        commit = ["-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "--allow-empty", "-m", folder]
        for words in (["init"], ["remote", "add", "origin", url], commit):
            subprocess.run(["git", "-C", tmp_path / folder, *words], check=True, capture_output=True)
        return sources

    first = deploy(check_out("1", "https://ci:hunter2@git.example/team/wiki.git", "web"))
    assert not re.search(f"hunter2|git.example|{tmp_path}", first.public_text)
    assert list_refused(check_out("2", "git@git.example:team/wiki", "renamed"), first) == []
    assert list_refused(check_out("3", "git@git.example:team/blog", "web"), first) == ["application:deploy"]


@pytest.mark.parametrize(
    "url",
    [
        "https://git.example/team/wiki",
        "https://ci:p@ss@Git.Example:8443/Team/wiki.git/",
        "ssh://git@git.example:2222/team/wiki.git",
        "git@git.example:team/wiki.git",
        "git.example:/team/wiki",
    ],
)
def test_all_spellings_of_a_url_are_one(url: str) -> None:
    assert normalize_url(url) == "git.example/team/wiki"


def test_a_folder_that_had_files_is_missed_and_an_empty_one_is_meant(tmp_path: Path) -> None:
    text = "services: {web: {image: web, volumes: ['./dist:/html:ro', './never:/never:ro']}}"
    built, fresh = (write(tmp_path / name / "shop", compose=text) for name in ("built", "fresh"))
    write(tmp_path / "built/shop/dist", index="hello")
    first = deploy(built)
    assert list_refused(fresh, first) == ["data:dist"]
    (tmp_path / "fresh/shop/dist").mkdir()
    assert list_refused(fresh, first) == []


def test_empty_lists_remove_an_application_with_data_as_down_does() -> None:
    before = deploy(describe(WEB, DB, AGENT, listen=[ADMIN], backup=BACKUP))
    assert list_refused(describe(), before) == []
    assert list_refused(describe(WEB, AGENT, backup=BACKUP), before) == ["service:db"]
