#!/usr/bin/python
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: restart
short_description: Restart the services of an application
description:
  - Restarts one replica after the other, and starts those that are stopped, as C(flotilla restart) does.
  - It makes no release, and always is a change.
  - Run it on one machine of the cluster, with C(run_once).
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
attributes:
  diff_mode:
    support: none
options:
  application:
    description: Name of the application.
    type: str
    required: true
  services:
    description: Names of the services. By default all. No job is run, but a stopped schedule is resumed.
    type: list
    elements: str
    default: []
  timeout:
    description: Seconds that may pass until the next replica is up, or longer if its release allows that.
    type: int
    default: 300
seealso:
  - module: flotilla.cluster.deploy
"""

EXAMPLES = r"""
---
- name: Restart the shop's workers
  flotilla.cluster.restart:
    application: shop
    services: [worker]
  run_once: true
"""

RETURN = r"""
replicas:
  description: The replicas that were restarted or started.
  returned: success
  type: list
  elements: str
  sample: [worker-1, worker-2]
"""
