#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


from __future__ import annotations

DOCUMENTATION = r"""
module: molecule_cluster
short_description: Create, prepare or destroy the machines of a Molecule scenario (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Does the work of the playbooks C(flotilla.cluster.molecule.create), C(prepare) and C(destroy), which a scenario
    should use instead. C(docs/molecule.md) of the collection describes them.
  - Runs on the controller and reads the platforms from the scenario that Molecule is running.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  check_mode:
    support: none
  diff_mode:
    support: none
options:
  step:
    description: What to do.
    type: str
    required: true
    choices:
      create: Create a systemd-nspawn host for each platform, and write the inventory. Needs root on Debian.
      prepare: Make the containers of the docker or podman driver fit for C(site.yml), and write the inventory.
      check: Fail if the inventory leads to other machines or secrets than the scenario's own.
      destroy: Remove what V(create) made.
seealso:
  - module: flotilla.cluster.machine_power
"""

EXAMPLES = r"""
---
- name: Create the hosts of the scenario
  flotilla.cluster.molecule_cluster:
    step: create
"""

RETURN = r"""
machines:
  description: The names of the scenario's machines after the step.
  returned: success
  type: list
  elements: str
  sample: [core-01, core-02, core-03]
"""
