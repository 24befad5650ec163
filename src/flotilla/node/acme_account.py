# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cluster's account at an ACME authority, which allows an address few new ones.

An account is its key, and each machine derives that from the cluster's key for files. So nothing has to be stored, and
the authority answers a further registration with the account that it has (RFC 8555, section 7.3.1).
"""

from __future__ import annotations

import base64
from pathlib import Path
from urllib.parse import urlsplit

from ..common.atomic_file import write_atomic
from ..store.file_key import KEY, derive_key, to_key

# What precedes and follows the secret in a private key of the curve P-256 (RFC 5915).
_BEFORE, _AFTER = bytes.fromhex("30310201010420"), bytes.fromhex("a00a06082a8648ce3d030107")


def provide_key(folder: Path, directory: str, email: str) -> None:
    """Put the account's key where lego looks for it. Raises OSError.

    :param folder: lego's, in which an account that an earlier version has made is kept
    :param directory: the authority's URL
    """
    authority = urlsplit(directory).netloc.rpartition("@")[2]
    path = folder / "accounts" / authority.replace(":", "_") / email / "keys" / f"{email}.key"
    if not path.exists():
        secret = bytes.fromhex(derive_key(to_key(KEY.read_bytes().strip()), f"ACME account at {authority}"))
        text = base64.b64encode(_BEFORE + secret + _AFTER).decode()
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(path, f"-----BEGIN EC PRIVATE KEY-----\n{text}\n-----END EC PRIVATE KEY-----\n", 0o600)
