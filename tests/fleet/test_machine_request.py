# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a machine reports to a deployment, with docker and the other programs played by scripts."""

import json
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any, cast
from unittest.mock import patch

import pytest

from flotilla.messages.errors import CtlError
from flotilla.messages.machine_calls import (
    CALLS,
    InspectImages,
    RemoveVolume,
    Resources,
    StopContainers,
)
from flotilla.messages.machine_requests import (
    Call,
    ForeignContainer,
    Listener,
    MachineReport,
    MachineRequest,
)
from flotilla.messages.volume_calls import CopyVolumes
from flotilla.node import machine_request, volume_tasks
from flotilla.supervisor import resources
from flotilla.supervisor.engine import Engine

Play = Callable[[str, str], None]
# as docker does, it lists the images that it has and fails for the others
INSPECT = """shift 3; status=0; comma=; printf '['
for name; do
    case $name in no*) echo "Error: No such image: $name" >&2; status=1 ;;
    *) printf '%s{"Id": "sha256:%s"}' "$comma" "$name"; comma=, ;; esac
done; echo ']'; exit $status"""


@pytest.fixture
def play(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Play:
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(volume_tasks, "STATE", tmp_path / "state")

    def program(name: str, script: str) -> None:
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)

    return program


def answer(*calls: Call[Any]) -> MachineReport:
    return machine_request.answer(cast(Any, None), MachineRequest(calls), {})


def test_a_missing_image_does_not_shift_the_others(play: Play) -> None:
    play("docker", INSPECT)
    found = answer(InspectImages(("a", "none", "b"))).get(InspectImages)
    assert {name: image.id for name, image in found.items()} == {"a": "sha256:a", "b": "sha256:b"}


def test_an_engine_that_does_not_answer_is_not_taken_for_an_empty_one(play: Play) -> None:
    play("docker", "echo Cannot connect to the Docker daemon >&2; exit 1")
    with pytest.raises(CtlError, match="Cannot connect"):
        answer(InspectImages(("a",)))


def test_a_volume_that_stays_is_an_error_and_one_that_is_gone_is_none(play: Play) -> None:
    play("systemctl", "exit 5")
    play("docker", 'case $4 in used) echo volume is in use ;; *) echo "$4: no such volume" ;; esac >&2; exit 1')
    assert not answer(RemoveVolume("gone")).failure
    (error,) = answer(RemoveVolume("used")).errors
    assert error.startswith("cannot remove the volume used: ")
    assert error.endswith("volume is in use")


def test_a_removal_waits_for_a_task_that_renames_the_volume(play: Play, tmp_path: Path) -> None:
    (data := tmp_path / "shop_data" / "_data").mkdir(parents=True)
    known = json.dumps([{"Name": "shop_data", "Mountpoint": str(data)}])
    play("systemctl", "exit 5")
    play(
        "docker",
        f"""case $2 in
        inspect) [ -d {data} ] || {{ echo no such volume >&2; exit 1; }}; echo '{known}' ;;
        rm) rm -r {data.parent} ;; esac""",
    )
    with ThreadPoolExecutor(1) as threads:
        with volume_tasks.locked("shop_data"):
            removal = threads.submit(answer, RemoveVolume("shop_data"))
            assert not wait([removal], timeout=1).done
            data.parent.rename(tmp_path / "shop_data.aside")
        assert not removal.result(timeout=30).failure


def test_a_removal_ends_a_copy_into_the_volume(play: Play, tmp_path: Path) -> None:
    """A copy holds the volume's lock, and may take hours."""
    (data := tmp_path / "shop_data" / "_data").mkdir(parents=True)
    known = json.dumps([{"Name": "shop_data", "Mountpoint": str(data)}])
    os.mkfifo(begun := tmp_path / "begun")
    play("docker", f"case $2 in inspect) echo '{known}' ;; rm) rm -r {data.parent} ;; esac")
    play("rsync", "")
    play("systemctl", f'[ "$1" = stop ] && kill "$(cat {tmp_path}/"${{2%.service}}")"')
    play("systemd-run", f'echo $$ >{tmp_path}/"${{3#--unit=}}"; : >{begun}; exec sleep 10')

    def copy() -> None:
        with volume_tasks.locked("shop_data"):
            volume_tasks.rsync("shop_data", "source/", f"{data}/")

    with ThreadPoolExecutor(1) as threads:
        copying = threads.submit(copy)
        begun.read_bytes()
        assert not answer(RemoveVolume("shop_data")).failure
        with pytest.raises(CtlError, match="cannot copy shop_data"):
            copying.result()
    assert not data.parent.exists()


