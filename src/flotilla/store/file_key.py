# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cluster's key for files, and what follows from it. The program ``node`` loads this, and has no client of etcd."""

from __future__ import annotations

import hashlib
import hmac
from pathlib import Path

KEY = Path("/etc/fleet/files.key")


def to_key(secret: bytes) -> bytes:
    """Return the key that a secret from the key's file stands for."""
    return hashlib.sha256(b"files of units\0" + secret).digest()


def derive_key(key: bytes, purpose: str) -> str:
    """Return a key for another purpose, which tells nothing of this one."""
    return hmac.new(key, f"\0{purpose}".encode(), "sha256").hexdigest()
