# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Faults of etcd: F1, F9, F12, F17, F26."""

import contextlib
import os
import random
import signal
import threading
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

import pytest
from faults import oracle
from faults.cluster import MOVED, PREFIX, SLACK, TTL, FaultCluster, GuestError, Host, clock, names, on, witness
from faults.oracle import Call, Violation, Wanted, require
from support.wait import wait

from flotilla.etcd import Compacted, Etcd, EtcdError, op_delete, op_put, prefix_end
from flotilla.fleetd.maintenance.reboot import LOCK


@dataclass
class Writer:
    """Writes units through all hosts in turn, so many a second, and remembers every call; units are not started."""

    cluster: FaultCluster
    rate: float
    first: int = 0
    """The number of the first write, so that no two writers of one test write the same."""
    calls: list[Call] = field(default_factory=list)
    _stop: threading.Event = field(default_factory=threading.Event)

    def __enter__(self) -> Writer:
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_exception: object) -> None:
        self._stop.set()
        self._thread.join(30)

    def _run(self) -> None:
        number = self.first
        while not self._stop.wait(1 / self.rate):
            host = self.cluster.hosts[number % len(self.cluster.hosts)]
            unit, tag = f"t-w-{number % 5}.service", f"TAG={number:06d}."
            options = [
                {"section": "Service", "name": "ExecStart", "value": "/bin/true"},
                {"section": "Service", "name": "Environment", "value": tag},
            ]
            called = clock()
            try:
                answer = host.api("PUT", f"/fleet/v1/units/{unit}", {"desiredState": "inactive", "options": options})
                status = answer.status
            except GuestError:
                status = 0
            self.calls.append(Call(unit, tag, called, clock(), status))
            number += 1

    def longest_outage(self) -> float:
        """Seconds from the first call that failed to the next good answer, the longest."""
        longest, since = 0.0, None
        for call in self.calls:
            if 200 <= call.status < 300:
                if since is not None:
                    longest = max(longest, call.returned - since)
                since = None
            elif since is None:
                since = call.called
        return longest if since is None else max(longest, clock() - since)


@pytest.mark.parametrize("times", [int(os.environ.get("FAULTS_F1", "3"))])
def test_f1_killing_etcds_leader_again_and_again_touches_no_unit(cluster: FaultCluster, times: int) -> None:
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    before = cluster.invocations()
    with Writer(cluster, 5) as writer:
        for number in range(times):
            leader = cluster.etcd_leader()
            leader.signal("etcd", signal.SIGKILL)
            cluster.note(f"{number + 1}: killed etcd on {leader}, which led")
            time.sleep(TTL + 1)
            cluster.whole()
    good = sum(200 <= call.status < 300 for call in writer.calls)
    outage = writer.longest_outage()
    cluster.note(f"{good} of {len(writer.calls)} writes were acknowledged; the API was away for at most {outage:.2f} s")
    assert good > len(writer.calls) / 2
    runs, history = cluster.runs(), cluster.history()
    wanted = {name: Wanted("launched") for name in units}
    wanted |= {f"t-w-{number}.service": Wanted("inactive") for number in range(5)}
    slow = [Violation("S5", f"the API was away for {outage:.2f} s")] if outage > 5 + SLACK else []
    require(
        oracle.check_same(before, cluster.invocations()),
        oracle.check_lives(runs, dict.fromkeys(units, 1)),
        oracle.check_acknowledged(writer.calls, history, PREFIX),
        slow,
        cluster.check_converged(wanted),
        cluster.check_history(),
    )


# -- another registry ----------------------------------------------------------

RESTORE = """
set -e
systemctl stop etcd
rm -rf /var/lib/etcd.restored
# etcd 3.4 has no etcdutl
$(command -v etcdutl || echo etcdctl) snapshot restore /root/snapshot --name {name} --data-dir /var/lib/etcd.restored \\
  --initial-cluster {cluster} --initial-cluster-token flotilla --initial-advertise-peer-urls https://{address}:2380
rm -rf /var/lib/etcd/member && mv /var/lib/etcd.restored/member /var/lib/etcd/ && chown -R etcd:etcd /var/lib/etcd
"""


