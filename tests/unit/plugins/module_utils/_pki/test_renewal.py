# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Machines renew their certificates at members of etcd, whatever has happened to their clocks and to them."""

from __future__ import annotations

import datetime
import json

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._pki import certificates as pki
from ansible_collections.flotilla.cluster.plugins.module_utils._pki import renewal
from cryptography import x509

NOW = datetime.datetime.now(datetime.UTC)
DAY = datetime.timedelta(days=1)
SANS = frozenset({"192.0.2.12", "core-02"})
WANTED = pki.Wanted("etcd-client", "ca", "", SANS, frozenset({"clientAuth"}))
SIGNS = pki.Wanted("ca-issuer", "ca", "ca of core-01", frozenset(), frozenset(), signs=True)


class Authority:
    """An authority, and what it has signed."""

    def __init__(self, name: str = "ca") -> None:
        self.key = pki.new_key()[0]
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        kind = [(x509.BasicConstraints(ca=True, path_length=1), True), (pki.signing_usage(), True)]
        self.pem = pki.issue((None, self.key), subject, self.key.public_key(), kind, (NOW, NOW + 9000 * DAY))
        self.certificate = pki.load_bundle(self.pem, name)[0]

    def sign(self, wanted: pki.Wanted, key: object, end: datetime.datetime) -> bytes:
        request = x509.load_pem_x509_csr(pki.request(wanted, key).encode())
        kept = [(extension.value, extension.critical) for extension in request.extensions]
        return pki.issue(
            (self.certificate, self.key), request.subject, request.public_key(), kept, (min(NOW, end), end)
        )


@pytest.fixture
def authority():
    return Authority()


@pytest.fixture
def member(tmp_path, authority):
    """Settings of a member of etcd, which signs."""
    folder = tmp_path / "member"
    folder.mkdir()
    key, text = pki.new_key()
    (folder / "ca.crt").write_bytes(authority.pem)
    (folder / "ca-issuer.key").write_bytes(text)
    (folder / "ca-issuer.crt").write_bytes(authority.sign(SIGNS, key, NOW + 9000 * DAY))
    return renewal.Settings(str(folder), 364, {}, {"ca-issuer": "ca"}, [], [], [])


@pytest.fixture
def machine(tmp_path, authority, member, monkeypatch):
    """Settings of a machine with a certificate, which asks that member."""
    folder = tmp_path / "machine"
    folder.mkdir()
    (folder / "ca.crt").write_bytes(authority.pem)
    monkeypatch.setattr(renewal, "ask", lambda _member, pem: renewal.issue(member, pem, NOW))
    return renewal.Settings(str(folder), 364, {"etcd-client": "ca"}, {}, [("192.0.2.11", 2382)], [], [])


def have(machine, authority, left, key=None):
    """Give the machine a certificate with so many days left."""
    path = f"{machine.directory}/etcd-client.crt"
    with open(path, "wb") as file:
        file.write(authority.sign(WANTED, key or pki.new_key()[0], NOW + left * DAY))
    return path


def read(path):
    with open(path, "rb") as file:
        return pki.load_bundle(file.read(), path)


@pytest.mark.parametrize(("left", "due"), [(363, False), (183, False), (181, True), (-1, True), (-700, True)])
def test_a_certificate_is_renewed_when_half_of_its_life_has_passed(machine, authority, left, due):
    path = have(machine, authority, left)
    (before,) = read(path)
    assert renewal.renew(machine, NOW) == []
    after = read(path)
    assert (after[0] != before) is due
    if due:
        assert renewal.same(after[0], before)
        assert after[0].serial_number != before.serial_number
        assert pki.valid_until(after[0]) - NOW > 363 * DAY
        assert not renewal.is_due(after[0], 364, NOW)
        # a server shows all of the file, and clients trust the authority above
        assert pki.chained(after, authority.certificate)
        assert pki.faults(after, WANTED, after[0], authority.certificate, NOW, 30) == []


