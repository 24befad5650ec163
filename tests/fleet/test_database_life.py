# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Releases that change PostgreSQL's password or major version, on the cluster in memory."""

import io
import json
import re
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from types import SimpleNamespace

import pytest
from release_cluster import SECONDS
from support import database_page as page
from support.wait import wait

from flotilla.etcd import Unreachable
from flotilla.fleetd.data.standby_verdict import _predates_upgrade
from flotilla.fleetd.data.work import Worker
from flotilla.fleetd.releases.database_steps import AWAIT_RECOVERY, DatabaseSteps
from flotilla.messages import data_calls
from flotilla.messages import database_calls as calls
from flotilla.messages.machine_requests import Image
from flotilla.messages.releases import DEPLOYED, ROLLED_BACK, Application, ReleaseStatus
from flotilla.messages.volumes import Marker, StoredSnapshot, Volume, format_aside_label

DB, WEB, MIGRATE = "shop-db@1.service", "shop-web@1.service", "shop-migrate.service"
ACCEPT = "--accept-loss=version:db:17"
PLAIN = page.COMPOSE.partition("x-flotilla")[0]
MIGRATING = PLAIN.replace(
    "depends_on: [db]", "depends_on: {migrate: {condition: service_completed_successfully}}"
).replace(
    "  db:\n", "  migrate: {image: 'migrate:1', environment: {PASSWORD: '${DB_PASSWORD}'}, depends_on: [db]}\n  db:\n"
)


class Postgres:
    """Plays the images ``postgres:N`` and their data.

    :ivar data: by volume, the version of each folder
    :ivar events: the calls that change something, each with the images that ran then
    """

    def __init__(self, shop, patch):
        self.shop, self.cluster, self.events, self.failures = shop, shop.cluster, [], {}
        self.data, self.asides, self.texts = {"shop_data": {".": 17}}, {}, []
        self.cluster.volumes["a"] = {"shop_data"}
        for tag in ("16", "17", "17.9", "18"):
            folder = "/var/lib/postgresql" if tag == "18" else "/var/lib/postgresql/data"
            image = Image(f"sha256:{tag}", content=tag.replace(".", "").ljust(64, "0"), ports=("5432/tcp",))
            self.cluster.images[f"postgres:{tag}"] = replace(image, volumes=(folder,))
        answer, pretend = self.cluster._answer, self.cluster._pretend
        patch.setattr(self.cluster, "_answer", lambda *given: self._play(given[0], given[1], answer(*given)))
        patch.setattr(self.cluster, "_pretend", lambda letter, call: self._play_data(call, pretend(letter, call)))

    def _play_data(self, call, result):
        if isinstance(call, data_calls.ListData):
            found = (replace(one, marker=self.asides.get(one.name)) for one in result.volumes)
            return replace(result, volumes=tuple(found))
        if isinstance(call, data_calls.InstallVolumes) and not call.dry_run:
            self.data |= {one.volume.name: self.data.get(one.source.name, {}) for one in call.plan.volumes}
        return result

    def _play(self, letter, call, report):
        if isinstance(call, calls.ReadMajors):
            majors = {name: int(re.search(r":(?:flotilla-)?(\d\d)", name)[1]) for name in call.images}
            images = {
                name: calls.ServerImage(major, f"/var/lib/postgresql/{'18/docker' if major == 18 else 'data'}")
                for name, major in majors.items()
            }
            data = {name: self.data.get(name, {}) for name in call.volumes if name in self.cluster.volumes[letter]}
            staged = call.staged.volumes if call.staged else ()
            data |= {one.volume.name: self.data.get(one.source.name, {}) for one in staged}
            return report.with_result(calls.ReadMajors, calls.Majors(images, data))
        if call.__module__ != calls.__name__ or isinstance(call, calls.SaveDatabases):
            return report
        active = {name: text for one in self.cluster.machines for name, text in one.systemd.active.items()}
        self.texts.append(active)
        images = (re.search(r"\nImage=(.*)", text) for text in active.values())
        self.events.append((call.name, sorted(match[1] for match in images if match)))
        if failure := self.failures.pop(call.name, ""):
            return replace(report, errors=(failure,))
        if isinstance(call, (calls.InstallUpgrade, calls.UndoUpgrade)):
            self._exchange(letter, call)
        return report

    def _exchange(self, letter, call):
        volume, old, new = call.upgrade.volume, call.upgrade.old, call.upgrade.new
        assert volume in self.cluster.volumes[letter]
        inside, aside = (new, old) if isinstance(call, calls.InstallUpgrade) else (old, new)
        self.data |= {volume: {inside.folder: inside.number}, call.aside: {aside.folder: aside.number}}
        if isinstance(call, calls.InstallUpgrade):
            record = Volume(call.aside, "", call.application, used=True, id="1", copy_of=volume, label=call.label)
            self.asides[call.aside] = Marker(1, record=record)
            self.cluster.volumes[letter].add(call.aside)

    def write(self, compose):
        (self.shop.folder / "compose.yaml").write_text(compose)

    def deploy(self, compose=PLAIN):
        self.write(compose)
        self.shop.ok("secret", "set", "DB_PASSWORD=the first one")
        self.shop.ok("up")
        statuses = self.cluster.api.volumes.statuses
        wait("the record", SECONDS, lambda: any(one.volume.used for one in self.cluster.run(statuses())), pause=0.1)

    def list_active(self):
        return self.cluster.call(lambda: {k: v for one in self.cluster.machines for k, v in one.systemd.active.items()})

    @property
    def names(self):
        return [name for name, _images in self.events]


