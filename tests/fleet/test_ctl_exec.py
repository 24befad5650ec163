# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""exec: finds the container of a unit on its machine, whichever engine runs it."""

import re
from pathlib import Path

import pytest
from ctl_runner import F2, GLOBAL, Ctl, running

from flotilla.cli.fleetctl.remote import container_name
from flotilla.cli.flotilla.arguments import parser
from flotilla.common.unit import records
from flotilla.common.unit.option import UnitOption
from flotilla.store.model import Target, Unit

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
    program(programs, "id", "#!/bin/sh\necho 0\n")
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


# The programs of a machine, which serve root and the members of one group. The user's groups are in $OWN_GROUPS.
GUARDED = """#!/bin/sh
case " $OWN_GROUPS " in *" root "* | *" {group} "*) ;; *) echo "permission denied" >&2; exit 1;; esac
[ "$1" = ps ] && echo 4f1c web || echo "done by $OWN_GROUPS"
"""
SUDO = '#!/bin/sh\n[ "$1" != -n ] || shift\nOWN_GROUPS=root exec "$@"\n'
OVER_SSH = {"exec web id": "docker", "journal --ssh web": "adm", "status --ssh web": "core", "restart --ssh web": ""}


@pytest.fixture
def guarded(machine: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A machine on which ssh logs in as core, without a terminal."""
    program(machine, "ssh", '#!/bin/sh\nwhile [ "$1" != -- ]; do shift; done\nexec setsid --wait sh -c "$3"\n')
    program(machine, "id", '#!/bin/sh\ncase $1 in -u) echo 500;; -un) echo core;; *) echo "$OWN_GROUPS";; esac\n')
    for name, group in (("docker", "docker"), ("journalctl", "adm"), ("systemctl", "core")):
        program(machine, name, GUARDED.format(group=group))
    monkeypatch.setenv("OWN_GROUPS", "core")
    return machine


@pytest.mark.parametrize("words", OVER_SSH)
def test_a_user_with_sudo_needs_no_flag(ctl: Ctl, guarded: Path, words: str) -> None:
    program(guarded, "sudo", SUDO)
    assert ctl.ok(*words.split()).startswith("done by root\n")


@pytest.mark.parametrize(("words", "group"), [pair for pair in OVER_SSH.items() if pair[1]])
def test_a_user_without_sudo_gets_what_a_group_allows(
    ctl: Ctl, guarded: Path, monkeypatch: pytest.MonkeyPatch, words: str, group: str
) -> None:
    program(guarded, "sudo", "#!/bin/sh\nexit 1\n")
    monkeypatch.setenv("OWN_GROUPS", f"users {group}")
    assert ctl.ok(*words.split()) == f"done by users {group}\n"


@pytest.mark.parametrize("words", ["exec web id", "journal --ssh web", "restart --ssh web"])
def test_a_user_with_neither_is_told_the_fix(ctl: Ctl, guarded: Path, words: str) -> None:
    program(guarded, "sudo", "#!/bin/sh\nexit 1\n")
    status, out, err = ctl(*words.split())
    assert (status, out) == (1, "")
    assert "NOPASSWD" in err


@pytest.mark.parametrize("sudo", [SUDO, "#!/bin/sh\nexit 1\n"])
def test_errors_of_exec_name_only_flags_that_flotilla_exec_has_too(ctl: Ctl, guarded: Path, sudo: str) -> None:
    program(guarded, "sudo", sudo)
    for name in ("docker", "podman"):
        program(guarded, name, ENGINE.format(name=name, filter="none"))
    status, _out, err = ctl("exec", "web")
    assert status == 1
    parser().parse_args(["exec", *(f"{flag}=x" for flag in re.findall(r"--[\w-]+", err)), "web"])
