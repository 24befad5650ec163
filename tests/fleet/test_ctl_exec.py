# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""exec: finds the container of a unit on its machine, whichever engine runs it."""

from __future__ import annotations

from pathlib import Path

import pytest
from ctl_runner import F2, GLOBAL, Ctl, running

from flotilla.cli.fleetctl.remote import container_name
from flotilla.common.unit import records
from flotilla.common.unit.option import UnitOption
from flotilla.fleetd.model import Target, Unit

# An engine that knows one container, by one filter, and says what it is asked to run.
ENGINE = """#!/bin/sh
[ "$1" = exec ] && {{ shift; echo "{name}" "$@"; exit; }}
[ "$4" = "{filter}" ] && echo 0123456789ab 0123456789ab-infra && echo 4f1c web || true
"""
BY_HAND = "/usr/bin/docker run --rm --name %p-%i image --name inner"


@pytest.fixture
def machine(ctl: Ctl, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where its programs go. ssh runs there what it is to run on the machine."""
    programs = tmp_path / "bin"
    programs.mkdir()
    program(programs, "ssh", '#!/bin/sh\nwhile [ "$1" != -- ]; do shift; done\necho "to $2"\nexec sh -c "$3"\n')
    monkeypatch.setenv("PATH", f"{programs}:/usr/bin:/bin")
    unit = Unit("web@2.service", (UnitOption("Service", "ExecStart", BY_HAND),), "launched")
    ctl.store.units[unit.name], ctl.store.targets[unit.name] = unit, Target(F2)
    ctl.store.publish(running(unit.name, F2, unit))
    return programs


def program(folder: Path, name: str, text: str) -> None:
    (folder / name).write_text(text)
    (folder / name).chmod(0o755)


@pytest.mark.parametrize(
    ("engine", "known_by"),
    [
        ("docker", "label=flotilla.unit=web@2.service"),
        ("docker", "name=^/?web-2$"),
        ("podman", "label=PODMAN_SYSTEMD_UNIT=web@2.service"),
    ],
)
def test_a_command_in_the_container_of_a_unit(ctl: Ctl, machine: Path, engine: str, known_by: str) -> None:
    for name in ("docker", "podman"):
        known = known_by.replace("$", r"\$") if name == engine else "none"
        program(machine, name, ENGINE.format(name=name, filter=known))
    assert ctl("exec", "web@2", "--", "ls", "a b")[1].splitlines() == ["to 10.78.0.12", f"{engine} -i 4f1c ls a b"]
    assert ctl("exec", "web@2")[1].endswith(f"{engine} -i 4f1c sh\n")


@pytest.mark.parametrize(
    ("words", "flags"),
    [
        ("-it web@2 ls -l", "-i"),
        ("web -it -- ls -l", "-i"),
        ("-T -u root -w /srv -e A=1 -e B=$HOME;x web ls -l", "-i --user=root --workdir=/srv --env=A=1 --env=B=$HOME;x"),
    ],
)
def test_the_flags_of_docker_exec(ctl: Ctl, machine: Path, words: str, flags: str) -> None:
    program(machine, "docker", ENGINE.format(name="docker", filter="label=flotilla.unit=web@2.service"))
    assert ctl.ok("exec", *words.split()).splitlines()[-1] == f"docker {flags} 4f1c ls -l"


def test_a_unit_without_a_container(ctl: Ctl, machine: Path) -> None:
    for name in ("docker", "podman"):
        program(machine, name, ENGINE.format(name=name, filter="none"))
    status, _out, err = ctl("exec", "web@2")
    assert status == 1
    assert err.startswith("Unit web@2.service has no container that runs here")
    ctl.store.units["g.service"] = Unit("g.service", GLOBAL, "launched")
    assert ctl("exec", "g")[2].startswith("Unit g.service is on 3 machines, name one: g.service@f1000000, ")


def test_what_a_unit_calls_its_container() -> None:
    def name(command: str) -> str:
        return container_name(records.Unit("web@2.service", (UnitOption("Service", "ExecStart", command),), "launched"))

    assert name("docker run --name=%n image") == "web@2.service"
    assert name("docker run image") == ""
