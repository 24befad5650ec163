# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Faults of one machine's fleetd and of what it stands on: F2, F6, F10, F18-F21."""

import contextlib
import json
import os
import signal
import time
from collections import Counter
from collections.abc import Callable

import pytest
from faults import oracle
from faults.breaks import full_units_folder
from faults.cluster import GRACE, INTERVAL, LIGHT, MOVED, SLACK, TTL, FaultCluster, clock, names, on, witness
from faults.oracle import Wanted, require
from support.wait import wait


@pytest.mark.quick
def test_f2_a_restarted_agent_touches_nothing(cluster: FaultCluster) -> None:
    """kill -9 and ``systemctl restart`` of fleetd touch no unit, and nobody sees the machine leave."""
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    before, leader = cluster.invocations(), cluster.engine_leader()
    # by default systemd would give up after five starts
    for host, kills in ((cluster.others(leader)[0], 5), (leader, 1)):
        for number in range(kills + 1):
            if number < kills:
                host.signal("fleet", signal.SIGKILL)
                host.run("systemctl start fleet")  # waits for the start that systemd has queued
            else:
                host.run("systemctl restart fleet")
            # The lease is what it takes up first; it has renewed it when it answers this.
            wait(f"the API of {host}", 20, lambda h=host: h.api("GET", "/fleet/v1/machines").status == 200)
        cluster.note(f"{host}: {kills} kills, and a restart")
    time.sleep(TTL)
    converged = cluster.check_converged({name: Wanted("launched") for name in units})
    runs = cluster.runs()
    gone = [change for change in cluster.history() if "/presence/" in change.key and change.value is None]
    left = [oracle.Violation("S3", f"revision {c.revision}: {c.key} left etcd") for c in gone]
    require(
        oracle.check_same(before, cluster.invocations()),
        oracle.check_lives(runs, dict.fromkeys(units, 1)),
        left,
        converged,
        cluster.check_history(),
    )


def test_f2_a_removal_that_was_cut_off_is_finished(cluster: FaultCluster) -> None:
    """Seed 11 of make chaos killed fleetd when systemd had forgotten the file already."""
    (name,) = names(1)
    cluster.submit({name: witness()})
    (host,) = cluster.until_active([name])[name]
    host.run(f"systemctl disable --runtime {name}")
    cluster.destroy(name)
    require(cluster.check_converged({}))


# -- hanging ---------------------------------------------------------------------


def test_f6_a_hanging_agent_is_fenced_by_systemd(cluster: FaultCluster) -> None:
    """Its stop units are stopped before they run elsewhere, and its run units go on. Each new fleetd hangs too."""
    stop = {name: witness("OnPartition=stop\n") for name in names(6)}
    run = {name: witness() for name in names(3, "t-run-")}
    units = {**stop, **run}
    cluster.submit(units)
    placed = {name: hosts[0] for name, hosts in cluster.until_active(units).items()}
    victim = cluster.others(cluster.engine_leader())[-1]
    mine = sorted(name for name, host in placed.items() if host is victim)
    assert set(mine) & set(stop)
    before = {key: value for key, value in cluster.invocations().items() if not key.startswith(f"{victim}/")}
    moment = clock()
    paused = {victim.signal("fleet", signal.SIGSTOP)}
    cluster.note(f"paused fleetd on {victim}")
    while clock() < moment + 3 * TTL:
        pid = victim.main_pid("fleet")
        if pid and pid not in paused:
            paused.add(pid)
            os.kill(pid, signal.SIGSTOP)
            cluster.note(f"paused its successor {len(paused) - 1}")
        time.sleep(0.2)
    for pid in paused:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
    resumed = clock()
    cluster.note("nothing is paused any more")
    converged = cluster.check_converged({name: Wanted("launched") for name in units}, 120)
    runs = cluster.runs()
    fenced = sorted(set(mine) & set(stop))
    for name in fenced:
        cluster.note(f"{name} was away for {oracle.longest_gap(runs, name, moment, clock()):.2f} s")
    windows = [(moment + TTL - TTL / 3 - 1, clock())]
    bound = MOVED + GRACE
    require(
        oracle.check_overlap(runs, stop),
        oracle.check_overlap(runs, run, windows),
        oracle.check_gap(runs, fenced, moment - 1, resumed, bound),
        oracle.check_same(before, cluster.invocations()),
        oracle.check_lives(runs, {name: 1 for name in units if name not in mine}),
        converged,
        cluster.check_history(),
    )
    assert len(paused) > 1, "systemd has not replaced the fleetd that hung"
    assert all(oracle.starts(runs, name) == 2 for name in fenced)
    assert all(cluster.where(name) != [victim] for name in fenced)


# -- bad units -------------------------------------------------------------------

