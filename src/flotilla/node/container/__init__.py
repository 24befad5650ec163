# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The program ``container``, which runs one container as a systemd service.

Role docker installs this folder without the rest of the package, so it imports nothing from there.
"""
