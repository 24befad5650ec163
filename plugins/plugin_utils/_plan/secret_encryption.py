# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Decides which of the controller's secrets encrypt_secrets.yml encrypts."""

from __future__ import annotations

import dataclasses
import os

from . import authorities
from .hosts import Cluster, Controller, Hide, Host, Write, Writing
from .settings import Pki


@dataclasses.dataclass(frozen=True)
class SecretEncryptionPlan(Writing):
    """:ivar summary: a sentence for the user"""

    summary: str


def plan_secret_encryption(host: Host, cluster: Cluster, controller: Controller) -> SecretEncryptionPlan:
    """Decide for the whole cluster. Writing a secret encrypts it."""
    settings, found = Pki.of(host.values), controller.secret_files()
    keys = [path for path in found if path.endswith(".key")]
    # keys that ansible-vault has encrypted get the passphrase, too
    open_keys = [
        path for path in keys if settings.ca_passphrase and not authorities.is_encrypted(controller.text(path))
    ]
    plain = [path for path, encrypted in found.items() if not encrypted or path in open_keys]
    problems = []
    if not found:
        problems.append(f"there are no secrets in {settings.directory}: set pki_directory, or run site.yml first")
    if not all(map(controller.encrypts, plain)):
        problems.append("this run has no password to encrypt with: add --ask-vault-pass, or set pki_ca_passphrase")
    locked = [key for key in map(controller.text, keys) if authorities.is_encrypted(key)]
    if settings.ca_passphrase and not all(authorities.public_half(key, settings.ca_passphrase) for key in locked):
        problems.append(f"pki_ca_passphrase is not the passphrase of the keys in {settings.directory}: give that one")
    writes: list[Write | Hide] = [Write(path, controller.text(path)) for path in plain]
    writes += [Hide(folder) for folder in sorted({os.path.dirname(path) for path in found})]
    return SecretEncryptionPlan(
        problems, writes, f"All secrets in {settings.directory} are encrypted. The folder can be committed."
    )
