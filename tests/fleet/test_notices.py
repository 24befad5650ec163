# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What needs attention: which problems become notices, and how they reach people."""

import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from api_server import Server
from memory_etcd import MemoryEtcd
from memory_etcd import Server as EtcdServer
from memory_store import MemoryStore
from world import A, B, C, unit

from flotilla.cli.fleetctl.main import main
from flotilla.etcd import KV, op_delete, op_put
from flotilla.fleetd.leader import alarms, notice_list, notifier
from flotilla.fleetd.leader import notices as n
from flotilla.fleetd.leader.loop import LeaderLoop
from flotilla.fleetd.leader.outbox import Message, Outbox
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.fleetd.maintenance import member
from flotilla.runtime.state_files import StateFiles
from flotilla.store.keys import Keys
from flotilla.store.model import (
    Assignment,
    Machine,
    Target,
    UnitState,
    encode_assignment,
    encode_machine,
    encode_state,
    encode_target,
    encode_unit,
)
from flotilla.store.presence import Lease, Presence

KEYS = Keys("/t/")
ASSIGNED = Assignment("u.service", unit("u.service").options, "launched")
DISK = "the disk of /var is {}% full with 2.0 GiB left, and the limit is 85%: make room"


def image(**records: str) -> ClusterRecords:
    """Of records by their keys, in which ``__`` is a slash."""
    entries = {KEYS.prefix + key.replace("__", "/"): text for key, text in records.items()}
    return ClusterRecords(KEYS, [KV(key, text.encode(), 1, 1) for key, text in entries.items()])


def of_unit(target: Target, state: UnitState | None = None, desired: str = "launched") -> list[n.Notice]:
    """What is told of unit u.service, which is wanted in this state."""
    records = {
        f"presence__{A}": encode_machine(Machine(A, "10.0.0.1")),
        "unit__u.service": encode_unit(unit("u.service", desired)),  # type: ignore[arg-type]
        "target__u.service": encode_target(target),
    }
    if state is not None:
        records[f"state__{state.machine}__u.service"] = encode_state(state)
        records[f"assign__{state.machine}__u.service"] = encode_assignment(replace(ASSIGNED, desired=state.job))
    return list(n.of_units(image(**records)))


def state(active: str, sub: str = "", error: str = "", machine: str = A) -> UnitState:
    return UnitState("u.service", machine, ASSIGNED.hash, "loaded", active, sub, error=error)


@pytest.mark.parametrize(
    ("target", "told", "words"),
    [
        (Target("", "none of 3 machines fits: 3 lack disk=ssd"), None, "has no machine: none of 3 machines fits"),
        (Target("", f"waits until machine {A} has stopped it"), None, ""),
        (Target("", "has run to completion"), None, ""),
        (Target(A), state("active", "running"), ""),
        (Target(A), state("failed", "failed"), "has failed on aaaaaaaa.../10.0.0.1: 'fleetctl journal u.service'"),
        (Target(A), state("activating", "auto-restart"), "does not come up"),
        (Target(A), state("activating", "start"), "does not come up"),
        (Target(A), state("inactive", error="no space left"), "cannot run on aaaaaaaa.../10.0.0.1: no space left"),
        (Target(A), state("active", "running", "commit 4f1a2b3 failed"), "u.service runs, but commit 4f1a2b3 failed"),
        (Target(B), state("failed", "failed"), ""),  # which is about to be taken away
    ],
)
def test_units_that_only_a_person_brings_up(target: Target, told: UnitState | None, words: str) -> None:
    assert [words in notice.text for notice in of_unit(target, told)] == [True] * bool(words)
    assert of_unit(target, told, desired="inactive") == []


RUNS = replace(state("active", "running"), job="launched")


