#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: volume_info
short_description: Read where the volumes of a cluster are
description: Returns the volumes and writable folders that the cluster knows, the same as C(flotilla volume ls) shows.
options:
  application:
    description: Return only those of the application with this name.
    type: str
extends_documentation_fragment:
  - flotilla.cluster._attributes.info_module
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
  - flotilla.cluster._fleet.retry
seealso:
  - module: flotilla.cluster.volume
"""

EXAMPLES = r"""
---
- name: Require a backup of all of the shop's data
  flotilla.cluster.volume_info:
    application: shop
  register: shop
  failed_when: shop.volumes | rejectattr('last_backup') | length > 0
"""

RETURN = r"""
volumes:
  description: The volumes, by name and machine. The old copies that moves have left come last.
  returned: success
  type: list
  elements: dict
  contains:
    name:
      description: Its name in docker or podman, or the path of a folder.
      type: str
      sample: shop_data
    application:
      description: The application that it belongs to; empty for other units and for external volumes.
      type: str
      sample: shop
    machine:
      description: The name of the host that has it.
      type: str
      sample: core-01
    machine_id:
      description: The id of that machine.
      type: str
      sample: 4f1c0a5d9b1e4d0f8a2b3c4d5e6f7a8b
    present:
      description: Whether that machine is there.
      type: bool
      sample: true
    generation:
      description: A number that grows whenever it changes machines.
      type: int
      sample: 1
    size:
      description: Bytes that it took on the disk when it was last measured, which happens every hour.
      type: int
      sample: 48234496
    units:
      description: The units that use it.
      type: list
      elements: str
      sample: [shop-db@1.service]
    last_backup:
      description: When its newest backup was made, in ISO 8601; empty if it has none.
      type: str
      sample: "2026-12-20T03:30:00+00:00"
    moving_to:
      description: The id of the machine that it is moving to, or empty.
      type: str
      sample: ""
    standby:
      description: The name of the host that has its standby copy, or empty.
      type: str
      sample: core-02
    last_standby_copy:
      description: When that copy was made, in ISO 8601, or empty.
      type: str
      sample: "2026-12-20T10:41:07+00:00"
    loss:
      description: What a failover of the last day has lost, or empty.
      type: str
      sample: ""
    kept_until:
      description: For the old copy that a move has left, when it is removed, in ISO 8601. Empty for all other volumes.
      type: str
      sample: ""
    error:
      description: Why its last move or standby copy has failed, or empty.
      type: str
      sample: ""
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._fleet.client import FLEET_ARGUMENTS, RETRY_ARGUMENTS
from ..module_utils._fleet.volumes import read_volumes
from ..module_utils._http import answer


def main() -> None:
    spec = {**FLEET_ARGUMENTS, **RETRY_ARGUMENTS, "application": {"type": "str"}}
    module = AnsibleModule(argument_spec=spec, supports_check_mode=True)
    answer(module, lambda: {"volumes": read_volumes(module.params)})


if __name__ == "__main__":
    main()
