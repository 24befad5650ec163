# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Volumes and their standby copies: their records as the API shows and changes them, and the leader's work on them.

A move is in the records of its volumes, and one transaction replaces them with those on the target. The removal of a
volume has no record, so its conflicts are judged only before it starts.
"""
