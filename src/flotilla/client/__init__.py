# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How a command reaches fleetd: its options, the ssh tunnel, the HTTP API, and waiting for units.

Standard library only.
"""

from __future__ import annotations
