# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The fixtures of the tests of backups and clones."""

import pytest
from compose import images
from support.backup_server import server  # noqa: F401
from support.commands import ROOT
from support.lab import Lab
from support.shop_with_data import lab, shop  # noqa: F401


@pytest.fixture
def _with_postgresql(lab: Lab) -> None:  # noqa: F811
    if not all(lab.on_all("docker image ls --quiet postgres").values()):
        lab.play(ROOT / "tests/compose/images.yml", archive=str(images.archive()))
