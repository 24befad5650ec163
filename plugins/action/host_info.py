# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Runs the module, and adds what the roles' variables ask of the host."""

from __future__ import annotations

import contextlib
import time
import typing as t

from ansible.module_utils.parsing.convert_bool import boolean
from ansible.plugins.action import ActionBase

from ..plugin_utils._output import hidden
from ..plugin_utils._plan import look, secrets
from ..plugin_utils._plan.controller import store_of
from ..plugin_utils._store import USERS
from ..plugin_utils._variables import ROLES, defaults, misspelt, read

NO_PYTHON = "Install python3 on the host. Flatcar and Fedora CoreOS need bootstrap_bundle: see docs/immutable.md."

# Ansible imports this before it forks a worker for each host, so the files are parsed once.
for _role in ROLES:
    defaults(_role)


class ActionModule(ActionBase):
    """With its option ``settings`` it is the first step of a play that brings up a cluster."""

    _supports_check_mode = True

    def _credentials(self, values: t.Mapping[str, t.Any], variables: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
        """The module's option ``credentials``. A member of etcd tries the controller's password for root."""
        option = {"directory": values["pki_host_directory"]}
        if variables["inventory_hostname"] in variables["groups"].get(values["etcd_group"], ()):
            option["etcd_port"] = values["etcd_client_port"]
            store = store_of(values, variables)
            # The preflight reads the file, too, and says what is wrong with it.
            with contextlib.suppress(OSError, ValueError):
                option["root_password"] = store.read(store.path(f"{USERS}/{secrets.ROOT}")).decode().strip()
        return option

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        action: t.Any = self  # ansible-core's plugins have no annotations
        arguments = dict(self._task.args)
        if results := arguments.pop("installed", None):
            return hidden(self._task, look.with_installed((task_vars or {})["__flotilla_look"], results))
        assumed, role = arguments.pop("assumed", None), arguments.pop("role", "")
        if not boolean(arguments.pop("settings", False)):
            return {**super().run(tmp, task_vars), **action._execute_module(module_args=arguments, task_vars=task_vars)}
        templar = action._templar
        values, errors = read(
            task_vars or {}, lambda variables: templar.copy_with_new_env(available_variables=variables).template
        )
        if assumed is None:
            asked = {
                "packages": ["*"],
                "credentials": self._credentials(values, task_vars or {}),
                **look.places(values),
            }
            arguments = {**asked, "asked_at": time.time(), **arguments}
            result = {
                **super().run(tmp, task_vars),
                **action._execute_module(module_args=arguments, task_vars=task_vars),
            }
            if "host" not in result:
                return {**result, "msg": f"{result.get('msg')} {NO_PYTHON}"} if result.get("rc") == 127 else result
            become = action._connection.become
            has_password = bool(become and become.get_option("become_pass"))
            result["host"]["sudo_password"] = has_password and result["host"]["login"] != "root"
            if become is None or has_password:
                result["host"]["login"] = ""
        else:
            try:
                bundled = look.with_bundle(values["bootstrap_bundle"], assumed.get("bundle_url", ""))
            except ValueError as error:
                return {"failed": True, "msg": str(error)}
            result = {"changed": False, "host": {**look.NEW, **bundled, **assumed}}
        # among the values are passwords
        return hidden(
            self._task,
            {
                **result,
                "warnings": [*result.get("warnings", ()), *misspelt(task_vars or {})],
                "answered_at": time.time(),
                "settings": values,
                "errors": errors,
                "role": role,
            },
        )
