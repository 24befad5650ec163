# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The fixtures of the tests of backups and clones."""

import pytest
from compose import images
from support.backup_server import server  # noqa: F401
from support.commands import ROOT
from support.lab import Lab
from support.shared import shared
from support.shop_with_data import make_hosts, shop  # noqa: F401

lab = shared(make_hosts, pytest.Session)


@pytest.fixture
def _with_postgresql(lab: Lab) -> None:
    if not all(lab.on_all("docker image ls --quiet postgres").values()):
        lab.play(ROOT / "tests/compose/images.yml", archive=str(images.archive()))
