#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: restore
short_description: Give an application the data of a backup or another copy
description:
  - Does what C(flotilla restore) does. It prepares the data, stops the services, sets their volumes aside, and starts
    them again in order. Data whose machine is away come to another one.
  - For an application with a standby it ends when that has a copy of the new data, and fails if none can be made.
  - With O(time), or with a volume as O(source), it restores that copy once. Otherwise it acts only if the application
    has lost data, or their machine is away.
  - A secret that is the password of a database goes back to its value in the backup. It warns of each other password
    that has changed since the copy was made, also in check mode. If a service that writes to these data has that
    password, it restores them and then fails, as services may be unable to log in.
  - Run it on one machine of the cluster, with C(run_once).
options:
  application:
    description: Its name.
    type: str
    required: true
  time:
    description:
      - In ISO 8601. Without a zone, that of the controller applies.
      - PostgreSQL with a standby or a backup gets the data of that second, and a time that its log does not reach is
        refused. For any other application, and with O(source=backup), it is the newest backup until then.
    type: str
  source:
    description:
      - V(backup), V(standby), or the name of a volume that was set aside. By default it is the backup, or the standby
        copy if the data are lost and that is newer.
    type: str
    default: ""
  volumes:
    description: The only volumes to restore. The default is all that the copy has.
    type: list
    elements: str
    default: []
  timeout:
    description: Seconds to wait. After them the module fails, and the cluster goes on.
    type: float
    default: 3600
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
seealso:
  - module: flotilla.cluster.backup
  - module: flotilla.cluster.volume
"""

EXAMPLES = r"""
---
- name: Return to the data before the bad import
  flotilla.cluster.restore:
    application: shop
    time: "2026-12-20T10:00:00+01:00"
  run_once: true

- name: Go on from the newest copy if the database's machine is lost
  flotilla.cluster.restore:
    application: shop
  run_once: true
"""

RETURN = r"""
volumes:
  description: The volumes that were restored, or would be.
  returned: success
  type: list
  elements: str
  sample: [shop_data]
time:
  description: The time of the copy that they have got, in ISO 8601; empty if that is not known, or nothing changed.
  returned: success
  type: str
  sample: "2026-12-20T03:30:00+00:00"
"""
