# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The bridge from a host's variables to a function that makes one decision about it."""

from __future__ import annotations

import collections
import dataclasses
import importlib
import typing as t

from ansible.plugins.action import ActionBase

from ..plugin_utils import _variables
from ..plugin_utils._arguments import read_arguments
from ..plugin_utils._output import hidden
from ..plugin_utils._plan import controller, preflight
from ..plugin_utils._plan.hosts import Cluster, Host, Write, Writing


class Hosts(dict[str, Host]):
    """Hosts of the inventory, each of which is read when a decision first asks for it."""

    def __init__(self, own: Host, hostvars: t.Any) -> None:
        super().__init__({own.name: own})
        self._hostvars = hostvars

    def __missing__(self, name: str) -> Host:
        known = self._hostvars[name]
        looked = known.get("__flotilla_look") or {}
        # hostvars work out a variable when it is asked for, and lack the defaults that an inspection has added
        values = collections.ChainMap(looked.get("settings") or {}, known)
        self[name] = Host(name, values, looked.get("host") or {})
        return self[name]


def gathered(names: t.Sequence[str], variables: t.Mapping[str, t.Any]) -> dict[str, dict[str, t.Any]]:
    """What each host of the play has registered under these names, also one that has failed since."""
    known = {host: variables["hostvars"][host] for host in variables["ansible_play_hosts_all"]}
    return {host: {name: own[name] for name in names if name in own} for host, own in known.items()}


class ActionModule(ActionBase):
    """The action that DOCUMENTATION of the module describes."""

    _supports_check_mode = True
    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        action: t.Any = self  # ansible-core's plugins have no annotations
        variables = task_vars or {}
        asked = read_arguments(self)
        play = action._task.get_play()
        if action._task.run_once and (refused := preflight.strategy_refusal(play.strategy)):
            return {"failed": True, "msg": refused}
        about, templar = asked["about"], action._templar
        values, errors = _variables.read(
            variables,
            lambda known: templar.copy_with_new_env(available_variables=known).template,
            about if about in _variables.BESIDE else "",
        )
        name, looked = variables["inventory_hostname"], variables.get("__flotilla_look") or {}
        host = Host(name, values, looked.get("host") or {}, errors)
        check_mode = bool(self._task.check_mode)
        playing = variables["ansible_play_hosts"]
        others = Hosts(host, variables["hostvars"])
        hosts = Cluster(others, variables["groups"], playing, check_mode=check_mode, pattern=play.hosts)
        store = controller.store_of(values, variables)
        disk = controller.Disk(variables.get("playbook_dir", "."), keep=not check_mode, store=store)
        if asked["gather"]:
            asked["given"] = {**asked["given"], "gathered": gathered(asked["gather"], variables)}
        try:
            # Each choice is a file in _plan with a function plan_NAME. Nobody else loads what only it needs.
            decide = getattr(importlib.import_module(f"{controller.__package__}.{about}"), f"plan_{about}")
            plan = decide(host, hosts, disk, **asked["given"])
            writes = plan.writes if isinstance(plan, Writing) else []
            written = [write.path for write in writes if isinstance(write, Write)]
            # with a value that is none the others cannot be judged
            problems = errors.get(about) or plan.problems or disk.unkept([*disk.new_passwords, *written])
            if not problems:
                disk.commit()
                disk.apply(writes)
        except (OSError, ValueError) as error:
            return {"failed": True, "msg": controller.unreadable(error)}
        if problems and asked["refuse"]:
            begun = "__flotilla_plan" in variables if asked["begun"] is None else asked["begun"]
            return {"failed": True, "msg": preflight.refusal(problems, begun=begun)}
        result = {"changed": bool(written and not problems), **dataclasses.asdict(plan), "problems": problems}
        if about in _variables.BESIDE:
            result["warnings"] = [*result.get("warnings", ()), *_variables.misspelt(variables, [about])]
        # among the files of services are secrets
        return hidden(self._task, result)
