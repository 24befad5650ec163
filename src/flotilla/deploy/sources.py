# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files and descriptions that a user gives for an application."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from ..compose.config import Config, read_config
from ..compose.install import ComposeError
from .errors import RefusedError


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
    """

    name: str = ""
    compose: Sequence[str] = ()
    folder: str = "."
    variables: Mapping[str, object] = field(default_factory=dict)
    services: Sequence[object] = ()
    proxies: Sequence[object] = ()
    variables_hint: str = ""
    settings: Mapping[str, object] = field(default_factory=dict)

    def read_compose(self) -> Config:
        """Have docker compose read the compose files, of which there must be one. Raises RefusedError."""
        variables = {key: str(value) for key, value in self.variables.items()}
        try:
            return read_config(self.compose, self.folder, self.name, variables)
        except ComposeError as error:
            raise RefusedError(error.args) from None
