# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Has restic's ssh use the keys of a backup's settings, and explains why it cannot log in."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import field
from pathlib import Path

from ..common.layout import RUNTIME
from ..common.lazy_dataclass import dataclass
from ..messages.errors import CtlError
from ..messages.protection import without_credentials
from ..messages.sftp import HOST_KEY_HINT, find_destination, list_host_keys

_ALIAS = "backups"  # for the server, so that its keys hold under any name and port
_OPTIONS = (
    *("BatchMode=yes", "IdentitiesOnly=yes", "IdentityAgent=none", "PreferredAuthentications=publickey"),
    *("StrictHostKeyChecking=yes", "UpdateHostKeys=no", "GlobalKnownHostsFile=/dev/null", f"HostKeyAlias={_ALIAS}"),
)
_OF_ROOT = (
    "root's own setup of ssh on this machine gets no session ({}); if the server is up, give backup.ssh_key and"
    " backup.host_key, which all machines get"
)


class LoginError(CtlError):
    """ssh gets no session with the server of an ``sftp:`` target. The text has the fix."""


@contextmanager
def _in_memory(text: str) -> Iterator[str]:
    """Yield the path of a file with this text, which only its owner reads, and which no killed process leaves."""
    with tempfile.TemporaryFile("w", encoding="utf-8", dir=RUNTIME) as file:
        file.write(text)
        file.flush()
        yield f"/proc/{os.getpid()}/fd/{file.fileno()}"  # ssh closes the descriptors that it inherits


@dataclass(frozen=True)
class Login:
    """``backup.ssh_key`` and ``backup.host_key``. Without them ssh has root's own setup."""

    ssh_key: str = field(default="", repr=False)
    host_key: str = ""

    @contextmanager
    def provide(self, location: str) -> Iterator[list[str]]:
        """Yield restic's options for a repository. A failure of the block to open a session becomes a LoginError."""
        with ExitStack() as files:
            options, log = self._prepare(location, files) if self.ssh_key else ([], "")
            try:
                yield options
            except CtlError as error:
                if "unable to start the sftp session" not in str(error):
                    raise
                reason = _explain(Path(log).read_text("utf-8", "replace")) if log else _OF_ROOT.format(error)
                raise LoginError(f"cannot use the repository {without_credentials(location)}: {reason}") from None

    def _prepare(self, location: str, files: ExitStack) -> tuple[list[str], str]:
        """Return restic's options, and the path of ssh's log: restic may end before it has passed on what ssh says."""
        if not (destination := find_destination(location)):
            raise LoginError("backup.target names no server: write sftp:USER@HOST:/PATH or sftp://USER@HOST:PORT//PATH")
        known = "".join(f"{_ALIAS} {key}\n" for key in list_host_keys(self.host_key))
        # ssh refuses a key without its last line break, which a variable has lost
        texts = (f"{self.ssh_key.strip()}\n", known, "")
        identity, hosts, log = (files.enter_context(_in_memory(text)) for text in texts)
        options = " -o".join((*_OPTIONS, f"IdentityFile={identity}", f"UserKnownHostsFile={hosts}"))
        # sftp.args would need no destination, and came with restic 0.16
        return [f"--option=sftp.command=ssh -F none -E {log} -o{options} -s -- {destination} sftp"], log


def _explain(log: str) -> str:
    """Return why ssh has not logged in with the keys of the settings, and the fix."""
    if "Host key verification failed" in log:
        return (
            "its server does not have the key in backup.host_key, and may be another one; if its key was replaced, give"
            f" {HOST_KEY_HINT}"
        )
    if "Load key" in log:
        return "ssh cannot read backup.ssh_key; give the whole content of a private key's file, with its lines"
    if "Permission denied (" in log:
        return (
            "its server does not accept backup.ssh_key; give a key without a passphrase, and add its public key to that"
            " user's ~/.ssh/authorized_keys"
        )
    return f"{' '.join(log.split())[-300:] or 'its server has ended the session'}; check the server, and backup.target"
