# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations


class ModuleDocFragment:
    # The argument spec that belongs to it: plugins/module_utils/_fleet/client.py, FLEET_ARGUMENTS.
    DOCUMENTATION = r"""
options:
  endpoint:
    description:
      - Where fleet's HTTP API answers, C(unix:///path/to/socket), C(https://host:port) or C(http://host:port).
      - The API of any machine serves the whole cluster.
    type: str
    default: unix:///run/fleet.sock
  ca_cert:
    description:
      - PEM file with the authorities that may have signed the API's certificate, on the host that runs the module.
      - An empty string means the host's trust store.
      - Used for C(https) only.
    type: path
    default: /etc/flotilla/pki/fleet-api-ca.crt
  client_cert:
    description:
      - PEM file with the client certificate, on the host that runs the module.
      - An empty string means that none is sent; O(client_key) is not read then.
      - Used for C(https) only.
    type: path
    default: /etc/flotilla/pki/fleet-api.crt
  client_key:
    description: PEM file with the key of O(client_cert), not encrypted.
    type: path
    default: /etc/flotilla/pki/fleet-api.key
  request_timeout:
    description: Timeout per request, in seconds.
    type: float
    default: 10
requirements:
  - requests (C(python3-requests) of Debian and Ubuntu, which role P(flotilla.cluster.bootstrap#role) installs)
"""

    # RETRY_ARGUMENTS in the same file.
    RETRY = r"""
options:
  timeout:
    description: Seconds for which a request is repeated while fleet answers that it cannot reach etcd; 10 if not given.
    type: float
"""
