# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
name: service_plan
short_description: Decide which units run the services described
version_added: 1.0.0
author:
  - flotilla.cluster contributors (@flotilla-cluster)
description:
  - Makes unit files of the descriptions that role P(flotilla.cluster.service#role) takes, and compares them with the
    units that fleet has stored.
options:
  _input:
    description: Descriptions of services, as C(service_list) of role P(flotilla.cluster.service#role).
    type: list
    elements: dict
    required: true
  stored:
    description: C(units) of M(flotilla.cluster.fleet_unit_info), with C(content) and C(desired_state) at least.
    type: list
    elements: dict
    required: true
  group:
    description: Name of the deployment.
    type: str
    required: true
  proxies:
    description: Descriptions of proxies, as C(service_proxies) of role P(flotilla.cluster.service#role).
    type: list
    elements: dict
    default: []
  paths:
    description: Where machines have the files of services, by the names in C(files) of an earlier decision.
    type: dict
    default: {}
  machine:
    description: Address of one of the machines, for C(answers).
    type: str
    default: ""
  machines:
    description:
      - What machines have, by the names of their hosts, each a list of its id and of names of volumes.
        Those that do not answer have an empty one.
      - Without it nobody has asked them.
    type: dict
  new_volumes:
    description: Whether services may begin with empty volumes where it is not clear which machine has their data.
    type: bool
    default: false
"""

EXAMPLES = r"""
---
- name: Decide
  ansible.builtin.set_fact:
    plan: "{{ services | flotilla.cluster.service_plan(fleet.units, 'production') }}"
"""

RETURN = r"""
_value:
  description: The decision.
  type: dict
  contains:
    units:
      description:
        - Units for M(flotilla.cluster.fleet_unit). Those to remove come last, but for what others cannot run beside.
      type: list
      elements: dict
    back:
      description: The units that change or are removed, as they are now.
      type: list
      elements: dict
    problems:
      description: Why it cannot be done, one sentence each.
      type: list
      elements: str
    files:
      description: Files for M(flotilla.cluster.fleet_file).
      type: list
      elements: dict
    certificates:
      description:
        - Names of the files above that are certificates, C(new) or C(replaced), and of C(old) ones that are not
          served any more.
      type: dict
    file_groups:
      description: Groups of files that the deployment has already, each with a slash behind it.
      type: list
      elements: str
    volumes:
      description: Volumes of which has to be known which machine has them.
      type: list
      elements: str
    packages:
      description: Packages that machines need beside docker.
      type: list
      elements: str
    containers:
      description: Names and volumes of containers that come for the first time.
      type: list
      elements: str
    names:
      description: An address and a port that containers have to reach, when they are the first to find others by name.
      type: list
      elements: str
    sites:
      description: Host names that are to get a certificate from an authority for the first time.
      type: list
      elements: str
    doubts:
      description: What may not be meant, one sentence each.
      type: list
      elements: str
    answers:
      description: Where services answer behind proxies, one sentence for each port and host name.
      type: list
      elements: str
"""

import dataclasses
import typing as t


def service_plan(
    services: t.Sequence[t.Mapping[str, t.Any]],
    stored: t.Sequence[dict[str, t.Any]],
    group: str,
    proxies: t.Sequence[t.Mapping[str, t.Any]] = (),
    paths: t.Mapping[str, str] | None = None,
    machine: str = "",
    machines: t.Mapping[str, t.Sequence[str]] | None = None,
    new_volumes: bool = False,
) -> dict[str, t.Any]:
    """Return the decision that RETURN describes."""
    # Ansible imports all filters of a collection for the first of them: what only this one needs waits until it runs.
    from ..plugin_utils._service import changes

    return dataclasses.asdict(changes.decide(services, stored, group, proxies, paths, machine, machines, new_volumes))


class FilterModule:
    """Filters of this file."""

    def filters(self) -> dict[str, t.Callable[..., t.Any]]:
        """Return the filters by name."""
        return {"service_plan": service_plan}
