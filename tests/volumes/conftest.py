# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The fixtures of the tests of volumes."""

import pytest
from support.backup_server import server  # noqa: F401
from support.shared import shared
from support.shop_with_data import make_hosts, shop  # noqa: F401

lab = shared(make_hosts, pytest.Session)
