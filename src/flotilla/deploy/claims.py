# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a unit holds on its machine and in the cluster: ports, volumes, names. Pure.

Claims are computed from the typed description, and stored in the unit's section ``[X-Flotilla]``. systemd ignores that
section, and the agent rewrites it without a restart. Later deployments, of any application, read them from there.
"""

from __future__ import annotations

import csv
import dataclasses
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from ..common.unit.claim import Claim, collision
from ..common.unit.records import REMOTE_TYPES

# often mounted without ":ro", and nobody's data
_SOCKETS = frozenset({"/run/docker.sock", "/var/run/docker.sock", "/run/podman/podman.sock"})
_SHARED_PATHS = _SOCKETS | {"/etc/localtime", "/etc/timezone"}
_ALL_ADDRESSES = ("", "*", "0.0.0.0", "::")
_PUBLISH = re.compile(
    r"(?:\[?(?P<address>[^\]]*?)\]?:)?(?P<first>[0-9]+)(?:-(?P<last>[0-9]+))?:[0-9]+(?P<range>-[0-9]+)?(?:/(?P<protocol>\w+))?"
)
# The options of "docker run" and "podman run" that take no value, as of docker 28 and podman 5.
_FLAGS = frozenset(
    {
        *("--detach", "--disable-content-trust", "--env-host", "--help", "--http-proxy", "--init", "--interactive"),
        *(
            "--no-healthcheck",
            "--no-hosts",
            "--oom-kill-disable",
            "--passwd",
            "--privileged",
            "--publish-all",
            "--quiet",
        ),
        *("--read-only", "--read-only-tmpfs", "--replace", "--rm", "--rmi", "--secret-arguments", "--sig-proxy"),
        *("--tls-verify", "--tty", "--unsetenv-all", "--use-api-socket"),
    }
)
_SHORT_FLAGS = "diPqt"
_MOUNTS = ("--volume", "--mount", "--subfolder")  # the last one is an option of the program "container"
_LONG_NAMES = {"-p": "--publish", "-v": "--volume", "--net": "--network"}


@dataclass(frozen=True)
class Claims:
    """What a unit holds. ``%i`` in a name stands for the number of the replica.

    :ivar container: the name of its container; "" if it runs none
    :ivar image: the name of that container's image, as the user wrote it
    :ivar ports: of its machine
    :ivar volumes: names of volumes and paths of the machine that it writes to
    :ivar read_volumes: those that it only reads
    :ivar volumes_from: containers to whose volumes it writes
    :ivar host_network: whether it may listen at any port of its machine
    """

    container: str = ""
    image: str = ""
    ports: tuple[Claim, ...] = ()
    volumes: tuple[str, ...] = ()
    read_volumes: tuple[str, ...] = ()
    volumes_from: tuple[str, ...] = ()
    host_network: bool = False

    @property
    def has_data(self) -> bool:
        """Whether a second container would write to the same volumes."""
        return bool(self.volumes or self.volumes_from)

    @property
    def is_exclusive(self) -> bool:
        """Whether two such containers cannot run side by side on one machine."""
        return self.has_data or bool(self.ports) or self.host_network

    def collides_with(self, other: Claims) -> bool:
        """Whether the two units cannot run on one machine at the same time."""
        shared = {*self.volumes} & {*other.volumes} or {*self.volumes_from} & {*other.volumes_from}
        return bool(shared or collision(self.ports, other.ports) or (self.host_network and other.host_network))

    def without(self, other: Claims) -> Claims:
        """Return the ports, volumes and host network of these claims that the others do not have."""
        return Claims(
            ports=tuple(port for port in self.ports if port not in other.ports),
            volumes=tuple(name for name in self.volumes if name not in other.volumes),
            volumes_from=tuple(name for name in self.volumes_from if name not in other.volumes_from),
            host_network=self.host_network and not other.host_network,
        )


def host_port(address: str, first: int, last: int = 0, protocol: str = "tcp") -> Claim:
    """Return the claim on a port or a range of ports of a machine."""
    return Claim(protocol, "" if address in _ALL_ADDRESSES else address, first, last or first)


def docker_options(words: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the options of ``docker run`` that have a value, as long name and value, up to the image.

    It follows the grammar of docker's flags (Go's pflag): ``--name=value``, ``--name value``, ``-n value``,
    ``-nvalue``, and short flags in one word, as in ``-itp 80:80``.
    """
    remaining = iter(words)
    for word in remaining:
        if not word.startswith("-"):
            return
        if word.startswith("--"):
            name, equals, value = word.partition("=")
            has_value = bool(equals)
        else:
            letters = word[1:].lstrip(_SHORT_FLAGS)
            name, value, has_value = f"-{letters[:1]}", letters[1:].removeprefix("="), len(letters) > 1
        if name not in _FLAGS and name not in ("-", "-="):
            yield _LONG_NAMES.get(name, name), value if has_value else next(remaining, "")


def mount_fields(value: str) -> list[tuple[str, str]]:
    """Return the fields of a ``--mount`` option, which is a line of CSV, as keys and values."""
    return [(name, text) for name, _equals, text in (field.partition("=") for field in next(csv.reader([value]), []))]


def _mounted(option: str, value: str) -> tuple[str, bool]:
    """Return the source of a mount, "" if it has none, and whether it is read-only."""
    if option == "--subfolder":
        source, _folder, _target, *mode = [*value.split(":"), "", ""][:5]
        return source, "ro" in mode
    if option == "--volume":
        source, *rest = value.split(":")
        return source if rest else "", "ro" in "".join(rest[1:]).split(",")
    fields = dict(mount_fields(value))
    read_only = fields.get("readonly", fields.get("ro", "false")).lower() not in ("false", "0")
    return fields.get("source", fields.get("src", "")), read_only


