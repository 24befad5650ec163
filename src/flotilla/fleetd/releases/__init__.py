# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Applications in the cluster: their releases in etcd, and the leader's job that rolls them out.

A request holds no unit. A client sends it twice, for the plan and for the release, and fleetd validates and plans it
both times. The client validates too, to fail before a long build. Project files above 64 kB travel separately, in
pieces, which etcd has outside the prefix that fleetd watches.

Each name, port, host name and volume has one owner. The transaction that stores a release fails if any application has
got one meanwhile. fleetd then runs the planner on the newer state, and starts over only if the result differs. The
leader takes every later step, also those on certificates, databases and volumes.
"""

from __future__ import annotations
