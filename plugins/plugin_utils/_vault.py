# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Encrypts and decrypts in the format of ansible-vault, with Ansible's filters ``vault`` and ``unvault``.

It finds a run's vault passwords by a class that ansible-core does not document.
"""

from __future__ import annotations

import dataclasses
import os
import typing as t

from ansible.errors import AnsibleError, AnsiblePromptInterrupt
from ansible.parsing import vault
from ansible.template import Templar, trust_as_template
from ansible.utils.display import Display

#: For the second prompt. A program that answers only the first one would wait for ever.
_PROMPT_SECONDS = 600


@dataclasses.dataclass(frozen=True)
class Password:
    """A password in the format of ansible-vault, and its vault id. ``is_typed``: it was given at a prompt."""

    label: str
    secret: bytes = dataclasses.field(repr=False)
    is_typed: bool = False


def list_passwords() -> list[Password]:
    """Return the vault passwords that the run was given. Raises ValueError.

    The filter ``vault`` encrypts only with a password that the caller has, and ``ansible-vault`` would not know what
    ``--ask-vault-pass`` has read. The context's names are public, but ansible-core's manual does not have them.
    """
    try:
        return [
            Password(str(label), bytes(one.bytes), isinstance(one, vault.PromptVaultSecret))
            for label, one in vault.VaultSecretsContext.current().secrets
        ]
    except (AttributeError, ReferenceError, TypeError) as error:
        raise ValueError(
            f"this version of ansible-core has changed how plugins use ansible-vault ({error}): update the collection"
            " flotilla.cluster, or use a version of ansible-core that its docs/support.md names"
        ) from None


def confirm(password: Password) -> None:
    """Ask for a typed password again, as ansible-playbook asks only once. Raises AnsibleError if the two differ."""
    if "AWX_ISOLATED_DATA_DIR" in os.environ:  # ansible-runner has a terminal, and answers only prompts that it knows
        return
    prompt = "To encrypt the cluster's secrets, repeat the Vault password: "
    try:
        again = Display().prompt_until(prompt, private=True, seconds=_PROMPT_SECONDS)
    except AnsiblePromptInterrupt:
        raise
    except AnsibleError:  # there is no terminal, so a program has given the password
        return
    if again.strip() != password.secret:
        problem = "the two vault passwords differ" if again else "the vault password was not repeated"
        raise AnsibleError(f"{problem}, so nothing was encrypted: run the command again, or use --vault-password-file")


def _evaluate(expression: str, **variables: str) -> t.Any:
    return Templar(variables=variables).evaluate_expression(trust_as_template(expression))


def read_encrypt_identity() -> str:
    """Return the vault id that the user has chosen for encrypting; "" for none."""
    return str(_evaluate("lookup('config', 'DEFAULT_VAULT_ENCRYPT_IDENTITY')") or "")


def _apply_filter(name: str, content: bytes, password: Password) -> bytes:
    text, secret = (data.decode(errors="surrogateescape") for data in (content, password.secret))
    expression = f"text | ansible.builtin.{name}(secret, vault_id=label)"
    return str(_evaluate(expression, text=text, secret=secret, label=password.label)).encode(errors="surrogateescape")


def encrypt(content: bytes, password: Password) -> bytes:
    """Return the content as ansible-vault writes it."""
    return _apply_filter("vault", content, password)


def decrypt(content: bytes, password: Password) -> bytes | None:
    """Return the plain text of what ansible-vault has encrypted; None if it is damaged or has another password."""
    try:
        plain = _apply_filter("unvault", content, password)
    except AnsibleError:
        return None
    return None if plain == content else plain  # the filter hands back what it does not take for encrypted