HANGING_STOP = "[Service]\nExecStart=/bin/sleep infinity\nExecStop=/bin/sleep 600\nTimeoutStopSec=600\n"
BAD = {
    "t-00-link.service": "[Service]\nExecStart=/bin/sleep infinity\n",
    "t-01-folder.service": "[Service]\nExecStart=/bin/sleep infinity\n",
    "t-02-setting.service": "[Service]\nType=simple\nRestart=no\n",
    "t-03-start.service": "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sleep 600\n",
    "t-04-false.service": "[Service]\nExecStart=/bin/false\n",
    "t-05-stop.service": HANGING_STOP,
    "t-06-needs.service": "[Unit]\nRequires=no-such.service\n[Service]\nExecStart=/bin/true\n",
}
ISOLATED = INTERVAL + SLACK
"""S7: seconds in which a good unit follows, whatever others do."""


@pytest.mark.quick
def test_f10_bad_units_hold_up_no_good_ones(cluster: FaultCluster) -> None:
    """Units that fail in every way there is, before and among good ones on the same machine."""
    host = cluster[1]
    (host.root / "run/systemd/system/t-00-link.service/in-the-way").mkdir(parents=True)
    (host.root / "run/fleet/units/t-01-folder.service").mkdir()
    try:
        cluster.submit({name: f"{text}[X-Fleet]\n{on(host)}" for name, text in BAD.items()})
        time.sleep(1)
        good = {f"t-good-{number}.service": witness(on(host)) for number in range(10)}
        begun = clock()
        cluster.submit(good)
        late = _until(cluster, lambda runs: all(oracle.starts(runs, name) for name in good), ISOLATED)
        cluster.note(f"10 good units ran {clock() - begun:.2f} s after they were submitted")
        states = {state["name"]: state for state in cluster[0].collect("state", "states")}
        told = {name: (states.get(name, {}).get("error", ""), _state_of(states, name)) for name in BAD}
        cluster.note(f"bad units: {told}")
        # A unit whose stop hangs holds up neither changes nor stops of others.
        cluster.destroy("t-05-stop.service")
        changed = {name: text + "#changed\n" for name, text in good.items()}
        changed = {name: text.replace("%n", "%n 0") for name, text in changed.items()}
        time.sleep(0.5)
        cluster.submit(dict(list(changed.items())[:5]))
        late += _until(
            cluster, lambda runs: all(oracle.starts(runs, name) == 2 for name in list(good)[:5]), ISOLATED + 2
        )
        for name in list(good)[5:]:
            cluster.destroy(name)
        late += _until(
            cluster, lambda _runs: not any(host.active().get(n) == "active" for n in list(good)[5:]), ISOLATED
        )
        require(late, cluster.check_history())
        assert told["t-00-link.service"][0]
        assert "t-01-folder" in told["t-01-folder.service"][0]
        assert told["t-02-setting.service"][1].startswith("bad-setting")
        assert "bad unit file setting" in told["t-02-setting.service"][0]
        assert told["t-04-false.service"][1].endswith("failed/failed")
        assert told["t-06-needs.service"][0] or told["t-06-needs.service"][1] != "loaded/active/running"
    finally:
        host.run("systemctl kill -s KILL t-05-stop.service t-03-start.service", check=False)
        host.run("rm -rf /run/systemd/system/t-00-link.service")
        with contextlib.suppress(OSError):
            (host.root / "run/fleet/units/t-01-folder.service").rmdir()
        host.run("systemctl daemon-reload")


def _state_of(states: dict[str, dict[str, str]], name: str) -> str:
    state = states.get(name, {})
    return "/".join(state.get(f"systemd{part}State", "") for part in ("Load", "Active", "Sub"))


def _until(cluster: FaultCluster, ready: Callable[[list[oracle.Run]], bool], seconds: float) -> list[oracle.Violation]:
    """S7 when ``ready`` of the witness log is not true within so many seconds."""
    try:
        wait("units follow", seconds, lambda: ready(cluster.runs()), 0.1)
    except AssertionError as exc:
        runs = cluster.runs()
        return [oracle.Violation("S7", f"{exc}; started were {[(run.unit, round(run.start, 1)) for run in runs]}")]
    return []


# -- the same machine twice --------------------------------------------------------


