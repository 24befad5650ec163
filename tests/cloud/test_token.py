# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The discovery token that documents of members share, while their cluster is made, grows, and is there."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
from support import debian
from support.commands import ansible_playbook, done
from support.etcd import EtcdProcess, free_port, running_etcd
from support.lab import words
from support.secure_etcd import DiscoveryService, running_discovery

UNCHANGED = "changed=0 unreachable=0 failed=0"
PLAY = [{"hosts": "all", "gather_facts": False, "roles": [{"role": "flotilla.cluster.cloud_config"}]}]


@pytest.fixture(scope="module")
def backend(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    yield from running_etcd(tmp_path_factory.mktemp("backend"), "--enable-v2")


@pytest.fixture(scope="module")
def service(backend: EtcdProcess, tmp_path_factory: pytest.TempPathFactory) -> Iterator[DiscoveryService]:
    yield from running_discovery(tmp_path_factory.mktemp("discovery"), backend.url)


@pytest.fixture(scope="module", autouse=True)
def address() -> Iterator[None]:
    """The first member's address on this machine; a loopback one is refused, as other hosts cannot reach it."""
    done("ip", "address", "replace", "192.0.2.1/32", "dev", "lo", timeout=30)
    yield
    done("ip", "address", "delete", "192.0.2.1/32", "dev", "lo", timeout=30)


class Documents:
    """Members of an inventory, whose documents are rendered."""

    def __init__(self, folder: Path, url: str) -> None:
        self.folder, self.port = folder, free_port()
        self.token = folder / "out/.discovery-token"
        self.variables = {
            "cloud_config_member": True,
            "etcd_source": "distribution",
            "cloud_config_allow_secrets": True,
            "cloud_config_discovery_url": url,
            "cloud_config_directory": str(folder / "out"),
            "pki_directory": str(folder / "pki"),
            "etcd_client_port": self.port,
            "fleet_etcd_auth_directory": str(folder / "users"),
        }

    def seeds(self) -> dict[Path, str]:
        """Return the user-data of all machines by their paths."""
        return {path: path.read_text() for path in self.folder.glob("out/*/user-data")}

    def render(self, count: int, *arguments: str, **first: str) -> str:
        """Render documents of so many members, the first with these variables; what ansible-playbook said."""
        hosts = {f"core-{number}": {"ansible_host": f"192.0.2.{number}"} for number in range(1, count + 1)}
        hosts["core-1"].update(first)
        inventory = {"all": {"vars": self.variables}, "etcd": {"hosts": hosts}, "machines": {"hosts": hosts}}
        (self.folder / "inventory.json").write_text(json.dumps(inventory))
        (self.folder / "play.json").write_text(json.dumps(PLAY))
        files = [str(self.folder / name) for name in ("inventory.json", "play.json")]
        return words(ansible_playbook("-i", *files, *arguments, check=False))


def test_a_token_is_judged_while_the_cluster_is_not_there(service: DiscoveryService, tmp_path: Path) -> None:
    documents = Documents(tmp_path, service.url)
    assert "failed=0" in documents.render(1)
    assert UNCHANGED in documents.render(1)
    assert "the token is for 1 members, not for 3" in documents.render(3)
    documents.token.write_text(f"{service.url}/{'ab' * 16}\n")
    said = documents.render(1)
    assert "the token is unknown to the service" in said
    assert "set cloud_config_discovery_renew" in said


def test_no_member_gets_documents_when_another_one_fails(service: DiscoveryService, tmp_path: Path) -> None:
    documents = Documents(tmp_path, service.url)
    nowhere = f"http://127.0.0.1:{free_port()}"
    assert "No discovery token could be fetched" in documents.render(3, cloud_config_discovery_url=nowhere)
    assert "No documents were written, because core-1 failed" in documents.render(3, cloud_config_media="live")
    assert not documents.seeds()
    documents.render(3)
    seeds = documents.seeds()
    assert [documents.token.read_text().strip() in text for text in seeds.values()] == [True] * 3
    # nor do they get changed documents with the token that was to be replaced
    renew = json.dumps({"cloud_config_discovery_renew": True, "cloud_config_packages": ["jq"]})
    assert "No discovery token" in documents.render(3, "-e", renew, cloud_config_discovery_url=nowhere)
    assert documents.seeds() == seeds


def test_a_cluster_that_is_up_needs_no_token(backend: EtcdProcess, service: DiscoveryService, tmp_path: Path) -> None:
    program = debian.program("etcd", "etcd-server")
    documents = Documents(tmp_path, service.url)
    # a play has given that cluster users
    (tmp_path / "users").mkdir()
    (tmp_path / "users/root").write_text("0" * 40)
    assert "fleet lists core-1 once site.yml has run" in documents.render(1)
    pki, url = tmp_path / "out/.pki/core-1", f"https://192.0.2.1:{documents.port}"
    peer = f"http://127.0.0.1:{free_port()}"
    options = {
        "name": "core-1", "data-dir": tmp_path / "data", "listen-client-urls": url, "advertise-client-urls": url,
        "listen-peer-urls": peer, "initial-advertise-peer-urls": peer, "initial-cluster": f"core-1={peer}",
        "cert-file": pki / "etcd-server.crt", "key-file": pki / "etcd-server.key",
        "trusted-ca-file": pki / "etcd-client-ca.crt",
    }  # fmt: skip
    flags = [f"--{name}={value}" for name, value in options.items()]
    with (tmp_path / "log").open("wb") as log:
        etcd = subprocess.Popen([program, "--client-cert-auth", *flags], stdout=log, stderr=log)
    try:
        registry = f"{backend.url}/v2/keys/_etcd/registry/{documents.token.read_text().strip().rpartition('/')[2]}"
        assert requests.delete(registry, params={"recursive": "true"}, timeout=10).ok
        assert UNCHANGED in documents.render(1)
        # a member more is no business of the cluster's first token
        assert "members are added by the playbook etcd_scale.yml" in documents.render(3)
    finally:
        etcd.kill()
        etcd.wait()
