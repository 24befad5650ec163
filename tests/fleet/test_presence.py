# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Leases, and a machine that is in trouble, cloned, or has changed its id or address."""

import asyncio
from pathlib import Path

import pytest
from fakes import SLEEP, TTL, FakeMachine, active, put
from support.wait import wait_async

from flotilla import etcd as e
from flotilla.store import presence

pytestmark = pytest.mark.usefixtures("virtual_time")


async def test_a_late_answer_does_not_make_the_next_renewal_late(monkeypatch: pytest.MonkeyPatch) -> None:
    """While etcd elects a leader an answer takes long; the lease counts from when it was asked for."""
    clock = 100.0
    sent: list[float] = []

    async def sleep(seconds: float) -> None:
        nonlocal clock
        clock += seconds

    class Slow:
        async def lease_keepalive(self, _lease: int) -> int:
            nonlocal clock
            sent.append(clock)
            clock += [0.0, 1.5, 3.0, 0.0, 0.0][len(sent) - 1]
            return 0 if len(sent) == 5 else 6

    monkeypatch.setattr(presence, "now", lambda: clock)
    monkeypatch.setattr(presence.asyncio, "sleep", sleep)
    with pytest.raises(presence.LeaseLost):
        await presence.Lease(Slow(), 1, 6, clock).keep()  # type: ignore[arg-type]
    assert sent == pytest.approx([101.2, 102.4, 103.9, 106.9, 108.1])


@pytest.mark.parametrize("unanswered", [1, 2])
async def test_a_renewal_without_an_answer_does_not_hold_up_the_next(unanswered: int) -> None:
    """A member that has passed a renewal on to a dead leader keeps it, while the next leader answers new ones."""
    pending: list[asyncio.Future[int]] = []
    renewed = asyncio.Event()

    class Electing:
        async def lease_keepalive(self, _lease: int) -> int:
            if len(pending) == unanswered:
                return 5
            pending.append(asyncio.get_running_loop().create_future())
            return await pending[-1]

    def note(lease: presence.Lease) -> None:
        if lease.deadline > first_deadline:
            renewed.set()

    async def expect_renewal() -> None:
        await asyncio.wait_for(renewed.wait(), lease.left)
        assert [answer.cancelled() for answer in pending] == [True] * unanswered

    lease = presence.Lease(Electing(), 1, 5, presence.now())  # type: ignore[arg-type]
    first_deadline = lease.deadline
    await lease.hold(expect_renewal(), on_renewed=note)


@pytest.mark.parametrize(
    ("left", "overdue", "is_ended"),
    [(-1, [True, True], True), (-1, [True, False], False), (-1, [False], False), (9, [], False)],
)
async def test_a_lease_that_etcd_neither_renews_nor_ends(left: int, overdue: list[bool], is_ended: bool) -> None:
    """Its machine ends it, and registers again; not for a leader that was paused, and not while it may be alive."""
    answers, revoked = list(overdue), []

    class Stuck:
        async def lease_keepalive(self, _lease: int) -> int:
            raise e.Unreachable("no answer")

        async def lease_is_overdue(self, _lease: int) -> bool:
            return answers.pop(0)

        async def lease_revoke(self, lease: int) -> None:
            revoked.append(lease)

    with pytest.raises(presence.LeaseLost if is_ended else e.Unreachable):
        await presence.Lease(Stuck(), 7, 0, presence.now() + left).renew()  # type: ignore[arg-type]
    assert (answers, revoked) == ([], [7] if is_ended else [])


