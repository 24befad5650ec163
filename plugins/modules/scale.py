#!/usr/bin/python
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: scale
short_description: Set how many replicas the services of an application have
description:
  - Makes a release that differs only in these numbers, as C(flotilla scale) does.
  - The next deployment of the application's files sets the numbers that they have.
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
  replicas:
    description: The number of replicas, by the name of each service.
    type: dict
    required: true
  wait:
    description: Whether to wait for the end of the release's watch. The task always waits until all replicas are up.
    type: bool
    default: true
  timeout:
    description: Seconds that may pass until the next replica is up, or the longest C(start_timeout) of a service.
    type: int
    default: 300
seealso:
  - module: flotilla.cluster.deploy
"""

EXAMPLES = r"""
---
- name: Run six web servers
  flotilla.cluster.scale:
    application: shop
    replicas:
      web: 6
  run_once: true
"""

RETURN = r"""
verdict:
  description: That of the release, with C(finding) (V(proved), V(failed) or V(unknown)), C(evidence) and C(time); null
    while it is open.
  returned: success
  type: dict
  sample: {finding: proved, evidence: The replicas have stayed up for 30 s, time: "2027-01-08T15:04:05+00:00"}
mounts:
  description: As RV(flotilla.cluster.deploy#module:mounts).
  returned: success
  type: list
  elements: dict
release:
  description: Number of the release that runs, or in check mode of the one that runs now.
  returned: success
  type: int
  sample: 5
"""
