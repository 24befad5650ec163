# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's work on commit logs, with real leaders and agents; machines only pretend to stream."""

import asyncio
import time
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from support.wait import wait, wait_async

from flotilla.fleetd.data.commit_logs import LONG_LOG
from flotilla.fleetd.data.log_records import describe_situation, get_log
from flotilla.fleetd.data.log_rule import SHORT_GRACE, Step, choose_step, list_cut_off
from flotilla.fleetd.data.users import Users
from flotilla.fleetd.protection.restore_plan import choose_origin
from flotilla.messages import data_calls as calls
from flotilla.messages.commit_logs import LogPhase, Server, Survey
from flotilla.messages.protection import Backup, Protection
from flotilla.messages.volume_calls import PromoteSnapshot, SendSnapshot
from flotilla.messages.volumes import STANDBY, Volume

SERVER = Server("shop_data", ".", "id", "shop-db@1.service", "70:70", "/bin", "/socket", "/postgresql.conf")


class Database:
    """Plays PostgreSQL on whichever machine is asked.

    :ivar awaited: by the letters of machines, the number of the log for which commits wait
    :ivar at_release: the phase that etcd had whenever commits were let go
    """

    def __init__(self, shop, patch):
        self.shop, self.cluster = shop, shop.cluster
        self.found, self.stream, self.length, self.is_silent = Survey((SERVER,)), 0, 0, False
        self.awaited, self.at_release, self.promotions, self.staged, self.copies = {}, [], [], [], []
        answer, work = self.cluster._answer_about_data, self.cluster._work_on

        async def answer_about_data(letter, call, report):
            report = await answer(letter, call, report)
            return (
                report
                if report.errors or (result := await self._play(letter, call, report)) is None
                else (report.with_result(type(call), result))
            )

        async def work_on(letter, call, report):
            self.promotions += [call] if isinstance(call, PromoteSnapshot) else []
            self.copies += [call.content] if isinstance(call, SendSnapshot) else []
            return await work(letter, call, report)

        patch.setattr(self.cluster, "_answer_about_data", answer_about_data)
        patch.setattr(self.cluster, "_work_on", work_on)

    async def _play(self, letter, call, report):
        match call:
            case calls.SurveyDatabases():
                return replace(self.found, awaited=self.awaited.get(letter, 0))
            case calls.ServeLog():
                self.stream = call.number
            case calls.RequireLog():
                self.awaited[letter] = call.number
            case calls.AwaitLogBreak():
                end = asyncio.get_running_loop().time() + call.patience
                while self.is_silent or (self.stream == call.number and asyncio.get_running_loop().time() < end):  # noqa: ASYNC110
                    await asyncio.sleep(0.1)
                return self.stream != call.number
            case calls.ReleaseLog():
                self.at_release.append(get_log(await self.cluster.api.volumes.read_records(), "shop").phase)
                self.awaited = {
                    key: number for key, number in self.awaited.items() if key != letter or number > call.number
                }
            case calls.StageVolumes(plan):
                self.staged.append(plan)
            case calls.ListData() if letter in self.awaited:
                awaited = {"shop_data": calls.AwaitedLog("shop", self.awaited[letter])}
                return replace(report.get(calls.ListData), awaited=awaited)
            case calls.MeasureLog():
                return self.length
        return None

    def deploy(self, keys="standby: 1h"):
        (self.shop.folder / "compose.yaml").write_text(
            "name: shop\nservices: {db: {image: db, volumes: ['data:/data', 'more:/more']}}\n"
            f"volumes: {{data: , more: }}\nx-flotilla: {{db: {{{keys}}}}}\n"
        )
        return self.shop.ok("up", "--monitor=0", *([] if keys else ["--accept-loss=protection:standby"]))

    def status(self, name="shop_data"):
        statuses = self.cluster.run(self.cluster.api.volumes.statuses())
        return next(one for one in statuses if one.volume.name == name)

    @property
    def logs(self):
        return self.cluster.run(self.cluster.api.volumes.read_records()).commit_logs

    def await_promise(self):
        wait("the promise", SECONDS, lambda: self.status().at_risk.startswith("no commit"), pause=0.2)

    def kill(self, letter):
        self.cluster.run(self.cluster.machines["abc".index(letter)].die())