@pytest.fixture
def postgres(shop, monkeypatch):
    return Postgres(shop, monkeypatch)


AS_FILE = (
    MIGRATING.replace(
        'POSTGRES_PASSWORD: "${DB_PASSWORD}"}', "POSTGRES_PASSWORD_FILE: /run/secrets/db}\n    secrets: [db]"
    )
    + "secrets: {db: {environment: DB_PASSWORD}}"
)


@pytest.mark.parametrize("compose", [MIGRATING, AS_FILE], ids=["variable", "file"])
def test_the_password_changes_after_the_restart_and_clients_wait_for_no_migration(postgres, shop, compose):
    postgres.deploy(compose)
    before = postgres.list_active()
    assert "password" in shop.ok("secret", "set", "DB_PASSWORD=the second one")
    after, (then,) = postgres.list_active(), postgres.texts
    assert (then[DB], then[WEB]) == (after[DB], before[WEB])
    assert (after[DB] != before[DB], after[WEB] != before[WEB]) == (True, True)
    units = postgres.cluster.run(postgres.cluster.store.release("shop", 2)).units
    assert ([unit.after for unit in units if unit.name == WEB], units[-1].name) == ([(DB,)], MIGRATE)

    assert "up to date" in shop.ok("up")
    shop.ok("scale", "web=2")
    assert postgres.names == ["set-password"]
    shop.ok("rollback", "1", "--yes")
    assert (postgres.names, postgres.texts[-1][DB]) == (["set-password"] * 2, before[DB])


def test_a_rollback_gives_the_database_its_password_before_the_clients(postgres, shop):
    postgres.deploy()
    before = postgres.list_active()
    postgres.failures["set-password"] = "no login"
    assert "db-1 does not take its password: core-a: no login" in shop.refused("secret", "set", "DB_PASSWORD=second")
    assert (postgres.names, postgres.texts[-1], postgres.list_active()) == (["set-password"] * 2, before, before)

    postgres.write(PLAIN.replace("shop:1.4", "shop:bad"))
    shop.cluster.fail("shop:bad")
    shop.refused("up")
    assert [texts[DB] == before[DB] for texts in postgres.texts[2:]] == [False, True]
    assert postgres.list_active() == before


def test_a_password_that_is_no_secret_is_refused_until_it_is_accepted(postgres, shop):
    postgres.write(PLAIN)
    (shop.folder / ".env").write_text("DB_PASSWORD=first\n")
    shop.ok("up")
    (shop.folder / ".env").write_text("DB_PASSWORD=of a developer\n")
    assert "accept the loss password:db" in " ".join(shop.refused("up").split())
    assert (shop.cluster.states(), postgres.names, shop.starts(DB)) == (["deployed"], [], 1)
    shop.ok("up", "--accept-loss=password:db")
    assert (postgres.names, "up to date" in shop.ok("up")) == (["set-password"], True)
    shop.ok("rollback", "--yes")
    assert postgres.names == ["set-password"] * 2


def set_aside_and_change_password(postgres, shop):
    """Return the name of data that have the earlier password."""
    time.sleep(1.1)  # secrets have times in whole seconds
    aside = f"shop_data.{format_aside_label(time.time())}"
    record = Volume(aside, "", "shop", used=True, id="1", copy_of="shop_data", label=aside.partition(".")[2])
    postgres.asides[aside] = Marker(1, record=record)
    shop.cluster.volumes["a"].add(aside)
    shop.ok("volume", "ls")
    time.sleep(1.1)
    shop.ok("secret", "set", "DB_PASSWORD=the second one")
    return aside


