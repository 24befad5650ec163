# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Three hosts with one small disk each, and hard caps on memory and tasks, so that a flood stays inside them."""

import contextlib
import os
import threading
from collections.abc import Iterator
from pathlib import Path

from localhosts import guest

from support import peers
from support.commands import ROOT
from support.lab import Lab
from support.restored import choose_podman_for_the_third
from support.sick_machines import APP

MEMORY, TASKS, INODES = 1400 << 20, 1200, 30_000
_CGROUPS = Path("/sys/fs/cgroup")
_DISK = f"""set -e; truncate --size=2G /var/small.img; mkfs.ext4 -q -N {INODES} /var/small.img
mkdir /small; mount -o loop,discard /var/small.img /small; journalctl --relinquish-var
for folder in lib/docker lib/containers lib/etcd lib/flotilla log/journal; do
    mkdir -p /small/$folder /var/$folder; mount --bind /small/$folder /var/$folder
done; systemctl restart systemd-journald; journalctl --flush"""
# /proc has the figures of the shared kernel. As under lxcfs, the supervisor reads those of the caps.
_SHOW_CAPS = f"""set -e; mkdir -p /run/caps /run/go /etc/systemd/system/flotilla-supervisor.service.d
echo {TASKS} >/run/caps/pid_max; cat >/run/caps/meminfo
cat >/etc/systemd/system/flotilla-supervisor.service.d/caps.conf <<END
[Service]
BindReadOnlyPaths=/run/caps/meminfo:/proc/meminfo /run/caps/pid_max:/proc/sys/kernel/pid_max
END
systemctl daemon-reload; systemctl restart flotilla-supervisor"""


def _is_unified() -> bool:
    return (_CGROUPS / "cgroup.controllers").exists()


def _locate(place: guest.Place, controller: str) -> Path:
    return place.cgroups[0] if _is_unified() else _CGROUPS / controller / f"flotilla-{place.cluster}-{place.host}"


def _cap(place: guest.Place, controller: str, file: str, most: int) -> None:
    (group := _locate(place, controller)).mkdir(exist_ok=True)
    (group / file).write_text(str(most))
    while not _is_unified() and (
        outside := {*guest.processes(place)} - {*map(int, (group / "cgroup.procs").read_text().split())}
    ):
        for pid in outside:
            with contextlib.suppress(ProcessLookupError):
                (group / "cgroup.procs").write_text(str(pid))


def _format_meminfo(available: int) -> str:
    return f"MemTotal: {MEMORY >> 10} kB\nMemAvailable: {max(available, 0) >> 10:9} kB\nSwapFree: 0 kB\n"


@contextlib.contextmanager
def showing_memory(lab: Lab, host: str) -> Iterator[None]:
    """Keep the meminfo of a host's supervisor true to the host's cap while the block runs."""
    place, end = guest.Place(lab.cluster, host), threading.Event()
    group, init = _locate(place, "memory"), guest.life(place).init
    assert init

    def update(descriptor: int) -> None:
        while not end.wait(0.05):
            counted = dict(map(str.split, (group / "memory.stat").read_text().splitlines()))
            used = int((group / ("memory.current" if _is_unified() else "memory.usage_in_bytes")).read_text())
            caches = int(counted["active_file"]) + int(counted["inactive_file"])
            os.pwrite(descriptor, _format_meminfo(MEMORY - used + caches).encode(), 0)
        os.pwrite(descriptor, _format_meminfo(MEMORY).encode(), 0)

    with open(f"/proc/{init.pid}/root/run/caps/meminfo", "r+b") as file:
        (thread := threading.Thread(target=update, args=(file.fileno(),))).start()
        try:
            yield
        finally:
            end.set()
            thread.join()


@contextlib.contextmanager
def cluster(folder: Path) -> Iterator[Lab]:
    """Yield the hosts after site.yml. The third has podman."""
    with contextlib.ExitStack() as after_hosts, Lab(folder, "limits", "li-", packages="installed") as lab:
        lab.on_all(_DISK)
        choose_podman_for_the_third(lab)
        lab.play("site.yml")
        peers.prepare(lab)
        lab.on_all(f"cat >{APP}", stdin=(ROOT / "tests/healing/app.py").read_text())
        memory_file = "memory.max" if _is_unified() else "memory.limit_in_bytes"
        for place in (guest.Place(lab.cluster, host) for host in lab.hosts):
            for controller, file, most in (("memory", memory_file, MEMORY), ("pids", "pids.max", TASKS)):
                after_hosts.callback(guest.remove_cgroup, _locate(place, controller))
                _cap(place, controller, file, most)
        lab.on_all(_SHOW_CAPS, stdin=_format_meminfo(MEMORY))
        yield lab
