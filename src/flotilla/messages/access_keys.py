# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The text of an access key: ``flotilla.NAME.DATA``, one line with all that a client needs to reach the cluster.

A client sends the whole text as a bearer token (RFC 6750), and the cluster keeps only its hash.
"""

from __future__ import annotations

import base64
import json
import os
import zlib
from collections.abc import Sequence
from typing import NamedTuple

from .errors import CtlError

PREFIX = "flotilla."
_TEXT_MAX = 12_000  # it travels in one header


class AccessKey(NamedTuple):
    """A key's text, with the ``HOST:PORT`` of machines, and the certificates of their CA in PEM form."""

    text: str
    addresses: Sequence[str]
    authority: str


def make_key(name: str, addresses: Sequence[str], authority: str) -> str:
    """Return the text of a new key, which has 256 random bits."""
    content = {"addresses": addresses, "authority": authority, "secret": os.urandom(32).hex()}
    data = base64.urlsafe_b64encode(zlib.compress(json.dumps(content).encode(), 9))  # its checksum shows damage
    return f"{PREFIX}{name}.{data.decode().rstrip('=')}"


def name_key(text: str) -> str:
    """Return the name in a key's text; "" if it has none."""
    return text.removeprefix(PREFIX).rpartition(".")[0] if text.startswith(PREFIX) else ""


def is_key(given: str) -> bool:
    """Return whether the value of ``--access-key`` is a key itself, and not the path of a file with one."""
    return given.lstrip().startswith(PREFIX) and not os.path.exists(given)


def _read_file(path: str) -> str:
    try:
        with open(os.path.expanduser(path), encoding="ascii", errors="replace") as file:
            return file.read(_TEXT_MAX)
    except OSError as error:
        # a long one may be a key that has lost its beginning
        shown = path if len(path) < 100 else "a text"
        hint = "give the line that 'flotilla access add' has printed, or a file with it"
        raise CtlError(f"the access key is {shown}, which is no key and no file ({error.strerror}): {hint}") from None


def read_key(given: str) -> AccessKey:
    """Return the key that a text is, or that the file with this path has. Raises CtlError."""
    text = (given if is_key(given) else _read_file(given)).strip()
    try:
        data = base64.b64decode(text.rpartition(".")[2] + "=" * (-len(text.rpartition(".")[2]) % 4), b"-_", True)
        content = json.loads(zlib.decompress(data))
        if name_key(text) and text.isascii() and text.isprintable():
            return AccessKey(text, [*map(str, content["addresses"])], str(content["authority"]))
    except (ValueError, LookupError, TypeError, zlib.error):
        pass
    which = f"in {given}" if not is_key(given) else repr(name_key(text)[:64])
    hint = "copy all of its one line, or ask an administrator for a new one ('flotilla access add')"
    raise CtlError(f"the access key {which} is truncated or damaged, at {len(text)} characters: {hint}")
