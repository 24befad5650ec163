# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Quadlets on a machine: the agent with a small program in place of podman's generator."""

from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest
from fakes import Rig
from support.wait import wait_async

from flotilla.common.unit.file import parse_unit
from flotilla.common.unit.quadlet import Options, quadlet_options, with_parts
from flotilla.fleetd.agent import quadlets
from flotilla.fleetd.agent.quadlets import Quadlets
from flotilla.fleetd.fence_command import fence
from flotilla.fleetd.host.systemd import Ended
from flotilla.store.model import Assignment, JobState

pytestmark = pytest.mark.usefixtures("virtual_time")
GENERATOR = r"""#!/bin/sh
if [ "$1" = -version ]; then echo 5.4.2; exit; fi
cd "$QUADLET_UNIT_DIRS" && echo run >> "$(dirname "$0")/runs"
for file in *; do
    if grep -q '^Bad=' "$file"; then
        echo "quadlet-generator[7]: converting \"$file\": unsupported key 'Bad' in group 'Container' in $PWD/$file" >&2
        status=1
        continue
    fi
    case $file in *.container) name=${file%.*} ;; *) name=${file%.*}-${file##*.} ;; esac
    printf -- '---%s.service---\n[Unit]\nSourcePath=%s\n\n' "$name" "$PWD/$file"
    sed 's/^\[Container\]/[X-Container]/' "$file"
    printf '\n[Service]\nExecStart=/usr/bin/podman %s\n\n' "$name"
done
exit ${status:-0}
"""
DATA, NET = "[Volume]\nVolumeName=data\n", "[Network]\n"
WEB = "[Container]\nImage=web:1\nVolume=data.volume:/data\nNetwork=app.network\n"


@pytest.fixture
def rig(tmp_path: Path) -> Rig:
    program = tmp_path / "generator"
    program.write_text(GENERATOR)
    program.chmod(0o755)
    made = Rig(tmp_path)
    build: Callable[[], None] = made.build

    def with_generator() -> None:
        build()
        made.agent.quadlets = Quadlets(tmp_path / "services", program)

    made.build = with_generator  # type: ignore[method-assign]
    made.build()
    return made


def want(name: str, text: str, desired: JobState = "launched", **parts: str) -> Assignment:
    known = {"data.volume": DATA, "app.network": NET, **parts}

    def content_of(other: str) -> Options | None:
        return tuple(quadlet_options(other, parse_unit(known[other]))) if other in known else None

    return Assignment(name, with_parts(name, tuple(parse_unit(text)), content_of)[0], desired)


async def test_a_container_runs_as_the_service_that_podman_makes(rig: Rig) -> None:
    await rig.list(want("web.container", WEB))
    assert list(rig.systemd.active) == ["web.service"]
    assert sorted(rig.systemd.paths) == ["app-network.service", "data-volume.service", "web.service"]
    assert "SourcePath" not in rig.systemd.active["web.service"]
    state = rig.agent.state_of("web.container")
    assert state is not None
    assert (state.active, state.hash) == ("active", want("web.container", WEB).hash)
    assert rig.systemd.calls["reload"] == 0


async def test_what_podman_refuses_stops_nothing_and_is_told_with_its_line(rig: Rig) -> None:
    await rig.list(want("web.container", WEB))
    running = rig.systemd.active["web.service"]
    await rig.list(want("web.container", f"{WEB}Bad=1\n"))
    assert rig.systemd.active["web.service"] == running
    assert not rig.systemd.stops
    text = "web.container line 5: unsupported key 'Bad' in group 'Container'"
    assert rig.agent.errors["web.container"].endswith(f"refuses it: {text}")
    await rig.list(want("web.container", f"{WEB}Bad=1\n", "loaded"))
    assert not rig.systemd.active, "whoever stops it means what runs"
    await rig.list(want("web.container", WEB.replace("web:1", "web:2")))
    assert "web:2" in rig.systemd.active["web.service"]
    assert not rig.agent.errors


async def test_parts_stay_until_the_last_unit_that_names_them_has_gone(rig: Rig) -> None:
    one, two = want("web.container", WEB), want("two.container", WEB)
    await rig.list(one, two)
    rig.systemd.active["data-volume.service"] = "as systemd started it for those that require it"
    await rig.list(two)
    assert sorted(rig.systemd.active) == ["data-volume.service", "two.service"]
    assert "data-volume.service" in rig.systemd.paths
    await rig.list()
    assert not rig.systemd.active
    assert not rig.systemd.paths
    assert not list((rig.directory / "services").iterdir())


async def test_a_part_with_new_content_is_run_again(rig: Rig) -> None:
    """But for a volume or a network, which podman keeps as it is."""
    web = WEB.replace("web:1", "web.image")
    await rig.list(want("web.container", web, **{"web.image": "[Image]\nImage=web:1\n"}))
    rig.systemd.active["web-image.service"] = "old"
    new = {"web.image": "[Image]\nImage=web:2\n"}
    await rig.list(want("web.container", web, **new))
    assert rig.systemd.stops == ["web.service", "web-image.service"]
    rig.systemd.stops.clear()
    await rig.list(want("web.container", web, **new, **{"data.volume": f"{DATA}Label=a\n"}))
    assert rig.systemd.stops == []
    assert "Label=a" in (rig.directory / "services/data-volume.service").read_text()


async def test_a_new_fleetd_takes_up_what_runs(rig: Rig) -> None:
    await rig.list(want("web.container", WEB))
    rig.build()
    await rig.agent.refresh()
    await rig.list(want("web.container", WEB))
    assert rig.systemd.starts["web.service"] == 1
    assert rig.agent.states["web.container"].active == "active"
    for record in rig.state_files.names("unit-"):
        rig.state_files.remove(record)
    rig.build()
    await rig.list()
    assert not rig.systemd.active, "a unit whose record is lost is not known by its service"