def _restore(cluster: FaultCluster, snapshot: bytes) -> None:
    """Put the snapshot in place on all members, and start them."""
    together = ",".join(f"{host.name}=https://{host.address}:2380" for host in cluster.hosts)

    def one(host: Host) -> None:
        (host.root / "root/snapshot").write_bytes(snapshot)
        host.run(RESTORE.format(name=host.name, cluster=together, address=host.address), timeout=90)

    cluster.each(lambda host: host.run("systemctl stop etcd"))
    cluster.each(one)
    cluster.each(lambda host: host.run("systemctl start etcd", timeout=90))


def _is_frozen(host: Host) -> bool:
    answer = host.api("GET", "/fleet/v1/units")
    return answer.status == 503 and "fleetd --accept-registry" in answer.message


def test_f9_an_older_snapshot_freezes_all_until_it_is_accepted(cluster: FaultCluster) -> None:
    early = {name: witness() for name in names(4)}
    late = {name: witness() for name in names(4, "t-late-")}
    cluster.submit(early)
    cluster.until_active(early)
    cluster[0].etcdctl("snapshot save /root/snapshot.db >/dev/null 2>&1", local=True)
    snapshot = (cluster[0].root / "root/snapshot.db").read_bytes()
    cluster.submit(late)
    cluster.until_active(late)
    time.sleep(2)
    require(cluster.check_history())
    before = cluster.invocations()
    cluster.stop_recording()  # what it followed ends here
    _restore(cluster, snapshot)
    cluster.note("etcd is restored")
    for host in cluster.hosts:
        wait(f"{host} says that it is frozen", 30, lambda h=host: _is_frozen(h))
    # Nor does a fleetd believe it that is started now.
    for host in cluster.hosts:
        host.run("systemctl restart fleet", timeout=60)
    time.sleep(TTL + 1)
    assert all(_is_frozen(host) for host in cluster.hosts)
    told = cluster[1].run("fleetctl list-units 2>&1 || :")
    assert "fleetd --accept-registry" in told, told
    lives = dict.fromkeys([*early, *late], 1)
    require(oracle.check_same(before, cluster.invocations()), oracle.check_lives(cluster.runs(), lives))

    cluster.each(lambda host: host.run("fleetd --accept-registry"))
    cluster.note("accepted")
    cluster.whole()
    wanted = {name: Wanted("launched") for name in early}
    require(cluster.check_converged(wanted, 60))
    kept = {key: value for key, value in before.items() if key.partition("/")[2] in early}
    require(oracle.check_same(kept, cluster.invocations()))
    cluster.submit({"t-new.service": witness()})
    cluster.until_active(["t-new.service"])


WIPE = """
rm -rf /var/lib/etcd/member
install -m 600 /dev/null /etc/flotilla/etcd-bootstrap.env
echo 'FLOTILLA_ETCD_BOOTSTRAP="--initial-cluster={cluster} --initial-cluster-state=new {token}"' \
  >/etc/flotilla/etcd-bootstrap.env
"""


def _wipe(cluster: FaultCluster) -> None:
    """Make all members new and empty, as the role does on hosts without data, under a new token."""
    together = ",".join(f"{host.name}=https://{host.address}:2380" for host in cluster.hosts)
    token = f"--initial-cluster-token=flotilla-{int(time.time())}"
    cluster.each(lambda host: host.run("systemctl stop etcd"))
    cluster.each(lambda host: host.run(WIPE.format(cluster=together, token=token)))
    cluster.each(lambda host: host.run("systemctl start etcd", timeout=90))


def test_f9_a_wiped_etcd_freezes_all_until_it_is_accepted(cluster: FaultCluster) -> None:
    """All members are new and empty, which looks like an owner who destroyed every unit."""
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    time.sleep(2)
    require(cluster.check_history())
    before = cluster.invocations()
    cluster.stop_recording()  # what it followed ends here
    _wipe(cluster)
    cluster.note("etcd is empty")
    for host in cluster.hosts:
        wait(f"{host} says that it is frozen", 30, lambda h=host: _is_frozen(h))
    time.sleep(TTL + 1)
    assert all(_is_frozen(host) for host in cluster.hosts)
    written = cluster.keys()
    # by these the containers that run on still find each other
    assert {key.partition("/")[0] for key in written} == {"peer", "endpoints"}, "a frozen fleetd has written"
    require(
        oracle.check_same(before, cluster.invocations()), oracle.check_lives(cluster.runs(), dict.fromkeys(units, 1))
    )
    cluster.each(lambda host: host.run("fleetd --accept-registry"))
    cluster.note("accepted")
    # a new etcd has no users either
    cluster.lab.play("site.yml")
    cluster.whole()
    # Now it is the owner's word that there are no units.
    require(cluster.check_converged({}, 60))
    cluster.submit({"t-new.service": witness()})
    cluster.until_active(["t-new.service"])


