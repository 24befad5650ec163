# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Those of the roles' public variables that decisions are made from, with their types."""

from __future__ import annotations

import dataclasses
import typing as t

from .._variables import Values

Asked = t.TypeVar("Asked", bound="Settings")


@dataclasses.dataclass(frozen=True)
class Settings:
    """The variables of one role, without its name before theirs. None stands for what is worked out."""

    ROLE: t.ClassVar[str]

    @classmethod
    def of(cls: type[Asked], values: Values) -> Asked:
        """The settings among these variables."""
        names = {one.name: one.metadata.get("variable", f"{cls.ROLE}_{one.name}") for one in dataclasses.fields(cls)}
        return cls(**{name: values[variable] for name, variable in names.items()})


@dataclasses.dataclass(frozen=True)
class Bootstrap(Settings):
    ROLE = "bootstrap"
    packages: list[str]
    hostname: str
    etcd_group: str | None
    check_roles: list[str]
    systems: dict[str, list[str]] | None
    clock_tolerance: float


@dataclasses.dataclass(frozen=True)
class Pki(Settings):
    ROLE = "pki"
    directory: str
    authorities: list[str] | None
    ca_passphrase: str
    ca_days: int
    days: int
    renew_days: int | None
    renewal: str
    renewal_port: int
    reissue_before: str
    etcd_group: str | None
    addresses: list[str] | None
    names: list[str] | None
    certificates: list[dict[str, t.Any]] | None
    extra_certificates: list[dict[str, t.Any]]
    users: list[dict[str, t.Any]] | None
    host_directory: str
    packages: list[str]
    replace_authorities: bool


@dataclasses.dataclass(frozen=True)
class Etcd(Settings):
    ROLE = "etcd"
    group: str
    token: str
    bootstrap: str
    discovery_protocol: str
    discovery_url: str
    discovery_endpoints: list[str]
    discovery_token: str
    discovery_token_file: str
    discovery_ca: str | None
    discovery_cert: str
    discovery_key: str
    discovery_srv: str
    allow_even: bool
    client_port: int
    peer_port: int
    metrics_port: int
    source: str
    release_version: str
    release_mirror: str
    release_url: str
    release_sha256: str
    release_cache: str
    data_dir: str
    pki_directory: str = dataclasses.field(metadata={"variable": "pki_host_directory"})
    heartbeat_interval: int
    election_timeout: int
    auto_compaction_retention: str
    enable_v2: bool
    extra_flags: dict[str, t.Any]
    username: str | None
    password: str | None
    ready_timeout: int
    scale_remove: list[str]


@dataclasses.dataclass(frozen=True)
class Docker(Settings):
    ROLE = "docker"
    engine: str
    packages: list[str] | None
    repository_url: str
    repository_suite: str | None
    repository_key: str
    repository_fingerprint: str
    repository_packages: list[str] | None
    version: str
    containerd_version: str
    daemon: dict[str, t.Any]
    log_max_size: str
    log_max_files: int
    bridge_address: str
    address_pools: list[dict[str, t.Any]]
    registry_mirrors: list[str]
    registries: list[dict[str, t.Any]]
    client_config: dict[str, t.Any]
    listen: str
    rootless_user: str
    podman_settings: dict[str, t.Any]
    podman_storage: dict[str, t.Any]
    probe: bool
    probe_image: str
    restart: str
    ready_timeout: int


@dataclasses.dataclass(frozen=True)
class Fleet(Settings):
    ROLE = "fleet"
    etcd_key_prefix: str
    etcd_cafile: str
    etcd_certfile: str
    etcd_keyfile: str
    etcd_auth: bool
    metadata: dict[str, t.Any]
    agent_ttl: str
    reboot_window: str
    listen: str
    notify_command: str
    heartbeat_url: str
    extra_settings: dict[str, t.Any]
    coreos_compat: bool
    python: str
    ready_timeout: int


@dataclasses.dataclass(frozen=True)
class Network(Settings):
    ROLE = "network"

    enabled: bool | None
    container_range: str | None
    subnet_size: int
    service_range: str | None
    port: int
    incoming: bool
    encryption: bool
    ready_timeout: int


@dataclasses.dataclass(frozen=True)
class Firewall(Settings):
    ROLE = "firewall"
    allowed: list[str]
    allow_controller: bool
    hosts: list[str] | None
    ports: list[int] | None
    container_ports: str


@dataclasses.dataclass(frozen=True)
class Discovery(Settings):
    ROLE = "discovery"
    protocol: str
    port: int


@dataclasses.dataclass(frozen=True)
class Netboot(Settings):
    ROLE = "netboot"
    machines: list[str]
    documents: str
    image_url: str
    image_sha256: str
    kernel_url: str
    kernel_sha256: str
    initrd_url: str
    initrd_sha256: str
    kernel_arguments: list[str]
    label: str
    seed_directory: str
    subnet: str
    dhcp: str
    range: list[str]
    http_port: int
    directory: str
    secret_file: str


@dataclasses.dataclass(frozen=True)
class CloudConfig(Settings):
    ROLE = "cloud_config"
    description: dict[str, t.Any]
    member: bool
    discovery_url: str
    discovery_renew: bool
    bundle_url: str
    packages: list[str] | None
    format: str
    target: str
    media: str
    directory: str
    addresses: dict[str, str] | None
    allow_secrets: bool
