#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: etcd_maintenance
short_description: Compact and defragment etcd, and disarm its alarms
description:
  - Recovers a full database. Compacts old revisions, reclaims their space and disarms alarms, in that
    order.
  - Members are defragmented one at a time, the leader last, and only those that have enough to reclaim. A member
    answers nothing while it is defragmented.
  - A cluster with a member that does not answer is left alone.
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_etcd
  - flotilla.cluster._etcd
attributes:
  check_mode:
    details: The space that a compaction would free is not predicted.
  diff_mode:
    support: none
    details: There is no content that changes.
options:
  keep_revisions:
    description:
      - Compacts all but this many of the newest revisions. The present value of each key stays.
      - Watches and reads at a compacted revision fail. Without this option none is compacted.
    type: int
  defragment:
    description: Whether to reclaim unused space.
    type: bool
    default: false
  unused:
    description: Fraction of a member's database that may be unused before it is defragmented, V(0) for any.
    type: float
    default: 0.5
  least_bytes:
    description: A database smaller than this is not defragmented.
    type: int
    default: 104857600
  disarm:
    description:
      - Kinds of alarms to disarm, on each member that has raised one.
      - V(CORRUPT) says that a member's data differ from the others'. Replace that member rather than disarm it.
    type: list
    elements: str
    choices: [NOSPACE, CORRUPT]
    default: []
notes:
  - A member that is defragmented has at least a minute for it, and two more for each gibibyte of its database, whatever
    O(request_timeout) and O(timeout) say. It serves no requests meanwhile.
"""

EXAMPLES = r"""
---
- name: Give back what a gigabyte of old revisions holds
  flotilla.cluster.etcd_maintenance:
    defragment: true

- name: Bring a cluster back that has run full
  flotilla.cluster.etcd_maintenance:
    keep_revisions: 0
    defragment: true
    unused: 0
    least_bytes: 0
    disarm: [NOSPACE]
"""

RETURN = r"""
compacted:
  description: Newest compacted revision, V(0) when none was.
  returned: success
  type: int
  sample: 1041
defragmented:
  description: Members that were defragmented, in that order, with the sizes of their databases in bytes.
  returned: success
  type: list
  elements: dict
  sample: [{name: core-02, before: 1073741824, after: 20480}]
disarmed:
  description: Alarms that were disarmed.
  returned: success
  type: list
  elements: dict
  sample: [{name: core-02, alarm: NOSPACE}]
"""

import typing as t
from contextlib import closing
from dataclasses import asdict

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._etcd.client import ETCD_ARGUMENTS, ETCD_REQUIRED_TOGETHER
from ..module_utils._etcd.cluster import EtcdClusterClient, member_opener
from ..module_utils._etcd.maintenance import ALARMS, Maintenance, parse_wanted
from ..module_utils._http import answer


def run(params: dict[str, t.Any], *, check: bool) -> dict[str, t.Any]:
    wanted = parse_wanted(params)

    def open_patient(urls: t.Sequence[str], seconds: float) -> EtcdClusterClient:
        # what is left of the greater one is for the member to answer again
        times = {"request_timeout": seconds, "timeout": seconds + params["timeout"]}
        return member_opener({**params, **times})(urls)

    with closing(EtcdClusterClient.of(params)) as client:
        done = Maintenance(client, member_opener(params), open_patient, check=check).apply(wanted)
    return {"changed": done.changed, **asdict(done)}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            **ETCD_ARGUMENTS,
            "keep_revisions": {"type": "int", "no_log": False},
            "defragment": {"type": "bool", "default": False},
            "unused": {"type": "float", "default": 0.5},
            "least_bytes": {"type": "int", "default": 104857600},
            "disarm": {"type": "list", "elements": "str", "choices": list(ALARMS), "default": []},
        },
        required_together=ETCD_REQUIRED_TOGETHER,
        supports_check_mode=True,
    )
    answer(module, lambda: run(module.params, check=module.check_mode))


if __name__ == "__main__":
    main()
