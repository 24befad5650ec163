# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A machine's work on backups with real restic, in a folder. Volumes are folders, and a container is a shell."""

from __future__ import annotations

import asyncio
import io
import itertools
import json
import os
import shutil
import stat
import subprocess
import sys
import tarfile
import time
from dataclasses import replace
from pathlib import Path

import pytest
from ctl_runner import FLEET
from support import debian
from support.restic_repository import create_repository

from flotilla.common.layout import installed
from flotilla.etcd import Etcd, op_put
from flotilla.fleetd.cluster import remote_exec
from flotilla.fleetd.data.users import RefusedError
from flotilla.fleetd.protection.restore_plan import choose_backup
from flotilla.fleetd.releases.secrets import SecretStore
from flotilla.messages.data_calls import (
    CheckRepository,
    CommitBackup,
    Dump,
    ListBackups,
    ReadSecrets,
    SaveRelease,
    SaveVolumes,
)
from flotilla.messages.errors import CtlError
from flotilla.messages.machine_calls import decode_report, encode_request
from flotilla.messages.machine_requests import MachineRequest
from flotilla.messages.protection import LIVE, Backup, BackupList, OperationRequest, SavedVolume
from flotilla.messages.releases import Release
from flotilla.messages.verdict import Finding, Verdict
from flotilla.messages.volumes import Volume
from flotilla.node import backups, changed_files, dumps, frozen, restic, volume_tasks
from flotilla.plan.secrets import Secret, Secrets
from flotilla.store.files import Cipher, FileStore
from flotilla.store.keys import Keys
from flotilla.store.model import encode_record

DAY = 86400
DOCKER = """#!/bin/sh
case "$*" in exec*) shift 2; exec "$@";; *--filter=label=flotilla.unit=*) echo container;; esac"""


@pytest.fixture
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> restic.Repository:
    (programs := tmp_path / "bin").mkdir()
    (programs / "restic").symlink_to(debian.program("restic", "restic"))
    (programs / "docker").write_text(DOCKER)
    (programs / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    monkeypatch.setattr(restic, "RUNTIME", str(tmp_path))
    for name in ("CACHE", "MOUNTS"):
        monkeypatch.setattr(restic, name, str(tmp_path / name.lower()))
    monkeypatch.setattr(volume_tasks, "STATE", tmp_path / "state")
    monkeypatch.setattr(frozen, "COPIES", tmp_path / "copies")
    monkeypatch.setattr(backups, "local_machine_id", lambda: "m")
    monkeypatch.setattr(os, "nice", lambda _increment: 0)
    create_repository(tmp_path / "repository", "word")
    return restic.Repository(str(tmp_path / "repository"), {"RESTIC_PASSWORD": "word"})


def save_part(repository, folder, days_ago):
    """Return the call that makes a backup of a new part, and keeps 30 days."""
    moment, token = time.time() - days_ago * DAY, f"token{days_ago}"
    (folder / "rows").write_text(token)
    when = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(moment))
    said = repository.restic("backup", f"--time={when}", f"--tag={restic.PART}{token}", str(folder / "rows"))
    volume = SavedVolume("data", "m", "id", snapshot=said.split()[-2])
    return CommitBackup("", token, Backup(moment, volumes=(volume,)), time.time() - 30 * DAY)


def test_a_backup_whose_record_cannot_be_read_for_a_while_keeps_its_data_and_its_place(repository, tmp_path):
    repository.save_record(replace(save_part(repository, tmp_path, 5).backup, number=1))
    (old,) = repository.read().backups
    tonight, record = save_part(repository, tmp_path, 0), tmp_path / "repository/snapshots" / old.id
    shutil.rmtree(restic.CACHE)  # as on a machine that has not made the older backup
    content = record.read_bytes()
    record.chmod(0o600)
    record.write_bytes(content[:10])
    warning = backups.commit_backup(repository, tonight)
    listed = backups.list_backups(repository, ListBackups(""))
    record.write_bytes(content)
    listing = repository.read()
    assert old.volumes[0].snapshot in {one.id for one in listing.parts}
    assert [(one.number, one.time) for one in listing.backups] == [(1, old.time), (2, tonight.backup.time)]
    assert (warning.startswith("no old backup is removed"), old.id[:8] in warning) == (True, True)
    assert (len(listed.backups), listed.unreadable) == (1, (old.id[:8],))