@pytest.mark.parametrize(
    ("assigned", "told", "step"),
    [
        (ASSIGNED, RUNS, ""),
        (ASSIGNED, None, "installing"),
        (ASSIGNED, state("inactive", "dead"), "starting"),
        (ASSIGNED, replace(RUNS, hash="old"), "updating"),
        (ASSIGNED, replace(RUNS, active="reloading"), "updating"),
        (ASSIGNED, replace(RUNS, active="deactivating"), "stopping"),
        (replace(ASSIGNED, desired="loaded"), replace(RUNS, active="inactive"), "stopping"),
        (None, replace(RUNS, active="inactive"), "removing"),
    ],
)
def test_a_machine_that_does_not_finish_a_step(assigned: Assignment | None, told: UnitState | None, step: str) -> None:
    records = {f"presence__{A}": encode_machine(Machine(A, "10.0.0.1"))}
    if assigned:
        records[f"assign__{A}__u.service"] = encode_assignment(assigned)
        records["unit__u.service"] = encode_unit(unit("u.service", assigned.desired))
        records["target__u.service"] = encode_target(Target(A))
    if told:
        records[f"state__{A}__u.service"] = encode_state(told)
    notices = [
        (f"does not finish {step} unit u.service" in one.text, one.lasts) for one in n.of_units(image(**records))
    ]
    assert notices == [(True, n.LATER)] * bool(step)


def test_machines_that_are_gone_are_missed_unless_an_operator_has_drained_them() -> None:
    presence, reboots = encode_machine(Machine(A, "10.0.0.1")), '{"by":"reboot"}'
    here = image(**{f"presence__{A}": presence, f"drain__{B}": "{}", f"drain__{C}": reboots})
    known = n.missed({A: "10.0.0.9", B: "10.0.0.2", C: "10.0.0.3"}, here)
    assert known == {A: "10.0.0.1", C: "10.0.0.3"}
    (gone,) = n.of_machines(known, here)
    assert gone.text.startswith("machine cccccccc.../10.0.0.3 is gone: switch it on")
    assert f"'flotilla drain {C}'" in gone.text


def test_a_warning_stays_the_same_notice_while_its_figures_change() -> None:
    def told(*warnings: str) -> list[n.Notice]:
        machine = Machine(A, "10.0.0.1", warnings=warnings)
        return list(n.of_machines({}, image(**{f"presence__{A}": encode_machine(machine)})))

    (full,), (fuller,) = told(DISK.format(86)), told(DISK.format(97))
    assert (full.key, full.machine) == (fuller.key, A)
    assert fuller.text == f"machine aaaaaaaa.../10.0.0.1: {DISK.format(97)}"
    # another leader asks another member, and the warning is of the whole etcd
    one, other = told("etcd: its database has 9 GiB", "etcd: its database has 8 GiB")
    assert (one.kind, one.machine, one.key) == ("etcd", "", other.key)
    (old,) = told("etcd 3.4.23 is older than 3.5.33: it may")
    assert (old.kind, old.text) == ("etcd", "etcd 3.4.23 is older than 3.5.33: it may")


@pytest.mark.parametrize(
    ("silent", "words"), [((), ""), ("a", "no other one may fail"), ("ab", "no other one may fail")]
)
def test_members_of_etcd_that_do_not_answer(silent: str, words: str) -> None:
    told = list(n.of_etcd({name: name not in silent for name in "abc"}, ()))
    assert [words in notice.text for notice in told] == [True] * len(silent)
    (one,) = n.of_etcd({name: name != "a" for name in "abcde"}, ())
    assert "1 more may fail" in one.text


def test_what_a_machine_tells_that_is_cut_off_or_frozen() -> None:
    machine = Machine(A, "10.0.0.1")
    assert list(n.of_this_machine(machine, "", "")) == []
    (cut_off,) = n.of_this_machine(machine, "", "etcd does not answer")
    assert "cut off from the cluster" in cut_off.text
    (frozen,) = n.of_this_machine(machine, "etcd went back in time", "cannot register")
    assert "is frozen: etcd went back in time" in frozen.text


