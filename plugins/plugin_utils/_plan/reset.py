# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How a host loses all that the roles have brought, and gets back what was there before."""

from __future__ import annotations

import dataclasses
import typing as t

from ...module_utils._common.config import ETCD_WAITS, normal_prefix
from ...module_utils._common.network import KEY_DIRECTORY
from ...module_utils._host.before import replaced_path
from . import discovery, etcd_programs, firewall, netboot, network, os_updates
from .hosts import Cluster, Controller, Host, Values
from .removal import removed, stopped


@dataclasses.dataclass(frozen=True)
class ResetPlan:
    """Services, as ``flotilla.cluster.host_service`` takes them.

    :ivar first: fleet, which has to stop before its units do, as those need docker for it; and Zincati, which reads
        its old settings only when it starts
    :ivar etcd_keys: what etcd would go on knowing of the machine, as ``flotilla.cluster.etcd_kv`` takes it; [] when
        etcd goes, too
    :ivar services: all of them, with their files, data, keys and certificates
    """

    problems: list[str]
    warnings: list[str]
    first: list[dict[str, t.Any]]
    etcd_keys: list[dict[str, t.Any]]
    services: list[dict[str, t.Any]]


def _data(host: Host, present: Values, unit: str) -> list[str]:
    """Return the data and certificates of a service. They stay if it was never ours, as they may be somebody else's."""
    pki = host.values["pki_host_directory"]
    # by name, as others may have keys in a folder of the user's choice
    names = [*present["pki"]["authorities"], *(one["name"] for one in present["pki"]["options"]["certificates"])]
    certificates = [f"{pki}/.seal", *(f"{pki}/{name}{suffix}" for name in names for suffix in (".crt", ".key"))]
    data = {"etcd.service": [host.values["etcd_data_dir"]], "fleet.service": ["/etc/fleet", "/run/fleet"]}
    return [*data[unit], *certificates] if unit in data else []


def _shared_folders(host: Host) -> dict[str, t.Any]:
    """Return the folders that only this collection uses, as a service without a unit: they go whatever the host ran."""
    # the bundle stays, as packages do
    releases = etcd_programs.ROOT if host.layout.has_bundle else "/opt/flotilla"
    kinds = ("access", "alarms", "backup-copies", "images", "spools", "standby", "updates", "volumes", "network")
    state = [f"/var/lib/flotilla/{name}" for name in kinds]
    others = ["/etc/flotilla", "/var/cache/flotilla/restic", "/run/flotilla-network", KEY_DIRECTORY, ETCD_WAITS]
    return removed({"name": "flotilla-reset.service"}, [releases, host.layout.library, *state, *others])


def _keys(host: Host) -> list[dict[str, t.Any]]:
    """All others of a machine end with its lease."""
    prefix, machine = normal_prefix(host.values["fleet_etcd_key_prefix"]), host.facts["machine_id"]
    kinds = ("drain", "peer", "endpoints", "requests", "promisers", "away")
    single = [{"key": f"{prefix}{kind}/{machine}"} for kind in kinds]
    return [*single, {"key": f"{prefix}metadata/{machine}/", "prefix": True}]


def _beside() -> list[dict[str, t.Any]]:
    """The services of roles discovery and netboot. On a host that has no record of them they change nothing."""
    data = {discovery.STORE: [f"{discovery.DATA}/member"]}
    return [
        removed({"name": name, "files": [{"path": f"/etc/systemd/system/{name}"}]}, data.get(name, ()))
        for name in (discovery.FACE, discovery.STORE, netboot.DHCP, netboot.HTTP)
    ]


def _without_secrets(fleet: Values) -> dict[str, t.Any]:
    """fleet's service, whose secret files are removed and never restored."""
    secrets = [file["path"] for file in fleet["files"] if file.get("sensitive")]
    others = [file for file in fleet["files"] if file["path"] not in secrets]
    gone = [*fleet["absent"], *secrets]
    return {**fleet, "files": others, "absent": [*gone, *map(replaced_path, gone)]}


def plan_reset(host: Host, cluster: Cluster, controller: Controller, present: Values) -> ResetPlan:
    """Decide about one host.

    :arg present: what ``flotilla.cluster.cluster_plan`` says that the host has
    """
    fleet = [service for service in present["services"] if service["name"] == "fleet.service"]
    services = [*(service for service in present["services"] if service not in fleet), *map(_without_secrets, fleet)]
    # It goes last, when nothing is left behind its ports, and also if it is switched off by now.
    services = [service for service in services if service["name"] != firewall.UNIT]
    if host.path("network_role")["kind"] != "absent" and all(one["name"] != network.UNIT for one in services):
        services.insert(0, network.installed(host))
    zincati = [{"name": one["name"], "state": "stopped"} for one in services if one["name"] == os_updates.ZINCATI]
    stays = {*cluster.group(host.values["etcd_group"])} - {*cluster.playing}
    return ResetPlan(
        problems=[],
        warnings=[
            f"{host.name} is a member of etcd, and the others will count it as lost: run etcd_replace.yml -e"
            f" etcd_replace_host={host.name} to have it back, or etcd_scale.yml with another host in its place"
        ]
        # one that etcd_scale.yml has taken out has its data beside
        if host.path("etcd_data")["kind"] != "absent" and stays
        else [],
        first=[*map(stopped, fleet), *zincati],
        etcd_keys=_keys(host) if fleet and stays else [],
        services=[
            *(removed(service, _data(host, present, service["name"])) for service in services),
            *_beside(),
            firewall.taken_away(host),
            _shared_folders(host),
        ],
    )
