# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The verdict on a release: what fleetd stores, and what commands make of it."""

import json
import time

import pytest
from release_cluster import SECONDS
from shop import WEB, Shop
from support.wait import wait

from flotilla.cli.flotilla.main import main
from flotilla.common import codec
from flotilla.fleetd.releases import watch
from flotilla.messages.connections import TIMED_OUT
from flotilla.messages.releases import Application

PORT = "ports: ['8080:80']"
SILENT = ("has a silent supervisor",)


def run(shop: Shop, *words: str) -> tuple[int, str]:
    """Run the command without the flags that the fixture adds."""
    shop.capfd.readouterr()
    return main(words), "".join(shop.capfd.readouterr())


def later(shop: Shop, seconds: float, action) -> None:
    shop.cluster.loop.call_soon_threadsafe(shop.cluster.loop.call_later, seconds, action)


def test_up_and_rollback_end_with_the_verdict_and_detached_they_say_that_it_is_open(shop: Shop) -> None:
    shop.up(1)
    assert "Its verdict is open." in shop.up(2, monitor=20)
    assert run(shop, "up") == (0, "Watching the new replicas for 20 s\nRelease 2 of shop is up.\n")
    assert shop.cluster.states() == ["deployed"] * 2
    verdict = json.loads(shop.ok("history", "--format=json"))[1]["verdict"]
    assert (verdict["finding"], verdict["evidence"]) == ("proved", "The replicas have stayed up for 20 s")
    assert shop.ok("ls").splitlines()[1].split()[3:5] == ["deployed", "proved"]
    shop.cluster.unhealthy = WEB
    status, said = run(shop, "rollback")
    assert (status, "Release 3 of shop was rolled back" in said) == (1, True)
    assert shop.cluster.history().latest.verdict.has_failed


def test_a_release_that_replaces_nothing_does_not_wait_and_is_not_taken_away_afterwards(shop: Shop) -> None:
    shop.write(1, monitor=600)
    status, said = run(shop, "up", "--format=json")
    assert (status, json.loads(said)["verdict"]["evidence"]) == (0, "The replicas have come up")
    assert (shop.cluster.states(), shop.cluster.history().active) == (["deployed"], None)


@pytest.mark.parametrize(("flag", "finding"), [("--wait", "proved"), ("-d", "open")])
def test_with_a_flag_a_release_that_replaces_nothing_gets_its_whole_watch(shop: Shop, flag: str, finding: str) -> None:
    shop.write(1, monitor=20)
    assert (run(shop, "up", flag)[0], shop.cluster.history().latest.finding) == (0, finding)
    shop.cluster.until("deployed")
    assert shop.cluster.history().latest.verdict.evidence == "The replicas have stayed up for 20 s"


def test_a_first_release_on_a_silent_machine_is_not_proved(shop: Shop) -> None:
    shop.cluster.health_errors = SILENT
    shop.write(1, monitor=600)
    for _again in range(2):
        status, said = run(shop, "up", "--wait-timeout=10")
        assert (status, "could not be observed" in said) == (1, True), said


def test_a_new_service_is_awaited_until_it_listens_at_what_it_exposes(shop: Shop) -> None:
    shop.cluster.ports["shop-web"] = ()
    shop.write(1, web="expose: [8000]", monitor=600)
    later(shop, 20, lambda: shop.cluster.ports.update({"shop-web": (8000,)}))
    assert run(shop, "up")[0] == 0
    assert (shop.cluster.ports["shop-web"], shop.cluster.history().latest.finding) == ((8000,), "proved")


def test_a_service_that_never_listens_is_unknown_and_fails_no_command(shop: Shop) -> None:
    shop.cluster.ports["shop-web"] = (9000,)
    shop.write(1, web="expose: [8000]", monitor=5)
    status, said = run(shop, "up")
    assert status == 0
    assert "is deployed, but its verdict is unknown: shop-web does not listen at 0.0.0.0:8000" in said
    assert (shop.cluster.states(), shop.notices()) == (["deployed"], [])
    shop.write(2, web="expose: [8000], healthcheck: {test: [CMD, ok]}", monitor=5)
    assert run(shop, "up")[1].endswith("Release 2 of shop is up.\n")


