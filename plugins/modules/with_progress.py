#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: with_progress
short_description: Run a slow module, and show that it is still running (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Runs another module on the host, and prints a line with the host, the task's name and the elapsed time to standard
    error every 20 seconds until it ends. The roles of this collection use it for downloads and package installations.
  - Unlike the keywords C(async) and C(poll), it returns as soon as the module ends, and works in check mode.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  check_mode:
    support: partial
    details: As far as the other module supports it.
  diff_mode:
    support: partial
    details: As far as the other module supports it.
  idempotent:
    support: partial
    details: As far as the other module is.
options:
  module:
    description: The full name of the module. Its action plugin, if it has one, and its C(module_defaults) are not used.
    type: str
    required: true
  options:
    description: The options of the module.
    type: dict
    default: {}
"""

EXAMPLES = r"""
---
- name: Install PostgreSQL
  flotilla.cluster.with_progress:
    module: ansible.builtin.apt
    options:
      name: postgresql
"""

RETURN = r"""
changed:
  description: Whether the module has changed something. All its other return values are passed on as well.
  returned: success
  type: bool
  sample: true
"""
