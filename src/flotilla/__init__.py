# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Flotilla: applications and systemd units over many machines, on etcd v3. docs/design.md describes the layers."""

from __future__ import annotations

# As in galaxy.yml, which is not on the machines, and in common/protocol.py; "make release" sets all three.
__version__ = "6.0.0"
