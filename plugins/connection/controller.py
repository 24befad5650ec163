# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Ansible's local connection without privilege escalation."""

from __future__ import annotations

DOCUMENTATION = r"""
name: controller
short_description: Run tasks on the controller as the user who runs Ansible (internal)
author:
  - flotilla.cluster contributors (@flotilla-cluster)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Runs tasks as P(ansible.builtin.local#connection) does, but never becomes another user.
  - The keyword C(become) cannot ensure this, as the variable C(ansible_become) of an inventory overrides it.
    Neither can a variable of the task, as C(-e) overrides that.
  - The collection uses it for all tasks that it delegates to the controller.
extends_documentation_fragment:
  - ansible.builtin.connection_pipelining
"""

EXAMPLES = r"""
- name: Create a folder on the controller, also with ansible_become in the inventory
  ansible.builtin.file:
    path: backups
    state: directory
    mode: "0700"
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
"""

from ansible.plugins.connection import local


class Connection(local.Connection):
    """A local connection that has no become plugin."""

    def set_become_plugin(self, plugin: object) -> None:
        """Ignore the plugin that Ansible has chosen for the task."""
