# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Secrets on the controller: what encrypts them, where they are refused, and what git sees of them."""

from __future__ import annotations

import os
import subprocess
from unittest import mock

import pytest
from ansible.errors import AnsibleError, AnsiblePromptNoninteractive
from ansible.parsing.vault import VaultLib, VaultSecret
from ansible_collections.flotilla.cluster.plugins.plugin_utils import _vault
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import untracked
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.plugins.plugin_utils._store import Store


def passwords_of(*labels):
    return lambda: [_vault.Password(label, f"password of {label}".encode()) for label in labels]


@pytest.fixture
def added(tmp_path):
    """What git add -A takes of tmp_path, apart from .gitignore files."""

    def git(*words):
        own = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        return subprocess.run(["git", *words], cwd=tmp_path, env=own, capture_output=True, text=True, check=True).stdout

    def add():
        git("init")
        return {
            name for name in git("ls-files", "-oz", "--exclude-standard").split("\0")[:-1] if ".gitignore" not in name
        }

    return add


def fill(store):
    for name in ("a-ca.key", "a-ca.crt", "keys.json", "fleetctl.conf", "etcd-users/root", "etcd-users/files.old"):
        store.write(store.path(name), b"text\n")
    store.create(store.path("etcd-users/fleet-api"), b"text\n")


def test_git_takes_no_plain_secret_and_no_copy_of_one(tmp_path, added):
    fill(Store(str(tmp_path / "pki")))
    (tmp_path / "pki/etcd-users/root~").write_text("text")
    assert added() == {"pki/a-ca.crt"}


@pytest.mark.parametrize("password", [{"passphrase": "open sesame"}, {"vault_passwords": passwords_of("team")}])
def test_with_a_password_secrets_are_encrypted_from_the_start_and_git_takes_them(tmp_path, added, password):
    store = Store(str(tmp_path), **password)
    fill(store)
    secrets = {"a-ca.key", "etcd-users/root", "etcd-users/files.old", "etcd-users/fleet-api"}
    assert added() == {"a-ca.crt", *secrets}
    for name in secrets:
        assert (tmp_path / name).read_bytes().startswith(b"$ANSIBLE_VAULT;")
        assert store.read(store.path(name)) == b"text\n"
    with pytest.raises(ValueError, match=r"set pki_ca_passphrase|--ask-vault-pass"):
        Store(str(tmp_path)).read(store.path("etcd-users/root"))


def test_git_follows_what_was_encrypted_or_decrypted_by_hand(tmp_path, added):
    store, root = Store(str(tmp_path)), tmp_path / "etcd-users/root"
    fill(store)
    for path in (root, root.with_name(".gitignore")):
        path.write_bytes(VaultLib().encrypt(path.read_bytes(), VaultSecret(b"any")))
    store.refresh()
    assert added() == {"a-ca.crt", "etcd-users/root"}
    assert root.with_name(".gitignore").read_text().startswith("# BEGIN")
    root.write_text("text")
    store.refresh()
    assert "etcd-users/root" not in added()


@pytest.mark.parametrize("steps", [[], ["commit -m one"], ["commit -m one", "", "add -u", "commit -m two"]])
def test_a_tracked_secret_that_was_decrypted_by_hand_is_refused_until_it_is_encrypted(tmp_path, steps):
    def git(line):
        own = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        words = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org", *line.split()]
        subprocess.run(words, cwd=tmp_path, env=own, capture_output=True, check=True)

    store, root = Store(str(tmp_path / "pki"), passphrase="open sesame"), tmp_path / "pki/etcd-users/root"
    disk = Disk(str(tmp_path), True, store)
    store.write(str(root), b"text\n")
    (key := tmp_path / "pki/a-ca.key").write_text("as git-crypt shows it")
    assert disk.find_exposed() == []
    for line in ("init", "add -A", f"add -f {key}", *steps):
        git(line) if line else root.write_text("text\n")
    root.write_text("text\n")
    (problem,) = disk.find_exposed()
    assert problem.startswith(f"git tracks {root}, and would commit the plain text")
    store.write(str(root), b"text\n")
    assert disk.find_exposed() == []
    git(f"rm -f --cached {root}")
    root.write_text("text\n")
    assert disk.find_exposed() == []


def test_a_folder_of_the_user_keeps_its_files_and_rules(tmp_path, added):
    (tmp_path / ".gitignore").write_text("*.log")
    for name in ("site.yml", "run.log"):
        (tmp_path / name).touch()
    Store().create(str(tmp_path / "boot [1].secret"), b"text")
    assert added() == {"site.yml"}