@pytest.mark.parametrize("seconds", [0.1, 2 * TTL])
async def test_a_restart_moves_nothing_however_long_it_takes(pair: list[FakeMachine], seconds: float) -> None:
    await put(pair[0], "u.service", "[Service]\nExecStart=/bin/sleep 1d\n[X-Fleet]\nOnPartition=stop\n")
    await wait_async("running", 15, lambda: len(active(*pair)) == 1)
    one, other = pair if pair[0].systemd.active else reversed(pair)
    state = await other.etcd.get(one.keys.state(one.id, "u.service"))
    lease, key = one.presence.lease, one.keys.presence(one.id)
    assert lease is not None
    lease.deadline -= 1
    await one.presence.outlast_restart()
    assert lease.left > TTL - 0.5
    assert presence.trusted_until(one.state_files) == pytest.approx(presence.now() + presence.RESTART_SECONDS, abs=2)
    await one.crash()
    await asyncio.sleep(seconds)
    one.build()
    await one.start()
    await wait_async("present", 15, lambda: one.presence.lease is not None)
    assert (one.presence.lease is not None and one.presence.lease.id == lease.id) is (seconds < TTL)
    await asyncio.sleep(TTL)
    assert one.systemd.starts["u.service"] == 1
    assert not one.systemd.stops
    assert not other.systemd.calls["start"]
    assert (await other.etcd.get(state.key)).create == state.create, "the unit has counted as stopped meanwhile"
    assert presence.trusted_until(one.state_files) <= presence.now() + TTL
    # a machine that dies now is missed as soon as any other
    kv = await other.etcd.get(key)
    assert kv is not None
    assert one.presence.lease is not None
    assert kv.lease == one.presence.lease.id


async def test_trouble_is_told_at_once_and_taken_back(pair: list[FakeMachine]) -> None:
    async def tell(trouble: str) -> None:
        def seen() -> list[str]:
            machines = (one.leader.records.presence.get(pair[0].id) for one in pair if one.leader.leading)
            return [machine.faults.get("systemd", "") for machine in machines if machine]

        pair[0].presence.tell_faults({"systemd": trouble} if trouble else {}, "systemd")
        await wait_async("the engine has heard of it", 15, lambda: seen() == [trouble])

    before = await pair[1].etcd.get(pair[0].keys.presence(pair[0].id))
    await tell("is not well")
    for number in range(3):
        await put(pair[1], f"u{number}.service")
    await wait_async("all on the other machine", 15, lambda: len(pair[1].systemd.active) == 3)
    await tell("")
    await put(pair[1], "v.service")
    await wait_async("used again", 15, lambda: "v.service" in pair[0].systemd.active)
    after = await pair[1].etcd.get(pair[0].keys.presence(pair[0].id))
    assert before is not None
    assert after is not None
    assert before.create == after.create, "the machine was seen to leave"


async def test_a_clone_is_refused_though_it_sees_the_same_boot_id(pair: list[FakeMachine], tmp_path: Path) -> None:
    await put(pair[0], "u.service", SLEEP + f"[X-Fleet]\nMachineID={pair[0].id}\n")
    await wait_async("running", 15, lambda: "u.service" in pair[0].systemd.active)
    clone = FakeMachine("a", pair[0].endpoints, tmp_path / "clone", ttl=TTL, prefix=pair[0].keys.prefix)
    clone.ip, clone.boot = "192.0.2.200", pair[0].boot
    await clone.boot_again()
    try:
        await wait_async("it says why", 15, lambda: "cloned" in clone.presence.problem)
        assert pair[0].ip in clone.presence.problem
        await asyncio.sleep(2 * TTL)
        assert clone.presence.lease is None
        assert not clone.systemd.calls["start"]
        assert not list((clone.directory / "units").iterdir())
        assert pair[0].systemd.starts["u.service"] == 1
        assert not pair[0].systemd.stops
    finally:
        await clone.stop()


async def test_a_machine_that_got_another_id_lets_its_old_one_go(pair: list[FakeMachine]) -> None:
    old = pair[0].keys.presence(pair[0].id)
    await pair[0].crash()
    pair[0].id = pair[1].id
    await pair[0].boot_again()
    await wait_async("refused", 15, lambda: "cloned" in pair[0].presence.problem)

    async def is_gone() -> bool:
        return await pair[1].etcd.get(old) is None

    await wait_async("the old id has expired", 15, is_gone, 0.05)


async def test_a_machine_with_another_address_is_itself_still(pair: list[FakeMachine]) -> None:
    lease = pair[0].presence.lease
    assert lease is not None
    pair[0].ip = "192.0.2.99"
    pair[0].ttl = TTL + 1  # so that the lease cannot be taken up
    await pair[0].restart()
    await wait_async("present", 1.5, lambda: pair[0].presence.lease is not None)
