#!/usr/bin/python
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: application_secret
short_description: Keep the secret variables of an application in the cluster
description:
  - Stores them encrypted, as C(flotilla secret) does. C(${NAME}) and external secrets in compose files use them.
  - A change of a value that the application uses makes a release. The application need not exist yet.
  - No value is in the result. Give the task C(no_log) if it has O(values), since callbacks may print its arguments.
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
  values:
    description: Texts, by the names of their variables.
    type: raw
    default: {}
  generate:
    description: Names that get a random value, unless they have one.
    type: list
    elements: str
    default: []
  absent:
    description: Names that are removed. One that the application uses is refused.
    type: list
    elements: str
    default: []
  accept_losses:
    description:
      - The losses with which the task goes on, by the names that its refusal gives. There is one,
        V(protection:backup.password), for the password of the backups that a removed application has left.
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
- name: Give the shop its secrets
  flotilla.cluster.application_secret:
    application: shop
    values:
      MAIL_PASSWORD: "{{ vault_mail_password }}"
    generate: [DB_PASSWORD]
  no_log: true
  run_once: true
"""

RETURN = r"""
verdict:
  description: That of the release, with C(finding) (V(proved), V(failed) or V(unknown)), C(evidence) and C(time); null
    while it is open.
  returned: if a release was made
  type: dict
  sample: {finding: proved, evidence: The replicas have stayed up for 30 s, time: "2027-01-08T15:04:05+00:00"}
names:
  description: The names whose values have changed.
  returned: success
  type: list
  elements: str
  sample: [DB_PASSWORD]
release:
  description: Number of the release that has them; 0 if none was needed.
  returned: success
  type: int
  sample: 5
"""
