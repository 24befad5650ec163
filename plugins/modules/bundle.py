#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: bundle
short_description: Install Python and the cluster's programs on a host that has no package manager
description:
  - Sends the bundle that C(make bundle) has built over Ansible's connection, verifies it, unpacks it below
    C(/opt/flotilla/bundle), and makes it the current one in one step. Nothing is restarted.
  - The one before stays. Giving its archive again goes back to it.
  - The host needs a shell, coreutils, util-linux, tar, gzip and glibc 2.36, and no Python.
options:
  src:
    description:
      - The archive on the controller, or a folder with one for each architecture. Its manifest, a C(.json) file, has
        to be beside it.
      - A relative path begins where Ansible was started. With V("") nothing happens.
    type: str
    required: true
extends_documentation_fragment:
  - flotilla.cluster._attributes
notes:
  - The host has to have C(ansible_python_interpreter=/opt/flotilla/bundle/current/bin/python3).
  - Check mode fails on a host that has no bundle yet, as no later task could run there.
seealso:
  - module: flotilla.cluster.host_info
"""

EXAMPLES = r"""
---
- name: Install the bundle before any task that needs Python
  flotilla.cluster.bundle:
    src: dist
"""

RETURN = r"""
version:
  description: The name of its folder, which is the beginning of the archive's SHA-256.
  returned: when O(src) is not empty
  type: str
  sample: 9f2c7be01d34
"""
