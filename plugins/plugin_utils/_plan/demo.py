# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What playbook demo.yml shows, and which machine it takes away."""

from __future__ import annotations

import dataclasses

from .hosts import Cluster, Controller, Host, Values, address, in_url


@dataclasses.dataclass(frozen=True)
class DemoPlan:
    """Where units run, and hello.service in particular.

    :ivar table: a line for each unit
    :ivar machine: id of the machine that runs hello.service
    :ivar host: what the inventory calls that
    :ivar url: of the page that it serves
    :ivar page: the text of that page, which tells it from another program's on the same port
    :ivar witness: another host, which is left when that one is lost
    """

    problems: list[str]
    table: str
    machine: str
    host: str
    url: str
    page: str
    witness: str


def plan_demo(
    _host: Host, cluster: Cluster, _controller: Controller, machines: list[Values], units: list[Values]
) -> DemoPlan:
    """fleet knows machines by id and address, Ansible by name."""
    by_address = {address(cluster.hosts[name], "fleet_public_ip"): name for name in cluster.playing}
    names = {machine["id"]: by_address.get(machine["primary_ip"]) or machine["name"] for machine in machines}

    def line(unit: Values) -> str:
        places = sorted(names[state["machine_id"]] for state in unit["states"])
        return f"{unit['name']:<20} {', '.join(places) or unit['desired_state']}\n"

    hello = next(unit["machine_id"] for unit in units if unit["name"] == "hello.service")
    serving = next(machine for machine in machines if machine["id"] == hello)
    witness = next((name for name in cluster.playing if name != names[hello]), "")
    return DemoPlan(
        problems=[] if witness else [f"{names[hello]} is the only machine, and a failover takes two: add one"],
        table="".join(map(line, units)),
        machine=hello,
        host=names[hello],
        url=f"http://{in_url(serving['primary_ip'])}:8080/",
        page=f"Hello from {serving['name']}",
        witness=witness,
    )
