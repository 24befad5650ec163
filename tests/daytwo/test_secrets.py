# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A damaged, encrypted or lost .pki, and the rotation of secrets, on three hosts whose units must keep running.

Part of make test-etcd, as root. Each test begins and ends with a controller that has the cluster's secrets.
"""

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.lab import Lab, unchanged, words
from support.restored import restore

PASSWORD = "a password of the shop"
UNIT = (
    "[Service]\nExecStart=/bin/sleep infinity\nLoadCredential=db:{{ stored.files[0].path }}\n[X-Fleet]\nGlobal=true\n"
)
SECRETS = "cat /etc/fleet/files.key /etc/fleet/etcd-credentials"
INVOCATION = "systemctl show --property InvocationID --value shop.service"


def deploy(lab: Lab, unit: str, *more: str) -> str:
    """Start a unit that needs a stored file on all machines; return what the play said."""
    tasks = [
        {"flotilla.cluster.fleet_file": {"files": [{"name": "shop/db", "content": PASSWORD}]}, "register": "stored"},
        {"flotilla.cluster.fleet_unit": {"name": unit, "content": UNIT}},
    ]
    play = lab.folder / "deploy.yml"
    play.write_text(json.dumps([{"hosts": "machines[0]", "gather_facts": False, "tasks": tasks}]))
    return lab.play(str(play), more=more)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with restore(tmp_path_factory.mktemp("lab")) as made:
        deploy(made, "shop.service")
        yield made


@pytest.fixture
def lab(cluster: Lab) -> Iterator[Lab]:
    """The cluster. Afterwards its unit has not restarted, and a machine can still decrypt the stored file."""
    before = on_all(cluster, INVOCATION)
    yield cluster
    assert on_all(cluster, INVOCATION) == before
    cluster.on(cluster.hosts[1], "rm /run/fleet/files/shop/db@*")
    deploy(cluster, "probe.service")
    assert (
        cluster.on(cluster.hosts[1], "cat /run/fleet/files/shop/db@*; fleetctl destroy probe.service >&2") == PASSWORD
    )


def on_all(lab: Lab, script: str) -> list[str]:
    return [lab.on(host, script) for host in lab.hosts]


def files_below(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("[!.]*") if path.is_file()}


def vault(lab: Lab, verb: str) -> None:
    program = Path(sys.executable).with_name("ansible-vault")
    command = [program, verb, "--vault-password-file", lab.folder / "vault-password", *files_below(lab.folder / "pki")]
    subprocess.run(command, check=True, capture_output=True, input="")


def test_lost_passwords_are_refused_and_recovered(lab: Lab) -> None:
    on_hosts, upkeep_before = on_all(lab, SECRETS), lab.on(lab.hosts[1], "cat /etc/fleet/etcd-upkeep")
    shutil.rmtree(lab.folder / "pki/etcd-users")
    said = words(lab.play("site.yml", fails=True))
    assert "etcd-users/files is missing" in said
    assert "recover_secrets.yml" in said
    assert not (lab.folder / "pki/etcd-users").exists()
    said = lab.play("recover_secrets.yml", more=["-vvv"])
    assert not [
        secret for secret in files_below(lab.folder / "pki/etcd-users").values() if secret.decode().strip() in said
    ]
    upkeep = json.loads(lab.on(lab.hosts[1], "cat /etc/fleet/etcd-upkeep"))["password"]
    assert (upkeep in said, upkeep in upkeep_before) == (False, False)
    assert unchanged(lab.play("site.yml"))
    assert on_all(lab, SECRETS) == on_hosts


def test_a_folder_that_is_lost_as_a_whole_is_rebuilt(lab: Lab) -> None:
    shutil.rmtree(lab.folder / "pki")
    lab.play("recover_secrets.yml", recover_secrets_new_authorities=True)
    assert unchanged(lab.play("site.yml"))


def test_an_encrypted_folder_goes_through_a_killed_rotation_and_an_older_snapshot_is_restored(lab: Lab) -> None:
    lab.play("etcd_backup.yml", etcd_backup_fetch_to=str(lab.folder / "snapshots"))
    (lab.folder / "vault-password").write_text("open sesame\n")
    option = ["--vault-password-file", str(lab.folder / "vault-password")]
    stolen = set(lab.on(lab.hosts[0], SECRETS).split())
    vault(lab, "encrypt")
    try:
        lab.killed("Replace them on the controller", "rotate_secrets.yml", more=option)
        lab.play("rotate_secrets.yml", more=option)
    finally:
        vault(lab, "decrypt")  # fails for a file that is plain
    kept = stolen & set(lab.on(lab.hosts[0], SECRETS).split())
    assert [line.partition("=")[0] for line in kept] == ["machine"]
    (snapshot,) = [path for path in (lab.folder / "snapshots").iterdir() if path.stat().st_size > 1000]
    lab.play("etcd_restore.yml", etcd_restore_snapshot=str(snapshot), etcd_confirm="flotilla")
    assert unchanged(lab.play("site.yml"))


def test_a_truncated_password_of_root_is_replaced_on_members_that_have_no_intermediate_ca(lab: Lab) -> None:
    (lab.folder / "pki/etcd-users/root").write_text(lab.root_password()[:1])
    said = lab.play("site.yml", fails=True)
    assert "etcd-users/root has a password that etcd refuses" in words(said)
    assert unchanged(said)
    trusted = on_all(lab, "cat /etc/flotilla/pki/etcd-client-ca.crt; rm /etc/flotilla/pki/etcd-client-ca-issuer.key")
    lab.play("recover_secrets.yml")
    assert "root" in lab.etcdctl("user list")
    assert on_all(lab, "cat /etc/flotilla/pki/etcd-client-ca.crt") == trusted
    lab.play("site.yml")
