# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The daemon on every machine: HTTP API, leader (which places units) and agent (which runs them)."""

from .. import runtime  # noqa: F401 (it has to come before aiohttp)
