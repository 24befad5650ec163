#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: volume
short_description: Move, copy or remove a volume of a cluster
description:
  - Does what C(flotilla volume) does with C(move), C(cp) and C(rm). Empty volumes are made by the units
    that use them.
  - A move copies the volume while its units run, stops them, copies the rest, and waits until they are up again. All
    volumes of these units move together.
  - Run it on one machine of the cluster, with C(run_once).
options:
  name:
    description: Its name in docker or podman, or the path of a folder of a machine.
    type: str
    required: true
  machine:
    description:
      - The machine that is to have it, by the name of its host, its address, its id, or a prefix of that.
      - If it is not given, the module only requires that the volume exists.
    type: str
  source:
    description: The name or id of the machine that has it now, if several have a volume of that name.
    type: str
    default: ""
  copy_of:
    description:
      - A volume or folder of O(machine), to which nothing may write. If the cluster knows no volume O(name), it
        is made as a copy of that. Otherwise it is ignored.
      - To bring a folder of the controller, first copy it to the machine.
    type: str
  state:
    description:
      - With V(absent), the volume is removed B(with its data). That is refused while a unit uses it.
      - Of a folder, and of a volume on a machine that is away, only the cluster's record is removed. Units that wait
        for it then start without its data.
    type: str
    choices: [present, absent]
    default: present
  timeout:
    description:
      - Seconds to wait for a move. After them the module fails, and the cluster goes on with the move.
      - The wait for a job's run, before the move begins, does not count.
    type: float
    default: 3600
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
seealso:
  - module: flotilla.cluster.volume_info
  - module: flotilla.cluster.restore
  - module: flotilla.cluster.fleet_machine
"""

EXAMPLES = r"""
---
- name: Have the shop's database on the machine with the large disk
  flotilla.cluster.volume:
    name: shop_data
    machine: core-03
  run_once: true

- name: Fill the database's volume before the first deployment
  flotilla.cluster.volume:
    name: shop_data
    machine: core-03
    copy_of: /opt/shop/pgdata
  run_once: true

- name: Remove the data of an application that has ended
  flotilla.cluster.volume:
    name: wiki_data
    state: absent
  run_once: true
"""

RETURN = r"""
units:
  description: The units that were stopped for the move, or would be.
  returned: success
  type: list
  elements: str
  sample: [shop-db@1.service]
"""