def test_a_problem_is_told_when_it_lasts_and_over_when_it_stays_away() -> None:
    problem = n.Notice("unit", "u", "it\nends\x1b[2J", lasts=100)
    seen: dict[str, notice_list.Seen] = {}
    told = []
    # seen now and then for 200 s, as a unit that is up in between, and then no more
    for moment in range(0, 400, 10):
        seen = notice_list.observe(seen, [problem] if moment <= 200 and moment % 50 == 0 else [], moment, 1000 + moment)
        told += [moment] if notice_list.due(seen) else []
    assert (told[0], told[-1]) == (100, 280)
    seen = notice_list.observe({}, [problem], 0, 1000)
    assert (
        notice_list.due(notice_list.observe(seen, [], 80, 1080))
        == notice_list.due(notice_list.observe(seen, [problem], 80, 1080))
        == ()
    )
    seen = notice_list.observe(notice_list.observe(seen, [problem], 50, 1050), [problem], 100, 1100)
    assert notice_list.due(seen) == (replace(problem, text="it ends?[2J", since=1000),)


def test_two_holders_of_a_floating_address_are_a_notice() -> None:
    def list_texts(*held: str) -> list[str]:
        machines = (Machine(one, name=one[0], floating=(address,)) for one, address in zip((A, B), held, strict=True))
        records = {f"presence__{one.id}": encode_machine(one) for one in machines}
        return [notice.text for notice in n.list_double_holders(image(**records))]

    assert list_texts("192.0.2.100", "192.0.2.101") == []
    (text,) = list_texts("192.0.2.100", "192.0.2.100")
    assert text.startswith("2 machines have the floating address 192.0.2.100 at once (a, b): let VRRP pass")


def test_another_engine_goes_on_with_what_was_told() -> None:
    old = n.Notice("unit", "u", "old", since=7)
    seen = notice_list.recall([old], {}, 0, 0)
    seen = notice_list.observe(seen, [n.Notice("unit", "u", "new", lasts=600)], 10, 1000)
    assert [(notice.text, notice.since) for notice in notice_list.due(seen)] == [("new", 7)]


def test_nobody_knows_whether_warnings_of_an_absent_machine_are_over() -> None:
    seen = notice_list.recall([n.Notice("machine", "a disk", "full", machine=A)], {}, 0, 0)
    for moment in range(10, 500, 10):
        seen = notice_list.observe(seen, [], moment, 0, away=[A])
    assert notice_list.due(seen)
    assert not notice_list.observe(seen, [], 500 + notice_list.OVER, 0)


def test_a_machine_that_is_back_is_not_to_be_drained() -> None:
    (gone,) = n.of_machines({A: "one/10.0.0.1"}, ClusterRecords(KEYS, ()))
    seen = {gone.key: notice_list.Seen(gone, 0, n.LATER)}
    assert [notice.key for notice in notice_list.due(seen, [B])] == [gone.key]
    assert notice_list.due(seen, [A, B]) == ()


async def test_a_member_of_etcd_that_is_no_machine_is_heard_and_gets_no_units() -> None:
    server = EtcdServer()
    client: Any = MemoryEtcd(server)
    await member.tell(client, KEYS, Machine(B, "10.0.0.2", name="two"))
    assert not server.keys
    await member.tell(client, KEYS, Machine(B, "10.0.0.2", name="two", warnings=(DISK.format(90),)))
    seen = ClusterRecords(KEYS, server.keys.values())
    assert [one.text for one in n.of_machines({}, seen)] == [f"machine two/10.0.0.2: {DISK.format(90)}"]
    assert not seen.machines()
    server.tick(member.TOLD_SECONDS)
    assert not server.keys


def test_the_record_in_etcd() -> None:
    notices = (n.Notice("unit", "u", "text", A, 5),)
    outbox = Outbox((Message("unit u", "text", 5),), {"unit u": "text"}, failures={"shop": "token"}, serial=3)
    record = n.Record(notices, {A: "10.0.0.1"}, outbox, {"https://10.0.0.1:2379": False}, sender=A)
    assert n.decode(n.encode(record)) == record
    for text in ("", "[]", "{}", '{"notices":[{}],"machines":{},"told":{}}', n.encode(record).replace(":5", ':"5"')):
        assert n.decode(text) == n.Record()


def test_the_record_of_protocols_2_and_3_opens() -> None:
    record = n.decode(
        '{"etcd":{"https://10.0.0.1:2379":true},"failures":{"shop":"token"},"let_go":["b"],"machines":{"a":"one"},'
        '"notices":[{"kind":"unit","machine":"","public":true,"since":5,"subject":"u","text":"text"}],'
        '"told":{"unit u":"text"}}'
    )
    notices = (n.Notice("unit", "u", "text", since=5, public=True),)
    outbox = Outbox(told={"unit u": "text"}, failures={"shop": "token"})
    assert record == n.Record(notices, {"a": "one"}, outbox, {"https://10.0.0.1:2379": True}, ("b",))


