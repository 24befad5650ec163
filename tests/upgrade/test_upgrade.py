# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""From earlier versions to this commit, on machines with docker and podman, under applications with data."""

import json
import re
import shutil
import sys

import pytest
from support import collection, docker_compose, restored
from support.backup_server import PASSWORD, serve_backups
from support.commands import PLAIN_ANSIBLE, ROOT, done
from support.lab import PROGRAMS, Lab
from support.on_one_host import script
from support.restic_repository import create_repository
from support.shop_with_data import IDLE, LEDGER, Shop, install_ledger, say, writing
from support.wait import wait

from flotilla.common.protocol import RELEASE

#: The commit that defines the formats of the oldest protocol that site.yml upgrades.
OLDEST = "b1937c31"
NEXT = f"{RELEASE.partition('.')[0]}.999.0"
WITH_VERSION = ("plugins/module_utils/_common/protocol.py", "src/flotilla/__init__.py")
PRODUCT = ("playbooks", "plugins", "roles", "src")
CONTAINERS = """docker ps --quiet --filter=name=^shop- --filter=name=^notes- | sort |
xargs docker inspect --format '{{.Name}} {{.State.Pid}} {{.State.StartedAt}}'"""
DAEMONS = "systemctl show --property=InvocationID --value fleet flotilla-supervisor"
WEB = script(
    "echo $WORD >/www/index.html; exec httpd -f -p 80 -h /www",
    environment={"WORD": "$WORD"},
    healthcheck={"test": ["CMD", "true"], "interval": "2s"},
    ports=["8080:80"],
    scale=3,
)
NOTES = {"db": {**IDLE, "volumes": ["data:/data"]}}


def git(*words):
    return done("git", *words, cwd=ROOT, timeout=60)[0].strip()


def list_earlier_commits():
    """Return OLDEST, and the last release if its product differs. CONTRIBUTING.md describes that commit."""
    last = git("log", "-1", "--format=%h", "-E", r"--grep=^Release [0-9.]+$")
    assert last, "this clone's history has no commit 'Release X.Y.Z': fetch all of it"
    return [OLDEST, last] if git("diff", "--name-only", OLDEST, last, "--", *PRODUCT) else [OLDEST]


def unpack(commit, folder):
    """Fill a new folder with the files of a commit, and return its command ``flotilla``."""
    folder.mkdir()
    done("sh", "-ec", 'git archive "$0" | tar -x -C "$1"', commit, str(folder), cwd=ROOT, timeout=60)
    program = folder / "src/command"
    program.write_text(f"#!{sys.executable}\nfrom flotilla.cli.flotilla.main import entry\nentry()\n")
    program.chmod(0o755)
    return program


def install(collections, source):
    """Install a collection, and return the options with which a Lab runs its playbooks."""
    shutil.copy(source / "ansible.cfg", tree := collection.install(collections, source))
    return {"tree": tree, "environment": {"ANSIBLE_COLLECTIONS_PATH": str(collections)}}


def list_backups(project):
    return json.loads(project.flotilla("backup", "ls", "--format=json"))


def back_up(project, word):
    """Make a backup in which the volume has a file with this word, and return its time."""
    project.sh("db", f"echo {word} >/data/word")
    project.flotilla("backup")
    return list_backups(project)[-1]["time"]


def find_standby(project):
    return project.volumes()[f"{project.name}_data"]["standby"]


def make_history(shop, notes, settings):
    """Deploy both, and make a backup by each method. Return project and time of each by the word that it has."""
    shop.flotilla("secret", "set", "WORD=from-before")
    shop.describe({"web": WEB, "db": LEDGER}, backup=settings, db={"standby": "10s"})
    shop.flotilla("up", "--monitor=0")
    backups = {"snapshot": (shop, back_up(shop, "snapshot"))}
    dump = {"dump": {"/data": "cp /data/word /tmp && tar -C /tmp -c word"}}
    accepted = ["--accept-loss=protection:db.dump"] if "--accept-loss" in notes.flotilla("up", "--help") else []
    methods = {"live": {"backup": settings, "db": dump}, "stop": {"backup": {**settings, "stop": True}}}
    for method, keys in methods.items():
        notes.describe(NOTES, **keys)
        notes.flotilla("up", "--monitor=0", *accepted)
        backups[method] = notes, back_up(notes, method)
    # the upgrade meets the default method, which is not the same in all versions
    notes.describe(NOTES, backup=settings)
    notes.flotilla("up", "--monitor=0")
    for project in (shop, notes):
        project.sh("db", "echo current >/data/word")
    return backups


