# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which host builds which image of compose files. Its name tells what it is made of: who has that name has it."""

from __future__ import annotations

import dataclasses
import typing as t

from .hosts import Cluster, Controller, Host, Values


@dataclasses.dataclass(frozen=True)
class Plan:
    """Decisions about all machines.

    :ivar due: the builds whose image a host lacks, each with the C(host) that hands it out, or builds it first
    """

    problems: list[str]
    due: list[Values]


def plan(
    _host: Host, cluster: Cluster, _controller: Controller, gathered: t.Mapping[str, Values], builds: t.Sequence[Values]
) -> Plan:
    """Decide for the hosts that have answered.

    :arg gathered: by host C(__service_has), whose lines are the images that it has
    :arg builds: as M(flotilla.cluster.deploy) has returned them
    """
    answers = {name: gathered[name].get("__service_has", {}) for name in cluster.playing}
    has = {name: answer["stdout_lines"] for name, answer in answers.items() if "stdout_lines" in answer}
    due: list[Values] = []
    for build in builds:
        having = [name for name, images in has.items() if build["name"] in images]
        if len(having) < len(has):
            due.append({**build, "host": next(iter(having or has))})
    return Plan([], due)