# -- no space ------------------------------------------------------------------


def _set_quota(cluster: FaultCluster, size: int) -> None:
    """Give every member another quota, one member after the other."""
    for host in cluster.hosts:
        unit = (host.root / "etc/systemd/system/etcd.service").read_text()
        lines = unit.replace("\\\n", "").splitlines()
        start = next(line for line in lines if line.startswith("ExecStart="))
        words = [f"--quota-backend-bytes={size}" if "quota-backend" in word else word for word in start.split()]
        folder = host.root / "run/systemd/system/etcd.service.d"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "quota.conf").write_text("[Service]\nExecStart=\n" + " ".join(words) + "\n")
        host.run("systemctl daemon-reload && systemctl restart etcd", timeout=90)
        wait(f"etcd on {host}", 30, lambda h=host: "is healthy" in h.etcdctl("endpoint health 2>&1", local=True))


def _forget_quota(cluster: FaultCluster) -> None:
    for host in cluster.hosts:
        host.run("rm -f /run/systemd/system/etcd.service.d/quota.conf; systemctl daemon-reload; systemctl restart etcd")
    cluster.whole()


async def _fill(client: Etcd) -> None:
    """Write until etcd has no space."""
    for number in range(400):
        try:
            await client.txn([], [op_put(f"/fill/{number % 7}", "x" * 2**18)])
        except EtcdError as exc:
            if "space" in str(exc):
                return
            raise
    raise AssertionError("etcd took everything")


def test_f12_without_space_nothing_stops_and_after_the_cure_all_is_well(cluster: FaultCluster) -> None:
    _set_quota(cluster, 16 * 2**20)
    try:
        cluster.whole()
        units = {name: witness("OnPartition=stop\n" if number % 2 else "") for number, name in enumerate(names(6))}
        cluster.submit(units)
        cluster.until_active(units)
        before = cluster.invocations()
        cluster.etcd(lambda client: client.txn([], [op_put(LOCK, "a reboot, during which fleetd makes no room")]))
        cluster.etcd(_fill)
        full = clock()
        cluster.note("etcd has no space")
        leases = _leases(cluster)
        answer = cluster[1].api("PUT", "/fleet/v1/units/t-new.service", _body(witness()))
        assert answer.status in (503, 507), answer
        assert "etcdctl alarm disarm" in answer.message
        cluster[2].signal("fleet", signal.SIGKILL)
        cluster[1].run("systemctl restart fleet", timeout=60)
        time.sleep(2 * TTL)
        runs = cluster.runs()
        during = [
            *oracle.check_same(before, cluster.invocations()),
            *oracle.check_gap(runs, units, full - 1, clock() - 1, 1.5, "S3"),
        ]
        if _leases(cluster) != leases:
            during.append(Violation("S3", f"machines had leases {leases} and have {_leases(cluster)}"))
        shown = cluster[0].api("GET", "/fleet/v1/machines")
        if shown.status != 200 or len(shown.body.get("machines", [])) != 3:
            during.append(Violation("L1", f"the API shows {shown.body} as machines"))
        _await_cure(cluster)
        cluster.note("etcd has space again")
        cluster.whole()
        cluster.submit({"t-new.service": witness()})
        cluster.until_active(["t-new.service"])
        time.sleep(TTL)
        wanted = {name: Wanted("launched") for name in [*units, "t-new.service"]}
        gone = [
            Violation("S3", f"revision {change.revision}: {change.key} left etcd")
            for change in cluster.history()
            if "/presence/" in change.key and change.value is None
        ]
        require(
            during,
            gone,
            oracle.check_same(before, cluster.invocations()),
            oracle.check_lives(cluster.runs(), dict.fromkeys(units, 1)),
            cluster.check_converged(wanted),
            cluster.check_history(),
        )
    finally:
        _await_cure(cluster)
        _forget_quota(cluster)


