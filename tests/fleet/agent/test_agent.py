# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The agent's decisions, and the agent without etcd or systemd."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from dbus_fast import Message
from fakes import ME, SLEEP, Rig
from support.wait import wait_async

from flotilla.common.unit.file import parse_unit, serialize
from flotilla.etcd import KV, RangeResult, Unreachable, WatchEvent
from flotilla.fleetd.agent import agent as agents
from flotilla.fleetd.agent import states
from flotilla.fleetd.agent.local import Local, Step, Way, next_step, way_to
from flotilla.fleetd.agent.states import GATHER_STATES
from flotilla.fleetd.host.systemd import MANAGER, MANAGER_PATH, ActiveState, Ended, Systemd
from flotilla.runtime.clock import now
from flotilla.store.model import (
    Assignment,
    JobState,
    UnitState,
    decode_state,
    digest_of,
    encode_assignment,
    encode_state,
)
from flotilla.store.presence import Lease

pytestmark = pytest.mark.usefixtures("virtual_time")
TEXT = "[Service]\nExecStart=/bin/true\n"


def want(text: str = TEXT, desired: JobState = "launched", name: str = "u.service") -> Assignment:
    return Assignment(name, tuple(parse_unit(text)), desired)


def have(text: str = TEXT, job: JobState = "loaded", stopped: bool = False) -> Local:
    copy = want(text)
    return Local(digest_of(serialize(copy.options)), copy.hash, job, stopped)


@pytest.mark.parametrize(
    ("wanted", "held", "step"),
    [
        (None, None, Step.NOTHING),
        (want(), None, Step.INSTALL),
        (want(), have(), Step.START),
        (want(), have(job="launched"), Step.NOTHING),
        (want(desired="loaded"), have(), Step.NOTHING),
        (want(desired="loaded"), have(job="launched"), Step.STOP),
        (None, have(job="launched"), Step.STOP),
        (None, have(), Step.STOP),
        (None, have(stopped=True), Step.REMOVE),
        (want("[Service]\nExecStart=/bin/false\n"), have(job="launched"), Step.STOP),
        (want("[Service]\nExecStart=/bin/false\n"), have(stopped=True), Step.INSTALL),
        (want(), have(stopped=True), Step.START),
    ],
)
def test_next_step(wanted: Assignment | None, held: Local | None, step: Step) -> None:
    assert next_step(wanted, held) is step


BAD = "[Service]\nExecStart=/bin/bad\nExecReload=/bin/false\n\n[X-Fleet]\nUpdateBy=reload\n"
BY_ITSELF = "[Service]\nExecStart=/bin/one\nExecReload=/bin/true\n\n[X-Fleet]\nUpdateBy=reload\n"


@pytest.mark.parametrize(
    ("new", "old", "way"),
    [
        (BY_ITSELF.replace("one", "two"), BY_ITSELF, Way.RELOAD),
        (BY_ITSELF.replace("UpdateBy=reload", "RollingUpdate=1").replace("one", "two"), BY_ITSELF, Way.RESTART),
        (TEXT + "\n[X-Fleet]\nMachineMetadata=disk=ssd\n", TEXT, Way.REWRITE),
        (TEXT + "ExecReload=/bin/true\nTimeoutStopSec=5\n", TEXT, Way.REWRITE),
        (TEXT + "\n[X-Own]\nLine=listen 80\n", TEXT, Way.RESTART),
        (TEXT + "Environment=A=1\n", TEXT, Way.RESTART),
        (TEXT + "[a.network:Network]\nSubnet=10.1.0.0/24\n", TEXT + "[a.network:Network]\nLabel=a=b\n", Way.REWRITE),
        (TEXT + "[a.network:Network]\nNetworkName=a\n", TEXT + "[a.network:Network]\nNetworkName=b\n", Way.RESTART),
        (TEXT + "[a.image:Image]\nImage=a:2\n", TEXT + "[a.image:Image]\nImage=a:1\n", Way.RESTART),
    ],
)
def test_how_new_content_reaches_a_unit_that_runs(new: str, old: str, way: Way) -> None:
    assert way_to(parse_unit(new), parse_unit(old)) is way


@pytest.mark.parametrize(
    ("wanted", "held", "step"),
    [
        (want(BY_ITSELF), have(job="launched"), Step.UPDATE),
        (want(BY_ITSELF), have(), Step.STOP),
        (want(BY_ITSELF), have(stopped=True), Step.INSTALL),
        (want(BY_ITSELF, "loaded"), have(job="launched"), Step.STOP),
        (None, have(job="launched"), Step.STOP),
    ],
)
def test_only_what_runs_and_goes_on_is_updated(wanted: Assignment | None, held: Local, step: Step) -> None:
    assert next_step(wanted, held, Way.RELOAD) is step


