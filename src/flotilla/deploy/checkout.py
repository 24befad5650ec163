# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds out where a project comes from: its files, its folder, and its git repository."""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
from collections.abc import Sequence

from ..compose.config import Config
from ..messages.origin import Checkout, Origin

# https://USER:PASSWORD@HOST:PORT/PATH, ssh://USER@HOST:PORT/PATH and USER@HOST:PATH
_URL = re.compile(r"(?:[\w+]+://(?:.*@)?(?P<host>[^/:]*)(?::\d+)?|(?:.*@)?(?P<ssh_host>[^/:]+):)?(?P<path>[^?#]*)")


def _ask_git(folder: str, *words: str) -> str:
    """Return what git prints; "" outside of a repository, or without git."""
    try:
        done = subprocess.run(
            ["git", "-C", folder, *words],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=10,
            check=False,  # without a repository there is nothing to tell
        )
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return "" if done.returncode else done.stdout.strip()


def commit_of(folder: str) -> str:
    """Return the id of the commit that is checked out, with "-dirty" if files differ from it; "" outside of git."""
    return _ask_git(folder, "describe", "--always", "--dirty", "--abbrev=40", "--exclude=*")


def normalize_url(url: str) -> str:
    """Return host and path of a repository, which are the same in all spellings of its URL."""
    match = _URL.match(url)
    assert match is not None  # each part is optional
    return f"{match['host'] or match['ssh_host'] or ''}/{match['path'].strip('/').removesuffix('.git')}".lower()


def _digest(text: str) -> str:
    return hashlib.sha256(os.fsencode(text)).hexdigest()[:16]


def _locate(folder: str) -> tuple[tuple[str, ...], str, str]:
    """Return ``repositories``, ``first_commit`` and ``folder`` of an origin."""
    is_shallow, _newline, within = _ask_git(folder, "rev-parse", "--is-shallow-repository", "--show-prefix").partition(
        "\n"
    )
    remotes = _ask_git(folder, "config", "--get-regexp", r"^remote\..*\.url$").splitlines() if is_shallow else []
    repositories = tuple(sorted({_digest(normalize_url(line.partition(" ")[2])) for line in remotes}))
    first = _ask_git(folder, "rev-list", "--first-parent", "--max-parents=0", "HEAD") if is_shallow == "false" else ""
    return (
        repositories,
        first and _digest(first),
        _digest(within if repositories or first else os.path.realpath(folder)),
    )


def _has_files(path: str) -> bool:
    return os.path.isfile(path) or any(files for _folder, _folders, files in os.walk(path))


def describe_checkout(config: Config, files: Sequence[str], earlier: Origin | None) -> Checkout:
    """Return what the disk says of a project.

    :param files: the absolute paths of its compose files
    :param earlier: the origin of the application's current release
    """

    def locate(path: str) -> str:
        return os.path.join(config.folder, os.path.expanduser(path))

    names = tuple(dict.fromkeys(os.path.relpath(path, config.folder) for path in files))
    mounts = (mount for service in config.model["services"].values() for mount in service.get("volumes") or ())
    sources = {
        str(mount.get("source") or "/") for mount in mounts if mount["type"] == "bind" and mount.get("read_only")
    }
    paths = sorted({os.path.normpath(source) for source in sources if not source.startswith("/")})
    repositories, first_commit, folder = _locate(config.folder)
    filled = tuple(path for path in paths if _has_files(locate(path)))
    others = (name for name in (earlier.files if earlier else ()) if name not in names)
    return Checkout(
        Origin(names, False, repositories, first_commit, folder, filled),
        unread_files=tuple(name for name in others if os.path.exists(locate(name))),
        missing_paths=tuple(path for path in paths if not os.path.exists(locate(path))),
    )