def _await_cure(cluster: FaultCluster) -> None:
    """Free the lock, and wait until fleetd has made room."""
    cluster.etcd(lambda client: client.txn([], [op_delete(LOCK), op_delete("/fill/", prefix_end("/fill/"))]))
    wait("the end of the alarm", 300, lambda: "NOSPACE" not in cluster[0].etcdctl("alarm list"))


def _body(text: str) -> dict[str, object]:
    from flotilla.common.unit.file import parse_unit

    return {"desiredState": "launched", "options": [option._asdict() for option in parse_unit(text)]}


def _leases(cluster: FaultCluster) -> dict[str, int]:
    """Machine to the lease that its presence hangs on."""
    listing = cluster.etcd(lambda client: client.prefix(f"{PREFIX}presence/"))
    return {kv.key.rpartition("/")[2]: kv.lease for kv in listing.kvs}


# -- compaction ----------------------------------------------------------------


def _compact_for(cluster: FaultCluster, seed: random.Random, rate: float, number: int) -> Writer:
    """Compact once a second while units are written.

    Meanwhile one machine is cut off, gets a unit and loses one, etcd forgets how that came, and the machine's
    connections end: its watches begin anew at a revision that is gone, and a new listing must tell.
    """
    stop = threading.Event()

    def compact() -> None:
        while not stop.wait(1.0):
            with contextlib.suppress(EtcdError):
                cluster.etcd(_compact(cluster))

    thread = threading.Thread(target=compact, daemon=True)
    # It must not be taken for dead, nor take the engine with it: the cut is as short as can be.
    host = seed.choice(cluster.others(cluster.etcd_leader(), cluster.engine_leader()))
    others = cluster.others(host)
    cluster.submit({f"t-old-{number}.service": witness(on(host))})
    cluster.until_active([f"t-old-{number}.service"])
    with Writer(cluster, rate, number * 1000) as writer:
        thread.start()
        time.sleep(1.0)
        cluster.cut(host)
        cluster.submit({f"t-cut-{number}.service": witness(on(host))}, through=others[0])
        cluster.destroy(f"t-old-{number}.service", through=others[0])
        wait("both are written", 10, lambda: cluster.etcd(lambda client: _is_told(client, host, number), *others), 0.02)
        cluster.etcd(_compact(cluster), *others)
        host.run("ss --kill --no-header state established '( dport = :2379 )'")
        cluster.heal()
        cluster.until_active([f"t-cut-{number}.service"])
        time.sleep(1.0)
        stop.set()
        thread.join(20)
    return writer


async def _is_told(client: Etcd, host: Host, number: int) -> bool:
    """Whether the engine has written what a machine shall do now."""
    listing = await client.prefix(f"{PREFIX}assign/{host.machine}/")
    told = {kv.key.rpartition("/")[2] for kv in listing.kvs}
    return f"t-cut-{number}.service" in told and f"t-old-{number}.service" not in told


def _compact(cluster: FaultCluster) -> Callable[[Etcd], Awaitable[None]]:
    """Forget everything up to what the recorder has seen: the oracle needs a history without holes."""

    async def compact(client: Etcd) -> None:
        assert cluster.recorder is not None
        revision = min((await client.range("/")).revision, cluster.recorder._revision)
        with contextlib.suppress(Compacted):  # nothing was written since the last time
            await client._call("/v3/kv/compaction", {"revision": str(revision)})

    return compact


@pytest.mark.quick
def test_f17_compaction_under_watch(cluster: FaultCluster, seed: random.Random) -> None:
    rounds, rate = 2, 10
    units = {name: witness() for name in names(4)}
    cluster.submit(units)
    cluster.until_active(units)
    before = cluster.invocations()
    since = cluster[0].run("date +%s").strip()
    calls: list[Call] = []
    for number in range(rounds):
        writer = _compact_for(cluster, seed, rate, number)
        calls += writer.calls
        good = sum(200 <= call.status < 300 for call in writer.calls)
        cluster.note(f"round {number}: {good} of {len(writer.calls)} writes acknowledged")
    wanted = {name: Wanted("launched") for name in [*units, *(f"t-cut-{number}.service" for number in range(rounds))]}
    wanted |= {name: Wanted("inactive") for name in {call.unit for call in calls}}
    told = cluster.each(lambda host: host.run(f"journalctl -u fleet -o cat --since @{since}"))
    lists = sum(text.count("reading the assignments again") for text in told.values())
    cluster.note(f"agents listed their assignments again {lists} times")
    assert lists, "no watch met a compaction"
    history = cluster.history()
    require(
        cluster.check_converged(wanted, 30),
        oracle.check_same(before, cluster.invocations()),
        oracle.check_lives(cluster.runs(), dict.fromkeys(wanted.keys() - {call.unit for call in calls}, 1)),
        oracle.check_acknowledged(calls, history, PREFIX),
        cluster.check_history(),
    )


