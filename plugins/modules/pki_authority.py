#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: pki_authority
short_description: Make authorities on the controller, and sign requests with them (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Creates missing authorities, each a key, encrypted when O(passphrase) is given, and a
    certificate signed with it, and signs any number of requests, all in one call.
  - This action runs on the controller, for whatever host the task is. It warns when it has created an authority.
options:
  directory:
    description:
      - Folder of the authorities. C(<name>.key) has mode 0600, C(<name>.crt) 0644.
      - It is made with mode 0700 when it is missing, and gets a C(.gitignore) that hides unencrypted keys.
    type: path
    required: true
  authorities:
    description:
      - Names of the authorities to have. A key without a certificate gets one.
      - One in the last third of its life is renewed with the same key and name, unless its key is not there. A client
        with the old certificate or the new one trusts all that either has signed.
    type: list
    elements: str
    default: []
  cluster:
    description: Name of the cluster, part of the authorities' names in their certificates.
    type: str
    default: flotilla
  passphrase:
    description: Passphrase of the authorities' keys. Without one, the run's vault password encrypts new keys, if any.
    type: str
    default: ""
  secrets:
    description: Texts that take the place of files in O(directory), by their names.
    type: dict
    default: {}
  read_only:
    description:
      - Whether to fail instead of creating or rotating an authority. One that is due for renewal stays as it is.
      - By default it does so with O(secrets), and in AWX and CI jobs, which lose their checkout.
    type: bool
  authority_days:
    description: Days that a new authority is valid.
    type: int
    default: 3650
  days:
    description:
      - Days that a signed certificate is valid, counted from one day before it is signed, as a host's
        clock may be behind.
      - It expires with its authority at the latest.
    type: int
    default: 365
  requests:
    description:
      - Requests to sign, as M(flotilla.cluster.pki_request) returns them, by the name of the host.
      - One that asks for a name or usage that the certificate must not have is refused, and nothing is signed.
    type: dict
    default: {}
  requests_in:
    description:
      - Name of the variable in which the hosts of the current batch have registered M(flotilla.cluster.pki_request).
        Their requests are signed as those of O(requests) are.
    type: str
  rotation:
    description:
      - Takes O(authorities) one step further in their rotation, instead of all else. A completed step is not
        repeated.
      - V(trust) makes a new authority beside the old one, which keeps signing; hosts must trust both.
      - V(switch) lets the new one sign; hosts must get new certificates.
      - V(drop) leaves out the old one, which no certificate may need any more.
    type: str
    choices: [trust, switch, drop]
  reissue_before:
    description: An authority made at this time or later is not rotated. As C(2026-11-23T18:00:00Z), in UTC.
    type: str
    default: ""
requirements:
  - cryptography >= 3.4 on the controller
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  check_mode:
    details: In check mode nothing is signed.
  diff_mode:
    support: none
  idempotent:
    support: partial
    details: Every request that is given is signed.
seealso:
  - module: flotilla.cluster.pki_request
"""

EXAMPLES = r"""
---
- name: Make an authority
  flotilla.cluster.pki_authority:
    directory: "{{ inventory_dir }}/.pki"
    authorities: [etcd-client-ca]
  run_once: true
"""

RETURN = r"""
made:
  description: Names of the authorities that were created.
  returned: always
  type: list
  elements: str
  sample: [etcd-client-ca]
rotated:
  description: Names of the authorities that went a step further.
  returned: with O(rotation)
  type: list
  elements: str
  sample: [etcd-client-ca]
signed:
  description: For each of O(requests) the certificates by name, in PEM form.
  returned: always
  type: dict
  sample:
    core-01:
      etcd-client: "-----BEGIN CERTIFICATE-----..."
"""