def test_git_takes_no_token_and_no_document(tmp_path, added):
    disk = Disk(str(tmp_path), True)
    disk.apply(untracked.plan_untracked(None, None, disk, token_file=".discovery/a.token").writes)
    disk.apply(untracked.plan_untracked(None, None, disk, directory="seeds", folder="www/a").writes)
    written = (".discovery/a.token", "seeds/.pki/a/a.key", "seeds/.discovery-token", "www/a/user-data.gz", "www/a.iso")
    for name in (*written, "www/index.html"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    assert added() == {"www/index.html"}


def test_of_several_vault_passwords_the_user_chooses(tmp_path, monkeypatch):
    store = Store(str(tmp_path), vault_passwords=passwords_of("test", "production"))
    path = store.path("etcd-users/root")
    assert "ANSIBLE_VAULT_ENCRYPT_IDENTITY" in store.refusal(path)
    monkeypatch.setenv("ANSIBLE_VAULT_ENCRYPT_IDENTITY", "production")
    monkeypatch.setattr("ansible.constants.DEFAULT_VAULT_ENCRYPT_IDENTITY", "production")  # which 2.19 looks up
    store.write(path, b"text")
    assert (tmp_path / "etcd-users/root").read_text().split()[0].endswith(";production")


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ({"read_only": True}, "pki_read_only is set"),
        ({"in_awx": True}, "AWX deletes its copy"),
        ({"given": {"a-ca.key": "text"}}, "come from pki_secrets"),
        ({"given": {"etcd-users/root": ""}, "read_only": False}, "come from pki_secrets"),
    ],
)
def test_no_secret_is_written_where_it_would_be_lost(tmp_path, options, why):
    store = Store(str(tmp_path / "pki"), **options)
    with pytest.raises(ValueError, match=why):
        store.create(store.path("etcd-users/root"), b"text")
    assert not list(tmp_path.iterdir())


def test_a_volume_that_stays_takes_secrets_in_awx(tmp_path):
    store = Store(str(tmp_path), in_awx=Store.is_awx({"awx_job_id": 7}), read_only=False)
    assert store.refusal(store.path("a-ca.key")) == ""


def test_variables_take_the_place_of_files_wherever_passwords_are_kept(tmp_path):
    store = Store(str(tmp_path / "pki"), str(tmp_path / "users"), given={"etcd-users/root": "given"})
    assert store.exists(str(tmp_path / "users/root"))
    assert store.read(str(tmp_path / "users/root")) == b"given\n"


def test_an_ansible_core_that_has_changed_gives_a_sentence_and_no_plain_secret(tmp_path, monkeypatch):
    monkeypatch.delattr("ansible.parsing.vault.VaultSecretsContext")
    store = Store(str(tmp_path), vault_passwords=_vault.list_passwords)
    assert "this version of ansible-core has changed" in store.refusal(store.path("etcd-users/root"))


@pytest.mark.parametrize("content", [b"", b"123", b"{{ 1 + 1 }}\n", b"[1]\r\n\n", b"\xff\x00\xc3"])
def test_any_bytes_pass_between_the_filters_and_ansible_vault(content):
    password = _vault.Password("team", b"{{ pass }} \xff")
    theirs = VaultLib([("team", VaultSecret(password.secret))])
    assert theirs.decrypt(_vault.encrypt(content, password)) == content
    assert _vault.decrypt(theirs.encrypt(content), password) == content


@pytest.mark.parametrize("damage", [b"zz", b"\xff"])
def test_a_damaged_file_is_not_taken_for_its_plain_text(damage):
    password = _vault.Password("team", b"any")
    assert _vault.decrypt(_vault.encrypt(b"text", password) + damage, password) is None


@pytest.mark.parametrize("answer", [b"typed", AnsiblePromptNoninteractive("no terminal")])
def test_a_typed_password_is_asked_for_again_before_it_encrypts_the_first_secret(tmp_path, monkeypatch, answer):
    monkeypatch.setattr(_vault.Display, "prompt_until", prompt := mock.Mock(side_effect=[b"typo", answer]))
    store = Store(str(tmp_path), vault_passwords=lambda: [_vault.Password("default", b"typed", is_typed=True)])
    with pytest.raises(AnsibleError, match="passwords differ"):
        fill(store)
    assert not list(tmp_path.iterdir())
    fill(store)
    assert (prompt.call_count, set(store.secret_files().values())) == (2, {True})


def test_a_ci_job_creates_no_secret_unless_it_is_told_to_or_runs_molecule(tmp_path, monkeypatch):
    monkeypatch.setenv("CI", "true")
    store = Store(str(tmp_path))
    with pytest.raises(ValueError, match="a CI job loses its checkout"):
        store.create(path := store.path("etcd-users/root"), b"text")
    assert store.takes_note(store.path("fleetctl.conf")), "the job's next step may be flotilla up"
    assert Store(str(tmp_path), read_only=False).refusal(path) == ""
    monkeypatch.setenv("MOLECULE_EPHEMERAL_DIRECTORY", str(tmp_path))
    assert store.refusal(path) == ""
