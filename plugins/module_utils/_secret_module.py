# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""For modules whose parameters hold secrets among other texts.

Ansible's ``no_log`` is for a parameter that is a secret as a whole. Of a dictionary or a list it takes every text for a
secret, and since ansible-core 2.22 masks all of them in whatever the play prints later. A part of a secret, such as one
line of a file in a unit's journal, is masked by no release.
"""

from __future__ import annotations

import typing as t

from ansible.module_utils.basic import AnsibleModule

MASK = "********"


def masked(value: t.Any, secrets: t.Sequence[str]) -> t.Any:
    """Return the value with each of the secrets masked, in this order."""
    if isinstance(value, str):
        for secret in secrets:
            value = value.replace(secret, MASK)
    elif isinstance(value, t.Mapping):
        return {key: masked(inner, secrets) for key, inner in value.items()}
    elif isinstance(value, (list, tuple)):
        return [masked(inner, secrets) for inner in value]
    return value


class SecretModule(AnsibleModule):
    """Keeps all parameters out of the host's log, and out of the result until ``hide`` was called."""

    def __init__(self, **options: t.Any) -> None:
        self._secrets: t.Sequence[str] = ()
        self._shown: t.Mapping[str, t.Any] = {}
        AnsibleModule.__init__(self, **options)

    def hide(self, secrets: t.Collection[str] = (), **instead: t.Any) -> None:
        """Say what nobody is to see.

        :param secrets: masked wherever they turn up in the result
        :param instead: what the result has in place of these parameters
        """
        # a longer one may hold a shorter one
        self._secrets = sorted(set(secrets) - {""}, key=len, reverse=True)
        self._shown = {**self.params, **instead}

    def log(self, msg: str, log_args: dict[str, t.Any] | None = None) -> None:
        """Log that the module runs, without ``msg``: it has the parameters before ``hide`` could be called."""
        AnsibleModule.log(self, "Invoked")

    def warn(self, warning: str, **more: t.Any) -> None:
        super().warn(masked(warning, self._secrets), **more)

    def exit_json(self, **result: t.Any) -> t.NoReturn:
        self.params = masked(self._shown, self._secrets)
        super().exit_json(**masked(result, self._secrets))

    def fail_json(self, msg: str, **result: t.Any) -> t.NoReturn:
        self.params = masked(self._shown, self._secrets)
        super().fail_json(masked(msg, self._secrets), **masked(result, self._secrets))
