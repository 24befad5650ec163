# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What variables fill into a compose file is in no unit or spec, and reaches the engine as it is."""

import asyncio
import re
from pathlib import Path
from unittest import mock

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils import _build
from support.compose_files import Files
from support.planning import VERSION, Planned, after

from flotilla.common.unit.records import FILES
from flotilla.compose import secret_arguments
from flotilla.spec.container import ContainerConfig, Mount
from flotilla.spec.replica import ReplicaSpec
from flotilla.supervisor import host, resolve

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


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The root of a machine, as its supervisor sees it."""
    monkeypatch.setattr(host, "ROOT", str(tmp_path))
    return tmp_path


def engine_gets(planned: Planned, service: str, root: Path) -> ContainerConfig:
    """The configuration of a service's container, after the supervisor has filled in its secrets."""
    for file in planned.files:
        path = Path(f"{root}{FILES}/{file['name']}@{VERSION}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(file["content"])
    return resolve.resolve_texts(planned.specs[service].belonging_to("shop"), f"{service}@1.service", "machine").config


def test_values_of_variables_are_in_no_release_and_reach_the_engine(files: Files, root: Path) -> None:
    (files.folder / ".env").write_text("WORDS='canary1 canary2'\nPIN=47114711\nTAG=1.2\n")
    plan = files.read(FILE, variables={"PW": PASSWORD})
    assert (plan.errors, plan.warnings) == ([], [])
    text = plan.planned.public_text
    assert [secret for secret in ("canary", "47114711") if secret in text] == []
    assert [plain for plain in ("x:1.2", "--plain", "HOME", "'note': 'plain'", "type=cifs") if plain not in text] == []

    a, b = (engine_gets(plan.planned, service, root) for service in ("shop-a", "shop-b"))
    assert a.entrypoint == (PASSWORD, f"--first={PASSWORD}")
    assert a.command == ("serve", "--plain", "$HOME", "--words", "canary1", "canary2")
    assert (a.labels["auth"], a.labels["other"]) == (PASSWORD, f"u:{PASSWORD}")
    assert (a.annotations, a.log_options) == ({"auth": PASSWORD}, {"splunk-token": PASSWORD})
    assert (a.environment, b.environment) == ({"KEY": "canary\nof two lines"}, {})
    assert (a.health_test, b.health_test) == (("CMD", "check", f"-p{PASSWORD}"), ("CMD-SHELL", "test -n 47114711"))
    assert "o=user=u,password=47114711" in a.volumes[0].options


def test_swarms_templates_are_filled_in_beside_a_secret(files: Files, root: Path) -> None:
    keys = "hostname: 'a{{.Task.Slot}}', environment: {A: '${PW} %i {{ .Node.ID }}'}, volumes: ['slot:/d']"
    volumes = "volumes: {slot: {name: '{{.Service.Name}}-{{.Task.Slot}}'}}"
    plan = files.read(f"services: {{a: {{image: x, scale: 2, {keys}}}}}", volumes, variables={"PW": "canary"})
    assert (plan.errors, plan.warnings) == ([], [])
    assert "canary" not in plan.planned.public_text
    a = engine_gets(plan.planned, "shop-a", root)
    assert (a.hostname, a.environment, a.volumes[0].source) == ("a1", {"A": "canary %i machine"}, "shop-a-1")
    assert plan.planned.plan.release.volumes == ("shop-a-1", "shop-a-2")


def test_a_service_without_variables_has_no_secrets(files: Files) -> None:
    service = files.read("services: {a: {image: x, command: [sh, -c, 'echo $$HOME']}}").describe("a")
    assert (service["command"], service.keys() & {"config", "secret_environment"}) == (
        ["sh", "-c", "echo $HOME"],
        set(),
    )


def test_a_variable_in_our_own_keys_for_the_unit_is_told(files: Files) -> None:
    text = "services: {a: {image: x}}\nx-flotilla: {a: {before_move: 'x ${PW}', start_timeout: '${COUNT}'}}"
    (warning,) = files.read(text, variables={"PW": "canary", "COUNT": "2"}).warnings
    assert "x-flotilla.a.before_move: its variables are visible" in warning


def test_a_failed_build_does_not_show_its_arguments() -> None:
    action = mock.Mock(**{"_low_level_execute_command.return_value": {"rc": 1, "stdout": "", "stderr": "no space"}})
    with pytest.raises(_build.CtlError, match=r"^The build failed:\nno space$"):
        _build.run_on_host(action, "The build", "docker build '--build-arg=TOKEN=a canary' - </tmp/context")


@pytest.mark.parametrize(("enforce", "flags"), [("/nowhere", ()), (__file__, ("z",))], ids=["off", "on"])
def test_under_selinux_only_our_own_mounts_are_relabelled(
    monkeypatch: pytest.MonkeyPatch, enforce: str, flags: tuple[str, ...]
) -> None:
    monkeypatch.setattr(resolve, "SELINUX", enforce)
    for source, expected in {"/run/fleet/files/a": flags, "/run/flotilla/b": flags, "/etc": ()}.items():
        assert resolve.relabel(Mount(source, "/a", True)) == Mount(source, "/a", True, flags=expected)


async def test_a_missing_folder_is_made_for_podman_and_a_missing_secret_is_not(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def provide(*mounts: Mount) -> list[Mount]:
        spec = ReplicaSpec(service="a", name="a", image="x", config=ContainerConfig(volumes=mounts))
        return await resolve.provide_mounts(spec, mock.Mock(), asyncio.Lock())

    monkeypatch.setattr(resolve, "is_podman", lambda: True)
    harmless = [Mount("/a/b", "/b", read_only=True), Mount("", "/anonymous")]
    assert await provide(*harmless) == harmless
    assert (root / "a/b").is_dir()
    for mount in (Mount("/run/secret", "/s"), Mount("/a/c", "/b", must_exist=True)):
        with pytest.raises(OSError, match=f"this machine has no {mount.source}, "):
            await provide(mount)


WRITTEN_OUT = """
services:
  a:
    image: x
    command: redis-server --save 60 --requirepass canary1%i
    healthcheck: {test: [CMD, redis-cli, -a, canary1%i, ping]}
  b:
    image: x
    entrypoint: [serve, --api-key=canary2, "postgres://u:canary3@db/shop"]
    command: [sh, -c, "exec serve --password 'canary4'"]
    environment: {DB_ROOT_PASSWORD: canary5}
    healthcheck: {test: mysqladmin ping -pcanary5}
  c: {image: x, command: [serve, shop], environment: {DB_PASSWORD: shop}}
  d: {image: x, command: [serve, shop], environment: {DB_PASSWORD: shop, DB_USER: shop}}
"""


def test_passwords_that_are_written_out_in_commands_are_in_no_release(files: Files, root: Path) -> None:
    planned = files.read(WRITTEN_OUT).planned
    assert ("canary" in planned.public_text, "'--save', '60'" in planned.public_text) == (False, True)
    assert planned.specs["shop-c"].config.command != planned.specs["shop-d"].config.command == ("serve", "shop")
    a, b = (engine_gets(planned, service, root) for service in ("shop-a", "shop-b"))
    assert (a.command[-1], a.health_test[-2]) == ("canary1%i", "canary1%i")
    assert (b.entrypoint[1], b.health_test[-1]) == ("--api-key=canary2", "mysqladmin ping -pcanary5")
    assert files.read(WRITTEN_OUT, current=planned.plan.release, **after(planned)).planned.specs == planned.specs


def test_no_container_is_replaced_to_hide_a_password_that_is_stored_already(files: Files) -> None:
    with mock.patch.object(secret_arguments, "_compile_passwords", return_value=re.compile("(?!)")):
        old = files.read(WRITTEN_OUT).planned
    assert "canary1" in old.public_text
    cluster = {"current": old.plan.release, **after(old)}
    assert files.read(WRITTEN_OUT, **cluster).planned.specs == old.specs
    assert "changed" not in files.read(WRITTEN_OUT.replace("canary", "changed"), **cluster).planned.public_text
