# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The daily snapshot of a real etcd, and the plays that fetch, compare and restore it."""

import json
import runpy
import shutil
import subprocess
import threading
from base64 import b64encode
from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest
import requests
from ansible_collections.flotilla.cluster.plugins.module_utils._etcd.snapshot import verify
from ansible_collections.flotilla.cluster.plugins.module_utils._etcd.snapshot_revision import read_revision, read_values
from support import debian
from support.commands import ANSIBLE_PLAYBOOK, ROOT, done
from support.etcd import running_etcd
from support.wait import wait
from support.warm_python import warm_python

from flotilla.common.unit.file import parse_unit
from flotilla.fleetd.agent.local import LocalUnits, make_local
from flotilla.fleetd.maintenance.reboot import LOCK
from flotilla.runtime.state_files import StateFiles
from flotilla.store.keys import Keys
from flotilla.store.model import LAUNCHED, LOADED, Assignment, encode_assignment

pytestmark = pytest.mark.etcd
HOSTS = ("one", "two")
PROGRAM = SimpleNamespace(**runpy.run_path(str(ROOT / "roles/etcd/files/daily_snapshot.py")))


@pytest.fixture
def etcd(tmp_path):
    yield from running_etcd(tmp_path / "etcd")


def send(etcd, verb, **texts):
    body = {name: b64encode(text.encode()).decode() for name, text in texts.items()}
    return int(requests.post(f"{etcd.url}/v3/kv/{verb}", json=body, timeout=30).json()["header"]["revision"])


def save(etcd, folder, keep=7):
    """Return a snapshot that has all writes so far: etcd commits them to its file a moment later."""
    folder.mkdir(parents=True, exist_ok=True)
    revision, database = send(etcd, "range", key="/"), etcd.directory / "data/member/snap/db"
    wait("the commit", 30, lambda: read_revision(str(copy_database(database, etcd.directory))) >= revision)
    return PROGRAM.keep_daily(database, folder, "flotilla", keep)


def copy_database(database, folder):
    PROGRAM.save(database, folder / "probe", 2**40)
    return folder / "probe"


def test_a_snapshot_that_is_taken_during_writes_is_of_one_moment_and_can_be_restored(etcd, tmp_path):
    for number in range(20):
        send(etcd, "put", key=f"/large/{number}", value="x" * 200_000)
    send(etcd, "deleterange", key="/large/0")
    stop = threading.Event()

    def write():
        for number in count():
            if stop.wait(0.01):
                return
            send(etcd, "put", key=f"/count/{number}", value=str(number))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait("some writes", 30, lambda: send(etcd, "range", key="/") > 40)
        path = save(etcd, tmp_path / "daily")
    finally:
        stop.set()
        writer.join()
    assert (verify(str(path)).size, path.stat().st_mode & 0o777) == (path.stat().st_size, 0o600)
    assert (tmp_path / "daily/newest").read_text() == path.name
    assert read_values(str(path), "/large/") == {f"/large/{number}": b"x" * 200_000 for number in range(1, 20)}
    counted = read_values(str(path), "/count/")
    assert sorted(map(int, counted.values())) == list(range(read_revision(str(path)) - 22))

    etcd.stop()
    shutil.rmtree(etcd.directory / "data")
    peer = f"http://127.0.0.1:{etcd.peer}"
    member = ("--name=m", f"--initial-cluster=m={peer}", f"--initial-advertise-peer-urls={peer}")
    etcdctl = str(debian.program("etcdctl", "etcd-client"))
    done(etcdctl, "snapshot", "status", str(path), timeout=60)  # it checks the B+ trees
    done(etcdctl, "snapshot", "restore", str(path), f"--data-dir={etcd.directory}/data", *member, timeout=60)
    etcd.start()
    assert send(etcd, "range", key="/") == read_revision(str(path))


def test_a_copy_during_which_etcd_commits_does_not_count(etcd, tmp_path):
    with (etcd.directory / "data/member/snap/db").open("rb") as source, (tmp_path / "copy").open("wb") as copy:

        def write_late(chunk):
            before = PROGRAM.read_meta_pages(source.fileno())
            send(etcd, "put", key="/late", value="1")
            wait("the commit", 30, lambda: PROGRAM.read_meta_pages(source.fileno()) != before)
            copy.write(chunk)

        slow = SimpleNamespace(seek=copy.seek, writelines=copy.writelines, truncate=copy.truncate, write=write_late)
        assert not PROGRAM.copy_commit(source.fileno(), slow, 2**40)