async def test_two_units_of_one_service_are_refused(rig: Rig) -> None:
    await rig.list(want("web.container", WEB))
    await rig.list(want("web.container", WEB), want("web.service", "[Service]\nExecStart=/bin/true\n"))
    assert "systemd would call it web.service, as it does web.container" in rig.agent.errors["web.service"]
    assert "podman web" in rig.systemd.active["web.service"]


async def test_a_generator_that_hangs_is_killed(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quadlets, "RUN_SECONDS", 0.05)
    rig.agent.quadlets.program.write_text("#!/bin/sh\nexec sleep 60\n")
    await rig.list(want("web.container", WEB))
    await wait_async("the error", 15, lambda: "did not end within" in rig.agent.errors.get("web.container", ""))


async def test_a_machine_without_podman_says_so(rig: Rig, tmp_path: Path) -> None:
    rig.agent.quadlets.program = tmp_path / "nothing"
    assert not await rig.agent.quadlets.look()
    await rig.list(want("web.container", WEB))
    assert "no podman that knows Quadlets" in rig.agent.errors["web.container"]


async def test_a_file_that_lies_elsewhere_is_named(rig: Rig) -> None:
    await rig.list(want("web.container", f"{WEB}EnvironmentFile=./web.env\n"))
    assert "it names ./web.env, which no machine has" in rig.agent.errors["web.container"]


async def test_the_release_of_podman_is_told_when_it_changes(rig: Rig) -> None:
    quadlets = rig.agent.quadlets
    assert await quadlets.look()
    assert quadlets.release == "5.4.2"
    assert not await quadlets.look()
    quadlets.program.unlink()
    assert await quadlets.look()
    assert quadlets.release == ""


async def test_fencing_stops_the_service(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    await rig.list(want("web.container", f"{WEB}[X-Fleet]\nOnPartition=stop\n"))
    words: list[list[str]] = []

    class Process:
        def __init__(self, argv: list[str]) -> None:
            words.append(argv)

        def wait(self, _timeout: float) -> int:
            return 0

    monkeypatch.setattr("subprocess.Popen", Process)
    monkeypatch.setattr("subprocess.run", lambda argv, **_options: words.append(argv))
    fence(rig.state_files, 1.0)
    hurry = ["systemctl", "--job-mode=ignore-dependencies", "stop", "--no-block", "--", "web.service"]
    assert words == [["systemctl", "stop", "--", "web.service"], hurry]


POD, MEMBER = "[Pod]\nPodName=p\n", "[Container]\nImage=web:1\nPod=app.pod\n"


async def test_containers_start_when_their_pod_does(rig: Rig) -> None:
    pod, member = want("app.pod", POD), want("one.container", MEMBER, **{"app.pod": POD})
    await rig.list(member, want("app.pod", POD, "loaded"))
    assert not rig.systemd.active
    assert rig.agent.errors["one.container"] == "its pod is stopped: fleetctl start app.pod"
    await rig.list(member, pod)
    assert sorted(rig.systemd.active) == ["app-pod.service", "one.service"]
    assert not rig.agent.errors
    await rig.list(member, want("app.pod", f"{POD}Bad=1\n"))
    assert sorted(rig.systemd.active) == ["app-pod.service", "one.service"]


async def test_containers_that_were_stopped_with_their_pod_come_back_with_it(rig: Rig) -> None:
    member = want("one.container", MEMBER, **{"app.pod": POD})
    await rig.list(member, want("app.pod", POD))
    stop = rig.systemd.stop

    async def with_members(name: str) -> None:
        if name == "app-pod.service":
            await rig.systemd.stop_by_hand("one.service")
        await stop(name)

    rig.systemd.stop = with_members  # type: ignore[method-assign]
    rig.systemd.stop_by_hand = lambda name: by_hand(rig, stop, name)  # type: ignore[method-assign]
    await rig.list(member, want("app.pod", f"{POD}Network=host\n"))
    assert rig.systemd.starts["one.service"] == 2
    assert "Network=host" in rig.systemd.active["app-pod.service"]
    assert "one.service" in rig.systemd.active


async def by_hand(rig: Rig, stop: Callable[[str], Awaitable[None]], name: str) -> None:
    await stop(name)
    rig.agent.on_job(name, Ended("done"))


async def test_a_timer_is_started_once_its_service_is_there(rig: Rig) -> None:
    timer = want("web.timer", "[Timer]\nOnCalendar=daily\n")
    await rig.list(timer, want("web.container", f"{WEB}Bad=1\n"))
    assert not rig.systemd.active
    await rig.list(timer, want("web.container", WEB, "loaded"))
    assert list(rig.systemd.active) == ["web.timer"]
    await rig.list()
    assert not rig.agent.local.triggers


async def test_a_timer_that_came_before_its_service_says_so_and_is_started_with_it(rig: Rig) -> None:
    timer = want("web.timer", "[Timer]\nOnCalendar=daily\n")
    rig.systemd.ends["web.timer"] = Ended("failed")  # the job fails, and the timer stays inactive
    await rig.list(timer)
    assert "systemd has not loaded web.service" in rig.agent.errors["web.timer"]
    del rig.systemd.ends["web.timer"]
    await rig.list(timer, want("web.container", WEB, "loaded"))
    assert list(rig.systemd.active) == ["web.timer"]
    assert not rig.agent.errors
