#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


from __future__ import annotations

DOCUMENTATION = r"""
module: machine_power
short_description: Kill or start test machines
description:
  - Ends test machines as a power failure does, or starts them again with the disk and the address that they had.
  - Works on local hosts, and on containers that C(flotilla.cluster.molecule.prepare) has prepared. It refuses any
    other host. C(docs/molecule.md) of the collection describes both.
  - Runs on the controller, whichever host the task is for.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    support: none
options:
  name:
    description: Hosts of the inventory.
    type: list
    elements: str
    required: true
  state:
    description: V(started) returns when the machines take commands, which is before their units run.
    type: str
    choices: [killed, started]
    required: true
  files:
    description:
      - A folder on the controller with a folder for each local host, named after it. Its content is copied to the
        host's root file system before the host starts for the first time, for example a seed for cloud-init.
    type: path
seealso:
  - module: flotilla.cluster.molecule_cluster
"""

EXAMPLES = r"""
---
- name: Cut the power of a machine
  flotilla.cluster.machine_power:
    name: core-02
    state: killed

- name: Start all machines that are off
  flotilla.cluster.machine_power:
    name: "{{ groups['machines'] }}"
    state: started
"""

RETURN = r"""
switched:
  description: The machines that were not in the wanted state.
  returned: success
  type: list
  elements: str
  sample: [core-02]
"""
