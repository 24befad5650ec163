# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The configuration of a container, whatever the engine. Fields are named as compose's keys, where it has any."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, TypeVar, cast

from ..common.lazy_dataclass import dataclass
from ..common.unit.records import REMOTE_TYPES

T = TypeVar("T")
ENGINE_SOCKETS = frozenset({"/run/docker.sock", "/var/run/docker.sock", "/run/podman/podman.sock"})


@dataclass(frozen=True)
class Mount:
    """A volume or a path of the machine, and the path at which a container sees it.

    :ivar source: "" for an anonymous volume
    :ivar subfolder: the folder inside the volume that is mounted; "" for all of it
    :ivar options: of the volume's driver, each as ``KEY=VALUE``
    :ivar flags: of the mount, such as ``nocopy``, ``z`` or ``rshared``
    :ivar must_exist: whether a missing path is an error; else the engine makes a folder there
    :ivar file: the name of the one file in the volume, or in its ``subfolder``, that is mounted; "" for the folder
    """

    source: str
    target: str
    read_only: bool = False
    subfolder: str = ""
    driver: str = "local"
    options: tuple[str, ...] = ()
    flags: tuple[str, ...] = ()
    must_exist: bool = False
    file: str = ""

    @property
    def part(self) -> str:
        """The path inside the volume of what is mounted; "" for all of it."""
        return f"{self.subfolder}/{self.file}".strip("/")

    @property
    def is_on_machine(self) -> bool:
        """Whether only containers of one machine see the same files in it: it is on no file server."""
        return self.driver == "local" and not any(f"type={kind}" in self.options for kind in REMOTE_TYPES)

    @property
    def is_local(self) -> bool:
        """Whether its data are on the machine's own disk, and not in memory or on a file server."""
        return self.is_on_machine and "type=tmpfs" not in self.options

    @property
    def has_device(self) -> bool:
        """Whether its driver mounts a folder or a disk, and only while a container runs."""
        return any(one.startswith("device=") for one in self.options)


@dataclass(frozen=True)
class Port:
    """A port of a container that the engine publishes on its machine.

    :ivar host: the machine's port; 0 for any
    :ivar last_choice: if not 0, the engine takes any free port from ``host`` to this one
    :ivar count: how many consecutive ports are published, from ``target`` and ``host`` on
    """

    target: int
    host: int = 0
    address: str = ""
    protocol: str = "tcp"
    last_choice: int = 0
    count: int = 1

    def __str__(self) -> str:
        def format_range(first: int, last: int) -> str:
            return f"{first}-{last}" if last > first else str(first)

        address = f"[{self.address}]" if ":" in self.address else self.address
        host = format_range(self.host, self.last_choice or self.host + self.count - 1) if self.host else ""
        protocol = "" if self.protocol == "tcp" and (host or address) else f"/{self.protocol}"
        return f"{address}:{host}:{format_range(self.target, self.target + self.count - 1)}{protocol}".lstrip(":")


@dataclass(frozen=True)
class Device:
    """A device of the machine. Without ``target``, ``source`` is a name of the Container Device Interface."""

    source: str
    target: str = ""
    permissions: str = "rwm"


@dataclass(frozen=True)
class DiskLimit:
    """A weight, or bytes or operations a second, on the block device at ``path``."""

    path: str
    value: int


@dataclass(frozen=True)
class Ulimit:
    """A limit of setrlimit(2); -1 is none."""

    name: str
    soft: int
    hard: int


@dataclass(frozen=True)
class Gpus:
    """A request for accelerators: those with these ids, or else ``count`` of them (-1 for all)."""

    driver: str = ""
    count: int = -1
    device_ids: tuple[str, ...] = ()
    capabilities: tuple[str, ...] = ()


def _declare(option: str, default: Any = None) -> Any:
    """Return a field that this option of ``docker run`` sets; a ``default`` of {} makes it a mapping."""
    # pylint: disable=invalid-field-call  # the caller is a dataclass
    if default == {}:
        return dataclasses.field(default_factory=dict, metadata={"option": option})
    return dataclasses.field(default=default, metadata={"option": option})


