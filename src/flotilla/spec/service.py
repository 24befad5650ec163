# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A service as the user describes it.

Each field made with ``key`` is a key of ``service_list``; ``make docs`` copies its text into the role's specification,
which is why those texts have Ansible's markup. Where a field is 0 or empty, the user has said nothing.
"""

from __future__ import annotations

import dataclasses
import functools
import posixpath
import re
from collections.abc import Mapping, Sequence
from enum import StrEnum

from ..common.lazy_dataclass import dataclass
from ..common.network import DRAIN_SECONDS, ETCD_ENDPOINT
from .container import ContainerConfig, merge_configs
from .keys import key
from .project_files import ProjectFiles
from .replica import START_FIRST, STOP_FIRST, PlacedFile
from .run_options import parse_arguments, parse_port, parse_size, parse_volume

# address:host:container/protocol, of which only the third is needed
PORT = re.compile(
    r"(?:(?:(?P<address>\[[0-9a-fA-F:]+\]|[0-9]+(?:\.[0-9]+){3}):)?(?P<host>[0-9]+):)?(?P<container>[0-9]+)(?:/(?P<protocol>tcp|udp|sctp))?"
)
#: That of a job which has none of its own.
TIME_LIMIT = "12h"


class PathKind(StrEnum):
    """What a path of the machine is to a service that mounts it."""

    DATA = "data"
    """A service writes to it, and all that mount it run where it is."""
    COMMON = "common"
    """Each machine has its own, which is not moved, saved or removed."""
    SOUGHT = "sought"
    """The same, but not all machines have it. They are asked again at each deployment."""


@dataclass(frozen=True, kw_only=True)
class File:
    """A file in the containers of a service."""

    path: str = key("Where containers see it, such as V(/run/secrets/db).")
    content: str = key("Its content, at most 16 MB.", secret=True)
    mode: str = key("Its mode. It belongs to root.", default="0444", guard=True)


@dataclass(frozen=True, kw_only=True)
class Health:
    """The health check of a service."""

    command: object = key(
        "Command in the container, which exits with 0 when healthy. A string runs in the container's shell; a list"
        " needs no shell.",
        default="",
    )
    from_image: bool = key(
        "In place of C(command), whether to wait for the image's own health check, with its own timing. An image"
        " without one fails.",
        default=False,
    )
    interval: int = key("Seconds between two checks.", default=0, shown_default=5)
    timeout: int = key("Seconds that a check may take.", default=0, shown_default=5)
    retries: int = key(
        "How many checks in a row have to fail before a replica counts as unhealthy.", default=0, shown_default=3
    )
    start_period: int = key("Seconds in which failed checks of a new version do not count.", default=0)

    def to_config(self) -> ContainerConfig:
        """Return the check as a container has it; nothing for that of the image."""
        if not (command := self.command):
            return ContainerConfig()
        return ContainerConfig(
            health_test=("CMD", *map(str, command)) if isinstance(command, list) else ("CMD-SHELL", str(command)),
            health_interval=self.interval or 5,
            health_timeout=self.timeout or 5,
            health_retries=self.retries or 3,
            health_start_period=self.start_period or None,
        )


@dataclass(frozen=True, kw_only=True)
class Constraints:
    """Where the replicas of a service may run."""

    metadata: Sequence[str] = key(
        "C(KEY=VALUE) of a machine's metadata. With several values for a key, any one of them matches.",
        default=(),
        guard=True,
    )
    machine_id: str = key("Id of the machine, or a prefix of it.", default="", guard=True)
    machine_of: str = key("Unit on whose machine it runs.", default="", guard=True)
    conflicts: Sequence[str] = key("Units, as patterns, with which it shares no machine.", default=(), guard=True)
    spread_by: str = key("Key of the machines' metadata over whose values replicas are spread.", default="", guard=True)
    max_per_machine: int = key("Maximum number of replicas per machine.", default=0)
    sticky: bool | None = key(
        "Whether a replica waits for its machine instead of moving. That is the default for one with volumes. With"
        " V(false) it starts elsewhere without its data when its machine is lost or drained.",
        default=None,
    )
    single: bool = key(
        "Whether to guarantee that no second replica runs while the first is partitioned, at the cost of a slower"
        " failover.",
        default=False,
    )


@dataclass(frozen=True, kw_only=True)
class Resources:
    """What each replica of a service may use."""

    memory: str = key("Memory, such as V(256m).", default="", guard=True)
    cpus: float | None = key("CPUs, such as V(0.5).", default=None)


@dataclass(frozen=True)
class Retries:
    """How often a replica is restarted at ``most``. A run of ``window`` seconds begins the count anew; 0: a day."""

    most: int
    window: int = 0


@dataclass(frozen=True, kw_only=True)
class Service:
    """An entry of ``service_list``."""

    name: str = key(
        "Name of the service. Its units are called C(NAME@1.service) and so on, or C(NAME.service) when it is global."
    )
    image: str = key(
        "The image, with its tag or digest. A release runs the digest that the tag stands for when it is made."
    )
    command: Sequence[str] = key(
        "Command in the container, as a list of arguments. The default is the image's own.", default=()
    )
    replicas: int | None = key("Number of replicas. The default is 1. They are spread over the machines.", default=None)
    is_global: bool = key(
        "Whether one replica runs on each machine that matches, including machines that join later.",
        default=False,
        name="global",
    )
    ports: Sequence[str] = key(
        "Ports to publish, as V(CONTAINER), V(HOST:CONTAINER) or V(ADDRESS:HOST:CONTAINER), optionally followed by"
        " V(/udp). Containers that use the same host port never share a machine. A bare number that is also in"
        " C(announce) is not published; V(80/tcp) is open to everybody, at a port that the engine"
        " chooses.",
        default=(),
    )
    announce: Sequence[int] = key(
        "Container ports to register for proxies (C(service_proxies)) and for C(fleetctl follow) while a replica is up."
        " Other services need none. A single port can be a plain number.",
        default=(),
    )
    networks: Mapping[str, object] = key(
        "Maps each network that it is in to a list of its further names there. Services of one network reach one"
        " another by name, at any port and from any machine, also those of other applications. The default is"
        " C(APPLICATION_default).",
        default_factory=dict,
        guard=True,
    )
    endpoint_mode: str = key(
        "What its names resolve to: one address that never changes (V(vip)), or those of its replicas (V(dnsrr)), for"
        " programs that compare the address of a caller with a name.",
        default="vip",
        choices=("vip", "dnsrr"),
    )
    internal: bool = key("Whether its containers reach nothing but other services.", default=False)
    uses: Sequence[str] = key(
        "Services beyond its networks that its containers reach by name, of any application, such as V(shop-db)."
        " V(database=shop-db) gives one another name.",
        default=(),
    )
    etcd: bool = key(
        "Whether its containers get etcd's API, for configuration, locks and leader election, at the address in their"
        " variables C(ETCD_ENDPOINTS) and C(ETCDCTL_ENDPOINTS). They see only the keys of their own application.",
        default=False,
    )
    cloud_metadata: bool = key(
        "Whether its containers reach the metadata service of the machine's cloud, such as 169.254.169.254. It hands"
        " out the machine's credentials, and its user-data.",
        default=False,
    )
    files: Sequence[File] = key(
        "Passwords and other files in the containers. They are encrypted in the cluster, and in memory on the"
        " machine that runs a replica. Changed content makes a new version, which is rolled out and rolled back like"
        " an image.",
        default=(),
    )
    schedule: str | None = key(
        "A systemd calendar event, such as V(daily) or V(*-*-* 03:30:00), at which the container runs to"
        " completion, on one machine or on each (C(global)). Its unit is called C(NAME.service), its timer"
        " C(NAME.timer).",
        default=None,
        guard=True,
    )
    time_limit: str | None = key(
        "How long a run of a job with C(schedule) may take, such as V(90s), V(15m) or V(2d). It is then stopped, and"
        " counts as failed.",
        default=None,
        shown_default=TIME_LIMIT,
        guard=True,
    )
    environment: Mapping[str, object] = key(
        "Environment variables. Deployers can read them in releases; passwords belong in C(secret_environment). Write"
        ' V("true") and V("") in quotes, or YAML does not read them as strings.',
        default_factory=dict,
    )
    secret_environment: Mapping[str, object] = key(
        "Environment variables with passwords, for images that cannot read them from a file. They are stored and"
        " rolled out like C(files), and C(docker inspect) shows them. Each value is a single line, and C(%) is"
        " literal.",
        default_factory=dict,
        secret=True,
    )
    environment_files: Sequence[str] = key(
        "Environment files on the machines, with one C(KEY=VALUE) per line. Replicas that were started before one"
        " of their files changed are restarted, one after the other.",
        default=(),
    )
    volumes: Sequence[str] = key(
        "Volumes, as V(NAME:/PATH) or V(/HOST/PATH:/PATH:ro). The service runs where they are, with all others that use"
        " them. A single replica also gets a volume for each C(VOLUME) of its image.",
        default=(),
    )
    external_volumes: Sequence[str] = key(
        "Names of those of its volumes that belong to another application, or to none. They are never removed with this"
        " one.",
        default=(),
        guard=True,
    )
    dump: object = key(
        "How backups read its database while it runs. V(postgres) takes a base backup of PostgreSQL. Otherwise it maps"
        " a folder to a shell command in the container that prints a tar archive, which is saved in place of the"
        " files that it has. The folder's other files are saved as they are.",
        default="",
        guard=True,
    )
    standby: str = key(
        "Interval, such as V(1m) or V(30s), at which all volumes of the application are copied to another machine. When"
        " their machine dies, their services start there, and lose what was written since, except for the commits of"
        " PostgreSQL. They are stopped while their machine is cut off. The volumes are then on btrfs, where a database"
        " commits more slowly.",
        default="",
        guard=True,
    )
    synchronous: bool = key(
        "Whether the commits of PostgreSQL wait for the standby machine, so that a failover loses none. V(false) at one"
        " service with a volume holds for its whole application.",
        default=True,
    )
    before_move: str = key(
        "A shell command that runs in the container shortly before it is stopped for a move of its volumes, such as"
        " V(psql -U postgres -c CHECKPOINT). What it writes is copied while the service still answers. If it fails, the"
        " pause is only longer.",
        default="",
    )
    health: Health | None = key(
        "Health check. Without one, that of the image counts, or else C(wait_for_ports). An unhealthy new version"
        " is abandoned, and the previous one keeps running.",
        default=None,
        guard=True,
    )
    constraints: Constraints = key(
        "Where replicas may run. For a global service only C(metadata) and C(conflicts) apply.", default=Constraints()
    )
    resources: Resources = key("Resource limits of a replica, which fleet also reserves for it.", default=Resources())
    after: Sequence[str] = key(
        "Services of the same application that have to be up before this one is deployed, or have run when they are"
        " C(once). It stops before them.",
        default=(),
    )
    once: bool = key(
        "Whether the container runs to completion, once per version, such as a migration. Its unit is called"
        " C(NAME.service).",
        default=False,
    )
    parallel: int = key("How many replicas are updated at a time.", default=0, shown_default=1)
    update_order: str = key(
        "Whether a replica's new container is up before the old one stops (V(start-first)), or starts after that"
        " (V(stop-first)). By default it stops first if it writes to a volume, has a port of its machine, or is a"
        " single replica that listens on no port.",
        default="",
        choices=(START_FIRST, STOP_FIRST),
    )
    concurrent_volumes: Sequence[str] = key(
        "Those of its volumes and folders that two containers may write to at once, such as one for uploads, and never"
        " that of a database. V(start-first) requires this of all that it writes to.",
        default=(),
    )
    overwrite_files: Sequence[str] = key(
        "Those of its writable paths in a compose project, such as V(./config), in which an edit replaces a file that a"
        " container has changed too. Without this such an edit is refused.",
        default=(),
    )
    pull: str = key(
        "When the tag is looked up in its registry: V(missing) only while no machine has the image, V(always) at"
        " each deployment.",
        default="missing",
        choices=("missing", "always", "never"),
    )
    restart_unhealthy: bool = key(
        "Whether a replica that has been healthy is restarted when it fails its health check.", default=True
    )
    restart: str = key(
        "When systemd restarts the container. It never gives up; a crash loop backs off to half a minute between"
        " restarts. A container that exits with 0 and is not restarted counts as up.",
        default="",
        shown_default="always",
        choices=("always", "on-failure", "no"),
    )
    start_timeout: int = key(
        "Seconds that a replica may take until it is up, pulling its image included. The C(start_period) of its"
        " health check is added.",
        default=0,
        shown_default=300,
    )
    drain_timeout: int = key(
        "Seconds for which a replica that is to stop may finish the HTTP requests of its routes. It gets its stop"
        " signal as soon as it has none.",
        default=DRAIN_SECONDS,
    )
    stop_timeout: int = key("Seconds that the container has to exit before it is killed.", default=10)
    arguments: Sequence[str] = key("Further options of C(docker run). One that is unsupported is refused.", default=())
    wait_for_ports: Sequence[int] | None = key(
        "Container ports of which one must accept connections before a replica without a health check is up. The"
        " default is the TCP ports of C(ports) and C(announce). With an empty list it only has to run for a second.",
        default=None,
    )
    monitor: int | None = key(
        "Seconds for which the cluster watches new replicas once all are up; if one fails, the release is rolled"
        " back. The default is C(service_monitor).",
        default=None,
    )

    namespaces: Mapping[str, object] = key(
        "Maps V(network), V(pid) or V(ipc) to another service of the application, the same for all three, whose first"
        " replica shares that namespace with this service's containers. They run on its machine, and restart with it."
        " It is updated by a restart. With V(network), C(ports), C(announce), C(networks) and C(uses) belong to"
        " that service.",
        default_factory=dict,
    )

    compose_config: ContainerConfig | None = None
    """What a compose file says of its containers, beyond the keys above."""
    project_files: Sequence[ProjectFiles] = ()
    """What its containers get of a compose project: files, folders, configs and secrets."""
    required_paths: Sequence[str] = ()
    """The paths of the machine in its ``volumes`` that are not made where they are missing."""
    image_volumes: Sequence[str] = ()
    """The folders at which its image has a ``VOLUME`` that stays anonymous."""
    retries: Retries | None = None
    """The limit that a compose file sets to its ``restart``."""

    # What the planner adds.
    placed_files: Sequence[PlacedFile] = ()
    """Where machines have the content of its ``files``."""
    namespace_unit: str = ""
    """The unit of the replica whose namespaces it joins; empty without ``namespaces``."""
    joined_by: Sequence[str] = ()
    """The units that run all the time in the namespaces of its first replica."""
    adopted_hostnames: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """By the numbers of replicas, the host names that they had when they were taken over from docker compose."""
    affinity: str = ""
    """Units with the same word prefer one machine."""
    data: Sequence[str] = ()
    """The volumes and folders that decide its machine: its own, and those of the services that it has to be beside."""
    unwritten_volumes: Sequence[str] = ()
    """Its volumes that hold only files of the project, and become data when a container writes to them."""
    separate_data: bool = False
    """Whether each replica has its own of these, on its own machine."""
    shares_copies: bool = False
    """Whether its replicas run on one machine for its ``unwritten_volumes``, and so see one another's first write."""
    paths: Mapping[str, PathKind] = dataclasses.field(default_factory=dict)
    """What each path of the machine that it mounts has turned out to be."""
    machines: Sequence[str] = ()
    """The ids of the machines that have the paths which it needs; none if all have."""
    may_leave_data: bool = False
    """Whether it starts without them when their machine is lost or drained."""
    has_single_data: bool = False
    """Whether it mounts data of a service with ``constraints.single``, and so is fenced with that."""
    standby_seconds: int = 0
    """The shortest ``standby`` of its application, if it has ``data``."""
    time_zone: str = ""
    """That of a ``schedule`` which names none; "" for each machine's own."""
    file_groups: Sequence[str] = ()
    """The groups of the cluster's files that its containers may get, beside that of its application."""
    pinned_image: str = ""
    """The digest or id that its containers run; "" if they run ``image`` by its name."""

    @functools.cached_property
    def config(self) -> ContainerConfig:
        """What all its keys say of its containers. Raises ValueError unless it has been validated."""
        of_etcd = dict.fromkeys(("ETCD_ENDPOINTS", "ETCDCTL_ENDPOINTS") if self.etcd else (), ETCD_ENDPOINT)
        own = ContainerConfig(
            command=self.command,
            environment={**of_etcd, **{name: str(value) for name, value in self.environment.items()}},
            env_file=self.environment_files,
            # a bare number that is announced is for the cluster alone, which needs no published port
            ports=[parse_port(one) for one in self.ports if not (one.isdigit() and int(one) in self.announce)],
            volumes=[
                dataclasses.replace(mount, must_exist=posixpath.normpath(mount.source) in self.required_paths)
                for mount in map(parse_volume, self.volumes)
            ],
            mem_limit=parse_size(self.resources.memory) if self.resources.memory else None,
            cpus=self.resources.cpus,
        )
        health, of_compose = (self.health or Health()).to_config(), self.compose_config or ContainerConfig()
        return merge_configs(own, health, of_compose, parse_arguments(self.arguments))

    @property
    def joins(self) -> str:
        """The name of the service whose namespaces it shares, or ""."""
        return str(next(iter(self.namespaces.values()), ""))

    @property
    def waits_for(self) -> list[str]:
        """The names of the services that have to be up before it is deployed."""
        return list(dict.fromkeys([*self.after, *filter(None, [self.joins])]))

    @property
    def ends(self) -> bool:
        """Whether its containers run to completion: it is a job or a migration."""
        return bool(self.schedule or self.once)

    @property
    def alone(self) -> bool:
        """Whether it is one unit and no replicas with numbers."""
        return self.is_global or self.ends

    @property
    def container(self) -> str:
        """The name of a replica, and by default of its container, with ``%i`` for its number."""
        return self.name if self.alone else f"{self.name}-%i"

    def unit(self, replica: str) -> str:
        """The unit of the replica with this number, or ``*`` or ``%i``."""
        return f"{self.name}.service" if self.alone else f"{self.name}@{replica}.service"

    @property
    def published(self) -> list[re.Match[str]]:
        """Its ``ports``, each split into the groups of ``PORT``."""
        return [match for text in self.ports if (match := PORT.fullmatch(text))]

    @property
    def host_ports(self) -> frozenset[tuple[str, str, str]]:
        """The ports that it takes on its machine, each as address ("" for all), port and protocol."""
        everywhere = (None, "0.0.0.0", "[::]")
        return frozenset(
            ("" if port["address"] in everywhere else port["address"], port["host"], port["protocol"] or "tcp")
            for port in self.published
            if port["host"]
        )

    @property
    def sticks(self) -> bool:
        """Whether a replica waits for its machine."""
        if self.data:
            return not self.may_leave_data
        return bool(self.constraints.sticky)
