# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds out whether an image is public, or only this machine's login at its registry gives it."""

from __future__ import annotations

import http.client
import json
import re
import ssl
import time
import urllib.request
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from urllib.error import HTTPError
from urllib.parse import quote, urlencode

from ..messages.image_names import HUB, is_kept_name, leads_to, normalize_registry, parse_repository, split_name
from ..messages.verdict import Finding, Verdict
from .docker_api import is_podman

#: Where docker and podman keep root's logins, and the authorities of registries.
LOGINS = ("/root/.docker/config.json", "/root/.config/containers/auth.json", "/run/containers/0/auth.json")
AUTHORITIES = ("/etc/docker/certs.d", "/etc/containers/certs.d")
SECONDS = 10.0
VERSIONS_TRIED = 3
_MANIFESTS = (
    *("application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json"),
    *("application/vnd.oci.image.manifest.v1+json", "application/vnd.docker.distribution.manifest.v2+json"),
)
_REFUSALS = (401, 403, 404)  # some registries hide what they do not give


def _has_login(registry: str) -> bool:
    """Return whether the engine may log in there. Raises OSError and ValueError."""
    for path in filter(Path.exists, map(Path, LOGINS)):
        config = json.loads(path.read_bytes())
        names = (*(config.get("auths") or ()), *(config.get("credHelpers") or ()))
        hosts = (normalize_registry(name.rpartition("://")[2].partition("/")[0]) for name in names)
        if config.get("credsStore") or registry in hosts:
            return True
    return False


def _request_manifest(url: str, context: ssl.SSLContext, token: str = "") -> None:
    # Docker Hub counts no HEAD as a pull
    request = urllib.request.Request(url, headers={"Accept": ", ".join(_MANIFESTS)}, method="HEAD")
    if token:
        request.add_unredirected_header("Authorization", f"Bearer {token}")
    urllib.request.urlopen(request, timeout=SECONDS, context=context).close()


def _request_anonymously(base: str, path: str, version: str, context: ssl.SSLContext) -> None:
    """Ask for a manifest as a client without a login does. Raises HTTPError if it is refused."""
    url = f"{base}/v2/{quote(path)}/manifests/{quote(version, safe=':')}"
    try:
        return _request_manifest(url, context)
    except HTTPError as error:
        challenge = dict(re.findall(r'(\w+)="([^"]*)"', error.headers.get("WWW-Authenticate", "")))
        if error.code != 401 or not re.match("https?://", challenge.get("realm", "")):
            raise
        error.close()
    query = urlencode({"service": challenge.get("service", ""), "scope": f"repository:{path}:pull"})
    with urllib.request.urlopen(f"{challenge['realm']}?{query}", timeout=SECONDS, context=context) as answer:
        granted = dict(json.load(answer))
    return _request_manifest(url, context, granted.get("token") or granted.get("access_token") or "")


def _is_public(registry: str, path: str, versions: Iterable[str]) -> bool:
    """Return whether a registry gives one of these versions to anybody. Raises OSError if it does not tell."""
    context = ssl.create_default_context()
    authorities = [file for folder in AUTHORITIES for file in Path(folder, registry).glob("*.crt")]
    for authority in authorities:
        context.load_verify_locations(authority)
    # as for docker, a registry on loopback needs no TLS
    is_plain = re.fullmatch(r"(localhost|127\.[0-9.]+)(:[0-9]+)?", registry) and not authorities
    base = f"{'http' if is_plain else 'https'}://{'registry-1.docker.io' if registry == HUB else registry}"
    for version in versions:
        try:
            _request_anonymously(base, path, version, context)
        except HTTPError as error:
            error.close()
            if error.code not in _REFUSALS:
                raise
        else:
            return True
    return False


def _judge(names: Sequence[str]) -> Verdict | None:
    """Return whether the repository of these names is public; None if no login of this machine could matter."""
    registry, path, _version = split_name(names[0])
    versions = [*dict.fromkeys(split_name(name)[2] for name in names if not is_kept_name(name))][:VERSIONS_TRIED]
    try:
        if (registry == HUB and path.startswith("library/")) or not _has_login(registry):
            return None
        if _is_public(registry, path, versions):
            return Verdict(Finding.PROVED, f"{registry} gives it to anybody", time.time())
    except (OSError, ValueError, TypeError, http.client.HTTPException) as error:
        return Verdict(Finding.UNKNOWN, f"{registry} does not tell now whether it is public ({error})")
    return Verdict(Finding.FAILED, f"{registry} gives it only with the machines' login", time.time())


def check_public(names: Collection[str], others: Collection[str]) -> dict[str, Verdict]:
    """Return whether each repository of ``others`` is public that a name leads to, and a login may open."""
    reached: dict[str, list[str]] = {}
    has_podman = is_podman()
    for other in others:
        if leading := [name for name in names if leads_to(name, other, has_podman)]:
            same = (name for name in leading if leads_to(name, other, is_podman=False))
            reached.setdefault(parse_repository(other), []).extend((*same, other))
    return {repository: verdict for repository, known in reached.items() if (verdict := _judge(known))}