async def list_resources(answers: dict[str, object]) -> Resources:
    """Return the resources of a machine whose engine has these answers, by path."""
    engine = Engine()
    await engine.close()
    with patch.object(engine, "_ask", side_effect=lambda _method, path, **_query: answers.get(path)):
        return await resources.list_resources(engine)


@pytest.mark.parametrize("answers", [{"/containers/json": []}, {"/volumes": {"Volumes": None}}])
async def test_an_engine_that_lists_nothing_is_not_taken_for_an_empty_one(answers: Any) -> None:
    with pytest.raises(OSError, match="does not list"):
        await list_resources(answers)


async def test_ports_and_volumes_that_others_hold_are_reported(play: Play) -> None:
    def container(name: str, port: int, **labels: str) -> dict[str, Any]:
        return {
            "Name": f"/{name}",
            "State": {"Running": True},
            "Config": {"Labels": labels},
            "Mounts": [
                {"Name": "data", "Destination": "/a", "RW": True},
                {"Name": "read", "Destination": "/b", "RW": False},
                {"Source": "/srv", "Destination": "/c", "RW": True},
            ],
            "NetworkSettings": {"Ports": {"80/tcp": [{"HostPort": str(port)}], "53/udp": [{"HostPort": "53"}]}},
        }

    ours = {"Id": "2", "Labels": {"flotilla": ""}, "Ports": [{"PublicPort": 8081}]}
    answers = {
        "/containers/json": [{"Id": "1"}, ours, {"Id": "gone"}],
        "/containers/1/json": container("theirs", 8080),
        "/containers/2/json": container("ours", 8081, flotilla=""),
        "/volumes": {"Volumes": [{"Name": "data"}]},
    }
    of_tcp, of_udp = 'LISTEN 0 511 [::]:80 [::]:* users:(("nginx",pid=7,fd=6))', "UNCONN 0 0 0.0.0.0:51871 0.0.0.0:*"
    play("ss", f"""case "$*" in *--tcp*) echo '{of_tcp}';; *) echo '{of_udp}';; esac""")
    report = await list_resources(answers)
    assert report.volumes == ("data",)
    assert report.containers == (
        ForeignContainer("theirs", ("data",), running=True, mounts={"/a": "data", "/b": "read", "/c": "/srv"}),
    )
    held = (Listener(80, "nginx"), Listener(8080, container="theirs"), Listener(8081, container="ours"))
    assert report.listeners == (*held, Listener(53, "", "ours", "udp"), Listener(51871, protocol="udp"))


def test_every_call_is_answered_by_this_program_or_by_fleetd() -> None:
    assert {*machine_request.HANDLERS} == {kind for kind in CALLS.values() if not kind.by_fleetd}
    assert all(callable(machine_request.load_function(kind)) for kind in machine_request.DATA_FUNCTIONS)


def test_no_volume_is_copied_from_a_container_that_does_not_stop(play: Play, tmp_path: Path) -> None:
    known = json.dumps([{"Name": "/db", "State": {"Running": True}, "Config": {}, "Mounts": []}])
    play("docker", f"echo $1 >>{tmp_path}/calls; [ $1 = inspect ] || exit 1; echo '{known}'")
    with pytest.raises(CtlError):
        answer(StopContainers(("db",)), CopyVolumes({"new": "old"}))
    assert (tmp_path / "calls").read_text().split() == ["inspect", "stop"]