def test_every_pair_comes_to_rest() -> None:
    """Taking the steps as the agent does ends, for each pair, with the machine as wanted."""
    texts = [TEXT, "[Service]\nExecStart=/bin/other\n"]
    states: list[JobState] = ["loaded", "launched"]
    wanted = [None, *(want(text, state) for text in texts for state in states)]
    held = [None, *(have(text, state, stopped) for text in texts for state in states for stopped in (True, False))]
    for goal in wanted:
        for start in held:
            local: Local | None = start
            for _ in range(6):
                step = next_step(goal, local)
                if step is Step.NOTHING:
                    break
                if step is Step.INSTALL:
                    assert goal is not None
                    local = have(serialize(goal.options))
                elif step is Step.REMOVE:
                    local = None
                elif step is Step.START:
                    assert local is not None
                    local = replace(local, job="launched", stopped=False)
                else:
                    assert local is not None
                    same = goal is not None and digest_of(serialize(goal.options)) == local.digest
                    local = replace(local, job="loaded", stopped=not same)
            if goal is None:
                assert local is None
            else:
                assert local is not None
                assert local.job == goal.desired
                assert local.digest == digest_of(serialize(goal.options))


def everything(directory: Path) -> list[Path]:
    return sorted(directory.rglob("*"))


async def test_only_what_etcd_was_read_without_is_removed(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())
    assert "u.service" in rig.systemd.active
    rig.build()
    await rig.rest()
    assert "u.service" in rig.systemd.active, "stopped before the assignments were read"
    await rig.list()
    assert "u.service" not in rig.systemd.active
    assert not (tmp_path / "units/u.service").exists()
    assert not rig.state_files.names("unit-")


async def test_a_question_about_a_unit_at_rest_raises_no_other(tmp_path: Path) -> None:
    """systemd loads the unit to answer, and tells a moment later that it has dropped it from memory."""
    rig = Rig(tmp_path)
    connection = Systemd(rig.agent.on_state, rig.agent.on_reloaded, lambda: None)
    ask = rig.systemd.states

    async def states(names: list[str]) -> dict[str, ActiveState]:
        for name in names:
            signal = Message.new_signal(MANAGER_PATH, MANAGER, "UnitRemoved", "so", [name, "/"])
            asyncio.get_running_loop().call_soon(connection._on_message, signal)
        return await ask(names)

    rig.systemd.states = states  # type: ignore[method-assign]
    await rig.list(want(desired="loaded"))
    await asyncio.sleep(5 * GATHER_STATES)
    assert rig.systemd.calls["states"] == 1
    await rig.systemd.reload()
    await asyncio.sleep(5 * GATHER_STATES)
    assert rig.systemd.calls["states"] == 1, "asked about what cannot have ended"


@pytest.mark.parametrize("folder", ["OWN_UNITS", "PACKAGED_UNITS"])
async def test_a_unit_of_the_machine_is_not_taken_for_fleets(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, folder: str
) -> None:
    monkeypatch.setattr(f"flotilla.fleetd.agent.installer.{folder}", tmp_path)
    (tmp_path / "u.service").write_text(TEXT)
    rig = Rig(tmp_path / "fleet")
    rig.systemd.active["u.service"] = "the administrator's"
    await rig.list(want())
    assert f"has a unit of that name, {tmp_path}/u.service" in rig.agent.errors["u.service"]
    await rig.list()
    assert rig.systemd.active["u.service"] == "the administrator's"
    assert not rig.agent.errors


@pytest.mark.parametrize(("written", "again"), [("active", []), ("inactive", ["u.service"])])
async def test_a_state_that_etcd_took_late_is_written_over(tmp_path: Path, written: str, again: list[str]) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())
    publisher, state = rig.agent.publisher, rig.agent.state_of("u.service")
    publisher.due()
    value = encode_state(replace(state, active=written)).encode()
    rig.etcd.listing = RangeResult(1, (KV(f"/t/state/{ME}/u.service", value, 1, 1, publisher.lease.id),))
    await rig.agent.mend(publisher.lease)
    assert publisher.due()[0] == again


async def test_a_reload_of_systemd_ends_nothing(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(), want(name="v.service"))
    told: list[str] = []
    rig.agent.states.on_change = told.append  # type: ignore[method-assign]
    rig.systemd.calls.clear()
    await rig.systemd.reload()
    await asyncio.sleep(0.1)
    assert [rig.agent.states[name].active for name in ("u.service", "v.service")] == ["active", "active"]
    assert told == []
    assert rig.systemd.calls["states"] == 1