@pytest.mark.root
@pytest.mark.parametrize("count", [1, 2], ids=["the only one", "an older one"])
def test_files_are_saved_although_an_earlier_snapshot_cannot_be_read(repository, tmp_path, count):
    write_files(volume := tmp_path / "volume", {"rows": "1"})
    first, *others = (repository.save_files({"data": volume}, "token", ()) for _ in range(count))
    (record,) = (tmp_path / "repository/snapshots").glob(f"{first}*")
    record.chmod(0o600)
    record.write_bytes(b"damaged")
    shutil.rmtree(restic.CACHE)
    saved = repository.save_files({"data": volume}, "token", ())
    parent = json.loads(repository.restic("cat", "snapshot", saved)).get("parent")
    assert ([parent[:8]] if parent else []) == others, "unchanged files are not read again"


NODE = """#!{python} -IS
import pathlib, sys
sys.path.insert(0, "{source}")
from flotilla.cli.node import entry
from flotilla.node import etcdctl
from flotilla.store.files import Cipher
etcdctl.SETTINGS, Cipher.__init__.__defaults__ = "{folder}/fleet.conf", (pathlib.Path("{folder}/key"),)
entry()
"""


def test_a_machine_saves_a_release_from_etcd_and_returns_its_secrets_encrypted(repository, tmp_path, etcd_process):
    """The program is started as fleetd does it, and by its first line has no library."""
    (node := tmp_path / "node").write_text(NODE.format(python=sys.executable, source=FLEET, folder=tmp_path))
    node.chmod(0o755)
    (tmp_path / "key").write_text("of the files")
    (tmp_path / "fleet.conf").write_text(f"etcd_servers={etcd_process.url}\netcd_key_prefix=/{tmp_path.name}/\n")
    cipher, known = Cipher(tmp_path / "key"), Secrets({"KEY": Secret("a password", "1")})

    async def store_release():
        files = FileStore(Etcd([etcd_process.url], timeout=30), Keys(f"/{tmp_path.name}/"), cipher)
        await SecretStore(files).write("shop", known, 0)
        await files.etcd.txn([], [op_put(files.keys.release("shop", 1), encode_record(Release()))])
        await files.etcd.close()

    def ask(call):
        body = encode_request(MachineRequest.of(call))
        words = remote_exec.command(remote_exec.Request("machine", "", body=json.dumps(body)))
        words = [str(node) if word == installed().node else word for word in words[1:] if not word.startswith("--")]
        variables = {**repository.environment, "RESTIC_CACHE_DIR": restic.CACHE}
        files = {"settings": json.dumps({"location": repository.location, "environment": variables})}
        given = json.dumps({"request": body, "files": files})
        done = subprocess.run(words, input=given, capture_output=True, text=True, check=False)
        assert (done.returncode, "a password" in done.stdout) == (0, False), done.stderr
        report = decode_report(json.loads(done.stdout))
        assert not report.errors
        return report.get(type(call))

    asyncio.run(store_release())
    asked = ReadSecrets("settings", "shop", ask(SaveRelease("settings", "shop", "token", 1)))
    saved = json.loads(cipher.open(asked.file_name, ask(asked).encode()).content)
    assert saved["secrets"]["KEY"]["secret"]["value"] == "a password"


def test_a_release_lasts_as_long_as_its_backup(repository, tmp_path):
    parts = []
    for days_ago in (50, 40, 0):
        parts.append(save_part(repository, tmp_path, days_ago).backup.volumes[0].snapshot)
        call = save_part(repository, tmp_path, days_ago)
        backup = replace(call.backup, saved_release=parts[-1])
        assert not backups.commit_backup(repository, replace(call, backup=backup))
    assert {part.id for part in repository.read().parts}.intersection(parts) == {*parts[1:]}


