# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The record of scheduled jobs: no run begins twice, one that never began is made up, and trouble is a notice."""

import json
import time
from dataclasses import dataclass, field
from pathlib import Path
from unittest import mock

import pytest
from fakes import FakeMachine
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait
from test_operations import BACKUP, DB
from test_running_jobs import OVER, begin_run, read_notices
from test_stale_states import JOB, deploy_job

from flotilla.client import running_jobs
from flotilla.fleetd.agent import job_runs
from flotilla.fleetd.agent.job_runs import JobRuns, RefusedError
from flotilla.fleetd.host.systemd import ActiveState
from flotilla.fleetd.leader.job_notices import GRACE, of_jobs
from flotilla.fleetd.protection.requests import Requests
from flotilla.messages.overview import CUT, FAILED, SUCCEEDED, TIMED_OUT
from flotilla.messages.protection import OperationRequest
from flotilla.store.jobs import judge_end

TIMER = "shop-job.timer"


@dataclass
class Job:
    """A job whose timer the test plays. ``next_run`` is what its schedule says."""

    shop: Shop
    next_run: float = field(default_factory=lambda: time.time() + 3600)
    runs: dict[str, JobRuns] = field(default_factory=dict)

    async def _find_next(self, _schedule: str, _after: float) -> float:
        return self.next_run

    @property
    def machine(self) -> FakeMachine:
        def find() -> FakeMachine | None:
            alive = (one for one in self.shop.cluster.machines if one.tasks)
            return next((one for one in alive if TIMER in one.systemd.active), None)

        return wait("its timer", SECONDS, find)

    def on(self, machine: FakeMachine) -> JobRuns:
        return self.runs.setdefault(machine.id, JobRuns(machine.agent, self._find_next, str(self.shop.folder)))

    def look(self) -> None:
        self.shop.cluster.run(self.on(self.machine)._look(JOB))

    def begin(self, invocation: str) -> None:
        self.shop.cluster.run(self.on(self.machine).begin(JOB, invocation))

    def end(self, invocation: str, result: str) -> None:
        Path(self.shop.folder, JOB).write_text(f"{invocation} {int(time.time())} {result}", "ascii")
        self.look()

    def fail_over(self) -> None:
        self.shop.cluster.run(self.machine.die())
        self.look()

    def list_notices(self, later: float = 0) -> list[str]:
        image = self.shop.cluster.run(self.shop.cluster.store.read_records())
        return [one.text for one in of_jobs(image, time.time() + later)]


@pytest.fixture
def job(shop: Shop) -> Job:
    deploy_job(shop, 1)
    return Job(shop)


def test_ps_and_notices_tell_how_runs_have_ended(job: Job) -> None:
    job.begin("a1")
    job.end("a1", "exit-code 3")
    (shown,) = json.loads(job.shop.ok("ps", "--format=json"))
    assert (shown["last_run"]["result"], shown["last_run"]["status"]) == (FAILED, 3)
    assert shown["next_run"] == int(job.next_run)
    (notice,) = job.list_notices(later=600)
    assert notice.startswith("job job of shop has failed with status 3 in its run of ")

    job.begin("a2")
    job.end("a2", "success 0")
    assert (len(job.list_notices()), job.list_notices(later=600)) == (1, [])
    (notice,) = job.list_notices(later=3600 + GRACE + 1)
    assert "has missed its run" in notice

    other = next(one for one in job.shop.cluster.machines if one is not job.machine)
    with pytest.raises(RefusedError):
        job.shop.cluster.run(job.on(other).begin(JOB, "a3"))


