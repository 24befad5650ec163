# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A volume with a standby has one application, whichever of two asks for the standby."""

from types import SimpleNamespace

import pytest

from flotilla.common.unit.file import parse_unit
from flotilla.messages.releases import Application, ClusterState, StoredUnit
from flotilla.plan import standby


@pytest.mark.parametrize(("ours", "theirs"), [(0, ""), (60, ""), (0, "StandbySec=60")])
def test_a_shared_volume_is_refused_if_either_has_a_standby(ours: int, theirs: str) -> None:
    options = tuple(parse_unit(f"[X-Fleet]\nData=shared\n{theirs}\n"))
    state = ClusterState(Application("shop"), units=(StoredUnit("blog-db@1.service", "launched", options, "blog"),))
    service = SimpleNamespace(name="db", data=["shared"], standby_seconds=ours, standby=False)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(standby, "list_machine_paths", lambda _service: [])
        errors, _warnings = standby.judge([service], state, frozenset())
    assert any(error.startswith("blog uses shared too") for error in errors) == bool(ours or theirs)
