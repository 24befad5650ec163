# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which metrics a fleetd exports."""

from __future__ import annotations

from .. import etcd as e
from ..common.unit import faults
from ..runtime.metrics import Metrics
from ..store.presence import Presence
from .agent.agent import Agent
from .leader.loop import LeaderLoop
from .leader.notices import KINDS
from .leader.notifier import Notifier


def metrics_of(leader: LeaderLoop, agent: Agent, presence: Presence, client: e.Etcd, notifier: Notifier) -> Metrics:
    """What the parts of a fleetd tell; those of upstream's that mean something here have its names."""
    metrics = Metrics()
    metrics.gauge(
        "fleet_engine_leader_start_time",
        "When this machine became leader, in seconds since the epoch; 0: it does not.",
        lambda: leader.led_since,
    )
    metrics.counted("fleet_engine_reconcile_count_total", "Plans made while leading.", lambda: leader.plans)
    metrics.counted("fleet_engine_writes_total", "Transactions with changes of a plan.", lambda: leader.writes)
    metrics.counted("fleet_etcd_requests_total", "Requests sent to etcd.", lambda: client.cluster.requests)
    metrics.gauge("fleet_machine_present", "1 while this machine is known in etcd.", lambda: bool(presence.lease))
    metrics.gauge(
        "fleet_machine_frozen", "1 while this machine refuses what etcd says.", lambda: bool(client.cluster.refusal)
    )
    metrics.gauge("fleet_units", "Units on this machine.", lambda: len(agent.local))
    metrics.gauge("fleet_units_in_trouble", "Units that cannot be made as wanted.", lambda: len(agent.errors))
    metrics.labelled(
        "fleet_machine_fault",
        "1 for each part of this machine that does not work.",
        lambda: [({"kind": kind}, kind in presence.machine.faults) for kind in faults.KINDS],
    )
    metrics.labelled(
        "fleet_warning",
        "What will fail on this machine before long, with the command that fixes it.",
        lambda: [({"text": text}, 1) for text in presence.machine.warnings],
    )
    metrics.labelled(
        "fleet_notices",
        "What needs an operator's attention in the whole cluster, by kind; fleetctl notices lists it.",
        lambda: [({"kind": kind}, sum(one.kind == kind for one in notifier.notices)) for kind in KINDS],
    )
    metrics.labelled(
        "fleet_notice",
        "When each notice first appeared, in seconds since the epoch; figures in the text change, the subject stays.",
        lambda: [
            ({"kind": one.kind, "subject": one.subject, "text": one.summary}, one.since) for one in notifier.notices
        ],
    )
    metrics.labelled(
        "fleet_unit_state",
        "1 for the state that systemd reports for each unit on this machine.",
        lambda: [
            ({"unit": name, "state": state.active}, 1)
            for name in sorted(agent.local)
            if (state := agent.state_of(name)) is not None
        ],
    )
    return metrics