# -- garbage -------------------------------------------------------------------

GOOD = '{"desired":"launched","options":[["Service","ExecStart","/bin/sleep infinity"]]}'


def test_f26_garbage_in_every_kind_of_key(cluster: FaultCluster, seed: random.Random) -> None:
    """What a record that cannot be read concerns stays as it is; all others are served."""
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    placed = {name: hosts[0] for name, hosts in cluster.until_active(units).items()}
    cluster.submit({"t-g.service": witness("Global=true\n")})
    cluster.until_active(["t-g.service"], copies=3)
    before = cluster.invocations()
    pids = cluster.each(lambda host: host.main_pid("fleet"))
    first = placed["t-02.service"].machine
    keys = [
        "unit/t-00.service",
        "target/t-01.service",
        f"assign/{first}/t-02.service",
        f"state/{placed['t-03.service'].machine}/t-03.service",
        f"presence/{cluster[1].machine}",
        f"metadata/{cluster[1].machine}/colour",
        "move/t-04.service",
        f"ask/{cluster[2].machine}/{seed.randrange(10**6)}",
        f"assign/{cluster[2].machine}/../../etc/passwd",
        f"assign/{cluster[2].machine}/t-template@.service",
        "unit/no such name",
        "nothing/of/ours",
        "leader",
    ]

    async def scatter(client: Etcd) -> None:
        for key in keys:
            # Where the name itself is the trouble, the record is a good one.
            good = "passwd" in key or "@" in key or "such" in key
            value = GOOD if good else seed.randbytes(seed.randrange(1, 200))
            await client.txn([], [op_put(PREFIX + key, value)])  # type: ignore[arg-type]

    cluster.etcd(scatter)
    cluster.note(f"garbage in {len(keys)} keys")
    cluster.submit({"t-new.service": witness()}, through=cluster[2])
    cluster.until_active(["t-new.service"], 5 + 5 + SLACK)
    time.sleep(TTL + 1)
    answer = cluster[0].api("GET", "/fleet/v1/units/t-00.service")
    assert answer.status == 503
    assert "unit/t-00.service is" in answer.message or "unit/t-00.service" in answer.message
    shown = {state["name"]: state for state in cluster[0].collect("state", "states")}
    assert "not usable" in shown["t-02.service"].get("error", "")
    kept = [
        *oracle.check_same(before, cluster.invocations()),
        *oracle.check_lives(cluster.runs(), {**dict.fromkeys(units, 1), "t-g.service": 3}),
    ]
    if cluster.each(lambda host: host.main_pid("fleet")) != pids:
        kept.append(Violation("S4", "fleetd was started anew"))
    assert (cluster[2].root / "etc/passwd").read_text().startswith("root:")
    # The operator removes what nobody mends by himself, and submits what is lost.
    mended = ("presence/", "state/", "leader")

    async def tidy(client: Etcd) -> None:
        for key in keys:
            if not key.startswith(mended) and not key.startswith(("unit/t-", "assign/" + first)):
                await client.txn([], [op_delete(PREFIX + key)])

    cluster.etcd(tidy)
    cluster.destroy("t-00.service")
    cluster.submit({"t-00.service": witness()})
    require(kept)
    wanted = {name: Wanted("launched") for name in [*units, "t-new.service"] if name != "t-02.service"}
    cluster.etcd(lambda client: client.txn([], [op_delete(f"{PREFIX}assign/{first}/t-02.service")]))
    wanted |= {"t-02.service": Wanted("launched"), "t-g.service": Wanted("launched", 3)}
    require(cluster.check_converged(wanted, MOVED + 20))
