#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: decision
short_description: Make one decision about a host (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Hands the variables of a host to a function of this collection, and returns what that decides. What all hosts of a
    cluster get together is decided by M(flotilla.cluster.cluster_plan).
  - Runs on the controller and changes nothing but secrets there. It makes that of role P(flotilla.cluster.netboot#role)
    where it is missing, and writes those of the cluster for V(secret_encryption), V(secret_recovery) and
    V(secret_rotation). It keeps C(.gitignore) files beside secrets.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    support: N/A
    details: It changes nothing on hosts.
options:
  about:
    description: What to decide about.
    type: str
    choices:
      [cloud_config, demo, disaster_recovery, discovery, drain, etcd_backup, etcd_check, etcd_daily, etcd_recover,
       etcd_replace, etcd_restore, etcd_scale, etcd_setback, etcd_token, etcd_upgrade, from_git, groups, netboot,
       packages, ports, quadlets, reboot, requirements, reset, revocation, rotation, secret_encryption,
       secret_recovery, secret_rotation, service_packages, site, status, untracked]
    required: true
  given:
    description: What the function has to know beside variables, by the names of its arguments.
    type: dict
    default: {}
  gather:
    description: Names of registered variables that the function has to know of all hosts of the play.
    type: list
    elements: str
  refuse:
    description: Whether to fail when something is wrong, with all of it in one message.
    type: bool
    default: true
  begun:
    description: Whether the play may have changed a host, which a refusal says. By default that is so after a plan.
    type: bool
notes:
  - Its result is hidden, as it may contain secrets.
seealso:
  - module: flotilla.cluster.cluster_plan
"""

EXAMPLES = r"""
---
- name: Decide what the host gets of a discovery service
  flotilla.cluster.decision:
    about: discovery
  register: discovery
"""

RETURN = r"""
problems:
  description: What is wrong, one sentence each. All else that is returned depends on O(about), and can change.
  returned: success
  type: list
  elements: str
  sample: []
"""
