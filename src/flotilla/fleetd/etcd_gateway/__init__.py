# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""etcd for applications: a gateway on each machine that gives every application its own keys of the cluster's etcd.

Containers get no access to etcd itself, as its users are no boundary: in Debian 12's etcd any client can end the leases
of machines, and a nested transaction passes the check of permissions. ``etcd grpc-proxy --namespace`` passes those
calls on, and has no JSON, which Patroni needs. ``protobuf``, ``checks`` and ``namespace`` decide, ``gateway`` acts,
``server`` and ``grpc`` speak the two protocols. ``main`` is the process, flotilla-etcd-gateway.service, and
``handover`` what it gets from the supervisor.
"""
