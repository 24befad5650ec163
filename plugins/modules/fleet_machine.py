#!/usr/bin/python
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: fleet_machine
short_description: Drain a machine of a fleet, and set its metadata
description:
  - Takes all units off a machine and waits until they run elsewhere, so that it can be switched off without loss, and
    lets it be used again. Sets metadata for units to choose by.
  - Needs this collection's fleetd. Upstream's cannot drain.
options:
  machine:
    description:
      - Name of the machine's host, its address, its id, or a prefix of that.
      - If it is not given, the machine that the module runs on.
    type: str
  drained:
    description:
      - Whether the machine is to have no unit, and get none.
      - If it is not given, that stays as it is.
    type: bool
  move_volumes:
    description:
      - Whether a drain moves the volumes of the machine's units to other machines. Otherwise units with data stop, and
        wait for the end of the drain, which is what a reboot needs.
      - Writable folders of the machine never move by themselves; see M(flotilla.cluster.volume).
    type: bool
    default: true
  metadata:
    description:
      - Metadata to set. An empty value removes a key; keys that are not named stay.
      - It overrides the machine's own configuration, and stays when its fleetd restarts.
    type: dict
    default: {}
  wait:
    description:
      - Whether to wait until the units that leave the machine, or come to it, are up. The module fails if one is not.
      - A drain with O(move_volumes=true) also waits until other machines have the standby copies that this one had.
      - It also waits and fails if the machine is as wanted already.
    type: bool
    default: true
  allow_downtime:
    description:
      - Whether to succeed although units are down, such as those that stick to a machine which is drained for a reboot.
        They are returned in RV(homeless).
      - A drained machine has to be empty in any case, and a unit that is still on its way at O(timeout) is a failure.
    type: bool
    default: false
  timeout:
    description: Timeout in seconds. It begins anew after a backup or a job's run for which a drain has waited.
    type: float
    default: 300
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
seealso:
  - module: flotilla.cluster.fleet_machine_info
"""

EXAMPLES = r"""
---
- name: Take all units off this machine
  flotilla.cluster.fleet_machine:
    drained: true

- name: Let it be used again, and say where it stands
  flotilla.cluster.fleet_machine:
    drained: false
    metadata:
      rack: "12"
"""

RETURN = r"""
machine:
  description: The machine as it is then.
  returned: success
  type: dict
  sample:
    id: 4f1c0a5d9b1e4d0f8a2b3c4d5e6f7a8b
    name: core-01
    primary_ip: 192.0.2.11
    metadata:
      rack: "12"
    draining: false
    warnings: []
homeless:
  description: With O(allow_downtime=true), the units that are down, and why. Otherwise it is empty.
  returned: success
  type: dict
  sample:
    db.service: "Unit db.service cannot be scheduled: sticks to machine core-01, which is being drained"
"""
