# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds the cluster of the current folder, by the file that site.yml has written beside its inventory.

Nobody has named that file, and it may have come with a clone or an archive. So it may only say where ssh logs in.
"""

from __future__ import annotations

import itertools
import os
import re
import shlex
from collections.abc import Mapping
from pathlib import Path

from ...client.ssh import split_destination
from ...compose.cluster_keys import FOLDER, SETTINGS, list_clusters
from ...messages.errors import CtlError
from .clusters import settings

INVENTORY = "inventory.yml"
# No sign of a shell, and no leading "-": ssh puts hosts and users into the commands of its own configuration.
_WORD = r"\w[\w.@-]*"
_HOST = rf"(?:{_WORD}|(?:{_WORD}@)?\[[0-9a-fA-F:.]+\])(?::[0-9]+)?"
_HOSTS = rf"{_HOST}(?:,{_HOST})*"
_GATE = rf"(?:{_HOST}|[0-9a-fA-F:.]+)"
_PLAIN = "ConnectTimeout|Compression|IdentitiesOnly|Port|PreferredAuthentications|ServerAlive(?:CountMax|Interval)|User"
# What may follow each option of ssh. Others run programs, load libraries, write files, or trust an unknown host.
_OPTIONS = {"-i": "/.*", "-J": _HOSTS, "-o": rf"(?i:ProxyJump)[= ]{_HOSTS}|(?i:{_PLAIN})[= ]{_WORD}"}
_VARIABLES = {"FLEETCTL_TUNNEL": rf"{_GATE}(?:,{_GATE})*", "FLEETCTL_SSH_USERNAME": _WORD}


def _are_harmless(options: str) -> bool:
    try:
        words = iter(shlex.split(options))
    except ValueError:
        return False
    pairs = ((word[:2], word[2:] or next(words, "")) for word in words)
    return all(flag in _OPTIONS and re.fullmatch(_OPTIONS[flag], value, re.ASCII) for flag, value in pairs)


def _is_harmless(name: str, value: str) -> bool:
    if name == "FLEETCTL_SSH_OPTIONS":
        return _are_harmless(value)
    return name in _VARIABLES and bool(re.fullmatch(_VARIABLES[name], value, re.ASCII))


def has_other_machines(inventory: Path, tunnel: str) -> bool:
    """Return whether an inventory gives addresses, and none of a tunnel's. A parser of YAML takes long to load."""
    text = re.sub(r"(?m)(^|\s)#.*", "", inventory.read_text("utf-8", "replace")) if inventory.is_file() else ""
    hosts = {split_destination(gate)[-1] for gate in tunnel.split(",")}
    has_addresses = bool(re.search(r"""ansible_host: *["']?\w""", text))
    return has_addresses and hosts.isdisjoint(re.findall(r"[\w.:-]*[\w.]", text))


def _refuse_shared(cluster: Path, folder: Path) -> None:
    """Raise CtlError if site.yml has run with inventories of this folder that have different machines."""
    copies = sorted(cluster.glob("fleetctl.*.conf"))
    copies = [one for one in copies if (folder / one.stem.removeprefix("fleetctl.")).exists()]
    tunnels = [set(settings(str(one)).get("FLEETCTL_TUNNEL", "").split(",")) for one in copies]
    if any(one.isdisjoint(other) for one, other in itertools.combinations(tunnels, 2)):
        choices = " or ".join(f"--cluster={one}" for one in copies)
        raise CtlError(f"{folder} has inventories of several clusters: choose one with {choices}")


def _read(path: str, inventory: Path) -> Mapping[str, str]:
    hint = f"if you trust it, name it with --cluster or 'export FLEETCTL_CLUSTER={shlex.quote(path)}'"
    if os.stat(path).st_uid != os.getuid():
        raise CtlError(f"{path} belongs to another user: {hint}")
    variables = settings(path)
    if unsafe := [name for name, value in variables.items() if not _is_harmless(name, value)]:
        raise CtlError(f"{unsafe[0]} in {path} says more than where ssh logs in, and could run a program: {hint}")
    # site.yml has last run with another inventory or on another branch, or a colleague has moved the cluster
    if has_other_machines(inventory, tunnel := variables.get("FLEETCTL_TUNNEL", "")):
        raise CtlError(
            f"{path} leads to {tunnel}, which {inventory} does not have: run site.yml with that inventory,"
            " or give the file with --cluster if you mean those machines"
        )
    return variables


def find_settings() -> Mapping[str, str]:
    """Return the variables of the nearest cluster at or above the current folder; none without one. Raises CtlError."""
    try:
        here = Path.cwd()
    except FileNotFoundError:  # the folder has been removed
        return {}
    for folder in (here, *here.parents):
        clusters = list_clusters(str(folder / FOLDER))
        paths = [os.path.join(one, SETTINGS) for one in clusters]
        if len(paths) > 1:
            raise CtlError(f"{folder} has several clusters: choose one with --cluster={' or --cluster='.join(paths)}")
        if paths and os.path.isfile(paths[0]):
            if not (folder / INVENTORY).exists():
                _refuse_shared(Path(clusters[0]), folder)
            return _read(paths[0], folder / INVENTORY)
        # site.yml has not run here yet, and a cluster further up is another one
        if paths or os.path.exists(folder / INVENTORY):
            break
    return {}
