# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Each host: services that run and come back after a boot, keys that nobody else reads, and no port too many."""

import ipaddress
import os
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from testinfra.host import Host

SERVICES = ("etcd.service", "docker.service", "fleet.service", "flotilla-supervisor.service")
KEYS = {
    "etcd-peer.key": "etcd",
    "etcd-server.key": "etcd",
    "etcd-client.key": "root",
    # authorities below those of the controller, which renew certificates
    "etcd-client-ca-issuer.key": "root",
    "etcd-peer-ca-issuer.key": "root",
}


def test_services_run_now_and_after_a_boot(host: Host) -> None:
    names = " ".join(SERVICES)
    for question, answer in (("is-active", "active"), ("is-enabled", "enabled")):
        said = host.run(f"systemctl {question} {names}").stdout.split()
        journal = "journalctl --no-pager --lines 50 --unit " + " --unit ".join(SERVICES)
        assert said == [answer] * len(SERVICES), host.run(journal).stdout


def test_nothing_has_failed(host: Host) -> None:
    assert host.check_output("systemctl list-units --failed --plain --no-legend") == ""


@pytest.mark.parametrize(("service", "most"), [("etcd.service", 12), ("fleet.service", 25)])
def test_services_have_no_more_rights_than_they_had(host: Host, service: str, most: int) -> None:
    """In tenths, as systemd rates what a service that is taken over could do: 0 nothing, 100 everything."""
    rated = host.run(f"systemd-analyze security --no-pager --threshold={most} {service}")
    assert rated.rc == 0, rated.stdout


def test_keys_are_read_by_their_users_alone(host: Host) -> None:
    found = host.check_output("find /etc/flotilla/pki -name '*.key' -printf '%f %m %u %g\\n'").splitlines()
    assert sorted(found) == sorted(f"{name} 400 {user} {user}" for name, user in KEYS.items())


def test_authorities_keys_are_not_on_hosts(host: Host) -> None:
    assert host.check_output("find /etc /var/lib /root /tmp -xdev -name '*-ca.key' -o -xdev -name '*.csr'") == ""


def test_no_private_key_is_anywhere_else(host: Host) -> None:
    """ssh's own keys are the host's."""
    places = "/etc /root /home /opt /srv /tmp /usr/local /var/lib /var/log /var/tmp"
    found = host.run(
        f"grep --recursive --files-with-matches --binary-files=without-match 'PRIVATE KEY-' {places}"
    ).stdout
    others = [path for path in found.split() if not path.startswith(("/etc/flotilla/pki/", "/etc/ssh/ssh_host_"))]
    assert [path for path in others if not path.startswith("/var/lib/docker/")] == []


@pytest.mark.parametrize(
    ("path", "access"),
    [
        ("/var/lib/etcd", "700 etcd etcd"),
        ("/var/lib/etcd/member", "700 etcd etcd"),
        ("/etc/flotilla/pki", "755 root root"),
        ("/etc/systemd/system/etcd.service", "644 root root"),
        ("/etc/flotilla/etcdctl.env", "644 root root"),
        ("/etc/fleet/fleet.conf", "644 root root"),
        ("/etc/fleet/etcd-credentials", "600 root root"),
        ("/etc/fleet/files.key", "600 root root"),
    ],
)
def test_data_and_configuration_belong_to_those_who_use_them(host: Host, path: str, access: str) -> None:
    assert host.check_output("stat --format '%%a %%U %%G' %s", path) == access


def test_authorities_keys_are_encrypted_on_the_controller() -> None:
    keys = list(Path(os.environ["MOLECULE_EPHEMERAL_DIRECTORY"], "pki").glob("*.key"))
    assert {key.name for key in keys} == {"etcd-client-ca.key", "etcd-peer-ca.key"}
    for key in keys:
        assert key.stat().st_mode & 0o777 == 0o600
        with pytest.raises(TypeError, match="assword"):
            load_pem_private_key(key.read_bytes(), password=None)


