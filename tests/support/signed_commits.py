# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Signed commits, without which no cluster deploys from ``git://``."""

import subprocess
from pathlib import Path

#: The file for ``git_signers``, relative to a clone.
SIGNERS = ".git/signers"


def sign_commits(clone: Path) -> None:
    """Have git sign all further commits of a clone, with a new key that ``SIGNERS`` allows."""
    key = clone.resolve() / ".git/signing-key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    (clone / SIGNERS).write_text(f"a@example.org {key.with_suffix('.pub').read_text()}")
    for setting in (("gpg.format", "ssh"), ("user.signingKey", str(key)), ("commit.gpgSign", "true")):
        subprocess.run(["git", "config", *setting], cwd=clone, check=True)
