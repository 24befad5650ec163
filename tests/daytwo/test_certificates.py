# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""New certificates and new authorities under 50 writes a second, and everything removed again.

Part of make test-etcd, as root: three hosts with etcd, docker and fleet, as site.yml makes them.
"""

import http.client
import json
import re
import socket
import ssl
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._pki import certificates as pki
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from daytwo.etcd import under_load
from support.lab import Lab, unchanged, words
from support.restored import HOSTS, restore
from support.shared import shared

YEAR = timedelta(days=365)
UNIT = """[Unit]
Description=Waits

[Service]
ExecStart=/bin/sleep infinity

[X-Fleet]
Global=true
"""
INVOCATIONS = "systemctl show --property InvocationID --value etcd.service docker.service wait.service"
# what a member would have signed 345 days ago
AGE = """
PYTHONPATH=/usr/lib/flotilla/pki/current python3 - <<'END'
import datetime, json
from module_utils._pki import renewal

settings = renewal.Settings(**json.load(open("/etc/flotilla/renewal.json")))
then = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(days=345)
for name in settings.certificates:
    path = f"/etc/flotilla/pki/{name}.crt"
    renewal.write(path, renewal.issue(settings, open(path, "rb").read(), then))
END
"""


def shown_serials(lab: Lab, port: int) -> list[int]:
    found = []
    for address in lab.addresses:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with socket.create_connection((address, port), 10) as plain, context.wrap_socket(plain) as secure:
            shown = secure.getpeercert(binary_form=True)
        found.append(x509.load_der_x509_certificate(shown or b"").serial_number)
    return found


def answer(lab: Lab, files: tuple[str, str, str]) -> str:
    """What the first member says about its health to the holder of a certificate, "" when it is refused."""
    context = ssl.create_default_context(cafile=files[0])
    context.load_cert_chain(files[1], files[2])
    client = http.client.HTTPSConnection(lab.addresses[0], 2379, timeout=10, context=context)
    try:
        client.request("GET", "/health")
        with client.getresponse() as answer:
            return answer.read().decode()[:16]
    except OSError:
        return ""
    finally:
        client.close()


def invocations(lab: Lab) -> list[str]:
    return [lab.on(host, INVOCATIONS) for host in HOSTS]


def trusted(lab: Lab, name: str) -> list[int]:
    return [int(lab.on(host, f"grep -c BEGIN /etc/flotilla/pki/{name}.crt")) for host in HOSTS]


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with restore(folder) as made:
        made.on(
            HOSTS[0],
            f"cat >/root/wait.service <<'END'\n{UNIT}END\nfleetctl start --block-attempts 60 /root/wait.service",
        )
        yield made


def test_new_certificates_come_once_and_restart_nothing(lab: Lab) -> None:
    units, clients, peers = invocations(lab), shown_serials(lab, 2379), shown_serials(lab, 2380)
    before = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
    with under_load(lab, "new certificates"):
        lab.play("rotate_certs.yml", rotate_certs_before=before)
    assert not set(shown_serials(lab, 2379)) & set(clients)
    assert not set(shown_serials(lab, 2380)) & set(peers)
    assert invocations(lab) == units
    assert not (lab.folder / "pki/.rotation").exists()
    assert unchanged(lab.play("rotate_certs.yml", rotate_certs_before=before))


def test_certificates_that_end_soon_are_told(lab: Lab) -> None:
    for host in HOSTS:
        lab.on(host, AGE)
    said = words(lab.play("etcd_check.yml", fails=True))
    for host in HOSTS:
        for name in ("etcd-peer", "etcd-server", "etcd-client"):
            assert f"{host}: the certificate /etc/flotilla/pki/{name}.crt expires on" in said
    assert "the limit is 21: run site.yml" in said
    # role pki renews what has fewer than 30 days left
    assert not unchanged(lab.play("site.yml"))
    lab.play("etcd_check.yml")


def test_a_rotation_needs_a_healthy_cluster(lab: Lab) -> None:
    serials = shown_serials(lab, 2379)
    lab.on(HOSTS[2], "systemctl stop etcd")
    try:
        said = lab.play("rotate_certs.yml", fails=True, etcd_ready_timeout=5)
        assert "the etcd cluster is not healthy" in words(said)
    finally:
        lab.on(HOSTS[2], "systemctl start etcd")
    assert shown_serials(lab, 2379) == serials


def test_new_authorities_come_in_three_passes(lab: Lab) -> None:
    old = [str(Path(path).rename(f"{path}.old")) for path in lab.files()]
    units = invocations(lab)
    # like every client, the writer has to learn the new CA before members show its certificates
    with under_load(lab, "new authorities, up to the last pass", lab.folder / "pki/etcd-client-ca.crt"):
        lab.play("rotate_certs.yml", rotate_certs_authorities=True, rotate_certs_keep_old=True)
    assert trusted(lab, "etcd-peer-ca") == trusted(lab, "etcd-client-ca") == [2, 2, 2]
    with under_load(lab, "the old authorities dropped"):
        lab.play("rotate_certs.yml", rotate_certs_authorities=True)
    assert trusted(lab, "etcd-peer-ca") == trusted(lab, "etcd-client-ca") == [1, 1, 1]
    # fleet's units went on running while members restarted
    assert [shown.split()[1:] for shown in invocations(lab)] == [shown.split()[1:] for shown in units]
    # a certificate of the old authority opens no door any more
    answers = {name: answer(lab, files) for name, files in (("old", (lab.files()[0], *old[1:])), ("new", lab.files()))}
    assert answers == {"old": "", "new": '{"health":"true"'}


def test_authorities_are_renewed_in_the_last_third_of_their_lives(lab: Lab) -> None:
    """Their keys and names stay, so that one pass is enough, in which each member restarts once, the leader last."""
    files, units = lab.files(), invocations(lab)
    old = [str(Path(path).rename(f"{path}.old")) for path in files]
    for name in ("peer", "client"):
        age(lab.folder / f"pki/etcd-{name}-ca.crt")
    members = json.loads(lab.etcdctl("endpoint status --cluster --write-out=json"))
    (leader,) = (one["Endpoint"] for one in members if one["Status"]["leader"] == one["Status"]["header"]["member_id"])
    with under_load(lab, "renewed authorities"):
        said = lab.play("site.yml")
    restarted = re.findall(r"roll_member \| Restart] \**\nchanged: \[(\S+)]", said)
    assert sorted(restarted) == lab.hosts
    assert f"https://{lab.address(restarted[-1])}:2379" == leader
    assert [shown.split()[1:] for shown in invocations(lab)] == [shown.split()[1:] for shown in units]
    for host in HOSTS:
        for name in ("etcd-peer-ca", "etcd-client-ca", "etcd-peer-ca-issuer", "etcd-client-ca-issuer"):
            file = f"/etc/flotilla/pki/{name}.crt"
            lab.on(host, f"openssl x509 -noout -checkend {29 * YEAR.total_seconds():.0f} -in {file}")
    # whoever has only the old one goes on
    assert answer(lab, (old[0], old[1], old[2])) == '{"health":"true"'
    assert unchanged(lab.play("site.yml"))


def age(path: Path) -> None:
    """Let an authority on the controller have been made 21 years ago."""
    key = serialization.load_pem_private_key(path.with_suffix(".key").read_bytes(), None)
    old, now = pki.load_bundle(path.read_bytes(), path.name)[0], datetime.now(UTC)
    kept = [(one.value, one.critical) for one in old.extensions if not isinstance(one.value, x509.SubjectKeyIdentifier)]
    path.write_bytes(pki.issue((None, key), old.subject, key.public_key(), kept, (now - 21 * YEAR, now + 9 * YEAR)))


LEFT = """
ls -d /etc/flotilla /opt/flotilla /usr/lib/flotilla /etc/fleet /run/fleet 2>/dev/null
ls -d /etc/wireguard/flotilla /var/lib/etcd /etc/docker/daemon.json 2>/dev/null
ls /usr/local/bin /etc/profile.d | grep -E 'etcd|fleet'
ls /etc/systemd/system /run/systemd/system | grep -E 'etcd|fleet|wait'
systemctl list-units --plain --no-legend --state=active 'etcd*' 'fleet*' 'docker*' wait.service
systemctl is-enabled etcd docker docker.socket fleet.socket 2>/dev/null | grep -x enabled
ss -Hltn | grep -E ':(2379|2380|2381) '
getent group fleet
true
"""


@pytest.mark.destructive
def test_a_reset_has_to_be_meant_and_leaves_nothing_though_it_was_killed(lab: Lab) -> None:
    said = lab.play("reset.yml", fails=True, reset_confirm="another")
    assert "set reset_confirm to flotilla if that is what you want" in words(said)
    assert lab.etcdctl("member list").count("started") == 3
    lab.etcdctl("put /marker there")
    lab.killed("Remove services and their files", "reset.yml", reset_confirm="flotilla")
    lab.play("reset.yml", reset_confirm="flotilla")
    assert lab.on_all(LEFT) == dict.fromkeys(HOSTS, "")
    assert unchanged(lab.play("reset.yml", reset_confirm="flotilla"))
    lab.play("site.yml")
    assert lab.etcdctl("member list").count("started") == 3
    assert lab.etcdctl("get /marker") == ""
    assert lab.on(HOSTS[0], "fleetctl list-machines --no-legend").count("\n") == 3