@pytest.mark.parametrize(("compose", "failure"), [(MIGRATING, ""), (AS_FILE, "no login")], ids=["variable", "file"])
def test_restored_data_get_the_present_password_before_the_clients_start(postgres, shop, compose, failure):
    postgres.deploy(compose)
    aside = set_aside_and_change_password(postgres, shop)
    postgres.failures["set-password"] = failure
    status, said = shop("restore", "--yes", "--from", aside)
    assert (status, "db-1 does not take its present password" in said) == (bool(failure), bool(failure)), said
    assert (postgres.names[:2], [*postgres.texts[1].keys() & {DB, WEB}]) == (["set-password"] * 2, [DB])
    assert "DB_PASSWORD" not in said
    wait("the client", SECONDS, lambda: WEB in postgres.list_active(), pause=0.1)
    wait("another try after a failure", SECONDS, lambda: not list_unset(shop), pause=0.1)
    assert postgres.names == ["set-password"] * (3 if failure else 2)


def list_unset(shop):
    return shop.cluster.run(shop.cluster.api.volumes.read_records()).get_protection("shop").passwords


@pytest.mark.parametrize("command", ["start", "up"])
def test_data_that_were_restored_for_stopped_services_get_the_password_at_their_start(postgres, shop, command):
    postgres.deploy()
    aside = set_aside_and_change_password(postgres, shop)
    shop.ok("stop")
    assert "DB_PASSWORD" not in shop.ok("restore", "--yes", "--from", aside)
    assert (postgres.names, list_unset(shop)) == (["set-password"], {"shop_data": ("DB_PASSWORD",)})
    shop.ok(command)
    wait("the password", SECONDS, lambda: not list_unset(shop), pause=0.1)
    assert postgres.names == ["set-password"] * 2
    assert command == "start" or WEB not in postgres.texts[-1]


def test_an_unchanged_password_is_not_set_and_a_stopped_database_takes_none(postgres, shop):
    postgres.write(PLAIN.replace("POSTGRES_USER: shop", "OTHER: '${OTHER}'"))
    shop.ok("secret", "set", "OTHER=1")
    (shop.folder / ".env").write_text("DB_PASSWORD=the first one\n")
    shop.ok("up")
    shop.ok("secret", "set", "OTHER=2")
    shop.ok("secret", "set", "--from-env", "DB_PASSWORD")
    shop.ok("up")
    shop.ok("stop", "db")
    assert "run 'flotilla start db'" in shop.refused("secret", "set", "DB_PASSWORD=second")
    assert postgres.names == []
    shop.ok("start", "db")
    shop.ok("secret", "set", "DB_PASSWORD=second")
    assert postgres.names == ["set-password"]


@pytest.mark.parametrize(
    ("compose", "words", "refusal"),
    [
        (page.edit(PLAIN), (), "same command with '--accept-loss version:db:17'"),
        (page.edit(PLAIN), ("--new-volumes", "--accept-loss=version:db:16"), "from PostgreSQL 17 to 18"),
        (page.edit(PLAIN), (ACCEPT, "--no-rollback"), "allow rollbacks"),
        (PLAIN.replace(":17", ":18"), (ACCEPT,), "mount shop_data at /var/lib/postgresql in place of"),
        (PLAIN.replace(":17", ":16"), (ACCEPT,), "on data of version 17, which cannot go back"),
    ],
    ids=["tag", "another loss", "no rollback", "folder", "earlier"],
)
def test_another_major_version_is_refused_before_anything_stops(postgres, shop, compose, words, refusal):
    postgres.deploy()
    postgres.write(compose)
    assert refusal in " ".join(shop.refused("up", *words).split())
    assert (shop.cluster.states(), postgres.events, shop.starts(DB)) == (["deployed"], [], 1)


def test_a_minor_version_and_an_empty_volume_are_never_refused(postgres, shop):
    postgres.deploy()
    postgres.write(PLAIN.replace(":17", ":17.9"))
    shop.ok("up")
    postgres.write(page.edit(PLAIN).replace("data:", "fresh:"))
    shop.ok("up", "--new-volumes")
    assert (postgres.events, shop.cluster.running()[DB]) == ([], "postgres:18")


def test_a_data_directory_of_the_users_own_needs_no_other_folder(postgres, shop):
    postgres.data["shop_data"] = {"pg": 17}
    postgres.deploy(compose := PLAIN.replace("POSTGRES_USER: shop", "PGDATA: /var/lib/postgresql/data/pg"))
    postgres.write(compose.replace(":17", ":18"))
    shop.ok("up", ACCEPT)
    assert postgres.data["shop_data"] == {"pg": 18}


