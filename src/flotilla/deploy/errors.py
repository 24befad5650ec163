# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Why a deployment has not succeeded."""

from __future__ import annotations

from collections.abc import Iterable

from ..messages.errors import CtlError
from ..messages.releases import FAILED, ReleaseStatus
from ..messages.secrets import show_placeholders
from ..plan.reachability import list_advice


class RefusedError(CtlError):
    """The preflight has found ``errors``, a sentence each, and the running release is untouched."""

    def __init__(self, errors: Iterable[str]) -> None:
        self.errors = list(dict.fromkeys(map(show_placeholders, errors)))
        super().__init__("\n- ".join(["Nothing was changed. Preflight failed:", *self.errors]))


class ReleaseFailedError(CtlError):
    """A release did not come up, or did not stay up. ``summary`` is the message without the unit's last lines."""

    def __init__(self, application: str, status: ReleaseStatus) -> None:
        what = "failed, and was not rolled back" if status.state == FAILED else "was rolled back"
        self.summary = f"Release {status.number} of {application} {what}: {status.message}{status.migrations_note}"
        super().__init__(
            "\n  ".join([f"{self.summary}; its journal ends with:", *status.logs]) if status.logs else self.summary
        )
        self.status = status


class VerdictError(CtlError):
    """A release stays deployed, but the network or an address fails, or its replicas could not be observed."""

    def __init__(self, application: str, status: ReleaseStatus) -> None:
        text = f"Release {status.number} of {application} {status.describe_problem()}"
        super().__init__("\n  ".join([text, *list_advice(status.addresses)]))