def test_a_long_list_keeps_each_cause_and_says_how_many_are_missing() -> None:
    many = [n.Notice("unit", f"web@{number}.service", "has failed") for number in range(150)]
    backup = n.Notice("release", "shop backup", "the backup has failed")
    listed = notice_list.shorten([*many, backup])
    assert (len(listed), listed[-2], listed[-1].text) == (notice_list.MOST, backup, "and 52 more")
    assert notice_list.shorten(many[: notice_list.MOST]) == tuple(many[: notice_list.MOST])


def test_a_text_of_any_length_fits_a_call_of_the_command() -> None:
    line = n.make_line("word " * 100_000)
    assert (len(line) <= n.MOST_CHARACTERS, n.make_line(line)) == (True, line)


# -- how they reach people ------------------------------------------------------


class NoticeRig:
    """One machine with engine and notifier on an etcd in memory, and a clock that tests turn."""

    def __init__(self, server: EtcdServer, folder: Path, machine: str) -> None:
        self.etcd = MemoryEtcd(server)
        self.login = folder / "motd"
        state_files = StateFiles(folder / "state")
        self.leader = LeaderLoop(self.etcd, KEYS, machine, 1000, state_files, 5)  # type: ignore[arg-type]
        self.presence = Presence(self.etcd, KEYS, Machine(machine, "10.0.0.1"), 30, state_files, later, later)  # type: ignore[arg-type]
        self.presence.problem = ""
        self.presence.lease = Lease(self.etcd, 1, 10**9, notifier.now())  # type: ignore[arg-type]
        self.sender = alarms.Sender("", machine, state_files, is_member=False)
        self.notifier = notifier.Notifier(self.leader, self.presence, later, self.login, self.sender)

    async def lead(self) -> None:
        assert await self.leader._campaign()
        await self.leader._begin()

    async def look(self) -> None:
        """As after ten seconds, with all that etcd has told meanwhile."""
        self.notifier._enter(await self.etcd.get(KEYS.notices))
        if self.leader.leading:
            await self.leader._begin()
        await self.notifier.look()


async def later(*_arguments: object) -> None:
    """What the parts of a machine call that are not there."""


async def test_the_leader_lists_keys_that_expire(tmp_path: Path) -> None:
    async def list_expiring() -> list[n.Notice]:
        return [n.Notice("access", "ci", "the access key ci expires")]

    rig = NoticeRig(EtcdServer(), tmp_path, A)
    rig.notifier = notifier.Notifier(
        rig.leader, rig.presence, later, rig.login, rig.sender, list_expiring=list_expiring
    )
    await rig.lead()
    await rig.look()
    assert "the access key ci expires" in rig.login.read_text()


