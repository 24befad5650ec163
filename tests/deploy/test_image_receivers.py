# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which machines a deployment waits for while an image without a registry is copied."""

from typing import Any

import pytest

from flotilla.deploy.images import choose_receivers
from flotilla.messages.releases import Application, ClusterMachine, ClusterState, ImagePin, StoredUnit
from flotilla.spec.deployment import Deployment
from flotilla.spec.service import Constraints, Service


@pytest.mark.parametrize(
    ("keys", "running", "receivers"),
    [
        ({}, "", "b"),
        ({}, "d", "d"),
        ({"replicas": 3}, "e", "bce"),
        ({"volumes": ["data:/data"]}, "", "bcde"),
        ({"volumes": ["data:/data"]}, "d", "d"),
        ({"volumes": ["data:/data"], "standby": "1m"}, "d", "bcde"),
        ({"is_global": True}, "d", "bcde"),
        ({"constraints": Constraints(metadata=["box=d", "box=e"])}, "d", "de"),
        ({"constraints": Constraints(machine_id="e")}, "d", "de"),
        ({"constraints": Constraints(machine_id="a")}, "a", "b"),
    ],
)
def test_only_machines_with_replicas_and_a_spare_one(keys: dict[str, Any], running: str, receivers: str) -> None:
    machines = tuple(ClusterMachine(one, metadata={"box": one}) for one in "abcde")
    units = tuple(StoredUnit("web@1.service", "launched", application="shop", last_machine=one) for one in running)
    state = ClusterState(Application("shop"), units=units, machines=machines)
    deployment = Deployment("shop", [Service(name="web", image="web", **keys)])
    assert choose_receivers(ImagePin("web", built_from="x"), deployment, state, ["a"]) == [*receivers]


def test_the_spare_machine_is_the_one_with_fewest_units_of_any_application() -> None:
    machines = tuple(ClusterMachine(one, omitted_units=count) for one, count in {"a": 0, "b": 2, "c": 1}.items())
    state = ClusterState(Application("shop"), machines=machines)
    deployment = Deployment("shop", [Service(name="web", image="web")])
    assert choose_receivers(ImagePin("web", built_from="x"), deployment, state, ["a"]) == ["c"]
