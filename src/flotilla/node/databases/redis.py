# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds running servers of Redis and Valkey, and words the script that has one write its data to the disk.

The password comes from ``--requirepass``, a ``.conf`` file in the command, or a variable such as ``REDIS_PASSWORD``.
"""

from __future__ import annotations

import contextlib
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

#: Seconds for which a snapshot waits for the servers in it.
SAVE_SECONDS = 20
TOO_SLOW = f"it has not saved within {SAVE_SECONDS} s: start it with --appendonly yes"
# A server replaces its arguments with its address. Its children have other titles, and a sentinel has no data.
_TITLE = re.compile(r"\S*(?:redis|valkey)-server (?:unixsocket:(\S+)|(\S*):(\d+))(?: \[cluster\])?")
_OF_PASSWORD = re.compile(r"(REDIS|VALKEY)\w*(PASS|AUTH)\w*")

#: Ends with 0 when the disk has all that the server had. Its arguments are those of :attr:`Server.address`, and its
#: input is that of :func:`list_logins`. One that is set never to save is a cache, and gets no file to load later.
SAVE = r"""
fail() { echo "$1" >&2; exit 1; }
program=$(command -v valkey-cli || command -v redis-cli) || fail 'its image has no redis-cli: use --appendonly yes'
address=$*
ask() { timeout 10 "$program" $address --raw "$@" </dev/null 2>/dev/null | tr -d '\r'; }
field() { ask INFO persistence | sed -n "s/^$1://p"; }
settle() { while [ "$(field rdb_bgsave_in_progress)" = 1 ]; do sleep 0.1; done; }
until [ -n "$(field rdb_last_bgsave_status)" ]; do
    IFS= read -r login || fail 'it admits no redis-cli: give its service REDISCLI_AUTH, or use --appendonly yes'
    value=${login#* }
    case $login in
        file*) value=$(cat "$value" 2>/dev/null) ;;
        config*) value=$(sed -n 's/^ *requirepass  *//p' "$value" 2>/dev/null | tail -n 1 | tr -d '\r' |
            sed "s/ *$//; s/^[\"']\(.*\)[\"']$/\1/") ;;
    esac
    export REDISCLI_AUTH="$value" VALKEYCLI_AUTH="$value"
done
[ "$(ask CONFIG GET save)" != save ] || exit 0
settle  # one that is under way lacks the newest changes
[ "$(field rdb_changes_since_last_save)" != 0 ] || exit 0
case $(ask BGSAVE) in
    *'saving started'* | *'already in progress'*) settle ;;
    *) fail 'it refuses BGSAVE: allow that, or use --appendonly yes' ;;
esac
[ "$(field rdb_last_bgsave_status)" = ok ] || fail "it cannot save: see 'flotilla logs'"
"""


class Server(NamedTuple):
    """A running server.

    :ivar process: its folder in /proc
    :ivar address: the options with which redis-cli reaches it; none if it does not tell
    """

    process: Path
    address: tuple[str, ...]


def _has_append_only_file(process: Path) -> bool:
    for descriptor in (process / "fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # a connection has ended
            if descriptor.readlink().suffix == ".aof":
                return True
    return False


def _read_address(title: str) -> tuple[str, ...]:
    if not (match := _TITLE.fullmatch(title)):
        return ()
    socket, host, port = match.groups()
    return ("-s", socket) if socket else ("-h", "127.0.0.1" if "*" in host or host == "0.0.0.0" else host, "-p", port)


def list_servers() -> Iterator[Server]:
    """Yield this machine's servers whose changes reach the disk only when they save."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has ended
            if (process / "comm").read_bytes() in (b"redis-server\n", b"valkey-server\n"):
                title = (process / "cmdline").read_text(errors="replace").partition("\0")[0].strip()
                if not (re.match(r"\w+-(rdb|aof)-|.*\[sentinel\]", title) or _has_append_only_file(process)):
                    yield Server(process, _read_address(title))


def _split(text: str) -> list[str]:
    """Return the words of what may be a shell's script."""
    try:
        return shlex.split(re.sub(r"\$\(\s*(?:cat |<)\s*([^\s)]+)\s*\)", r"$<\1", text))
    except ValueError:  # it is none
        return []


def list_logins(arguments: Sequence[str], variables: Mapping[str, str]) -> str:
    """Return a line for each place where a container with these arguments and variables may have its password."""
    named = {name: value for name, value in variables.items() if _OF_PASSWORD.fullmatch(name)}
    logins = [f"{'file' if name.endswith('_FILE') else 'text'} {value}" for name, value in named.items()]
    for words in (arguments, *map(_split, (*arguments, *variables.values()))):
        logins += [f"config {word}" for word in words if re.fullmatch(r"\S+\.conf", word)]
        for value in (value for option, value in pairwise(words) if option == "--requirepass"):
            name = re.fullmatch(r"\$\{?(\w+).*", value)
            logins += [f"text {variables[name[1]]}"] if name and name[1] in variables else []
            logins.append(f"file {value[2:]}" if value.startswith("$<") else f"text {value}")
    return "".join(f"{login}\n" for login in dict.fromkeys(logins) if "\n" not in login)