def test_what_was_renewed_is_renewed_again(member, authority):
    pem = authority.sign(WANTED, pki.new_key()[0], NOW + 10 * DAY)
    for year in range(1, 21):
        now = NOW + year * 365 * DAY
        pem = renewal.issue(member, pem, now)
        assert len(pki.load_bundle(pem, "it")) == 2
        assert pki.valid_until(pki.load_bundle(pem, "it")[0]) > now + 363 * DAY


def test_a_member_needs_nobody(member, authority):
    alone = member._replace(certificates={"etcd-client": "ca"})
    path = have(alone, authority, -400)
    assert renewal.renew(alone, NOW) == []
    assert len(read(path)) == 2


def test_who_asks_gets_what_he_had(member, authority):
    with pytest.raises(pki.PkiError, match="an authority is not renewed here"):
        renewal.issue(member, authority.pem, NOW)
    with pytest.raises(pki.PkiError, match="none of this cluster's authorities"):
        renewal.issue(member, Authority().sign(WANTED, pki.new_key()[0], NOW + DAY), NOW)
    with pytest.raises(pki.PkiError, match="no PEM certificate"):
        renewal.issue(member, b"\x00" * 100, NOW)


def test_a_machine_that_has_left_gets_nothing(member, authority):
    key = pki.new_key()[0]
    pem = authority.sign(WANTED, key, NOW + DAY)
    assert renewal.issue(member, pem, NOW)
    left = member._replace(revoked=[pki.fingerprint_of_key(key)])
    with pytest.raises(pki.PkiError, match="its machine has left the cluster"):
        renewal.issue(left, pem, NOW)


def test_nobody_is_taken_from_an_authority_to_the_one_that_replaces_it(member, authority):
    replaced = Authority("replaced")
    with open(f"{member.directory}/ca.crt", "ab") as file:
        file.write(replaced.pem)
    assert renewal.issue(member, authority.sign(WANTED, pki.new_key()[0], NOW + DAY), NOW)
    with pytest.raises(pki.PkiError, match="run site"):
        renewal.issue(member, replaced.sign(WANTED, pki.new_key()[0], NOW + DAY), NOW)


def test_who_has_a_role_has_to_be_a_host(member, authority):
    key = pki.new_key()[0]
    pem = authority.sign(WANTED._replace(organizations=frozenset({"fleet:admin"})), key, NOW + DAY)
    with pytest.raises(pki.PkiError, match="not in the inventory"):
        renewal.issue(member, pem, NOW)
    assert renewal.issue(member._replace(known=[pki.fingerprint_of_key(key)]), pem, NOW)


@pytest.mark.parametrize(
    ("reason", "signer", "wanted"),
    [
        ("it is for another key, name or use", None, WANTED._replace(sans=frozenset({"core-03"}))),
        ("no authority that this machine trusts has signed it", Authority(), WANTED),
    ],
)
def test_what_does_not_fit_stays_outside(machine, authority, monkeypatch, reason, signer, wanted):
    key = pki.new_key()[0]
    path = have(machine, authority, 10, key)
    before = read(path)
    made = (signer or authority).sign(wanted, key, NOW + 300 * DAY)
    monkeypatch.setattr(renewal, "ask", lambda _member, _pem: made)
    (problem,) = renewal.renew(machine, NOW)
    assert problem == f"cannot renew {path}: 192.0.2.11: {reason}"
    assert read(path) == before


def test_a_wrong_clock_keeps_no_certificate_for_ever(machine, authority):
    """One that a member with a clock in the future has made is replaced when that is right again."""
    path = have(machine, authority, 364 + 900)
    assert renewal.renew(machine, NOW) == []
    assert pki.valid_until(read(path)[0]) - NOW < 365 * DAY


def test_the_program_reads_what_role_pki_writes(machine, authority, tmp_path, capsys):
    path = have(machine, authority, 10)
    (tmp_path / "renewal.json").write_text(json.dumps(machine._asdict()))
    assert renewal.main([str(tmp_path / "renewal.json")]) == 0
    assert capsys.readouterr().err.startswith(f"renewed {path} until ")
    assert renewal.main([str(tmp_path / "renewal.json")]) == 0
    assert capsys.readouterr().err == ""
