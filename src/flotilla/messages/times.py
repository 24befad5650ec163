# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Writes times as text, in UTC."""

from __future__ import annotations

import time


def format_iso_time(seconds: float) -> str:
    """Return a time since the epoch in ISO 8601, for programs; "" for 0."""
    return time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(seconds)) if seconds else ""


def time_text(seconds: float) -> str:
    """Return a time since the epoch for people."""
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(seconds))
