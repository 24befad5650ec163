# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Plans for services. Not in planned.py, so that tests of other decisions do not depend on the planner of services."""

from __future__ import annotations

import dataclasses
import time
import typing as t

from ansible_collections.flotilla.cluster.plugins.plugin_utils._service import changes, problems


def service_plan(
    services: t.Sequence[t.Any],
    stored: t.Any,
    group: str,
    proxies: t.Sequence[t.Any] = (),
    *more: t.Any,
    **named: t.Any,
) -> dict[str, t.Any]:
    """The changes for descriptions as users write them."""
    described, fronts, wrong = problems.read(services, proxies)
    if wrong:
        return dataclasses.asdict(changes.Changes(wrong))
    return dataclasses.asdict(changes.decide(described, stored, group, fronts, time.time(), *more, **named))
