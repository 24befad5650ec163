#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: backup
short_description: Back up all data of an application, and list its backups
description:
  - Does what C(flotilla backup) does, unless the newest backup is young enough. In check mode it only lists them.
  - Run it on one machine of the cluster, with C(run_once).
  - The application's own C(backup) says where they go, and whether its services stop.
  - It fails if the verdict of the new backup is not V(proved).
options:
  application:
    description: Its name.
    type: str
    required: true
  max_age:
    description: Seconds for which a backup is young enough. With V(0) each run makes one.
    type: float
    default: 600
  verify:
    description:
      - Whether to start a clone of the newest backup, unless that has been done. The task fails if the clone does.
      - Only the application's C(verify.check) proves the data. Without one the task warns.
    type: bool
    default: false
  timeout:
    description: Seconds to wait. After them the module fails, and the cluster goes on.
    type: float
    default: 3600
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
seealso:
  - module: flotilla.cluster.restore
  - module: flotilla.cluster.volume_info
"""

EXAMPLES = r"""
---
- name: Have a proved backup before the upgrade of the database
  flotilla.cluster.backup:
    application: shop
    verify: true
  run_once: true
"""

RETURN = r"""
verification:
  description:
    - The verdict of the last verification, if that was made after the newest backup.
    - C(finding) is V(proved), V(failed) or V(unknown). C(evidence) says what was observed, and C(time) when.
  returned: success
  type: dict
  sample: {finding: proved, evidence: "its checks have passed", time: "2026-12-20T04:00:41+00:00"}
backups:
  description: Those that the repository has, the oldest first.
  returned: success
  type: list
  elements: dict
  contains:
    time:
      description: The moment of its data, in ISO 8601.
      type: str
      sample: "2026-12-20T03:30:00+00:00"
    method:
      description: V(snapshot), or V(stop) if services have paused for it; V(live) if files may be newer than its time.
      type: str
      sample: snapshot
    verdict:
      description:
        - Its C(finding), V(proved) or V(unknown), with the C(evidence) and the C(time) of that.
        - V(null) for a backup that version 5.0.0 has made.
      type: dict
      sample: {finding: proved, evidence: the files are from one moment, time: "2026-12-20T03:30:09+00:00"}
    release:
      description: The number of the release that was running.
      type: int
      sample: 7
    size:
      description: Bytes that its volumes took on their disks.
      type: int
      sample: 48234496
    volumes:
      description: The names of its volumes and folders.
      type: list
      elements: str
      sample: [shop_data, shop_uploads]
"""
