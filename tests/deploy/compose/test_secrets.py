# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What variables fill into a compose file is in no unit, and reaches the engine as it is."""

from __future__ import annotations

import dataclasses
import json
from pathlib import Path
from unittest import mock

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils import _build
from support.compose_files import Files, without_defaults
from support.planning import service_plan

from flotilla.deploy.render.files import files_of
from flotilla.deploy.render.replica import run_arguments
from flotilla.node.container.arguments import make_missing_folders, with_labels, with_secrets
from flotilla.spec.deployment import Deployment, read_descriptions
from flotilla.spec.service import Service

PASSWORD = 'canary %i "q" \\1 $x ü'
FILE = """
services:
  a:
    image: x:${TAG}
    entrypoint: ["${PW}", "--first=${PW}"]
    command: serve --plain $$HOME --words ${WORDS}
    healthcheck: {test: [CMD, check, "-p${PW}"]}
    labels: {auth: "${PW}", note: plain}
    deploy: {labels: ["other=u:${PW}"]}
    annotations: {auth: "${PW}"}
    logging: {driver: splunk, options: {splunk-token: "${PW}"}}
    environment: {KEY: "canary\\nof two lines"}
    volumes: ["dd:/d"]
  b:
    image: x
    healthcheck: {test: "test -n ${PIN}"}
volumes: {dd: {driver_opts: {type: "${TYPE:-cifs}", o: "user=u,password=${PIN}", device: //h/s}}}
"""


def engine_gets(keys: dict[str, object], folder: Path) -> list[str]:
    """The arguments of "docker run" for a service, after the program "container" has filled in its secrets."""
    (service,) = read_descriptions(Service, [keys], [])
    (stored,) = files_of(Deployment("shop", [service]))
    (folder / "variables").write_text(stored.content)
    return with_secrets(run_arguments(dataclasses.replace(service, environment_files=[f"{folder}/variables"])))


def test_values_of_variables_are_in_no_unit_and_reach_the_engine(files: Files, tmp_path: Path) -> None:
    (files.folder / ".env").write_text("WORDS='canary1 canary2'\nPIN=4711\nTAG=1.2\n")
    plan = files.read(FILE, variables={"PW": PASSWORD})
    assert (plan.errors, plan.warnings) == ([], [])
    decision = service_plan(plan.services, [], plan.name, plan.proxies)
    assert decision.errors == []
    text = "".join(unit["content"] for unit in decision.units)
    assert [secret for secret in ("canary", "4711") if secret in text] == []
    assert [plain for plain in ("x:1.2", "--plain", "HOME", "note=plain", "type=cifs") if plain not in text] == []

    a, b = (engine_gets(service, tmp_path) for service in plan.services)
    assert a[-8:] == ["x:1.2", f"--first={PASSWORD}", "serve", "--plain", "$HOME", "--words", "canary1", "canary2"]
    options = ("--entrypoint=", "--label=auth=", "--label=other=u:", "--annotation=auth=", "--log-opt=splunk-token=")
    assert {*(option + PASSWORD for option in options), "--env=KEY=canary\nof two lines"} <= set(a)
    assert f"--health-cmd={json.dumps(['check', f'-p{PASSWORD}'], ensure_ascii=False)}" in a
    assert any('"volume-opt=o=user=u,password=4711"' in word for word in a)
    assert "--health-cmd=test -n 4711" in b
    assert "--secret-arguments" not in a + b


def test_a_service_without_variables_keeps_its_unit(files: Files) -> None:
    service = without_defaults(files.described("services: {a: {image: x, command: [sh, -c, 'echo $$HOME']}}")["a"])
    assert (service["command"], service.keys() & {"arguments", "secret_environment"}) == (
        ["sh", "-c", "echo $HOME"],
        set(),
    )


def test_a_variable_in_our_own_keys_for_the_unit_is_told(files: Files) -> None:
    text = "services: {a: {image: x}}\nx-flotilla: {a: {health: {command: 'x ${PW}'}, replicas: '${COUNT}'}}"
    (warning,) = files.read(text, variables={"PW": "canary", "COUNT": "2"}).warnings
    assert "x-flotilla.a.health.command: its variables are visible" in warning


def test_a_failed_build_does_not_show_its_arguments() -> None:
    action = mock.Mock(**{"_low_level_execute_command.return_value": {"rc": 1, "stdout": "", "stderr": "no space"}})
    with pytest.raises(_build.CtlError, match=r"^The build failed:\nno space$"):
        _build.run_on_host(action, "The build", "docker build '--build-arg=TOKEN=a canary' - </tmp/context")


def test_under_selinux_only_our_own_mounts_are_relabelled() -> None:
    mounts = ["--volume=/run/fleet/files/a:/run/secrets/a:ro", "--volume=/run/flotilla/b:/b", "--volume=/etc:/etc"]
    assert with_labels(mounts, enforce="/nowhere") == mounts
    assert with_labels(mounts, enforce=__file__) == [f"{mounts[0]},z", f"{mounts[1]}:z", mounts[2]]


def test_a_missing_folder_is_made_for_podman_and_a_missing_secret_is_not(tmp_path: Path) -> None:
    secret = f"/run/{tmp_path.name}"
    make_missing_folders([f"--volume={tmp_path}/a/b:/b:ro", f"--volume={tmp_path}/anonymous", f"--volume={secret}:/s"])
    assert ([one.name for one in tmp_path.rglob("*")], Path(secret).exists()) == (["a", "b"], False)
