# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The one way to ask journalctl for lines, which gives the same ones with all versions of systemd."""

from __future__ import annotations

import shlex

#: Fields of what a replica's container has printed: its unit, by which ``--unit`` finds it, and its service.
UNIT_FIELD, SERVICE_FIELD = "OBJECT_SYSTEMD_UNIT", "FLOTILLA_SERVICE"
#: Fields of the pieces of a line that is longer than PIECE_BYTES, as docker has them.
ID_FIELD, NUMBER_FIELD, LAST_FIELD = "CONTAINER_PARTIAL_ID", "CONTAINER_PARTIAL_ORDINAL", "CONTAINER_PARTIAL_LAST"
PIECE_BYTES = 16 * 1024

# With --lines, journalctl 252 gives the first lines after --since, and applies --until to the journal's last lines.
# Backwards, all versions count alike: so find the oldest of the wanted entries that way, and print from there.
_FROM_OLDEST = """\
cursor=$({find} 2>/dev/null | tail -n 1 | sed -n 's/.*"__CURSOR" *: *"\\([^"]*\\)".*/\\1/p')
[ -z "$cursor" ] || exec {show} "--cursor=$cursor"
exec {show} {since}
"""


def build_journal_command(
    match: str, lines: int, output: str, since: int = 0, until: int = 0, follow: bool = False
) -> list[str]:
    """Return the words of a command that prints the last ``lines`` entries of a period, the oldest first.

    :arg match: the option that chooses entries, such as ``--unit=web.service``
    :arg since: like ``until`` in seconds since the epoch; 0 is no limit
    """
    # Without --merge it follows this boot alone, and fleetd's sandbox in a container sees the id of another one.
    shared = ["journalctl", "--no-pager", f"--lines={lines}", match, *(["--merge"] if follow else [])]
    show = [*shared, f"--output={output}", *(["--follow"] if follow else [])]
    if not lines or not (since or until):
        return show
    start, end = ([f"--{flag}=@{time}"] if time else [] for flag, time in (("since", since), ("until", until)))
    find = [*shared, "--reverse", "--output=json", "--output-fields=PRIORITY", *start, *end]
    script = _FROM_OLDEST.format(find=shlex.join(find), show=shlex.join([*show, *end]), since=shlex.join(start))
    return ["sh", "-c", script]
