# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the address and the host keys of an ``sftp:`` target of backups. Pure."""

from __future__ import annotations

import re

SCHEME = "sftp:"
#: How to get the value of ``backup.host_key``.
HOST_KEY_HINT = "the content of /etc/ssh/ssh_host_ed25519_key.pub on the server, or the output of 'ssh-keyscan HOST'"
# A line of a .pub file, or of known_hosts. One with a marker such as @revoked has two words before the type.
_HOST_KEY = re.compile(r"^[ \t]*(?:[^@#\s]\S*[ \t]+)?((?:ssh|ecdsa)-[\w-]+ AAAA[\w+/=]+)", re.MULTILINE | re.ASCII)
# restic splits its command for ssh at spaces and quotes, and its options at commas
_LOCATION = re.compile(r"sftp://(?P<authority>[\w.@%:\[\]+-]+)/.*|sftp:(?P<host>[\w.@+-]+):.*", re.ASCII)


def list_host_keys(text: str) -> list[str]:
    """Return the type and the key of each public key in a text."""
    return _HOST_KEY.findall(text)


def find_destination(location: str) -> str:
    """Return the user, host and port of a repository as ssh takes them; "" if it has no such address."""
    match = _LOCATION.fullmatch(location)
    return (match["host"] or f"ssh://{match['authority']}") if match else ""
