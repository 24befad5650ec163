# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turns the configuration of a container into the body of ``POST /containers/create``. Pure.

The source is docker's Engine API 1.41 and later. findings/README.md has where podman differs.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from ..common.network import ENGINE_NETWORK
from ..spec.container import ContainerConfig, Gpus
from ..spec.run_options import parse_port

Json = dict[str, Any]

#: The fields of a configuration that the API takes as they are, with their names there.
_CONFIG = {
    "command": "Cmd",
    "domainname": "Domainname",
    "hostname": "Hostname",
    "labels": "Labels",
    "mac_address": "MacAddress",
    "stdin_open": "OpenStdin",
    "stop_signal": "StopSignal",
    "tty": "Tty",
    "user": "User",
    "working_dir": "WorkingDir",
}
_HOST_CONFIG = {
    "annotations": "Annotations",
    "blkio_weight": "BlkioWeight",
    "cap_add": "CapAdd",
    "cap_drop": "CapDrop",
    "cgroup": "CgroupnsMode",
    "cgroup_parent": "CgroupParent",
    "cpu_period": "CpuPeriod",
    "cpu_quota": "CpuQuota",
    "cpu_rt_period": "CpuRealtimePeriod",
    "cpu_rt_runtime": "CpuRealtimeRuntime",
    "cpu_shares": "CpuShares",
    "cpuset": "CpusetCpus",
    "cpuset_mems": "CpusetMems",
    "device_cgroup_rules": "DeviceCgroupRules",
    "dns": "Dns",
    "dns_opt": "DnsOptions",
    "dns_search": "DnsSearch",
    "extra_hosts": "ExtraHosts",
    "group_add": "GroupAdd",
    "init": "Init",
    "ipc": "IpcMode",
    "mem_limit": "Memory",
    "mem_reservation": "MemoryReservation",
    "mem_swappiness": "MemorySwappiness",
    "memswap_limit": "MemorySwap",
    "network_mode": "NetworkMode",
    "oom_kill_disable": "OomKillDisable",
    "oom_score_adj": "OomScoreAdj",
    "pid": "PidMode",
    "pids_limit": "PidsLimit",
    "privileged": "Privileged",
    "read_only": "ReadonlyRootfs",
    "runtime": "Runtime",
    "shm_size": "ShmSize",
    "storage_opt": "StorageOpt",
    "sysctls": "Sysctls",
    "tmpfs": "Tmpfs",
    "userns_mode": "UsernsMode",
    "uts": "UTSMode",
    "volumes_from": "VolumesFrom",
}
_DISK_LIMITS = {
    "blkio_weight_device": ("BlkioWeightDevice", "Weight"),
    "device_read_bps": ("BlkioDeviceReadBps", "Rate"),
    "device_read_iops": ("BlkioDeviceReadIOps", "Rate"),
    "device_write_bps": ("BlkioDeviceWriteBps", "Rate"),
    "device_write_iops": ("BlkioDeviceWriteIOps", "Rate"),
}
_HEALTH_TIMES = {
    "health_interval": "Interval",
    "health_start_interval": "StartInterval",
    "health_start_period": "StartPeriod",
    "health_timeout": "Timeout",
}
#: docker's clients, and not its daemon, know this security option.
_UNMASKED = re.compile("systempaths[=:]unconfined")


def _drop_unset(values: Json) -> Json:
    return {key: value for key, value in values.items() if value not in (None, (), [], {})}


def _to_billionths(number: float | None) -> int | None:
    return None if number is None else round(number * 1e9)


def _build_port_bindings(config: ContainerConfig) -> dict[str, list[Json]]:
    bindings: dict[str, list[Json]] = {}
    for port, step in ((one, number) for one in config.ports for number in range(one.count)):
        host = f"{port.host}-{port.last_choice}" if port.last_choice else str(port.host + step) if port.host else ""
        entries = bindings.setdefault(f"{port.target + step}/{port.protocol}", [])
        entries.append({"HostIp": port.address, "HostPort": host})
    return bindings


def _build_binds(config: ContainerConfig) -> Iterator[str]:
    for mount in (one for one in config.volumes if one.source and not one.part):
        yield f"{mount.source}:{mount.target}:{','.join(['ro' if mount.read_only else 'rw', *mount.flags])}"


def _build_subpath_mounts(config: ContainerConfig) -> Iterator[Json]:
    for mount in (one for one in config.volumes if one.part):
        place = {"Type": "volume", "Source": mount.source, "Target": mount.target, "ReadOnly": mount.read_only}
        yield place | {"VolumeOptions": {"Subpath": mount.part, "NoCopy": True}}


