# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``flotilla volume`` and drains, with real leaders and agents; machines only pretend to copy."""

import json
from argparse import Namespace
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest
from release_cluster import SECONDS, Task
from shop import Shop
from support.wait import wait

from flotilla.cli.fleetctl.main import main as fleetctl
from flotilla.cli.flotilla import volumes
from flotilla.cli.flotilla.context import Context
from flotilla.cli.flotilla.web import Upstream
from flotilla.fleetd.agent import agent
from flotilla.fleetd.data import volume_store
from flotilla.messages.protection import Backup, SavedVolume
from flotilla.messages.volumes import MoveRequest, Volume

DB = "db: {image: db, volumes: ['data:/data', '/logs']}"
MIGRATION = "migrate: {image: db, volumes: ['data:/data']}"
WAITS_FOR_MIGRATION = "depends_on: {migrate: {condition: service_completed_successfully}}"
UNIT = "shop-db@1.service"
pytestmark = pytest.mark.usefixtures("deployed")


def records(shop: Shop) -> dict[str, Volume]:
    return {
        one.volume.name: one.volume
        for one in shop.cluster.run(shop.cluster.api.volumes.statuses())
        if one.kind == "volume"
    }


def runs_on(shop: Shop) -> str:
    """The letters of the machines that run the database."""
    return shop.cluster.call(lambda: "".join(one.id[0] for one in shop.cluster.machines if UNIT in one.systemd.active))


@pytest.fixture
def deployed(shop: Shop) -> None:
    shop.cluster.volumes["a"] = {"shop_data"}
    shop.up(1, DB)
    wait("both volumes", SECONDS, lambda: [one.used for one in records(shop).values()] == [True, True], pause=0.05)


@contextmanager
def moving(shop: Shop, held: Task) -> Iterator[None]:
    """Begin a move to b, and run the block while a task of it does not end."""
    cluster = shop.cluster
    cluster.held.add(held)
    cluster.run(cluster.api.volumes.move(MoveRequest("shop_data", "a" * 32, "b" * 32)))
    wait("the task", SECONDS, lambda: held in cluster.tasks, pause=0.02)
    yield
    cluster.held.clear()
    wait("the end of the move", SECONDS, lambda: not records(shop)["shop_data"].move, pause=0.05)


def test_ls_says_where_volumes_are_and_what_would_be_lost(shop: Shop) -> None:
    row = " ".join(shop.ok("volume", "ls").splitlines()[1].split())
    assert row == "shop_data shop core-a 1 MiB in use everything -"
    (shown,) = json.loads(shop.ok("-p", "shop", "volume", "inspect", "data"))
    assert (shown["machine"], shown["units"], shown["generation"]) == ("core-a", [UNIT], 1)
    assert "has no volume nothing" in shop.refused("volume", "inspect", "nothing")


def old_copies(shop: Shop) -> list[Volume]:
    return [one for one in records(shop).values() if one.kept_until]


def move(shop: Shop, host: str) -> None:
    shop.ok("volume", "move", "shop_data", host)
    wait("no leftovers", SECONDS, lambda: not any(one.leftovers for one in records(shop).values()), pause=0.05)


def test_the_source_keeps_old_copies_which_are_shown_as_such_and_block_no_move_back(shop: Shop) -> None:
    move(shop, "core-c")
    first = {one.name for one in old_copies(shop)}
    assert (len(first), shop.cluster.volumes["a"]) == (2, first)
    listed = json.loads(shop.ok("volume", "ls", "--format=json"))
    assert [(one["machine"], bool(one["kept_until"]), one["units"]) for one in listed] == [
        *[("core-c", False, [UNIT])] * 2,
        *[("core-a", True, [])] * 2,
    ]
    assert shop.ok("volume", "ls").count("old copy") == 2
    move(shop, "core-a")
    assert (runs_on(shop), shop.cluster.volumes["a"]) == ("a", {"shop_data", "shop_db_logs", *first})
    shop.cluster.lacks_room = True
    move(shop, "core-c")
    wait("no record of what made room", SECONDS, lambda: {one.machine[0] for one in old_copies(shop)} == {"a"})
    shop.ok("down", "--volumes", "--yes")
    assert (records(shop), shop.cluster.volumes) == ({}, {"a": set(), "b": set(), "c": set()})


def test_an_old_copy_that_a_service_is_given_stays_for_good(shop: Shop) -> None:
    move(shop, "core-c")
    name = old_copies(shop)[0].name
    shop.write(1, f"{DB}, reader: {{image: db, volumes: ['old:/old']}}")
    file = shop.folder / "compose.yaml"
    file.write_text(file.read_text().replace("{data: }", f"{{data: , old: {{external: true, name: {name}}}}}"))
    shop.ok("up")
    wait("no end of it", SECONDS, lambda: not records(shop)[name].kept_until, pause=0.05)