def test_f18_a_cloned_machine_is_refused_and_named(cluster: FaultCluster) -> None:
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    first, clone = cluster[0], cluster[2]
    mine = {
        key: value for key, value in cluster.invocations().items() if key.startswith((f"{first}/", f"{cluster[1]}/"))
    }
    boot = json.loads(cluster.keys("presence")[f"presence/{first.machine}"])["boot_id"]
    identity = clone.root / "etc/machine-id"
    try:
        identity.chmod(0o644)
        identity.write_text(f"{first.machine}\n")
        since = clone.run("date +%s").strip()
        clone.signal("fleet", signal.SIGKILL)  # after an orderly restart its old id would stay present for a minute

        def told() -> str:
            text = clone.run(f"journalctl --merge -u fleet -o cat --since @{since}")
            return next((line for line in text.splitlines() if "was the machine cloned?" in line), "")

        line = wait("the clone says why it is not there", 20, told)
        cluster.note(line)
        for text in (first.address, clone.address, f"(boot {boot})"):
            assert text in line
        assert line.count("(boot ") == 2
        time.sleep(TTL + 1)
        leases = {c.key for c in cluster.history() if c.key.endswith(f"presence/{first.machine}") and c.value is None}
        shown = {machine["id"]: machine["primaryIP"] for machine in first.collect("machines", "machines")}
        assert shown == {first.machine: first.address, cluster[1].machine: cluster[1].address}
        assert not leases, "the first machine was taken for dead"
        require(oracle.check_same(mine, cluster.invocations()))
        others = [key for key in cluster.invocations() if key.startswith(f"{clone}/")]
        assert not others, f"the clone runs {others}"
        refused = _preflight(cluster)
        assert first.machine in refused, refused[-3000:]
        assert "machine-id" in refused or "machine id" in refused
    finally:
        identity.write_text(f"{clone.machine}\n")
        clone.run("systemctl restart fleet", timeout=60)
    cluster.whole()
    require(
        cluster.check_converged({name: Wanted("launched") for name in units}, 60),
        oracle.check_same(mine, cluster.invocations()),
        cluster.check_history(),
    )


def _preflight(cluster: FaultCluster) -> str:
    """What the play says; it must not come to an end."""
    return cluster.lab.play("site.yml", fails=True)


# -- D-Bus -----------------------------------------------------------------------


def test_f19_without_dbus_nothing_stops_and_nothing_new_comes(cluster: FaultCluster) -> None:
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    before = cluster.invocations()
    host = cluster[1]
    host.run("systemctl stop dbus.socket dbus.service", timeout=60)
    cluster.note(f"stopped dbus on {host}")
    try:
        time.sleep(3)
        fresh = {name: witness() for name in names(6, "t-new-")}
        cluster.submit(fresh)
        placed = cluster.until_active(fresh, 30)
        assert all(hosts != [host] for hosts in placed.values()), placed
        cluster.submit({"t-only.service": witness(on(host))})
        reason = wait(
            "a reason", 10, lambda: cluster[0].api("GET", "/fleet/v1/units/t-only.service").body.get("reason")
        )
        assert "has lost its connection to systemd" in reason
        time.sleep(2 * TTL)
        kept = list(oracle.check_same(before, cluster.invocations()))
    finally:
        host.run("systemctl start dbus.socket dbus.service", timeout=60)
        cluster.note("dbus is back")
    cluster.until_active(["t-only.service"], 10 + SLACK)
    for _ in range(2):
        host.run("systemctl daemon-reexec", timeout=60)
    time.sleep(2)
    cluster.submit({"t-last.service": witness(on(host))})
    cluster.until_active(["t-last.service"], 10 + SLACK)
    wanted = {name: Wanted("launched") for name in [*units, *fresh, "t-only.service", "t-last.service"]}
    require(
        kept,
        oracle.check_same(before, cluster.invocations()),
        oracle.check_lives(cluster.runs(), dict.fromkeys(wanted, 1)),
        cluster.check_converged(wanted),
        cluster.check_history(),
    )


# -- full disks ------------------------------------------------------------------


def test_f20_a_full_disk_is_told_by_the_unit_and_heals(cluster: FaultCluster) -> None:
    host = cluster[1]
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    before = cluster.invocations()
    with full_units_folder(host):
        big = "".join(f"Environment=FILL{number}={'x' * 1000}\n" for number in range(8))
        full = {name: witness(on(host), big) for name in names(3, "t-full-")}
        cluster.submit(full)
        good = {name: witness(on(cluster[2])) for name in names(3, "t-good-")}
        cluster.submit(good)
        cluster.until_active(good, ISOLATED + 5)

        def told() -> bool:
            states = {state["name"]: state for state in cluster[0].collect("state", "states")}
            return all("No space left" in states.get(name, {}).get("error", "") for name in full)

        wait("the units say that the disk is full", 10, told)
        time.sleep(TTL)
        kept = list(oracle.check_same(before, cluster.invocations()))
        files = [name for name in host.files() if name in full]
        assert not files, f"half-written files: {files}"
    cluster.until_active(full, 60)
    wanted = {name: Wanted("launched") for name in [*units, *full, *good]}
    require(
        kept, oracle.check_same(before, cluster.invocations()), cluster.check_converged(wanted), cluster.check_history()
    )


