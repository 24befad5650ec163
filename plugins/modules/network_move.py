#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: network_move
short_description: Move the applications of version 2 into the cluster's network
version_added: 3.0.0
description:
  - Makes a release of each application that is not in the network yet, with the images, files and volumes that it has.
    Its containers restart. A release that fails is rolled back, and ends the task.
  - The playbook C(flotilla.cluster.network) does that after it has set up the network. Run this on one machine.
extends_documentation_fragment:
  - flotilla.cluster._fleet
  - flotilla.cluster._fleet.retry
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
attributes:
  check_mode:
    support: full
    details: It returns what would restart and close, and works before the cluster has the network.
  diff_mode:
    support: none
seealso:
  - module: flotilla.cluster.deploy
"""

EXAMPLES = r"""
---
- name: List what restarts
  flotilla.cluster.network_move:
  check_mode: true
  run_once: true
  register: moving
"""

RETURN = r"""
applications:
  description:
    For each application that was not in the network, the containers that restart and the connections that close.
  returned: success
  type: dict
  sample: {shop: ["service shop-web restarts: the new container is up first"]}
"""
