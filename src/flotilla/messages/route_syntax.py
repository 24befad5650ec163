# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the values of a route may look like: a plan refuses others, and no machine writes them into its proxy's file."""

from __future__ import annotations

import re
from ipaddress import ip_network

_SEGMENT = r"/(?![.][.]?(/|$))[\w.~-]+"
PATH = re.compile(f"({_SEGMENT})+", re.ASCII)
URL = re.compile(rf"https?://([*][.])?[\w.-]+(:\d+)?({_SEGMENT})*", re.ASCII)
USER = re.compile(r"\w[\w.@-]*", re.ASCII)
#: Of crypt(3): SHA-256, SHA-512, bcrypt and yescrypt.
PASSWORD_HASH = re.compile(r"[$](5|6|2[aby]|y)[$][\w./=$]{40,200}", re.ASCII)
#: bcrypt up to the cost 10, SHA-2 up to 10000 rounds, and yescrypt up to its default: each takes up to about 0.1 s.
#: HAProxy computes the hash for each request, while the requests of all applications wait.
CHEAP_HASH = re.compile(
    r"[$]2[aby][$](0[4-9]|10)[$]|[$][56][$](rounds=([1-9][0-9]{3}|10000)[$]|(?!rounds=))|[$]y[$]j[7-9][5T][$]"
)
_RATE = re.compile(r"([1-9][0-9]{0,5})/([smh])")
_SECONDS = {"s": 1, "m": 60, "h": 3600}


def parse_rate(text: str) -> tuple[int, int] | None:
    """Return the number and the seconds of a rate such as "600/m"; None if it is none."""
    return (int(match[1]), _SECONDS[match[2]]) if (match := _RATE.fullmatch(text)) else None


def is_network(text: str) -> bool:
    try:
        ip_network(text)
    except ValueError:
        return False
    return "%" not in text  # any text may follow as the zone of an IPv6 address
