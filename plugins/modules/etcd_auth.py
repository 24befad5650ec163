#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: etcd_auth
short_description: Users, roles and permissions of an etcd cluster
description:
  - Creates, changes and removes roles and users, and enables etcd's own authentication, all in one call. Roles and
    users that are not named are left alone.
  - The next call completes one that was killed. Authentication is enabled last.
  - With authentication on, etcd's gateway refuses client certificates that have a common name, and takes C(root), given
    as O(username), for what this module does.
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_etcd
  - flotilla.cluster._etcd
attributes:
  diff_mode:
    details: It shows no password.
  idempotent:
    support: partial
    details:
      - While authentication is off, etcd does not tell whether a password is right. With
        O(users[].update_password=always) it is set then, and each run reports a change.
options:
  roles:
    description: Roles, each with all of its permissions.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: Name of the role.
        type: str
        required: true
      permissions:
        description: What the role may do. Any other permission is revoked.
        type: list
        elements: dict
        default: []
        suboptions:
          access:
            description: What may be done with the keys. V(write) includes deleting them.
            type: str
            choices: [read, write, readwrite]
            default: read
          key:
            description: The key.
            type: str
            required: true
          prefix:
            description:
              - Whether all keys that begin with O(roles[].permissions[].key) are meant. With an empty key these are all
                keys.
            type: bool
            default: false
          range_end:
            description:
              - The first key after O(roles[].permissions[].key) that is no longer meant, for a range. A single zero
                byte stands for the end of all keys.
            type: str
      state:
        description: Whether the role should exist. A removed role is revoked from all its users.
        type: str
        choices: [present, absent]
        default: present
  users:
    description: Users.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: Name of the user.
        type: str
        required: true
      password:
        description:
          - Password of the user.
          - Without it a new user has none, so that only the common name of a client certificate lets it in, which
            etcd's gateway does not accept. etcd cannot give it a password later.
        type: str
      update_password:
        description:
          - Whether only a user that is made gets O(users[].password), or also one that exists and has another. That is
            found out by logging in as that user.
          - A user that changes its own password is logged in with the new one where it has it already, so that a second
            run changes nothing.
        type: str
        choices: [always, on_create]
        default: on_create
      roles:
        description:
          - Names of its roles. Any other role is revoked.
          - Without this option it keeps its roles, and gets the one with the user's name if there is one.
        type: list
        elements: str
      state:
        description: Whether the user should exist. etcd keeps C(root) while authentication is on.
        type: str
        choices: [present, absent]
        default: present
  enabled:
    description:
      - Whether the cluster requires authentication. That needs C(root) with the role C(root) among O(users).
      - Without this option authentication is switched on if O(users) has that, and else left as it is.
    type: bool
"""

EXAMPLES = r"""
---
- name: Let an application write its own keys only
  flotilla.cluster.etcd_auth:
    username: root
    password: "{{ root_password }}"
    roles:
      - name: app
        permissions:
          - {key: /app/, prefix: true, access: readwrite}
          - {key: /shared/, prefix: true}
    users:
      - {name: root, password: "{{ root_password }}"}
      - {name: app, password: "{{ app_password }}"}

- name: Change the password of root, who does it, and remove a user and its role
  flotilla.cluster.etcd_auth:
    username: root
    password: "{{ old_root_password }}"
    roles:
      - {name: old-app, state: absent}
    users:
      - {name: root, password: "{{ root_password }}", update_password: always}
      - {name: old-app, state: absent}
"""

RETURN = r"""
changes:
  description: What was done, or in check mode would be, one sentence each.
  returned: success
  type: list
  elements: str
  sample: [role app is new, role app may READWRITE /app/*, user app is new, user app gets role app]
"""

import typing as t
from contextlib import closing

from ..module_utils._etcd.auth import (
    WANTED_ARGUMENTS,
    Wanted,
    carry_out,
    difference,
    logs_in,
    parse_wanted,
    plan_auth,
    read,
    read_names,
)
from ..module_utils._etcd.client import ETCD_ARGUMENTS, ETCD_REQUIRED_TOGETHER, EtcdClient
from ..module_utils._http import answer
from ..module_utils._secret_module import SecretModule


def login(params: t.Mapping[str, t.Any], wanted: Wanted) -> dict[str, t.Any]:
    """The parameters to log in with. Who changes its own password may have the new one already."""
    user = wanted.users.get(params["username"])
    if user is not None and user.update and user.password and user.password != params["password"]:
        with closing(EtcdClient.of({**params, "username": None})) as client:
            if logs_in(client, params["username"], user.password):
                return {**params, "password": user.password}
    return dict(params)


def run(module: SecretModule) -> dict[str, t.Any]:
    wanted = parse_wanted(module.params)
    with closing(EtcdClient.of(login(module.params, wanted))) as client:
        seen = read(client, wanted, read_names(client))
        steps = plan_auth(wanted, seen)
        if not module.check_mode:
            carry_out(client, steps)
    result: dict[str, t.Any] = {"changed": bool(steps), "changes": [step.what for step in steps]}
    if module._diff:
        result["diff"] = difference(wanted, seen)
    return result


def main() -> None:
    module = SecretModule(
        argument_spec={
            **ETCD_ARGUMENTS,
            **WANTED_ARGUMENTS,
        },
        required_together=ETCD_REQUIRED_TOGETHER,
        supports_check_mode=True,
    )
    module.hide()
    answer(module, lambda: run(module))


if __name__ == "__main__":
    main()