@pytest.fixture
def database(shop, monkeypatch):
    shop.cluster.volumes["a"] = {"shop_data", "shop_more"}
    return Database(shop, monkeypatch)


def test_up_returns_with_the_promise_and_a_failover_keeps_it(database):
    database.deploy()
    status, number = database.status(), database.logs["shop"].number
    standby = status.standby.host
    assert (status.at_risk, database.awaited) == (f"no commit (standby on {standby})", {"a": number})
    assert "shop_more would go back to that copy" in status.standby.verdict.evidence
    assert database.status("shop_more").at_risk.startswith("changes since")
    assert database.cluster.snapshots[standby[-1], "shop"].log == number

    database.is_silent = True
    database.kill("a")
    wait("the failover", SECONDS, lambda: database.status().host == standby, pause=0.2)
    assert database.promotions[-1].lossless == ("shop_data",)
    assert "with every acknowledged commit" in database.status().volume.loss
    assert "with its standby copy of" in database.status("shop_more").volume.loss
    (alarm,) = (text for text in database.shop.list_data_notices() if "has started on" in text)
    assert f"shop (shop_data) has started on {standby} with every acknowledged commit; " in alarm
    assert f"shop (shop_more) has started on {standby} with its standby copy of" in alarm
    assert database.at_release == []


GRACE = 10.0


def deploy_with_uploads(database, is_silent, keys):
    """Return a function that tells whether a service runs on another machine than the first."""
    (database.shop.folder / "compose.yaml").write_text(
        "name: shop\nservices: {db: {image: db, volumes: ['data:/data']}, web: {image: web, volumes: ['more:/more']}}\n"
        f"volumes: {{data: , more: }}\nx-flotilla: {{db: {{standby: 1h, {keys}}}}}\n"
    )
    database.shop.ok("up", "--monitor=0")
    for machine in database.cluster.machines:
        machine.leader.grace = GRACE
        machine.leader.is_silent = lambda _machine, seconds: asyncio.sleep(seconds * is_silent, is_silent)
    database.is_silent = True
    others = database.cluster.machines[1:]
    return lambda name: any(f"shop-{name}@1.service" in machine.systemd.active for machine in others)


@pytest.mark.parametrize(
    ("is_silent", "keys", "grace"),
    [(True, "", SHORT_GRACE), (False, "", GRACE), (True, "synchronous: false", GRACE)],
)
def test_only_a_database_that_can_commit_nothing_on_a_silent_machine_starts_early(database, is_silent, keys, grace):
    runs_elsewhere, cluster = deploy_with_uploads(database, is_silent, keys), database.cluster

    async def time_starts():
        holder, *others = cluster.machines
        await holder.die()
        await wait_async(
            "its loss",
            SECONDS,
            lambda: any(one.leader.leading and one.leader.records.is_gone(holder.id) for one in others),
        )
        lost, seconds = time.monotonic(), []
        for name in ("db", "web"):
            await wait_async(name, SECONDS, lambda name=name: runs_elsewhere(name))
            seconds.append(time.monotonic() - lost)
        return seconds

    db_seconds, web_seconds = cluster.run(time_starts())
    assert grace - 0.5 < db_seconds < grace + 3  # the clock also counts the time of a busy machine
    assert web_seconds > GRACE - 0.5


def test_a_machine_that_returns_after_the_early_failover_starts_nothing_and_releases_no_commit(database):
    runs_elsewhere, cluster = deploy_with_uploads(database, True, ""), database.cluster
    holder = cluster.machines[0]

    async def return_early():
        await holder.die()
        await wait_async("db", SECONDS, lambda: runs_elsewhere("db"))
        assert not runs_elsewhere("web")
        holder.build()
        await cluster._boot(holder)
        await wait_async("web", SECONDS, lambda: runs_elsewhere("web"))
        await asyncio.sleep(GRACE)

    cluster.run(return_early())
    assert (dict(holder.systemd.starts), "a" in database.awaited) == ({}, True)


