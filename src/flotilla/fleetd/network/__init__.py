# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The network service of a machine: its tunnels, its containers' addresses, names and isolation, and its proxy.

It is a process of its own, flotilla-network.service, so that a restart of fleetd interrupts no query for a name. The
kernel and HAProxy carry all traffic. ``view``, ``names``, ``rules`` and ``haproxy`` decide; the other modules act.
"""
