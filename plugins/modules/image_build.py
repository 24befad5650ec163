#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: image_build
short_description: Build a container image on one host from a folder of the controller
description:
  - Sends the folder to the host, has docker build the image there, and fetches it as an archive for
    M(flotilla.cluster.image_load), which brings it to others.
  - An image that the host has under that name already is not built again. So the name should tell what it is made of.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    support: none
options:
  name:
    description: Name of the image, with its tag.
    type: str
    required: true
  src:
    description: Folder of the controller. What its C(.dockerignore) names is not sent.
    type: path
    required: true
  dockerfile:
    description: Path of the Dockerfile in that folder.
    type: str
    default: Dockerfile
  inline:
    description: Text of the Dockerfile, when it is not in the folder. O(dockerfile) is the name that it gets.
    type: str
    default: ''
  options:
    description: Further options of C(docker build).
    type: list
    elements: str
    default: []
notes:
  - Needs docker's command on the host, and nothing else.
seealso:
  - module: flotilla.cluster.image_load
"""

EXAMPLES = r"""
---
- name: Build an image on the first machine
  flotilla.cluster.image_build:
    name: shop/web:1.4
    src: web
  register: built
  run_once: true

- name: Bring it to all machines
  flotilla.cluster.image_load:
    src: "{{ built.archive }}"
"""

RETURN = r"""
archive:
  description: Path of the archive, a temporary file of the controller that the caller removes.
  returned: success, not in check mode
  type: str
  sample: /tmp/flotilla-image-x1y2z3.tar.gz
"""
