# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""site.yml on three hosts with the bundle, beside three with packages from apt's cache: ``make bench-bundle``."""

import statistics
import sys

from bench_network import LOG, player
from meter import main, metered_lab

TRIES = 3


def bench() -> None:
    LOG.parent.mkdir(parents=True, exist_ok=True)
    seconds: dict[str, list[float]] = {"immutable": [], "cached": []}
    for _try in range(TRIES):
        for packages, found in seconds.items():
            with metered_lab("bbundle", "bb-", packages=packages) as lab:
                found.append(round(player(lab, "playbooks")("site.yml").spent.wall, 1))
    bundled, packaged = map(statistics.median, seconds.values())
    print(f"site.yml in seconds: {seconds}; with the bundle {bundled / packaged:.2f} times (goal: at most 0.6)")


if __name__ == "__main__":
    sys.exit(main("bench_bundle.py", bench))
