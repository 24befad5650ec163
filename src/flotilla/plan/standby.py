# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a deployment checks when it asks for a standby copy."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ..common.unit.file import requirements
from ..common.unit.records import FILES
from ..messages.releases import ClusterState
from ..messages.volumes import is_folder
from ..spec import standby
from ..spec.deployment import Deployment
from ..spec.service import Service
from .data import data_mounts, with_data

#: Paths that each machine has by itself.
_USUAL = re.compile(r"/|/(bin|lib|lib64|proc|sbin|sys|usr)|/etc/(localtime|timezone|hostname|machine-id)|.*\.sock")


def list_machine_paths(service: Service, required_only: bool = False) -> list[str]:
    """Return the devices, files and folders of the machine that a service uses.

    :param required_only: whether to leave out the writable folders, which the engine creates, and the usual paths
    """
    config = service.config
    required = (one for one in config.volumes if one.must_exist or (one.read_only and not _USUAL.fullmatch(one.source)))
    mounts = (one.source for one in (required if required_only else config.volumes))
    paths = {*mounts, *(one.source for one in config.devices), *config.env_file}
    return sorted(one for one in paths if is_folder(one) and not one.startswith(f"{FILES}/"))


def _service_errors(service: Service, external: set[str]) -> Iterator[str]:
    for mount in data_mounts(service):
        if is_folder(name := mount.source):
            yield f"{name} is a folder of the machine: mount a volume, and fill it with 'flotilla volume cp'"
        elif mount.has_device:
            yield f"{name} is a folder or disk of the machine: remove its driver_opts, and use 'flotilla volume cp'"
        elif name in external:
            yield f"{name} is external: remove that, so that the volume belongs to this application"
        elif "%" in name:
            yield f"each replica has its own {name}: deploy a service that replicates by itself as another application"
    if service.constraints.machine_id:
        yield "it could run on no other machine: remove constraints.machine_id"
    if service.constraints.sticky is False:
        yield "it would leave its data behind: remove constraints.sticky"


def errors(deployment: Deployment) -> list[str]:
    """Return why a deployment's description can have no standby."""
    asking = [one for one in deployment.services if one.standby]
    return [
        *(
            f'service {one.name}: standby is "{one.standby}": give an interval from 10s to 24h, such as 1m'
            for one in asking
            if not standby.seconds_of(one.standby)
        ),
        *(
            f"service {one.name}: global and standby are mutually exclusive: remove one"
            for one in asking
            if one.is_global
        ),
        *(
            f"service {one.name} can have no standby, as {error}"
            for one in (with_data(deployment.services) if asking else ())
            if one.standby_seconds
            for error in _service_errors(one, deployment.external)
        ),
    ]


def judge(services: Sequence[Service], state: ClusterState, new: frozenset[str]) -> tuple[list[str], list[str]]:
    """Return the errors and the warnings of services that have their ``data``, of which ``new`` do not exist yet."""
    own = {name for service in services for name in service.data}
    fenced = [one.name for one in services if one.standby_seconds]
    shared = {
        (name, unit.application or unit.name)
        for unit in (state.other_units if own else ())
        # to read what all units of the cluster ask for would take longer than the rest of the plan
        if any(one.name == "StandbySec" or (fenced and one.name == "Data") for one in unit.options)
        if (needs := requirements(unit.name, unit.options)).standby or fenced
        for name in own.intersection(needs.data)
    }
    found = [
        f"{other} uses {name} too, and a volume with a standby has one application: copy it" for name, other in shared
    ]
    if any(one.standby for one in services) and not fenced:
        found.append("standby is set, but no service has a volume: add one, or remove standby")
    if fenced and len(state.machines) + len(state.missing) < 2:
        found.append("standby needs a second machine: add one, or remove standby")
    had = {
        name
        for unit in state.own_units
        if (needs := requirements(unit.name, unit.options)).standby
        for name in needs.data
    }
    warning = f"for the standby, {', '.join(fenced)} will restart once after the release"
    if fenced and not had and 0 < state.etcd_members < 3:
        found.append(
            f"standby needs three members of etcd, as no failover is made without a quorum, and there"
            f" {'is one' if state.etcd_members == 1 else 'are two'}: add more with etcd_scale.yml, or remove standby"
        )
    staying = [
        f"service {one.name} uses {', '.join(paths)} of its machine, which no standby copy has: provide the same on"
        " the other machines"
        for one in services
        if one.standby_seconds and (paths := [path for path in list_machine_paths(one) if not _USUAL.fullmatch(path)])
    ]
    return sorted(found), [warning] * bool(fenced and own - had - new) + staying
