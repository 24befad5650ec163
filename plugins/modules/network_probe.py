#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: network_probe
short_description: Test that machines reach one another at a UDP port
description:
  - With O(listen), leaves a process behind that answers this module's datagrams for a short time. It ends at once when
    role P(flotilla.cluster.network#role) has written its settings, as the tunnels need the port then.
  - With O(targets), sends datagrams to such processes, and fails unless all answer.
  - It changes nothing on the host.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    support: N/A
    details: It changes nothing.
options:
  listen:
    description: The UDP port to answer at.
    type: int
  targets:
    description: The machines that have to answer.
    type: list
    elements: dict
    suboptions:
      name:
        description: What the error calls it.
        type: str
        required: true
      address:
        description: Its IP address.
        type: str
        required: true
      port:
        description: Its UDP port.
        type: int
        required: true
  seconds:
    description: How long to listen, or to wait for answers.
    type: int
    default: 5
"""

EXAMPLES = r"""
---
- name: Listen for a minute
  flotilla.cluster.network_probe:
    listen: 51871
    seconds: 60

- name: Require that core-02 answers
  flotilla.cluster.network_probe:
    targets:
      - {name: core-02, address: 192.0.2.12, port: 51871}
"""

RETURN = r"""
silent:
  description: Names of the targets that did not answer.
  returned: with O(targets)
  type: list
  elements: str
  sample: [core-02]
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._udp_probe import leave_listener, silent_targets

TARGET = {
    "name": {"type": "str", "required": True},
    "address": {"type": "str", "required": True},
    "port": {"type": "int", "required": True},
}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "listen": {"type": "int"},
            "targets": {"type": "list", "elements": "dict", "options": TARGET},
            "seconds": {"type": "int", "default": 5},
        },
        mutually_exclusive=[("listen", "targets")],
        required_one_of=[("listen", "targets")],
        supports_check_mode=True,
    )
    listen, targets, seconds = (module.params[name] for name in ("listen", "targets", "seconds"))
    if targets is None:
        try:
            leave_listener(listen, seconds)
        except (OSError, OverflowError) as error:
            module.fail_json(msg=f"cannot listen at the UDP port {listen} ({error}): set another network_port")
        module.exit_json(changed=False)
    silent = silent_targets({(one["address"], one["port"]): one["name"] for one in targets}, seconds)
    if silent:
        places = ", ".join(f"{name} ({address}, UDP port {port})" for (address, port), name in silent.items())
        module.fail_json(
            msg=f"Nothing was changed. This machine does not reach {places}: open that port between all machines,"
            " correct network_address, or set network_incoming to false for a machine that accepts no connection",
            silent=list(silent.values()),
        )
    module.exit_json(changed=False, silent=[])


if __name__ == "__main__":
    main()