def test_passwords_are_for_those_who_need_them(host: Host, passwords: dict[str, str], replayed: str) -> None:
    """A host has those of its own parts and the key for files; root's is on the controller; nobody tells any."""
    machine = host.file("/etc/machine-id").content_string.strip()
    own = {"fleet-engine", "fleet-api", f"fleet-machine-{machine}", "files"}
    assert len(passwords) == 7
    places = ["/etc/fleet/etcd-credentials", "/etc/fleet/files.key"]
    kept = "".join(host.file(path).content_string for path in places)
    assert {name for name, password in passwords.items() if password in kept} == own
    patterns = " ".join(f"-e {password}" for password in passwords.values())
    found = host.check_output(f"grep -rlF {patterns} /etc /root /tmp /run/flotilla /var/tmp /var/log || true")
    assert sorted(found.split()) == places
    for name, password in passwords.items():
        assert password not in replayed, name


def test_passwords_are_kept_for_their_owner_alone() -> None:
    folder = Path(os.environ["MOLECULE_EPHEMERAL_DIRECTORY"], "pki/etcd-users")
    assert folder.stat().st_mode & 0o777 == 0o700
    assert {path.stat().st_mode & 0o777 for path in folder.glob("[!.]*")} == {0o600}


def test_only_administrators_can_log_in_and_nobody_else_has_their_powers(host: Host) -> None:
    """core is the user with sudo whom prepare.yml has made, and as whom Ansible logs in."""
    shells = host.check_output("awk -F: '$7 !~ /(nologin|false|sync)$/ {print $1}' /etc/passwd")
    assert shells.split() == ["root", "core"]
    groups = [line.split(":") for line in host.check_output("getent group docker fleet").split()]
    assert {group[0]: group[-1] for group in groups} == {"docker": "", "fleet": "core"}


def test_nobody_writes_what_belongs_to_others(host: Host) -> None:
    places = "/etc /opt /run/fleet /run/flotilla /usr /var/lib/etcd /var/lib/flotilla"
    assert host.run(f"find {places} -xdev -perm /o+w ! -type l -print").stdout == ""


def test_no_port_is_open_that_nobody_asked_for(host: Host) -> None:
    """Every listener of the network is a known one; the ones on loopback are out of reach."""
    address = host.ansible.get_variables()["ansible_host"]
    wanted = {
        ("tcp", "any", 22, "sshd"),
        ("tcp", address, 2379, "etcd"),
        ("tcp", address, 2380, "etcd"),
        # renews certificates of other machines
        ("tcp", address, 2382, "systemd"),
        # streams, for machines that are present
        ("tcp", "any", 62100, "fleetd"),
        # answers nobody who has no key of a machine
        ("udp", "any", 51871, "wireguard-go"),
        # the kernel's VXLAN for published ports, which cannot be bound to the tunnel: the rule below closes it
        ("udp", "any", 61954, ""),
        # the resolver, for containers
        ("tcp", "10.67.0.1", 61953, "supervisor"),
        ("udp", "10.67.0.1", 61953, "supervisor"),
    }
    if host.check_output("docker ps --quiet --filter name=^fleet-hello$"):
        wanted.add(("tcp", "any", 8080, "docker-proxy"))
    found = set()
    for line in host.check_output("ss --no-header --listening --numeric --tcp --udp --processes").splitlines():
        protocol, _, _, _, local, _, *process = line.split()
        where, _, port = local.rpartition(":")
        where = where.strip("[]").partition("%")[0]
        if where == "*" or ipaddress.ip_address(where).is_unspecified:
            where = "any"
        elif ipaddress.ip_address(where).is_loopback:
            continue
        found.add((protocol, where, int(port), process[0].split('"')[1] if process else ""))
    assert found == wanted
    rules = [line.strip() for line in host.check_output("nft list chain inet flotilla-network input").splitlines()]
    assert rules[3].startswith('udp dport 61954 iifname "flotilla-mesh" ip saddr ')
    assert rules[4] == "udp dport 61954 drop"
