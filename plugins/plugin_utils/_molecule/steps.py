# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Molecule's steps create, prepare and destroy. Each returns whether it changed something, or raises HostsError."""

from __future__ import annotations

import itertools
import json
import shutil
import typing as t
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

from ...module_utils._common.layout import BUNDLE_PYTHON
from .._localhosts import cluster, render
from .._localhosts.plan import HostsError
from .._localhosts.system import Progress, write_file
from . import containers, machines
from .scenario import ADDRESS_VARIABLE, PROJECT_VARIABLE, Platform, Scenario, Values, check_local, inventory, platforms

#: How Ansible reaches a host of the layer ``immutable``, as it does one with Flatcar.
AS_CORE = {"ansible_user": "core", "ansible_become": True, "ansible_python_interpreter": BUNDLE_PYTHON}
# A connection to a machine that was killed must end by itself.
_KEEP_ALIVE = "-o ServerAliveInterval=5 -o ServerAliveCountMax=6"


def create(scenario: Scenario, progress: Progress) -> bool:
    """Create a local host for each platform, and write the inventory."""
    _require_local(scenario)
    wanted = _platforms(scenario)
    check_local(wanted)
    names: tuple[str, ...] = ()
    for (packages, suite), alike in itertools.groupby(wanted, lambda platform: (platform.packages, platform.suite)):
        names += tuple(platform.name for platform in alike)
        order = cluster.Order(scenario.cluster, hosts=len(names), names=names, packages=packages, suite=suite)
        cluster.prepare(order, progress)
    made = cluster.load(scenario.cluster)
    if (have := tuple(host.name for host in made.hosts)) != names:
        raise HostsError(
            f"the scenario already has the hosts {', '.join(have)}, and molecule.yml lists {', '.join(names)}:"
            " run 'molecule destroy' first"
        )
    control = cluster.control_directory(made.name)
    shared = {
        **render.connection(made, cluster.directory(made.name), control),
        "ansible_port": 22,
        # One connection a host for Ansible and testinfra, in the folder where it is ended with its host.
        "ansible_ssh_extra_args": f"-o ControlPath={control}/%C {_KEEP_ALIVE}",
    }
    hosts = {host.name: {**shared, "ansible_host": str(made.address(host))} for host in made.hosts}
    for platform in (one for one in wanted if one.packages == "immutable"):
        hosts[platform.name] |= AS_CORE
    changed = _write(scenario, inventory(scenario, wanted, hosts, render.ROLE_VARIABLES))
    started = [machines.machine_of(platform.name, hosts[platform.name]) for platform in wanted if platform.started]
    off = [machine for machine in started if not machine.is_running()]
    machines.start(off, progress)
    return changed or bool(off)


def prepare(scenario: Scenario, progress: Progress) -> bool:
    """Make the containers of the docker or podman driver fit for site.yml, and write the inventory."""
    _require_own_directory(scenario)
    if scenario.driver not in machines.ENGINES:
        if not scenario.inventory_file.exists():
            raise HostsError(
                f"the scenario has no machines to prepare, and its driver is {scenario.driver}: use the driver docker"
                " or podman, or check the path of playbooks/molecule/create.yml in molecule.yml"
            )
        return False  # local hosts need nothing
    wanted = _platforms(scenario)
    found = [containers.find(scenario.driver, platform.name) for platform in wanted]
    with progress.step(f"preparing {', '.join(one.name for one in found)}"), ThreadPoolExecutor() as pool:
        changed = list(pool.map(containers.prepare, found))
    for container in itertools.compress(found, changed):
        containers.reboot(container, progress)
    hosts = {one.name: {"ansible_host": one.name, ADDRESS_VARIABLE: one.address} for one in found}
    return _write(scenario, inventory(scenario, wanted, hosts, render.ROLE_VARIABLES)) or any(changed)


def destroy(scenario: Scenario, progress: Progress) -> bool:
    """Remove the local hosts, their inventory and the cluster's secrets."""
    _require_local(scenario)
    # Without a cluster, the programs that remove one may not be installed yet.
    exists = cluster.directory(scenario.cluster).exists()
    if exists:
        cluster.down(scenario.cluster, False, progress)
    scenario.inventory_file.unlink(missing_ok=True)
    if scenario.pki.exists():
        shutil.rmtree(scenario.pki)
    return exists


def written(scenario: Scenario) -> Values:
    """The group ``all`` of the inventory that create or prepare wrote; {} before that."""
    path = scenario.inventory_file
    return t.cast("Values", json.loads(path.read_text())["all"]) if path.exists() else {}


def _platforms(scenario: Scenario) -> list[Platform]:
    # Molecule's copy of molecule.yml, with base configurations merged in and variables replaced
    return platforms(yaml.safe_load((scenario.ephemeral / "molecule.yml").read_text()))


def _write(scenario: Scenario, content: Values) -> bool:
    changed = bool(written(scenario) != content["all"])
    write_file(scenario.inventory_file, json.dumps(content, indent=1) + "\n")
    return changed


def _require_local(scenario: Scenario) -> None:
    if scenario.driver in machines.ENGINES:
        raise HostsError(
            f"the driver {scenario.driver} creates and destroys its containers itself: in molecule.yml, remove the"
            " playbooks create and destroy, and use playbooks/molecule/prepare.yml as prepare"
        )
    machines.require_root()
    _require_own_directory(scenario)


def _require_own_directory(scenario: Scenario) -> None:
    """Molecule names its ephemeral directory after the last part of the project's path only."""
    owner = Path(written(scenario).get("vars", {}).get(PROJECT_VARIABLE, scenario.project))
    if owner != scenario.project:
        raise HostsError(
            f"Molecule keeps the state of this scenario in {scenario.ephemeral}, which the project {owner} is using:"
            " set MOLECULE_EPHEMERAL_DIRECTORY to a folder of this scenario's own, or run"
            f" 'MOLECULE_PROJECT_DIRECTORY={owner} molecule destroy' to remove the other project's machines"
        )
