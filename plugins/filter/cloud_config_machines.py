# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
name: cloud_config_machines
short_description: The descriptions of many machines, from the inventory (internal)
author:
  - flotilla.cluster contributors (@flotilla-cluster)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Collects what hosts have as C(cloud_config_description), C(cloud_config_addresses), C(cloud_config_packages) and
    C(cloud_config_folder), or their defaults, in the form of O(flotilla.cluster.cloud_config#module:machines), so that
    the documents of all of them are rendered in one call.
  - Variables of a play or a role are not seen, as they are no host's; put what all have in common into the inventory.
options:
  _input:
    description: The variables of all hosts, C(hostvars).
    type: dict
    required: true
  machines:
    description: Names of the hosts.
    type: list
    elements: str
    required: true
  directory:
    description: Folder in which each machine gets a folder of its own name.
    type: path
    required: true
"""

EXAMPLES = r"""
---
- name: Render the documents of all machines in one call
  flotilla.cluster.cloud_config:
    machines: "{{ hostvars | flotilla.cluster.cloud_config_machines(groups['machines'], '/srv/seeds') }}"
    format: cloud-init
    target: nocloud
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  run_once: true
"""

RETURN = r"""
_value:
  description: Machines, each with C(name), C(config), C(addresses) and C(dest).
  type: list
  elements: dict
"""

import typing as t

from ansible.errors import AnsibleFilterError


def cloud_config_machines(
    hostvars: t.Mapping[str, t.Any], machines: t.Iterable[str], directory: str
) -> list[dict[str, t.Any]]:
    """Return what RETURN describes."""
    # Ansible imports all filters of a collection for the first of them: what only this one needs waits until it runs.
    from ..plugin_utils._plan.addresses import respell_macs
    from ..plugin_utils._plan.hosts import address_of
    from ..plugin_utils._variables import type_name

    known, members = [], []
    for name in machines:
        variables = hostvars[name]
        if variables.get("cloud_config_member"):
            members.append(str(name))
        config = variables.get("cloud_config_description")
        if config is not None and not isinstance(config, t.Mapping):
            raise AnsibleFilterError(
                f"cloud_config_machines: cloud_config_description of {name} is {type_name(config)}; give a dictionary"
            )
        packages = variables.get("cloud_config_packages")
        addresses = variables.get("cloud_config_addresses")
        if addresses is None:
            # an empty value is an error where a document needs it, and none where it does not
            address = address_of(name, variables, "cloud_config_address")
            addresses = {"private_ipv4": address, "public_ipv4": address}
        own = {"hostname": str(name), **({"packages": packages} if packages else {})}
        known.append(
            {
                "name": str(name),
                "config": {**own, **respell_macs(config or {})},
                "addresses": addresses,
                "dest": variables.get("cloud_config_folder") or f"{directory}/{name}",
            }
        )
    if members:
        raise AnsibleFilterError(
            f"cloud_config_machines: cloud_config_member is true for {', '.join(members)}, and what a member runs"
            " is worked out by the roles for one host at a time: use the main entry point of role cloud_config for them"
        )
    return known


class FilterModule:
    """Filters of this file."""

    def filters(self) -> dict[str, t.Callable[..., t.Any]]:
        """Return the filters by name."""
        return {"cloud_config_machines": cloud_config_machines}
