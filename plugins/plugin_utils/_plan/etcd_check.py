# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a check of etcd has found on all hosts together."""

from __future__ import annotations

import dataclasses
import typing as t

from .hosts import Cluster, Controller, Host

UNSEEN = ["it cannot be inspected, see above"]


@dataclasses.dataclass(frozen=True)
class Plan:
    """The findings, one sentence each."""

    problems: list[str]


def plan(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    of_cluster: list[str],
    of_hosts: t.Mapping[str, list[str]],
    wanted: t.Sequence[str],
) -> Plan:
    """A host that is wanted and has not answered is a finding, too."""
    return Plan([*of_cluster, *(f"{name}: {finding}" for name in wanted for finding in of_hosts.get(name, UNSEEN))])
