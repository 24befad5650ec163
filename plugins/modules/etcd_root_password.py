#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: etcd_root_password
short_description: Set the password of etcd's user root without knowing the old one (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Runs as root on the host of an etcd member that role P(flotilla.cluster.etcd#role) has set up. It is for a password
    that was lost, and for data restored from a snapshot that has an earlier one.
  - It logs in with a client certificate that is valid for ten minutes, signed by the member's intermediate CA.
  - A member without an intermediate CA (C(pki_renewal=controller)) restarts twice, to trust a temporary CA in between.
    Then all members must be healthy.
  - Changes nothing while authentication is off.
requirements:
  - cryptography
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    support: none
    description: Passwords are never shown.
options:
  password:
    description: The password that root is to have, without white space.
    type: str
    required: true
  directory:
    description: Folder of the host's certificates.
    type: path
    default: /etc/flotilla/pki
  port:
    description: Client port of the member.
    type: int
    default: 2379
  etcdctl:
    description: Path of the program C(etcdctl).
    type: path
    default: /usr/bin/etcdctl
  endpoints:
    description: Client URLs of all members. They must be healthy before this one restarts.
    type: list
    elements: str
    required: true
  timeout:
    description: Seconds that the members may take to answer, or to restart.
    type: int
    default: 60
seealso:
  - module: flotilla.cluster.etcd_auth
"""

EXAMPLES = r"""
---
- name: Give root the password from the vault
  flotilla.cluster.etcd_root_password:
    password: "{{ vault_etcd_root_password }}"
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
  run_once: true
"""

RETURN = r"""
authentication:
  description: Whether etcd's authentication is on.
  returned: success
  type: bool
  sample: true
"""

from ansible.module_utils.basic import AnsibleModule, missing_required_lib

from ..module_utils._etcd import root_password
from ..module_utils._host.command import HostError
from ..module_utils._host.credentials import DISABLED, REFUSED
from ..module_utils._pki.certificates import HAS_CRYPTOGRAPHY, PkiError
from ..module_utils._pki.directory import PKI_DIRECTORY


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "password": {"type": "str", "required": True, "no_log": True},
            "directory": {"type": "path", "default": PKI_DIRECTORY},
            "port": {"type": "int", "default": 2379},
            "etcdctl": {"type": "path", "default": "/usr/bin/etcdctl"},
            "endpoints": {"type": "list", "elements": "str", "required": True},
            "timeout": {"type": "int", "default": 60},
        },
        supports_check_mode=True,
    )
    password = module.params["password"]
    member = root_password.Member(**{name: value for name, value in module.params.items() if name != "password"})
    if not HAS_CRYPTOGRAPHY:
        module.fail_json(msg=missing_required_lib("cryptography"))
    if password.split() != [password]:
        module.fail_json(msg="password is empty or has white space, where etcdctl would cut it off: give another one")
    try:
        answer = root_password.login(member, password)
        if answer == REFUSED and not module.check_mode:
            root_password.replace(member, password)
    except (HostError, PkiError, OSError) as error:
        module.fail_json(msg=f"cannot set the password of etcd's user root: {error}")
    module.exit_json(changed=answer == REFUSED, authentication=answer != DISABLED)


if __name__ == "__main__":
    main()
