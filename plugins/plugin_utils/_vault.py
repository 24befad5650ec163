# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads and writes files on the controller that ansible-vault may have encrypted.

ansible-core has no public way for a plugin to encrypt with the passwords that a play was given, so this file, and no
other, uses the private attribute C(_vault) of its loader.
"""

from __future__ import annotations

import os
import typing as t

from ansible.errors import AnsibleError

from ..module_utils._host import files

HEADER = b"$ANSIBLE_VAULT;"


def _is_encrypted(path: str) -> bool:
    try:
        with open(path, "rb") as stream:
            return stream.read(len(HEADER)) == HEADER
    except (FileNotFoundError, IsADirectoryError):
        return False


class Vault:
    """Files of the controller, in plain text whether they are encrypted or not.

    :arg loader: the DataLoader of an action, which has the vault passwords; without one nothing can be decrypted
    """

    def __init__(self, loader: t.Any = None) -> None:
        self._loader = loader

    def _decrypt(self, path: str, content: bytes) -> tuple[bytes, str, t.Any]:
        """Return the plain text, and the vault id and password that fit."""
        try:
            return t.cast("tuple[bytes, str, t.Any]", self._loader._vault.decrypt_and_get_vault_id(content))
        except AttributeError:
            raise ValueError(
                f"{path} is encrypted with ansible-vault, and this version of ansible-core does not let the collection"
                " decrypt it: update the collection, or run 'ansible-vault decrypt' on the file"
            ) from None
        except (AnsibleError, ValueError):
            raise ValueError(
                f"{path} is encrypted with ansible-vault, and no vault password of this run decrypts it: give the"
                " right one with --ask-vault-pass or --vault-password-file, or restore the file if it is damaged"
            ) from None

    def read(self, path: str) -> bytes:
        """Return the content of a file. Raises OSError, and ValueError when it cannot be decrypted."""
        with open(path, "rb") as stream:
            content = stream.read()
        return self._decrypt(path, content)[0] if content.startswith(HEADER) else content

    def protect(self, path: str, content: bytes, secret: bool = True) -> bytes:
        """Return what to write to a path, encrypted if the file there is. Raises as M(read) does.

        :arg secret: whether a new file is encrypted, too, if another file of its folder is
        """
        folder = os.path.dirname(path)
        models = [path]
        if secret and not os.path.exists(path) and os.path.isdir(folder):
            models = [os.path.join(folder, name) for name in sorted(os.listdir(folder))]
        model = next(filter(_is_encrypted, models), None)
        if model is None:
            return content
        with open(model, "rb") as stream:
            _plain, vault_id, password = self._decrypt(model, stream.read())
        return bytes(self._loader._vault.encrypt(content, password, vault_id))

    def write(self, path: str, content: bytes, mode: int = 0o600) -> None:
        """Replace a file in one step, encrypted as M(protect) decides; one that others may read is no secret."""
        os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
        files.write(path, self.protect(path, content, secret=not mode & 0o044), mode)
