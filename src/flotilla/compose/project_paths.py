# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides how containers get the ``./files`` and ``./folders`` of a project, and its configs and secrets.

A path that some service may write to is a volume, which all mounts of it or of a part of it share. Any other path is a
read-only copy.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from ..messages.secrets import SECRET_NAME, make_placeholder
from ..messages.volumes import covers
from ..plan.data import word_of
from ..spec.container import Mount
from ..spec.project_files import FILE, MODE_BITS, Entry, ProjectFiles, encode_content
from .cluster_keys import is_held_back
from .report import Model, Project, Report
from .trees import NEW_FOLDER, Tree, read_tree

# what makes git keep an empty folder; PostgreSQL refuses to begin in one that has a file
_PLACEHOLDERS = (".gitkeep", ".keep", ".gitignore")


class _Bind(NamedTuple):
    """A service's mount of a path of the project. ``path`` is absolute, and has no links in it."""

    service: str
    source: str
    path: str
    read_only: bool


@dataclass
class Brought:
    """What one service gets of the project.

    :ivar trees: by the names that ``files`` have for them
    :ivar origins: the names of the volumes in ``mounts``, each with the path that it stands for
    :ivar uncopied: for each volume whose folder cannot be copied to it, the error that says so
    """

    files: list[ProjectFiles] = field(default_factory=list)
    mounts: list[Mount] = field(default_factory=list)
    trees: dict[str, Sequence[Entry]] = field(default_factory=dict)
    origins: list[tuple[str, str]] = field(default_factory=list)
    uncopied: dict[str, str] = field(default_factory=dict)

    def add(self, files: ProjectFiles, entries: Sequence[Entry], key: str) -> None:
        """Add a tree. Services share the trees that have the same ``key``."""
        if entries:
            digest = hashlib.sha256(key.encode("utf-8", "surrogateescape")).hexdigest()
            files = replace(files, tree=f"{word_of(files.source)[:60]}-{digest[:12]}")
            self.trees[files.tree] = entries
        self.files += [files] * (files not in self.files)


def _list_binds(project: Project) -> Iterator[_Bind]:
    for name, service in project.model["services"].items():
        for one in service.get("volumes") or ():
            if one["type"] == "bind" and not (source := str(one.get("source") or "/")).startswith("/"):
                yield _Bind(name, source, os.path.realpath(project.path(source)), bool(one.get("read_only")))


def _brings(outer: str, path: str) -> bool:
    """Return whether the copy of a path has another path in it, or is that."""
    return covers(outer, path) and (outer == path or (not is_held_back(path) and _brings(outer, os.path.dirname(path))))


