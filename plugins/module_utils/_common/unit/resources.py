# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a Quadlet uses of its machine, and which other Quadlets it names by the name of what podman makes of them.

podman knows volumes, networks, containers and pods by name. A key such as ``Volume=db:/data`` and the same option in
``PodmanArgs=`` mean the same, so both are read as options of ``podman run``. The source is podman-systemd.unit(5). The
same file is ``flotilla/unit/resources.py`` on the hosts, so it uses the standard library only.
"""

from __future__ import annotations

import itertools
import posixpath
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import NamedTuple

from .claim import Claim
from .file import requirements
from .name import is_part, is_quadlet, is_template
from .option import UnitOption
from .quadlet import (
    MARKS,
    Options,
    contents_of,
    expand_specifiers,
    meant,
    podman_name,
    secret_source,
    service_of,
    values_of,
    with_parts,
)
from .records import FILES, REMOTE_TYPES, SYSTEM_FOLDERS

_FLAGS = {
    "IP": "ip",
    "IP6": "ip6",
    "Mount": "mount",
    "Network": "network",
    "PublishPort": "publish",
    "Rootfs": "rootfs",
    "Secret": "secret",
    "UserNS": "userns",
    "Volume": "volume",
}
"""The option of ``podman run`` that each key stands for."""
_SYNONYMS = {"net": "network", "p": "publish", "v": "volume"}
_NAMESPACES = ("cgroupns", "ipc", "network", "pid", "userns", "uts")
_NETWORK_MODES = ("", "bridge", "default", "host", "none", "ns", "pasta", "podman", "private", "slirp4netns")
_DIRECTORIES = {
    "%C": "/var/cache",
    "%D": "/usr/share",
    "%E": "/etc",
    "%L": "/var/log",
    "%S": "/var/lib",
    "%T": "/tmp",
    "%V": "/var/tmp",
    "%d": "/run/credentials",
    "%h": "/root",
    "%t": "/run",
}
"""What systemd's specifiers of directories mean for a system service."""
_PORT = re.compile(r"(?:(.*):)?([0-9]{1,5})(?:-([0-9]{1,5}))?:[^:/]+(?:/(\w+))?")
_NEEDS = ("After", "BindsTo", "Requires", "Requisite", "Wants")


class Resource(NamedTuple):
    """A ``volume``, ``network``, ``container``, ``pod`` or ``service`` by its name on a machine, or a ``path``."""

    kind: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


class Usage(NamedTuple):
    """What a Quadlet uses of its machine.

    ``shared`` has what other units may use as well. ``data`` is the part of it that holds data: named volumes, and
    writable paths outside of the system's own folders. ``secrets`` are names of podman's secrets.
    """

    shared: frozenset[Resource]
    data: frozenset[Resource]
    claims: tuple[Claim, ...]
    secrets: tuple[str, ...]


def _words(text: str) -> list[str]:
    try:
        return shlex.split(text)
    except ValueError:  # a quote that is not closed
        return text.split()


def _arguments(name: str, options: Options) -> Iterator[tuple[str, str]]:
    """The options that podman gets for a container, pod or kube, as (long name, value) with specifiers expanded."""
    section = name.rpartition(".")[2].capitalize()
    pairs = [
        (flag, word)
        for key, flag in _FLAGS.items()
        for value in (*values_of(options, section, key), *values_of(options, MARKS, key))
        for word in (_words(value) if key in ("Mount", "Secret") else [value.strip('"')])
    ]
    words = [word for value in values_of(options, section, "PodmanArgs") for word in _words(value)]
    for word, following in itertools.zip_longest(words, words[1:], fillvalue=""):
        if match := re.fullmatch(r"(?:--([\w-]+)|-[dit]*([pv]))=?(.*)", word):
            flag = match[1] or match[2]
            pairs.append((_SYNONYMS.get(flag, flag), match[3] or following))
    return ((flag, expand_specifiers(value, name, options)) for flag, value in pairs)


