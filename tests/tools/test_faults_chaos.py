# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""make chaos: a seed is a plan, and what it leaves behind is judged without knowing the plan."""

import json

from faults import oracle
from faults.chaos import FAULTS, plan
from faults.oracle import Change, Run

P = "/f/"
A, B = "a" * 32, "b" * 32


def test_a_seed_gives_the_same_plan_every_time() -> None:
    assert plan(7, 5, 600) == plan(7, 5, 600)
    assert plan(7, 5, 600) != plan(8, 5, 600)


def test_an_hour_has_every_fault_on_every_host() -> None:
    rounds = plan(1, 5, 3600)
    assert sum(round_.seconds for round_ in rounds) >= 3600
    hit = {(fault.kind, fault.host) for round_ in rounds for fault in round_.faults}
    assert hit == {(kind, host) for kind in FAULTS for host in range(5)}
    assert all(len({fault.host for fault in round_.faults}) == len(round_.faults) for round_ in rounds)


def sent(revision: int, machine: str) -> Change:
    return Change(revision, f"{P}target/u", json.dumps({"machine": machine}).encode())


def life(host: str, start: float, boot: str = "1") -> Run:
    return Run("u", host, boot, f"{host}{start}", start, start + 1, stopped=True)


def test_a_unit_needs_a_reason_to_be_started() -> None:
    def found(changes: list[Change], *runs: Run) -> list[str]:
        return [str(v) for v in oracle.check_reasons(runs, ["u"], changes, P, {"h1": A, "h2": B})]

    there_and_back = [sent(1, A), sent(2, A), sent(3, B), sent(4, ""), sent(5, A)]
    assert oracle.arrivals(there_and_back, P) == {("u", A): 2, ("u", B): 1}
    assert found(there_and_back, life("h1", 1), life("h2", 3), life("h1", 5)) == []
    assert found([sent(1, A)], life("h1", 1), life("h1", 5, boot="2")) == []
    assert found([sent(1, A)], life("h1", 1), life("h1", 5)) == [
        "S3: u was started 2 times on h1, where it was sent 1 times"
    ]
