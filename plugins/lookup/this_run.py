# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
name: this_run
short_description: Name this run of Ansible, so that a later one can tell that it has ended (internal)
author:
  - flotilla.cluster contributors (@flotilla-cluster)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - A run that holds a lock may be killed. A later one on the same controller finds by the name whether that process is
    still there. Of runs on other controllers it knows nothing.
options:
  _terms:
    description: Names of other runs. Those that have ended for sure are returned. Without any, this run is named.
    type: list
    elements: str
"""

EXAMPLES = r"""
---
- name: Show what this run is called
  ansible.builtin.debug:
    msg: "{{ lookup('flotilla.cluster.this_run') }}"
"""

RETURN = r"""
_list:
  description: The name of this run, or which of the given runs have ended.
  type: list
  elements: str
  sample: [laptop-5d0c1f6a-4711-81723]
"""

import hashlib
import os
import platform
import typing as t

from ansible.plugins.lookup import LookupBase


def _here() -> str:
    """What processes have in common that see each other's ids: one boot, and one container."""
    with open("/proc/sys/kernel/random/boot_id", encoding="ascii") as handle:
        place = handle.read() + os.readlink("/proc/self/ns/pid")
    return hashlib.sha256(place.encode()).hexdigest()[:8]


def _begun(pid: int) -> str:
    """When a process was started, in ticks since the boot; ids are used again. "" when there is none."""
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as handle:
            return handle.read().rpartition(")")[2].split()[19]
    except (FileNotFoundError, ProcessLookupError):
        return ""


def name_of(pid: int) -> str:
    """Return the name of the run whose process this is."""
    try:
        return f"{platform.node()}-{_here()}-{pid}-{_begun(pid)}"
    except OSError:  # no Linux: nobody can tell later whether it has ended
        return f"{platform.node()}-{pid}"


def has_ended(name: str) -> bool:
    """Return whether a run was one of this controller and is over."""
    parts = name.rsplit("-", 3)
    try:
        return len(parts) == 4 and parts[1] == _here() and _begun(int(parts[2])) != parts[3]
    except (OSError, ValueError):
        return False


class LookupModule(LookupBase):
    """The plugin."""

    def run(self, terms: list[str], variables: dict[str, t.Any] | None = None, **kwargs: t.Any) -> list[str]:
        """Return what RETURN describes. Tasks are rendered by processes that the run itself has started."""
        return [name for name in terms if has_ended(name)] if terms else [name_of(os.getppid())]
