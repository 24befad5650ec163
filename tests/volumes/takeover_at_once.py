# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Broken: the leader takes over although the standby's machine says that its promise still holds."""

from __future__ import annotations


def apply() -> None:
    from flotilla.fleetd.cluster import promise_rule

    promise_rule.find_stop_time = lambda _left, _grace, now: now
