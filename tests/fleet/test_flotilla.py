# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The command flotilla, from a compose file to replicas, on a cluster whose systemd and docker are in memory."""

import argparse
import io
import json
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from shop import WEB, Shop
from support.wait import wait

from flotilla.cli.flotilla.context import Context
from flotilla.cli.flotilla.main import main
from flotilla.client.applications import Cluster
from flotilla.common.network import READY, UNHEALTHY, Endpoint, Link
from flotilla.common.unit import actions
from flotilla.common.unit.faults import NETWORK
from flotilla.fleetd.agent.failures import MOST_FAILURES
from flotilla.fleetd.host.systemd import ActiveState
from flotilla.fleetd.releases import watch
from flotilla.messages.connections import TIMED_OUT
from flotilla.messages.machine_requests import Image
from flotilla.messages.releases import ClusterMachine
from flotilla.spec.deployment import Build

MIGRATION = "migrate: {image: 'migrate:%s', deploy: {mode: replicated-job}}"


@pytest.fixture
def client(shop: Shop) -> Iterator[Cluster]:
    with closing(Context(argparse.Namespace(endpoint=f"unix://{shop.cluster.socket}"))) as context:
        yield context.cluster


@pytest.mark.usefixtures("etcd_process")
def test_from_up_to_down(shop: Shop) -> None:
    said = shop.up(1, web="ports: ['8080:80'], environment: {PASSWORD: canary}")
    assert "create  web" in said
    assert "  web    up on core-" in said
    assert said.endswith("shop-web answers at 192.0.2.97:8080 (tried on all 3 machines)\nRelease 1 of shop is up.\n")
    assert shop.runs(1)
    assert shop.ok("up").splitlines()[1:] == ["shop is up to date at release 1."]
    replicas = json.loads(shop.ok("ps", "--format=json"))
    assert [(one["service"], one["state"], one["image"]) for one in replicas] == [("web", "running", "web:1")] * 2
    assert shop.ok("ls").splitlines()[1].split()[:4] == ["shop", "2/2", "1", "deployed"]
    everything = shop.cluster.run(shop.cluster.store.etcd.prefix(shop.cluster.store.keys.prefix)).kvs
    assert not any(b"canary" in kv.value for kv in everything)

    shop.write(2, web="ports: ['8080:80']")
    assert shop.ok("up", "--dry-run") == "update  web  image, environment\nDry run: nothing was changed.\n"
    assert shop.runs(1)
    assert json.loads(shop.ok("up", "--format=json"))["release"] == 2
    assert shop.runs(2)
    assert "update web (image, environment)" in shop.ok("-p", "shop", "history").splitlines()[2]

    assert shop.ok("down").endswith("shop is removed.\n")
    assert (shop.cluster.units(), shop.cluster.networks(), shop.cluster.states()) == ({}, {}, [])
    assert "has no application shop: deploy it" in shop.refused("ps")
    assert shop.ok("down", "-v").endswith("shop is removed.\n")
    assert (shop.cluster.run(shop.cluster.store.releases()), shop.files()) == ([], [])
    assert shop.ok("down") == "The cluster has no application shop.\n"


def test_a_version_that_does_not_come_up_is_rolled_back_with_its_last_lines(shop: Shop) -> None:
    shop.up(1)
    (spec,) = shop.files()
    shop.cluster.fail("web:2")
    shop.write(2, "extra: {image: x}", "environment: {A: b}")
    said = shop.refused("up")
    assert "Release 2 of shop was rolled back: Replica web-1" in said
    assert said.endswith("its journal ends with:\n  it says why\n")
    assert shop.runs(1)
    assert (sorted(shop.cluster.running()), shop.cluster.states()) == ([*WEB], ["deployed", "rolled-back"])
    assert shop.notices() == [], "the user has been told"
    wait("the files of the failed release to go", SECONDS, lambda: shop.files() == [spec])
    assert "was rolled back itself" in shop.refused("rollback", "2")


