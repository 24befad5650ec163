# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""sudo and setuid programs work in a container as under docker compose, unless somebody has forbidden that."""

import pytest
from support.played_engine import Machine

LIFTED = "no-new-privileges=false"


@pytest.mark.parametrize(
    ("defaults", "own", "expected"),
    [
        (f'["{LIFTED}"]', ["label=disable"], ["label=disable", LIFTED]),
        (f'["{LIFTED}"]', ["no-new-privileges:true"], ["no-new-privileges:true"]),
        (f'["{LIFTED}"]', ["no-new-privileges"], ["no-new-privileges"]),
        ("[]", [], None),
    ],
)
def test_only_the_default_of_the_role_is_lifted(machine: Machine, defaults, own, expected):
    (machine.root / "defaults").write_text(f'{{"security_opt": {defaults}}}')
    assert machine.call("run", machine.write_spec({"security_opt": own}, EXIT="0")).wait(30) == 0
    assert machine.containers["c1"]["HostConfig"].get("SecurityOpt") == expected