def _mount(flag: str, value: str) -> tuple[str, bool]:
    """The volume or path of the machine that an option mounts, "" for none, and whether it is written to."""
    if flag == "mount":
        fields = dict(field.partition("=")[::2] for field in value.split(","))
        source = fields.get("source") or fields.get("src") or ""
        read_only = any(fields.get(key, "false") != "false" for key in ("ro", "readonly"))
        return source if fields.get("type", "volume") in ("bind", "glob", "volume") else "", not read_only
    source, *rest = value.split(":")
    writes = {"ro", "O"}.isdisjoint(rest[-1].split(",") if rest else ())
    return source if flag == "rootfs" or (flag == "volume" and rest) else "", writes


def _storage(source: str) -> Resource | None:
    """The volume or path that a mount's source means; None for a path of the system or beside the Quadlet."""
    source = _DIRECTORIES.get(source[:2], source[:2]) + source[2:]
    if not source.startswith("/"):
        return Resource("volume", source) if source and not source.startswith(".") else None
    path = posixpath.normpath(source)
    return None if re.fullmatch(SYSTEM_FOLDERS, path) else Resource("path", path)


def _named(flag: str, value: str) -> list[Resource]:
    """The containers, pods and networks that an option names."""
    first, _colon, rest = value.partition(":")
    if flag in _NAMESPACES and first == "container":
        return [Resource("container", rest)]
    if flag in ("requires", "volumes-from"):
        return [Resource("container", one) for one in first.split(",")]
    if flag == "network" and not first.endswith(".container"):
        return [Resource("network", one) for one in first.split(",") if one not in _NETWORK_MODES]
    return [Resource("pod", value)] if flag == "pod" and first != "new" else []


def _claim(flag: str, value: str) -> Claim | None:
    """None also for a port whose number podman chooses."""
    if flag in ("ip", "ip6"):
        return Claim("address", value)
    match = _PORT.fullmatch(value) if flag == "publish" else None
    if match is None or not int(match[2]):
        return None
    address = (match[1] or "").strip("[]")
    address = "" if address in ("0.0.0.0", "::") else address
    return Claim((match[4] or "tcp").lower(), address, int(match[2]), int(match[3] or match[2]))


def _made_of(name: str, options: Options) -> Resource | None:
    """What podman makes of a Quadlet, where others can name that."""
    kind = name.rpartition(".")[2]
    if kind not in ("container", "network", "pod", "volume"):
        return None
    renamed = [value for flag, value in _arguments(name, options) if flag == "name"]
    return Resource(kind, renamed[-1] if renamed else podman_name(name, options))


def _is_remote(volume: Iterable[UnitOption]) -> bool:
    """Whether the options are those of a .volume whose data are not on its machine's disk."""
    last = {option.name: option.value for option in volume if option.section == "Volume"}
    return last.get("Driver", "local") != "local" or last.get("Type") in (*REMOTE_TYPES, "tmpfs")


@lru_cache(4096)  # each plan of fleet's engine asks for that of all units
def usage_of(name: str, options: Options) -> Usage:
    """What a container, pod or kube uses.

    :param options: those of :func:`bundle`; with its own alone, a volume or network keeps the name of its file
    """
    contents = contents_of(name, options)
    own = tuple(contents[name])
    arguments = list(_arguments(name, own))

    def by_podman_name(resource: Resource) -> Resource:
        """``data.volume`` and ``systemd-data`` are one volume."""
        file = meant(name, resource.name)
        is_file = file in contents and file.endswith(f".{resource.kind}")
        return Resource(resource.kind, podman_name(file, contents[file])) if is_file else resource

    shared = {resource for flag, value in arguments for resource in _named(flag, value)}
    data = set()
    for source, writes in (_mount(flag, value) for flag, value in arguments):
        if resource := _storage(source):
            shared.add(resource)
            if (writes or resource.kind == "volume") and not _is_remote(contents.get(meant(name, source), ())):
                data.add(resource)
    claims = [claim for flag, value in arguments if (claim := _claim(flag, value))]
    if made := _made_of(name, own):
        claims.append(Claim("name", made.name))  # containers and pods have their names in common
    secrets = [secret_source(value) for flag, value in arguments if flag == "secret"]
    return Usage(
        frozenset(map(by_podman_name, shared)), frozenset(map(by_podman_name, data)), tuple(claims), tuple(secrets)
    )