def test_a_new_replica_waits_for_the_fence_of_those_that_share_its_volume(database):
    runs_elsewhere, cluster = deploy_with_uploads(database, True, ""), database.cluster

    async def add_replica():
        await cluster.machines[0].die()
        await wait_async("db", SECONDS, lambda: runs_elsewhere("db"))
        options = (await cluster.api.unit_view("shop-web@1.service")).unit.options
        assert await cluster.api.put_unit("shop-web@2.service", options, "launched", None)
        others = cluster.machines[1:]
        await wait_async("it", SECONDS, lambda: any("shop-web@2.service" in one.systemd.active for one in others))
        await asyncio.sleep(1)
        return runs_elsewhere("web")

    assert cluster.run(add_replica())


def test_a_database_that_shares_a_volume_or_has_another_one_waits_for_the_fence():
    users = {"alone": ["a"], "shared": ["b", "sidecar"], "data": ["c"], "dumps": ["c"], "uploads": ["web"]}
    assert list_cut_off(users, ["alone", "shared", "data"]) == {"a"}


def test_commits_go_on_only_after_etcd_has_the_end_and_a_failover_then_states_its_loss(database):
    database.deploy()
    database.cluster.failures["a", "serve-log", False] = "has no socket"
    database.stream = 0
    wait("commits that go on", 5, lambda: not database.awaited, pause=0.1)
    wait("the reason", SECONDS, lambda: "has no socket" in database.status().standby.warning, pause=0.2)
    assert (set(database.at_release), database.status().at_risk[:13]) == ({LogPhase.ENDED}, "changes since")
    database.kill("a")
    wait("the failover", SECONDS, lambda: database.status().volume.machine[0] != "a", pause=0.2)
    assert (database.promotions[-1].lossless, "standby copy of" in database.status().volume.loss) == ((), True)


def test_only_lost_data_come_back_with_their_log(database, shop):
    database.deploy()
    assert "PostgreSQL goes back" in shop.ok("restore", "--from=standby", "--yes")
    database.await_promise()
    shop.ok("stop")
    database.cluster.volumes[database.status().host[-1]].remove("shop_data")
    assert "PostgreSQL also gets the later commits" in shop.ok("restore", "--from=standby", "--yes")
    assert [plan.with_log for plan in database.staged] == [False, True]


def test_a_log_makes_a_standby_copy_newer_than_a_later_backup(database):
    database.deploy()
    records = database.cluster.run(database.cluster.api.volumes.read_records())
    records.volumes = {key: replace(one, missing=True) for key, one in records.volumes.items()}
    records.protections["shop"] = Protection("shop", backup=Backup(database.status().standby.time + 60, "", ()))
    assert choose_origin(records, "shop", has_backups=True) == STANDBY


def test_the_last_copy_of_lost_data_is_set_aside_with_its_log(database, shop):
    database.deploy()
    shop.ok("stop")
    database.cluster.volumes["a"].remove("shop_data")
    shop.ok("volume", "rm", "--yes", "shop_data")
    shop("up")
    assert [plan.with_log for plan in database.staged] == [True]


def test_commits_go_on_without_the_standby_machine(database):
    database.deploy()
    database.kill(database.status().standby.host[-1])
    wait("commits that go on", 20, lambda: not database.awaited, pause=0.1)
    assert (database.at_release, database.status().standby.lossless) == ([LogPhase.ENDED], ())


def test_a_new_log_follows_a_break_and_a_move_and_a_long_one_gets_a_snapshot(database, shop):
    database.deploy()
    first, database.stream = database.logs["shop"].number, 0
    wait("a new log", SECONDS, lambda: database.logs["shop"].number > first, pause=0.2)
    database.await_promise()
    (third,) = {"core-b", "core-c"} - {database.status().standby.host}
    shop.ok("volume", "move", "shop_data", third)
    database.await_promise()
    assert database.awaited[third[-1]] == database.logs["shop"].number
    before, database.length = database.status().standby.time, LONG_LOG + 1
    wait("an early snapshot", SECONDS, lambda: database.status().standby.time > before, pause=1)
    assert database.status().at_risk.startswith("no commit")


