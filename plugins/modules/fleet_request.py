#!/usr/bin/python
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: fleet_request
short_description: Send requests to fleet's HTTP API (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - M(flotilla.cluster.deploy) plans on the controller, and reaches the cluster through this module on one machine.
  - It sends the requests in their order, up to the first that is answered with an error.
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
  - flotilla.cluster._fleet.retry
attributes:
  check_mode:
    support: partial
    details: The requests are sent all the same. The caller has to leave out those that change something.
  diff_mode:
    support: none
  idempotent:
    support: partial
    details: That depends on the requests.
options:
  requests:
    description:
      - A JSON list of requests, each a list of method, path below C(/fleet/v1), body or C(null), and seconds to wait.
      - It is one text, as it may hold passwords, and Ansible would mask each part of a list in the answers.
    type: str
    required: true
  any_protocol:
    description: Whether a fleetd of another version is asked, too, as it may be about units and machines.
    type: bool
    default: false
seealso:
  - module: flotilla.cluster.deploy
"""

EXAMPLES = r"""
---
- name: List the applications
  flotilla.cluster.fleet_request:
    requests: "{{ [['GET', '/applications', none, 10]] | to_json }}"
  register: applications
"""

RETURN = r"""
answers:
  description: A JSON list with the status and the body of each answer.
  returned: success
  type: str
  sample: '[[200, {"applications": []}]]'
"""

import json
import typing as t
from contextlib import closing

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._fleet.client import FLEET_ARGUMENTS, RETRY_ARGUMENTS, fleet_client
from ..module_utils._http import answer, check_seconds
from ..module_utils._http_errors import OptionError


def send(params: dict[str, t.Any]) -> str:
    """Return the answers as RETURN describes them."""
    check_seconds("request_timeout", params["request_timeout"])
    try:
        requests = [
            (str(method), str(path), body, float(seconds))
            for method, path, body, seconds in json.loads(params["requests"])
        ]
    except (ValueError, TypeError):
        raise OptionError("requests is not a JSON list of [METHOD, PATH, BODY, SECONDS]; correct it") from None
    answers = []
    for method, path, body, seconds in requests:
        patient = {**params, "request_timeout": max(seconds, params["request_timeout"])}
        with closing(fleet_client(patient, params["timeout"])) as client:
            send = client.ask if params["any_protocol"] else client.exchange
            answers.append(send(method, path, body))
        if answers[-1][0] >= 300:
            break
    return json.dumps(answers)


def main() -> None:
    spec = {
        **FLEET_ARGUMENTS,
        **RETRY_ARGUMENTS,
        "requests": {"type": "str", "required": True, "no_log": True},
        "any_protocol": {"type": "bool", "default": False},
    }
    module = AnsibleModule(argument_spec=spec, supports_check_mode=True)
    answer(module, lambda: {"answers": send(module.params)})


if __name__ == "__main__":
    main()