def test_a_silent_machine_rolls_nothing_back_and_is_no_success_until_it_answers(shop: Shop) -> None:
    shop.up(1)
    shop.cluster.health_errors = SILENT
    shop.write(2, monitor=1)
    for _again in range(2):
        status, said = run(shop, "up", "--wait-timeout=10")
        assert (status, "is deployed, but could not be observed: Machine core-" in said) == (1, True), said
    assert (shop.runs(2), shop.cluster.history().latest.finding) == (True, "unknown")
    assert "could not be observed" in shop.notices()[0]
    assert "\tunknown" in shop("status")[1]
    later(shop, 30, lambda: setattr(shop.cluster, "health_errors", ()))
    assert run(shop, "up")[0] == 0
    assert shop.cluster.history().latest.verdict.is_proved
    assert "up to date" in shop.ok("up")


def test_the_watch_goes_on_until_the_replicas_of_a_lost_machine_are_up_elsewhere(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.up(1)
    shop.up(2, monitor=2)
    lost = next(one for one in shop.cluster.machines if not one.leader.leading and {*WEB} & {*one.systemd.active})
    confirm, seen = watch.Watch._confirm, []

    async def note(self, names):
        seen.append(await confirm(self, names))
        return seen[-1]

    execute = shop.cluster._answer
    monkeypatch.setattr(watch.Watch, "_confirm", note)
    monkeypatch.setattr(
        shop.cluster,
        "_answer",
        lambda letter, call, report: (
            type(report)(unreachable="it did not answer") if letter == lost.id[0] else execute(letter, call, report)
        ),
    )
    shop.cluster.run(lost.die())
    shop.cluster.until("deployed", "deployed")
    assert "it did not answer" in str(seen[0])
    assert shop.cluster.history().latest.verdict.is_proved
    others = (one for one in shop.cluster.machines if one is not lost)
    assert {*WEB} <= {name for one in others for name in one.systemd.active}


def test_an_address_that_the_release_has_lost_fails_it_until_it_answers_again(shop: Shop) -> None:
    shop.up(1, web=PORT)
    shop.up(2, web=PORT, monitor=20)
    shop.cluster.outcomes[8080] = TIMED_OUT
    wait("the notice", SECONDS, shop.notices)
    assert shop.notices()[0].startswith("release 2 of shop is deployed, but has failed: shop-web does not answer at")
    said = shop.refused("up")
    assert ("and did before the release" in said, "ufw allow 8080/tcp" in said) == (True, True)
    assert shop.runs(2)
    later(shop, 5, shop.cluster.outcomes.clear)  # within the tries of one release
    assert shop.ok("up").endswith("is up.\n")


def test_a_failed_verdict_ends_by_itself_when_the_address_answers_again(shop: Shop) -> None:
    shop.up(1, web=PORT)
    shop.up(2, web=PORT, monitor=20)
    shop.cluster.outcomes[8080] = TIMED_OUT
    wait("the notice", SECONDS, shop.notices)
    time.sleep(80)
    assert shop.cluster.history().latest.finding == "failed"
    shop.cluster.outcomes.clear()
    time.sleep(80)
    assert (shop.cluster.history().latest.finding, shop.notices(), shop.runs(2)) == ("proved", [], True)


def test_an_address_that_was_closed_before_fails_no_release(shop: Shop) -> None:
    shop.up(1, web=PORT)
    shop.cluster.outcomes[8080] = TIMED_OUT
    assert "its verdict is unknown" in shop.up(2, web=PORT)


def test_the_address_of_a_service_that_is_stopped_during_the_watch_is_not_missed(shop: Shop) -> None:
    shop.up(1, web=PORT)
    shop.up(2, web=PORT, monitor=20)
    shop.ok("stop", "web")
    shop.cluster.outcomes[8080] = TIMED_OUT
    shop.cluster.until("deployed", "deployed")
    assert not shop.cluster.history().latest.needs_attention


def test_a_history_of_protocol_2_has_verdicts() -> None:
    stored = """{"name": "shop", "releases": [
        {"number": 1, "state": "deployed", "token": "a", "created": 10, "ended": 40},
        {"number": 2, "state": "rolled-back", "token": "b", "created": 50, "message": "it crashed", "ended": 60},
        {"number": 3, "state": "monitoring", "token": "c", "created": 70, "monitor": 30, "ended": 75}]}"""
    first, second, third = codec.decode(Application, json.loads(stored)).releases
    assert [one.finding for one in (first, second, third)] == ["unknown", "failed", "open"]
    assert (first.needs_attention, second.verdict.evidence, second.verdict.time) == (False, "it crashed", 60)


def test_the_evidence_says_that_a_port_was_only_connected_to(shop: Shop) -> None:
    shop.up(1, web=PORT)
    evidence = shop.cluster.history().latest.verdict.evidence
    assert evidence.endswith("addresses reached: 1 of 1 (ports without a route got no request)")