def test_f20_a_full_disk_of_etcd_takes_one_member_out(cluster: FaultCluster) -> None:
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    before = cluster.invocations()
    host = cluster.etcd_leader()
    host.run(
        "systemctl stop etcd && mkdir /root/etcd.kept && cp -a /var/lib/etcd/. /root/etcd.kept/ && "
        "mount -t tmpfs -o size=300M,mode=700,uid=$(id -u etcd),gid=$(id -g etcd) tmpfs /var/lib/etcd && "
        "cp -a /root/etcd.kept/. /var/lib/etcd/ && systemctl start etcd && "
        "(head -c 300M /dev/zero >/var/lib/etcd/filler; :)",
        timeout=120,
    )
    cluster.note(f"the disk of etcd on {host} is full")
    try:
        for number in range(10):
            cluster.submit({f"t-w-{number}.service": witness()}, "inactive", cluster.others(host)[0])
            time.sleep(TTL / 8)
        kept = list(oracle.check_same(before, cluster.invocations()))
        cluster.submit({"t-new.service": witness()}, through=cluster.others(host)[0])
        cluster.until_active(["t-new.service"], 10 + SLACK)
    finally:
        host.run(
            "rm -f /var/lib/etcd/filler; systemctl stop etcd; rm -rf /root/etcd.kept; mkdir /root/etcd.kept && "
            "cp -a /var/lib/etcd/. /root/etcd.kept/ && umount -l /var/lib/etcd && "
            "rm -rf /var/lib/etcd/member && cp -a /root/etcd.kept/. /var/lib/etcd/ && rm -rf /root/etcd.kept;"
            "systemctl start etcd",
            timeout=120,
        )
    cluster.whole()
    wanted = {name: Wanted("launched") for name in [*units, "t-new.service"]}
    wanted |= {f"t-w-{number}.service": Wanted("inactive") for number in range(10)}
    require(
        kept, oracle.check_same(before, cluster.invocations()), cluster.check_converged(wanted), cluster.check_history()
    )


# -- crash loops -----------------------------------------------------------------


ENDLESS = """\
[Unit]
StartLimitIntervalSec=0
[Service]
ExecStart=/bin/sh -c 'sleep 0.3; exit 1'
Restart=always
RestartSec=100ms
"""


@pytest.mark.quick
def test_units_that_do_not_run_cost_nothing(cluster: FaultCluster) -> None:
    """100 loaded units: fleetd, systemd and D-Bus together take less than 2 % of a processor.

    With the default lease of 30 s it is 0.2 %; here it is renewed five times as often, on a machine that is busy.
    """
    host = cluster.others(cluster.engine_leader())[0]
    cluster.submit({name: f"{LIGHT}[X-Fleet]\n{on(host)}" for name in names(100)}, "loaded")
    wait("all are loaded", 60, lambda: len(host.files()) == 100)
    time.sleep(3)
    seconds, before = 10, host.processor_time("fleet", "dbus")
    time.sleep(seconds)
    share = (host.processor_time("fleet", "dbus") - before) / seconds
    cluster.note(f"fleetd, systemd and D-Bus take {share:.2%} of a processor")
    assert share < 0.02


def test_f21_crash_loops_write_little(cluster: FaultCluster) -> None:
    """Ten units that crash until systemd gives up, and three that it never gives up on."""
    ended = dict.fromkeys(names(10), "[Service]\nExecStart=/bin/false\nRestart=always\n")
    endless = dict.fromkeys(names(3, "t-endless-"), ENDLESS)
    begun = time.monotonic()
    cluster.submit(ended)
    cluster.submit(endless)

    def given_up() -> bool:
        states = {state["name"]: state for state in cluster[0].collect("state", "states")}
        return all(_state_of(states, name) == "loaded/failed/failed" for name in ended)

    wait("systemd gives up, and the API shows it", 60, given_up, 0.5)
    time.sleep(10)
    seconds = time.monotonic() - begun
    writes = Counter(change.key.rpartition("/")[2] for change in cluster.history() if "/state/" in change.key)
    cluster.note(f"most writes in {seconds:.0f} s: {writes.most_common(5)}")
    # A burst at the beginning, and then less than one a second.
    many = [
        oracle.Violation("L3", f"the state of {name} was written {number} times in {seconds:.0f} s")
        for name, number in writes.items()
        if number > (10 if name in ended else 8 + 0.6 * seconds)
    ]
    good = {name: witness() for name in names(3, "t-good-")}
    late = clock()
    cluster.submit(good)
    cluster.until_active(good, ISOLATED + 2)
    cluster.note(f"good units ran {clock() - late:.2f} s after they were submitted")
    require(many, cluster.check_history())
