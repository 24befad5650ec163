#!/usr/bin/python
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: rollback
short_description: Roll an application back to an earlier release
description:
  - Makes a new release with the contents of an earlier one, as C(flotilla rollback) does. Volumes keep their data.
  - With O(release), a second run changes nothing. Without it, each run goes to the release before.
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
  release:
    description: Number of the release, from C(flotilla history). By default the last good one before the current.
    type: int
  force:
    description: Whether to go on although the rollback removes services, or starts an older image on newer data.
    type: bool
    default: false
  accept_losses:
    description: As O(flotilla.cluster.deploy#module:accept_losses).
    type: list
    elements: str
    default: []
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
- name: Return the shop to release 3
  flotilla.cluster.rollback:
    application: shop
    release: 3
  run_once: true
"""

RETURN = r"""
verdict:
  description: That of the release, with C(finding) (V(proved), V(failed) or V(unknown)), C(evidence) and C(time); null
    while it is open.
  returned: success
  type: dict
  sample: {finding: proved, evidence: The replicas have stayed up for 30 s, time: "2027-01-08T15:04:05+00:00"}
release:
  description: Number of the release that runs, or in check mode of the one that runs now.
  returned: success
  type: int
  sample: 5
"""