def data_of(name: str, options: Options) -> tuple[str, ...]:
    """Names of the volumes and paths in which a Quadlet keeps data; none for any other unit."""
    return tuple(sorted(one.name for one in usage_of(name, options).data)) if is_quadlet(name) else ()


@lru_cache(4096)
def _provided(name: str, options: Options) -> tuple[Resource, ...]:
    service = Resource("service", service_of(name, options)) if is_part(name) else None
    return tuple(filter(None, (_made_of(name, options), service)))


def providers_of(contents: Mapping[str, Options]) -> dict[Resource, str]:
    """Map each resource to the Quadlet that makes it; of several, the first by name.

    :param contents: the options of all units of the cluster, by name
    """
    names = sorted((name for name in contents if is_quadlet(name) and not is_template(name)), reverse=True)
    return {resource: name for name in names for resource in _provided(name, contents[name])}


@lru_cache(4096)
def _required(name: str, options: Options) -> tuple[Resource, ...]:
    words = (word for key in _NEEDS for value in values_of(options, "Unit", key) for word in value.split())
    services = {Resource("service", expand_specifiers(word, name, options)) for word in words}
    return tuple(sorted(usage_of(name, options).shared.union(services)))


def bundle(
    name: str, contents: Mapping[str, Options], providers: Mapping[Resource, str]
) -> tuple[Options, tuple[str, ...]]:
    """:func:`~.quadlet.with_parts` for a unit of the cluster, with the Quadlets that make what it names.

    :param providers: what :func:`providers_of` gives for ``contents``
    """
    implied = [providers[resource] for resource in _required(name, contents[name]) if resource in providers]
    return with_parts(name, contents[name], contents.get, implied)


def providers_first(contents: Mapping[str, Options]) -> list[str]:
    """The names of units in their order, but each Quadlet after those that make what it names by podman's name.

    Stored before them, it would start without knowing that it has to wait.
    """
    quadlets = {name: options for name, options in contents.items() if is_quadlet(name)}
    providers, ordered, seen = providers_of(quadlets), [], set()

    def add(name: str) -> None:
        if name not in seen:
            seen.add(name)
            for resource in _required(name, quadlets[name]) if name in quadlets else ():
                add(providers.get(resource, name))
            ordered.append(name)

    for name in contents:
        add(name)
    return ordered


def kube_marks(yaml: str) -> list[UnitOption]:
    """Options that tell fleet's engine of the host ports, volumes and paths in the Kubernetes YAML of a kube.

    Machines have no parser of YAML, so each list item is searched for the keys that matter.
    """
    marks = []
    for item in re.split(r"(?m)^\s*- |\}", re.sub(r"(?m)(^|\s)#.*", "", yaml)):
        fields = dict(re.findall(r"""(\w+)["']?:[ \t]*["']?([\w./:-]+)""", item))
        if "hostPort" in fields:
            address = f"{fields['hostIP']}:" if "hostIP" in fields else ""
            port = f"{address}{fields['hostPort']}:{fields.get('containerPort', 1)}/{fields.get('protocol', 'tcp')}"
            marks.append(UnitOption(MARKS, "PublishPort", port))
        if source := fields.get("claimName") or ("hostPath" in item and fields.get("path")):
            marks.append(UnitOption(MARKS, "Volume", f"{source}:/"))
    return marks


_CONFINING = ("User", "UserNS", "UIDMap", "SubUIDMap")
_ROOTLESS = {
    ("Container", "Network"): r"^(pasta|slirp4netns)",
    **dict.fromkeys(((section, "UserNS") for section in ("Container", "Kube", "Pod")), "^keep-id"),
}


