# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a request would take away, and how a user accepts that."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from enum import StrEnum

from ..common.lazy_dataclass import dataclass


class LossKind(StrEnum):
    """What is lost."""

    APPLICATION = "application"
    """Another project of the same name would take its place."""
    SERVICE = "service"
    ROUTE = "route"
    DATA = "data"
    """A folder would start without the files that it has had."""
    PROTECTION = "protection"
    GUARD = "guard"
    CERTIFICATE = "certificate"
    HISTORY = "history"
    SECRET = "secret"
    PASSWORD = "password"
    """A database would get a password that no secret gives, and that may differ by mistake."""
    VERSION = "version"
    """A database would leave its major version, to which no rollback returns."""


@dataclass(frozen=True)
class Loss:
    """Something that an application has, and would not have after a request.

    :ivar subject: which one of its kind, such as the name of a volume
    :ivar text: what would happen, in a sentence without its end
    :ivar remedy: what to do if that is not meant, in the imperative
    """

    kind: LossKind
    subject: str
    text: str
    remedy: str

    @property
    def name(self) -> str:
        """The word by which a user accepts it, such as ``protection:backup``."""
        return f"{self.kind}:{self.subject}"

    def is_among(self, accepted: Collection[str]) -> bool:
        """Return whether these words name it, or its whole kind."""
        return self.name in accepted or self.kind in accepted

    def explain_refusal(self) -> str:
        """Return the error for a request that has not accepted it."""
        return f"{self.text}: {self.remedy}, or accept the loss {self.name} (--accept-loss, service_accept_losses)"


def find_name_errors(names: Iterable[str]) -> list[str]:
    """Return an error for each word that cannot be the name of a loss."""
    kinds = [kind.value for kind in LossKind]
    return [
        f"{name[:80]!r} is not the name of a loss: give KIND:NAME as the refusal has it, or one of {', '.join(kinds)}"
        for name in names
        if name.partition(":")[0] not in kinds
    ]