class ProjectPaths:
    """Collects in ``brought`` what the service of this name gets."""

    def __init__(self, service: str, project: Project, report: Report) -> None:
        self._service, self._project, self._report = service, project, report
        self._place = f"services.{service}.volumes"
        self._binds = sorted(_list_binds(project), key=lambda one: (len(one.path), one.source))
        self.brought = Brought()

    def _read(self, source: str, place: str, hidden: Sequence[str] = ()) -> Tree:
        path, checkouts = os.path.realpath(self._project.path(source)), self._project.checkouts
        key = (path, checkouts, *hidden)
        if key not in self._project.trees:
            self._project.trees[key] = read_tree(path, hidden, checkouts)
        for lost, example in self._project.trees[key].losses.items():
            hint = "if a program needs them, have its image or its command make them"
            self._report.warn(place, f"{source} is copied without {lost}, as of {example}: {hint}")
        own = [one.path for one in self._binds if one.service == self._service]
        for held in self._project.trees[key].held_back:
            if os.path.basename(held) == ".git" and not any(covers(held, one) for one in own):
                sentence = f"{source} is copied without {os.path.relpath(held, path)}, which may hold cluster keys"
                hint = "if a program reads its version there, give it a variable, or mount that file by its own name"
                self._report.warn(place, f"{sentence}: {hint}")
        return self._project.trees[key]

    def _name_volume(self, bind: _Bind) -> str:
        return f"{self._project.model['name']}_{word_of(bind.source)}"

    def _list_writable_above(self, path: str) -> list[_Bind]:
        """Return the writable mounts of a path and of the folders around it, the outermost first."""
        return [one for one in self._binds if not one.read_only and _brings(one.path, path)]

    def _find_holder(self, path: str) -> _Bind | None:
        """Return the mount whose volume holds a path, if any.

        That is the outermost writable one, unless an inner one has had a volume before the outer one was added.
        """
        above = self._list_writable_above(path)
        older = [one for one in reversed(above) if self._name_volume(one) in self._project.volumes]
        return next(iter((*older, *above)), None)

    def _refuse_copy(self, source: str, tree: Tree, place: str) -> None:
        hint = "copy it into the service's image with build, or mount a /path of the machine"
        self._report.refuse(place, f"{source} cannot be copied to the machines: {tree.error}; {hint}")

    def add_mount(self, source: str, target: str, read_only: bool) -> None:
        """Add an entry of the service's ``volumes``."""
        path, target = os.path.realpath(self._project.path(source)), target.rstrip("/")
        if holder := self._find_holder(path):
            self._mount_volume(holder, path, target, read_only)
            return
        # who reads a folder sees what others write to a part of it
        inner = [
            one for one in self._binds if _brings(path, one.path) and self._list_writable_above(one.path)[:1] == [one]
        ]
        # an engine cannot make a mount point in a read-only copy
        named = [one.path for one in self._binds if covers(path, one.path) and not _brings(path, one.path)]
        tree = self._read(source, self._place, [*(one.path for one in inner), *named])
        if tree.error:
            self._refuse_copy(source, tree, self._place)
        files = ProjectFiles(source, target=target, file=tree.file)
        self.brought.add(files, tree.entries or [NEW_FOLDER], f"read {source}")
        taken = [one["target"].rstrip("/") for one in self._project.model["services"][self._service]["volumes"]]
        for one in inner:
            below = f"{target}/{os.path.relpath(one.path, path)}"
            if not any(covers(other, below) and len(other) > len(target) for other in taken):
                taken.append(below)
                self._mount_volume(one, one.path, below, read_only=True)

    def _mount_volume(self, holder: _Bind, path: str, target: str, read_only: bool) -> None:
        """Mount the part of a holder's volume that stands for a path."""
        volume, tree = self._name_volume(holder), self._read_for_volume(holder)
        below = path.removeprefix(holder.path).lstrip("/") or tree.file
        subfolder, file = os.path.split(below) if os.path.isfile(path) else (below, "")
        self.brought.mounts.append(Mount(volume, target, read_only, subfolder, flags=("nocopy",), file=file))
        self.brought.origins.append((volume, holder.path))
        # what is empty is there to be written to
        is_empty = not any(one.content for one in tree.entries)
        users = {one.service for one in self._binds if _brings(one.path, holder.path) or _brings(holder.path, one.path)}
        users.add(self._service)
        if len(users) > 1 and not is_empty:
            sentence = f"{', '.join(sorted(users))} share {holder.source}, so they stay on one machine"
            self._report.warn(self._place, f"{sentence}: add :ro to all its mounts if none writes to it")
        files = ProjectFiles(holder.source, volume=volume, file=tree.file, is_data=is_empty or len(users) > 1)
        self.brought.add(files, tree.entries, f"write {holder.source}")

    def _read_for_volume(self, holder: _Bind) -> Tree:
        """Return what the project puts into a holder's volume, and report what it cannot."""
        source, volume, tree = holder.source, self._name_volume(holder), self._read(holder.source, self._place)
        if (outer := self._list_writable_above(holder.path)[0]).source != source:
            sentence = f"{source} keeps its volume {volume}, which gets no edits and is not seen in {outer.source}"
            self._report.warn(self._place, f"{sentence}: move one of the two to another path")
            return Tree(file=tree.file)
        if tree.error and tree.file:
            self._refuse_copy(source, tree, self._place)
        elif tree.error:
            sentence = f"{source} is not copied to its volume ({tree.error})"
            hint = f"bring it once with 'flotilla volume cp {source} {volume}:'"
            self.brought.uncopied[volume] = self._report.sentence(self._place, f"{sentence}: {hint}")
            self._report.warn(self._place, f"{sentence}, so edits do not arrive: keep what you edit in another folder")
        if not tree.file and all(one.path in _PLACEHOLDERS for one in tree.entries[1:]):
            return replace(tree, entries=tree.entries[:1])
        return tree

    def _read_definition(self, kind: str, name: str) -> Tree:
        definition = (self._project.model.get(kind) or {}).get(name) or {}
        if source := definition.get("file"):
            tree = self._read(source, f"{kind}.{name}")
            if tree.error:
                self._refuse_copy(source, tree, f"{kind}.{name}")
            elif not tree.entries:
                self._report.refuse(f"{kind}.{name}", f"{source} does not exist: create it, or correct the path")
            return tree
        text = definition.get("content") or ""
        if definition.get("external"):
            if not SECRET_NAME.fullmatch(secret := str(definition.get("name") or name)):
                self._report.refuse(f"{kind}.{name}", f'"{secret}" cannot be the name of a secret: begin with a letter')
            text = make_placeholder(secret)
        if (variable := definition.get("environment")) and (text := self._project.variables.get(variable)) is None:
            hint = "set it in the environment or in .env, or with 'flotilla secret set'"
            self._report.refuse(f"{kind}.{name}", f"variable {variable} has no value: {hint}")
        content = encode_content(str(text or "").encode("utf-8", "surrogateescape"))
        return Tree([NEW_FOLDER, Entry("content", FILE, 0o444, content=content)], "content")

    def add_given(self, kind: str, given: Model) -> None:
        """Add an entry of the service's ``configs`` or ``secrets``; ``kind`` says which."""
        name, mode = given["source"], given.get("mode")
        tree = self._read_definition(kind, name)
        asked: Model = {key: str(given[key]) for key in ("uid", "gid") if given.get(key)}
        if wrong := [text for text in asked.values() if not text.isdecimal()]:
            self._report.refuse(f"services.{self._service}.{kind}", f'{name} has the owner "{wrong[0]}": give a number')
            return
        asked = {key: int(text) for key, text in asked.items()}
        if mode:  # docker compose 2.26 gives a number
            asked = {**asked, "mode": (mode if isinstance(mode, int) else int(mode, 8)) & MODE_BITS}
        entries = [replace(one, **asked) if one.kind == FILE else one for one in tree.entries]
        target = os.path.join("/run/secrets" if kind == "secrets" else "/", given.get("target") or name)
        files = ProjectFiles(f"{kind}.{name}", target=target, file=tree.file)
        self.brought.add(files, entries, f"{kind} {name} {sorted(asked.items())}")
