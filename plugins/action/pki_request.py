# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The controller's side of ``flotilla.cluster.pki_request``; its options are documented there."""

from __future__ import annotations

import typing as t

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase


def described(
    requests: t.Iterable[t.Mapping[str, t.Any]], certificates: t.Iterable[t.Mapping[str, t.Any]]
) -> list[dict[str, t.Any]]:
    """Requests of a host, each with the description that the host was given.

    What the host says of it counts for nothing: ``flotilla.cluster.pki_authority`` judges the request by it.

    :raises AnsibleActionFail: for a request that nobody wanted
    """
    wanted = {certificate["name"]: dict(certificate) for certificate in certificates}
    strangers = [str(request["name"]) for request in requests if request["name"] not in wanted]
    if strangers:
        raise AnsibleActionFail(f"pki_request: the host asks for {', '.join(strangers)}, which is not in certificates")
    return [{**request, "certificate": wanted[request["name"]]} for request in requests]


class ActionModule(ActionBase):
    """Runs the module and completes its answer."""

    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        action: t.Any = self  # ansible-core's plugins have no annotations
        result = {**super().run(tmp, task_vars), **action._execute_module(task_vars=task_vars)}
        if result.get("requests"):
            result["requests"] = described(result["requests"], self._task.args["certificates"])
        return result
