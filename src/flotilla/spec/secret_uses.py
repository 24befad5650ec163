# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Where a deployment uses the secrets that the cluster keeps for it. Pure.

A client sends placeholders, and the cluster fills them in. They may stand only in what a release keeps in encrypted
files. For each user of secrets the release also keeps a template: a deployment with nothing but those parts, from
which the same files are made again when a secret changes.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from urllib.parse import quote

from ..common import codec
from ..messages.secrets import find_placeholders, replace_placeholders
from .container import ContainerConfig, map_texts
from .deployment import Deployment
from .project_files import Entry, encode_content
from .service import Service

#: The users that are no services. No service has a capital.
BACKUP, PROXY = "Backup", "Proxy"
_PLACES = "environment, the arguments of a command, secrets, configs, or a password of x-flotilla"


def _list_given_trees(service: Service) -> list[str]:
    """Return the names of the trees of a service's configs and secrets."""
    return [one.tree for one in service.project_files if one.source.startswith(("configs.", "secrets.")) and one.tree]


def _read_text(entry: Entry) -> str:
    return entry.read().decode("utf-8", "surrogateescape")


def _find_in_tree(entries: Sequence[Entry]) -> set[str]:
    return {name for entry in entries for name in find_placeholders(_read_text(entry))}


def _find_in(record: object) -> set[str]:
    return find_placeholders(json.dumps(codec.encode(record))) if record else set()


def extract_templates(deployment: Deployment) -> dict[str, Deployment]:
    """Return the template of each user of secrets, by its name. Raises ValueError for a tree that is not base64."""
    empty, found = Deployment(deployment.name), {}
    for service in deployment.services:
        trees = {name: deployment.trees.get(name, ()) for name in _list_given_trees(service)}
        trees = {name: entries for name, entries in trees.items() if _find_in_tree(entries)}
        variables = service.secret_environment if find_placeholders(str(dict(service.secret_environment))) else {}
        if trees or variables:
            files = tuple(one for one in service.project_files if one.tree in trees)
            own = Service(name=service.name, image="", secret_environment=variables, project_files=files)
            found[service.name] = replace(empty, services=[own], trees=trees)
    if _find_in(deployment.backup):
        found[BACKUP] = replace(empty, backup=deployment.backup)
    if proxies := [one for one in deployment.proxies if _find_in(one.acme) or _find_in(one.floating)]:
        found[PROXY] = replace(empty, proxies=proxies)
    return found


def list_used(template: Deployment) -> set[str]:
    """Return the names of the secrets in a template."""
    return _find_in(replace(template, trees={})).union(*map(_find_in_tree, template.trees.values()))


def fill_text(text: str, values: Mapping[str, str]) -> str:
    """Return a text with the values of its secrets. Raises KeyError."""
    return replace_placeholders(text, values.__getitem__)


def fill_location(text: str, values: Mapping[str, str]) -> str:
    """Return the URL of a repository with its credentials. Raises KeyError."""
    return replace_placeholders(text, lambda name: quote(values[name], safe=""))


def fill(deployment: Deployment, values: Mapping[str, str]) -> Deployment:
    """Return a deployment or a template with the values of its secrets. Raises KeyError for one that is missing."""
    change = partial(fill_text, values=values)
    given = {name for service in deployment.services for name in _list_given_trees(service)}

    def fill_service(service: Service) -> Service:
        # a variable that has a placeholder is a JSON string: see compose/secret_arguments.py
        quoted = partial(
            replace_placeholders, find_value=lambda name: json.dumps(values[name], ensure_ascii=False)[1:-1]
        )
        return replace(service, secret_environment=map_texts(service.secret_environment, quoted))

    def fill_entry(entry: Entry) -> Entry:
        return replace(entry, content=encode_content(change(_read_text(entry)).encode("utf-8", "surrogateescape")))

    if backup := deployment.backup:  # each text once, as a value may look like a placeholder
        backup = replace(map_texts(backup, change), target=fill_location(backup.target, values))
    return replace(
        deployment,
        services=[*map(fill_service, deployment.services)],
        proxies=[
            replace(one, acme=map_texts(one.acme, change), floating=map_texts(one.floating, change))
            for one in deployment.proxies
        ],
        trees={name: [*map(fill_entry, tree)] if name in given else tree for name, tree in deployment.trees.items()},
        backup=backup,
    )


def _walk(value: object, path: str) -> Iterator[tuple[str, str]]:
    """Yield the path and the name of each secret in a JSON value."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _walk(key, path)
            yield from _walk(inner, path if key == "compose_config" else f"{path}.{key}".lstrip("."))
    elif isinstance(value, list):
        for inner in value:
            yield from _walk(inner, path)
    elif isinstance(value, str):
        yield from ((path, name) for name in sorted(find_placeholders(value)))


def _list_logged(service: Service) -> dict[str, object]:
    """Return the texts of a service that a container engine writes to its machine's journal, by their places.

    podman does so with labels at each event, and both engines quote the name of a program that they cannot start.
    """
    config, check = service.compose_config or ContainerConfig(), service.health and service.health.command
    places: dict[str, Sequence[str]] = {
        "labels": [*config.labels.values()],
        "the first word of entrypoint": (config.entrypoint or ())[:1],
        "the first word of a command without entrypoint": () if config.entrypoint else service.command[:1],
        "the first word of healthcheck": check[:1] if isinstance(check, (list, tuple)) else (),
    }
    # such a text is in a variable, and has left that one's name: see compose/secret_arguments.py
    moved = {f"@{name}@": value for name, value in service.secret_environment.items()}
    return {place: [moved.get(str(one)) for one in texts] for place, texts in places.items()}


def find_misplaced(deployment: Deployment) -> list[str]:
    """Return an error for each secret that stands where the cluster would keep it unencrypted, or show it."""
    visible = json.loads(deployment.to_json())
    parts = [(f"build of {one.image}", codec.encode(one)) for one in deployment.builds]
    parts += [(f"service {one['name']}", one) for one in visible.pop("services", ())]
    parts += [(f"service {one.name}", _list_logged(one)) for one in deployment.services]
    parts += [(f"proxy {one['name']}", one) for one in visible.pop("proxies", ())]
    return [
        f"{owner}: {path} has the secret {name}, which would not stay secret there: use a variable that is no secret,"
        f" or put it into {_PLACES}"
        for owner, part in (*parts, ("x-flotilla", visible))
        for path, name in dict.fromkeys(_walk(part, ""))
    ]
