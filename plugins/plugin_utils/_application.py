# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the actions for applications share: the way to the cluster, and the run of one operation."""

from __future__ import annotations

import json
import typing as t
from datetime import datetime

from ansible.errors import AnsibleConnectionFailure
from ansible.plugins.action import ActionBase

from . import _package  # noqa: F401  # pylint: disable=unused-import

# isort: split
from ...src.flotilla.client.applications import Cluster, Request
from ...src.flotilla.deploy.apply import Options, Outcome
from ...src.flotilla.messages.errors import CtlError, UnreachableError
from ...src.flotilla.plan.validation import name_errors
from ...src.flotilla.spec.request import Policy
from ._arguments import read_arguments, read_options
from ._output import progress

#: Options of the module fleet_request. Most actions have a ``timeout`` of their own.
CONNECTION = ("endpoint", "ca_cert", "client_cert", "client_key", "request_timeout", "timeout")
Values = t.Mapping[str, t.Any]


class ModuleTransport:
    """Sends requests with the module fleet_request on the task's host, so that become and jump hosts work."""

    def __init__(self, action: t.Any, connection: Values, task_vars: Values) -> None:
        self._action, self._connection, self._task_vars = action, connection, task_vars
        self.discovered: dict[str, t.Any] = {}
        """The facts that Ansible has found on the way, such as the host's Python."""

    def send(self, requests: t.Sequence[Request]) -> list[tuple[int, dict[str, t.Any]]]:
        arguments = {**self._connection, "requests": json.dumps(requests)}
        try:
            result = self._action._execute_module(
                "flotilla.cluster.fleet_request", arguments, task_vars=self._task_vars
            )
        except AnsibleConnectionFailure as error:
            raise UnreachableError(str(error)) from None
        self.discovered.update(result.get("ansible_facts") or {})
        if "answers" not in result:
            raise UnreachableError(str(result.get("msg") or "the module fleet_request has failed"))
        return [(answer[0], answer[1]) for answer in json.loads(result["answers"])]


def parse_time(option: str, text: str | None) -> int:
    """Return the second since the epoch that an option gives in ISO 8601; 0 without one. Raises CtlError."""
    try:
        return max(int(datetime.fromisoformat(text).timestamp()), 1) if text else 0
    except (ValueError, OverflowError):
        raise CtlError(f"{option} is {text!r}: give one in ISO 8601, such as 2026-12-20T10:00:00+01:00") from None


def describe_release(outcome: Outcome) -> dict[str, t.Any]:
    """Return the result of a task that may make a release."""
    return {
        "changed": outcome.changed,
        "release": outcome.running.number if outcome.running else 0,
        "verdict": outcome.describe_verdict(),
        "warnings": [*outcome.plan.warnings, *outcome.list_doubts()],
    }


class ClusterAction(ActionBase):
    """An action that talks to fleet's API.

    :ivar variables: those of the task
    """

    #: Options that the action checks in another way than its module documents.
    OVERRIDES: t.ClassVar[dict[str, dict[str, t.Any]]] = {}
    #: Whether it works between the upgrade of the collection and that of the machines.
    ANY_PROTOCOL = False
    _supports_check_mode = True

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        """Return the task's result. Raises CtlError."""
        raise NotImplementedError

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        result, self.variables = super().run(tmp, task_vars), task_vars or {}
        action: t.Any = self  # ansible-core's plugins have no annotations
        options = read_options(self)
        # the module fleet_request checks these
        connection = {name: {"type": "raw"} for name in CONNECTION if name not in options}
        asked = read_arguments(self, {**connection, **options, **self.OVERRIDES})
        given = {name: asked[name] for name in connection if asked[name] is not None}
        transport = ModuleTransport(action, {**given, "any_protocol": self.ANY_PROTOCOL}, self.variables)
        try:
            with progress(self._task, self.variables):
                result |= self.act(Cluster(transport), asked)
        except CtlError as error:
            return {**result, "failed": True, "msg": str(error)}
        finally:
            action._remove_tmp_path(action._connection._shell.tmpdir)
        return {**result, "ansible_facts": transport.discovered} if transport.discovered else result


class ApplicationAction(ClusterAction):
    """An action on the application of the option ``application``."""

    def operate(self, cluster: Cluster, asked: Values, options: Options) -> dict[str, t.Any]:
        """Return the task's result. Raises CtlError."""
        raise NotImplementedError

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        if errors := name_errors(asked["application"]):
            raise CtlError("; ".join(errors))
        policy = Policy(timeout=asked["timeout"], accept_losses=tuple(asked.get("accept_losses", ())))
        return self.operate(cluster, asked, Options(policy, bool(self._task.check_mode), asked.get("wait", True)))