@dataclass(frozen=True, kw_only=True)
class ContainerConfig:
    """What is None or empty is left to the image and the engine. Sizes are in bytes, and times in seconds."""

    annotations: Mapping[str, str] = _declare("--annotation", {})
    blkio_weight: int | None = _declare("--blkio-weight")
    blkio_weight_device: Sequence[DiskLimit] = _declare("--blkio-weight-device", ())
    cap_add: Sequence[str] = _declare("--cap-add", ())
    cap_drop: Sequence[str] = _declare("--cap-drop", ())
    cgroup: str | None = _declare("--cgroupns")
    cgroup_parent: str | None = _declare("--cgroup-parent")
    command: Sequence[str] = ()
    container_name: str | None = _declare("--name")
    cpu_period: int | None = _declare("--cpu-period")
    cpu_quota: int | None = _declare("--cpu-quota")
    cpu_rt_period: int | None = _declare("--cpu-rt-period")
    cpu_rt_runtime: int | None = _declare("--cpu-rt-runtime")
    cpu_shares: int | None = _declare("--cpu-shares")
    cpus: float | None = _declare("--cpus")
    cpuset: str | None = _declare("--cpuset-cpus")
    cpuset_mems: str | None = _declare("--cpuset-mems")
    device_cgroup_rules: Sequence[str] = _declare("--device-cgroup-rule", ())
    device_read_bps: Sequence[DiskLimit] = _declare("--device-read-bps", ())
    device_read_iops: Sequence[DiskLimit] = _declare("--device-read-iops", ())
    device_write_bps: Sequence[DiskLimit] = _declare("--device-write-bps", ())
    device_write_iops: Sequence[DiskLimit] = _declare("--device-write-iops", ())
    devices: Sequence[Device] = _declare("--device", ())
    dns: Sequence[str] = _declare("--dns", ())
    dns_opt: Sequence[str] = _declare("--dns-option", ())
    dns_search: Sequence[str] = _declare("--dns-search", ())
    domainname: str | None = _declare("--domainname")
    entrypoint: Sequence[str] | None = _declare("--entrypoint")
    """An empty one removes that of the image."""
    env_file: Sequence[str] = _declare("--env-file", ())
    """Paths on the machine. ``environment`` wins over what they hold."""
    environment: Mapping[str, str | None] = _declare("--env", {})
    """None removes a variable of the image."""
    expose: Sequence[str] = _declare("--expose", ())
    extra_hosts: Sequence[str] = _declare("--add-host", ())
    gpus: Sequence[Gpus] = _declare("--gpus", ())
    group_add: Sequence[str] = _declare("--group-add", ())
    health_interval: float | None = _declare("--health-interval")
    health_retries: int | None = _declare("--health-retries")
    health_start_interval: float | None = _declare("--health-start-interval")
    health_start_period: float | None = _declare("--health-start-period")
    health_test: Sequence[str] | None = _declare("--health-cmd")
    """As in a compose file: NONE, or CMD or CMD-SHELL with the command."""
    health_timeout: float | None = _declare("--health-timeout")
    hostname: str | None = _declare("--hostname")
    init: bool | None = _declare("--init")
    ipc: str | None = _declare("--ipc")
    labels: Mapping[str, str] = _declare("--label", {})
    log_driver: str | None = _declare("--log-driver")
    log_options: Mapping[str, str] = _declare("--log-opt", {})
    mac_address: str | None = _declare("--mac-address")
    mem_limit: int | None = _declare("--memory")
    mem_reservation: int | None = _declare("--memory-reservation")
    mem_swappiness: int | None = _declare("--memory-swappiness")
    memswap_limit: int | None = _declare("--memory-swap")
    network_mode: str | None = _declare("--network")
    oom_kill_disable: bool | None = _declare("--oom-kill-disable")
    oom_score_adj: int | None = _declare("--oom-score-adj")
    pid: str | None = _declare("--pid")
    pids_limit: int | None = _declare("--pids-limit")
    platform: str | None = _declare("--platform")
    ports: Sequence[Port] = _declare("--publish", ())
    privileged: bool | None = _declare("--privileged")
    read_only: bool | None = _declare("--read-only")
    runtime: str | None = _declare("--runtime")
    security_opt: Sequence[str] = _declare("--security-opt", ())
    shm_size: int | None = _declare("--shm-size")
    stdin_open: bool | None = _declare("--interactive")
    stop_signal: str | None = _declare("--stop-signal")
    storage_opt: Mapping[str, str] = _declare("--storage-opt", {})
    sysctls: Mapping[str, str] = _declare("--sysctl", {})
    tmpfs: Mapping[str, str] = _declare("--tmpfs", {})
    """The options of each mount, by its path."""
    tty: bool | None = _declare("--tty")
    ulimits: Sequence[Ulimit] = _declare("--ulimit", ())
    user: str | None = _declare("--user")
    userns_mode: str | None = _declare("--userns")
    uts: str | None = _declare("--uts")
    volumes: Sequence[Mount] = _declare("--volume", ())
    volumes_from: Sequence[str] = _declare("--volumes-from", ())
    working_dir: str | None = _declare("--workdir")

    @property
    def mounts(self) -> list[Mount]:
        """Its volumes, and its file systems in memory as mounts without a source."""
        return [*self.volumes, *(Mount("", path.rstrip("/")) for path in self.tmpfs)]

    @property
    def reads_socket(self) -> bool:
        """Whether the container has the engine's socket."""
        return any(mount.source in (*ENGINE_SOCKETS, "/run", "/var/run") for mount in self.volumes)


#: The name of the field that each option of ``docker run`` sets.
FIELDS = {one.metadata["option"]: one.name for one in dataclasses.fields(ContainerConfig) if one.metadata}


def merge_configs(*configs: ContainerConfig) -> ContainerConfig:
    """Return one configuration: lists and mappings add up, and of other values the last that is set counts."""
    values: dict[str, Any] = {}
    for field in dataclasses.fields(ContainerConfig):
        given = [value for config in configs if (value := getattr(config, field.name)) is not None]
        if field.default is None:
            values[field.name] = given[-1] if given else None
        elif field.default == ():
            values[field.name] = tuple(item for items in given for item in items)
        else:
            values[field.name] = {key: value for mapping in given for key, value in mapping.items()}
    return ContainerConfig(**values)


def map_texts(value: T, change: Callable[[str], str]) -> T:
    """Return a copy of a dataclass, mapping or list with each text changed, at any depth and in keys too."""
    result: object = value
    if isinstance(value, str):
        result = change(value)
    elif isinstance(value, Mapping):
        result = {map_texts(key, change): map_texts(inner, change) for key, inner in value.items()}
    elif isinstance(value, (list, tuple)):
        result = type(value)(map_texts(inner, change) for inner in value)
    elif dataclasses.is_dataclass(value):
        names = (field.name for field in dataclasses.fields(value))  # vars() has cached properties too
        result = cast("Any", type(value))(**{name: map_texts(getattr(value, name), change) for name in names})
    return cast("T", result)


def list_changes(old: ContainerConfig, new: ContainerConfig) -> Iterator[str]:
    """Yield the names of the fields in which two configurations differ."""
    return (name for name, value in vars(old).items() if value != getattr(new, name))
