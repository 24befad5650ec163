# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides which volumes with files of the project are data, and checks those files. Pure.

Such a volume is only a copy until a container writes to it, so its service may run anywhere and start first. From then
on the cluster has a record of it (``fleetd/leader/written.py``), and it is data like any other volume.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from ..common.unit.records import FILE_MAX
from ..messages.machine_calls import ListResources
from ..messages.machine_requests import MachineReport
from ..messages.releases import ClusterState
from ..spec.deployment import Deployment
from ..spec.project_files import FILE, PIECE_NAME, PIECES_MAX, TREE_NAME, Piece, ProjectFiles, find_tree_error
from ..spec.service import Service


def mark_unwritten(deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport]) -> Deployment:
    """Return the deployment with the ``unwritten_volumes`` of each service."""
    if deployment.backup or any(one.standby for one in deployment.services):  # a copy has all that may be written to
        return deployment
    known = {
        *(one.name for one in state.volumes),
        *(name for one in reports for name in one.get(ListResources).volumes),
    }

    def mark(service: Service) -> Service:
        copies = {one.volume for one in service.project_files if one.volume and not one.is_data}
        # a volume that replicas share has to be on one machine
        names = copies - known - {*service.concurrent_volumes}
        return replace(service, unwritten_volumes=tuple(sorted(names))) if names else service

    return replace(deployment, services=[*map(mark, deployment.services)])


def complete(files: ProjectFiles, service: Service, deployment: Deployment, parts: Sequence[str]) -> ProjectFiles:
    """Return a service's files as its replicas' spec has them, with the paths of their archive's ``parts``."""
    if not files.volume:
        return replace(files, parts=parts)
    # whichever service of a shared volume is updated first brings the edit
    overwritten = {posixpath.normpath(path) for one in deployment.services for path in one.overwrite_files}
    return replace(
        files,
        parts=parts,
        application="" if service.is_global else deployment.name,
        overwrites=posixpath.normpath(files.source) in overwritten,
        is_concurrent=files.volume in service.concurrent_volumes,
    )


def _find_service_errors(service: Service, deployment: Deployment) -> Iterator[str]:
    mounted = {one.source for one in service.config.volumes if not one.source.startswith("/")}
    for one in service.project_files:
        files = {entry.path for entry in deployment.trees.get(one.tree, ()) if entry.kind == FILE}
        is_sent = deployment.trees.get(one.tree) and one.file in {"", *files}
        # what pieces hold is judged once they have arrived
        if (one.tree or not one.volume) and not (is_sent or one.tree in deployment.pieces):
            yield f"the content of {one.source} is missing from the request: send it in trees"
        if one.volume not in mounted if one.volume else not one.target.startswith("/") or ":" in one.target:
            yield f'{one.source} is mounted at "{one.target or one.volume}": give an absolute path without ":"'
        # no claim or record says whose an unwritten volume is, so its name has to
        if one.volume and not re.fullmatch(f"{re.escape(deployment.name)}_[A-Za-z0-9-]+", one.volume):
            yield f"the volume {one.volume!r} is not named after its application: call it {deployment.name}_WORD"
    writable = {posixpath.normpath(one.source): one.source for one in service.project_files if one.volume}
    for path in (one for one in service.overwrite_files if posixpath.normpath(one) not in writable):
        hint = f"give one of {', '.join(writable.values())}" if writable else "remove the key"
        yield f"overwrite_files holds {path}, which is none of its writable paths in the project: {hint}"


def _are_pieces(pieces: Sequence[Piece]) -> bool:
    """Return whether these can be the pieces of an archive."""
    return 0 < len(pieces) == len({piece.name for piece in pieces}) and all(
        PIECE_NAME.fullmatch(piece.name) and 0 < piece.size <= FILE_MAX for piece in pieces
    )


def _find_size_errors(deployment: Deployment) -> Iterator[str]:
    """Yield an error if a deployment's ``pieces`` are too large together."""
    if (size := sum(piece.size for pieces in deployment.pieces.values() for piece in pieces)) > PIECES_MAX:
        limit = f"{size / 1e6:.1f} MB, and {PIECES_MAX // 10**6} are allowed"
        yield f"the files of {deployment.name} have {limit}: put the large ones into an image or a volume"


def find_errors(deployment: Deployment) -> Iterator[str]:
    """Yield what is wrong with the project's files in a deployment whose services are valid otherwise."""
    for name, entries in deployment.trees.items():
        if error := find_tree_error(entries) if TREE_NAME.fullmatch(name) else "its name is invalid":
            yield f"the project's file or folder {name!r} cannot be stored: {error}"
    for name, pieces in deployment.pieces.items():
        if name in deployment.trees or not TREE_NAME.fullmatch(name) or not _are_pieces(pieces):
            yield f"the project's file or folder {name!r} cannot be stored: its name or its pieces are invalid"
    yield from _find_size_errors(deployment)
    for service in deployment.services:
        yield from (f"service {service.name}: {text}" for text in _find_service_errors(service, deployment))
