# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Asks an ACME authority when to renew a certificate (RFC 9773). That is how it announces a revocation.

Debian's lego cannot ask.
"""

from __future__ import annotations

import base64
import json
import math
import re
import ssl
import time
import urllib.request
from contextlib import suppress
from datetime import datetime
from http.client import HTTPException
from pathlib import Path
from typing import Any

from ..common.atomic_file import write_atomic
from .programs import run

#: Seconds for which an answer is kept. An authority may have to revoke within a day.
KEPT_SECONDS = 6 * 3600.0
_FIELDS = re.compile(r"serial=(?P<serial>[0-9A-F]+)\n.*\n\s*(?:keyid:)?(?P<key>[0-9A-F:]{2,})\n")


def identify(certificate: Path) -> str:
    """Return the name by which its authority knows a certificate; "" if it has none. Raises OSError."""
    told = run("openssl", "x509", "-noout", "-serial", "-ext", "authorityKeyIdentifier", "-in", str(certificate))
    if not (match := _FIELDS.match(told.stdout)):
        return ""
    serial = int(match["serial"], 16)
    parts = bytes.fromhex(match["key"].replace(":", "")), serial.to_bytes(serial.bit_length() // 8 + 1, "big")
    return ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in parts)


def _fetch(url: str, context: ssl.SSLContext) -> Any:
    if not url.startswith("https://"):
        raise ValueError(f"{url} is no URL of HTTPS")
    with urllib.request.urlopen(url, timeout=30, context=context) as response:
        return json.loads(response.read(1 << 16))


def _ask(name: str, directory: str, trusted: str) -> float:
    context = ssl.create_default_context(cafile=trusted or None)
    if not (url := _fetch(directory, context).get("renewalInfo")):
        return math.inf
    return datetime.fromisoformat(_fetch(f"{url.rstrip('/')}/{name}", context)["suggestedWindow"]["start"]).timestamp()


def find_advised_time(certificate: Path, directory: str, trusted: str, folder: Path) -> float:
    """Return from when the authority wants a certificate renewed, in seconds since the epoch; infinity if it is silent.

    :param directory: the authority's URL
    :param trusted: the file with the CA of that URL; "" for the system's
    :param folder: keeps the answers, as the caller starts anew each hour
    """
    # without advice a certificate is renewed by its age, and the next call asks again
    with suppress(OSError, HTTPException, ValueError, LookupError, TypeError, AttributeError):
        if name := identify(certificate):
            kept = folder / f"renewal-{name}"
            if not kept.exists() or not 0 <= time.time() - kept.stat().st_mtime < KEPT_SECONDS:
                write_atomic(kept, str(_ask(name, directory, trusted)), 0o600)
            return float(kept.read_text("ascii"))
    return math.inf
