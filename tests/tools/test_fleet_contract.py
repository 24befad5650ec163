# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docs/fleet-contract.md tells the truth: each of upstream's bugs that it calls mended has a test."""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
TESTS = ROOT / "tests/fleet"
DOCUMENT = (ROOT / "docs/fleet-contract.md").read_text(encoding="utf-8")
#: The tests of each bug, by its number on that page.
BUGS = {
    1: [
        "test_upstream_bugs::test_no_endpoint_is_a_guess",
        "test_upstream_bugs::test_an_endpoint_that_refuses_holds_up_no_start",
    ],
    2: ["test_upstream_bugs::test_a_registration_without_an_answer_is_taken_up"],
    3: [
        "test_api::test_a_template_cannot_be_created_launched",
        "test_agent::test_names_that_could_do_harm_are_refused",
        "test_upstream_bugs::test_a_template_that_upstream_left_on_a_host_is_cleared_away",
    ],
    4: [
        "test_api::test_new_content_is_refused_with_a_bad_state_too",
        "test_contract[poison-put-badstate]",
        "test_contract[put-badstate-new]",
    ],
    5: ["test_contract[state-item-missing]"],
    6: ["test_contract[patch-stringvalue]", "test_api::test_metadata_operations_are_all_checked_before_any_is_applied"],
    7: [
        "test_upstream_bugs::test_units_are_unloaded_together_and_one_that_cannot_be_holds_up_none",
        "test_upstream_bugs::test_what_systemd_has_forgotten_is_unloaded_all_the_same",
    ],
    8: ["test_upstream_bugs::test_units_of_any_type_are_started_once_and_removed"],
    9: ["test_cluster::test_a_replaced_unit_never_vanishes_from_the_states"],
    10: [
        "test_agent::test_a_unit_that_was_stopped_by_hand_is_started_again",
        "test_agent::test_only_what_a_job_has_stopped_is_started_again",
    ],
    11: [
        "test_ctl::test_session",
        "test_ctl::test_flags_of_ssh",
        "test_ctl::test_ssh_to_machines_and_units",
        "test_ctl::test_command_lines",
        "test_ctl::test_session_with_instances_and_globals",
        "test_ctl::test_a_global_unit_that_fits_nowhere_ends_with_the_reason",
    ],
    12: [
        "test_upstream_bugs::test_a_stop_drains_and_a_restart_does_not",
        "test_cluster::test_a_restarted_fleetd_touches_no_unit_and_nobody_notices",
    ],
}


def named_in(module: str) -> set[str]:
    [path] = TESTS.rglob(f"{module}.py")
    tree = ast.parse(path.read_text(encoding="utf-8"))
    return {
        node.name
        for node in tree.body
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)) and node.name.startswith("test_")
    }


def differences() -> set[str]:
    """The recorded exchanges that ours answers otherwise."""
    tree = ast.parse((TESTS / "test_contract.py").read_text(encoding="utf-8"))
    for node in tree.body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "DIFFERENCES":
            assert isinstance(node.value, ast.Dict)
            return {ast.literal_eval(key) for key in node.value.keys if key is not None}
    raise AssertionError("test_contract.py has no DIFFERENCES")


def test_all_twelve_are_there() -> None:
    listed = [int(number) for number in re.findall(r"^(\d+)\. ", DOCUMENT, re.MULTILINE)]
    assert listed == sorted(BUGS) == list(range(1, 13))


@pytest.mark.parametrize("number", sorted(BUGS))
def test_the_tests_of_a_bug_are_there(number: int) -> None:
    assert BUGS[number]
    for name in BUGS[number]:
        case = re.fullmatch(r"test_contract\[(.+)\]", name)
        if case:
            assert case[1] in differences(), name
        else:
            module, _colons, test = name.partition("::")
            assert test in named_in(module), name
