# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
name: default_pki_directory
short_description: The folder in which hosts have keys and certificates by default
author:
  - flotilla.cluster contributors (@flotilla-cluster)
description:
  - The default of C(pki_host_directory), for roles and plays that run without role P(flotilla.cluster.pki#role).
"""

EXAMPLES = r"""
---
- name: Show where certificates are
  ansible.builtin.debug:
    msg: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}"
"""

RETURN = r"""
_list:
  description: The folder.
  type: list
  elements: str
"""

import typing as t

from ansible.plugins.lookup import LookupBase

from ..module_utils._pki.directory import PKI_DIRECTORY


class LookupModule(LookupBase):
    """The plugin."""

    def run(self, terms: list[str], variables: dict[str, t.Any] | None = None, **kwargs: t.Any) -> list[str]:
        """Return what RETURN describes."""
        return [PKI_DIRECTORY]
