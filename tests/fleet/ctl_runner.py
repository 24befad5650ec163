# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""fleetctl against the API of a small cluster in memory; conftest.py makes ``ctl`` and ``store`` known to tests."""

import contextlib
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from api_server import Server
from memory_store import MACHINES, MemoryStore

from flotilla.cli.fleetctl.main import main
from flotilla.client import session as ctl_session
from flotilla.common.unit.option import UnitOption
from flotilla.common.unit.progress import GRACE, UNPLACED
from flotilla.store.model import Target, Unit, UnitState

F1, F2, F3 = (machine.id for machine in MACHINES)
ROOT = Path(__file__).resolve().parents[2]
FLEET = ROOT / "src"
PLAIN = (UnitOption("Unit", "Description", "Näme"), UnitOption("Service", "ExecStart", "/bin/true"))
GLOBAL = (*PLAIN, UnitOption("X-Fleet", "Global", "true"))


def running(name: str, machine: str, unit: Unit) -> UnitState:
    return UnitState(name, machine, unit.hash, "loaded", "active", "running", "launched")


@pytest.fixture
def store() -> MemoryStore:
    """u.service and up.service run on the second machine, g.service on all; lost.service has no place."""
    made = MemoryStore()
    units = [Unit(name, PLAIN, "launched") for name in ("u.service", "up.service", "lost.service")]
    units += [Unit("g.service", GLOBAL, "launched"), Unit("idle.service", PLAIN), Unit("web@.service", PLAIN)]
    made.units = {unit.name: unit for unit in units}
    made.targets = {
        "u.service": Target(F2),
        "up.service": Target(F2),
        "lost.service": Target("", "no machine has disk=ssd"),
    }
    for name, machine in [("u.service", F2), ("up.service", F2), *(("g.service", m) for m in (F1, F2, F3))]:
        made.published[machine, name] = running(name, machine, made.units[name])
    return made


class Ctl:
    def __init__(self, server: Server, store: MemoryStore, capfd: pytest.CaptureFixture[str]) -> None:
        self.server = server
        self.store = store
        self._capfd = capfd

    def __call__(self, *words: str) -> tuple[int, str, str]:
        self._capfd.readouterr()
        status = main(["--endpoint", f"unix://{self.server.path}", *words])
        return status, *self._capfd.readouterr()

    def ok(self, *words: str) -> str:
        status, out, err = self(*words)
        assert status == 0, (status, out, err)
        return out

    def later(self, seconds: float, function: Callable[[], object]) -> threading.Timer:
        timer = threading.Timer(seconds, lambda: self.server.run(function))
        timer.start()
        return timer

    @contextlib.contextmanager
    def process(self, *words: str, **options: object) -> Iterator[subprocess.Popen[bytes]]:
        command = [sys.executable, "-m", "flotilla.cli.fleetctl.main", f"--endpoint=unix://{self.server.path}", *words]
        environment = {key: value for key, value in os.environ.items() if not key.startswith("PYTHON")}
        defaults = {"cwd": FLEET, "env": environment, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen(command, **{**defaults, **options}) as process, killed(process):  # type: ignore[call-overload]
            yield process


@pytest.fixture
def _interruptible() -> Iterator[None]:
    """Background jobs of a shell, such as CI, are deaf to Ctrl-C, and so is what they start; these must hear it."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.fixture
def ctl(
    store: MemoryStore,
    tmp_path: Path,
    capfd: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    _interruptible: None,
    virtual_time: object,
) -> Iterator[Ctl]:
    for name in [name for name in os.environ if name.startswith("FLEETCTL_")]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(ctl_session, "MACHINE_ID_FILE", str(tmp_path / "none"))
    monkeypatch.setitem(GRACE, UNPLACED, 0.3)
    monkeypatch.setenv("PATH", f"{tmp_path}/bin")  # neither ssh nor systemctl
    with Server(store, tmp_path / "s") as server:
        yield Ctl(server, store, capfd)


@contextlib.contextmanager
def killed(process: subprocess.Popen[bytes]) -> Iterator[None]:
    """Leaves no process behind when a test fails."""
    try:
        yield
    finally:
        process.kill()
