# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Whether an update starts the new container beside the old one, or has to stop the old one first.

The planner finds ports and volumes by searching the command line that it has rendered. The tests that are expected to
fail show where that search is wrong; they are to pass once it computes them from the service's description.
"""

from __future__ import annotations

import re
import typing as t

import pytest
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned_services import service_plan


def misread(keys: dict[str, t.Any], way: str, reason: str) -> t.Any:
    return pytest.param(keys, way, marks=pytest.mark.xfail(strict=True, raises=AssertionError, reason=reason))


@pytest.mark.parametrize(
    ("keys", "way"),
    [
        ({"health": {"command": "curl http://localhost/"}}, "beside"),
        ({"arguments": ["-v", "data:/data"]}, "instead"),
        ({"arguments": ["-p", "81:81"]}, "instead"),
        misread({"health": {"command": "curl -v http://localhost/"}}, "beside", "curl's -v is taken for a volume"),
        misread({"arguments": ["--volumes-from", "store"]}, "instead", "--volumes-from is not seen as volumes"),
        misread({"arguments": ["-p", "81-82:81-82"]}, "instead", "a range of ports is not seen as ports"),
    ],
)
def test_only_ports_and_volumes_make_an_update_stop_the_old_container(keys: dict[str, t.Any], way: str) -> None:
    # a plan that is refused has no units, which is another error than the expected one
    unit = service_plan([{"name": "web", "image": "example/web:1", **keys}], [], "shop")["units"][0]
    assert re.findall(r"^ExecReload=.* --update (\w+)", unit["content"], re.MULTILINE)[0] == way
