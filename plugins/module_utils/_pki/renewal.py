# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Renews the certificates of a machine long before they end. ``roles/pki/files/renewal.py`` starts it.

Members of etcd sign, each with an authority of its own, for themselves and for who sends them a certificate over TCP:
with --issue it answers what comes on standard input.

The new certificate has the key, names and uses of the old one, so that whoever asks gets nothing that he did not have.
That is why an old certificate is all it takes, also one that has ended, and why nothing of it is secret.
"""

from __future__ import annotations

import contextlib
import datetime
import functools
import json
import os
import random
import socket
import sys
import typing as t

from .._host import files
from . import certificates as pki

with contextlib.suppress(ImportError):  # nothing here runs without
    from cryptography import x509

LARGEST = 65536  # bytes of a request and of an answer
CONNECT_SECONDS = 5.0
ANSWER_SECONDS = 20.0


class Settings(t.NamedTuple):
    """What role pki has written for this machine.

    :ivar directory: where keys and certificates are
    :ivar days: how long a new certificate is valid
    :ivar certificates: those to renew, each with the name of its authority
    :ivar issuers: authorities that a member signs with, each with the one above it
    :ivar members: addresses of members, as host and port
    :ivar known: SHA-256 of the public keys that hosts of the inventory have
    :ivar revoked: those of hosts that have left it
    """

    directory: str
    days: float
    certificates: dict[str, str]
    issuers: dict[str, str]
    members: list[tuple[str, int]]
    known: list[str]
    revoked: list[str]

    def read(self, name: str) -> bytes:
        """A file of the folder, or one that systemd hands over to who may not read there."""
        folders = (os.environ.get("CREDENTIALS_DIRECTORY", ""), self.directory)
        path = next((f"{one}/{name}" for one in folders if one and os.path.exists(f"{one}/{name}")), name)
        with open(path, "rb") as file:
            return file.read()

    def trusted(self, authority: str) -> list[x509.Certificate]:
        return pki.load_bundle(self.read(f"{authority}.crt"), authority)


# --- decisions --------------------------------------------------------------------------------------------------------


def is_due(certificate: x509.Certificate, days: float, now: datetime.datetime) -> bool:
    """Whether a certificate is past half of its life, or has dates that a wrong clock has made."""
    left = (pki.valid_until(certificate) - now) / datetime.timedelta(days=days)
    return not 0.5 <= left <= 2 or now < pki.valid_from(certificate)


def same(one: x509.Certificate, other: x509.Certificate) -> bool:
    """Whether two certificates are for the same key, names and uses."""
    sights = (pki.public_bytes, pki.sans_of, pki.usages_of, pki.is_authority, lambda certificate: certificate.subject)
    return all(sight(one) == sight(other) for sight in sights)


def refusal(
    new: t.Sequence[x509.Certificate],
    old: x509.Certificate,
    trusted: t.Sequence[x509.Certificate],
    now: datetime.datetime,
) -> str:
    """Why a certificate that somebody has sent cannot take the place of the old one, "" when it can."""
    if not same(new[0], old):
        return "it is for another key, name or use"
    if not any(pki.chained(new, authority) for authority in trusted):
        return "no authority that this machine trusts has signed it"
    if not pki.valid_from(new[0]) <= now < pki.valid_until(new[0]):
        return (
            f"it is valid from {pki.valid_from(new[0]):%Y-%m-%d %H:%M} to {pki.valid_until(new[0]):%Y-%m-%d %H:%M} UTC,"
            f" and the clock of this machine says {now:%Y-%m-%d %H:%M}"
        )
    return ""


# --- signing ----------------------------------------------------------------------------------------------------------


def issue(settings: Settings, pem: bytes, now: datetime.datetime) -> bytes:
    """Return the certificate with a new expiry date, and the CA that signed it, as PEM. Raises PkiError."""
    old = pki.load_bundle(pem, "the request")
    key = pki.fingerprint_of_key(old[0])
    if pki.is_authority(old[0]):
        raise pki.PkiError("an authority is not renewed here: run rotate_certs.yml")
    if key in settings.revoked:
        raise pki.PkiError("its machine has left the cluster: add it to the inventory again and run site.yml")
    if pki.organizations_of(old[0]) and key not in settings.known:
        # a person's, perhaps: what gives power over units is to end when nobody says otherwise
        raise pki.PkiError("it gives a role to its holder, who is not in the inventory: make a new one")
    for name, above in settings.issuers.items():
        signer = pki.load_bundle(settings.read(f"{name}.crt"), name)[0]
        # While an authority is replaced, two are trusted: only the controller lets a machine pass to the new one.
        if any(pki.chained(old, one) and pki.signed_by(signer, one) for one in settings.trusted(above)):
            end = min(now + datetime.timedelta(days=settings.days), pki.valid_until(signer))
            kept = [
                (extension.value, extension.critical)
                for extension in old[0].extensions
                if not isinstance(extension.value, (x509.AuthorityKeyIdentifier, x509.SubjectKeyIdentifier))
            ]
            signing = pki.load_key(settings.read(f"{name}.key"))
            made = pki.issue((signer, signing), old[0].subject, old[0].public_key(), kept, (now, end))
            return made + pki.blocks(settings.read(f"{name}.crt"))[0]
    raise pki.PkiError("none of this cluster's authorities has signed the certificate: run site.yml")


def ask(member: tuple[str, int], pem: bytes) -> bytes:
    """What a member of etcd makes of a certificate. Raises OSError, and PkiError with what the member says."""
    with socket.create_connection(member, CONNECT_SECONDS) as connection:
        connection.settimeout(ANSWER_SECONDS)
        connection.sendall(pem)
        connection.shutdown(socket.SHUT_WR)
        answer = b""
        while len(answer) < LARGEST and (piece := connection.recv(LARGEST)):
            answer += piece
    if not answer.startswith(b"-----BEGIN"):
        raise pki.PkiError(answer.decode(errors="replace").strip() or "it said nothing")
    return answer


# --- renewing ---------------------------------------------------------------------------------------------------------


def write(path: str, content: bytes) -> None:
    """Replace a file that everybody may read, whole."""
    # not under the temporary name that a play uses, which may write the same file meanwhile
    files.place([(files.stage(f"{path}.renewed", content, 0o644), path)])


def renewed(settings: Settings, authority: str, pem: bytes, now: datetime.datetime) -> bytes:
    """A newer certificate, by this machine itself if it can. Raises PkiError with what each member said."""
    old, trusted = pki.load_bundle(pem, "the certificate")[0], settings.trusted(authority)
    sources: list[tuple[str, t.Callable[[], bytes]]] = [
        (host, functools.partial(ask, (host, port), pem)) for host, port in settings.members
    ]
    random.shuffle(sources)
    if authority in settings.issuers.values():
        sources.insert(0, ("this machine", functools.partial(issue, settings, pem, now)))
    said = []
    for name, source in sources:
        try:
            made = source()
            reason = refusal(pki.load_bundle(made, "the answer"), old, trusted, now)
            if not reason:
                return made
        except (OSError, pki.PkiError) as error:
            reason = str(error)
        said.append(f"{name}: {reason}")
    raise pki.PkiError("; ".join(said) or "there is no member of etcd to ask")


def renew(settings: Settings, now: datetime.datetime) -> list[str]:
    """Renew what is due, and return a sentence for each certificate that could not be."""
    problems = []
    for name, authority in settings.certificates.items():
        path = os.path.realpath(f"{settings.directory}/{name}.crt")
        try:
            pem = settings.read(path)
            old = pki.load_bundle(pem, path)[0]
            ends = max(map(pki.valid_until, settings.trusted(authority)))
            if not is_due(old, settings.days, now) or pki.valid_until(old) >= ends > now:
                continue
            made = renewed(settings, authority, pem, now)
            write(path, made)
            say(f"renewed {path} until {pki.valid_until(pki.load_bundle(made, path)[0]):%Y-%m-%d %H:%M} UTC")
        except (OSError, pki.PkiError) as error:
            problems.append(f"cannot renew {path}: {error}")
    return problems


def say(what: object) -> None:
    """Tell the journal."""
    sys.stderr.write(f"{what}\n")


def main(arguments: t.Sequence[str]) -> int:
    """Return the exit status."""
    now = datetime.datetime.now(datetime.UTC)
    with open(arguments[0], encoding="utf-8") as file:
        settings = Settings(**json.load(file))
    if "--issue" in arguments:
        try:
            answer = issue(settings, sys.stdin.buffer.read(LARGEST), now)
        except (OSError, ValueError, pki.PkiError) as error:
            say(error)
            answer = f"{error}\n".encode()
        with contextlib.suppress(BrokenPipeError):
            sys.stdout.buffer.write(answer)
            sys.stdout.buffer.flush()
        return 0
    problems = renew(settings, now)
    for problem in problems:
        say(problem)
    return 1 if problems else 0