async def test_what_ended_during_a_reload_is_seen(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())
    await rig.systemd.reload()
    del rig.systemd.active["u.service"]
    await asyncio.sleep(0.1)
    assert rig.agent.states["u.service"].active == "inactive"


async def test_a_one_shot_unit_that_runs_is_not_done_by_a_reload(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(name="job.service", text="[Service]\nType=oneshot\nExecStart=/bin/true\n"))
    rig.systemd.active["job.service"] = "runs"
    rig.agent._set_local("job.service", replace(rig.agent.local["job.service"], done=False))
    await rig.systemd.reload()
    await asyncio.sleep(0.1)
    assert rig.agent.states["job.service"].active == "active"
    assert not rig.agent.local["job.service"].done


async def test_an_unreadable_assignment_leaves_the_unit_alone(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())
    await rig.list(**{"u.service": b"{"})
    assert "u.service" in rig.systemd.active
    assert "u.service" in rig.agent.errors
    await rig.list(want(desired="loaded"))
    assert "u.service" not in rig.systemd.active


@pytest.mark.parametrize("name", ["../../etc/cron.d/x.service", "a/b.service", "t@.service", "x", "nl\n.service"])
async def test_names_that_could_do_harm_are_refused(tmp_path: Path, name: str) -> None:
    rig = Rig(tmp_path)
    before = everything(tmp_path)
    await rig.list(want(name=name))
    assert everything(tmp_path) == before
    assert rig.systemd.calls["start"] == 0


async def test_a_unit_that_was_stopped_by_hand_is_started_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(agents, "HALT_FIRST", 0.1)
    rig = Rig(tmp_path)
    await rig.list(want())
    await rig.systemd.stop_by_hand("u.service")
    assert rig.agent.local["u.service"].job == "loaded", "told as launched although it was stopped"
    await asyncio.sleep(0.05)
    assert "u.service" not in rig.systemd.active, "started again at once"
    await asyncio.sleep(0.15)
    assert "u.service" in rig.systemd.active
    assert rig.agent.local["u.service"].job == "launched"
    await rig.systemd.stop_by_hand("u.service")
    await asyncio.sleep(0.15)
    assert "u.service" not in rig.systemd.active, "stopped again and again, it is started less and less often"
    await asyncio.sleep(0.15)
    assert "u.service" in rig.systemd.active


async def test_only_what_a_job_has_stopped_is_started_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agents, "HALT_FIRST", 0.01)
    rig = Rig(tmp_path)
    once = "[Service]\nType=oneshot\nExecStart=/bin/true\n"
    await rig.list(want(), want(name="restarted.service"), want(once, name="once.service"), want(name="loaded.service"))
    await rig.systemd.stop("u.service")  # ended by itself: no job
    rig.agent.on_job("restarted.service", Ended("done"))  # it runs: that was a restart
    await rig.systemd.stop_by_hand("once.service")
    await rig.list(
        want(),
        want(name="restarted.service"),
        want(once, name="once.service"),
        want(desired="loaded", name="loaded.service"),
    )
    rig.agent.on_job("loaded.service", Ended("done"))
    rig.agent.on_job("other.service", Ended("done"))
    await asyncio.sleep(0.1)
    assert {name: rig.systemd.starts[name] for name in rig.agent.local} == dict.fromkeys(rig.agent.local, 1)


async def test_a_restart_of_the_agent_starts_nothing_that_ended_meanwhile(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())
    await rig.systemd.stop("u.service")
    rig.build()
    await rig.list(want())
    assert "u.service" not in rig.systemd.active
    assert rig.systemd.starts["u.service"] == 1


async def test_replacing_content_reloads_once_and_new_units_never(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(*(want(name=f"u{n}.service") for n in range(20)))
    assert rig.systemd.calls["reload"] == 0
    assert rig.systemd.calls["link"] < 5
    other = "[Service]\nExecStart=/bin/other\n"
    await rig.list(*(want(other, name=f"u{n}.service") for n in range(20)))
    assert rig.systemd.calls["reload"] <= 2
    assert all("other" in text for text in rig.systemd.active.values())
    assert len(rig.systemd.active) == 20


@pytest.mark.parametrize("state", ["active", "reloading"])
async def test_a_unit_that_updates_itself_is_never_stopped(tmp_path: Path, state: str) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(BY_ITSELF))
    rig.agent.on_state("u.service", ActiveState("", state, "running"))
    two = want(BY_ITSELF.replace("one", "two"))
    await rig.list(two)
    assert "two" in rig.systemd.active["u.service"]
    assert (rig.systemd.starts["u.service"], rig.systemd.stops) == (1, [])
    state = rig.agent.state_of("u.service")
    assert state is not None
    assert (state.hash, state.job) == (two.hash, "launched")


