# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The secrets and certificates that a host has of its cluster, which the preflight compares with the controller's."""

from __future__ import annotations

import contextlib
import glob
import hashlib
import json
import os
import re
import typing as t

#: The key with which fleetd encrypts the files of units.
FILES_KEY = "/etc/fleet/files.key"
#: Keys with which it only decrypts, one on each line: those before a rotation, and the next one during it.
OTHER_FILES_KEYS = "/etc/fleet/files.other-keys"
#: Lines ``part=user:password`` for etcd.
ETCD_CREDENTIALS = "/etc/fleet/etcd-credentials"
#: Settings of an etcd member that is no machine, with the password of the API's user.
MEMBER_SETTINGS = "/etc/flotilla/member.conf"
#: Settings of the certificates' renewal; on a member they list the public keys of all hosts.
RENEWAL_SETTINGS = "/etc/flotilla/renewal.json"
#: On a member: the fingerprints of those keys by the names of their hosts, also of hosts that have left.
KEYS_BY_HOST = "/etc/flotilla/host-keys.json"

#: Name of the key of files among the secrets. Each other secret is named after its user in etcd.
FILES = "files"

#: What etcd answers to root's password.
ACCEPTED, REFUSED, DISABLED, UNKNOWN = "accepted", "refused", "disabled", "unknown"
ANSWER_SECONDS = 3


def fingerprint(secret: str) -> str:
    """Return the SHA-256 of a secret in hexadecimal digits, by which it is compared without leaving its host."""
    return hashlib.sha256(b"flotilla secret\0" + secret.encode()).hexdigest()


def _read(root: str, path: str) -> str:
    try:
        with open(root + path, encoding="utf-8", errors="replace") as stream:
            return stream.read()
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        # The preflight refuses a user who is not root with a message of its own.
        return ""


def read_secrets(root: str = "") -> dict[str, list[str]]:
    """Return the host's secrets by name, each with all its values; the value in use comes first.

    :arg root: a folder that stands for the root of the file system
    """
    secrets = {FILES: (_read(root, FILES_KEY) + "\n" + _read(root, OTHER_FILES_KEYS)).split()}
    for user, password in re.findall(r"^\w+=([^:\s]+):(\S+)$", _read(root, ETCD_CREDENTIALS), re.MULTILINE):
        secrets[user] = [password]
    member = dict(re.findall(r"^etcd_(username|password)=(\S+)$", _read(root, MEMBER_SETTINGS), re.MULTILINE))
    if len(member) == 2:
        secrets.setdefault(member["username"], []).append(member["password"])
    return {name: values for name, values in secrets.items() if values}


def parse_keys_by_host(text: str) -> dict[str, list[str]] | None:
    """Return the fingerprints of public keys by host, from their JSON text; None if that is damaged."""
    try:
        found = json.loads(text or "{}")
    except ValueError:
        return None
    whole = isinstance(found, dict) and all(
        isinstance(keys, list) and all(isinstance(key, str) for key in keys) for keys in found.values()
    )
    return t.cast("dict[str, list[str]]", found) if whole else None


def _read_host_keys(root: str) -> dict[str, t.Any]:
    # What is missing or damaged is written again by the next play.
    by_host = parse_keys_by_host(_read(root, KEYS_BY_HOST)) or {}
    try:
        settings = json.loads(_read(root, RENEWAL_SETTINGS))
        known, revoked, renewed = (list(settings[kind]) for kind in ("known", "revoked", "certificates"))
    except (ValueError, KeyError, TypeError):
        known, revoked, renewed = [], [], []
    return {"known": known, "revoked": revoked, "renewed": renewed, "by_host": by_host}


def ask_etcd(directory: str, address: str, port: int, path: str, body: t.Mapping[str, str] | None = None) -> bytes:
    """Return the body of etcd's answer to a GET, or with ``body`` to a POST; b"" when there is no answer in time.

    :arg directory: the folder of the host's certificates
    """
    if not os.path.exists(f"{directory}/etcd-client.key"):
        return b""
    # Not _http, and only on members: even these take longer to load than all else that host_info needs.
    import http.client
    import ssl

    try:
        context = ssl.create_default_context(cafile=f"{directory}/etcd-client-ca.crt")
        context.load_cert_chain(f"{directory}/etcd-client.crt", f"{directory}/etcd-client.key")
        connection = http.client.HTTPSConnection(address, port, timeout=ANSWER_SECONDS, context=context)
        with contextlib.closing(connection):
            connection.request("POST" if body else "GET", path, json.dumps(body) if body else None)
            return connection.getresponse().read()
    except (OSError, http.client.HTTPException):
        return b""


def try_root_login(directory: str, port: int, password: str) -> str:
    """Log in as root at the etcd member of this host; return ACCEPTED, REFUSED, DISABLED or UNKNOWN.

    UNKNOWN stands for a member that does not run, or has no quorum.

    :arg directory: the folder of the host's certificates
    """
    # Without a password the answer still tells whether authentication is on.
    answer = ask_etcd(
        directory, "127.0.0.1", port, "/v3/auth/authenticate", {"name": "root", "password": password or "-"}
    )
    signs = {b'"token"': ACCEPTED, b"authentication failed": REFUSED, b"authentication is not enabled": DISABLED}
    return next((result for sign, result in signs.items() if sign in answer), UNKNOWN)


def read_credentials(
    directory: str, etcd_port: int = 0, root_password: str = "", reveal: bool = False, root: str = ""
) -> dict[str, t.Any]:
    """Return what ``host_info`` documents as ``host.credentials``.

    :arg directory: the folder of the host's certificates
    :arg etcd_port: client port of the host's etcd member, at which ``root_password`` is tried; 0 without a member
    :arg reveal: whether the secrets themselves are returned in place of their fingerprints
    :arg root: a folder that stands for the root of the file system
    """
    names = sorted(os.path.basename(path) for path in glob.glob(f"{glob.escape(root + directory)}/*.crt"))
    return {
        "directory": directory,
        "secrets": {
            name: values if reveal else [fingerprint(value) for value in values]
            for name, values in read_secrets(root).items()
        },
        "certificates": {name[: -len(".crt")]: _read(root, f"{directory}/{name}") for name in names},
        "host_keys": _read_host_keys(root),
        "root_login": try_root_login(directory, etcd_port, root_password) if etcd_port else UNKNOWN,
    }
