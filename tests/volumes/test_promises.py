# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A database runs on without etcd while its standby's machine promises not to take over, and never runs twice."""

import contextlib
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.lab import Lab
from support.shop_with_data import IDLE, LEDGER, Shop, gap, say, writing
from support.wait import wait

from flotilla.common.reserved_ports import STREAM_PORT

HERE = Path(__file__).resolve().parent
DROPIN = "/run/systemd/system/fleet.service.d/variant.conf"
#: Seconds of a machine's lease and the fence's grace together.
FAILOVER = 15
ETCD_PORT = 2379


def deploy(shop: Shop, lab: Lab) -> tuple[str, str]:
    """Return the hosts of a database and of its standby, once the first relies on the second. Neither is host one."""
    chosen = shop.keep_to(*lab.hosts[1:])
    shop.describe({"db": {**LEDGER, **chosen}, "web": IDLE}, db={"standby": "1h"})
    shop.up()
    home, standby = shop.host(), shop.await_standby()
    held = "cat /run/fleet/agent/held.json"
    wait("its promiser", 30, lambda: lab.machine_id(standby) in lab.on(home, held, check=False))
    return home, standby


def find_process(lab: Lab, host: str) -> str:
    """Return the id of the database's process on a host, or ""."""
    return lab.on(host, "pgrep --full '^python3 -IS /usr/local/lib/ledger.py'", check=False).strip()


@contextlib.contextmanager
def blocked(lab: Lab, host: str, port: int) -> Iterator[None]:
    """Drop what a host sends to a TCP port."""
    chain = f"chain o {{ type filter hook output priority -300; tcp dport {port} drop; }}"
    lab.on(host, "nft -f -", stdin=f"table inet cut {{\n{chain}\n}}\n")
    try:
        yield
    finally:
        lab.on(host, "nft delete table inet cut")


@contextlib.contextmanager
def without_quorum(lab: Lab) -> Iterator[None]:
    try:
        for host in lab.hosts[1:]:
            lab.on(host, "systemctl stop etcd")
        yield
    finally:
        lab.on_all("systemctl start --no-block etcd")
        wait("a quorum", 90, lambda: lab.fleetctl("list-machines --no-legend", check=False).count("\n") == 3)


@contextlib.contextmanager
def fleetd_with(lab: Lab, variant: str) -> Iterator[None]:
    """Run all fleetds with a module of this folder, as ``tests/faults`` runs its variants."""
    for path in (HERE.parent / "faults/variants/load.py", HERE / f"{variant}.py"):
        lab.on_all(f"mkdir -p /run/faults; cat >/run/faults/{path.name}", stdin=path.read_text())
    command = f"/usr/bin/python3 -I /run/faults/load.py {variant} -- -config /etc/fleet/fleet.conf"
    restart, dropin = (
        "systemctl daemon-reload && systemctl restart fleet",
        f"[Service]\nExecStart=\nExecStart={command}\n",
    )
    try:
        lab.on_all(f"install -D -m 644 /dev/stdin {DROPIN} && {restart}", stdin=dropin)
        yield
    finally:
        lab.on_all(f"rm -f {DROPIN} && {restart}")


def test_a_database_outlasts_a_lost_quorum_until_the_promises_are_cut(shop: Shop, lab: Lab) -> None:
    home, standby = deploy(shop, lab)
    process, (beside,) = find_process(lab, home), lab.active("shop-web@1.service")
    assert process
    with writing(lab) as times:
        with without_quorum(lab):
            time.sleep(FAILOVER)
            for host in (home, standby):
                lab.on(host, "systemctl restart fleet")
                time.sleep(FAILOVER / 2)
            by_name = "docker exec shop-web-1 sh -c '(echo 5; sleep 1) | nc db 7000'"
            assert (lab.on(beside, by_name), find_process(lab, home)) == ("5\n", process)
        time.sleep(FAILOVER + 10)
    print(f"without a quorum: no answer for {gap(times):.1f} s")
    assert (shop.host(), find_process(lab, home), gap(times) < 5) == (home, process, True)

    with without_quorum(lab):
        time.sleep(FAILOVER)
        assert find_process(lab, home) == process
        with blocked(lab, home, STREAM_PORT):
            wait("the stop", 8 + 10, lambda: not find_process(lab, home), pause=0.5)  # a promise, and the grace
    assert (wait("the ledger", 90, lambda: try_saying(lab, "6")), shop.host()) == ("6", home)


def test_a_database_is_fenced_when_fleetd_hangs_or_does_not_start_again_under_a_promise(shop: Shop, lab: Lab) -> None:
    home, _standby = deploy(shop, lab)
    hang = "[Service]\nExecStart=\nExecStart=/bin/sleep 1000\n"
    faults = {
        "systemctl kill --kill-whom=main --signal=STOP fleet": "",
        f"install -D -m 644 /dev/stdin {DROPIN} && systemctl daemon-reload && systemctl restart --no-block fleet": hang,
    }
    for fault, dropin in faults.items():
        with without_quorum(lab):
            time.sleep(FAILOVER)
            assert find_process(lab, home)
            try:
                lab.on(home, fault, stdin=dropin)
                # the old fleetd goes on asking while it waits for etcd; the limit is below that of a start, 50 s
                wait("the stop", 35, lambda: not find_process(lab, home), pause=0.5)
            finally:
                if dropin:
                    lab.on(home, f"rm {DROPIN} && systemctl daemon-reload && systemctl restart fleet")
        assert wait("the ledger", 90, lambda: try_saying(lab, "6")) == "6"
        wait("its promiser", 30, lambda: "db@1" in lab.on(home, "cat /run/fleet/agent/held.json"))


def try_saying(lab: Lab, line: str) -> str:
    try:
        return say(lab, line)
    except OSError:
        return ""


@pytest.mark.parametrize("variant", ["", "takeover_at_once"])
def test_only_a_broken_fleetd_has_two_writers_when_the_standby_alone_gets_etcd_back(
    shop: Shop, lab: Lab, variant: str
) -> None:
    with fleetd_with(lab, variant) if variant else contextlib.nullcontext():
        home, standby = deploy(shop, lab)
        with contextlib.ExitStack() as standby_cut, contextlib.ExitStack() as home_cut:
            standby_cut.enter_context(blocked(lab, standby, ETCD_PORT))  # first, or it might still have its lease
            home_cut.enter_context(blocked(lab, home, ETCD_PORT))
            time.sleep(2 * FAILOVER)
            assert (bool(find_process(lab, home)), find_process(lab, standby)) == (True, "")
            standby_cut.close()
            wait("the failover", 120, lambda: find_process(lab, standby), pause=0.2)
            has_two_writers = bool(find_process(lab, home))
        shop.await_aside()
    assert has_two_writers == bool(variant)
