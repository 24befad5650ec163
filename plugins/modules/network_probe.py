#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: network_probe
short_description: Test that machines reach TCP and UDP ports of one another (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - With O(listen), leaves a process behind that answers at ports which no service has yet, for a short time.
  - With O(targets), tries ports of other machines, and returns the outcome for each. A UDP port answers only if such a
    process has it.
  - With O(release), ends those processes.
  - It changes nothing on the host that lasts.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    support: N/A
    details: It changes nothing.
options:
  listen:
    description: The ports to answer at.
    type: list
    elements: dict
    suboptions: &port
      protocol:
        description: The port's protocol.
        type: str
        choices: [tcp, udp]
        required: true
      address:
        description: Its IP address. V("") listens at all addresses.
        type: str
        default: ""
      port:
        description: Its number.
        type: int
        required: true
  admit:
    description:
      - With O(listen), addresses and networks that the rules of role P(flotilla.cluster.firewall#role) let through to
        the cluster's ports for O(seconds). They must not overlap.
      - It has no effect in check mode, or where those rules are not loaded.
    type: list
    elements: str
    default: []
  targets:
    description: The ports to try.
    type: list
    elements: dict
    suboptions: *port
  release:
    description: Ports that were given as O(listen), and are to be free again.
    type: list
    elements: dict
    suboptions: *port
  seconds:
    description: How long to listen, or to wait for answers.
    type: int
    default: 8
"""

EXAMPLES = r"""
---
- name: Listen for a minute
  flotilla.cluster.network_probe:
    listen:
      - {protocol: udp, port: 51871}
    seconds: 60

- name: Require that core-02 answers
  flotilla.cluster.network_probe:
    targets:
      - {protocol: udp, address: 192.0.2.12, port: 51871}
  register: tried
  failed_when: tried.outcomes[0].error != ''
"""

RETURN = r"""
outcomes:
  description: For each target, the address from which it was tried, and why it was not reached; V("") if it was.
  returned: with O(targets)
  type: list
  elements: dict
  sample: [{source: 192.0.2.11, error: no answer}]
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._port_probe import Port, leave_listener, release, try_ports

PORT = {
    "protocol": {"type": "str", "choices": ["tcp", "udp"], "required": True},
    "address": {"type": "str", "default": ""},
    "port": {"type": "int", "required": True},
}
ACTIONS = ("listen", "targets", "release")


def admit(module: AnsibleModule, networks: list[str], seconds: int) -> None:
    """Add networks to the sets of the cluster's firewall whose elements expire by themselves."""
    if networks and not module.check_mode and (nft := module.get_bin_path("nft")):
        commands = [f"flush set inet flotilla probing{version}" for version in (4, 6)]
        commands += [
            f"add element inet flotilla probing{6 if ':' in one else 4} {{ {one} timeout {seconds}s }}"
            for one in networks
        ]
        # it fails where the rules are not loaded, and then they close nothing
        module.run_command([nft, "; ".join(commands)])


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "listen": {"type": "list", "elements": "dict", "options": PORT},
            "targets": {"type": "list", "elements": "dict", "options": PORT},
            "release": {"type": "list", "elements": "dict", "options": PORT},
            "admit": {"type": "list", "elements": "str", "default": []},
            "seconds": {"type": "int", "default": 8},
        },
        mutually_exclusive=[ACTIONS],
        required_one_of=[ACTIONS],
        supports_check_mode=True,
    )
    action = next((name for name in ACTIONS if module.params[name] is not None), "release")
    ports, seconds = [Port(**one) for one in module.params[action] or ()], module.params["seconds"]
    if wrong := [one.port for one in ports if not 0 < one.port < 65536]:
        module.fail_json(msg=f"{action} has the port {wrong[0]}: give ports from 1 to 65535")
    if action == "targets":
        module.exit_json(changed=False, outcomes=[one._asdict() for one in try_ports(ports, seconds)])
    if action == "release":
        release(ports)
        module.exit_json(changed=False)
    admit(module, module.params["admit"], seconds)
    try:
        leave_listener(ports, seconds)
    except OSError as error:
        module.fail_json(msg=f"cannot listen at the {error.filename} ({error.strerror}): free it, or choose another")
    module.exit_json(changed=False)


if __name__ == "__main__":
    main()