def test_the_oldest_snapshots_give_way_to_the_number_and_to_the_room(etcd, tmp_path, monkeypatch):
    folder = tmp_path / "daily"
    size = save(etcd, folder).rename(folder / "0.snapshot").stat().st_size
    for number in range(1, 5):
        shutil.copy(folder / "0.snapshot", folder / f"{number}.snapshot")
    save(etcd, folder, keep=4).rename(folder / "5.snapshot")
    assert len(list(folder.glob("*.snapshot"))) == 4
    monkeypatch.setattr(shutil, "disk_usage", lambda _folder: SimpleNamespace(free=6 * size))
    newest = save(etcd, folder)
    left = {path.name for path in folder.iterdir()}
    assert left == {newest.name, "5.snapshot", "newest"}
    monkeypatch.setattr(shutil, "disk_usage", lambda _folder: SimpleNamespace(free=size))
    with pytest.raises(ValueError, match="too much of the free room"):
        save(etcd, folder)
    assert {path.name for path in folder.iterdir()} == left


def play(playbook, folder, **variables):
    """Run a playbook for two members and machines on this computer, and return its exit status and what it says."""
    hosts = {"hosts": dict.fromkeys(HOSTS)}
    local = {"ansible_connection": "local", "ansible_python_interpreter": str(warm_python()), **variables}
    (folder / "hosts.json").write_text(json.dumps({"all": {"vars": local}, "etcd": hosts, "machines": hosts}))
    command = [*ANSIBLE_PLAYBOOK, "-i", str(folder / "hosts.json"), str(playbook)]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    return ended.returncode, " ".join((ended.stdout + ended.stderr).split())


def test_a_play_fetches_it_privately_without_a_change_or_says_why_not(etcd, tmp_path):
    path = save(etcd, tmp_path / "member/daily")
    done("git", "init", "-q", str(tmp_path), timeout=60)
    role = {"name": "flotilla.cluster.etcd", "tasks_from": "fetch_daily", "rolespec_validate": False}
    only = {"hosts": "etcd", "gather_facts": False, "any_errors_fatal": True, "tasks": [{"include_role": role}]}
    (tmp_path / "play.yml").write_text(json.dumps([only]))
    looked = {"host": {"paths": {"etcd_daily": {"text": path.name}}}}
    variables = {"etcd_backup_directory": str(tmp_path / "member"), "__flotilla_look": looked}
    copy = tmp_path / ".pki/flotilla/snapshots" / path.name

    path.rename(tmp_path / "away")
    code, said = play(tmp_path / "play.yml", tmp_path, **variables)
    assert (code, "was not fetched" in said, copy.exists()) == (2, True, False), said
    (tmp_path / "away").rename(path)
    code, said = play(tmp_path / "play.yml", tmp_path, **variables)
    assert (code, said.count("changed=0"), said.count("rescued=0")) == (0, 2, 2), said
    assert (copy.read_bytes(), copy.stat().st_mode & 0o777) == (path.read_bytes(), 0o600)
    assert "snapshot" not in done("git", "-C", str(tmp_path), "status", "-suall", ".pki", timeout=60)[0]


def assign(name, version=1, desired=LAUNCHED):
    return Assignment(f"{name}.service", tuple(parse_unit(f"[Service]\nExecStart=/bin/app {version}\n")), desired)


