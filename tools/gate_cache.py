# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the gate keeps on this machine, outside git: a copy of the commit under test, and the suites' results.

Its folder is ``/var/cache/flotilla/gate``, or ``FLOTILLA_GATE_CACHE``.
"""

import contextlib
import dataclasses
import fcntl
import hashlib
import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from checkout import git
from lanes import Outcome

RELEASE = re.compile(r"Release \d+\.\d+\.\d+")


def list_objects(commit: str) -> dict[str, str]:
    """Return the mode and the hash of each file of a commit, by its path."""
    entries = git("ls-tree", "-r", "-z", commit).split("\0")
    return {path: content for content, _tab, path in (entry.partition("\t") for entry in entries if entry)}


def digest_inputs(inputs: Iterable[str], objects: Mapping[str, str]) -> str:
    """Return a name that changes with the names, modes and contents of these files."""
    return hashlib.sha256("\0".join(f"{objects[path]} {path}" for path in inputs).encode()).hexdigest()[:16]


class Cache:
    """The folder that holds all this. Every user can read it, as some tests are not root."""

    def __init__(self) -> None:
        self._folder = Path(os.environ.get("FLOTILLA_GATE_CACHE", "/var/cache/flotilla/gate"))
        #: It stays, with its .venv and caches.
        self.checkout = self._folder / "checkout"

    @contextlib.contextmanager
    def freeze(self, commit: str) -> Iterator[None]:
        """Check a commit out, and keep other runs away. Raises ValueError while another run has the cache."""
        self.checkout.mkdir(parents=True, exist_ok=True)
        with (self._folder / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError as error:
                raise ValueError(f"another run uses {self._folder}: wait for it, or interrupt it") from error
            git("-C", self.checkout, "init", "--quiet")
            git("-C", self.checkout, "fetch", "--quiet", Path.cwd(), commit)
            git("-C", self.checkout, "checkout", "--quiet", "--force", "--detach", commit)
            git("-C", self.checkout, "clean", "--quiet", "--force", "-d")
            yield

    def _locate(self, suite: str, inputs: str) -> Path:
        return self._folder / "results" / suite / f"{inputs}.json"

    def read(self, suite: str, inputs: str, commit: str) -> Outcome | None:
        """Return the outcome of a suite with these inputs. A failure counts only on the commit that had it."""
        with contextlib.suppress(FileNotFoundError):
            content = json.loads(self._locate(suite, inputs).read_text())
            if content["outcome"]["passed"] or content["commit"] == commit:
                return Outcome(**content["outcome"])
        return None

    def write(self, outcome: Outcome, inputs: str, commit: str) -> None:
        """Keep an outcome, in one step."""
        path = self._locate(outcome.suite, inputs)
        path.parent.mkdir(parents=True, exist_ok=True)
        draft = path.with_suffix(".draft")
        draft.write_text(json.dumps({"commit": commit, "outcome": dataclasses.asdict(outcome)}))
        draft.replace(path)

    def forget(self, suite: str, inputs: str) -> None:
        """Delete an outcome, if there is one."""
        self._locate(suite, inputs).unlink(missing_ok=True)

    def mark_green(self, commit: str, green: bool) -> None:
        """Note whether all changes up to a commit have passed the gate."""
        mark = self._folder / "green" / commit
        mark.parent.mkdir(exist_ok=True)
        if green:
            mark.touch()
        else:
            mark.unlink(missing_ok=True)

    def find_base(self) -> str:
        """Return the newest commit before HEAD that has passed the gate here or is a release; "" if there is none."""
        for line in git("log", "--first-parent", "--skip=1", "--format=%H %s").splitlines():
            commit, _space, subject = line.partition(" ")
            if (self._folder / "green" / commit).exists() or RELEASE.fullmatch(subject):
                return commit
        return ""
