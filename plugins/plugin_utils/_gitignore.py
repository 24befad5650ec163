# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Keeps a block in the .gitignore of a folder on the controller, so that ``git add -A`` takes no plain secret."""

from __future__ import annotations

import fcntl
import fnmatch
import os
import re
import subprocess
import typing as t

BEGIN = "# BEGIN flotilla.cluster: git ignores these files unless they are encrypted. Plays rewrite this block.\n"
END = "# END flotilla.cluster\n"
BLOCK = re.compile(f"^# BEGIN flotilla.cluster.*?\n(.*?)^{END}", re.MULTILINE | re.DOTALL)


def literal(name: str) -> str:
    """Return the pattern that matches exactly this file name."""
    return re.sub(r"([\\*?\[ ])", r"\\\1", name)


def matches(name: str, patterns: t.Iterable[str]) -> bool:
    """Return whether one of these patterns of git matches a file directly in the folder."""
    return any(fnmatch.fnmatchcase(f"/{name}", re.sub(r"\\(.)", r"[\1]", pattern)) for pattern in patterns)


def updated(text: str, patterns: t.Iterable[str], visible: t.Iterable[str]) -> str:
    """Return the text of a .gitignore whose block has these patterns, too. Lines outside the block stay.

    :arg visible: names of the files that git may see although a pattern matches them
    """
    found = BLOCK.search(text.replace("\r\n", "\n"))
    hidden = sorted({*patterns, *(line for line in (found[1].splitlines() if found else ()) if line[:1] != "!")})
    shown = [f"!/{literal(name)}" for name in sorted(visible) if matches(name, hidden)]
    block = BEGIN + "".join(f"{line}\n" for line in (*hidden, *shown)) + END
    if not found:
        return text + ("\n" if text and not text.endswith("\n") else "") + block
    return text if found[0] == block else found.string[: found.start()] + block + found.string[found.end() :]


def update(folder: str, patterns: t.Iterable[str], visible: t.Callable[[], t.Iterable[str]]) -> None:
    """Write what ``updated`` returns, if that is new. Raises OSError.

    :arg visible: is called while the file is locked against other plays and their workers
    """
    handle = os.open(os.path.join(folder, ".gitignore"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
    with open(handle, "r+", encoding="utf-8", errors="surrogateescape", newline="") as stream:
        fcntl.flock(stream, fcntl.LOCK_EX)
        before = stream.read()
        # somebody has encrypted all files of the folder, this one included
        after = updated("" if before.startswith("$ANSIBLE_VAULT;") else before, patterns, visible())
        if after != before:
            stream.seek(0)
            stream.write(after)
            stream.truncate()


def list_once_containing(folder: str, names: t.Iterable[str], texts: t.Iterable[str]) -> list[str]:
    """Return the tracked files among these of a folder that have one of some texts in git's index or its history."""

    def git(*words: str) -> str:
        command = ["git", "-C", folder, "--literal-pathspecs", *words]
        try:  # it fails outside of a repository
            return os.fsdecode(subprocess.run(command, capture_output=True, check=False).stdout)
        except FileNotFoundError:  # without git nothing is committed from here
            return ""

    pattern = "|".join(text.replace("$", "[$]") for text in texts)
    return [
        name
        for name in sorted({*names}.intersection(git("ls-files", "-z").split("\0")))
        if git("grep", "--cached", "-lE", "-e", pattern, "--", name) or git("log", "-1", f"-G{pattern}", "--", name)
    ]
