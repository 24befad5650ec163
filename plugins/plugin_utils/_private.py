# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""All that the collection uses of ansible-core beyond its API for plugins. No other file may.

ansible-core has no public way for a plugin to do these three things. tests/releases notices when a release changes one:

* Encrypt with the vault passwords of a run. After a change, the functions here raise ValueError with a sentence.
* Keep packed modules and their bytecode between runs (``_cache.py``). After a change, plays only take longer.
* Hide a result without hiding the task's failures, too.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import typing as t
from pathlib import Path

from ansible.errors import AnsibleError

#: Key of a result that keeps callbacks from printing it.
NO_LOG = "_ansible_no_log"
#: What Ansible calls a module that it has packed, and what the name of its zip on a host contains.
PACKED, PAYLOAD = "ansible_collections.flotilla.cluster.plugins.modules.{}-*", "_payload.zip"
#: Stands near the top of Ansible's wrapper, before all that a user has written.
MARK = b"\n_ANSIBALLZ_WRAPPER = True"


def packed_modules(builtin: Path) -> Path | None:
    """Return the folder in which this run keeps the modules that it has packed.

    It is None where they cannot be shared with other runs: when a playbook, a role or a setting brings module_utils,
    which Ansible would pack in place of its own, or when this version of ansible-core does not tell.

    :arg builtin: the folder of ansible-core's own module_utils
    """
    try:
        from ansible import constants
        from ansible.plugins.loader import module_utils_loader

        paths = [Path(path) for path in module_utils_loader.print_paths().split(os.pathsep) if os.path.isdir(path)]
        folder = Path(vars(constants)["DEFAULT_LOCAL_TMP"], "ansiballz_cache")
    except (AttributeError, ImportError, KeyError, TypeError):
        return None
    return folder if all(path.resolve().is_relative_to(builtin) for path in paths) else None


def with_prelude(wrapper: bytes, program: str) -> bytes:
    """Return Ansible's wrapper of a module so that it runs a program first. Anything else stays as it is."""
    return wrapper.replace(MARK, f"\nexec({program!r}, {{'__name__': '_prelude'}})".encode() + MARK, 1)


@dataclasses.dataclass(frozen=True)
class Password:
    """A password in the format of ansible-vault, and its vault id."""

    label: str
    secret: bytes = dataclasses.field(repr=False)


@contextlib.contextmanager
def _vault_api() -> t.Iterator[None]:
    try:
        yield
    except (AttributeError, ImportError, TypeError) as error:
        raise ValueError(
            f"this version of ansible-core has changed how plugins use ansible-vault ({error}): update the collection"
            " flotilla.cluster, or use a version of ansible-core that its docs/support.md names"
        ) from None


def vault_passwords(loader: t.Any) -> list[Password]:
    """Return the vault passwords that the run was given, from the DataLoader of a plugin."""
    with _vault_api():
        return [Password(str(label), bytes(secret.bytes)) for label, secret in loader._vault.secrets or ()]


def encrypt_identity() -> str:
    """Return the vault id that the user has chosen for encrypting; "" for none."""
    with _vault_api():
        from ansible import constants

        return str(t.cast("t.Any", constants).DEFAULT_VAULT_ENCRYPT_IDENTITY or "")


def encrypt(content: bytes, password: Password) -> bytes:
    """Return the content as ansible-vault writes it."""
    with _vault_api():
        from ansible.parsing import vault

        api: t.Any = vault
        return bytes(api.VaultLib().encrypt(content, api.VaultSecret(password.secret), password.label))


def decrypt(content: bytes, password: Password) -> bytes | None:
    """Return the plain text of what ansible-vault has encrypted; None if it is damaged or has another password."""
    with _vault_api():
        from ansible.parsing import vault

        api: t.Any = vault
        try:
            return bytes(api.VaultLib([(password.label, api.VaultSecret(password.secret))]).decrypt(content))
        except (AnsibleError, ValueError):
            return None
