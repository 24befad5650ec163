# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which releases of lego have the command line that we use. The plan and the machines both judge by it."""

from __future__ import annotations

import re

#: The newest release that was run. lego 5 takes its options behind the command, and has renamed some.
WORKS = "4.35.2"
OTHER_LEGO = f"give the archive of lego v{WORKS} as acme.lego_url, and its checksum as acme.lego_sha256"
_VERSION = re.compile(r"\blego(?:_v| version v?)(?P<version>(?P<major>[0-9]{1,4})\.[0-9]+\.[0-9]+)")


def version_error(text: str) -> str:
    """Return why a lego cannot be used; "" if it can, or if its version is not told, as by Debian 12's.

    :param text: what ``lego --version`` prints, or the URL of a release archive, whose name has the version
    """
    if (match := _VERSION.search(text)) and int(match["major"]) > 4:
        return (
            f"lego {match['version']} is not supported, as its command line differs from that of lego 4: {OTHER_LEGO}"
        )
    return ""
