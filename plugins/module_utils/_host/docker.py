# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What ``host_info`` says of the docker of a host: where it keeps containers, how many, and who has configured it.

A dockerd that runs is asked for what depends on its version's defaults. All else is read from disk, so that a docker
that does not run is judged too, and none is started.
"""

from __future__ import annotations

import http.client
import itertools
import json
import os
import re
import socket
import typing as t

from .._common.layout import OPT, USR
from .._common.network import ENGINE_NETWORK, GATEWAY_MODE
from . import before as _host_before

CONFIG = "/etc/docker/daemon.json"
#: Written by role docker on a host whose docker had containers or a swarm
IN_USE = "/var/lib/flotilla/docker-in-use"
#: Written by role docker on every host
OURS = tuple(f"{one.library}/docker-validate" for one in (USR, OPT))
ROOT = "/var/lib/docker"
SOCKET = "/run/docker.sock"
SECONDS = 10
SNAPSHOTTER = "containerd-snapshotter"
#: Settings that are shown; the others may hold passwords
SHOWN = (
    *("data-root", "firewall-backend", "graph", "iptables"),
    *("live-restore", "log-driver", "storage-driver", "userns-remap"),
)


def _settings(path: str) -> dict[str, t.Any]:
    """The settings of a daemon.json; {} when there are none or dockerd could not read them either."""
    try:
        with open(path, encoding="utf-8") as stream:
            settings = json.load(stream)
    except (OSError, ValueError):
        return {}
    return settings if isinstance(settings, dict) else {}


def without_secrets(settings: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """The names of settings and of what is inside of objects, and the values that decide something."""
    return {
        key: dict.fromkeys(value) if isinstance(value, dict) else value if key in SHOWN else None
        for key, value in settings.items()
    }


def parse_flags(words: t.Sequence[str]) -> dict[str, str]:
    """Long options of a command line, "true" for those without a value."""
    flags: dict[str, str] = {}
    for word, following in itertools.zip_longest(words, words[1:], fillvalue="--"):
        if word.startswith("--"):
            name, equals, value = word[2:].partition("=")
            flags[name] = value if equals else "true" if following.startswith("-") else following
    return flags


def _flags() -> dict[str, str] | None:
    """How dockerd was started; None when it does not run."""
    try:
        with open("/run/docker.pid", encoding="ascii") as stream:
            pid = int(stream.read())
        with open(f"/proc/{pid}/cmdline", encoding="utf-8", errors="replace") as stream:
            words = stream.read().rstrip("\0").split("\0")
    except (OSError, ValueError):
        return None
    return parse_flags(words) if os.path.basename(words[0]) == "dockerd" else None


def _names(path: str) -> list[str]:
    try:
        return sorted(entry.name for entry in os.scandir(path) if entry.is_dir(follow_symlinks=False))
    except OSError:
        return []


def _ask(path: str) -> t.Any:
    """Return dockerd's answer to a GET; None if it gives none."""
    connection = http.client.HTTPConnection("docker")
    try:
        connection.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        connection.sock.settimeout(SECONDS)
        connection.sock.connect(SOCKET)
        connection.request("GET", path)
        response = connection.getresponse()
        return json.load(response) if response.status == 200 else None
    except (OSError, ValueError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def _read_store(runs: bool, places: t.Sequence[str], configured: t.Any) -> dict[str, t.Any]:
    """Return which image store docker uses, with which drivers, and the names of its images.

    :arg configured: the value of ``containerd-snapshotter`` in daemon.json; without one, docker 29 has that store too
    """
    # the socket would start a dockerd that does not run
    if info := _ask("/info") if runs else None:
        names = ((one.get("RepoTags") or [one["Id"]])[0] for one in _ask("/images/json") or ())
        snapshotter = ["driver-type", "io.containerd.snapshotter.v1"] in (info.get("DriverStatus") or ())
        return {"drivers": [info["Driver"]], "snapshotter": snapshotter, "images": sorted(names)}
    # docker's own store has a folder for its driver in image, and containerd's has one in rootfs
    own, other = (
        sorted({name for place in places for name in _names(f"{place}/{kind}")}) for kind in ("image", "rootfs")
    )
    snapshotter = bool(other and not own if configured is None else configured)
    return {"drivers": other if snapshotter else own, "snapshotter": snapshotter, "images": []}


def _needs_iptables() -> bool:
    """Return whether containers run in a network of ours that only rules in iptables keep open to other machines.

    That is one which a docker before 28 has made. The supervisor makes it anew when no container uses it.
    """
    network = _ask(f"/networks/{ENGINE_NETWORK}") or {}
    if not network.get("Containers") or GATEWAY_MODE in (network.get("Options") or ()):
        return False
    return not str(((_ask("/info") or {}).get("FirewallBackend") or {}).get("Driver")).startswith("nftables")


def read_docker() -> dict[str, t.Any]:
    """Look at the host's docker."""
    now, flags = _settings(CONFIG), _flags()
    configured = (now.get("features") or {}).get(SNAPSHOTTER)
    root = str((flags or {}).get("data-root") or now.get("data-root") or now.get("graph") or ROOT)
    # with userns-remap all is in a folder named after the ids
    places = [root, *(f"{root}/{name}" for name in _names(root) if re.match(r"^\d+\.\d+$", name))]
    counts = {kind: sum(len(_names(f"{place}/{kind}")) for place in places) for kind in ("containers", "volumes")}
    swarm = any(os.path.exists(f"{place}/swarm/docker-state.json") for place in places)
    ours = any(map(os.path.exists, OURS))
    before = _host_before.read_before("docker.service")
    if before is None:
        theirs = {} if ours else now
    else:
        theirs = _settings(_host_before.replaced_path(CONFIG)) if CONFIG in before.written else now
    return {
        **counts,
        "swarm": swarm,
        "in_use": os.path.exists(IN_USE) or (not ours and (swarm or counts["containers"] > 0)),
        "root": root,
        **_read_store(flags is not None, places, configured),
        "remapped": len(places) > 1,
        "snapshotter_setting": configured,
        "needs_iptables": flags is not None and _needs_iptables(),
        "flags": sorted(flags or ()),
        "settings": without_secrets(theirs),
    }