async def test_what_was_started_before_it_could_update_itself_is_restarted_once(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(BY_ITSELF.replace("UpdateBy=reload", "RollingUpdate=1")))
    await rig.list(want(BY_ITSELF))
    assert (rig.systemd.starts["u.service"], rig.systemd.stops) == (1, [])
    for command, starts in (("two", 2), ("three", 2)):
        await rig.list(want(BY_ITSELF.replace("one", command)))
        assert command in rig.systemd.active["u.service"]
        assert rig.systemd.starts["u.service"] == starts


async def test_no_update_begins_of_which_etcd_does_not_know(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A rollback would take the unit's old state for its return."""
    rig = Rig(tmp_path)
    await rig.list(want(BY_ITSELF))
    with monkeypatch.context() as patch:
        patch.setattr(rig.etcd, "txn", AsyncMock(side_effect=Unreachable("no quorum")))
        await rig.list(want(BY_ITSELF.replace("one", "two")))
        assert ("two" in rig.systemd.active["u.service"], rig.agent.errors) == (False, {})
    await asyncio.sleep(states.UPDATE_RETRY + 1)
    assert "two" in rig.systemd.active["u.service"]


async def test_a_stop_with_the_owner_of_its_namespaces_is_explained(tmp_path: Path, caplog) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(f"[Unit]\nPartOf=vpn.service\n{TEXT}[X-Flotilla]\nGroup=shop\n"))
    await rig.systemd.stop_by_hand("u.service")
    assert "u.service was stopped on this machine, as it is whenever vpn.service stops" in caplog.text


async def test_a_unit_whose_program_has_ended_is_started_anew(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(BY_ITSELF))
    rig.agent.on_state("u.service", ActiveState("", "active", "exited"))
    await rig.list(want(BY_ITSELF.replace("one", "two")))
    assert (rig.systemd.starts["u.service"], rig.systemd.stops) == (2, ["u.service"])


async def test_a_version_that_does_not_come_up_leaves_the_one_before(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    one = want(BY_ITSELF)
    await rig.list(one)
    rig.agent.assignments.take_listing(
        RangeResult(1, (KV(f"/t/assign/{ME}/u.service", encode_assignment(want(BAD)).encode(), 1, 1),))
    )
    await wait_async("what is wrong", 15, lambda: bool(rig.agent.errors))
    state = rig.agent.state_of("u.service")
    assert state is not None
    assert state.hash == one.hash
    assert state.error == "its new version did not come up, and the old one still runs: /bin/false says no"
    assert (tmp_path / "units/u.service").read_text() == serialize(one.options), "a crash would start the bad version"
    assert rig.systemd.stops == []
    await rig.list(one)
    assert rig.agent.errors == {}
    assert rig.systemd.calls["reload_unit"] == 1


@pytest.mark.parametrize(("failure", "told"), [("harmless", ""), ("stopped", "it ended"), ("timeout", "it timed out")])
async def test_what_runs_is_stopped_once_for_each_deployment_of_a_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failure: str, told: str
) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(BY_ITSELF))
    errors = []

    async def reload_unit(name: str) -> Ended:
        errors.append(rig.agent.errors.get(name))
        rig.systemd.statuses[name] = "it ended"
        return Ended("failed")

    monkeypatch.setattr(rig.systemd, "reload_unit", reload_unit)
    monkeypatch.setattr(rig.systemd, "reload_failure", AsyncMock(return_value=failure))
    monkeypatch.setattr(agents, "RETRY_MOST", 0.01)
    await rig.list(want(BAD))
    assert (len(errors) > 1) is (failure == "harmless")
    if failure != "harmless":
        for worker in rig.agent._workers.values():
            worker.cancel()
        rig.build()
        await rig.agent.refresh()
        await rig.list(want(BAD))
        assert len(errors) == 1, "a restart of fleetd is no deployment"
        state = rig.agent.state_of("u.service")
        assert state is not None
        assert decode_state("", ME, "u.service", encode_state(state)).given_up
        assert state.error == f"its new version did not come up: {told}; deploy again for another try"
        rig.agent.on_state("u.service", ActiveState("", "activating", "auto-restart"))
        await rig.list(want(BAD))
        assert rig.systemd.stops == [], "the old version's restart is no way in for the new one"
        rig.agent.on_state("u.service", ActiveState("", "active", "running"))
        await rig.list(replace(want(BAD), revision=2))
        assert errors == [None, None], "who deploys again would be told of the try before"
    await rig.list(want(BY_ITSELF))
    assert rig.agent.errors == {}