def test_a_restore_names_what_would_stop_or_go_back_before_it_changes_anything(etcd, tmp_path):
    for old in (assign("same"), assign("updated"), assign("removed"), assign("paused", desired=LOADED)):
        send(etcd, "put", key=Keys().assign("lost", old.name), value=encode_assignment(old))
    send(etcd, "deleterange", key=Keys().assign("lost", "removed.service"))
    snapshot = save(etcd, tmp_path / "daily")
    local = LocalUnits(tmp_path / "units", StateFiles(tmp_path / "state"))
    held = [assign("same"), assign("updated", 2), *map(assign, ("removed", "paused", "new")), assign("idle", 1, LOADED)]
    for now in held:
        local.keep(now.name, replace(make_local(now, ()), job=now.desired))
    variables = {"fleet_extra_settings": {"state_directory": str(tmp_path / "state")}}
    # without etcd_confirm, so that no fault of the comparison could restore anything here
    code, said = play(ROOT / "playbooks/etcd_restore.yml", tmp_path, etcd_restore_snapshot=str(snapshot), **variables)
    assert (code, "Restore all members" in said) == (2, False), said
    assert ", new.service, paused.service, removed.service would stop; updated.service would go back" in said
    assert "fleet_accept_registry=true" in said


def test_a_recovery_that_has_failed_at_its_end_restores_a_snapshot_only_once(etcd, tmp_path):
    """Only the playbook itself is real: what it imports notes that it has run, and the restore of volumes fails."""
    books, commands, runs = tmp_path / "playbooks", tmp_path / "bin", tmp_path / "restores"
    calls = tmp_path / "calls"
    shutil.copytree(ROOT / "playbooks", books)
    known = {
        "__flotilla_look": {"host": {"folders": {"commands": str(commands)}}},
        "__flotilla_plan": {"hosts": {host: {"etcd_access": {"patient": {"endpoints": [etcd.url]}}} for host in HOSTS}},
    }
    for name, task in (("site", {"set_fact": known}), ("etcd_restore", {"shell": f"echo >>{runs}", "run_once": True})):
        (books / f"{name}.yml").write_text(json.dumps([{"hosts": "etcd", "gather_facts": False, "tasks": [task]}]))
    (books / "tasks/await_machine.yml").write_text("[]")
    commands.mkdir()
    keys = json.dumps({"keys": [{"name": "ci", "role": "deploy", "applications": ["shop", "pr-*"]}]})
    (commands / "flotilla").write_text(f"#!/bin/sh\necho $* >>{calls}; test $1 = access && echo '{keys}'")
    (commands / "flotilla").chmod(0o755)
    snapshot = tmp_path / "snapshot"
    given = {"etcd_restore_snapshot": str(snapshot), "etcd_confirm": "flotilla"}
    for content, restores, is_new in (("first", 1, True), ("first", 1, False), ("second", 2, True)):
        snapshot.write_text(content)
        code, said = play(
            books / "disaster_recovery.yml", tmp_path, pki_secrets={"etcd-users/files": "k" * 40}, **given
        )
        advice = "flotilla access add ci --role deploy --app=shop --app=pr-* >ci.key"
        assert (code, advice in said) == (2, is_new), said
        assert runs.read_text().count("\n") == calls.read_text().count("access rm ci\n") == restores


@pytest.mark.parametrize(("holder", "held"), [("defragmentation-a", "etcd-playbook"), ("fleetd-a", "fleetd-a")])
def test_a_play_that_silences_a_member_waits_for_a_defragmentation_and_keeps_off_the_next(etcd, tmp_path, holder, held):
    def include(name):
        return {"include_role": {"name": "flotilla.cluster.etcd", "tasks_from": name, "rolespec_validate": False}}

    def expect(data):
        read = {"flotilla.cluster.etcd_kv_info": {"keys": [LOCK]}, "register": "seen"}
        return {**read, "failed_when": f"seen.data != {data!r}"}

    is_brief = held != holder
    hold = {"flotilla.cluster.etcd_kv": {"keys": [{"key": LOCK, "value": holder, "ttl": 6 if is_brief else 600}]}}
    tasks = [hold, include("take_lock"), expect({LOCK: held})]
    tasks += [include("release_lock"), expect({} if is_brief else {LOCK: holder})]
    defaults = {"group/flotilla.cluster.etcd": {"endpoints": [etcd.url]}}
    only = {"hosts": "one", "gather_facts": False, "module_defaults": defaults, "tasks": tasks}
    (tmp_path / "play.yml").write_text(json.dumps([only]))
    code, said = play(tmp_path / "play.yml", tmp_path)
    assert (code, "changed=1" in said) == (0, True), said
