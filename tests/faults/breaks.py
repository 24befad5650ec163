# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Faults that take more than a command on a host. Each is there while the body of its ``with`` runs."""

import contextlib
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence

from support.wait import wait

from . import clocks
from .cluster import HERE, Host


def set_clock(host: Host, seconds: float) -> None:
    """Let the host's etcd and fleetd see the time of day so many seconds from now, until they are restarted."""
    for process in filter(None, map(host.main_pid, ("etcd", "fleet"))):
        clocks.set_time(process, seconds)


@contextlib.contextmanager
def own_clocks(hosts: Sequence[Host]) -> Iterator[None]:
    """What :func:`set_clock` does to these is undone at the end; the kernel's clock stays as it is."""
    assert clocks.SUPPORTED, "clocks of processes can be moved on x86-64 only: run this on such a machine"
    try:
        yield
    finally:
        for host in hosts:
            if host.is_on:
                set_clock(host, 0)


@contextlib.contextmanager
def frozen(host: Host) -> Iterator[None]:
    """No process of the host gets any time, as while a machine is suspended."""
    switch = host.place.cgroups[0] / "cgroup.freeze"
    switch.write_text("1")
    try:
        wait(f"{host} is frozen", 10, lambda: "frozen 1" in (switch.parent / "cgroup.events").read_text())
        yield
    finally:
        switch.write_text("0")


@contextlib.contextmanager
def slow_disk(host: Host, seconds: float) -> Iterator[None]:
    """Whatever the host's etcd has to write safely takes so much longer."""
    delay = f"inject=fsync,fdatasync:delay_enter={seconds * 1e6:.0f}"
    command = ["strace", "-qq", "-f", "-e", "trace=fsync,fdatasync", "-e", delay, "-o", "/dev/null"]
    tracer = subprocess.Popen([*command, "-p", str(host.main_pid("etcd"))])
    try:
        time.sleep(0.5)
        assert tracer.poll() is None, "strace does not run"
        yield
    finally:
        tracer.terminate()
        tracer.wait(30)


@contextlib.contextmanager
def bad_link(host: Host, loss: float, delay: float) -> Iterator[None]:
    """A part of the packets that the host sends is lost, all others come so many seconds late."""
    network = ["nsenter", "-t", str(host.init), "-n", "--"]
    rule = ["OUTPUT", "-o", "host0", "-j", "NFQUEUE", "--queue-num", "1", "--queue-bypass"]
    program = [sys.executable, str(HERE / "link.py"), str(loss), str(delay)]
    link = subprocess.Popen([*network, *program], stdout=subprocess.PIPE)
    assert link.stdout is not None
    try:
        assert link.stdout.readline(), "link.py does not run"
        subprocess.run([*network, "iptables", "-w", "-I", *rule], check=True, timeout=20)
        yield
        assert link.poll() is None, "link.py has ended"
    finally:
        subprocess.run([*network, "iptables", "-w", "-D", *rule], check=False, timeout=20)
        link.terminate()
        link.communicate()


# fleetd stands still while its files go from one disk to the other: what it did meanwhile would be lost
_MOVE = """
set -e
fleetd=$(systemctl show -P MainPID fleet)
trap 'test $fleetd = 0 || kill -CONT $fleetd' EXIT
test $fleetd = 0 || kill -STOP $fleetd
rm -f /run/fleet/units/.filler
mkdir /run/kept; cp -a /run/fleet/units/. /run/kept/
%s /run/fleet/units
find /run/fleet/units -mindepth 1 -delete
cp -a /run/kept/. /run/fleet/units/; rm -r /run/kept
"""
_FULL = _MOVE % "mount -t tmpfs -o size=1M,mode=755 tmpfs" + "head -c 2M /dev/zero >/run/fleet/units/.filler || :"
_FREE = _MOVE % "umount -l"


@contextlib.contextmanager
def full_units_folder(host: Host) -> Iterator[None]:
    """There is no room where fleet writes the host's unit files."""
    host.run(_FULL)
    try:
        yield
    finally:
        host.run(_FREE)
