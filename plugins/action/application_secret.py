# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.application_secret, whose file has its documentation."""

from __future__ import annotations

import datetime
import typing as t
from dataclasses import replace

from ..plugin_utils._application import ApplicationAction, Values, describe_release

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.deploy import operations
from ...src.flotilla.deploy.apply import Options
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.messages.losses import LossKind
from ...src.flotilla.messages.secrets import SecretChange


def _read_change(asked: Values) -> SecretChange:
    values = asked["values"]
    # no error may show a value, so Ansible does not check them
    if not isinstance(values, t.Mapping) or any(
        isinstance(one, (int, float, datetime.date, bytes, list, dict, type(None))) for one in values.values()
    ):
        raise CtlError("values must map names to texts: put numbers, dates and words such as true in quotes")
    return SecretChange(
        {str(name): str(value) for name, value in values.items()}, tuple(asked["generate"]), tuple(asked["absent"])
    )


class ActionModule(ApplicationAction):
    """The action that DOCUMENTATION of the module describes."""

    def operate(self, cluster: Cluster, asked: Values, options: Options) -> dict[str, t.Any]:
        accepted = (*options.policy.accept_losses, LossKind.SECRET)  # absent has named each
        options = replace(options, policy=replace(options.policy, accept_losses=accepted))
        after, outcome = operations.change_secrets(cluster, asked["application"], _read_change(asked), options)
        release = describe_release(outcome) if outcome else {"changed": False, "release": 0}
        return {**release, "changed": bool(after.changed) or release["changed"], "names": list(after.changed)}