def test_a_version_that_fails_later_is_rolled_back_with_a_notice(shop: Shop) -> None:
    shop.up(1, MIGRATION % 1)
    assert "The cluster watches it for 600 s more" in shop.up(2, MIGRATION % 2, monitor=600)
    shop.cluster.crash(WEB[1])
    shop.cluster.until("deployed", "rolled-back")
    assert shop.runs(1)
    (notice,) = shop.notices()
    assert notice.startswith("release 2 of shop was rolled back: Replica web-2 failed on machine core-")
    assert "the migration shop-migrate has run, and was not undone" in notice
    assert sum(machine.systemd.starts["shop-migrate.service"] for machine in shop.cluster.machines) == 2


def test_a_version_that_is_unhealthy_at_the_end_of_the_watch_is_rolled_back(shop: Shop) -> None:
    shop.up(1)
    shop.cluster.unhealthy = (WEB[1], "other.service")
    shop.write(2, monitor=1)
    assert "was rolled back: Replica web-2 turned unhealthy on machine core-" in shop.refused("up", "--wait")
    assert set(shop.cluster.running().values()) == {"web:1"}


@pytest.fixture
def builds(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The images that were built. The content of each is the first word of the Dockerfile."""
    done = []

    def build(_context: object, wanted: Build, machine: ClusterMachine) -> None:
        shop.cluster.built[machine.id[0]].add(wanted.name)
        shop.cluster.images[wanted.name] = Image(
            "sha256:1", content=(shop.folder / "Dockerfile").read_text().split()[0]
        )
        done.append(wanted.image)

    monkeypatch.setattr("flotilla.deploy.build.stream_build", build)
    (shop.folder / "Dockerfile").write_text("one")
    (shop.folder / ".dockerignore").write_text("*")  # the cluster's own files are in this folder too
    return done


def test_a_built_image_reaches_all_machines_and_only_another_result_is_a_release(shop: Shop, builds: list[str]) -> None:
    built, name = shop.cluster.built, "shop-api:flotilla-one"
    assert re.search("Copied shop-api to 1 machine, .* beyond what was there", shop.up(1, "api: {build: .}"))
    wait(
        "the leader's copy", SECONDS, lambda: all(one.metadata for one in shop.cluster.run(shop.cluster.api.machines()))
    )
    built["c"].remove(name)
    shop.ok("up")
    assert (len(builds), name in built["c"]) == (1, True)
    for text, count in (("one # a comment", 1), ("two", 2)):
        (shop.folder / "Dockerfile").write_text(text)
        assert "constraints" not in shop.ok("up")
        shop.ok("up")
        assert (len(builds), len(shop.cluster.states())) == (count + 1, count)


@pytest.mark.usefixtures("builds")
def test_a_release_waits_for_a_copy_that_the_leader_makes(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("flotilla.deploy.images.choose_receivers", lambda *_arguments: [])
    monkeypatch.setattr("flotilla.common.unit.actions._UNPLACED_SECONDS", 0)
    monkeypatch.setattr("flotilla.fleetd.releases.images.COPIES_AT_ONCE", 1)
    shop.up(1, "api: {build: ., deploy: {replicas: 3, placement: {max_replicas_per_node: 1}}}")
    assert all("shop-api:flotilla-one" in names for names in shop.cluster.built.values())


def test_a_published_image_is_run_until_a_build_is_asked_for(shop: Shop, builds: list[str]) -> None:
    shop.cluster.images |= {"api:1": None, "own:1": None}
    shop.cluster.registry |= {"api:1": Image("sha256:2", ("api@sha256:22",))}
    shop.up(1, "api: {image: 'api:1', build: missing}")
    assert "missing" in shop.refused("up", "--build")
    shop.write(1, "api: {image: 'api:1', build: .}")
    shop.ok("up", "--build")
    shop.ok("up")
    assert (builds, len(shop.cluster.states())) == (["api:1"], 2)
    shop.up(1, "api: {image: 'api:1', build: ., pull_policy: always}")
    assert (builds, len(shop.cluster.states())) == (["api:1"], 3)
    assert "cannot pull own:1" in shop.up(1, "api: {image: 'own:1', build: .}")
    shop.up(1, "api: {image: 'own:1', build: ., pull_policy: build}")
    shop.ok("up")
    assert (builds[1:], len(shop.cluster.states())) == (["own:1"] * 3, 4)


def test_nothing_is_removed_or_rolled_back_by_a_slip(shop: Shop) -> None:
    shop.up(1)
    shop.up(2)
    assert shop("rollback", "0")[0] == 2
    shop.write(2, "api: {build: {context: ., dockerfile: Nope}}")
    assert "has no Nope: create it" in shop.refused("up", "--dry-run")
    (shop.folder / "compose.yaml").write_text("name: shop\nservices: {}")
    assert "the files of shop have no service" in shop.refused("up")
    assert len(shop.cluster.states()) == 2


def test_wait_returns_when_the_watch_is_over(shop: Shop) -> None:
    shop.write(1, monitor=1)
    assert shop.ok("up", "--wait").endswith("Watching the new replicas for 1 s\nRelease 1 of shop is up.\n")
    assert shop.cluster.states() == ["deployed"]


def test_a_new_replica_may_fail_a_few_times(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch, "NEW_REPLICA_FAILURES", 2)
    shop.up(1, monitor=600)
    shop.cluster.crash(WEB[0])
    assert shop.cluster.states() == ["monitoring"]
    shop.cluster.crash(WEB[0])
    shop.cluster.until("rolled-back")
    assert shop.cluster.units() == {}


def test_a_release_that_follows_at_once_does_not_end_the_watch(shop: Shop) -> None:
    shop.up(1)
    shop.up(2, monitor=600)
    shop.up(2, "extra: {image: x}", monitor=600)
    assert re.findall("superseded|monitoring", shop.ok("history")) == ["superseded", "monitoring"]
    shop.cluster.crash(WEB[0])
    shop.cluster.until("deployed", "monitoring", "rolled-back")
    shop.cluster.crash(WEB[0])
    shop.cluster.until("deployed", "rolled-back", "rolled-back")
    assert shop.runs(1)


def test_a_global_service_may_take_its_time_on_each_machine(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(actions, "_UNPLACED_SECONDS", 0.0)
    agent = "agent: {image: 'agent:%s', deploy: {mode: global}}"
    shop.up(1, agent % 1)
    with shop.deploying(1, agent % 2) as process:
        wait(
            "the second machine to wait",
            SECONDS,
            lambda: "update waits" in str(shop.cluster.history().latest),
            pause=0.05,
        )
        shop.cluster.hold_updates(False)
        assert process.wait(SECONDS) == 0


def play_states(shop: Shop, unit: str, monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Return a function that gives a running unit another state in its systemd."""
    (systemd,) = (machine.systemd for machine in shop.cluster.machines if unit in machine.systemd.active)
    state_of = systemd._state

    def enter(active: str, sub: str, reason: str = "") -> None:
        state, systemd.reasons[unit] = ActiveState("loaded", active, sub), reason
        monkeypatch.setattr(systemd, "_state", lambda name: state if name == unit else state_of(name))
        shop.cluster.call(lambda: systemd.on_state(unit, state))

    return enter


def test_ps_says_why_a_replica_fails_while_it_waits_for_its_next_try(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.up(1)
    unit = "shop-web@1.service"
    enter = play_states(shop, unit, monkeypatch)

    def await_row(*wanted: str) -> None:
        def read_row() -> tuple[str, str]:
            return next(
                (one["state"], one["reason"])
                for one in json.loads(shop.ok("ps", "--format=json"))
                if one["unit"] == unit
            )

        wait(f"the row {wanted}", SECONDS, lambda: read_row() == wanted, pause=0.05)

    enter("activating", "auto-restart", "the port is taken")
    await_row("failed", "the port is taken")
    enter("inactive", "dead")
    enter("activating", "start")
    await_row("restarting", "the port is taken")
    enter("active", "running")
    await_row("running", "")
    enter("activating", "auto-restart")
    enter("activating", "start")
    wait("its back-off", SECONDS, lambda: shop.cluster.run(shop.cluster.api.states(unit=unit))[0].sub == "start")
    await_row("restarting", "")


def test_a_second_deployment_is_refused_and_the_first_goes_on(shop: Shop) -> None:
    shop.up(1)
    with shop.deploying(2) as first:
        assert json.loads(shop.ok("ps", "--format=json"))[1]["state"] == "outdated"
        shop.write(3)
        for command in ("up", "down"):
            assert "release 2 of shop, by " in shop.refused(command)
        shop.cluster.hold_updates(False)
        assert first.wait(SECONDS) == 0
    assert shop.runs(2)


@pytest.mark.parametrize(("is_broken", "version", "end"), [(False, 2, "deployed"), (True, 1, "rolled-back")])
def test_the_cluster_ends_a_release_without_its_client_and_its_leader(
    shop: Shop, is_broken: bool, version: int, end: str
) -> None:
    shop.up(1)
    if is_broken:
        shop.cluster.fail("web:2")
    with shop.deploying(2) as client:
        client.send_signal(signal.SIGINT)
        assert client.wait(SECONDS) == 130
        assert "the cluster finishes it or rolls it back" in client.stdout.read()
    shop.cluster.kill_leader()
    shop.cluster.hold_updates(False)
    shop.cluster.until("deployed", end)
    wait("both replicas", SECONDS, lambda: shop.runs(version))


def test_the_same_deployment_again_follows_the_one_in_progress(shop: Shop) -> None:
    shop.up(1)
    with shop.deploying(2):
        pass
    shop.cluster.loop.call_soon_threadsafe(
        shop.cluster.loop.call_later, 3, lambda: [one.systemd.let_reload.set() for one in shop.cluster.machines]
    )
    assert "release 2" in shop.ok("up").lower()
    assert shop.cluster.states() == ["deployed", "deployed"]


def test_a_rollback_cancels_the_release_in_progress(shop: Shop) -> None:
    shop.up(1)
    with shop.deploying(2) as first:
        shop.cluster.loop.call_soon_threadsafe(
            shop.cluster.loop.call_later, 2, lambda: [one.systemd.let_reload.set() for one in shop.cluster.machines]
        )
        assert shop.ok("-p", "shop", "rollback").endswith("Release 2 of shop is cancelled and rolled back.\n")
        assert all(one.systemd.let_reload.is_set() for one in shop.cluster.machines), "an update is still under way"
        assert shop.runs(1)
        assert first.wait(SECONDS) == 1


def test_a_rollback_outwaits_an_update_that_takes_longer_than_its_release_may(shop: Shop) -> None:
    def end_updates_late() -> None:
        shop.cluster.until("deployed", "rolling-back")
        time.sleep(2)
        shop.cluster.hold_updates(False)

    shop.up(1)
    shop.write(2)
    shop.cluster.hold_updates()
    with ThreadPoolExecutor(1) as threads:
        threads.submit(end_updates_late)
        said = shop.refused("up", "--wait-timeout=1")
    assert shop.cluster.states() == ["deployed", "rolled-back"], said
    assert shop.runs(1)


def test_a_release_names_digests_and_a_rollback_returns_to_them(shop: Shop) -> None:
    one, two = (Image(f"sha256:{number}", (f"web@sha256:{number * 64}",)) for number in "12")
    shop.cluster.images["web:stable"], shop.cluster.registry["web:stable"] = None, one
    assert "Pulling web:stable" in shop.up("stable")
    assert shop.spec().image == one.digests[0]
    shop.cluster.registry["web:stable"] = two
    assert "up to date" in shop.ok("up")
    assert "update  web  image" in shop.ok("up", "--pull=always")
    assert shop.spec().image == two.digests[0]
    del shop.cluster.registry["web:stable"]
    assert shop.ok("rollback").endswith("Release 3 of shop is up.\n")
    assert shop.spec().image == one.digests[0]
    assert "rollback to 1" in shop.ok("history")


def test_a_loaded_image_goes_to_all_machines_and_one_of_a_registry_to_two(shop: Shop) -> None:
    """containerd's store gives the loaded one a digest, which no registry knows."""
    cluster, digest = shop.cluster, f"sha256:{'1' * 64}"
    loaded = Image.from_inspection({"Id": digest, "RepoDigests": [f"web@{digest}"]})
    cluster.images["web:loaded"], cluster.holders = loaded, "c"
    shop.up("loaded")
    assert shop.spec().pull == "never"
    assert [name == shop.spec().image for names in cluster.built.values() for name in names] == [True] * 3

    cluster.images["web:public"], cluster.registry["web:public"] = None, Image("sha256:2", ("web@sha256:22",))
    shop.up("public")
    assert len(set(cluster.pulls)) == 2
    assert sum("web:flotilla-22" in names for names in cluster.built.values()) == 2


def test_a_rollback_past_a_migration_asks_and_does_not_run_the_old_one(shop: Shop) -> None:
    shop.up(1, MIGRATION % 1)
    shop.up(2, MIGRATION % 2)
    shop.up(3, MIGRATION % 2)
    assert "The migration migrate has run in release 2" in shop.refused("rollback", "1")
    shop.ok("rollback")
    assert shop.runs(2)
    shop.ok("rollback", "1", "--yes")
    assert shop.runs(1)
    assert sum(machine.systemd.starts["shop-migrate.service"] for machine in shop.cluster.machines) == 2
    assert re.search(r"migrate\s+\S+\s+completed", shop.ok("ps"))
    assert re.search(r"shop\s+(\d)/\1\s", shop.ok("status")), "it is not counted as a replica that is down"


def test_ten_releases_are_kept_with_their_files(shop: Shop) -> None:
    for number in range(1, 13):
        shop.up(1, web=f"environment: {{NUMBER: '{number}'}}")
    assert [release.number for release in shop.cluster.history().releases] == list(range(3, 13))
    assert len(shop.cluster.run(shop.cluster.store.releases())) == 10
    wait("the variables and the spec of release 1 to go", SECONDS, lambda: len(shop.files()) <= 2 * 11)
    assert "is not among the kept releases" in shop.refused("rollback", "2")
    shop.ok("rollback", "3")
    texts = [path.read_text() for path in shop.folder.glob("?/files/shop/*")]
    assert "NUMBER=3\n" in texts


def test_bad_input_leaves_the_running_release_untouched(shop: Shop) -> None:
    shop.up(1)
    shop.cluster.images["web:missing"] = None
    shop.write("missing")
    assert "cannot pull web:missing: no such image; correct its name" in shop.refused("up")
    shop.write(2, web="imge: x")
    assert "docker compose rejects the file" in shop.refused("up")
    shop.write(2)
    assert "there is no socket /none" in shop.refused("up", "--endpoint=unix:///none")
    assert "its services are: web" in shop.refused("scale", "wbe=3")
    assert shop("scale", "web=many")[0] == shop("rollback", "-1")[0] == shop("-p", "a/b", "ps")[0] == 2
    assert (shop.runs(1), shop.cluster.states()) == (True, ["deployed"])


def test_up_does_not_end_with_0_while_an_unchanged_replica_is_down(shop: Shop) -> None:
    shop.cluster.fail("web:1")
    shop.write(1)
    assert "failed, and was not rolled back" in shop.refused("up", "--no-rollback")
    for _again in range(2):
        assert "Replica web-1 failed" in shop.refused("up")
    assert [release.number for release in shop.cluster.history().releases] == [1, 3]


def test_scale_stop_and_start(shop: Shop) -> None:
    shop.up(1, "db: {image: db, volumes: ['data:/data']}")
    shop.ok("scale", "web=3")
    assert len(shop.cluster.running()) == 4
    assert "shared by its replicas, which run on one machine" in shop.ok("scale", "db=2")
    first, second = (line.split()[1] for line in shop.ok("ps").splitlines() if line.startswith("db-"))
    assert first == second, "both run on one machine"
    shop.ok("scale", "db=1")
    shop.ok("stop", "web")
    assert [*shop.cluster.running()] == ["shop-db@1.service"]
    assert [line.split()[2] for line in shop.ok("ps").splitlines()[1:]] == ["running", *["stopped"] * 3]
    shop.ok("start")
    assert len(shop.cluster.running()) == 4
    assert "update  web  replicas" in shop.ok("up")
    assert len(shop.cluster.running()) == 3


def test_start_brings_up_dependencies_and_fails_without_replicas(shop: Shop) -> None:
    shop.up(1, "db: {image: db}, other: {image: x}, none: {image: x, scale: 0}", "depends_on: [db]")
    shop.ok("stop")
    shop.ok("start", "web")
    assert sorted(shop.cluster.running()) == ["shop-db@1.service", *WEB]
    assert "flotilla scale" in shop.refused("start", "none")


def test_a_version_that_exits_well_while_it_is_watched_is_rolled_back(shop: Shop) -> None:
    async def exit_web() -> None:
        (machine,) = (one for one in shop.cluster.machines if WEB[1] in one.systemd.active)
        machine.agent.on_state(WEB[1], ActiveState("", "active", "exited"))

    shop.up(1)
    shop.up(2, monitor=600)
    shop.cluster.run(exit_web())
    shop.cluster.until("deployed", "rolled-back")
    assert "was rolled back: Replica web-2 exited" in shop.notices()[0]


def test_ls_counts_stopped_and_exited_replicas_as_down(shop: Shop) -> None:
    def read_count() -> str:
        return shop.ok("ls").splitlines()[1].split()[1]

    async def exit_api() -> None:
        (machine,) = (one for one in shop.cluster.machines if "shop-api@1.service" in one.systemd.active)
        machine.agent.on_state("shop-api@1.service", ActiveState("", "active", "exited"))

    shop.write(1, "api: {image: x}, job: {image: x}")
    with (shop.folder / "compose.yaml").open("a") as file:
        file.write("\nx-flotilla: {job: {schedule: daily}}")
    shop.ok("up")
    assert read_count() == "4/4", "three replicas and the timer; a job that waits for its time is not down"
    shop.ok("stop", "web")
    assert read_count() == "2/4"
    shop.cluster.run(exit_api())
    wait("the exit to count", SECONDS, lambda: read_count() == "1/4")
    assert "shop-api has exited" in shop.ok("up", "--dry-run")


def test_volumes_go_only_when_the_user_has_seen_them_and_agrees(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.cluster.volumes["b"] = {"shop_data", "other"}
    shop.up(1, "db: {image: db, volumes: ['data:/data']}")
    assert "  core-b: shop_data\nNothing was changed: there is no terminal" in shop.refused("down", "-v")
    for answer, status in (("\n", 1), ("y\n", 0)):
        assert (shop.cluster.volumes["b"], len(shop.cluster.running())) == ({"shop_data", "other"}, 3)
        terminal = io.StringIO(answer)
        monkeypatch.setattr(terminal, "isatty", lambda: True, raising=False)
        monkeypatch.setattr(sys, "stdin", terminal)
        assert shop("down", "-v")[0] == status
    assert (shop.cluster.volumes["b"], shop.cluster.running()) == ({"other"}, {})


def test_a_second_replica_restarts_no_first_one(shop: Shop) -> None:
    shop.up(1, "api: {image: x}")
    shop.ok("scale", "api=2")
    assert shop.starts("shop-api@1.service") == 1
    assert sum(machine.systemd.calls["reload_unit"] for machine in shop.cluster.machines) == 0


def test_a_rollback_brings_back_names_and_routes(shop: Shop) -> None:
    shop.up(1, web="ports: ['8080:80']")
    before = shop.cluster.networks()
    assert shop.routes() == [(8080, "shop-web")]
    shop.cluster.fail("web:2")
    shop.write(2, "extra: {image: x}", "ports: ['8081:80']")
    assert "was rolled back" in shop.refused("up")
    assert shop.cluster.networks() == before


def test_a_release_of_routes_alone_is_deployed_and_rolled_back(shop: Shop) -> None:
    shop.up(1, web="ports: ['8080:80']")
    assert "update  ports" in shop.up(1, web="ports: ['8081:80']")
    assert shop.routes() == [(8081, "shop-web")]
    shop.ok("rollback")
    assert shop.routes() == [(8080, "shop-web")]
    network = shop.cluster.network
    network["b"] = replace(network["b"], route_errors={"shop": ("cannot listen at port 8082",)})
    shop.write(1, web="ports: ['8082:80']")
    assert "was rolled back: Machine core-b cannot listen at port 8082" in shop.refused("up")
    assert (shop.routes(), shop.starts(WEB[0])) == ([(8080, "shop-web")], 1)


def test_a_port_leads_to_its_old_service_until_the_new_one_is_up(shop: Shop) -> None:
    shop.up(1, "old: {image: x, ports: ['8080:80']}")
    with shop.deploying(2, "new: {image: x, ports: ['8080:80']}") as process:
        assert shop.routes() == [(8080, "shop-old")]
        assert {one.name for one in shop.cluster.networks()["shop"].services} == {"shop-web", "shop-old", "shop-new"}
        shop.cluster.hold_updates(False)
        assert process.wait(SECONDS) == 0
    assert shop.routes() == [(8080, "shop-new")]
    assert shop.cluster.networks()["shop"].service("shop-old") is None


def test_network_shows_each_pair_of_machines(shop: Shop) -> None:
    network, ids = shop.cluster.network, [machine.id for machine in shop.cluster.machines]
    network["a"] = replace(network["a"], encrypted=True, links=(Link(ids[1], "core-b", 1420, 0.5),))
    rows = [line.split() for line in shop.ok("network").splitlines()]
    assert rows[1] == ["core-a", "198.18.1.0/24", "core-b", "encrypted", "1420", "0.5", "-"]
    network["b"] = replace(network["b"], links=(Link(ids[2], "core-c"),))
    assert "core-b does not reach core-c through the network: open the UDP port" in shop.refused("network")
    assert [link["state"] for link in json.loads(shop.refused("network", "--format=json"))["links"]] == [
        "encrypted",
        "down",
    ]


def test_a_closed_port_is_a_warning_and_rolls_nothing_back(shop: Shop) -> None:
    shop.cluster.outcomes[8080] = TIMED_OUT
    said = shop.up(1, web="ports: ['8080:80']")
    assert "shop-web does not answer at 192.0.2.97:8080" in said
    assert "Release 1 of shop is deployed, but its verdict is unknown" in said
    assert said.endswith("run there: ufw allow 8080/tcp\n")
    assert shop.runs(1)
    assert json.loads(shop.ok("up", "--dry-run", "--format=json"))["addresses"][0]["answers"] is None


def test_containers_that_answer_only_their_own_machine_are_a_problem(shop: Shop, monkeypatch) -> None:
    network, link = shop.cluster.network, Link(shop.cluster.machines[1].id, "core-b", 1420, reaches_containers=False)
    network["a"] = replace(network["a"], links=(link,))
    assert shop.ok("network").splitlines()[1].split()[-1] == "-"  # they may ignore pings
    network["b"] = replace(network["b"], endpoints=(Endpoint("198.18.2.2", "shop-web"),), reaches_containers=True)
    assert "containers of core-b do not answer core-a, although its tunnels do: have ufw" in shop.refused("network")
    shop.write(1, web="ports: ['8080:80']")
    for _again in range(2):
        assert "is deployed, but has failed: the containers of core-b" in shop.refused("up")
    assert (shop.cluster.history().latest.finding, "have ufw" in shop.notices()[0]) == ("failed", True)
    with monkeypatch.context() as patch:
        patch.setattr("flotilla.deploy.follow.ADDRESS_SECONDS", 1)
        assert "The replicas are up, but the containers of core-b" in shop.refused("restart")

    def answer_from_now_on(*_):
        network["a"] = replace(network["a"], links=())
        return {}

    # a busy machine may miss one round of pings
    monkeypatch.setattr("flotilla.deploy.follow.identify_firewalls", answer_from_now_on)
    shop.ok("restart")
    shop.ok("up")
    assert (shop.cluster.history().latest.finding, shop.notices()) == ("proved", [])


def test_machines_that_are_known_to_be_cut_off_fail_a_deployment_only_as_a_majority(shop: Shop) -> None:
    network, machines = shop.cluster.network, shop.cluster.machines

    def cut_off(number: int) -> None:
        shop.cluster.call(lambda: machines[number].presence.tell_faults({NETWORK: "it is alone"}, "supervisor"))
        wait("its fault", SECONDS, lambda: shop.cluster.run(shop.cluster.api.machines())[number].faults, pause=0.02)

    network["a"] = replace(network["a"], endpoints=(Endpoint("198.18.1.2", "shop-web"),))
    network["c"] = replace(network["c"], links=(Link(machines[0].id, "core-a"),))
    shop.write(1, web="ports: ['8080:80']")
    assert "is deployed, but has failed: core-c does not reach core-a" in shop.refused("up")
    cut_off(2)
    shop.up(1, web="ports: ['8081:80']")
    cut_off(1)
    shop.write(1, web="ports: ['8082:80']")
    assert "is deployed, but has failed: core-c does not reach core-a" in shop.refused("up")


def test_network_tells_why_a_name_does_not_answer(shop: Shop) -> None:
    shop.up(1, "db: {image: x}, apart: {image: x, network_mode: bridge}")
    network = shop.cluster.network

    def runs(letter: str, service: str, state: str, *links: Link) -> None:
        endpoint = Endpoint("198.18.9.2", f"shop-{service}", f"shop-{service}@1.service", state=state)
        network[letter] = replace(network[letter], endpoints=(endpoint,), links=links)

    assert "db: shop-db has no healthy replica (none runs)" in shop.refused("network", "web", "db")
    runs("b", "db", UNHEALTHY)
    assert "no healthy replica (unhealthy)" in shop.refused("network", "web", "db")
    runs("b", "db", READY)
    assert "not tried, as no TCP port of shop-db is known" in shop.refused("network", "web", "db")
    shop.cluster.ports["shop-db"] = (5432,)
    assert "not tried, as no machine that answers runs a container of shop-web" in shop.refused("network", "web", "db")
    runs("a", "web", READY)
    shop.cluster.outcomes[1] = TIMED_OUT
    assert "port 1 failed (connection timed out on core-a)" in shop.refused("network", "web", "db:1")
    assert "NAME:PORT with a port from 1 to 65535" in shop("network", "web", "db:x")[1]
    name, service, address, *rest = shop.ok("network", "web", "DB").splitlines()[1].split()
    assert (name, service, address[:7], rest) == ("db", "shop-db", "198.19.", ["core-b:ready", "5432", "yes"])
    runs("a", "web", READY, Link(shop.cluster.machines[1].id, "core-b"))
    assert "db: core-a does not reach core-b" in shop.refused("network", "web", "db")
    assert "put both into one network" in shop.refused("network", "web", "shop-apart")
    assert "no service has this name" in shop.refused("network", "web", "nope")
    listed = json.loads(shop.ok("network", "web", "--format=json"))
    assert [one["name"] for one in listed] == ["db", "shop-db", "shop-web", "web"]


def test_completion_offers_verbs_flags_and_services(shop: Shop) -> None:
    shop.up(1, "worker: {image: x}")

    def offered(*words: str) -> list[str]:
        return shop.ok("completion", "bash", "--", *words).split()

    assert offered("r") == ["rollback", "restore", "run", "restart"]
    assert offered("up", "--dry") == ["--dry-run"]
    assert offered("up", "--pull", "=", "a") == ["always"]
    assert offered("-p", "shop", "logs", "w") == ["web", "worker"]
    assert offered("-p", "s") == ["shop"]
    subprocess.run(["bash", "-n"], input=shop.ok("completion", "bash"), text=True, check=True)


def test_up_without_changes_watches_a_replica_that_keeps_failing(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def crash_once_more() -> None:
        wait("the release", SECONDS, lambda: shop.cluster.run(shop.cluster.store.application("shop")).release(2))
        enter("active", "running")
        wait("its watch", SECONDS, lambda: shop.cluster.watches.get("shop") == 2)
        enter("activating", "auto-restart")

    ours = {"web": {"constraints": {"machine_id": shop.cluster.machines[0].id}}}  # else it is tried elsewhere
    file = {"name": "shop", "services": {"web": {"image": "web:1"}}, "x-flotilla": ours}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    shop.ok("up")
    enter = play_states(shop, WEB[0], monkeypatch)
    for sub in ("auto-restart", "start") * MOST_FAILURES:
        enter("activating", sub)
    wait("its failures", SECONDS, lambda: shop.cluster.run(shop.cluster.api.states(unit=WEB[0]))[0].keeps_failing)
    with ThreadPoolExecutor() as pool:
        crash = pool.submit(crash_once_more)
        assert main(["up", "--wait", "--monitor=60"]) == 1
    crash.result()
    assert "Replica web-1 failed on machine" in shop.capfd.readouterr().err