def test_the_steps_of_the_page(postgres, shop, monkeypatch):
    """Those with ``exec`` are run by test_postgres_life.py, and all on hosts by volumes/test_database_page.py."""

    def follow(commands):
        for command in (one for one in commands if " exec " not in one):
            monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"0123456789abcdef\n")))
            command = command.replace(
                "shop_data.aside-TIME", min((one for one in postgres.asides if "shop" in one), default="")
            )
            words = shlex.split(command.rpartition("| ")[2])[1:]
            shop.ok(*words)

    postgres.write(page.COMPOSE)
    follow(page.BRING_IN)
    follow(page.CHANGE_PASSWORD)
    postgres.write(page.edit(page.COMPOSE))
    follow(page.UPGRADE[:1])
    assert (postgres.data["rehearsal_data"], postgres.data["shop_data"]) == ({"18/docker": 18}, {".": 17})
    follow(page.UPGRADE[1:])
    old = ["postgres:17", "shop:1.4"]
    steps = ["check-upgrade", "convert-data", "install-upgrade"]
    assert postgres.events == [
        ("set-password", old),
        *((name, old) for name in steps),
        *zip(steps, (old, [], []), strict=True),
    ]
    assert shop.cluster.running() == {DB: "postgres:18", WEB: "shop:1.4"}
    assert "up to date" in shop.ok("up")
    assert "which cannot go back" in " ".join(shop.refused("rollback", "--yes").split())
    postgres.write(page.COMPOSE)
    shop.ok("up", "-p", "before", "--clone", "shop", "--dry-run")  # as of a copy with the old version
    starts, aside = shop.starts(DB), min(one for one in postgres.asides if "shop" in one)
    said = " ".join(shop.refused("restore", "--yes", "--from", aside).split())
    assert "data of PostgreSQL 17, which version 18 of db cannot open" in said
    assert (shop.starts(DB), postgres.data["shop_data"]) == (starts, {"18/docker": 18})
    follow(page.GO_BACK)
    assert (shop.cluster.running(), postgres.data["shop_data"]) == ({DB: "postgres:17", WEB: "shop:1.4"}, {".": 17})


@pytest.mark.parametrize("failing", ["check-upgrade", "convert-data", "install-upgrade", "start"])
def test_a_failure_leaves_the_old_version_running(postgres, shop, failing):
    postgres.deploy()
    before = postgres.list_active()
    postgres.write(page.edit(PLAIN))
    postgres.failures[failing] = "it says why"
    shop.cluster.fail("postgres:18")
    assert "it says why" in shop.refused("up", ACCEPT)
    assert postgres.events[-1] == ("undo-upgrade", ["postgres:17", "shop:1.4"] if failing == "check-upgrade" else [])
    assert (postgres.list_active(), postgres.data["shop_data"]) == (before, {".": 17})
    assert shop.cluster.states() == ["deployed", "rolled-back"]


def test_a_version_that_was_up_stays_when_a_client_fails(postgres, shop):
    postgres.deploy()
    postgres.write(page.edit(PLAIN).replace("shop:1.4", "shop:bad"))
    shop.cluster.fail("shop:bad")
    assert "keeps its new version" in " ".join(shop.refused("up", ACCEPT).split())
    assert (shop.cluster.running(), postgres.names[-1]) == ({DB: "postgres:18", WEB: "shop:1.4"}, "install-upgrade")
    postgres.write(page.edit(PLAIN))
    shop.ok("up")


def test_clients_wait_for_a_standby_copy_of_the_new_version(postgres, shop, monkeypatch):
    postgres.deploy(compose := page.COMPOSE.replace("1m", "1h"))
    postgres.write(page.edit(compose))
    send, seen = Worker.send_snapshot, []

    async def note_and_send(*given):
        seen.append({name for one in shop.cluster.machines for name in one.systemd.active} & {DB, WEB})
        await send(*given)

    monkeypatch.setattr(Worker, "send_snapshot", note_and_send)
    shop.ok("up", ACCEPT)
    assert seen[0] == {DB}


@pytest.mark.parametrize(("token", "is_old"), [("before", True), ("", True), ("upgrade+1", False), ("undone", False)])
def test_a_copy_from_while_an_upgrade_is_watched_has_the_new_version(token, is_old):
    """A release that is rolled back meanwhile gives the copy its token."""
    releases = (
        ReleaseStatus(1, token="before", state=DEPLOYED, ended=10),
        ReleaseStatus(2, token="upgrade", state=DEPLOYED, ended=90, upgraded=(DB,)),
        ReleaseStatus(3, token="undone", state=ROLLED_BACK, ended=40),
    )
    records = SimpleNamespace(applications={"shop": Application("shop", releases=releases)})
    assert _predates_upgrade(StoredSnapshot("shop", "b", time=50, release=token), records) == is_old


