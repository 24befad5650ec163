# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What compose files are read from, and what is wrong with them."""

from __future__ import annotations

import dataclasses
import os
import typing as t

from ..common.lazy_dataclass import dataclass
from ..messages.service_names import service_name
from .source import Source
from .trees import Checkouts, Tree

#: What docker compose has made of the files, or a part of it.
Model = t.Mapping[str, t.Any]


@dataclass(frozen=True)
class Project:
    """What docker compose has made of the files.

    :ivar model: its canonical model, with relative paths
    :ivar folder: where these begin, on the controller
    :ivar variables: environment variables, for configs and secrets that are made of them
    :ivar filled: commands with the values of their variables, by how they are written
    :ivar digests: hashes of build contexts by service, filled as they are needed: a context may be large
    :ivar volumes: names of those that the application has on the cluster already
    :ivar trees: the mounted files and folders that have been read, so that each is read once
    :ivar checkouts: what gives these their owners and modes
    """

    model: Model
    folder: str
    variables: t.Mapping[str, str] = dataclasses.field(default_factory=dict)
    filled: t.Mapping[str, str] = dataclasses.field(default_factory=dict)
    digests: dict[str, str] = dataclasses.field(default_factory=dict)
    volumes: t.Collection[str] = ()
    trees: dict[tuple[object, ...], Tree] = dataclasses.field(default_factory=dict)
    checkouts: Checkouts = dataclasses.field(default_factory=Checkouts)

    def path(self, text: str) -> str:
        """Return the absolute path for one that is relative to the project's folder."""
        return os.path.normpath(os.path.join(self.folder, os.path.expanduser(text)))

    def named(self, service: str) -> str:
        """Return a service's name in the cluster, which begins with that of its application."""
        return service_name(self.model["name"], service)


@dataclass
class Report:
    """Errors and warnings, each with the file and the key that it is about."""

    source: Source
    errors: list[str] = dataclasses.field(default_factory=list)
    warnings: list[str] = dataclasses.field(default_factory=list)

    def refuse(self, path: str, text: str) -> None:
        """Add an error about the key at this path."""
        self._note(self.errors, path, text)

    def warn(self, path: str, text: str) -> None:
        """Add a warning about the key at this path; only once, if services have it from a common anchor."""
        key = "".join(path.split(".", 2)[2:])
        if not any(known.endswith(f"{key}: {text}") for known in self.warnings):
            self._note(self.warnings, path, text)

    def sentence(self, path: str, text: str) -> str:
        """Return a text about the key at this path, with the file that has it."""
        return f"{self.source.file_of(path)}: {path}: {text}"

    def _note(self, errors: list[str], path: str, text: str) -> None:
        sentence = self.sentence(path, text)
        if sentence not in errors:
            errors.append(sentence)
