# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is left to do on a host that has got the packages which services need."""

from __future__ import annotations

import dataclasses
import typing as t

from .hosts import Cluster, Controller, Host


@dataclasses.dataclass(frozen=True)
class ServicePackagesPlan:
    """Decisions about one host.

    :ivar listed: the new text of the file from which ``site.yml`` learns the packages, "" when it stays
    """

    problems: list[str]
    listed: str


def plan_service_packages(
    host: Host, _cluster: Cluster, _controller: Controller, packages: t.Sequence[str]
) -> ServicePackagesPlan:
    """Decide about one host."""
    known = set(host.path("service_packages")["text"].split())
    # one that joins has no fleet yet, and gets the list from a deployment
    stays = known.issuperset(packages) or host.path("fleet_role")["kind"] == "absent"
    listed = "" if stays else " ".join(sorted(known.union(packages))) + "\n"
    return ServicePackagesPlan([], listed)
