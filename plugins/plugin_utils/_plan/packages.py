# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which packages role P(flotilla.cluster.bootstrap#role) installs, and how."""

from __future__ import annotations

import dataclasses

from . import requirements
from .hosts import Cluster, Controller, Host
from .settings import Bootstrap

#: What every host needs.
BASE = ("ca-certificates", "python3-requests")


@dataclasses.dataclass(frozen=True)
class PackagesPlan:
    """What a host is to get.

    :ivar missing: the packages that it lacks, by the names of its distribution
    :ivar by: ``apt``, ``package`` for any other manager, or ``simulated`` where check mode cannot ask apt
    :ivar update_lists: whether apt's lists are too old to install from
    :ivar required: those of the missing ones that apt must be able to install, each with its oldest version
    """

    problems: list[str]
    missing: list[str]
    by: str
    update_lists: bool
    required: dict[str, str] = dataclasses.field(default_factory=dict)


def installation(host: Host, missing: list[str], check_mode: bool) -> PackagesPlan:
    """How a host gets the packages that it lacks."""
    if missing and not host.takes_packages:
        hint = "use a container for it" if host.layout.has_bundle else "make it writable, or set bootstrap_bundle"
        return PackagesPlan(
            [f"{', '.join(missing)} cannot be installed, as /usr is read-only: {hint}"], missing, "package", False
        )
    if not host.has_apt:
        return PackagesPlan([], missing, "package", False)
    # The apt module needs python3-apt. It installs that itself, but not in check mode, where it fails instead.
    blind = check_mode and "python3-apt" not in host.packages
    age = host.facts.get("apt_cache_age")
    old = age is None or age > host.values["bootstrap_apt_cache_valid"]
    required = {name: least for name, least in requirements.list_required(host).items() if name in missing}
    # check mode updates no lists, and old ones prove nothing
    return PackagesPlan([], missing, "simulated" if blind else "apt", old, {} if check_mode and old else required)


def plan_packages(host: Host, cluster: Cluster, _controller: Controller) -> PackagesPlan:
    """Decide about one host, for entry point ``packages``."""
    asked = Bootstrap.of(host.values)
    return installation(host, host.missing(asked.packages), cluster.check_mode)