async def test_an_update_that_was_cut_off_is_done_again(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(BY_ITSELF))
    two = want(BY_ITSELF.replace("one", "two"))
    (tmp_path / "units/u.service").write_text(serialize(two.options))
    rig.build()
    await rig.agent.refresh()
    await rig.list(two)
    assert "two" in rig.systemd.active["u.service"]
    assert rig.systemd.stops == []


async def test_where_a_unit_may_run_is_changed_without_a_restart(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())
    await rig.list(want(TEXT + "\n[X-Fleet]\nRollingUpdate=1\n"))
    assert (rig.systemd.starts["u.service"], rig.systemd.stops) == (1, [])
    assert rig.agent.local["u.service"].job == "launched"


async def test_a_unit_with_an_install_section_is_enabled(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(TEXT + "\n[Install]\nWantedBy=multi-user.target\n"))
    assert rig.systemd.enabled == {"u.service"}
    await rig.list()
    assert rig.systemd.enabled == set()


async def test_a_hanging_stop_holds_up_nobody_else(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(), want(name="v.service"))
    rig.systemd.slow.add("u.service")
    rig.systemd.let_stop.clear()
    rig.agent.assignments.take_listing(RangeResult(2, ()))
    for _ in range(100):
        await asyncio.sleep(0.005)
    assert "v.service" not in rig.systemd.active
    assert rig.agent.states["u.service"].active == "deactivating"
    rig.systemd.let_stop.set()
    await rig.rest()
    assert not rig.systemd.active


async def test_a_forgotten_unit_is_told_as_loaded_and_dead(tmp_path: Path) -> None:
    """systemd drops stopped units from memory; for fleet the unit is still loaded on this machine."""
    rig = Rig(tmp_path)
    await rig.list(want(desired="loaded"))
    rig.agent.on_state("u.service", ActiveState("not-found", "inactive", "dead"))
    assert rig.agent.states["u.service"] == ActiveState("loaded", "inactive", "dead")


async def test_a_removed_unit_leaves_no_state_to_one_of_its_name(tmp_path: Path) -> None:
    """systemd is asked about it a moment later, when it is gone; of a crash loop afterwards there are signals only."""
    rig = Rig(tmp_path)
    await rig.list(want())
    await rig.systemd.reload()
    await rig.list()
    await asyncio.sleep(2 * GATHER_STATES)
    assert rig.agent.states == {}
    await rig.list(want(TEXT.replace("/bin/true", "/bin/false")))
    assert rig.agent.states["u.service"] == ActiveState("loaded", "failed", "failed")


async def test_draining_stops_and_removes_everything(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(), want(name="v.service"))
    assert await rig.agent.drain(5)
    assert not rig.systemd.active
    assert not list((tmp_path / "units").iterdir())


async def test_a_crash_looping_unit_is_written_a_few_times_and_then_every_two_seconds(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())
    written = 0
    for number in range(100):
        rig.agent.on_state("u.service", ActiveState("", "activating" if number % 2 else "failed", str(number)))
        due, wait = rig.agent.publisher.due()
        written += len(due)
        assert due or 0 < wait <= 2
    assert 1 <= written <= 6


async def test_why_a_service_has_ended_is_told_until_it_is_started_again(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(), want(name="v.service"))
    rig.systemd.reasons["u.service"] = "docker: port is already allocated"
    rig.systemd.active.clear()
    for name in ("u.service", "v.service"):
        rig.systemd.failed.add(name)
        rig.agent.on_state(name, ActiveState("", "failed", "failed"))
    await asyncio.sleep(5 * GATHER_STATES)

    def errors() -> list[str]:
        states = [rig.agent.state_of(name) for name in ("u.service", "v.service")]
        return [state.error for state in states if state]

    assert errors() == ["docker: port is already allocated", ""]
    rig.agent.on_state("u.service", ActiveState("", "activating", "start"))
    assert errors() == ["", ""]


async def test_a_service_that_fails_again_is_never_seen_without_its_reason(tmp_path: Path) -> None:
    """Few of a failing unit's states are written, and any may be the last that a waiting client sees."""
    rig = Rig(tmp_path)
    await rig.list(want())

    def fail(reason: str) -> str:
        for active, sub in (("activating", "auto-restart"), ("inactive", "dead"), ("activating", "start")):
            rig.agent.on_state("u.service", ActiveState("", active, sub))  # as seen of systemd 252
        rig.systemd.reasons["u.service"] = reason
        rig.systemd.active.clear()
        rig.systemd.failed.add("u.service")
        rig.agent.on_state("u.service", ActiveState("", "failed", "failed"))
        return read_error()

    def read_error() -> str:
        state = rig.agent.state_of("u.service")
        assert state
        return state.error

    fail("the port is taken")
    await asyncio.sleep(5 * GATHER_STATES)
    assert fail("the image is missing") == "the port is taken"
    await asyncio.sleep(5 * GATHER_STATES)
    assert read_error() == "the image is missing"
    rig.agent.on_state("u.service", ActiveState("", "active", "running"))
    assert fail("") == ""


