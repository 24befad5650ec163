# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Writes an empty restic repository whose password is quick to check.

``restic init`` chooses a key derivation that takes half a second of a processor for every later command. The format is
that of restic's design document.
"""

import base64
import hashlib
import json
import os
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305


def _encrypt(key: bytes, content: object) -> bytes:
    """Return JSON under AES-256-CTR and Poly1305-AES. ``key`` has 32 bytes for the first, then k and r."""
    nonce = os.urandom(16)
    text = Cipher(algorithms.AES(key[:32]), modes.CTR(nonce)).encryptor().update(json.dumps(content).encode())
    pad = Cipher(algorithms.AES(key[32:48]), modes.CTR(nonce)).encryptor().update(bytes(16))
    return nonce + text + Poly1305.generate_tag(key[48:] + pad, text)


def _encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def create_repository(folder: Path, password: str) -> None:
    for name in ("data", "index", "keys", "locks", "snapshots"):
        (folder / name).mkdir(parents=True)
    master, salt, cost = os.urandom(64), os.urandom(64), {"N": 16, "r": 1, "p": 1}
    derived = hashlib.scrypt(password.encode(), salt=salt, n=cost["N"], r=cost["r"], p=cost["p"], dklen=64)
    keys = {"encrypt": _encode(master[:32]), "mac": {"k": _encode(master[32:48]), "r": _encode(master[48:])}}
    key = json.dumps(
        {"kdf": "scrypt", **cost, "salt": _encode(salt), "data": _encode(_encrypt(derived, keys))}
    ).encode()
    (folder / "keys" / hashlib.sha256(key).hexdigest()).write_bytes(key)
    config = {"version": 2, "id": os.urandom(32).hex(), "chunker_polynomial": "25b468838dcb75"}
    (folder / "config").write_bytes(_encrypt(master, config))
