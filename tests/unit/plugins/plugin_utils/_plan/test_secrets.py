# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A secret that a host has is never replaced by an invented one, whatever has become of the controller's files.

The hosts here are folders with the files of a real plan, and are read as host_info reads a host. So a new secret that
the preflight does not compare fails these tests.
"""

from __future__ import annotations

import dataclasses
import json
import re
import shutil
from pathlib import Path

import pytest
from ansible.parsing.vault import VaultLib, VaultSecret, VaultSecretsContext
from ansible_collections.flotilla.cluster.plugins.action.pki_authority import Authorities
from ansible_collections.flotilla.cluster.plugins.module_utils._host import credentials
from ansible_collections.flotilla.cluster.plugins.plugin_utils import _variables
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import (
    host_keys,
    revocation,
    rotation,
    secret_encryption,
    secret_recovery,
    secret_rotation,
)
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Write
from ansible_collections.flotilla.cluster.plugins.plugin_utils._store import Store
from ansible_collections.flotilla.cluster.plugins.plugin_utils._vault import list_passwords
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import WarmDisk, host

NAMES = ("core-01", "core-02", "core-03")
# The first host is a member of etcd and no machine.
GROUPS = {"all": NAMES, "etcd": NAMES, "machines": NAMES[1:]}
AUTHORITIES = ["etcd-peer-ca", "etcd-client-ca"]
HOSTS = {}


def make_authorities(folder: Path, passphrase: str = "") -> None:
    params = {"directory": str(folder), "passphrase": passphrase, "cluster": "flotilla", "authority_days": 10950}
    for name in AUTHORITIES:
        Authorities(params, Store(str(folder), passphrase=passphrase)).make(name)
    (folder / "keys.json").write_text(json.dumps({name: [f"key of {name}"] for name in [*NAMES, "gone"]}))


class World:
    """A controller's folder, and three hosts on which site.yml has run."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.pki = folder, folder / "pki"
        self.store = Store(str(self.pki))
        self.root_password = None
        make_authorities(self.pki)
        self.site()
        (self.pki / "keys.json").unlink()  # the members have the list now
        self.root_password = (self.pki / "etcd-users/root").read_text()

    def disk(self) -> Disk:
        return WarmDisk(str(self.folder), True, store=self.store)

    def cluster(self, playing=NAMES, reveal=False, **variables) -> Cluster:
        hosts = {}
        for number, name in enumerate(NAMES, 1):
            if name not in HOSTS:
                HOSTS[name] = host(number, pki_directory="pki")  # reading variables takes most of the time
            found = credentials.read_credentials("/etc/flotilla/pki", reveal=reveal, root=str(self.folder / name))
            if self.root_password:
                right = self.disk().text("pki/etcd-users/root") == self.root_password
                found["root_login"] = credentials.ACCEPTED if right else credentials.REFUSED
            facts = {**HOSTS[name].facts, "credentials": found} if name in playing else {}
            hosts[name] = dataclasses.replace(HOSTS[name], facts=facts, values={**HOSTS[name].values, **variables})
        return Cluster(hosts, GROUPS, playing)

    def problems(self, **options) -> str:
        return "\n".join(plans.plan_cluster(self.cluster(**options), self.disk(), _variables.ROLES[:5]).problems)

    def site(self) -> None:
        disk = self.disk()
        plan = plans.plan_cluster(self.cluster(), disk, _variables.ROLES[:5])
        assert plan.problems == []
        disk.commit()
        for name, own in plan.hosts.items():
            files = {file["path"]: file.get("content", "") for one in own.services for file in one.get("files", ())}
            files |= {f"/etc/flotilla/pki/{ca}.crt": text for ca, text in own.pki.options["authorities"].items()}
            for path, text in files.items():
                (self.folder / name / path[1:]).parent.mkdir(parents=True, exist_ok=True)
                (self.folder / name / path[1:]).write_text(text)

    def decide(self, decision, **given):
        hosts, disk = self.cluster(reveal=decision is secret_recovery.plan_secret_recovery), self.disk()
        plan = decision(hosts.hosts[NAMES[0]], hosts, disk, **given)
        if not plan.problems:
            disk.apply(plan.writes)
        return plan

    def recover(self, confirmed=False):
        return self.decide(secret_recovery.plan_secret_recovery, names=AUTHORITIES, time="NOW", confirmed=confirmed)

    def files(self) -> list[Path]:
        return [path for path in sorted(self.pki.rglob("*")) if path.is_file() and path.name != ".gitignore"]

    def secrets(self) -> list[dict[str, list[str]]]:
        return [credentials.read_secrets(str(self.folder / name)) for name in NAMES]


