# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What commands cost on the hosts of a ``Lab``, and what else all benchmarks share."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from types import FrameType
from typing import Any

import figures

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / folder) for folder in ("src", "tests", "tools")]

from localhosts import guest  # noqa: E402
from localhosts.plan import HostsError  # noqa: E402
from localhosts.system import Progress, locked, remove_tree  # noqa: E402
from support.lab import DISTRIBUTION_ETCD, PROGRAMS, Lab  # noqa: E402
from support.wait import wait  # noqa: E402

# Benchmarks are run as scripts, and take these from here, where their folders are on the path.
__all__ = ["Lab", "Progress", "wait"]

OUTPUT = ROOT / "tests/output/bench"
_TICKS = os.sysconf("SC_CLK_TCK")
_LOCK_TIMEOUT = 60.0


class BenchError(Exception):
    """What was to be measured did not work; the text is printed without a traceback."""


@dataclass(frozen=True)
class Done:
    """A command that ended well: its output and what it cost."""

    output: str
    spent: figures.Spent


def _cgroup(lab: Lab) -> Path:
    """Where the measured commands run."""
    return guest.hierarchies()[0] / f"flotilla-{lab.cluster}-meter"


def _clean_up(lab: Lab) -> None:
    remove_tree(lab.folder)
    if _cgroup(lab).exists():
        for line in (_cgroup(lab) / "cgroup.procs").read_text().split():
            guest.send_signal(guest.inspect(int(line)), signal.SIGKILL)
        guest.remove_cgroup(_cgroup(lab))


@contextlib.contextmanager
def metered_lab(cluster: str, prefix: str, count: int = 3, **options: Any) -> Iterator[Lab]:
    """Hosts that have finished booting, for :func:`measured` and :func:`measured_play`; ``options`` as for ``Lab``."""
    # what is compared with, by hand or at an earlier commit, has Debian's etcd
    options["variables"] = {**DISTRIBUTION_ETCD, **(options.get("variables") or {})}
    lab = Lab(Path("/run") / f"flotilla-{cluster}", cluster, prefix, count, **options)
    lock = guest.RUNTIME / ".locks" / f"{cluster}.bench"
    with locked(lock, Progress(), f"the benchmarks' cluster {cluster}", _LOCK_TIMEOUT):
        _clean_up(lab)  # what a run that was killed has left
        lab.folder.mkdir(mode=0o700, parents=True)
        try:
            with lab:
                _cgroup(lab).mkdir()
                lab.on_all("systemctl is-system-running --wait || systemctl --failed --no-legend >&2")
                yield lab
        finally:
            _clean_up(lab)


def measured_play(
    lab: Lab,
    log: Path,
    timeout: float,
    variables: Mapping[str, Any] | None = None,
    playbook: str = "playbooks/site.yml",
    **environment: str,
) -> Done:
    """Run a playbook on the hosts, with ``variables`` over the inventory's; its output goes to ``log``."""
    if not (PROGRAMS / "ansible-playbook").exists():
        raise BenchError(f"{PROGRAMS} has no ansible-playbook: run this with the Python of .venv, as make does")
    settings = {
        "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
        "PATH": f"{PROGRAMS}:{os.environ.get('PATH', os.defpath)}",
        **environment,
    }
    return measured(lab, lab.play_command(ROOT / playbook, **(variables or {})), log, timeout, settings)


def measured(
    lab: Lab, argv: Sequence[str], log: Path, timeout: float, environment: Mapping[str, str] | None = None
) -> Done:
    """Run a command here, with everything it starts in a cgroup of its own, and tell what it cost.

    Raises BenchError when it fails or takes longer than ``timeout`` seconds.
    """
    enter = 'echo $$ > "$1/cgroup.procs"; shift; exec "$@"'
    load = os.getloadavg()[0]
    settings = {**os.environ, **(environment or {})}
    # Where this is set, every Python of the play would compile everything again, which no user's machine does.
    settings.pop("PYTHONDONTWRITEBYTECODE", None)
    before = _times(lab)
    begun = time.monotonic()
    with log.open("wb") as stream:
        process = subprocess.Popen(
            ["/bin/sh", "-c", enter, "sh", str(_cgroup(lab)), *argv],
            cwd=ROOT,
            env=settings,
            stdin=subprocess.DEVNULL,
            stdout=stream,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
        # wait() with a time limit looks every 50 ms only, which is much of a short play
        waiter = threading.Thread(target=process.wait)
        waiter.start()
        try:
            waiter.join(timeout)
            code = process.poll()
            if code is None:
                raise BenchError(f"{argv[0]} did not finish within {timeout:.0f} s; its output is in {log}")
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
    wall = time.monotonic() - begun
    after = _times(lab)
    output = log.read_text(errors="replace")
    if code:
        last = "\n".join(f"    {line}" for line in output.splitlines()[-25:])
        raise BenchError(f"{argv[0]} failed with exit code {code}; the end of {log}:\n{last}")
    controller, hosts, busy, stolen = (b - a for a, b in zip(before, after, strict=True))
    return Done(output, figures.Spent(wall, controller, hosts, busy - controller - hosts, stolen, load))


def _times(lab: Lab) -> tuple[float, float, float, float]:
    """Processor seconds so far: of measured commands, of the hosts, of the machine, and stolen from it."""
    machine = figures.machine_time(Path("/proc/stat").read_text(), _TICKS)
    folders = [guest.Place(lab.cluster, name).cgroups[0] for name in lab.hosts]
    controller, *hosts = (figures.cgroup_time((folder / "cpu.stat").read_text()) for folder in [_cgroup(lab), *folders])
    return controller, sum(hosts), machine.busy, machine.stolen


def write_results(name: str, results: Mapping[str, Any]) -> Path:
    """Keep results as JSON and return the file: one a run, named by the time."""
    OUTPUT.mkdir(parents=True, exist_ok=True)
    path = OUTPUT / f"{name}-{datetime.now():%Y%m%d-%H%M%S}.json"
    revision = subprocess.run(
        ["git", "-C", str(ROOT), "describe", "--always", "--dirty"], capture_output=True, text=True, check=False
    )
    facts = {"revision": revision.stdout.strip(), "processors": os.cpu_count(), **results}
    path.write_text(json.dumps(facts, indent=1) + "\n")
    return path


@contextlib.contextmanager
def _terminable() -> Iterator[None]:
    """Let SIGTERM and SIGHUP end the program as Ctrl-C does, so that no hosts stay."""

    def stop(number: int, _frame: FrameType | None) -> None:
        raise KeyboardInterrupt(signal.Signals(number).name)

    old = {number: signal.signal(number, stop) for number in (signal.SIGTERM, signal.SIGHUP)}
    try:
        yield
    finally:
        for number, handler in old.items():
            signal.signal(number, handler)


def main(name: str, measure: Callable[[], None], *errors: type[Exception]) -> int:
    """Call ``measure`` with what every benchmark must take care of; the exit code.

    ``errors`` are further exceptions whose text says all that the user needs.
    """
    known: tuple[type[Exception], ...] = (BenchError, HostsError, AssertionError, subprocess.SubprocessError, *errors)
    try:
        if os.geteuid() != 0:
            raise BenchError("local hosts are made by root: run this as root")
        with _terminable():
            measure()
    except known as error:
        print(f"{name}: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print(f"{name}: interrupted; the hosts are gone", file=sys.stderr)
        return 130
    return 0