@pytest.fixture
def lab(tmp_path):
    """As a fixture it outlasts a failure, whose hosts' logs are then kept."""
    with Lab(tmp_path, "upgrade", "up-", packages="installed", variables={"fleet_listen": "0.0.0.0:49153"}) as made:
        yield made


@pytest.mark.parametrize("commit", list_earlier_commits())
def test_site_yml_restarts_no_container_and_all_that_was_stored_opens(tmp_path, lab, commit):
    old_program = unpack(commit, tmp_path / "release")
    earlier, later = install(tmp_path / "earlier", tmp_path / "release"), install(tmp_path / "later", ROOT)
    for path in (later["tree"] / name for name in WITH_VERSION):
        path.write_text(path.read_text().replace(f'"{RELEASE}"', f'"{NEXT}"'))
    for name in ("shop", "notes"):
        create_repository(tmp_path / "repositories" / name, PASSWORD)
    with serve_backups(lab, tmp_path / "repositories") as server:
        lab.ansible_playbook = PLAIN_ANSIBLE  # the other one knows the checkout's plugins only
        lab.environment["PATH"] = f"{docker_compose.path()}:{PROGRAMS}"
        restored.choose_podman_for_the_third(lab)
        lab.play("site.yml", **earlier)
        install_ledger(lab)
        shop, notes = (Shop(lab, tmp_path / name, name) for name in ("shop", "notes"))
        shop.program = notes.program = old_program
        backups = make_history(shop, notes, server.settings)
        listed = [list_backups(shop), list_backups(notes)]
        (key,) = re.findall(r"flotilla\.ci\.\S+", shop.flotilla("access", "add", "ci", "--role=view"))
        standby = wait("a standby", 90, lambda: find_standby(shop))
        containers, daemons = lab.on_all(CONTAINERS), lab.on_all(DAEMONS)

        with writing(lab):
            lab.play("site.yml", **later)

        assert all(NEXT in text for text in lab.on_all("cat /etc/fleet/version").values())
        assert all({*text.split()}.isdisjoint(daemons[host].split()) for host, text in lab.on_all(DAEMONS).items())
        shop.program = notes.program = PROGRAMS / "flotilla"
        assert all("up to date" in project.flotilla("up") for project in (shop, notes))
        assert wait("a standby", 90, lambda: find_standby(shop)) == standby
        assert lab.on_all(CONTAINERS) == containers
        assert "shop" in lab.on(lab.hosts[0], f"FLEETCTL_ACCESS_KEY={key} flotilla ls")

        # the new supervisors follow what the old ones have started, and give it the old secret
        lab.on_all("docker ps --quiet --filter=name=shop-web | xargs docker kill")
        wait("a restart of all", 60, lambda: all(lab.on_all("docker ps --quiet --filter=name=shop-web").values()))
        assert wait("the page", 60, lambda: lab.get(8080).strip()) == "from-before"

        for before, project in zip(listed, (shop, notes), strict=True):
            now = {backup["time"]: backup for backup in list_backups(project)}
            assert all(backup.items() <= now[backup["time"]].items() for backup in before)
        assert {backup["method"] for before in listed for backup in before} == backups.keys()
        backups["new"] = notes, back_up(notes, "new")

        # the standby copy that the earlier version has begun takes a failover
        rows, home = say(lab, "all"), shop.host()
        written = lab.on(home, "date -u +%FT%T+00:00").strip()
        wait("a newer copy", 90, lambda: shop.records()["shop_data"]["last_standby_copy"] > written)
        lab.kill(home)
        wait("the failover", 120, lambda: say(lab, "all") == rows and shop.host() == standby)
        lab.revive()

        for word, (project, time) in backups.items():
            project.flotilla("restore", "--yes", "--from=backup", f"--time={time}")
            assert project.sh("db", "cat /data/word") == word
