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


def is_network(text: str) -> bool:
    try:
        ip_network(text)
    except ValueError:
        return False
    return "%" not in text  # any text may follow as the zone of an IPv6 address
