# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""An ``sftp:`` target with the real restic, ssh and sshd, from the file of settings that machines get."""

import os
import shutil
from dataclasses import replace

import pytest
from support import debian
from support.etcd import free_port
from support.restic_repository import create_repository
from support.ssh_server import USER, make_key, serve_sftp

from flotilla.messages.data_calls import ListBackups
from flotilla.messages.errors import CtlError
from flotilla.messages.protection import Backup
from flotilla.messages.sftp import find_destination
from flotilla.node import backups, restic, sftp
from flotilla.plan.render.files import build_backup_file, read_backup_file
from flotilla.spec.protection import BackupSettings


@pytest.fixture
def settings(tmp_path, monkeypatch):
    """Yield those of a server with the repository of shop. The user's own setup of ssh is the file ``config``."""
    (programs := tmp_path / "bin").mkdir()
    (programs / "restic").symlink_to(debian.program("restic", "restic"))
    # ssh takes the last -F
    (programs / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {tmp_path}/config "$@"\n')
    (programs / "ssh").chmod(0o755)
    own = f"IdentityFile {tmp_path}/own\nUserKnownHostsFile {tmp_path}/known\nIdentityAgent none\nBatchMode yes\n"
    (tmp_path / "config").write_text(own)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    for module in (restic, sftp):
        monkeypatch.setattr(module, "RUNTIME", str(tmp_path))
    for name in ("CACHE", "MOUNTS"):
        monkeypatch.setattr(restic, name, str(tmp_path / name.lower()))
    monkeypatch.setattr(backups, "local_machine_id", lambda: "m")
    create_repository(tmp_path / "shop", "word")
    ssh_key, host_key = make_key(tmp_path / "client")[0], make_key(tmp_path / "host")[1]
    with serve_sftp(tmp_path / "host", tmp_path / "client.pub") as port:
        target = f"sftp://{USER}@127.0.0.1:{port}/{tmp_path}"
        yield BackupSettings(target=target, password="word", ssh_key=ssh_key.strip(), host_key=host_key)


def open_repository(settings):
    return restic.Repository.from_settings(build_backup_file("shop", settings).content)


def list_times(settings):
    return [backup.time for backup in backups.list_backups(open_repository(settings), ListBackups("", True)).backups]


def explain_refusal(settings):
    with pytest.raises(CtlError) as refusal:
        list_times(settings)
    return str(refusal.value)


@pytest.mark.root
def test_a_machine_without_a_setup_of_ssh_saves_and_restores(settings, tmp_path):
    for name in ("data", "restored"):
        (tmp_path / name).mkdir()
    (tmp_path / "data/rows").write_text("all rows")
    snapshot = open_repository(settings).save_files({"data": tmp_path / "data"}, "token", ())
    open_repository(settings).save_record(Backup(10.5))
    assert list_times(settings) == [10.5]
    open_repository(settings).restore_files(snapshot, {"data": tmp_path / "restored"})
    assert (tmp_path / "restored/rows").read_text() == "all rows"
    assert read_backup_file("shop", build_backup_file("shop", settings).content) == settings


def test_only_a_given_host_key_is_trusted_whatever_root_has_set_up(settings, tmp_path):
    other = make_key(tmp_path / "other")[1]
    (tmp_path / "config").write_text("StrictHostKeyChecking no\nProxyCommand false\n")
    for host_key in (other, "", f"@revoked * {settings.host_key}"):
        said = explain_refusal(replace(settings, host_key=host_key))
        assert ("does not have the key in backup.host_key" in said, "ssh-keyscan" in said) == (True, True), said
    assert list_times(replace(settings, host_key=f"# a comment\n{other}[storage]:23 {settings.host_key}")) == []


def test_a_server_that_is_away_is_not_taken_for_a_wrong_key(settings):
    said = explain_refusal(replace(settings, target=f"sftp://{USER}@127.0.0.1:{free_port()}//backups"))
    assert ("Connection refused" in said, "_key" in said) == (True, False), said


def test_a_key_that_does_not_log_in_is_named(settings, tmp_path):
    assert "authorized_keys" in explain_refusal(replace(settings, ssh_key=make_key(tmp_path / "other")[0]))
    assert "passphrase" in explain_refusal(replace(settings, ssh_key=make_key(tmp_path / "locked", "phrase")[0]))
    assert "with its lines" in explain_refusal(replace(settings, ssh_key=settings.ssh_key.replace("\n", " ")))


def test_the_setup_of_root_goes_on_working_and_a_machine_without_it_names_the_settings(settings, tmp_path):
    plain = replace(settings, ssh_key="", host_key="")
    assert "login" not in build_backup_file("shop", plain).content, "a new version of the file would be a change"
    shutil.copy(tmp_path / "client", tmp_path / "own")
    assert "give backup.ssh_key and backup.host_key" in explain_refusal(plain), "it does not know the server"
    (tmp_path / "known").write_text(f"* {settings.host_key}")
    assert list_times(plain) == []


@pytest.mark.parametrize(
    ("location", "destination"),
    [
        ("sftp:me@storage.example:/srv/a b:c/shop", "me@storage.example"),
        ("sftp:me@domain@storage:shop", "me@domain@storage"),
        ("sftp://me@[::1]:23//srv/shop", "ssh://me@[::1]:23"),
        ("sftp://storage/shop", "ssh://storage"),
        ("sftp:me@storage -v:/shop", ""),
        ("sftp://me,you@storage/shop", ""),
    ],
)
def test_ssh_gets_the_server_of_either_form_of_address(location, destination):
    assert find_destination(location) == destination
