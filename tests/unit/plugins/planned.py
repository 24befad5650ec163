# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Hosts, and a controller's disk in memory, for decisions about them."""

from __future__ import annotations

import hashlib
import typing as t

from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Host
from ansible_collections.flotilla.cluster.plugins.plugin_utils._variables import read

NOW = 1_800_000_000.0
MAGIC: dict[str, t.Any] = {"inventory_dir": "/srv", "playbook_dir": "/srv", "groups": {}}


def facts(number: int, **more: t.Any) -> dict[str, t.Any]:
    """What host_info returns of a host that is fine and new."""
    return {
        "os": {"id": "debian", "version_id": "12", "codename": "bookworm", "pretty_name": "Debian GNU/Linux 12"},
        "arch": "x86_64",
        "python": "3.11.2",
        "machine_id": f"{number:032x}",
        "boot_id": f"boot-{number}",
        "hostname": f"core-{number:02}",
        "init": "systemd",
        "time": NOW,
        "asked_at": NOW,
        "addresses": [f"192.0.2.{10 + number}"],
        "listening": [],
        "packages": {},
        "paths": {key: {"kind": "absent", "text": "", "target": ""} for key in ("etcd_data", "etcd_bootstrap")},
        **more,
    }


def host(number: int = 1, seen: t.Mapping[str, t.Any] | None = None, beside: str = "", **variables: t.Any) -> Host:
    """A host of which a play knows these variables, read as M(flotilla.cluster.host_info) does it.

    :arg beside: a role that runs there and is no part of the cluster
    """
    name = f"core-{number:02}"
    known = {**MAGIC, "inventory_hostname": name, "ansible_host": f"192.0.2.{10 + number}", **variables}
    values, errors = read(known, lambda found: Templar(loader=DataLoader(), variables=found).template, beside)
    return Host(name, values, facts(number, **(seen or {})), errors, NOW)


def cluster(*hosts: Host, **more: t.Any) -> Cluster:
    """These hosts as members of etcd and machines of the fleet."""
    names = [one.name for one in hosts]
    return Cluster({one.name: one for one in hosts}, {"etcd": names, "machines": names}, names, **more)


def three(seen: t.Mapping[str, t.Any] | None = None, **variables: t.Any) -> Cluster:
    """Three hosts that have the same variables."""
    return cluster(*(host(number, seen, **variables) for number in (1, 2, 3)))


class WarmDisk(Disk):
    """A disk that packs programs and compiles templates once for all tests, which is most of a plan's time."""

    _first = Disk("/nonexistent", keep=False)

    def __init__(self, *arguments: t.Any, **options: t.Any) -> None:
        super().__init__(*arguments, **options)
        self._programs, self._templates = self._first._programs, self._first._templates


class Memory(WarmDisk):
    """The real templates, and the user's files by their paths."""

    def __init__(self, **files: str) -> None:
        super().__init__("/nonexistent", keep=False)
        self._texts.update({name.replace("__", "/"): text for name, text in files.items()})

    def exists(self, path: str) -> bool:
        return bool(self._texts.get(path))

    def sha256(self, path: str) -> str:
        return hashlib.sha256(self._texts[path].encode()).hexdigest() if self.exists(path) else ""

    def writable(self, path: str) -> bool:
        return True

    def unkept(self, paths: t.Iterable[str]) -> list[str]:
        return []

    def takes_note(self, path: str) -> bool:
        return True

    def password(self, directory: str, name: str) -> str:
        return f"password of {name}"
