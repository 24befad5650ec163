# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files and descriptions that a user gives for an application."""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import field, replace
from typing import Any

from ..common.lazy_dataclass import dataclass
from ..compose.config import Config, Selection, read_config
from ..compose.extension import OURS
from ..compose.install import ComposeError
from ..compose.program import files_of
from ..compose.project_name import NAMES, OWN_FILE, find_plain_name
from .errors import RefusedError


def _merge(earlier: Any, later: Any) -> Any:
    """Return a value with the keys of both; the later one counts more."""
    if not (isinstance(earlier, dict) and isinstance(later, dict)):
        return later
    return earlier | {key: _merge(earlier.get(key), value) for key, value in later.items()}


def _read_with_section(selection: Selection, secrets: Collection[str]) -> Config:
    """Read files, with the x-flotilla of OWN_FILE added to that of the others: docker compose 2.26 keeps only one."""
    config, (*others, last) = read_config(selection, secrets), selection.paths
    if not others or os.path.basename(last) != OWN_FILE or len(config.source.values(OURS)) < 2:
        return config
    earlier = read_config(replace(selection, paths=others), secrets).model.get(OURS)
    return replace(config, model={**config.model, OURS: _merge(earlier, config.model.get(OURS) or {})})


@dataclass(frozen=True)
class Sources:
    """What the user has given.

    :ivar name: of the application; "" for the one that docker compose gives to the files
    :ivar compose: paths of compose files or their folders, relative to ``folder``
    :ivar variables: for those files, beside the environment and ``.env``
    :ivar services: dictionaries with the keys of :class:`~.spec.service.Service`
    :ivar proxies: dictionaries with the keys of :class:`~.spec.proxy.Proxy`
    :ivar variables_hint: where the user can set a variable that is missing; "" for the environment and ``.env``
    :ivar settings: ``backup`` and ``verify``, each as a dictionary; they replace those of the compose files
    :ivar env_files: paths of files with variables, in place of ``.env``
    :ivar is_command: whether a command line has given them, which has no way to add ``services`` or ``proxies``
    """

    name: str = ""
    compose: Sequence[str] = ()
    folder: str = "."
    variables: Mapping[str, object] = field(default_factory=dict)
    services: Sequence[object] = ()
    proxies: Sequence[object] = ()
    variables_hint: str = ""
    settings: Mapping[str, object] = field(default_factory=dict)
    env_files: Sequence[str] = ()
    is_command: bool = False

    def _locate(self, path: str) -> str:
        return os.path.abspath(os.path.join(self.folder, os.path.expanduser(path)))

    @property
    def own_file(self) -> str:
        """The absolute path that OWN_FILE has for these compose files, of which there must be one."""
        first = self._locate(self.compose[0])
        return os.path.join(first if os.path.isdir(first) else os.path.dirname(first), OWN_FILE)

    def _list_paths(self) -> list[str]:
        """Return ``compose``, and OWN_FILE with a folder's usual file: naming that must not drop its standby."""
        paths = [*map(self._locate, self.compose)]
        is_usual = paths and (os.path.isdir(paths[0]) or os.path.basename(paths[0]) in NAMES)
        is_added = is_usual and os.path.lexists(self.own_file) and self.own_file not in paths
        return [*self.compose, self.own_file] if is_added else [*self.compose]

    @property
    def selection(self) -> Selection:
        variables = {key: str(value) for key, value in self.variables.items()}
        return Selection(self._list_paths(), self.folder, self.name, variables, self.env_files)

    def list_files(self) -> list[str]:
        """Return the absolute paths of the compose files, once they have been read."""
        selection = self.selection
        return [file for path in selection.paths for file in files_of(self._locate(path), selection.variables)]

    def read_name(self) -> str:
        """Return the name of the application. Raises RefusedError."""
        is_plain = self.compose and not (
            self.name or self.env_files or any(key.startswith("COMPOSE_") for key in self.variables)
        )
        if is_plain and (
            name := find_plain_name([os.path.join(self.folder, os.path.expanduser(one)) for one in self.compose])
        ):
            return name
        try:
            return self.selection.read_name() if self.compose else self.name
        except ComposeError as error:
            raise RefusedError(error.args) from None

    def read_compose(self, secrets: Collection[str] = ()) -> Config:
        """Have docker compose read the compose files, of which there must be one. Raises RefusedError.

        :param secrets: the names of those that the cluster has for the application
        """
        try:
            config = _read_with_section(self.selection, secrets)
        except ComposeError as error:
            raise RefusedError(error.args) from None
        # secrets are looked up by the name before the files can be read: under another one they would be missed
        if config.name != (name := self.read_name()):
            hint = 'write it as a plain "name:" at the top of the first file'
            raise RefusedError(
                [f"the application's name reads as {name}, and as {config.name} in the whole files: {hint}"]
            )
        return config