async def test_every_machine_shows_the_list_at_a_login(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    clock, server = [1000.0], EtcdServer()
    monkeypatch.setattr(notifier, "now", lambda: clock[0])
    full = encode_machine(Machine(B, "10.0.0.2", warnings=(DISK.format(90),)))
    server.txn([], [op_put(KEYS.presence(B), full)], [])
    first, second = NoticeRig(server, tmp_path / "a", A), NoticeRig(server, tmp_path / "b", B)
    await first.lead()
    await first.look()
    await second.look()
    line = f"machine bbbbbbbb.../10.0.0.2: {DISK.format(90)}"
    assert second.login.read_text() == f"This cluster needs attention (fleetctl notices):\n* {line}\n"
    server.txn([], [op_put(KEYS.presence(B), encode_machine(Machine(B, "10.0.0.2")))], [])
    clock[0] += notice_list.OVER
    await first.look()
    await second.look()
    assert (first.login.exists(), second.login.exists()) == (False, False)


async def test_a_machine_that_has_never_reached_etcd_says_so_at_a_login(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    rig, clock = NoticeRig(EtcdServer(), tmp_path, A), [round(notifier.now())]  # a fraction is added inexactly
    monkeypatch.setattr(notifier, "now", lambda: clock[0])
    lease, rig.presence.lease = rig.presence.lease, None
    await rig.notifier.look()
    assert not rig.login.exists()
    clock[0] += n.SOON
    await rig.notifier.look()
    assert "is cut off from the cluster" in rig.login.read_text()
    rig.presence.lease = lease
    await rig.look()
    assert not rig.login.exists()


async def test_who_leads_no_more_writes_no_notices(tmp_path: Path) -> None:
    server = EtcdServer()
    rig = NoticeRig(server, tmp_path, A)
    await rig.lead()
    rig.notifier._enter(None)
    server.txn([], [op_delete(KEYS.leader)], [])
    await rig.notifier.look()
    assert KEYS.notices not in server.keys


def test_the_command_gets_the_text_as_data() -> None:
    words = alarms.command_line("/etc/fleet/notify", "new: $(reboot) '\"")
    assert words[-3:] == ["/bin/sh", "-c", '. "$CREDENTIALS_DIRECTORY/command"']
    assert "--property=StandardInputData=bmV3OiAkKHJlYm9vdCkgJyIK" in words
    assert "--property=DynamicUser=yes" in words


@pytest.fixture
def fleetctl(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> Callable[..., tuple[int, str, str]]:
    """Runs fleetctl at a fleetd with these notices."""

    def run(notices: tuple[n.Notice, ...], *words: str) -> tuple[int, str, str]:
        with Server(MemoryStore(), tmp_path / "s", notices=lambda: notices) as server:
            capfd.readouterr()
            status = main(["--endpoint", f"unix://{server.path}", *words])
        return status, *capfd.readouterr()

    return run


def test_fleetctl_lists_notices(fleetctl: Callable[..., tuple[int, str, str]]) -> None:
    one = n.Notice("unit", "u", "unit u has failed", since=86400)
    assert fleetctl((one,), "notices") == (1, "SINCE\t\t\tNOTICE\n1970-01-02 00:00:00 UTC\tunit u has failed\n", "")
    assert fleetctl((one,), "notices", "--no-legend", "--fields=kind,notice") == (1, "unit\tunit u has failed\n", "")
    assert fleetctl((), "notices") == (0, "", "")
    assert fleetctl((), "notices", "--format=json") == (0, "[]\n", "")


def test_lists_point_people_to_notices_and_programs_to_nothing(
    fleetctl: Callable[..., tuple[int, str, str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    notice = n.Notice("unit", "u", "unit u has failed")
    for command in ("list-machines", "list-units", "list-unit-files"):
        plain = fleetctl((notice,), command)
        assert plain == fleetctl((), command)
        with monkeypatch.context() as patch:
            patch.setattr(sys.stdout, "isatty", lambda: True)
            patch.setattr(sys.stderr, "isatty", lambda: True)
            hint = "1 thing needs your attention: see fleetctl notices\n"
            assert fleetctl((notice,), command) == (0, plain[1], hint)
            assert fleetctl((), command) == (0, plain[1], "")
            assert fleetctl((notice, notice), command)[2].startswith("2 things need your attention")


def test_without_etcd_there_is_no_all_clear(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    store = MemoryStore()
    store.outage = "etcd has no quorum"
    with Server(store, tmp_path / "s", notices=lambda: ()) as server:
        assert main(["--endpoint", f"unix://{server.path}", "notices"]) == 1
    assert "etcd has no quorum" in capfd.readouterr().err


def test_a_machine_that_an_upgrade_has_missed_is_told_of() -> None:
    def tell(*versions: str) -> list[n.Notice]:
        machines = (Machine(key, "10.0.0.1", version=version) for key, version in zip((A, B), versions, strict=True))
        return list(n.of_machines({}, image(**{f"presence__{one.id}": encode_machine(one) for one in machines})))

    assert tell("5.1.0", "5.1.2") == []
    (notice,) = tell("5.1.0", "5.0.0")
    assert (notice.subject, notice.lasts) == (f"{B} outdated", n.UPGRADE)
    assert notice.text.endswith("run site.yml")
