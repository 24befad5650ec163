# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
name: secret
short_description: One of the cluster's secrets on the controller
author:
  - flotilla.cluster contributors (@flotilla-cluster)
description:
  - Reads a file of C(pki_directory) as the collection's plays do. It may be plain, encrypted with ansible-vault or
    C(pki_ca_passphrase), or come from C(pki_secrets).
  - The key of a CA that C(pki_ca_passphrase) encrypts is returned in the encrypted form that openssl reads.
options:
  _terms:
    description: Names of files in the folder, such as V(etcd-users/root).
    type: list
    elements: str
    required: true
"""

EXAMPLES = r"""
---
- name: Write a key as etcd's user root
  flotilla.cluster.etcd_kv:
    keys: {/shop/open: "yes"}
    username: root
    password: "{{ lookup('flotilla.cluster.secret', 'etcd-users/root') }}"
"""

RETURN = r"""
_list:
  description: The text of each file, without the last line break.
  type: list
  elements: str
"""

import typing as t

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase

from ..plugin_utils import _variables
from ..plugin_utils._plan.controller import store_of, unreadable

# Only these are templated, as any other variable may use this lookup.
NEEDED = (
    *("inventory_dir", "playbook_dir", "fleet_etcd_auth_directory"),
    *("pki_cluster", "pki_directory", "pki_ca_passphrase", "pki_secrets"),
)


class LookupModule(LookupBase):
    """The plugin."""

    def run(self, terms: list[str], variables: dict[str, t.Any] | None = None, **kwargs: t.Any) -> list[str]:
        """Return what RETURN describes."""
        templar: t.Any = self._templar
        given = {name: templar.template(variables[name]) for name in NEEDED if variables and name in variables}
        values, _errors = _variables.read(
            given, lambda known: templar.copy_with_new_env(available_variables=known).template
        )
        store = store_of(values, given)
        try:
            return [store.read(store.path(name)).decode().rstrip() for name in terms]
        except (OSError, ValueError) as error:
            raise AnsibleLookupError(unreadable(error)) from None