async def test_what_keeps_a_service_from_being_up_is_told_while_it_starts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(states, "SLOW", 0.0)
    rig = Rig(tmp_path)
    await rig.list(want())

    async def error(active: str, sub: str) -> str:
        """systemd tells of what a service says with a signal in which its state is what it was."""
        rig.agent.on_state("u.service", ActiveState("", active, sub))
        await asyncio.sleep(5 * GATHER_STATES)
        state = rig.agent.state_of("u.service")
        assert state
        return state.error

    assert await error("activating", "start") == ""
    rig.systemd.reasons["u.service"] = "the container is not healthy yet"
    rig.systemd.active.clear()
    rig.systemd.starting.add("u.service")
    assert await error("activating", "start") == "the container is not healthy yet"
    rig.systemd.active["u.service"] = SLEEP
    assert await error("active", "running") == ""


async def test_a_service_that_runs_on_tells_what_went_wrong_in_a_reload(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())

    async def reload(reason: str) -> tuple[str, str]:
        """What is told while it lasts, and when it is over."""
        rig.agent.on_state("u.service", ActiveState("", "reloading", "reload"))
        during = rig.agent.state_of("u.service")
        rig.systemd.reasons["u.service"] = reason
        rig.agent.on_state("u.service", ActiveState("", "active", "running"))
        await asyncio.sleep(5 * GATHER_STATES)
        after = rig.agent.state_of("u.service")
        assert during
        assert after
        assert after.active == "active"
        return during.error, after.error

    assert await reload("commit 4f1a2b3 failed") == ("", "commit 4f1a2b3 failed")
    assert await reload("commit 4f1a2b3 failed") == ("commit 4f1a2b3 failed", "commit 4f1a2b3 failed")
    assert await reload("") == ("commit 4f1a2b3 failed", "")


async def test_a_signal_that_overtakes_an_answer_wins(tmp_path: Path) -> None:
    """systemd answers "inactive", then signals "active"; the answer's reader runs after the signal's handler."""
    rig = Rig(tmp_path)
    await rig.list(want(desired="loaded"))
    ask = rig.systemd.states

    async def slow_answer(names: list[str]) -> dict[str, ActiveState]:
        answer = await ask(names)
        rig.agent.on_state("u.service", ActiveState("", "active", "running"))
        await asyncio.sleep(0)
        return answer

    rig.systemd.states = slow_answer  # type: ignore[method-assign]
    await rig.agent.refresh()
    assert rig.agent.states["u.service"] == ActiveState("loaded", "active", "running")