def play_listing(folder, stored):
    """Return a repository whose restic warns, lists one part, and has the files of these snapshots."""
    part = {"id": "a" * 64, "short_id": "a" * 8, "time": "2026-01-01T00:00:00Z", "tags": [f"{restic.PART}t"]}
    script = f"case $1 in snapshots) echo '{json.dumps([part])}'; echo Warning >&2;; list) echo {stored};; esac"
    (folder / "restic").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "restic").chmod(0o755)
    return restic.Repository("sftp:b:/b", {"PATH": f"{folder}:{os.environ['PATH']}"})


def test_a_warning_of_ssh_makes_no_listing_incomplete(tmp_path):
    assert play_listing(tmp_path, "a" * 64).read().unreadable == ()


def test_an_unreadable_snapshot_is_not_taken_for_a_missing_one(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "nice", lambda _increment: 0)
    monkeypatch.setattr(backups, "local_machine_id", lambda: "m")
    repository = play_listing(tmp_path, f"{'a' * 64} {'b' * 64}")
    assert backups.list_backups(repository, ListBackups("", known="sftp:b:/b")).unreadable == ("b" * 8,)
    with pytest.raises(CtlError, match=r"cannot read .* bbbbbbbb"):
        backups.commit_backup(
            repository, CommitBackup("", "t", Backup(1, volumes=(SavedVolume("v", "m", snapshot="b" * 8),)), 0)
        )
    with pytest.raises(CtlError, match=r"fails its check .* bbbbbbbb"):
        backups.check_repository(repository, CheckRepository(""))


@pytest.mark.parametrize(
    ("until", "newest", "chosen"),
    [
        (0, 20.5, 20.5),
        (99, 20.5, 20.5),
        (10, 30.5, 10.5),
        (10.5, None, 10.5),
        (0, 30.5, None),
        (15, 20.5, None),
        (0, None, None),
    ],
)
def test_a_restore_takes_no_older_backup_in_place_of_one_that_may_be_unreadable(until, newest, chosen):
    listing = BackupList((Backup(10.5), Backup(20.5)), "sftp:b:/b", unreadable=("0123abcd",))
    given = listing, OperationRequest("shop", "restore", "", until=until), "", newest and Backup(newest)
    if chosen:
        assert choose_backup(*given).plan.time == chosen
    else:
        with pytest.raises(RefusedError, match=r"may be unreadable.*0123abcd"):
            choose_backup(*given)