def _rootless_sign(options: Options) -> UnitOption | None:
    """An option which shows that a Quadlet was written for podman without root."""
    for option in options:
        if re.search(_ROOTLESS.get((option.section, option.name), r"(?<!%)%[hU]|/run/user/"), option.value):
            return option
    confined = any(option.name in _CONFINING for option in options)
    targets = " ".join(values_of(options, "Install", "WantedBy")).split()
    if "default.target" in targets and "multi-user.target" not in targets and not confined:
        return UnitOption("Install", "WantedBy", "default.target")
    return None


def quadlet_warnings(name: str, options: Iterable[UnitOption]) -> list[str]:
    """Where a container, pod or kube will not do on the cluster what its author may expect; a sentence each."""
    if not is_quadlet(name) or is_part(name):
        return []
    options = tuple(options)
    warnings = [
        f"secret {secret} is not one of the cluster's files, so the unit fails on a machine without it: put it in"
        f" secrets/{secret} beside the unit's file and deploy with fleetctl, or see docs/quadlets.md"
        for secret in usage_of(name, options).secrets
        if not secret.startswith(f"{FILES}/") and not is_template(name)
    ]
    if sign := _rootless_sign(options):
        warnings.append(
            f"it seems to be written for rootless podman (see its {sign.name}=), but fleet runs it as root, and"
            " %h is /root: docs/quadlets.md says how to confine it"
        )
    return warnings


#: Keys of a network or volume that podman does not fix when it makes one.
_CHANGEABLE = ("ContainersConfModule", "GlobalArgs", "NetworkDeleteOnStop", "NetworkName", "ServiceName", "VolumeName")


def _list_fixed(kind: str, options: Options) -> list[UnitOption]:
    return sorted(one for one in options if one.section == kind.capitalize() and one.name not in _CHANGEABLE)


def _list_local_secrets(name: str, options: Options) -> set[str]:
    """Return the secrets that a unit would lack on its next machine."""
    makes_them = any("secret create" in option.value for option in options)
    if makes_them or is_template(name) or requirements(name, options).machine_id:
        return set()
    return {secret for secret in usage_of(name, options).secrets if not secret.startswith(f"{FILES}/")}


def _needs_rootless(options: Options) -> str:
    """Return the key by which a Quadlet counts on podman without root, unless it says as whom it runs; else ""."""
    own = (one for one in options if one.section in ("Container", "Kube", "Pod") and "keep-id" not in one.value)
    sign = None if any(one.name in _CONFINING for one in own) else _rootless_sign(options)
    return sign.name if sign and sign.section != "Install" else ""  # files for root have default.target too


def find_quadlet_refusal(name: str, options: Iterable[UnitOption], stored: Iterable[UnitOption]) -> str:
    """Return why new content would not do what it says, or "". What the stored content has already is let pass."""
    options, stored, kind = tuple(options), tuple(stored), name.rpartition(".")[2]
    if kind in ("network", "volume") and stored:
        made = podman_name(name, stored)
        if made == podman_name(name, options) and _list_fixed(kind, stored) != _list_fixed(kind, options):
            return (
                f"podman never changes a {kind} that exists: set another {kind.capitalize()}Name=, or stop its units,"
                f" run 'fleetctl destroy {name}' and on their machines 'podman {kind} rm {made}', and start them again"
                + " (either way the volume is empty)"
                * (kind == "volume")
            )
    if not is_quadlet(name) or is_part(name):
        return ""
    if secrets := sorted(_list_local_secrets(name, options) - _list_local_secrets(name, stored)):
        return (
            f"the cluster has no secret {secrets[0]}: put it in secrets/{secrets[0]} beside the unit's file and deploy"
            " with fleetctl, or give the MachineID= of a machine whose podman has it"
        )
    if (key := _needs_rootless(options)) and not _needs_rootless(stored):
        return (
            f"it is written for rootless podman (see its {key}=), and would run as root: give it User= or UserNS=auto,"
            " or UserNS=host if root is meant"
        )
    return ""