@pytest.fixture
def world(tmp_path):
    return World(tmp_path)


def damage(path: Path, kind: str, other: Path) -> None:
    text = path.read_text()
    path.unlink()
    if kind != "missing":
        path.write_text({"empty": "", "truncated": text[: len(text) // 2], "foreign": other.read_text()}[kind])


@pytest.mark.parametrize("kind", ["missing", "empty", "truncated", "foreign"])
def test_no_damaged_file_of_the_controller_passes_the_preflight(world, tmp_path, kind):
    other = World(tmp_path / "other")
    paths = world.files()
    assert len(paths) == 8
    for path in paths:
        text = path.read_text()
        damage(path, kind, other.pki / path.relative_to(world.pki))
        said = world.problems()
        assert f"- {path.relative_to(tmp_path)} " in said
        assert said.count("recover_secrets.yml") == 1
        path.write_text(text)
    assert world.problems() == ""


def test_secrets_are_invented_only_where_the_preflight_guards_them():
    """netboot has its own check, in netboot_files.py; those of fleet.py are the files above."""
    root = Path(_variables.FOLDER).resolve().parent
    sources = [*root.glob("plugins/**/*.py"), *root.glob("roles/*/[dtv]*/*"), *root.glob("playbooks/**/*.yml")]
    invents = re.compile(r"\.password\(|\.new_secret\(\)|lookup\([^)]*password'|random_string")
    found = {path.name for path in sources if path.is_file() and invents.search(path.read_text())}
    assert found == {"controller.py", "fleet.py", "netboot.py", "secret_rotation.py"}


@pytest.mark.parametrize("text", [None, "cut off"])
def test_a_play_on_a_new_machine_alone_does_not_guess_the_key_of_the_others(world, text):
    shutil.rmtree(world.folder / "core-03")
    assert world.problems(playing=["core-03"]) == ""
    (world.pki / "etcd-users/files").unlink()
    if text:
        (world.pki / "etcd-users/files").write_text(text)
    assert "this play does not inspect core-02, which may have it" in world.problems(playing=["core-03"])


def test_passwords_in_etcd_follow_the_controller_only_when_all_machines_were_compared(world):
    def updated(playing):
        users = plans.plan_cluster(world.cluster(playing), world.disk(), _variables.ROLES).users.option["users"]
        return {user["name"] for user in users if user["update_password"] == "always"}

    assert {"fleet-api", "fleet-engine"} < updated(NAMES)
    assert updated(["core-03"]) == {f"fleet-machine-{3:032x}"}


def test_a_report_names_what_is_lost_and_is_not_refused(world):
    (world.pki / "etcd-users/files").write_text("")
    options = dataclasses.replace(plans.etcd.DEFAULT, report=True)
    assert (
        "files is empty"
        in plans.plan_cluster(world.cluster(), world.disk(), _variables.ROLES, options=options).warnings[0]
    )


def test_other_cas_are_taken_when_the_user_asks_for_it(world, tmp_path):
    for path in world.pki.glob("*-ca.*"):
        path.unlink()
    assert "etcd-client-ca.crt is missing" in world.problems()
    assert world.problems(pki_replace_authorities=True) == ""


def test_only_a_rotation_that_replaces_the_cas_does_without_their_keys(world):
    def problems(**variables):
        hosts = world.cluster()
        return rotation.plan_rotation(hosts.hosts["core-01"], hosts, world.disk(), "", "now", variables).problems

    (world.pki / "etcd-peer-ca.key").unlink()
    assert "etcd-peer-ca.key is missing" in problems()[0]
    assert problems(rotate_certs_authorities=True) == []
    (world.pki / "etcd-peer-ca.crt").unlink()
    assert "etcd-peer-ca.crt is missing" in problems(rotate_certs_authorities=True)[0]


def test_a_wrong_passphrase_is_no_lost_key(world):
    for path in world.pki.glob("*-ca.*"):
        path.unlink()
    make_authorities(world.pki, "right")
    assert world.problems(pki_ca_passphrase="right", pki_replace_authorities=True) == ""
    said = world.problems(pki_ca_passphrase="wrong", pki_replace_authorities=True)
    assert "pki_ca_passphrase does not decrypt" in said
    assert "recover_secrets.yml" not in said


# --- machines come and go ---


def renewal(world, **options):
    """What the first member is to know of the hosts' keys."""
    plan = plans.plan_cluster(world.cluster(**options), world.disk(), _variables.ROLES[:5]).hosts["core-01"]
    files = {file["path"]: file["content"] for file in plan.pki.services[0]["files"]}
    return json.loads(files[credentials.RENEWAL_SETTINGS])


def test_a_new_machine_needs_no_new_file_and_has_a_password_of_its_own(world):
    before = {path: path.read_text() for path in world.files()}
    shutil.rmtree(world.folder / "core-03")
    world.store = dataclasses.replace(world.store, read_only=True)
    world.site()
    assert {path: path.read_text() for path in world.files()} == before
    two, three = (world.secrets()[number - 1][f"fleet-machine-{number:032x}"] for number in (2, 3))
    assert two != three


def test_a_machine_keeps_its_password_when_roots_is_rotated(world):
    before = world.secrets()
    world.root_password = world.decide(secret_rotation.plan_secret_rotation, step="root").root_password + "\n"
    world.site()
    assert world.secrets() == before
    (world.pki / "etcd-users/root.old").unlink()
    assert "neither root nor root.old gives the password on core-02" in world.problems()
    world.recover()
    world.site()
    assert world.secrets() == before


def test_members_revoke_without_the_controllers_note(world):
    assert renewal(world)["revoked"] == ["key of gone"]
    (world.folder / "core-01/etc/flotilla/host-keys.json").unlink()
    assert renewal(world)["revoked"] == ["key of gone"]


def test_a_key_that_a_host_shows_is_learned_unless_it_is_anothers(world):
    shown = world.pki / "etcd-peer-ca.crt"  # any certificate will do
    (key,) = host_keys.fingerprints([shown.read_text()])
    shutil.copy(shown, world.folder / "core-03/etc/flotilla/pki/etcd-client.crt")
    assert key in renewal(world)["known"]
    (world.pki / "keys.json").write_text(json.dumps({"stolen": [key]}))
    assert key in renewal(world)["revoked"]


def test_members_without_their_list_need_the_note_or_a_recovery(world):
    for name in NAMES:
        (world.folder / name / "etc/flotilla/host-keys.json").unlink()
    assert "keys.json is missing" in world.problems()
    world.recover()
    assert (world.problems(), renewal(world)["revoked"]) == ("", ["key of gone"])


def test_rotations_do_not_begin_where_their_secrets_would_be_lost(world):
    world.store = dataclasses.replace(world.store, in_awx=True)
    assert "AWX deletes its copy" in world.decide(secret_rotation.plan_secret_rotation, step="prepare").problems[0]
    hosts = world.cluster()
    certificates, authorities = (
        rotation.plan_rotation(
            hosts.hosts["core-01"], hosts, world.disk(), "", "now", {"rotate_certs_authorities": replaces}
        )
        for replaces in (False, True)
    )
    assert (certificates.problems, certificates.note) == ([], "")
    assert "etcd-peer-ca.key" in authorities.problems[0]


# --- recovery ---


@pytest.mark.parametrize("kind", ["missing", "empty", "truncated"])
def test_all_that_hosts_have_is_recovered(world, kind):
    kept = [path for path in world.files() if path.suffix != ".key" and path.name != "root"]
    before = {path: path.read_text() for path in kept}
    for path in kept:
        damage(path, kind, world.pki / "etcd-users/root")
    plan = world.recover()
    assert (plan.problems, plan.new_root, plan.new_authorities) == ([], False, False)
    assert {path: path.read_text() for path in before} == before
    assert (world.pki / "etcd-users/files.replaced-NOW").exists() == (kind == "truncated")
    assert world.problems() == ""
    assert world.recover().writes == []


def test_of_machines_that_disagree_no_key_is_lost(world):
    (key,) = world.secrets()[1]["files"]
    (world.folder / "core-03/etc/fleet/files.key").write_text("another\n")
    assert "files differs from the secret on core-03" in world.problems()
    world.recover()
    world.site()
    assert [one["files"] for one in world.secrets()[1:]] == [[key, "another"]] * 2


def test_a_key_from_a_backup_goes_on_decrypting_when_all_machines_have_another(world):
    (key,) = world.secrets()[1]["files"]
    (world.pki / "etcd-users/files").write_text("b" * 40)
    world.recover()
    world.site()
    assert world.secrets()[1]["files"] == [key, "b" * 40]
    (world.pki / "etcd-users/files.old").unlink()
    assert "files.old lacks earlier keys that are on core-02, core-03" in world.problems()


def test_new_cas_need_the_consent_of_the_user(world):
    shutil.rmtree(world.pki)
    assert "recover_secrets_new_authorities=true" in world.recover().problems[0]
    assert not world.pki.exists()
    plan = world.recover(confirmed=True)
    assert (plan.problems, plan.new_root, plan.new_authorities) == ([], True, True)


def test_the_folder_of_another_cluster_is_left_alone(world, tmp_path):
    shutil.rmtree(world.pki)
    shutil.copytree(World(tmp_path / "other").pki, world.pki)
    assert "has the CAs of another cluster" in world.recover(confirmed=True).problems[0]


# --- rotation ---


def test_every_machine_can_decrypt_at_every_step_of_a_rotation(world):
    before = world.secrets()[1]
    (old,) = before["files"]
    world.decide(secret_rotation.plan_secret_rotation, step="prepare")
    world.site()
    first, new = world.secrets()[1]["files"]
    assert first == old != new
    world.decide(secret_rotation.plan_secret_rotation, step="switch")
    world.site()
    after = world.secrets()
    assert after[1]["files"] == [new, old]
    assert after[0]["fleet-api"] == after[1]["fleet-api"] != before["fleet-api"]
    assert after[1]["fleet-engine"] != before["fleet-engine"]


@pytest.mark.parametrize("done", range(7))
def test_a_rotation_that_is_killed_between_two_writes_is_finished_with_a_fresh_key(world, done):
    world.decide(secret_rotation.plan_secret_rotation, step="prepare")
    world.site()
    seen, hosts = world.secrets()[1]["files"], world.cluster()
    writes = secret_rotation.plan_secret_rotation(hosts.hosts["core-01"], hosts, world.disk(), "switch").writes
    assert len(writes) == 7
    world.disk().apply(writes[:done])
    for step in ("prepare", "switch"):
        world.decide(secret_rotation.plan_secret_rotation, step=step)
        world.site()
    current, *others = world.secrets()[1]["files"]
    assert current not in seen
    assert set(others) == set(seen)


def test_a_revocation_lists_each_secret_once_and_no_value(world):
    hosts = world.cluster(docker_registries=[{"name": "images.example", "password": "hunter2"}, {"name": "open"}])
    exposed = revocation.plan_revocation(
        hosts.hosts["core-01"], hosts, world.disk(), ["shop/db@01", "shop/db@02"]
    ).exposed
    assert exposed[:-1] == ["the file shop/db", "the password for the registry images.example (docker_registries)"]


# --- ansible-vault ---


def test_a_plain_folder_is_encrypted_later(world):
    assert "no password to encrypt with" in world.decide(secret_encryption.plan_secret_encryption).problems[0]
    before = world.secrets()
    world.store = dataclasses.replace(world.store, passphrase="open sesame")
    hosts = world.cluster(pki_ca_passphrase="open sesame")
    world.disk().apply(secret_encryption.plan_secret_encryption(hosts.hosts["core-01"], hosts, world.disk()).writes)
    assert list(world.store.secret_files().values()) == [True] * 6
    assert world.problems(pki_ca_passphrase="open sesame") == ""
    assert world.secrets() == before


def test_an_encrypted_folder_is_read_and_stays_encrypted(world, monkeypatch):
    passwords = [("other", VaultSecret(b"not this one")), ("team", VaultSecret(b"open sesame"))]
    before = world.secrets()
    for path in world.files():
        path.write_bytes(VaultLib().encrypt(path.read_bytes(), passwords[1][1], "team"))
    world.store = Store(str(world.pki), vault_passwords=list_passwords)
    monkeypatch.setattr(VaultSecretsContext, "_current", VaultSecretsContext(passwords[:1]))
    with pytest.raises(ValueError, match=r"is encrypted with ansible-vault, and no vault password .* --ask-vault-pass"):
        world.problems()
    VaultSecretsContext.current().secrets = passwords
    world.site()
    assert world.secrets() == before
    disk = world.disk()
    disk.apply([Write("pki/etcd-users/files", "replaced"), Write("pki/etcd-users/files.next", "new")])
    disk.password("pki/etcd-users", "fleet-machine-new")
    disk.commit()
    assert {path.read_text().split()[0] for path in world.pki.glob("etcd-users/[!.]*")} == {
        "$ANSIBLE_VAULT;1.2;AES256;team"
    }
