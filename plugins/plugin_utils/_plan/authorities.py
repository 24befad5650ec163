# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compares the controller's certificate authorities (CAs) with those that hosts trust, in the preflight."""

from __future__ import annotations

import base64
import binascii
import functools
import re
import typing as t

from ...module_utils._pki import certificates as pki
from . import secrets
from .hosts import Controller, Host
from .secrets import Mismatch
from .settings import Pki

COMPLETE_KEY = re.compile(r"-----END [A-Z ]*PRIVATE KEY-----")


def certificates(pem: str) -> list[bytes]:
    """Return the certificates of a PEM text in DER form; [] if one of them is cut off or is not base64."""
    try:
        found = [base64.b64decode(block.split(b"-----")[2]) for block in pki.blocks(pem.encode())]
    except binascii.Error:
        return []
    return found if len(found) == pem.count("-----BEGIN CERTIFICATE") else []


@functools.cache
def public_key(certificate: bytes) -> bytes:
    """Return the public key (SubjectPublicKeyInfo) of a certificate, both in DER form; b"" for a damaged one."""
    from cryptography import x509

    try:
        return pki.public_bytes(x509.load_der_x509_certificate(certificate))
    except ValueError:
        return b""


@functools.cache
def public_half(key: str, passphrase: str) -> bytes:
    """Return the public key (SubjectPublicKeyInfo, DER) of a private key in PEM form; b"" if that cannot be loaded."""
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives import serialization

    try:
        loaded = serialization.load_pem_private_key(key.encode(), passphrase.encode() if is_encrypted(key) else None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        return b""
    return loaded.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)


def is_encrypted(key: str) -> bool:
    """Return whether a PEM text is a whole private key that needs a passphrase."""
    return "ENCRYPTED" in key and bool(COMPLETE_KEY.search(key))


def trusted(host: Host, name: str) -> list[bytes]:
    """Return the certificates, in DER form, that a host trusts as this CA; [] if it was not asked or has none."""
    # A role may run with another folder than the one that was inspected earlier in the play.
    if host.credentials.get("directory") != host.values["pki_host_directory"]:
        return []
    return certificates(host.credentials["certificates"].get(name, ""))


def related(these: t.Collection[bytes], those: t.Collection[bytes]) -> bool:
    """Return whether two sets of certificates share a key, as a CA does with its renewal."""
    return bool(set(these) & set(those) or {*map(public_key, these)} & {*map(public_key, those)} - {b""})


def passphrase_problems(settings: Pki, controller: Controller, names: t.Iterable[str]) -> t.Iterator[str]:
    """Yield what is wrong with pki_ca_passphrase for the keys of these CAs."""
    keys = [key for name in names if COMPLETE_KEY.search(key := controller.text(f"{settings.directory}/{name}.key"))]
    locked = [key for key in keys if is_encrypted(key)]
    if locked and not settings.ca_passphrase:
        yield f"keys in {settings.directory} are encrypted: give their passphrase as pki_ca_passphrase"
    elif not all(public_half(key, settings.ca_passphrase) for key in locked):
        yield f"pki_ca_passphrase does not decrypt the keys in {settings.directory}: give the one they were made with"
    if settings.ca_passphrase and len(locked) < len(keys):
        yield (
            f"pki_ca_passphrase is set, but keys in {settings.directory} are not encrypted with it: run the playbook"
            " encrypt_secrets.yml"
        )


def of_key(settings: Pki, controller: Controller, name: str, signer: bytes) -> Mismatch | None:
    """Return what keeps the key of a CA from signing for its certificate (DER), apart from the passphrase."""
    path = f"{settings.directory}/{name}.key"
    key = controller.text(path)
    public = public_half(key, settings.ca_passphrase) if key else b""
    if not key.strip():
        return secrets.absent(path, controller)
    if not public:
        return None if is_encrypted(key) else Mismatch(path, "is not a complete private key")
    return None if public in signer else Mismatch(path, f"is not the key of {name}.crt")


def _of_authority(hosts: t.Sequence[Host], controller: Controller, name: str, signs: bool) -> t.Iterator[Mismatch]:
    settings = Pki.of(hosts[0].values)
    path = f"{settings.directory}/{name}.crt"
    text = controller.text(path)
    own = certificates(text)
    trusting = [host for host in hosts if trusted(host, name) and not Pki.of(host.values).replace_authorities]
    if not own:
        if text.strip():
            yield Mismatch(path, "is not a complete certificate")
        elif trusting or controller.exists(path):
            yield secrets.absent(path, controller)
        return
    if strangers := [host.name for host in trusting if not related(own, trusted(host, name))]:
        # If other hosts trust it, the folder is the right one.
        hint = " (if revoke.yml has shut such a host out, install it again)" if len(strangers) < len(trusting) else ""
        yield Mismatch(path, f"is not the CA that {', '.join(strangers)} trust{'s' * (len(strangers) == 1)}{hint}")
    # During a rotation the old key is not needed any more, and the new one may not have its name yet.
    rotating = controller.exists(f"{settings.directory}/{name}.next.key")
    if signs and not rotating and (mismatch := of_key(settings, controller, name, own[0])):
        yield mismatch


def of_authorities(
    hosts: t.Sequence[Host], controller: Controller, names: t.Iterable[str], signing: t.Collection[str]
) -> list[Mismatch]:
    """Return what is wrong with the files of these CAs.

    :arg hosts: those that are to trust them; the first one's variables say where the files are
    :arg signing: the CAs whose private keys are needed
    """
    return [mismatch for name in names for mismatch in _of_authority(hosts, controller, name, name in signing)]