async def test_nothing_is_started_without_etcds_consent(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.etcd.agrees = False
    await rig.list(want())
    assert rig.systemd.calls["start"] == 0, "started although the assignment had changed"
    rig.etcd.agrees = True
    rig.agent.publisher.lease = None
    await rig.list(want())
    assert rig.systemd.calls["start"] == 0, "started without a lease"
    assert "not registered" in rig.agent.errors["u.service"]
    await rig.agent.on_lease(Lease(rig.etcd, 2, 60, now()))
    await rig.rest()
    assert "u.service" in rig.systemd.active


FENCED = TEXT + "[X-Fleet]\nOnPartition=stop\n"


async def test_when_the_lease_may_have_ended_only_fenced_units_are_stopped(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(FENCED), want(name="run.service"))
    assert rig.agent.publisher.lease is not None
    rig.agent.publisher.lease.deadline = now() + 0.1
    guard = asyncio.create_task(rig.agent.fence.run())
    await asyncio.sleep(0.05)
    assert "u.service" in rig.systemd.active
    await asyncio.sleep(0.3)
    assert set(rig.systemd.active) == {"run.service"}
    rig.agent.publisher.lease.deadline = now() + 60
    rig.etcd.listing = RangeResult(5, ())
    await asyncio.sleep(0.4)
    assert not rig.systemd.starts["u.service"] > 1, "started again although etcd no longer assigns it"
    guard.cancel()


async def test_a_change_that_overtakes_a_reading_is_not_undone(tmp_path: Path) -> None:
    """The fence is lifted after a reading, while the assignments are watched."""
    rig = Rig(tmp_path)
    assert rig.agent.publisher.lease is not None
    rig.agent.publisher.lease.deadline = now()
    key = f"/t/assign/{ME}/u.service"
    new = KV(key, encode_assignment(want()).encode(), 101, 101)
    changes: asyncio.Queue[tuple[WatchEvent, ...]] = asyncio.Queue()
    listings = [RangeResult(99, ()), RangeResult(100, ()), RangeResult(101, (new,))]

    async def prefix(_prefix: str) -> RangeResult:
        listing = listings.pop(0)
        if listing.revision == 100:
            changes.put_nowait((WatchEvent(key, new, 101),))
            await asyncio.sleep(0.05)
        return listing

    async def watch(_prefix: str, _revision: int) -> AsyncIterator[tuple[WatchEvent, ...]]:
        while True:
            yield await changes.get()

    rig.etcd.prefix, rig.etcd.watch = prefix, watch  # type: ignore[method-assign,assignment]
    tasks = [asyncio.create_task(job) for job in (rig.agent.assignments.run(), rig.agent.fence.run())]
    await asyncio.sleep(0.05)
    assert rig.agent.fence.is_up
    rig.agent.publisher.lease.deadline = now() + 60
    await asyncio.sleep(0.5)
    assert not rig.agent.fence.is_up
    assert "u.service" in rig.systemd.active
    for task in tasks:
        task.cancel()


async def test_a_fenced_unit_that_does_not_stop_is_killed(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want(FENCED))
    rig.systemd.slow.add("u.service")
    rig.systemd.let_stop.clear()
    assert rig.agent.publisher.lease is not None
    rig.agent.publisher.lease.deadline = now()
    guard = asyncio.create_task(rig.agent.fence.run())
    await asyncio.sleep(0.4)
    assert not rig.systemd.active
    assert rig.systemd.calls["kill"] == 1
    rig.systemd.let_stop.set()
    guard.cancel()


async def test_a_one_shot_unit_that_ended_is_told_as_done_and_not_run_again(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want("[Service]\nType=oneshot\nExecStart=/bin/true\n"))
    await asyncio.sleep(0.05)
    assert rig.agent.local["u.service"].done
    rig.build()
    await rig.list(replace(want("[Service]\nType=oneshot\nExecStart=/bin/true\n"), done=True))
    assert rig.systemd.starts["u.service"] == 1


async def test_a_one_shot_unit_that_is_done_elsewhere_is_installed_but_not_started(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(replace(want("[Service]\nType=oneshot\nExecStart=/bin/true\n"), done=True))
    assert rig.systemd.starts["u.service"] == 0
    assert rig.agent.local["u.service"].done


async def test_a_one_shot_unit_is_run_again_for_another_revision_and_only_then(tmp_path: Path) -> None:
    job = want("[Service]\nType=oneshot\nExecStart=/bin/true\n")
    rig = Rig(tmp_path)
    for revision, starts in ((5, 1), (5, 1), (7, 2)):
        await rig.list(replace(job, revision=revision), replace(want(name="v.service"), revision=revision))
        await rig.systemd.stop("u.service")  # it has ended
        assert rig.systemd.starts["u.service"] == starts
        rig.build()
    assert rig.systemd.starts["v.service"] == 1, "what is no job runs on"


def published(rig: Rig, name: str = "u.service") -> UnitState:
    """What the agent tells others of a unit now."""
    state = rig.agent.state_of(name)
    assert state is not None
    return state


@pytest.mark.parametrize(
    ("text", "ended", "reason"),
    [
        (TEXT, Ended("dependency", "docker.service"), "docker.service, which it needs, did not start"),
        (TEXT, Ended("dependency"), "a unit, which it needs, did not start"),
        ("[Unit]\nAssertPathExists=/x\n" + TEXT, Ended("assert"), "an assertion failed: AssertPathExists=/x"),
        (
            "[Service]\nType=oneshot\nExecStart=/bin/true\n",
            Ended("dependency", "x.mount"),
            "x.mount, which it needs, did not start",
        ),
    ],
)
async def test_what_did_not_start_is_told_and_tried_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, ended: Ended, reason: str
) -> None:
    monkeypatch.setattr(agents, "HALT_FIRST", 0.1)
    rig = Rig(tmp_path)
    rig.systemd.ends["u.service"] = ended
    await rig.list(want(text))
    state = published(rig)
    assert (state.error, state.active, state.done) == (reason, "inactive", 0)
    assert state.job == "launched", "upstream's fleetctl waits for that"
    await asyncio.sleep(0.5)
    assert 2 <= rig.systemd.starts["u.service"] <= 3, "it is tried less and less often"
    assert published(rig).error == reason
    rig.systemd.ends.clear()
    await wait_async("its start", 10, lambda: "u.service" in rig.systemd.active and not published(rig).error)


async def test_a_start_that_was_canceled_is_told_when_it_happens_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(agents, "HALT_FIRST", 0.3)
    rig = Rig(tmp_path)
    rig.systemd.ends["u.service"] = Ended("canceled")
    await rig.list(want())
    assert (published(rig).error, published(rig).job) == ("", "loaded")
    await asyncio.sleep(0.5)
    assert published(rig).error == "systemd gave up its start (canceled)"


async def test_a_unit_that_did_not_start_and_is_stopped_has_no_reason_any_more(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.systemd.ends["u.service"] = Ended("dependency", "x.mount")
    await rig.list(want())
    rig.systemd.ends["u.service"] = Ended("waits")
    rig.agent._kick("u.service")
    await rig.rest()
    assert published(rig).error, "forgotten while it is tried again"
    await rig.list(want(desired="loaded"))
    assert (published(rig).error, published(rig).job) == ("", "loaded")


async def test_a_unit_is_started_as_soon_as_what_it_needs_is_up(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    await rig.list(want())
    del rig.systemd.active["u.service"]
    rig.agent.on_state("u.service", ActiveState("", "inactive", "dead"))
    rig.agent.on_job("u.service", Ended("dependency", "docker.service"))  # a restart of docker that failed
    rig.agent.on_state("other.service", ActiveState("", "active", "running"))
    await rig.rest()
    assert "u.service" not in rig.systemd.active
    rig.agent.on_state("docker.service", ActiveState("", "active", "running"))
    await rig.rest()
    assert "u.service" in rig.systemd.active
    assert published(rig).error == ""


async def test_a_start_that_waits_is_neither_launched_nor_done(tmp_path: Path) -> None:
    """What it needs takes its time; a fleetd that is restarted meanwhile starts it again, which changes nothing."""
    job = want("[Service]\nType=oneshot\nExecStart=/bin/true\n")
    rig = Rig(tmp_path)
    rig.systemd.ends["u.service"] = Ended("waits")
    await rig.list(job)
    assert published(rig).job == "loaded"
    await asyncio.sleep(2 * agents.TOLD_IN)
    rig.build()
    await rig.agent.refresh()
    rig.systemd.ends.clear()
    rig.systemd.waiting.clear()
    await rig.list(job)
    assert rig.systemd.starts["u.service"] == 2
    assert rig.agent.local["u.service"].done
    rig.build()
    await rig.agent.refresh()
    await rig.list(job)
    assert rig.systemd.starts["u.service"] == 2, "run twice"


async def test_a_job_whose_condition_is_not_met_has_not_run(tmp_path: Path) -> None:
    job = want("[Unit]\nConditionPathExists=/x\n[Service]\nType=oneshot\nExecStart=/bin/true\n")
    rig = Rig(tmp_path)
    rig.systemd.ends["u.service"] = Ended("condition")
    await rig.list(job)
    state = published(rig)
    assert (state.job, state.done, state.error) == ("launched", 0, "")
    await asyncio.sleep(0.2)
    assert rig.systemd.starts["u.service"] == 1, "a condition is looked at once, as systemd does it"


async def test_a_file_that_systemd_cannot_use_is_told_until_it_is_mended(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.systemd.broken.add("u.service")
    await rig.list(want(desired="loaded"))
    assert published(rig).error == "systemd cannot use its file (bad-setting)"
    rig.systemd.broken.clear()
    await rig.systemd.reload()
    await asyncio.sleep(2 * GATHER_STATES)
    assert published(rig).error == ""


async def test_a_file_that_cannot_be_written_is_told_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(agents, "RETRY_FIRST", 0.01)
    rig = Rig(tmp_path)
    (tmp_path / "units/u.service").mkdir()
    rig.agent.assignments.take_listing(
        RangeResult(1, (KV(f"/t/assign/{ME}/u.service", encode_assignment(want()).encode(), 1, 1),))
    )
    await asyncio.sleep(0.1)
    assert rig.agent.errors["u.service"] == f"[Errno 21] Is a directory: '{tmp_path}/units/u.service'"
    assert len([record for record in caplog.records if "trying again" in record.message]) == 1


@pytest.mark.parametrize("call", ["link", "start", "txn"])
async def test_an_unexpected_error_is_reported_and_the_step_is_tried_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, call: str
) -> None:
    rig = Rig(tmp_path)
    monkeypatch.setattr(agents, "RETRY_MOST", 0.05)  # also for a try that is under way when the error is taken away
    with monkeypatch.context() as patch:
        patch.setattr(rig.etcd if call == "txn" else rig.systemd, call, AsyncMock(side_effect=KeyError()))
        await rig.list(want())
        assert "internal error (KeyError)" in rig.agent.errors["u.service"]
    await wait_async("another try", 15, lambda: "u.service" in rig.systemd.active and not rig.agent.errors)