class Mount(NamedTuple):
    """A volume or a path of the machine, and the folder at which a container sees it.

    :ivar subfolder: the folder inside the volume that is mounted; "" for all of it
    :ivar options: of the volume's driver, each as ``KEY=VALUE``
    """

    source: str
    target: str
    read_only: bool
    subfolder: str = ""
    driver: str = "local"
    options: tuple[str, ...] = ()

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


def mounts_of(volumes: Iterable[str], arguments: Iterable[str]) -> Iterator[Mount]:
    """Yield the mounts of a container with these volumes and options of ``docker run``. A source may be ""."""
    for option, value in (*(("--volume", volume) for volume in volumes), *docker_options(arguments)):
        if option == "--mount":
            pairs = mount_fields(value)
            fields = dict(pairs)
            options = tuple(text for name, text in pairs if name == "volume-opt")
            target = next((fields[name] for name in ("target", "destination", "dst") if name in fields), "")
            source, read_only = _mounted(option, value)
            subfolder, driver = fields.get("volume-subpath", ""), fields.get("volume-driver", "local")
            yield Mount(source, target.rstrip("/"), read_only, subfolder, driver, options)
        elif option in (*_MOUNTS, "--tmpfs"):
            source, read_only = ("", False) if option == "--tmpfs" else _mounted(option, value)
            parts = value.split(":")
            target = parts[min(len(parts) - 1, {"--tmpfs": 0, "--volume": 1}.get(option, 2))]
            yield Mount(source, target.rstrip("/"), read_only, "".join(parts[1:2]) * (option == "--subfolder"))


def network_mode(arguments: Iterable[str], is_guest: bool) -> str:
    """Return "bridge" for a container with an address of its own, "host" in its machine's network, else "none".

    :param is_guest: whether it is in the network of another container
    """
    networks = [value for name, value in docker_options(arguments) if name == "--network"]
    return "host" if "host" in networks and not is_guest else "none" if networks or is_guest else "bridge"


def reads_socket(volumes: Iterable[str], arguments: Iterable[str]) -> bool:
    """Whether a container with these volumes and options of ``docker run`` has the engine's socket."""
    sources = {mount.source for mount in mounts_of(volumes, arguments)}
    return not sources.isdisjoint({*_SOCKETS, "/run", "/var/run"})


def _published(value: str) -> Iterator[Claim]:
    match = _PUBLISH.fullmatch(value)
    # of a range for one container port, the engine takes any that is free
    if match and int(match["first"]) and bool(match["last"]) == bool(match["range"]):
        yield host_port(
            match["address"] or "", int(match["first"]), int(match["last"] or 0), match["protocol"] or "tcp"
        )


def of_container(arguments: Iterable[str]) -> Claims:
    """Return the ports, volumes and network that the arguments of ``docker run`` take."""
    options = list(docker_options(arguments))
    mounts = [_mounted(name, value) for name, value in options if name in _MOUNTS]
    mounts = [(source, read_only) for source, read_only in dict.fromkeys(mounts) if source]
    borrowed = [value.partition(":") for name, value in options if name == "--volumes-from"]
    return Claims(
        ports=tuple(claim for name, value in options if name == "--publish" for claim in _published(value)),
        volumes=tuple(source for source, read_only in mounts if not read_only and source not in _SHARED_PATHS),
        read_volumes=tuple(source for source, read_only in mounts if read_only and "/" not in source),
        volumes_from=tuple(container for container, _colon, mode in borrowed if "ro" not in mode.split(",")),
        host_network=("--network", "host") in options,
    )


_TEXTS = {"Container": "container", "Image": "image"}
_LISTS = {
    "Volume": "volumes",
    "ReadVolume": "read_volumes",
    "VolumesFrom": "volumes_from",
}


def to_options(claims: Claims) -> list[tuple[str, str]]:
    """Return the options that store claims in a unit file, as names and values."""
    options = [(name, value) for name, field in _TEXTS.items() if (value := getattr(claims, field))]
    options += [("Port", f"{port.kind} {port.value or '*'} {port.first} {port.last}") for port in claims.ports]
    options += [(name, value) for name, field in _LISTS.items() for value in getattr(claims, field)]
    options += [("HostNetwork", "true")] if claims.host_network else []
    # a path may have characters that a line of a unit file cannot
    return [
        (name, "".join(char if char.isprintable() and char != "\\" else "?" for char in value))
        for name, value in options
    ]


def from_options(options: Sequence[tuple[str, str]]) -> Claims:
    """Return the claims that :func:`to_options` has stored. Options that a person has damaged are left out."""

    def values(name: str, pattern: str = "(.*)") -> list[tuple[str, ...]]:
        return [
            match.groups() for option, value in options if option == name and (match := re.fullmatch(pattern, value))
        ]

    ports = values("Port", r"(\w+) (\S+) ([0-9]+) ([0-9]+)")
    claims = Claims(
        ports=tuple(host_port(address, int(first), int(last), protocol) for protocol, address, first, last in ports),
        host_network=bool(values("HostNetwork")),
    )
    fields: dict[str, Any] = {field: tuple(one[0] for one in values(name)) for name, field in _LISTS.items()}
    fields |= {field: dict(options).get(name, "") for name, field in _TEXTS.items()}
    return dataclasses.replace(claims, **fields)
