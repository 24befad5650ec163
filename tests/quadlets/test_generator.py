# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What podman's own generator makes of Quadlets, in Debian 13 and in the release that comes after it.

``docs/quadlets.md`` has those that users notice.
"""

import asyncio
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from flotilla.cli.fleetctl.change import files_of, read_file
from flotilla.common.unit.file import parse_unit
from flotilla.common.unit.quadlet import Options, quadlet_options, refusals, services, sources, with_parts
from flotilla.fleetd.agent.quadlets import Quadlets
from flotilla.fleetd.agent.states import NotUpError
from flotilla.messages.errors import CtlError
from flotilla.store.model import Assignment

ROOT = Path(__file__).resolve().parents[2]
OUTPUT = ROOT / "tests/output/quadlets"
OLD, NEW = "trixie", "testing"


@dataclass
class Made:
    """What the generator printed: the text of each service by its name, and what it refused."""

    services: dict[str, str]
    refused: list[str]

    def value(self, service: str, key: str) -> str:
        return "\n".join(o.value for o in parse_unit(self.services[service]) if o.name == key)


class Podman:
    def __init__(self, suite: str, folder: Path) -> None:
        self.is_old = suite == OLD
        self.folder = folder
        self.program = OUTPUT / suite / "programs/usr/libexec/podman/quadlet"
        if not self.program.exists():
            (OUTPUT / suite).mkdir(parents=True, exist_ok=True)
            script = f". {ROOT}/findings/debian.bash && debian {suite} podman"
            subprocess.run(["bash", "-c", script], cwd=OUTPUT / suite, check=True, timeout=600)

    def reads(self, files: Mapping[str, str]) -> Made:
        """The files as they are, without fleet."""
        for name, text in files.items():
            (self.folder / name).parent.mkdir(exist_ok=True)
            (self.folder / name).write_text(text)
        done = subprocess.run(
            [self.program, "-dryrun"],
            env={"QUADLET_UNIT_DIRS": str(self.folder)},
            capture_output=True,
            text=True,
            check=False,
        )
        return Made(dict(services(done.stdout).values()), refusals(done.stderr, files))

    def gets(self, name: str, files: Mapping[str, str]) -> Made:
        """What fleet gives it for the Quadlet ``name``, when the cluster has these files."""

        def content_of(other: str) -> Options | None:
            return tuple(quadlet_options(other, parse_unit(files[other]))) if other in files else None

        text = files.get(name) or files[name.replace("@1", "@")]
        return self.reads(sources(name, with_parts(name, tuple(parse_unit(text)), content_of)[0]))


@pytest.fixture(params=[OLD, NEW])
def podman(request: pytest.FixtureRequest, tmp_path: Path) -> Podman:
    return Podman(request.param, tmp_path)


WEB = "[Container]\nImage=localhost/web:1\n"


def test_a_section_of_fleet_is_copied_into_the_service(podman: Podman) -> None:
    made = podman.reads({"web.container": f"{WEB}[X-Fleet]\nMachineMetadata=disk=ssd\n"})
    assert made.value("web.service", "MachineMetadata") == "disk=ssd"


def test_an_order_on_a_quadlet_that_is_there(podman: Podman) -> None:
    web = f"[Unit]\nAfter=db.container\n{WEB}"
    raw = podman.reads({"web.container": web, "db.container": WEB})
    assert ("db.container" in raw.value("web.service", "After")) is podman.is_old
    made = podman.gets("web.container", {"web.container": web, "db.container": WEB})
    assert "db.service" in made.value("web.service", "After").split()


def test_an_order_on_a_quadlet_that_is_not_there(podman: Podman) -> None:
    made = podman.reads({"web.container": f"[Unit]\nAfter=db.container\n{WEB}"})
    assert ("web.service" in made.services) is podman.is_old
    if podman.is_old:
        assert "db.container" in made.value("web.service", "After"), "systemd ignores that"


def test_a_key_of_a_newer_release_drops_the_unit(podman: Podman) -> None:
    made = podman.reads({"web.container": f"{WEB}Memory=64m\n"})
    why = ["web.container line 3: unsupported key 'Memory' in group 'Container'"]
    assert (bool(made.services), made.refused) == ((False, why) if podman.is_old else (True, []))


def test_volumes_of_templates(podman: Podman) -> None:
    raw = podman.reads({"web@.container": f"{WEB}Volume=data@.volume:/data\n", "data@.volume": "[Volume]\n"})
    name = "data@-volume.service" if podman.is_old else "data-volume@.service"
    assert name in raw.services
    assert ("systemd-data@" in raw.value(name, "ExecStart")) is podman.is_old, "which is no name of a volume"


@pytest.mark.parametrize("spelling", ["data@.volume", "data@%i.volume"])
def test_fleet_gives_each_instance_its_volume(podman: Podman, spelling: str) -> None:
    files = {"web@.container": f"{WEB}Volume={spelling}:/data\n", "data@.volume": "[Volume]\n"}
    made = podman.gets("web@1.container", files)
    assert not made.refused
    assert "systemd-data-1:/data" in made.value("web@1.service", "ExecStart")
    assert made.value("data-1-volume.service", "ExecStart").endswith("systemd-data-1")


def test_a_percent_sign_in_the_name_of_a_part_fails_without_fleet(podman: Podman) -> None:
    made = podman.reads({"web@.container": f"{WEB}Volume=data@%i.volume:/data\n", "data@.volume": "[Volume]\n"})
    assert "web@.service" not in made.services


def test_an_optional_environment_file_becomes_a_path_that_is_nowhere(podman: Podman) -> None:
    made = podman.reads({"web.container": f"{WEB}EnvironmentFile=-/etc/web.env\n"})
    assert f"{podman.folder}/-/etc/web.env" in made.value("web.service", "ExecStart")


def test_wanted_by_a_pod(podman: Podman) -> None:
    web = f"{WEB}Pod=app.pod\n[Install]\nWantedBy=app.pod\n"
    raw = podman.reads({"web.container": web, "app.pod": "[Pod]\n"})
    assert raw.value("web.service", "WantedBy") == "app.pod", "which systemd makes a dead link of"
    made = podman.gets("web.container", {"web.container": web, "app.pod": "[Pod]\n"})
    assert made.value("web.service", "WantedBy") == "app-pod.service"


def test_type_simple_is_refused(podman: Podman) -> None:
    made = podman.reads({"web.container": f"{WEB}[Service]\nType=simple\n"})
    assert not made.services
    assert made.refused[0].startswith("web.container line 4: ")


def test_a_credential_of_systemd_as_a_file(podman: Podman) -> None:
    text = f"{WEB}Volume=%d/pw:/run/pw:ro\n[Service]\nLoadCredential=pw:/run/fleet/files/web/pw@0123456789abcdef\n"
    made = podman.gets("web.container", {"web.container": text})
    assert "-v %d/pw:/run/pw:ro" in made.value("web.service", "ExecStart")
    assert made.value("web.service", "LoadCredential").startswith("pw:/run/fleet/files/")


def test_fleetctl_reads_the_drop_ins_that_podman_does(podman: Podman) -> None:
    owners = ("container", "shop-.container", "shop-web-.container", "shop-web-a.container", "blog-.container")
    files = {
        f"{owner}.d/{name}.conf": f"[Container]\nPodmanArgs=--label={owner}/{name}\n"
        for number, owner in enumerate(owners)
        for name in (9 - number, 8 - number)
    }
    made = podman.reads({"shop-web-a.container": WEB, **files})
    theirs = [word for word in made.value("shop-web-a.service", "ExecStart").split() if word.startswith("--label=")]
    options = read_file(str(podman.folder / "shop-web-a.container")) or []
    assert [option.value for option in options if option.name == "PodmanArgs"] == theirs
    assert len(theirs) == 5


def test_of_two_files_of_one_name_podman_takes_the_first_and_fleetctl_none(podman: Podman) -> None:
    made = podman.reads({"web.container": WEB, "more/web.container": "[Container]\nImage=localhost/other:1\n"})
    assert not made.refused
    assert made.value("web.service", "ExecStart").endswith("localhost/web:1")
    with pytest.raises(CtlError, match="would be one unit"):
        files_of([f"{podman.folder}/"])


def test_two_units_of_one_container_name_end_each_other(podman: Podman) -> None:
    made = podman.reads(dict.fromkeys(("a.container", "b.container"), f"{WEB}ContainerName=web\n"))
    for service in ("a.service", "b.service"):
        assert {"web", "--replace"} <= set(made.value(service, "ExecStart").split())


def test_blanks_in_a_command(podman: Podman) -> None:
    made = podman.gets("web.container", {"web.container": f'{WEB}Exec=echo "a b"\n'})
    assert made.value("web.service", "ExecStart").endswith('"a b"' if podman.is_old else '"a\\x20b"')


def agent_makes(podman: Podman, name: str, text: str, **parts: str) -> dict[str, str]:
    known = {part.replace("_", "."): tuple(parse_unit(content)) for part, content in parts.items()}
    want = Assignment(name, with_parts(name, tuple(parse_unit(text)), known.get)[0], "launched")
    return asyncio.run(Quadlets(podman.folder, podman.program).make(want))


def test_kube_image_and_build_become_services(podman: Podman) -> None:
    assert "kube play" in agent_makes(podman, "app.kube", "[Kube]\nYaml=/srv/app.yml\n")["app.service"]
    build = "[Build]\nImageTag=localhost/web:2\nSetWorkingDirectory=/srv/web\n"
    made = agent_makes(podman, "web.container", "[Container]\nImage=web.build\n", web_build=build)
    assert list(made) == ["web.service", "web-build.service"]
    assert "localhost/web:2" in made["web.service"]
    made = agent_makes(podman, "web.container", "[Container]\nImage=a.image\n", a_image="[Image]\nImage=a.example/b\n")
    assert "image pull a.example/b" in made["a-image.service"]


def test_a_build_that_needs_the_folder_of_its_file_is_refused(podman: Podman) -> None:
    build = "[Build]\nImageTag=localhost/web:2\nFile=Containerfile\nSetWorkingDirectory=unit\n"
    with pytest.raises(NotUpError, match=r"web\.build needs \./ beside its file"):
        agent_makes(podman, "web.container", f"{WEB}Image=web.build\n", web_build=build)
