# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hosts of the cluster, and certificates that are and are not good enough for its etcd."""

import os
import subprocess
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID
from support.cluster_access import Files, Machine, fetch, log_in, machines_of
from support.commands import ROOT
from support.lab import SCENARIO_PASSPHRASE, read_secret
from support.wait import wait


@pytest.fixture(scope="session")
def machines() -> list[Machine]:
    """All machines."""
    return machines_of("machines")


@pytest.fixture(scope="session", autouse=True)
def hello(machines: list[Machine]) -> None:
    """Run the example unit, whose container and port the tests look for."""
    text = (ROOT / "examples/units/hello.service").read_text()
    host = machines[0].host
    host.check_output("printf %%s %s >/run/hello.service && fleetctl start /run/hello.service", text)
    # the unit is active as soon as "docker run" has started
    answers = "docker exec fleet-hello wget -q -O /dev/null http://127.0.0.1:8080/"
    wait("the container hello answers", 120, lambda: any(one.host.run(answers).rc == 0 for one in machines))


@pytest.fixture(scope="session")
def members() -> list[Machine]:
    """The members of etcd."""
    return machines_of("etcd")


@pytest.fixture(scope="session")
def client_files(members: list[Machine], tmp_path_factory: pytest.TempPathFactory) -> Files:
    """The client certificate of the first member, as fleetd and etcdctl use it there."""
    names = ["etcd-client-ca.crt", "etcd-client.crt", "etcd-client.key"]
    return Files(*fetch(members[0], names, tmp_path_factory.mktemp("client")))


@pytest.fixture(scope="session")
def passwords(machines: list[Machine]) -> dict[str, str]:
    """The passwords of etcd's users: those that the controller keeps, and each machine's own."""
    folder = Path(os.environ["MOLECULE_EPHEMERAL_DIRECTORY"], "pki/etcd-users")
    own = (machine.host.check_output("sed -n 's/^machine=//p' /etc/fleet/etcd-credentials") for machine in machines)
    kept = {path.name: read_secret(path, SCENARIO_PASSPHRASE) for path in folder.glob("[!.]*")}
    return kept | dict(login.split(":") for login in own)


@pytest.fixture(scope="session")
def root(members: list[Machine], client_files: Files, passwords: dict[str, str]) -> str:
    """The token of etcd's user root."""
    return log_in(members[0].address, 2379, client_files, "root", passwords["root"])


@pytest.fixture(scope="session")
def version(members: list[Machine]) -> str:
    """The version of etcd, from a package or a release."""
    return str(members[0].host.check_output("etcd --version | sed -n 's/^etcd Version: //p'")).strip()


@pytest.fixture(scope="session")
def replayed(passwords: dict[str, str]) -> str:
    """What site.yml says on the finished cluster when it tells all that it can tell."""
    scenario = Path(os.environ["MOLECULE_SCENARIO_DIRECTORY"])
    command = [
        "ansible-playbook",
        "--check",
        "--diff",
        "-vvv",
        f"--inventory={os.environ['MOLECULE_EPHEMERAL_DIRECTORY']}/inventory",
        "--limit=machines",
    ]
    done = subprocess.run(
        [*command, str(scenario.parents[1] / "playbooks/site.yml")],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-3000:]
    return " ".join((done.stdout + done.stderr).split())


@pytest.fixture(scope="session")
def peer_files(members: list[Machine], tmp_path_factory: pytest.TempPathFactory) -> Files:
    """The certificate that the first member shows to other members: of an authority that is not for clients."""
    names = ["etcd-peer-ca.crt", "etcd-peer.crt", "etcd-peer.key"]
    return Files(*fetch(members[0], names, tmp_path_factory.mktemp("peer")))


@pytest.fixture(scope="session")
def stranger_files(client_files: Files, tmp_path_factory: pytest.TempPathFactory) -> Files:
    """A valid certificate for the names of the real one, signed by an authority of the same name but another key."""
    folder = tmp_path_factory.mktemp("stranger")
    assert client_files.certificate is not None
    real = x509.load_pem_x509_certificate(client_files.certificate.read_bytes())
    authority_key, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
    certificate = (
        x509.CertificateBuilder()
        .subject_name(real.subject)
        .issuer_name(real.issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(real.not_valid_before_utc)
        .not_valid_after(real.not_valid_after_utc)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH]), critical=False)
        .sign(authority_key, hashes.SHA256())
    )
    certificate_path, key_path = folder / "crt", folder / "key"
    certificate_path.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    key_path.write_bytes(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    return Files(client_files.authority, certificate_path, key_path)