def test_a_run_that_never_began_is_made_up_once(job: Job, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(job_runs, "LATE_SECONDS", 0)
    job.next_run = time.time() + 2
    job.look()
    due, job.next_run = job.next_run, time.time() + 3600
    job.fail_over()
    wait("the run to be late", SECONDS, lambda: time.time() > due)
    job.look()
    assert job.shop.starts(JOB) == 1
    job.begin("a1")
    job.end("a1", "success 0")
    job.runs.clear()  # another fleetd, which has only the record
    job.look()
    assert (job.shop.starts(JOB), job.list_notices()) == (1, [])


def test_a_run_that_was_cut_is_not_repeated(job: Job) -> None:
    job.next_run = time.time() - 60
    job.look()
    job.next_run = time.time() + 3600
    job.begin("a1")
    job.fail_over()
    assert job.shop.starts(JOB) == 0
    (notice,) = job.list_notices()
    assert "was cut in its run" in notice


@pytest.mark.parametrize("runs_again", [False, True])
def test_a_drain_begins_when_a_run_has_ended(job: Job, monkeypatch: pytest.MonkeyPatch, runs_again: bool) -> None:
    cluster, machine, drained = job.shop.cluster, job.machine, []
    job.begin("a1")
    systemd = begin_run(job.shop)
    assert job.on(machine).list_running() == {JOB: "a1"}

    def end_at_the_second_look(_seconds: float) -> None:
        drained.append(cluster.run(cluster.api.etcd.get(cluster.api.keys.drain(machine.id))))
        if drained[1:] and runs_again:
            time.sleep(1)  # runs are told apart by their seconds
            job.begin("a2")
        elif drained[1:]:
            systemd.starting.clear()
            cluster.call(lambda: systemd.on_state(JOB, OVER))
            job.end("a1", "success 0")

    monkeypatch.setattr(running_jobs, "time", mock.Mock(sleep=end_at_the_second_look))
    monkeypatch.setattr("flotilla.fleetd.agent.stops.JOB_FINISH_SECONDS", 0.5)
    assert "Waiting for the end of the job job of shop" in job.shop.ok("drain", machine.id)
    assert (drained, bool(read_notices(job.shop))) == ([None, None], runs_again)


def test_a_schedule_that_never_comes_is_refused(shop: Shop) -> None:
    for schedule in ("garbage", "daily Mars/Base", "2020-01-01"):
        text = f"name: shop\nservices: {{job: {{image: job}}}}\nx-flotilla: {{job: {{schedule: '{schedule}'}}}}"
        (shop.folder / "compose.yaml").write_text(text)
        assert f"schedule '{schedule}' is no calendar event, or is over" in shop.refused("up", "--dry-run")


@pytest.mark.parametrize(
    ("note", "result"),
    [
        ("a1 5 success 0", SUCCEEDED),
        ("a1 5 success 143", CUT),
        ("a1 5 timeout TERM", TIMED_OUT),
        ("a1 5 signal KILL", CUT),
        ("a0 5 success 0", CUT),
        ("", CUT),
    ],
)
def test_only_its_own_note_says_that_a_run_has_succeeded(note: str, result: str) -> None:
    assert judge_end(note, "a1")[0] == result


def test_a_restore_lets_a_run_finish_and_puts_off_the_next_one(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(job_runs, "LATE_SECONDS", 0)
    cluster, job, install = shop.cluster, Job(shop), ("a", "install-volumes", True)
    services = {"db": {"image": "db", "volumes": ["data:/data"]}, "job": {"image": "job"}}
    ours = {"job": {"schedule": "daily"}, "backup": BACKUP}
    file = {"name": "shop", "services": services, "volumes": {"data": None}, "x-flotilla": ours}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    cluster.volumes["a"] = {"shop_data"}
    shop.ok("up")
    shop.ok("backup")
    systemd, job.next_run = job.machine.systemd, time.time() + 5
    systemd.starting.add(JOB)
    cluster.call(lambda: systemd.on_state(JOB, ActiveState("", "activating", "start")))
    job.begin("a1")
    cluster.held.add(install)
    cluster.run(
        Requests(cluster.api.etcd, cluster.api.keys, cluster.api.ask).submit(
            OperationRequest("shop", "restore", "0" * 16)
        )
    )
    wait("its next time", SECONDS, lambda: time.time() > job.next_run + 5)
    assert (install in cluster.tasks, DB in cluster.running(), read_notices(shop)) == (False, True, [])

    systemd.starting.clear()
    cluster.call(lambda: systemd.on_state(JOB, ActiveState("", "inactive", "dead")))
    with mock.patch.object(job_runs, "LATE_SECONDS", 3600):
        job.end("a1", "success 0")
    wait("the exchange", SECONDS, lambda: install in cluster.tasks)
    with pytest.raises(RefusedError, match="a backup or a restore"):
        job.begin("a2")
    cluster.held.clear()
    shop.await_operation()
    starts = shop.starts(JOB)
    job.look()
    assert shop.starts(JOB) == starts + 1


def test_a_run_that_waits_for_the_one_before_is_not_shown_in_the_past(job: Job) -> None:
    job.next_run = time.time() + 2
    job.begin("a1")
    time.sleep(3)
    assert "after this run" in job.shop.ok("ps")