def test_all_volumes_of_a_unit_move_and_the_old_copies_go_at_their_time(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(volume_store, "OLD_COPY_SECONDS", 2)
    said = shop.ok("volume", "move", "shop_data", "core-c", "--dry-run")
    assert ("shop_db_logs" in said, "up to 2 s" in said, runs_on(shop)) == (True, True, "a")
    # a played copy takes no time, and the command measures only a pause that it has seen
    shop.cluster.held.add(("c", "receive", True))
    monkeypatch.setattr(volumes, "tell", lambda text: "Stopping" in text and shop.cluster.held.clear())
    assert "shop_data is on core-c, after a pause of" in shop.ok("volume", "move", "shop_data", "core-c")
    assert runs_on(shop) == "c"
    wait("no leftovers", SECONDS, lambda: not any(one.leftovers for one in records(shop).values()), pause=0.05)
    wait("no old copies", SECONDS, lambda: not old_copies(shop), pause=0.05)
    assert shop.cluster.volumes == {"a": set(), "b": set(), "c": {"shop_data", "shop_db_logs"}}
    assert "is up to date" in shop.ok("up")
    assert "is on core-c already" in shop.ok("volume", "move", "shop_data", "core-c")


def test_a_volume_is_not_forgotten_while_its_source_has_it_under_the_same_name(shop: Shop) -> None:
    shop.cluster.failures["a", "discard-move", False] = "docker is busy"
    shop.ok("volume", "move", "shop_data", "core-c")
    shop.ok("down")
    said = shop.refused("volume", "rm", "--yes", "shop_data")
    assert "core-a cannot give up its earlier copy of shop_data: docker is busy" in said
    assert "shop_data" in shop.cluster.volumes["c"]
    shop.cluster.failures.clear()
    shop.ok("volume", "rm", "--yes", "shop_data")
    assert not any("shop_data" in names for names in shop.cluster.volumes.values())


@pytest.mark.usefixtures("etcd_process")
def test_a_unit_runs_during_the_first_copy_and_not_during_the_last(shop: Shop) -> None:
    with moving(shop, ("b", "receive", False)):
        assert runs_on(shop) == "a"
        shop.write(2, DB)
        assert "shop_data is moving to" in shop.refused("up")
        assert "shop_data is moving to" in shop.refused("scale", "web=3")
        shop.cluster.held = {("b", "receive", True)}
        wait("the last copy", SECONDS, lambda: ("b", "receive", True) in shop.cluster.tasks, pause=0.02)
        assert runs_on(shop) == ""
    wait("the unit on the target", SECONDS, lambda: runs_on(shop) == "b", pause=0.05)


@pytest.mark.parametrize(
    "task", [("a", "serve", False), ("b", "receive", False), ("a", "serve", True), ("b", "receive", True)]
)
def test_whatever_step_fails_the_unit_runs_on_with_its_data(shop: Shop, task: Task) -> None:
    shop.cluster.failures[task] = "has 1 MiB free"
    assert f"shop_data stays on core-a: core-{task[0]}: has 1 MiB free" in shop.refused(
        "volume", "move", "shop_data", "core-b"
    )
    wait("the unit", SECONDS, lambda: runs_on(shop) == "a", pause=0.05)
    wait("no leftovers", SECONDS, lambda: not any(one.leftovers for one in records(shop).values()), pause=0.05)
    assert (len(shop.cluster.volumes["a"]), shop.cluster.volumes["b"]) == (2, set())


def test_a_move_can_be_cancelled_during_its_last_copy(shop: Shop) -> None:
    with moving(shop, ("b", "receive", True)):
        assert "stays on core-a" in shop.ok("volume", "move", "--cancel", "shop_data")
        wait("the unit", SECONDS, lambda: runs_on(shop) == "a", pause=0.05)
    assert records(shop)["shop_data"].machine == "a" * 32


def test_a_move_ends_when_its_target_is_lost(shop: Shop) -> None:
    with moving(shop, ("b", "receive", True)):
        shop.cluster.run(shop.cluster.machines[1].die())
        wait("the unit", SECONDS, lambda: runs_on(shop) == "a", pause=0.05)
    assert "was lost" in records(shop)["shop_data"].error


def test_the_next_leader_finishes_a_move(shop: Shop) -> None:
    with moving(shop, ("b", "receive", True)):
        (leader,) = (one for one in shop.cluster.machines if one.leader.leading)
        shop.cluster.run(leader.leader.resign())
        wait("another try", SECONDS, lambda: shop.cluster.tasks.count(("b", "receive", True)) == 2, pause=0.05)
    wait("the unit on the target", SECONDS, lambda: runs_on(shop) == "b", pause=0.05)


@pytest.mark.parametrize(("flags", "status", "places"), [([], 0, ("b", "c")), (["--keep-volumes"], 1, ("",))])
def test_a_drain_takes_volumes_along(shop: Shop, flags: list[str], status: int, places: tuple[str, ...]) -> None:
    assert fleetctl(["drain", *flags, "core-a"]) == status
    assert runs_on(shop) in places


def test_the_pages_drain_takes_volumes_along(shop: Shop) -> None:
    with closing(Context(Namespace())) as context:

        def drain(query: str) -> int:
            path = f"/fleet/v1/machines/{'a' * 32}/drain{query}"
            connection, response = Upstream(context.session).request("POST", path, SECONDS)
            with closing(connection):
                return response.status

        assert drain("") == 204
        wait("the unit on another machine", SECONDS, lambda: runs_on(shop) in ("b", "c"), pause=0.05)
        assert drain("?volumes=kept") == 400
    assert records(shop)["shop_data"].machine[0] == runs_on(shop)


def test_a_drain_for_a_reboot_does_not_wait_for_a_finished_migration(
    shop: Shop, capfd: pytest.CaptureFixture[str]
) -> None:
    shop.up(1, f"{DB}, {MIGRATION}", WAITS_FOR_MIGRATION)
    assert fleetctl(["drain", "--keep-volumes", f"--block-attempts={int(2 * SECONDS)}", "core-a"]) == 1
    told = [line for line in capfd.readouterr().err.splitlines() if line.startswith("Unit ")]
    assert [line.split()[1] for line in told] == [UNIT]
    assert fleetctl(["undrain", "core-a"]) == 0
    assert shop.starts("shop-migrate.service") == 1


def test_a_drain_waits_for_a_volume_that_only_a_finished_job_uses(shop: Shop) -> None:
    shop.ok("down", "--volumes", "--yes")
    shop.write(1, MIGRATION, WAITS_FOR_MIGRATION)
    shop.ok("up")
    wait("its volume", SECONDS, lambda: records(shop)["shop_data"].used, pause=0.05)
    host = f"core-{records(shop)['shop_data'].machine[0]}"
    shop.cluster.held |= {(letter, "receive", True) for letter in "abc"}
    assert fleetctl(["drain", "--block-attempts=6", host]) == 1
    shop.cluster.held.clear()
    assert fleetctl(["drain", host]) == 0
    assert f"core-{records(shop)['shop_data'].machine[0]}" != host


@pytest.mark.parametrize(("is_last", "flags", "places"), [(False, [], ("b", "c")), (True, ["--keep-volumes"], ("",))])
def test_a_unit_runs_on_when_a_drain_fails_to_move_its_volumes(
    shop: Shop, capfd: pytest.CaptureFixture[str], is_last: bool, flags: list[str], places: tuple[str, ...]
) -> None:
    shop.cluster.failures |= {(letter, "receive", is_last): "has 1 MiB free" for letter in "bc"}
    assert fleetctl(["drain", "core-a"]) == 1
    assert ("has 1 MiB free; drain again" in capfd.readouterr().err, runs_on(shop)) == (True, "a")
    shop.cluster.failures.clear()
    fleetctl(["drain", *flags, "core-a"])
    assert runs_on(shop) in places


def test_a_unit_does_not_start_without_its_volume_until_that_is_given_up(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(agent, "RETRY_MOST", 0.2)
    assert f"is used by {UNIT}" in shop.refused("volume", "rm", "--yes", "shop_data")
    shop.ok("stop", "db")
    shop.cluster.volumes["a"].discard("shop_data")
    assert "shop_data is gone" in shop.refused("start", "db")
    assert "no terminal" in shop.refused("volume", "rm", "shop_data")
    assert runs_on(shop) == ""
    assert "db-1 will start without them" in shop.ok("volume", "rm", "--yes", "shop_data")
    wait("the unit", SECONDS, lambda: runs_on(shop) == "a", pause=0.05)


def test_a_unit_waits_for_a_dead_machine_until_its_volumes_are_given_up(shop: Shop) -> None:
    shop.cluster.run(shop.cluster.machines[0].die())
    wait("the loss", SECONDS, lambda: "machine away" in shop.ok("volume", "ls"), pause=0.1)
    assert "is not present" in shop.refused("volume", "move", "shop_data", "core-b")
    assert runs_on(shop).replace("a", "") == ""
    shop.ok("volume", "rm", "--yes", "shop_data", "shop_db_logs")
    wait("the unit", SECONDS, lambda: runs_on(shop).replace("a", ""), pause=0.05)


def test_a_volume_that_is_recorded_with_data_keeps_its_first_backup_through_a_move() -> None:
    record = volume_store.merge_record(None, Volume("shop_data", "a", used=True))
    backup = Backup(1, volumes=(SavedVolume(record.name, record.machine, record.id),))
    assert backup.has(replace(record, machine="b"))
    assert not backup.has(volume_store.merge_record(None, Volume("shop_data", "a", used=True)))
