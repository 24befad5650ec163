# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Masks secrets in what a service tells systemd, such as the output of its health check, before that is stored."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from ... import etcd as e
from ...plan.secrets import Mask
from ...store.files import FileError, FileStore
from ...store.model import Assignment, Unit
from .secrets import SecretStore

READ_SECONDS = 2.0  # for which the agent may wait for etcd
UNMASKED = "its reason is in its log"


class StatusMask:
    """:param get_assignment: returns what this machine is to run under a name"""

    def __init__(self, files: FileStore, get_assignment: Callable[[str], Assignment | None]) -> None:
        self._secrets, self._get_assignment = SecretStore(files), get_assignment
        self._masks: dict[str, Mask] = {}
        """By application, for when etcd does not answer, and for replicas that are being removed."""

    async def apply(self, name: str, text: str) -> str:
        """Return a unit's text without its application's secrets; none of it, if those are not known."""
        assignment = self._get_assignment(name)
        if text and assignment and (application := Unit(name, assignment.options, assignment.desired).application):
            try:
                async with asyncio.timeout(READ_SECONDS):
                    self._masks[application] = await self._secrets.read_mask(application)
            except (e.EtcdError, FileError, TimeoutError):
                if application not in self._masks:
                    return UNMASKED
            return self._masks[application].apply(text)
        for mask in () if assignment else self._masks.values():
            text = mask.apply(text)
        return text
