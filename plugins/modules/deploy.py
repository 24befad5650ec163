#!/usr/bin/python
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: deploy
short_description: Deploy an application from compose files and service descriptions
description:
  - Plans a release on the controller, submits it through the host's fleetd, and waits until it is up. The cluster
    rolls it out, and rolls it back if it fails, also if the play is interrupted.
  - It stores what C(flotilla up) stores. Run it on one machine of the cluster, with C(run_once).
  - Role P(flotilla.cluster.service#role) calls it, and also falls back to other machines.
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_fleet
  - flotilla.cluster._fleet
attributes:
  check_mode:
    support: full
    details: No image is pulled, so a tag that has moved in its registry is not seen.
  diff_mode:
    support: full
    details: It shows units, and never the contents of files.
options:
  name:
    description: Name of the application. It is required except with O(compose), where docker compose gives one.
    type: str
    default: ""
  compose:
    description: Compose files on the controller, or folders with C(compose.yaml), relative to the playbook.
      Several are merged.
    type: list
    elements: str
    default: []
  compose_variables:
    description: Values of variables in these files, beside those from the environment and from the file C(.env).
    type: dict
    default: {}
  services:
    description: Services, with the keys of C(service_list) of role P(flotilla.cluster.service#role).
    type: list
    elements: dict
    default: []
  proxies:
    description: Proxies, with the keys of C(service_proxies) of that role.
    type: list
    elements: dict
    default: []
  backup:
    description: The application's backups, with the keys of C(service_backup) of that role.
    type: dict
    default: {}
  verify:
    description: The verification of its copies, with the keys of C(service_verify) of that role.
    type: dict
    default: {}
  clone:
    description:
      - Makes it a clone, which starts with a copy of another application's data, and shares nothing with that.
      - B(It holds that application's data and passwords.) Later runs keep the data that it has.
    type: dict
    suboptions:
      source:
        description: The name of that application.
        type: str
        required: true
      time:
        description: Begin with the data of this time, as for M(flotilla.cluster.restore).
        type: str
      copy:
        description:
          - Begin with V(backup), V(standby), or a volume that was set aside. By default it is the newest data.
          - A clone that has begun with another copy or time is refused.
        type: str
        default: ""
      lifetime:
        description: How long after its last release it is removed with its volumes, such as V(3d).
        type: str
      host:
        description: The host name at which it answers.
        type: str
        default: ""
      allow:
        description: What it may use although others do, as for C(flotilla up --allow).
        type: list
        elements: str
        default: []
  state:
    description: V(absent) removes the application. Its volumes, history and certificates stay, unless it is a clone.
    type: str
    choices: [present, absent]
    default: present
  pull:
    description: When tags are looked up in their registries, for all services. By default each service says so.
    type: str
    choices: ["", missing, always, never]
    default: ""
  timeout:
    description: Seconds that may pass until the next replica is up, or the longest C(start_timeout) of a service.
    type: int
    default: 300
  monitor:
    description: Seconds for which the cluster watches new replicas, for services that do not say so themselves.
    type: int
    default: 30
  wait:
    description: Whether to wait for the end of that watch. The task always waits until all replicas are up.
    type: bool
    default: true
  rollback:
    description: Whether the cluster rolls back a release that fails.
    type: bool
    default: true
  allow_downtime:
    description: Whether the task succeeds although a replica that was waiting for its machine before still does.
    type: bool
    default: false
  accept_losses:
    description:
      - The losses with which the task goes on, by the names that its refusal gives, such as V(protection:backup), or by
        their kinds, such as V(service).
    type: list
    elements: str
    default: []
  new_volumes:
    description: The same as V(data) in O(accept_losses).
    type: bool
    default: false
  adopt:
    description:
      - Whether to take the application over from docker compose on one of the machines, with its data.
      - It has no effect once the cluster runs the application.
    type: bool
    default: false
  build:
    description:
      - Whether the images that the files describe with C(build) may be built. That happens on the task's host, if no
        machine has them; the other machines fetch the layers that they lack from there.
    type: bool
    default: true
  unavailable:
    description: What to do if the host or its fleetd does not answer. V(report) returns RV(unavailable) and succeeds,
      so that another host can be asked.
    type: str
    choices: [fail, report]
    default: fail
seealso:
  - module: flotilla.cluster.fleet_unit
"""

EXAMPLES = r"""
---
- name: Deploy the shop
  flotilla.cluster.deploy:
    compose: [shop/compose.yaml]
    compose_variables:
      DB_PASSWORD: "{{ vault_shop_password }}"
  run_once: true

- name: Run three web servers
  flotilla.cluster.deploy:
    name: site
    services:
      - {name: web, image: "nginx:1.28", replicas: 3, ports: ["8080:80"]}
  run_once: true
"""

RETURN = r"""
verdict:
  description: That of the release, with C(finding) (V(proved), V(failed) or V(unknown)), C(evidence) and C(time); null
    while it is open.
  returned: success
  type: dict
  sample: {finding: proved, evidence: The replicas have stayed up for 30 s, time: "2027-01-08T15:04:05+00:00"}
name:
  description: Name of the application.
  returned: success
  type: str
  sample: shop
release:
  description: Number of the release that runs, or in check mode of the one that runs now; 0 if there is none.
  returned: success
  type: int
  sample: 4
changes:
  description: What changes, each with C(service), C(action) (V(create), V(update) or V(remove)) and C(detail).
  returned: success
  type: list
  elements: dict
  sample: [{service: shop-web, action: update, detail: image}]
mounts:
  description: Each mount that is new or changed, with C(service), C(action) (V(mount)) and C(detail), which says
    whether its files are kept, shared and backed up.
  returned: success
  type: list
  elements: dict
  sample: [{service: shop-web, action: mount, detail: "shop_uploads:/uploads  kept, backed up"}]
losses:
  description: The names of the losses that the task has accepted.
  type: list
  elements: str
  returned: success
addresses:
  description:
    - Each port and host name, with C(service), C(url), C(answers), C(message) and C(advice).
    - C(answers) tells whether connections from other machines have reached the service, and is null if that is not
      known, as in check mode. An address that does not answer fails the task if it did before the release.
  returned: success
  type: list
  elements: dict
  sample:
    - service: shop-web
      url: 192.0.2.11:8080
      answers: true
      message: shop-web answers at 192.0.2.11:8080 (tried on all 3 machines)
      advice: []
unavailable:
  description: That the host's fleetd did not answer, so that another machine may do better.
  returned: if that is so
  type: bool
  sample: true
"""
