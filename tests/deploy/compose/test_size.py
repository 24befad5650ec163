# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What reading a compose file costs as that grows."""

import pytest
from support.compose_files import Files

from flotilla.compose import container


def test_each_service_is_asked_equally_often_for_its_namespaces(files: Files, monkeypatch: pytest.MonkeyPatch) -> None:
    asked, joined = [], container.joined
    monkeypatch.setattr(container, "joined", lambda name, services: asked.append(name) or joined(name, services))

    def count(size: int) -> int:
        asked.clear()
        services = ", ".join(f"s{number}: {{image: x}}" for number in range(size))
        assert files.read(f"services: {{{services}}}").errors == []
        return asked.count("s0")

    assert count(8) == count(2) > 0
