# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What ``/metrics`` tells, in Prometheus' text format 0.0.4.

A client library would be another package on every host for the forty lines that are needed of it.
"""

from __future__ import annotations

import os
import resource
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

CONTENT_TYPE = "text/plain; version=0.0.4"

Labels = Mapping[str, str]
Series = Iterable[tuple[Labels, float]]


def _escaped(value: str) -> str:
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def _sample(name: str, labels: Labels, value: float) -> str:
    shown = ",".join(f'{key}="{_escaped(text)}"' for key, text in sorted(labels.items()))
    return f"{name}{{{shown}}} {value:.15g}\n" if shown else f"{name} {value:.15g}\n"


def render_metric(name: str, kind: str, text: str, series: Series) -> str:
    """Return a metric of a kind, counter or gauge, with its help line and its values."""
    return f"# HELP {name} {text}\n# TYPE {name} {kind}\n" + "".join(_sample(name, *item) for item in series)


class Metrics:
    """Counters that count up, and values that are asked when the metrics are read."""

    def __init__(self) -> None:
        self._metrics: dict[str, tuple[str, str, Callable[[], Series]]] = {}
        """By name: type, help line, and what gives the values."""
        self._counters: dict[str, Counter[tuple[tuple[str, str], ...]]] = {}

    def counter(self, name: str, text: str) -> None:
        """Declare a counter; ``text`` is its help line."""
        series = self._counters.setdefault(name, Counter())
        self._metrics[name] = "counter", text, lambda: [(dict(key), value) for key, value in sorted(series.items())]

    def count(self, name: str, labels: Labels | None = None, by: int = 1) -> None:
        """Add to a declared counter."""
        self._counters[name][tuple(sorted((labels or {}).items()))] += by

    def gauge(self, name: str, text: str, read: Callable[[], float], labels: Labels | None = None) -> None:
        """Declare a gauge with the function that gives its value."""
        self._metrics[name] = "gauge", text, lambda: [(labels or {}, read())]

    def labelled(self, name: str, text: str, read: Callable[[], Series]) -> None:
        """Declare a gauge with a value for each set of labels that the function gives."""
        self._metrics[name] = "gauge", text, read

    def counted(self, name: str, text: str, read: Callable[[], float]) -> None:
        """Declare a counter that somebody else counts, with the function that gives its value."""
        self._metrics[name] = "counter", text, lambda: [({}, read())]

    def render(self) -> str:
        """All metrics, sorted by name."""
        shown = {name: (kind, text, read()) for name, (kind, text, read) in self._metrics.items()}
        shown |= {name: (*_PROCESS_HELP[name], [({}, value)]) for name, value in process_values().items()}
        return "".join(render_metric(name, *parts) for name, parts in sorted(shown.items()))


_PROCESS_HELP = {
    "process_cpu_seconds_total": ("counter", "Processor time of the process in seconds."),
    "process_max_fds": ("gauge", "How many file descriptors the process may have open."),
    "process_open_fds": ("gauge", "How many file descriptors the process has open."),
    "process_resident_memory_bytes": ("gauge", "Resident memory in bytes."),
    "process_start_time_seconds": ("gauge", "When the process began, in seconds since the epoch."),
    "process_virtual_memory_bytes": ("gauge", "Virtual memory in bytes."),
}


def process_values(proc: Path = Path("/proc/self")) -> dict[str, float]:
    """The values of :data:`_PROCESS_HELP`; what ``/proc`` does not tell is left out."""
    values: dict[str, float] = {
        "process_cpu_seconds_total": time.process_time(),
        "process_max_fds": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
    }
    try:
        pages = (proc / "statm").read_text().split()
        # The command, which may hold spaces, ends with the last bracket; field 22 is the start.
        fields = (proc / "stat").read_text().rpartition(")")[2].split()
        uptime = float((proc.parent / "uptime").read_text().split()[0])
        values["process_open_fds"] = len(os.listdir(proc / "fd"))
    except (OSError, ValueError, IndexError):
        return values
    size = resource.getpagesize()
    values["process_virtual_memory_bytes"] = int(pages[0]) * size
    values["process_resident_memory_bytes"] = int(pages[1]) * size
    age = uptime - int(fields[19]) / os.sysconf("SC_CLK_TCK")
    values["process_start_time_seconds"] = time.time() - age
    return values