def test_a_standby_copy_of_the_old_version_takes_no_failover(postgres, shop):
    def read_standby():
        rows = json.loads(shop.ok("volume", "ls", "--format=json"))
        return json.dumps(next(row for row in rows if row["name"] == "shop_data"))

    postgres.deploy(compose := page.COMPOSE.replace("1m", "1h"))
    time.sleep(1)
    postgres.write(page.edit(compose))
    shop.cluster.failures = {(letter, "receive-snapshot", False): "has no room" for letter in "bc"}
    shop.refused("up", ACCEPT)
    assert "before its database's new major version" in read_standby()
    shop.cluster.run(shop.cluster.machines[0].die())
    time.sleep(60)
    assert not any(DB in one.systemd.active for one in shop.cluster.machines[1:])


@pytest.mark.parametrize(
    ("is_up", "data", "image", "state"),
    [(True, {".": 17}, "postgres:17", "rolled-back"), (False, {"18/docker": 18}, "postgres:18", "failed")],
    ids=["to the old version", "to converted data"],
)
def test_a_failover_in_an_upgrade_ends_with_the_version_of_the_copy(postgres, shop, is_up, data, image, state):
    postgres.deploy(compose := page.COMPOSE.replace("1m", "1h"))
    postgres.write(page.edit(compose))
    cluster = shop.cluster
    held = {(letter, "receive-snapshot", False) for letter in "bc"} if is_up else {("a", "list-data", False)}
    cluster.held |= held

    def kill():
        wait("the conversion", SECONDS, lambda: "install-upgrade" in postgres.names, pause=0.1)
        wait("its start", SECONDS, lambda: not is_up or cluster.history().latest.upgraded, pause=0.1)
        postgres.data["shop_data"] = data
        cluster.run(cluster.machines[0].die())
        cluster.held -= held

    with ThreadPoolExecutor() as pool:
        killing = pool.submit(kill)
        shop.refused("up", ACCEPT)
        killing.result()
    cluster.until("deployed", state)
    assert "The rollback failed too" not in cluster.history().latest.message
    running = {name: text for one in cluster.machines[1:] for name, text in one.systemd.active.items()}
    assert (f"\nImage={image}\n" in running[DB], WEB in running) == (True, True)


def test_the_next_leader_stops_no_database_that_has_its_new_version(postgres, shop, monkeypatch):
    postgres.deploy()
    postgres.write(page.edit(PLAIN))
    follow, broken = DatabaseSteps.follow, []

    async def break_once(steps, step):
        if not broken and any(action.name == WEB and action.state == "launched" for action in step):
            broken.append(True)
            raise Unreachable("the phase begins anew")
        return await follow(steps, step)

    monkeypatch.setattr(DatabaseSteps, "follow", break_once)
    shop.ok("up", ACCEPT)
    assert (broken, postgres.names.count("convert-data"), shop.starts(DB)) == ([True], 1, 2)


def test_a_clone_is_up_only_when_its_database_has_recovered(postgres, shop):
    unchecked = "name: shop\nservices: {db: {image: 'postgres:17', volumes: ['data:/var/lib/postgresql/data']}}\n"
    postgres.deploy(unchecked + "volumes: {data: }\nx-flotilla: {db: {standby: 1m}}")
    waits = {(letter, "run-command", False) for letter in "abc"}
    assert waits.isdisjoint(shop.cluster.tasks)
    shop.cluster.held.update(waits)
    with ThreadPoolExecutor() as pool:
        try:
            clone = pool.submit(shop.ok, "up", "-p", "look", "--clone", "shop")
            wait("the question", SECONDS, lambda: clone.done() or waits.intersection(shop.cluster.tasks), pause=0.1)
            assert not clone.done(), clone.result()
        finally:
            shop.cluster.held.clear()
        clone.result()


@pytest.mark.parametrize(("answers", "asked"), [("0", 1), ("2 1 1 0", 4), ("1 " * 150 + "0", 151), ("2 " * 150, 100)])
def test_the_wait_for_a_recovery_ends_when_the_server_accepts_or_stays_silent(tmp_path, answers, asked):
    (tmp_path / "PG_VERSION").touch()
    fakes = f"""answers='{answers} '; sleep() {{ :; }}
pg_isready() {{ echo asked; next=${{answers%% *}}; answers=${{answers#* }}; return $next; }}
"""
    said = subprocess.check_output(["/bin/sh", "-c", fakes + AWAIT_RECOVERY], env={"PGDATA": str(tmp_path)}, text=True)
    assert said.count("asked") == asked
