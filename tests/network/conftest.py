# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Three hosts for all tests of the network, of which the third has podman."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from support import peers
from support.lab import Lab
from support.restored import restore, set_up_with_podman_on_the_third
from support.shared import shared


def _make_lab(folder: Path) -> Iterator[Lab]:
    with restore(folder, set_up_with_podman_on_the_third) as made:
        peers.prepare(made)
        yield made


lab = shared(_make_lab, pytest.Session)


@pytest.fixture
def shop(lab: Lab, tmp_path: Path) -> Iterator[peers.Application]:
    yield (made := peers.Application(lab, tmp_path / "shop"))
    lab.revive()
    made.remove()


@pytest.fixture
def other(lab: Lab, shop: peers.Application, tmp_path: Path) -> Iterator[peers.Application]:
    """A second application, which may use the first, and so is removed before it."""
    yield (made := peers.Application(lab, tmp_path / "other", "other"))
    lab.revive()
    made.remove()
