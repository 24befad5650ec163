# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Faults that take more than a command on a host. Each is there while the body of its ``with`` runs."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence

from localhosts.system import write_file
from support.etcd import unpack_package

from .lab import HERE, Host, Lab, wait

_LIBRARY = "usr/lib/*/faketime/libfaketimeMT.so.1"
_CLOCK = "run/faults/clock"
_DROPIN = "run/systemd/system/fleet.service.d/clock.conf"
# Only the time of day: the kernel's other clocks do not jump either.
_FAKED = f"""[Service]
Environment=LD_PRELOAD=/run/faults/libfaketime.so FAKETIME_TIMESTAMP_FILE=/{_CLOCK}
Environment=FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_CACHE_DURATION=1
"""


def set_clock(host: Host, seconds: float) -> None:
    """Let the host's fleetd see the time of day so many seconds from now, within a second; see :func:`own_clocks`."""
    write_file(host.root / _CLOCK, f"{seconds:+.0f}s\n")


def give_clock(host: Host) -> None:
    """Let the host's fleetd have a clock of its own, until the next boot at the latest."""
    package = unpack_package("libfaketime")
    assert package is not None, "the distribution's packages have no libfaketime"
    (library,) = package.glob(_LIBRARY)
    (host.root / "run/faults").mkdir(exist_ok=True)
    shutil.copy(library, host.root / "run/faults/libfaketime.so")
    set_clock(host, 0)
    write_file(host.root / _DROPIN, _FAKED)
    host.run("systemctl daemon-reload && systemctl restart fleet", timeout=60)


def _take_clock(host: Host) -> None:
    if host.is_on and (host.root / _DROPIN).exists():
        (host.root / _DROPIN).unlink()
        host.run("systemctl daemon-reload && systemctl restart fleet", timeout=60)


@contextlib.contextmanager
def own_clocks(lab: Lab, hosts: Sequence[Host]) -> Iterator[None]:
    """Each fleetd has a clock that :func:`set_clock` moves; the kernel's is that of all hosts, and stays as it is."""
    unpack_package("libfaketime")  # before several threads would
    try:
        lab.each(give_clock, hosts)
        lab.whole()
        yield
    finally:
        lab.each(_take_clock, hosts)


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


_FULL = (
    "mkdir /run/kept && cp -a /run/fleet/units/. /run/kept/ && "
    "mount -t tmpfs -o size=1M,mode=755 tmpfs /run/fleet/units && cp -a /run/kept/. /run/fleet/units/ && "
    "rm -rf /run/kept; head -c 2M /dev/zero >/run/fleet/units/.filler; :"
)
_FREE = (
    "rm -f /run/fleet/units/.filler; mkdir /run/kept && cp -a /run/fleet/units/. /run/kept/;"
    "umount -l /run/fleet/units && cp -a /run/kept/. /run/fleet/units/; rm -rf /run/kept"
)


@contextlib.contextmanager
def full_units_folder(host: Host) -> Iterator[None]:
    """There is no room where fleet writes the host's unit files."""
    host.run(_FULL)
    try:
        yield
    finally:
        host.run(_FREE)
