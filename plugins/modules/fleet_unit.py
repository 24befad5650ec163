#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: fleet_unit
short_description: Store, start, stop and delete units of a fleet
description:
  - Brings one or many units of a fleet to the content and the state asked for, and waits until they are there.
  - Nothing is sent for a unit that is as it should be. Contents are compared the way fleet keeps them, without comments
    and layout.
  - Waiting needs no polling where fleetd streams its events, as this collection's does. Upstream's fleetd is asked
    four times a second.
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
attributes:
  diff_mode:
    details: Shows each unit's text with its desired state above it.
options:
  name:
    description:
      - Name of the unit. C(.service) is added when it has no suffix of a unit type.
      - Either this or O(units) is needed.
    type: str
  content:
    description:
      - Text of the unit file. C(lookup('ansible.builtin.file', ...)) and C(lookup('ansible.builtin.template', ...))
        take it from files.
      - Without it the content that is stored stays. An instance that is not stored yet, such as C(web@1.service), takes
        that of its template C(web@.service), given in the same call or stored before.
      - A template that gets new content leaves its instances as they are.
      - Not used with O(state=absent).
    type: str
  state:
    description:
      - V(inactive) stores the unit. If it runs, it is stopped and leaves its machine.
      - V(loaded) places it on a machine without starting it. If it runs, it is stopped there.
      - V(launched) places and starts it.
      - V(absent) stops and deletes it.
      - A template can only be V(inactive) or V(absent).
      - With O(units) it is the default for each entry.
    type: str
    choices: [inactive, loaded, launched, absent]
    default: launched
  units:
    description:
      - Several units, handled in this order in one call.
      - Where units to delete stand beside others, the second part waits for the first. So units that take the place of
        others stand before them to be up before those go, or behind them to begin when they are gone.
    type: list
    elements: dict
    suboptions:
      name:
        description: See O(name).
        type: str
        required: true
      content:
        description: See O(content).
        type: str
      state:
        description: See O(state), whose value is the default.
        type: str
        choices: [inactive, loaded, launched, absent]
      after:
        description:
          - Units that come before this one in the list. Nothing is done for it until they are where they should be.
        type: list
        elements: str
  wait:
    description:
      - Waits until each unit is where it should be.
      - For V(launched) systemd must call the unit active with the content asked for, too. One that has ended by itself,
        and not failed, counts as well, unless it has C(RollingUpdate) in its section C([X-Fleet]).
      - For V(loaded) systemd must have stopped it, unless something else has started it, such as its timer. For
        V(inactive) and V(absent) no machine may report it any more.
      - A global unit must be so on every machine whose metadata fit.
      - Ends early when a unit has failed for some seconds, or its machine tells why it does not start. The error has
        the reason and the end of its journal.
    type: bool
    default: true
  timeout:
    description:
      - Timeout per unit, in seconds. Restarts whenever another unit is where it should be, and with each
        machine on which a global unit is.
      - A unit that no machine can take ends the wait after ten seconds, with fleet's reason. One that had no machine
        before either does not hold up the others; the module fails when they are done, unless O(allow_downtime=true).
    type: float
    default: 60
  allow_downtime:
    description:
      - Whether to succeed with a warning if a unit that had no machine before still has none, as when it sticks to a
        machine that is away.
    type: bool
    default: false
seealso:
  - module: flotilla.cluster.fleet_unit_info
  - module: flotilla.cluster.fleet_machine_info
"""

EXAMPLES = r"""
---
- name: Run a web server somewhere in the cluster
  flotilla.cluster.fleet_unit:
    name: web.service
    content: |
      [Unit]
      Description=Web server

      [Service]
      ExecStartPre=-/usr/bin/docker rm --force web
      ExecStart=/usr/bin/docker run --name web --publish 8080:80 example/web
      ExecStop=/usr/bin/docker stop web

- name: Store a template and start two instances of it, each on a machine of its own
  flotilla.cluster.fleet_unit:
    units:
      - name: worker@.service
        state: inactive
        content: "{{ lookup('ansible.builtin.file', 'worker@.service') }}"
      - name: worker@1.service
      - name: worker@2.service

- name: Remove a unit
  flotilla.cluster.fleet_unit:
    name: old.service
    state: absent
"""

RETURN = r"""
units:
  description:
    - The units asked for, in their order.
    - A unit that is stored, and not in check mode, also has what M(flotilla.cluster.fleet_unit_info) returns of it, but
      for C(content) and C(options).
  returned: success
  type: list
  elements: dict
  sample:
    - name: web.service
      action: created
      desired_state: launched
  contains:
    name:
      description: Name with its suffix.
      type: str
    action:
      description:
        - What was done, or in check mode would be. V(none), V(created), V(replaced) (new content), V(state) (new
          desired state alone) or V(deleted).
      type: str
    desired_state:
      description: The state that fleet works towards.
      type: str
"""

import typing as t

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._fleet.client import FLEET_ARGUMENTS
from ..module_utils._fleet.units import STATES, run
from ..module_utils._http import answer

UNIT_ARGUMENTS: dict[str, dict[str, t.Any]] = {
    "name": {"type": "str"},
    "content": {"type": "str"},
    "state": {"type": "str", "choices": list(STATES)},
}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            **FLEET_ARGUMENTS,
            **UNIT_ARGUMENTS,
            "state": {**UNIT_ARGUMENTS["state"], "default": "launched"},
            "units": {
                "type": "list",
                "elements": "dict",
                "options": {
                    **UNIT_ARGUMENTS,
                    "name": {"type": "str", "required": True},
                    "after": {"type": "list", "elements": "str"},
                },
            },
            "wait": {"type": "bool", "default": True},
            "allow_downtime": {"type": "bool", "default": False},
            "timeout": {"type": "float", "default": 60.0},
        },
        mutually_exclusive=[("name", "units"), ("content", "units")],
        required_one_of=[("name", "units")],
        supports_check_mode=True,
    )

    answer(module, lambda: run(module))


if __name__ == "__main__":
    main()
