# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The seed and the extent of all that tests leave to chance. They are fixed, so the same code gets the same test."""

import os

SEED = int(os.environ.get("TEST_SEED", "1"))
"""``TEST_SEED=NUMBER`` draws other faults, and other moments for them."""
HISTORIES = int(os.environ.get("HISTORIES", "60"))
"""How many histories of a cluster each of the two large state machines tries. ``HISTORIES=2000`` searches further."""
