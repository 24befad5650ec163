# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is in docker's configuration."""

from __future__ import annotations

import base64
import json
import typing as t

from ansible.module_utils.common.dict_transformations import dict_merge

Settings = t.Mapping[str, t.Any]
ROTATING = ("json-file", "local")  # log drivers that know max-size and max-file


def _logs(asked: Settings, defaults: Settings, theirs: Settings) -> dict[str, t.Any]:
    """Defaults of logs, and None for options of the host's log driver when another one is asked for."""
    before = theirs.get("log-driver") or "json-file"
    driver = asked.get("log-driver") or before
    options = defaults.get("log-opts", {}) if driver in ROTATING else {}
    if driver != before:
        options = {**dict.fromkeys(theirs.get("log-opts") or {}), **options}
    elif "log-opts" in theirs or "log-driver" in theirs:
        return {}
    return {**({"log-driver": defaults["log-driver"]} if "log-driver" in defaults else {}), "log-opts": options}


def settings(asked: Settings, defaults: Settings, host: Settings | None = None) -> dict[str, t.Any]:
    """What daemon.json gets: what is asked for, and those defaults that leave a host's containers and settings alone.

    :arg host: the docker that the host has, as ``flotilla.cluster.host_info`` returns it
    """
    host = host or {}
    theirs = host.get("settings") or {}
    if host.get("in_use"):
        defaults = {"live-restore": True} if asked and not host.get("swarm") else {}
    kept = {key: value for key, value in defaults.items() if key not in theirs and not key.startswith("log-")}
    if "log-opts" in defaults or "log-driver" in asked:
        kept.update(_logs(asked, defaults, theirs))
    return dict(dict_merge(kept, dict(asked)))


# docker knows its own registry by the address of an older one
KEYS = {"docker.io": "https://index.docker.io/v1/"}


def _logins(registries: t.Sequence[t.Mapping[str, t.Any]]) -> dict[str, t.Any]:
    """What config.json says of registries with credentials."""
    auths = {}
    for registry in registries:
        if registry.get("password"):
            pair = f"{registry.get('username')}:{registry['password']}"
            auths[KEYS.get(registry["name"], registry["name"])] = {"auth": base64.b64encode(pair.encode()).decode()}
    return {"auths": auths} if auths else {}


def registry_files(
    registries: t.Sequence[t.Mapping[str, t.Any]],
    client_config: t.Mapping[str, t.Any] | None = None,
    home: str = "/root",
) -> list[dict[str, t.Any]]:
    """Credentials for root alone, and authorities where docker looks for them by the registry's name."""
    files: list[dict[str, t.Any]] = []
    config = dict_merge(_logins(registries), client_config or {})
    if config:
        files.append(
            {
                "path": f"{home}/.docker/config.json",
                "content": json.dumps(config, indent=2, sort_keys=True) + "\n",
                "mode": "0600",
                "sensitive": True,
                "restart": False,
                "merge": True,
            }
        )
    for registry in registries:
        if registry.get("ca"):
            path = f"/etc/docker/certs.d/{registry['name']}/ca.crt"
            files.append({"path": path, "content": str(registry["ca"]).strip() + "\n", "restart": False})
    return files