def write_files(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def save_with_dump(repository, volume, command):
    dump = Dump("db", command, "/data/a[1]", {"/data": (str(volume), "")})
    call = SaveVolumes("", "shop", "token", LIVE, (Volume(str(volume), "m"),), (dump,))
    return backups.save_volumes(repository, call).volumes[0]


@pytest.mark.root
def test_a_backup_has_the_dump_and_all_other_files_and_their_size(repository, tmp_path):
    volume, copy, restored = tmp_path / "volume", tmp_path / "copy", tmp_path / "restored"
    kept = {"beside": "1", "a[1]/key.pem": "2", "a[1]/attachments/db": "3" * 300_000, "a[1]/db-walrus": "4"}
    dumped = {"a[1]/db": "whole" * 40_000, "a[1]/pg/PG_VERSION": "17"}
    write_files(
        volume, {**kept, "a[1]/db": "torn" * 500_000, "a[1]/db-wal": "later" * 500_000, "a[1]/pg/base/1": "torn"}
    )
    write_files(copy, dumped)
    saved = save_with_dump(repository, volume, f"tar -C '{copy}/a[1]' -c .")
    restored.mkdir()
    repository.restore_files(saved.snapshot, {saved.name: restored})
    ((path, snapshot),) = saved.dumps.items()
    repository.restore_dump(snapshot, restored, path)
    found = {str(one.relative_to(restored)): one.read_text() for one in restored.rglob("*") if one.is_file()}
    assert (sorted(found), found == kept | dumped) == (sorted(kept | dumped), True)
    assert 500_000 < saved.size < 600_000


def test_a_dump_that_fails_is_no_archive_or_is_cut_short_makes_no_backup(repository, tmp_path):
    write_files(volume := tmp_path / "volume", {"db": "rows" * 100_000})
    for command, said in (
        ("echo rows", "no tar archive"),
        (f"tar -C {volume} -c db; echo too late >&2; exit 3", "too late"),
        (f"tar -C {volume} -c db | head -c 200000", "cut short"),
    ):
        with pytest.raises(CtlError, match=f"the dump of db has failed: .*{said}"):
            save_with_dump(repository, volume, command)
    with pytest.raises(CtlError, match="wrong password"):
        save_with_dump(replace(repository, environment={"RESTIC_PASSWORD": "other"}), volume, f"tar -C {volume} -c db")


def test_the_logs_of_every_sqlite_database_are_left_out_however_many_files_a_dump_has(tmp_path):
    write_files(tmp_path, {"small.db": "SQLite format 3\0", **{f"{number}": "x" * 100 for number in range(1000)}})
    archive, copy = (
        subprocess.run(["tar", "-C", tmp_path, "-c", "."], capture_output=True, check=True).stdout,
        io.BytesIO(),
    )
    contents = dumps.copy_archive(io.BytesIO(archive), copy.write)
    assert (copy.getvalue() == archive, contents.size) == (True, len(archive))
    assert ("small.db-wal" in contents.replaces, len(contents.replaces) < 1100) == (True, True)


def test_the_patterns_of_a_dump_do_not_grow_with_its_databases():
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w") as tar:
        for name in (f"{number}{rest}" for number in range(2000) for rest in (".db", "/MANIFEST-1")):
            (member := tarfile.TarInfo(name)).size = 16
            tar.addfile(member, io.BytesIO(b"SQLite format 3\0"))
    assert len(dumps.copy_archive(io.BytesIO(archive.getvalue()), len).replaces) <= 2200


def test_a_base_backup_of_postgresql_replaces_its_whole_folder():
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w") as tar:
        for name in ("backup_label", "base/1/PG_VERSION", "PG_VERSION"):
            tar.addfile(tarfile.TarInfo(name), io.BytesIO())
    assert dumps.copy_archive(io.BytesIO(archive.getvalue()), len).replaces == ("*",)


def restore(repository, saved, folder):
    """Restore a volume into a new folder, and return the texts of its files by their paths."""
    folder.mkdir()
    repository.restore_files(saved.snapshot, {saved.name: folder})
    for path, snapshot in saved.dumps.items():
        repository.restore_dump(snapshot, folder, path)
    return {str(one.relative_to(folder)): one.read_text() for one in folder.rglob("*") if one.is_file()}


@pytest.mark.root
def test_the_logs_of_an_unknown_database_are_restored_apart_from_its_dump(repository, tmp_path):
    volume, copy = tmp_path / "volume", tmp_path / "copy"
    dumped = {"dump.rdb": "whole", "member/snap/db": "whole", "mémber\\\n/wal/0.wal": "whole"}
    logs = dict.fromkeys(("journal/1/a", "db.log", "member/wal/1", "mémber\\\n/wal/1.wal"), "later")
    kept = dict.fromkeys(("key.pem", "a.aof", "catalog", "uploads/journal.pdf", "uploads/wal/1", "member/id"), "mine")
    write_files(volume / "a[1]", {**dict.fromkeys(dumped, "torn"), **logs, **kept})
    write_files(copy, dumped)
    os.chown(volume / "a[1]", 999, 998)
    restore(repository, save_with_dump(repository, volume, f"tar -C {copy} -c ."), tmp_path / "restored")
    folder = tmp_path / "restored/a[1]"
    found = {str(one.relative_to(folder)): one.read_text() for one in folder.rglob("*") if one.is_file()}
    assert not found.keys() & logs
    (aside,) = folder.glob("flotilla-aside-*")
    assert found == dumped | kept | {f"{aside.name}/{name}": text for name, text in logs.items()}
    assert {one.stat().st_uid for one in (aside, *aside.rglob("*")) if one.is_dir()} == {999}


@pytest.mark.root
def test_beside_a_dump_of_sqlite_no_other_file_is_taken_for_a_log(repository, tmp_path):
    files = {"a[1]/db": "SQLite format 3\0", "a[1]/journal/monday": "1", "a[1]/other.db-wal": "2"}
    write_files(volume := tmp_path / "volume", files)
    saved = save_with_dump(repository, volume, f"tar -C '{volume}/a[1]' -c db")
    assert restore(repository, saved, tmp_path / "restored") == files


@pytest.mark.root
def test_a_dump_may_have_thousands_of_databases(repository, tmp_path, monkeypatch):
    monkeypatch.setattr(dumps, "_MOST_LEFT_OUT", 10)  # restic compares each of these files with each pattern
    volume, copy = tmp_path / "volume", tmp_path / "copy"
    names = [f"a[1]/{'tenants' * 20}/{number}" for number in range(3000)]
    dumped = {f"{name}.db": "SQLite format 3\0" for name in names} | {f"{name}/MANIFEST-1": "1" for name in names[:300]}
    stale = {f"{name}.db-wal": "later" for name in names} | {f"{name}/more/2.ldb": "later" for name in names[:300]}
    write_files(volume, {**dict.fromkeys(dumped, "torn"), **stale, "a[1]/key.pem": "mine"})
    write_files(copy, dumped)
    saved = save_with_dump(repository, volume, f"tar -C '{copy}/a[1]' -c .")
    is_whole = restore(repository, saved, tmp_path / "restored") == dumped | {"a[1]/key.pem": "mine"}
    assert (is_whole, [*(tmp_path / "restored").rglob("more")], saved.size > 0) == (True, [], True)


@pytest.mark.root
def test_a_backup_that_has_only_the_dump_of_a_folder_is_restored_whole(repository, tmp_path):
    """That is what release 5.0.0 saves."""
    dumped = {"db": "whole", "db-wal": "its own", "log/1": "its own", "pg/PG_VERSION": "17", "pg/base/1": "whole"}
    write_files(volume := tmp_path / "volume", {"beside.log": "1", "data/db": "torn"})
    write_files(copy := tmp_path / "copy", dumped)
    (copy / "pg/empty").mkdir()
    (copy / "pg/link").symlink_to("empty")
    with subprocess.Popen(["tar", "-C", copy, "-c", "."], stdout=subprocess.PIPE) as tar:
        parts = {"data": repository.save_dump(tar.stdout.fileno(), "token")}
    snapshot = repository.save_files({"volume": volume}, "token", ["/volume/data/*"])
    found = restore(repository, SavedVolume("volume", "m", snapshot=snapshot, dumps=parts), tmp_path / "restored")
    assert found == {"beside.log": "1", **{f"data/{name}": text for name, text in dumped.items()}}
    assert (tmp_path / "restored/data/pg/link").is_dir()


def test_an_archive_is_whole_only_with_its_end(tmp_path):
    write_files(tmp_path, {"a": "x" * 512, "b": "\0" * 2048, "c": "x" * 70_000})
    archive = subprocess.run(["tar", "-C", tmp_path, "-c", "a", "b", "c"], capture_output=True, check=True).stdout
    end = 4096 + 70_144
    for length in (1024, 1100, 1536, 3584, 3600, 50_000, end, end + 512):
        with pytest.raises(tarfile.TarError):
            dumps.copy_archive(io.BytesIO(archive[:length]), len)
    with pytest.raises(tarfile.TarError):
        dumps.copy_archive(io.BytesIO(archive + archive[:1024]), len)
    for whole in (archive, archive[: end + 1024], archive * 2, archive + b"done\n"):
        assert dumps.copy_archive(io.BytesIO(whole), len).size == len(whole)


def save_while_writing(repository, volume, monkeypatch, write):
    """Back up a folder that has no snapshot, and call a function with the number of each reading as it ends."""
    save, numbers = repository.save_files, itertools.count(1)

    def save_and_write(*arguments):
        snapshot = save(*arguments)
        write(next(numbers))
        return snapshot

    monkeypatch.setattr(repository, "save_files", save_and_write)
    call = SaveVolumes("", "shop", "token", LIVE, (Volume(str(volume), "m"),))
    return backups.save_volumes(repository, call).volumes[0]


@pytest.mark.root
def test_a_file_that_changes_is_read_again_and_uploads_do_not_count(repository, tmp_path, monkeypatch):
    def write(number):
        write_files(volume, {"upload": "x" * number, **({"db": "later"} if number == 1 else {})})

    write_files(volume := tmp_path / "volume", {"db": "first"})
    saved = save_while_writing(repository, volume, monkeypatch, write)
    assert saved.verdict.is_proved
    assert restore(repository, saved, tmp_path / "restored") == {"db": "later", "upload": "x"}


@pytest.mark.root
def test_the_backup_of_a_file_that_never_rests_is_unknown(repository, tmp_path, monkeypatch):
    write_files(volume := tmp_path / "volume", {"a/db": "0"})
    saved = save_while_writing(repository, volume, monkeypatch, lambda n: write_files(volume, {"a/db": str(n)}))
    assert (saved.verdict.finding, saved.doubt.startswith("a/db in "), "a dump" in saved.doubt) == (
        "unknown",
        True,
        True,
    )


def test_the_files_that_a_dump_replaces_may_change(tmp_path):
    write_files(tmp_path, files := dict.fromkeys(("a[1]/pg/base/1", "a[1]/other.db"), "1"))
    since = changed_files.begin_watching([tmp_path])
    write_files(tmp_path, files)
    assert changed_files.list_changed(tmp_path, since, since, [r"a\[1\]/pg/*"]) == ["a[1]/other.db"]


def test_the_last_backup_without_a_doubt_does_not_expire():
    unknown = Verdict(Finding.UNKNOWN, "it changes")
    made = [
        Backup(number, volumes=(SavedVolume("data", "m", "id", verdict=verdict),), number=number)
        for number, verdict in enumerate((None, Verdict(Finding.PROVED), unknown, unknown, unknown))
    ]
    assert [one.number for one in backups.choose_expired(made, 10)] == [0, 2, 3]


@pytest.mark.parametrize("pooled", [["data", "space"], ["data"]])
def test_postgresql_is_found_at_its_port_and_a_snapshot_stands_for_its_tablespaces(
    repository, tmp_path, monkeypatch, pooled
):
    psql = f'#!/bin/sh\n[ "$PGHOST $PGPORT" = "{tmp_path} 5544" ] && echo /data && echo /space/one'
    write_files(tmp_path, {"bin/psql": psql, "postmaster.pid": f"1\n/data\n0\n5544\n{tmp_path}\n"})
    (tmp_path / "bin/psql").chmod(0o755)
    os.mknod(tmp_path / ".s.PGSQL.5544", stat.S_IFSOCK)
    monkeypatch.setenv("PGDATA", str(tmp_path))
    dump = Dump("db", "postgres", "", {"/data": ("data", ""), "/space": ("space", "")})
    given = repository, dump, SaveVolumes("", "shop", "token", LIVE, ()), "container", pooled
    if "space" in pooled:
        assert backups._save_dump(*given) is None
    else:
        with pytest.raises(CtlError, match=r"tablespace /space/one: .* remove dump"):
            backups._save_dump(*given)
