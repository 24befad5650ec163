# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A replica fails over freely until the cluster has a record of the project files that it has written to."""

import pytest

from flotilla.common.unit.file import parse_unit
from flotilla.fleetd.leader.notices import of_volumes
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.fleetd.leader.scheduler import plan
from flotilla.messages.volumes import Volume
from flotilla.store.keys import Keys
from flotilla.store.model import LAUNCHED, Machine, Target, Unit

WEB, TEXT = "web@1.service", "[X-Fleet]\nStartFirst=true\n[X-Flotilla]\nGroup=shop\nDataIfWritten=other conf\n"


@pytest.mark.parametrize(
    ("records", "machine", "notices"),
    [
        ([], "b", 0),
        ([Volume("conf", "lost")], "lost", 0),
        ([Volume("conf", "c", previous=("lost",))], "c", 0),
        ([Volume("conf", "c")], "b", 1),  # those of another replica
    ],
)
def test_where_a_replica_goes_when_its_machine_is_lost(records: list[Volume], machine: str, notices: int) -> None:
    image = ClusterRecords(Keys("/fleet/"))
    image.units[WEB], image.targets[WEB] = Unit(WEB, tuple(parse_unit(TEXT)), LAUNCHED), Target("lost")
    image.presence |= {name: Machine(name) for name in "bc"}
    image.volumes |= {one.key: one for one in records}
    (change,) = plan(image.to_scheduler_input())
    assert change.target
    image.targets[WEB] = change.target
    assert (change.target.machine, len([*of_volumes(image)])) == (machine, notices)


@pytest.mark.parametrize(("holder", "machine"), [("", "c"), ("c", "b")])
def test_a_replica_that_is_made_again_goes_to_the_data_that_no_other_has(holder: str, machine: str) -> None:
    image = ClusterRecords(Keys("/fleet/"))
    image.units |= {name: Unit(name, tuple(parse_unit(TEXT)), LAUNCHED) for name in (WEB, "web@2.service")}
    image.targets |= {"web@2.service": Target(holder)} if holder else {}
    image.presence |= {name: Machine(name) for name in "bc"}
    image.volumes["c", "conf"] = Volume("conf", "c", "shop", used=True)
    assert [one.target.machine for one in plan(image.to_scheduler_input()) if one.name == WEB and one.target] == [
        machine
    ]


def place(text: str, targets: dict[str, str], records: list[Volume]) -> list[str]:
    """Return the machines of two replicas on a cluster of three."""
    image, names = ClusterRecords(Keys("/fleet/")), (WEB, "web@2.service")
    image.units |= {name: Unit(name, tuple(parse_unit(text)), LAUNCHED) for name in names}
    image.targets |= {name: Target(machine) for name, machine in targets.items()}
    image.presence |= {name: Machine(name) for name in "abc"}
    image.volumes |= {one.key: one for one in records}
    for _round in range(2):  # a replica first leaves its machine
        image.targets |= {one.name: one.target for one in plan(image.to_scheduler_input()) if one.target}
    return [image.targets[name].machine for name in names]


@pytest.mark.parametrize(
    ("mark", "written", "machines"),
    [("SharedIfWritten=true", "c", "cc"), ("SharedIfWritten=true", "bc", "bc"), ("", "c", "bc")],
)
def test_replicas_that_share_files_meet_at_the_first_write(mark: str, written: str, machines: str) -> None:
    records = [Volume("conf", machine, "shop", used=True) for machine in written]
    assert place(f"{TEXT}{mark}\n", {WEB: "b", "web@2.service": "c"}, records) == list(machines)


def test_replicas_run_only_on_the_machines_that_they_name() -> None:
    assert sorted(place("[X-Fleet]\nMachineIn=b\nMachineIn=c\n", {WEB: "a"}, [])) == ["b", "c"]
