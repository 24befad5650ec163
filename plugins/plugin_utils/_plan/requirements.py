# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the cluster's daemons need of a system, whatever that is called: a Python, and packages that are new enough."""

from __future__ import annotations

import dataclasses
import re
import typing as t

from .hosts import Cluster, Controller, Host

#: The oldest Python that runs the modules, fleetd and the network's service; see meta/runtime.yml.
PYTHON = "3.11"
#: Packages that no daemon can do without, by the names of Debian 12, each with its oldest version; "" for any.
PACKAGES = {
    "etcd-server": "3.4",
    "haproxy": "2.6",
    "python3-aiohttp": "3.8.4",
    "python3-dbus-fast": "1.84",
    "python3-dnspython": "2.1",
    "python3-h2": "4",
    "restic": "0.14",
    "wireguard-tools": "",
}
_NEWER_SYSTEM = "use a newer system (docs/support.md)"
_CANDIDATE = re.compile(r"^(\S+):\n  Installed: .*\n  Candidate: (?!\(none\))(\S+)$", re.MULTILINE)


@dataclasses.dataclass(frozen=True)
class RequirementsPlan:
    """One sentence for each package that a host's sources lack."""

    problems: list[str]


def _is_older(version: str, least: str) -> bool:
    """Whether the upstream part of a package's version, such as 1:3.4.23-4, is below another."""

    def split(text: str) -> list[int]:
        return [int(part) for part in re.findall(r"\d+", re.split(r"[^\d.]", text.rpartition(":")[2])[0])]

    return split(version) < split(least)


def list_required(host: Host) -> dict[str, str]:
    """Return ``PACKAGES`` by the names of a host's distribution."""
    return {there[0]: least for name, least in PACKAGES.items() if (there := host.called(name))}


def check_installed(host: Host, packages: t.Collection[str], runs_daemons: bool) -> t.Iterator[str]:
    """Yield a sentence for each thing that a host has, and that is too old.

    :arg packages: those that the roles want there, by the names of Debian 12
    :arg runs_daemons: whether it gets fleetd or the network's service
    """
    python = host.facts.get("system_python")
    if runs_daemons and python and not host.layout.has_bundle and _is_older(python, PYTHON):
        yield f"{host.layout.python} is Python {python}, but fleet needs {PYTHON} or newer: {_NEWER_SYSTEM}."
    for name, least in PACKAGES.items():
        if name in packages and (version := host.version(name)) and _is_older(version, least):
            yield f"it has {name} {version}, but the cluster needs {least} or newer: update it, or {_NEWER_SYSTEM}."


def plan_requirements(
    host: Host, _cluster: Cluster, _controller: Controller, required: t.Mapping[str, str], policy: str
) -> RequirementsPlan:
    """Judge what apt would install.

    :arg required: the oldest version of each package
    :arg policy: what ``apt-cache policy`` prints for them in the locale C
    """
    candidates, problems = dict(_CANDIDATE.findall(policy)), []
    for name, least in required.items():
        if name not in candidates:
            problems.append(
                f"{host.name}: its package sources have no {name}, which the cluster needs: repair them (on Ubuntu,"
                f" enable universe), or {_NEWER_SYSTEM}."
            )
        elif _is_older(candidates[name], least):
            other = "leave out 'etcd_source: distribution', or " if name in host.called("etcd-server") else ""
            problems.append(
                f"{host.name}: its package sources have {name} {candidates[name]}, but the cluster needs {least} or"
                f" newer: {other}{_NEWER_SYSTEM}."
            )
    return RequirementsPlan(problems)
