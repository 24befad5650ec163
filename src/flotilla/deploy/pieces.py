# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Takes large project files out of a deployment, and sends the cluster those of their pieces that it lacks."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace

from ..client.applications import Cluster, PieceContent
from ..messages.errors import RejectedError
from ..plan.render.files import name_piece
from ..spec.deployment import Deployment
from ..spec.project_files import INLINE_MAX, Piece, pack
from ..spec.secret_uses import extract_templates
from .errors import RefusedError


@dataclass
class Pieces:
    """The contents of the pieces of an application's deployment."""

    application: str
    contents: list[PieceContent] = field(default_factory=list)

    def take_from(self, deployment: Deployment) -> Deployment:
        """Return a deployment with ``pieces`` in place of its large trees, and keep their contents."""
        # the cluster fills in their secrets before it packs them
        templates = {tree for template in extract_templates(deployment).values() for tree in template.trees}
        pieces = {}
        for tree in sorted(deployment.trees.keys() - templates):
            packed = dict(pack(deployment.trees[tree]))
            if sum(map(len, packed.values())) > INLINE_MAX:
                pieces[tree] = [
                    Piece(name, hashlib.sha256(data).hexdigest(), len(data)) for name, data in packed.items()
                ]
                self.contents += [PieceContent(tree, name, data) for name, data in packed.items()]
        trees = {tree: entries for tree, entries in deployment.trees.items() if tree not in pieces}
        return replace(deployment, trees=trees, pieces=pieces)

    def send(self, cluster: Cluster, new_files: Collection[str], note: Callable[[str], None]) -> None:
        """Send those that are among a plan's new files. Raises CtlError."""
        new = [piece for piece in self.contents if name_piece(self.application, piece.tree, piece.name) in new_files]
        if not new:
            return
        note(f"Sending {sum(len(piece.content) for piece in new) / 1e6:.1f} MB of the project's files")
        try:
            cluster.store_pieces(self.application, new)
        except RejectedError as error:
            raise RefusedError([str(error)]) from None
