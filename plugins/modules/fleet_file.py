#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: fleet_file
short_description: Store passwords and other files for units of a fleet
description:
  - Stores files in the cluster, encrypted. A unit that names the path of one has it on whichever machine it runs, in
    memory, readable by root and by what the unit gives it to.
  - New content gets a new path. So a unit with the new path is rolled out, waited for and rolled back like any
    other change of it.
  - Needs this collection's fleetd. Upstream's keeps no files.
options:
  files:
    description: The files. Other versions of them are removed, unless a unit names them.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: C(GROUP/NAME), where C(GROUP) says what belongs together, such as an application.
        type: str
        required: true
      content:
        description: What is in it, at most 500,000 bytes.
        type: str
        required: true
      mode:
        description: Its mode, in octal digits. The folder above it is for root alone.
        type: str
        default: "0444"
      versioned:
        description:
          - Whether new content gets a new path.
          - Without it the path stays, and units that name it are reloaded when the content changes. That is for what
            programs reload, such as certificates.
        type: bool
        default: true
  remove:
    description: Files to remove, also from a group that a unit names. One that a unit names itself stays.
    type: list
    elements: str
    default: []
  remove_unused:
    description: Removes files whose names begin like this, such as C(shop/), and that no unit names.
    type: str
  reencrypt:
    description:
      - Whether to encrypt all stored files with the cluster's current key, as the playbook C(rotate_secrets.yml) does.
        Their paths and contents stay, and no unit restarts.
    type: bool
    default: false
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
  - flotilla.cluster._fleet.retry
attributes:
  diff_mode:
    support: none
    description: Contents are never shown.
seealso:
  - module: flotilla.cluster.fleet_unit
"""

EXAMPLES = r"""
---
- name: Store a password
  flotilla.cluster.fleet_file:
    files:
      - name: report/smtp
        content: "{{ vault_smtp_password }}"
  register: stored

- name: Run a program with it, as a credential of systemd
  flotilla.cluster.fleet_unit:
    name: report.service
    content: |
      [Service]
      ExecStart=/usr/local/bin/report --password-file=%d/smtp
      LoadCredential=smtp:{{ stored.files[0].path }}
"""

RETURN = r"""
files:
  description: The files, in their order.
  returned: success
  type: list
  elements: dict
  contains:
    name:
      description: The name that was given.
      type: str
      sample: report/smtp
    path:
      description: Where units find it.
      type: str
      sample: /run/fleet/files/report/smtp@0f343b0931126a20
removed:
  description: Names of files that were removed, or would be, by O(remove) and O(remove_unused).
  returned: success
  type: list
  elements: str
stored:
  description: Names of all stored files, as C(reencrypted), C(unchanged), or C(unreadable) where no key decrypts one.
  returned: with O(reencrypt)
  type: dict
  sample: {reencrypted: [report/smtp@0f343b0931126a20], unchanged: [], unreadable: []}
"""

import base64
import typing as t
from contextlib import closing

from ..module_utils._common.unit.records import FILES
from ..module_utils._fleet.client import FLEET_ARGUMENTS, RETRY_ARGUMENTS, FleetClient, fleet_client
from ..module_utils._http import answer
from ..module_utils._secret_module import MASK, SecretModule


def store(client: FleetClient, file: t.Mapping[str, t.Any], dry_run: bool) -> tuple[dict[str, str], bool]:
    """Store one file; what the module returns of it, and whether it was another one before."""
    content = base64.b64encode(file["content"].encode("utf-8", "surrogateescape")).decode()
    stored = client.put_file({**file, "content": content, "dryRun": dry_run})
    return {"name": file["name"], "path": f"{FILES}/{stored['name']}"}, stored["changed"]


def run(module: SecretModule) -> dict[str, t.Any]:
    """What the module does and returns."""
    with closing(fleet_client(module.params, module.params["timeout"])) as client:
        stored = [store(client, file, module.check_mode) for file in module.params["files"]]
        beginning = module.params["remove_unused"]
        removed = client.remove_unused_files(beginning, module.check_mode) if beginning else []
        for name in module.params["remove"]:
            removed += client.remove_unused_files(name, module.check_mode, alone=True)
        outcomes = client.reencrypt_files(module.check_mode) if module.params["reencrypt"] else {}
    return {
        "changed": any(changed for _file, changed in stored) or bool(removed or outcomes.get("reencrypted")),
        **({"stored": outcomes} if outcomes else {}),
        "files": [file for file, _changed in stored],
        "removed": removed,
    }


def main() -> None:
    module = SecretModule(
        argument_spec={
            **FLEET_ARGUMENTS,
            **RETRY_ARGUMENTS,
            "files": {
                "type": "list",
                "elements": "dict",
                "default": [],
                "options": {
                    "name": {"type": "str", "required": True},
                    "content": {"type": "str", "required": True, "no_log": True},
                    "mode": {"type": "str", "default": "0444"},
                    "versioned": {"type": "bool", "default": True},
                },
            },
            "remove": {"type": "list", "elements": "str", "default": []},
            "remove_unused": {"type": "str"},
            "reencrypt": {"type": "bool", "default": False},
        },
        supports_check_mode=True,
    )
    files = module.params["files"]
    module.hide([file["content"] for file in files], files=[{**file, "content": MASK} for file in files])
    answer(module, lambda: run(module))


if __name__ == "__main__":
    main()
