# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Gives etcd's user root a new password without knowing the old one, on the host of a member.

etcd takes the common name of a client certificate for the user (https://etcd.io/docs/v3.6/op-guide/authentication/),
so a certificate for "root" that lives for minutes may change the password. Only etcdctl can log in this way: etcd's
HTTP gateway refuses certificates with a common name.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import os
import tempfile
import time
import typing as t
from pathlib import Path
from urllib.parse import urlsplit

from .._host import command, credentials, files
from .._host.command import HostError
from .._pki import certificates as pki

AUTHORITY = "etcd-client-ca"
LIFETIME = datetime.timedelta(minutes=10)


@dataclasses.dataclass(frozen=True)
class Member:
    """The etcd member of this host.

    :ivar directory: the folder of its certificates
    :ivar endpoints: client URLs of all members
    :ivar timeout: seconds that the members may take to answer, or to restart
    """

    directory: str
    port: int
    etcdctl: str
    endpoints: t.Sequence[str]
    timeout: float


class Signer(t.NamedTuple):
    """A CA that the member trusts: its certificate in PEM form, and its private key."""

    pem: bytes
    key: t.Any


def login(member: Member, password: str) -> str:
    """Return what etcd answers to a login as root, one of the answers in ``credentials`` but UNKNOWN.

    Raises HostError when it does not answer in time.
    """
    deadline = time.monotonic() + member.timeout
    while (answer := credentials.try_root_login(member.directory, member.port, password)) == credentials.UNKNOWN:
        if time.monotonic() > deadline:
            raise HostError(
                f"etcd at 127.0.0.1:{member.port} has not answered a login for {member.timeout:g} s: start a majority"
                " of its members"
            )
        time.sleep(0.5)
    return answer


def _issue(signer: Signer | None, name: str, signs: bool) -> tuple[bytes, t.Any, bytes]:
    """Return a new certificate in PEM form, its key, and that in PEM form. Without a signer it signs itself."""
    key, key_pem = pki.new_key()
    wanted = pki.Wanted(name, AUTHORITY, name, frozenset(), frozenset({"clientAuth"}), signs=signs)
    authority = (pki.load_bundle(signer.pem, "the CA")[0], signer.key) if signer else (None, key)
    now = datetime.datetime.now(datetime.UTC)
    return pki.issue_as_wanted(authority, wanted, key.public_key(), (now, now + LIFETIME)), key, key_pem


def _intermediate(member: Member) -> Signer | None:
    """The CA with which the member renews certificates; it has none with ``pki_renewal=controller``."""
    certificate, key = (Path(member.directory, f"{AUTHORITY}-issuer.{suffix}") for suffix in ("crt", "key"))
    loaded = pki.load_key(key.read_bytes()) if certificate.exists() and key.exists() else None
    return Signer(certificate.read_bytes(), loaded) if loaded else None


def _restart(member: Member) -> None:
    """Restart the member as soon as all are healthy, so that the quorum holds."""
    deadline = time.monotonic() + member.timeout
    for url in member.endpoints:
        place = urlsplit(url)
        while b'"true"' not in credentials.ask_etcd(member.directory, place.hostname or "", place.port or 0, "/health"):
            if time.monotonic() > deadline:
                raise HostError(f"a member must restart for this, and the one at {url} is not healthy: start it first")
            time.sleep(0.5)
    command.must(["systemctl", "restart", "etcd.service"], "restarting etcd", member.timeout)


@contextlib.contextmanager
def _temporary_authority(member: Member) -> t.Iterator[Signer]:
    """A CA that the member trusts meanwhile. Its key is in memory only; the member restarts before and after."""
    path = Path(member.directory, f"{AUTHORITY}.crt")
    before = path.read_bytes()
    pem, key, _key_pem = _issue(None, "temporary CA for a new root password", signs=True)
    files.write(str(path), before + pem, 0o644)
    try:
        _restart(member)
        yield Signer(pem, key)
    finally:
        files.write(str(path), before, 0o644)
    _restart(member)


def replace(member: Member, password: str) -> None:
    """Give root this password. Raises HostError, PkiError and OSError."""
    with contextlib.ExitStack() as stack:
        signer = _intermediate(member) or stack.enter_context(_temporary_authority(member))
        certificate, _key, key_pem = _issue(signer, "root", signs=False)
        identity = os.path.join(stack.enter_context(tempfile.TemporaryDirectory(dir="/run")), "root.pem")
        files.write(identity, certificate + signer.pem + key_pem, 0o600)
        # As variables, since etcdctl refuses a flag whose variable a login shell has set.
        environment = {
            "ETCDCTL_API": "3",
            "ETCDCTL_ENDPOINTS": f"https://127.0.0.1:{member.port}",
            "ETCDCTL_CACERT": f"{member.directory}/{AUTHORITY}.crt",
            "ETCDCTL_CERT": identity,
            "ETCDCTL_KEY": identity,
            "ETCDCTL_COMMAND_TIMEOUT": "20s",
        }
        argv = [member.etcdctl, "user", "passwd", "root", "--interactive=false"]
        command.must(argv, "changing the password of root", environment=environment, stdin=f"{password}\n")
    if login(member, password) != credentials.ACCEPTED:
        raise HostError("etcd refuses the password that it was just given for root: give one without white space")
