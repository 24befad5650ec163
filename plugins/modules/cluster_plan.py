#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: cluster_plan
short_description: Decide what each host of a cluster gets (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Takes what M(flotilla.cluster.host_info) has returned for all hosts of the play, and decides for all of them at once
    which packages they lack, which certificates are due, how etcd starts, and how their services are described.
  - Fails with everything that is wrong, in one message, before anything is changed.
  - Runs on the controller and changes nothing, except that it creates missing passwords of etcd's
    users.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    support: N/A
    details: It changes nothing on hosts.
options:
  roles:
    description:
      - What to decide about, by names of roles; V(bootstrap) stands for checks of the hosts themselves and the packages
        that all have.
    type: list
    elements: str
    required: true
  by_group:
    description:
      - Whether hosts get etcd only as members of C(etcd_group), and docker and fleet only as members of C(fleet_group).
        Without it all of them get what O(roles) says.
    type: bool
    default: false
  upgrade:
    description: Whether to go to the release of etcd that the inventory asks for, not to the one that is installed.
    type: bool
    default: false
  only:
    description: Hosts of C(etcd_group) whose members are meant. Defaults to all in the play.
    type: list
    elements: str
  first_boot:
    description: Whether all of this is for machines that boot for the first time, together, without a play.
    type: bool
    default: false
  refuse:
    description: Whether to fail when something is wrong. A play that only reports, or removes, does without.
    type: bool
    default: true
notes:
  - Its result is hidden, as it contains passwords. Register it with C(run_once).
seealso:
  - module: flotilla.cluster.host_info
  - module: flotilla.cluster.host_service
"""

EXAMPLES = r"""
---
- name: Look at the hosts
  flotilla.cluster.host_info:
    settings: true
  register: __flotilla_look

- name: Decide what each gets
  flotilla.cluster.cluster_plan:
    roles: [etcd]
  register: __flotilla_plan
  run_once: true
"""

RETURN = r"""
hosts:
  description: Decisions by host, for the roles of this collection. Their form can change with any release.
  returned: success
  type: dict
advice:
  description: What will be wrong one day, one sentence each with the fix. Without O(refuse) nothing else shows it.
  returned: success
  type: list
  elements: str
users:
  description: The users that fleet has in etcd, when it is among O(roles). Their form can change as well.
  returned: success
  type: dict
users_later:
  description: Whether those users are made after the services, as no member of etcd makes them with its own.
  returned: success
  type: bool
begun:
  description: Whether an earlier plan of the same run may have changed hosts.
  returned: success
  type: bool
links:
  description: The ports of other hosts that each host needs, by its name.
  returned: success
  type: dict
steps:
  description: The steps of C(site.yml) up to the start of the services that any host needs, each with its hosts.
  returned: success
  type: list
  elements: dict
outlines:
  description: What the last steps and the summary of C(site.yml) need to know, by host. Its form can change as well.
  returned: success
  type: dict
left_out:
  description: Those of O(roles) that the tags of a C(site.yml) run leave out. Empty in other playbooks.
  returned: success
  type: list
  elements: str
  sample: [docker]
"""
