# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether what was measured again and again grows without a bound: pure, so that tests reach it without a host."""

from collections.abc import Mapping, Sequence
from dataclasses import astuple, dataclass, fields
from statistics import median

from bench.figures import table


@dataclass(frozen=True)
class Sample:
    """What a service uses: memory and disk in KiB, and open files."""

    memory: float
    disk: float
    files: float


FIELDS = tuple(field.name for field in fields(Sample))
ROOM = Sample(memory=4096, disk=4096, files=8)
"""More than the middle had by so much is still no growth: what is small varies more."""
SHARE = 0.1
"""The same as a share of what the middle had."""


def thirds(samples: Sequence[Sample]) -> list[Sample]:
    """The usual values while the service warmed up, in the middle and at the end. Single peaks do not count."""
    size = len(samples) // 3
    if not size:
        raise ValueError(f"{len(samples)} samples have no beginning, middle and end: let it run for longer")
    parts = samples[:size], samples[size:-size], samples[-size:]
    return [Sample(*(median(values) for values in zip(*map(astuple, part), strict=True))) for part in parts]


def growing(middle: Sample, end: Sample) -> list[str]:
    """Names of what the end has more of than the middle."""
    return [
        name
        for name in FIELDS
        if getattr(end, name) > getattr(middle, name) + max(getattr(ROOM, name), SHARE * getattr(middle, name))
    ]


def judge(measured: Mapping[str, Sequence[Sample]]) -> tuple[str, list[str]]:
    """A table of what each service used, and a sentence for each value that grew."""
    rows, problems = [["", "warming up", "middle", "end"]], []
    for service, samples in measured.items():
        parts = thirds(samples)
        grew = growing(*parts[1:])
        for name in FIELDS:
            values = [f"{getattr(part, name):.0f}" for part in parts]
            rows.append([f"{service}: {name}{'' if name == 'files' else ' in KiB'}", *values])
            if name in grew:
                problems.append(f"{service}: {name} grew from {values[1]} to {values[2]}")
    return table(rows), problems
