# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The network of a machine: its tunnels, its containers' addresses, names and isolation, and its proxy.

The kernel and HAProxy carry all traffic. ``view``, ``names``, ``rules`` and ``haproxy`` decide; the other modules act.
"""
