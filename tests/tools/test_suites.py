# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The table of suites: what a path selects, what voids a result, and what lint refuses."""

import pytest
from checkout import ROOT, project_files
from suites import TABLE, Table

TEXT = """
always = ["lint"]
harness = ["Makefile"]
[suites]
lint = { budget = [1, 1] }
test-data = { budget = [30, 20], files = ["tests/data/**"] }
test-data-core = { budget = [3, 2], part_of = "test-data" }
test-net = { budget = [40, 110] }
test-matrix = { budget = [20, 20], alone = true }
[groups]
core = ["test-data-core"]
[paths]
"src/*" = ["core"]
"src/{disks,copies}/*" = ["core", "test-data"]
"src/net/*" = ["test-net"]
"{Makefile,*.md}" = []
"""
SMALL = Table.parse(TEXT)
FILES = ["Makefile", "README.md", "src/disks/a.py", "src/main.py", "src/net/b.py", "tests/data/deep/.c"]


@pytest.mark.parametrize(
    ("changed", "suites"),
    [
        ("README.md", "lint"),
        ("src/main.py", "test-data-core lint"),
        ("src/copies/deleted.py", "test-data lint"),
        ("tests/data/deep/.c src/net/b.py", "test-net test-data lint"),
    ],
)
def test_a_change_selects_the_suites_of_its_rows_and_no_part_beside_its_whole(changed, suites):
    assert SMALL.select(changed.split()) == suites.split()


@pytest.mark.parametrize(
    ("suite", "others"),
    [
        ("lint", ""),
        ("test-data", "README.md src/net/b.py"),
        ("test-data-core", "README.md src/net/b.py"),
        ("test-net", "README.md src/disks/a.py src/main.py tests/data/deep/.c"),
        ("test-matrix", "README.md tests/data/deep/.c"),
    ],
)
def test_the_inputs_of_a_suite(suite, others):
    assert sorted({*FILES} - {*SMALL.find_inputs(suite, FILES)}) == others.split()


@pytest.mark.parametrize(
    ("text", "files", "targets", "fault"),
    [
        (TEXT, [*FILES, "src/new/a.py"], SMALL.suites, "src/new/a.py is in no row"),
        (TEXT, FILES[:-1], SMALL.suites, "tests/data/** matches no file"),
        (TEXT, FILES, [*SMALL.suites, "test-new"], "the target test-new is missing from [suites]"),
        (TEXT, FILES, list(SMALL.suites)[1:], "lint is no target"),
        (TEXT.replace('["test-net"]', '["test-net", "test-data"]'), FILES, SMALL.suites, "src/net/b.py needs 66 min"),
        (TEXT.replace('["test-net"]', '["test-net", "test-matrix"]'), FILES, SMALL.suites, "needs 76 minutes"),
    ],
)
def test_lint_names_each_fault(text, files, targets, fault):
    assert list(SMALL.find_faults(FILES, SMALL.suites)) == []
    (found,) = Table.parse(text).find_faults(files, targets)
    assert fault in found


@pytest.mark.parametrize(
    ("right", "wrong", "cause"),
    [('["test-net"]', '["test-nte"]', "names test-nte, which"), ("alone", "lone", "lone"), ("[groups]", "[", "line")],
)
def test_a_mistake_in_the_table_is_named(right, wrong, cause):
    with pytest.raises(ValueError, match=cause):
        Table.parse(TEXT.replace(right, wrong))


def test_no_row_of_ours_takes_in_a_new_package_or_role():
    new = ["src/flotilla/new/a.py", "src/flotilla/fleetd/new/a.py", "plugins/module_utils/_new/a.py", "roles/new/a.yml"]
    table = Table.parse((ROOT / TABLE).read_text())
    faults = table.find_faults([*project_files(ROOT), *new], table.suites)
    assert [fault.split()[0] for fault in faults] == new