@pytest.mark.parametrize("keys", ["standby: 1h, synchronous: false", ""])
def test_commits_stop_waiting_when_that_is_switched_off(database, keys):
    database.deploy()
    database.deploy(keys)
    wait("commits that go on", SECONDS, lambda: not database.awaited, pause=0.2)
    assert not database.status().at_risk.startswith("no commit")
    wait("the record's end", SECONDS, lambda: bool(database.logs) == bool(keys), pause=0.2)


def test_settings_that_etcd_does_not_know_of_are_released(database):
    database.awaited, database.found = {"a": 2**40}, Survey(notes=("MySQL in shop_more keeps the interval",))
    database.deploy()
    assert (database.awaited, database.status().problems) == ({}, ())
    assert "MySQL in shop_more keeps the interval" in database.status().standby.verdict.evidence


@pytest.mark.parametrize("keys", ["standby: 1h, synchronous: false", ""])
def test_they_are_also_released_if_no_log_is_wanted(database, keys):
    database.awaited = {"a": 2**40, "b": 1}  # that one is from before a failover
    database.deploy(keys)
    wait("commits that go on", SECONDS, lambda: "a" not in database.awaited, pause=0.5)
    database.shop.ok("volume", "ls")
    assert database.awaited == {"b": 1}


def test_a_log_is_released_when_another_volume_is_elsewhere(database):
    database.deploy()
    users = Users(records := database.cluster.run(database.cluster.api.volumes.read_records()))
    own = users.protected["shop"]
    users.protected["shop"] = replace(own, volumes=(Volume("shop_cache", "c" * 32),), error="they are apart")
    log = replace(records.commit_logs["shop"], phase=LogPhase.ENDED)
    assert choose_step(log, describe_situation("shop", users, records)) is Step.RELEASE


def test_a_silent_database_hides_no_change_of_another(database):
    database.deploy()
    database.found = Survey(warnings=("PostgreSQL in shop_data has a flaw",), silent=("shop_more",))
    wait("the interval", SECONDS, lambda: database.status().at_risk.startswith("changes since"), pause=1)


def test_a_failover_repeats_only_the_migrations_that_the_log_lacks(database, shop):
    def write(version):
        after = "depends_on: [db], image"
        jobs = f"rows: {{{after}: 'job:{version}'}}, files: {{{after}: 'job:{version}', volumes: ['more:/more']}}"
        done = "{condition: service_completed_successfully}"
        (shop.folder / "compose.yaml").write_text(
            f"name: shop\nservices: {{db: {{image: db, volumes: ['data:/data', 'more:/more']}}, {jobs},"
            f" web: {{image: 'web:{version}', depends_on: {{rows: {done}, files: {done}}}}}}}\n"
            "volumes: {data: , more: }\nx-flotilla: {db: {standby: 1h}}\n"
        )

    write(1)
    shop.ok("up", "--monitor=0")
    standby, first = database.status().standby.host, database.copies[-1].migrations.items()
    write(2)
    shop.ok("up", "--monitor=30")
    assert any(not one.release and len(one.migrations.items() - first) == 2 for one in database.copies), (
        "before its end"
    )
    database.cluster.failures |= {(letter, "receive-snapshot", False): "has no room" for letter in "bc"}
    write(3)
    assert "its standby copy fails" in shop.refused("up", "--monitor=0")
    database.is_silent = True
    database.kill("a")
    wait("the failover", SECONDS, lambda: database.status().host == standby, pause=0.2)
    assert [*database.status().volume.undone] == ["shop-files.service"]


def test_a_database_with_commits_that_do_not_wait_streams_without_the_promise(database):
    database.found = Survey((SERVER,), warnings=("PostgreSQL in shop_data has a flaw",), partial=("shop_data",))
    assert "PostgreSQL in shop_data has a flaw" in database.deploy()
    assert (database.logs["shop"].phase, database.status().at_risk[:13]) == (LogPhase.SYNCHRONOUS, "changes since")
