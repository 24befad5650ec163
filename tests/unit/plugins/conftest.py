# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Fixtures that run whole modules against a server that answers by a script."""

from __future__ import annotations

import importlib
import json
import typing as t
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from ansible.module_utils.testing import patch_module_args
from ansible_collections.flotilla.cluster.tests.unit.plugins.scripted_http import Exchange, ScriptedServer

MODULES = "ansible_collections.flotilla.cluster.plugins.modules"
ACTIONS = "ansible_collections.flotilla.cluster.plugins.action"


class Result(dict[str, t.Any]):
    """What a module printed. Asked for what is not there, it tells why: most often the module failed."""

    def __missing__(self, key: str) -> t.NoReturn:
        raise KeyError(f"{key}: not in what the module printed, {dict(self)}")


@pytest.fixture
def run_module(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> t.Callable[..., dict[str, t.Any]]:
    """Runs a module of this collection in this process; returns its result."""
    # Tests of the controller's plugins, if they ran before in this process, have made it a controller, whose modules
    # print warnings instead of returning them.
    monkeypatch.setattr("ansible.module_utils._internal.is_controller", False)
    # What modules have warned of in this process is returned by all that run after them.
    monkeypatch.setattr("ansible.module_utils.common.warnings._global_warnings", {})

    def run(name: str, /, **arguments: t.Any) -> dict[str, t.Any]:
        module = importlib.import_module(name if "." in name else f"{MODULES}.{name}")
        with patch_module_args(arguments), pytest.raises(SystemExit):
            module.main()
        result = Result(json.loads(capsys.readouterr().out))
        # The controller takes this out before anything is shown or registered, to mask these texts from then on.
        result.pop("_ansible_new_secrets", None)
        return result

    return run


@pytest.fixture
def run_action(run_module: t.Callable[..., dict[str, t.Any]], tmp_path: Path) -> t.Callable[..., dict[str, t.Any]]:
    """Runs an action of this collection, and the modules that it calls, in this process; returns its result."""

    def execute(module: str, arguments: dict[str, t.Any], task_vars: object) -> dict[str, t.Any]:
        return run_module(module.removeprefix("flotilla.cluster.").replace(".legacy.", ".modules."), **arguments)

    def run(name: str, /, check_mode: bool = False, **arguments: t.Any) -> dict[str, t.Any]:
        task = SimpleNamespace(args=arguments, check_mode=check_mode, async_val=0, action=name, name="")
        connection = SimpleNamespace(_shell=SimpleNamespace(tmpdir=str(tmp_path)))
        action = importlib.import_module(f"{ACTIONS}.{name}").ActionModule(task, connection, None, None, None, None)
        action._execute_module, action._remove_tmp_path = execute, lambda _path: None
        return Result(action.run(task_vars={}))

    return run


@pytest.fixture
def serve() -> Iterator[t.Callable[..., ScriptedServer]]:
    """Starts servers that expect exchanges in their order; afterwards checks that each has had all of them."""
    servers: list[ScriptedServer] = []

    def start(*exchanges: Exchange, socket: Path | None = None) -> ScriptedServer:
        server = ScriptedServer(exchanges, socket)
        servers.append(server)
        return server

    yield start
    for server in servers:
        server.close()
    for server in servers:
        server.verify()
