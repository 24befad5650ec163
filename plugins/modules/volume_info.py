#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: volume_info
short_description: Read where the volumes of a cluster are
description: Returns all volumes, writable folders and copies that machines have, as C(flotilla volume ls) shows.
options:
  application:
    description: Return only those of the application with this name.
    type: str
  refresh:
    description:
      - Whether all machines first say what they have, which needs the role deploy. The cluster corrects its records
        by that, as it does by itself every hour and after changes.
    type: bool
    default: false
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
  failed_when: shop.volumes | selectattr('units') | rejectattr('last_backup') | length > 0
"""

RETURN = r"""
failures:
  description: With O(refresh), why machines have not said what they have. Their volumes are as last reported.
  returned: success
  type: list
  elements: str
  sample: []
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
    kind:
      description:
        - V(volume) for data by which services are placed, also when they are set aside. Otherwise V(standby) for a
          standby copy, V(global) for the data of a global service, or V(unmanaged).
      type: str
      sample: volume
    copy_of:
      description: For a copy, and for data that were set aside, the name of the volume; else empty.
      type: str
      sample: ""
    missing:
      description: Whether its machine has reported that it lacks the data.
      type: bool
      sample: false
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
      description: A number that grows whenever it changes machines, or is restored.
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
      description: When its newest backup was made, in ISO 8601; empty without one that would survive its machine.
      type: str
      sample: "2026-12-20T03:30:00+00:00"
    moving_to:
      description: The id of the machine that it is moving to, or empty.
      type: str
      sample: ""
    standby:
      description: The name of the host to which a failover is proved to work now, or empty.
      type: str
      sample: core-02
    standby_verdict:
      description:
        - Whether a failover would work now, with C(finding), C(evidence) and C(time).
        - The evidence names the volumes and databases that would go back to the standby copy.
      type: dict
    loses_no_commit:
      description: Whether a failover is proved to keep every acknowledged commit of its PostgreSQL.
      type: bool
    recovery_windows:
      description:
        - The times to which its PostgreSQL can be restored or cloned to the second, the earliest first.
        - Each has C(first) and C(last) in ISO 8601. C(last) is empty for the one that reaches until now.
        - C(copy) is V(standby) or V(backup), whichever has the log.
      type: list
      elements: dict
    last_standby_copy:
      description: When its standby copy was made, in ISO 8601, or empty.
      type: str
      sample: "2026-12-20T10:41:07+00:00"
    standby_verified:
      description:
        - When a clone of its standby copy has last passed the application's checks, in ISO 8601.
        - It is empty unless that verdict is V(proved).
      type: str
      sample: "2026-12-20T04:00:41+00:00"
    backup_verified:
      description: The same for its backup.
      type: str
      sample: ""
    verifications:
      description:
        - The verdicts on V(standby) and V(backup), for those that the cluster has tried to start as a clone.
        - C(finding) is V(proved), V(failed) or V(unknown). C(evidence) says what was observed, and C(time) when. One
          that is unknown and has a time has started, with no check of its data.
      type: dict
      sample: {backup: {finding: proved, evidence: "its checks have passed", time: "2026-12-20T04:00:41+00:00"}}
    loss:
      description: What a failover of the last day has lost, or empty.
      type: str
      sample: ""
    kept_until:
      description: When a copy from before a move, a migration or a loss of files goes, in ISO 8601. Empty for others.
      type: str
      sample: ""
    error:
      description: What is wrong with it or with its copies, or empty.
      type: str
      sample: ""
"""
