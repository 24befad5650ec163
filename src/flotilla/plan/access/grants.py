# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Grants: ``KEY`` allows all values of a key, and ``KEY=VALUE`` one. What a description needs has the same form."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterable
from fnmatch import fnmatchcase

from ...spec.container import ContainerConfig
from ...spec.proxy import Acme
from ...spec.service import Service
from .needs import list_grantless_keys

ROOT = "root on the machines, and with that the data and secrets of all applications"
#: What each grant gives away that is not named after a key of a description.
GIVES = {
    "host": "the requests for that host name, and a certificate for it",
    "port": "that port on all machines",
    "clone": "all data and secrets of that application",
    "network": "connections to all services in that network, and its short names",
    "service": "connections to that service, also from the internet",
    "volume": "all data in that volume",
    "path": "all files there, as root; a folder of the system or a socket gives root on the machines",
    "image": "the files of that image",
    "name": "that name, which no other application can have then",
    "backup": "that repository, with the machines' own credentials for it",
    "build.network": "connections to all containers and to the cloud's metadata service, from a build",
    "build.syntax": "the images and build caches of all applications",
}
#: The same for those that are. Nobody has judged any other key.
_OF_KEYS = {
    **dict.fromkeys(("privileged", "pid", "network_mode", "security_opt", "device_cgroup_rules", "floating"), ROOT),
    "devices": "that device; a disk gives root on the machines",
    "gpus": "the machines' accelerators",
    "cap_add": "that capability; those such as SYS_ADMIN and SYS_MODULE give root on the machines",
    "cloud_metadata": "the machines' credentials at their cloud and their user-data, which may give root on them",
    "accept_proxy": "the right to name the clients of all applications at that port",
    "acme.directory_url": "requests from the machines to that address",
    **dict.fromkeys(
        ("cpu_shares", "blkio_weight", "oom_score_adj", "oom_kill_disable", "ulimits", "constraints.conflicts"),
        "precedence over other applications",
    ),
}
_OTHER_KEYS = ("accept_proxy", "floating", "driver_opts", "backup.environment", "constraints.conflicts", "ulimits")
_WITH_PATTERNS = ("host", "clone", "network", "service", "volume", "image", "name")
_PORTS = re.compile(r"([0-9]{1,5})(?:-([0-9]{1,5}))?(/udp|/sctp)?")
_WORD_MAX = 500


def list_keys() -> set[str]:
    """Return all keys that a grant can have."""
    fields = (one.name for kind in (ContainerConfig, Service) for one in dataclasses.fields(kind))
    return {
        *GIVES,
        *_OTHER_KEYS,
        *{*fields} - list_grantless_keys(),
        *(f"acme.{one.name}" for one in dataclasses.fields(Acme)),
    }


def find_error(grant: str) -> str:
    """Return why a word is no grant, or ""."""
    key, equals, value = grant.partition("=")
    if key not in list_keys() or (equals and not value) or not grant.isprintable() or len(grant) > _WORD_MAX:
        examples = "host=shop.example, port=5432, path=/srv/media or network=proxy"
        return f"{grant[:80]!r} is no grant: give one that a refused deployment names, such as {examples}"
    if key == "port" and value and not _PORTS.fullmatch(value):
        return f"{grant!r} names no port: write port=5432, port=53/udp or port=30000-30009"
    if key == "path" and value and not value.startswith("/"):
        return f"{grant!r} names no absolute path: write path=/srv/media, or path=/srv/media:ro"
    return ""


def explain_grant(grant: str) -> str:
    """Return what a grant gives away, in words that follow "gives"."""
    key, _equals, value = grant.partition("=")
    if not value and key in ("path", "devices", "cap_add", "backup"):
        return ROOT
    if not (text := GIVES.get(key) or _OF_KEYS.get(key)):
        return f"all that this setting can do, which may include {ROOT}"
    return text if value or text == ROOT else text.replace("that ", "any ")


def _covers_ports(granted: str, needed: str) -> bool:
    outer, inner = _PORTS.fullmatch(granted), _PORTS.fullmatch(needed)
    if not (outer and inner and outer[3] == inner[3]):
        return False
    return int(outer[1]) <= int(inner[1]) and int(inner[2] or inner[1]) <= int(outer[2] or outer[1])


def _covers(grant: str, needed: str) -> bool:
    (key, _equals, granted), (other, _equals, value) = grant.partition("="), needed.partition("=")
    if key != other:
        return False
    if key == "port" and granted:
        return _covers_ports(granted, value)
    # never what is below a folder: the application could have made that a link to any other path
    if granted in ("", value) or (key == "path" and f"{granted}:ro" == value):
        return True
    return key in _WITH_PATTERNS and fnmatchcase(value, granted)


def is_granted(needed: str, grants: Iterable[str]) -> bool:
    """Return whether one of these grants allows what is needed."""
    return any(_covers(grant, needed) for grant in grants)