def _build_gpu_request(gpus: Gpus) -> Json:
    chosen = {"DeviceIDs": gpus.device_ids} if gpus.device_ids else {"Count": gpus.count}
    return {"Driver": gpus.driver, "Capabilities": [list(dict.fromkeys([*gpus.capabilities, "gpu"]))], **chosen}


def _build_devices(config: ContainerConfig, is_podman: bool) -> Json:
    named = [one.source for one in config.devices if not one.target and not is_podman]
    devices = [
        {"PathOnHost": one.source}
        | ({"PathInContainer": one.target, "CgroupPermissions": one.permissions} if one.target else {})
        for one in config.devices
        if one.source not in named
    ]
    requests = [*map(_build_gpu_request, config.gpus), *([{"Driver": "cdi", "DeviceIDs": named}] if named else [])]
    limits = {
        name: [{"Path": one.path, key: one.value} for one in getattr(config, field)]
        for field, (name, key) in _DISK_LIMITS.items()
    }
    return {"Devices": devices, "DeviceRequests": requests, **limits}


def _build_host_config(config: ContainerConfig, is_podman: bool) -> Json:
    host = {name: getattr(config, field) for field, name in _HOST_CONFIG.items()}
    host |= _build_devices(config, is_podman) | {
        "Binds": list(_build_binds(config)),
        "LogConfig": _drop_unset({"Type": config.log_driver, "Config": config.log_options}),
        "Mounts": list(_build_subpath_mounts(config)),
        "NanoCpus": _to_billionths(config.cpus),
        "PortBindings": _build_port_bindings(config),
        "SecurityOpt": [one for one in config.security_opt if is_podman or not _UNMASKED.fullmatch(one)],
        "Ulimits": [{"Name": one.name, "Soft": one.soft, "Hard": one.hard} for one in config.ulimits],
    }
    is_unmasked = len(host["SecurityOpt"]) < len(config.security_opt)
    return _drop_unset(host) | ({"MaskedPaths": [], "ReadonlyPaths": []} if is_unmasked else {})


def _build_health_check(config: ContainerConfig) -> Json:
    times = {name: _to_billionths(getattr(config, field) or None) for field, name in _HEALTH_TIMES.items()}
    return _drop_unset({"Test": config.health_test, "Retries": config.health_retries or None, **times})


def changes_health_check(config: ContainerConfig) -> bool:
    """Whether a configuration sets any part of a health check, and does not disable it."""
    return bool(_build_health_check(config)) and tuple(config.health_test or ()) != ("NONE",)


def inherit_health_check(config: ContainerConfig, of_image: Json) -> ContainerConfig:
    """Return a configuration in which the image's check fills the gaps: docker does that, and podman does not."""
    check = of_image | _build_health_check(config)
    times: Json = {field: check.get(name, 0) / 1e9 for field, name in _HEALTH_TIMES.items()}
    times["health_timeout"] = math.ceil(times["health_timeout"])  # podman refuses less than a second
    return replace(config, health_test=check.get("Test"), health_retries=check.get("Retries"), **times)


def build_endpoint(address: str, mac_address: str | None) -> Json:
    """Return the settings of a container's link to the cluster's network."""
    return _drop_unset({"IPAMConfig": {"IPv4Address": address}, "MacAddress": mac_address})


def build_request(config: ContainerConfig, image: str, address: str, is_podman: bool) -> Json:
    """Return the body that creates a container. It has no restart policy, so that only its unit starts it.

    :param config: with its files and subfolders as paths, and the variables of its ``env_file`` in ``environment``
    :param address: in the cluster's network; "" if it has none there
    """
    unset = [name for name, value in config.environment.items() if value is None]
    variables = [f"{name}={value}" for name, value in config.environment.items() if value is not None]
    ports = (*map(parse_port, config.expose), *config.ports)
    body: Json = {name: getattr(config, field) for field, name in _CONFIG.items()} | {
        "Image": image,
        "Entrypoint": None if config.entrypoint is None else config.entrypoint or [""],
        **({"Env": variables, "UnsetEnv": unset} if is_podman else {"Env": variables + unset}),
        "ExposedPorts": {f"{one.target + step}/{one.protocol}": {} for one in ports for step in range(one.count)},
        "Healthcheck": _build_health_check(config),
        "Volumes": {one.target: {} for one in config.volumes if not one.source},
    }
    host = _build_host_config(config, is_podman)
    if address:
        host["NetworkMode"] = ENGINE_NETWORK
        body["NetworkingConfig"] = {"EndpointsConfig": {ENGINE_NETWORK: build_endpoint(address, config.mac_address)}}
    return _drop_unset(body) | {"HostConfig": host}
