#!/usr/bin/python
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: access
short_description: Keep the access keys, grants and limits of a cluster in a playbook
description:
  - Does what C(flotilla access) does. Each of O(keys), O(grants) and O(limits) is the whole list, so an entry that it
    lacks is removed. One of the three that is left out stays as it is.
  - No secret is in the task. A key with a new name is written once, to O(directory); hand that file to its holder.
  - Run it on one machine of the cluster, with C(run_once).
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
  - flotilla.cluster._fleet.retry
options:
  keys:
    description: All keys. One that exists keeps its secret when its role, applications or end change.
    type: list
    elements: dict
    suboptions:
      name:
        description: Its name in the history and the audit log.
        type: str
        required: true
      role:
        description: What its holder may do.
        type: str
        required: true
        choices: [view, deploy, admin]
      applications:
        description: Names, or patterns such as V(pr-*). The role V(deploy) needs some; the others default to all.
        type: list
        elements: str
      expires:
        description: The day at whose beginning, in UTC, it stops working, such as V(2027-12-31).
        type: raw
        required: true
  grants:
    description: Maps the name or pattern of applications to what their deployers may use, such as V([port=5432]).
    type: dict
  limits:
    description: Maps such a name or pattern to C(memory), C(cpus), C(replicas) and C(applications).
    type: dict
  directory:
    description: The controller's folder in which each new key becomes the file C(NAME.key), which git ignores.
    type: path
seealso:
  - module: flotilla.cluster.deploy
"""

EXAMPLES = r"""
---
- name: Say who may do what
  flotilla.cluster.access:
    keys:
      - {name: ci, role: deploy, applications: [staging, pr-*], expires: "2099-12-31"}
      - {name: bob, role: view, expires: "2099-06-30"}
    grants:
      staging: [host=staging.example]
      pr-*: [clone=staging, host=*.preview.example]
    limits:
      pr-*: {memory: 1g, cpus: 1, replicas: 5}
    directory: "{{ playbook_dir }}/keys"
  run_once: true
"""

RETURN = r"""
changes:
  description: A line for each key, grant and limit that is removed or added.
  returned: success
  type: list
  elements: str
  sample: ["add grant of staging: host=staging.example"]
files:
  description: The paths of the new keys' files on the controller, by the keys' names.
  returned: success
  type: dict
  sample: {ci: /home/alice/shop/keys/ci.key}
"""
