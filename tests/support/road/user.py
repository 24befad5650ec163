# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A person without root at this computer, who has installed the collection and its commands as docs/install.md says."""

import contextlib
import os
import select
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from support import collection, docker_compose
from support.commands import done

NAME, UID = "ada", 60123
SECONDS = 1800
# The account exists only in the mount namespace of its commands, so the machine's own users stay as they are.
_LOG_IN = (
    'mount --bind "$HOME/.passwd" /etc/passwd; mount --bind "$HOME/.group" /etc/group;'
    f' exec setpriv --reuid={UID} --regid={UID} --clear-groups --no-new-privs "$@"'
)


@dataclass
class User:
    """``environment`` is all that the user's commands get. Nothing of the checkout is in it."""

    home: Path
    environment: dict[str, str]

    def run(self, *words: str, cwd: Path | None = None, stdin: str = "", fails: bool = False) -> str:
        """Run a command that must succeed, and return its output. With ``fails`` it must fail: return its errors."""
        ended = subprocess.run(
            ["unshare", "--mount", "sh", "-ec", _LOG_IN, "sh", *words],
            cwd=cwd or self.home,
            env=self.environment,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=SECONDS,
            check=False,
        )
        said = f"{' '.join(words)} ended with {ended.returncode}:\n{ended.stdout[-6000:]}{ended.stderr[-6000:]}"
        assert (ended.returncode != 0) == fails, said
        return ended.stdout + ended.stderr if fails else ended.stdout

    def converse(self, *words: str, answers: Mapping[str, str]) -> str:
        """Run a command that must succeed at a terminal, and return what it shows. ``answers`` are by their prompts."""
        (ours, theirs), deadline = os.openpty(), time.monotonic() + SECONDS / 3
        command, shown = ["unshare", "--mount", "sh", "-ec", _LOG_IN, "sh", *words], b""
        terminal = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
        with subprocess.Popen(
            command, cwd=self.home, env=self.environment, start_new_session=True, **terminal
        ) as child:
            # it does not wait for the end of the output: a shared connection of ssh may keep the terminal open
            while (is_readable := select.select([ours], [], [], 0.2)[0]) or child.poll() is None:
                if is_readable:
                    shown += os.read(ours, 65536)
                    if prompt := next((prompt for prompt in answers if shown.endswith(prompt.encode())), ""):
                        os.write(ours, f"{answers[prompt]}\n".encode())
                elif time.monotonic() > deadline:
                    child.kill()
        os.close(ours)
        os.close(theirs)
        assert child.returncode == 0, (
            f"{' '.join(words)} ended with {child.returncode}:\n{shown[-9000:].decode(errors='replace')}"
        )
        return shown.decode()

    def own(self, path: Path) -> None:
        """Give the user a file or folder that the test has written."""
        done("chown", "-R", f"{UID}:{UID}", str(path), timeout=SECONDS)

    def write(self, path: Path, text: str) -> None:
        """Write a file that belongs to the user."""
        path.write_text(text)
        self.own(path)


def _install(home: Path) -> None:
    """Install into a virtual environment of Debian's Python: that of .venv may be below /root."""
    installed = collection.install(home / ".ansible/collections")
    collection.create_debian_venv(home / "venv", "ansible-core", str(installed / "src"))
    shutil.copy(docker_compose.folder() / "docker-compose", home / "venv/bin")


@contextlib.contextmanager
def create_user() -> Iterator[User]:
    """Make the user with a home folder, which is removed after the block. Needs root."""
    with tempfile.TemporaryDirectory(prefix=f"{NAME}-", dir="/tmp") as folder:
        home = Path(folder)
        (home / ".passwd").write_text(f"{Path('/etc/passwd').read_text()}{NAME}:x:{UID}:{UID}::{home}:/bin/sh\n")
        (home / ".group").write_text(f"{Path('/etc/group').read_text()}{NAME}:x:{UID}:\n")
        _install(home)
        variables = {"HOME": folder, "USER": NAME, "LOGNAME": NAME, "SHELL": "/bin/sh", "LANG": "C.UTF-8"}
        user = User(home, {**variables, "PATH": f"{home}/venv/bin:/usr/bin:/bin"})
        user.own(home)
        yield user
