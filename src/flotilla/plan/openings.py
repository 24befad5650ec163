# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuses a deployment that leaves open what looks closed: a guarded path, a password, a private file. Pure.

What the running release leaves open in the same way is a warning, as a refusal would close nothing.
"""

from __future__ import annotations

import stat
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from ..common.network import Route
from ..messages.releases import ClusterState
from ..spec.deployment import Deployment
from ..spec.project_files import LINK
from . import guards


class Openings(NamedTuple):
    """What a deployment leaves open, a sentence each."""

    errors: list[str]
    warnings: list[str]


def _sort(found: Iterable[str], running: Collection[str]) -> Openings:
    texts = list(dict.fromkeys(found))
    return Openings(
        [text for text in texts if text not in running],
        [f"{text} (accepted only because it is deployed so already)" for text in texts if text in running],
    )


def judge_routes(routes: Sequence[Route], state: ClusterState) -> Openings:
    """Return what an application would leave open with these routes."""
    others = [route for network in state.other_networks.values() for route in network.routes]

    def find(own: Sequence[Route]) -> list[str]:
        return [*guards.find_open_names(own, others), *guards.find_clear_passwords(own)]

    return _sort(find(routes), find(state.own_network.routes))


def _explain_home(source: str) -> str:
    return (
        f"{source} has files that only their owner may read, and is copied from this computer into the cluster: write"
        " an absolute path for a folder of the machine, or a relative one if the copy is meant"
    )


def _list_private_sources(deployment: Deployment) -> Iterator[str]:
    for files in (files for service in deployment.services for files in service.project_files):
        entries = deployment.trees.get(files.tree, ()) if files.source.startswith("~") else ()
        if any(entry.kind != LINK and not entry.mode & (stat.S_IRGRP | stat.S_IROTH) for entry in entries):
            yield files.source


def judge_home_paths(deployment: Deployment, state: ClusterState) -> Openings:
    """Return which private files a ``~`` path would give away. The client asks this, before it sends any.

    A file that was written for a server means that server's home by ``~/.ssh``, and not the deployer's.
    """
    if not (sources := list(_list_private_sources(deployment))):
        return Openings([], [])
    running = Deployment.from_json(state.release.description) or Deployment("")
    copied = {files.source for service in running.services for files in service.project_files if files.tree}
    return _sort(map(_explain_home, sources), [*map(_explain_home, copied)])
