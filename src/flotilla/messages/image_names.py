# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The tags under which machines keep the images of releases. Pure.

Nothing that an engine gives an image lasts: a user's tag moves, the id differs between docker's two image stores, and
a digest is lost in a copy, or when the tag moves. A tag of our own is the same everywhere, and nobody moves it.
"""

from __future__ import annotations

import re

_TAG, _DIGITS = ":flotilla-", 32
# where podman names the registry of an image, docker says nothing
_IMPLIED = re.compile(r"^docker\.io/(library/)?")
HUB = "docker.io"
_OF_HUB = ("index.docker.io", "registry-1.docker.io", "registry.hub.docker.com")


def normalize_registry(host: str) -> str:
    """Return the one spelling of a registry's host and port."""
    host = host.lower().removesuffix(":443").replace(".:", ":").removesuffix(".")
    return HUB if host in _OF_HUB else host


def split_name(name: str) -> tuple[str, str, str]:
    """Return the registry, the path there, and the digest or else the tag of an image, however it is spelt."""
    first, slash, rest = (repository := parse_repository(name)).partition("/")
    has_registry = slash and (re.search("[.:A-Z]", first) or first == "localhost")
    registry, path = (normalize_registry(first), rest) if has_registry else (HUB, repository)
    version = name.partition("@")[2] or name.rpartition("/")[2].partition(":")[2] or "latest"
    return registry, f"library/{path}" if registry == HUB and "/" not in path else path, version


def leads_to(name: str, other: str, is_podman: bool) -> bool:
    """Return whether a name gives an image of the repository of ``other``.

    podman takes a name without a registry for any image that it has whose name ends so.
    """
    given, known = split_name(name), split_name(other)
    is_ending = f"/{known[1]}".endswith(f"/{parse_repository(name)}") and given[2] == known[2]
    return given[:2] == known[:2] or (is_podman and is_ending and not name.startswith(f"{HUB}/"))


def parse_repository(name: str) -> str:
    """Return an image's name without its tag, its digest, and the registry that docker implies."""
    return _IMPLIED.sub("", re.sub(r"(:[^:/@]*)?(@.*)?$", "", name))


def format_kept_name(reference: str, digits: str) -> str:
    """Return ``REPOSITORY:flotilla-DIGITS``. The digits are those of a digest, or of ``Image.content``."""
    return f"{parse_repository(reference)}{_TAG}{digits[:_DIGITS]}"


def format_build_tag(reference: str, digits: str, application: str) -> str:
    """Return the tag of a build whose sources have this hash. No other application can claim to have built it."""
    return f"{parse_repository(reference)}{_TAG}sources-{digits}-{application}"


def find_builder(name: str) -> str:
    """Return the application in a tag of :func:`format_build_tag`; "" for any other name."""
    match = re.fullmatch(f"[^@]+{_TAG}sources-[0-9a-z]+-([^:/@]+)", name)
    return match[1] if match else ""


def is_kept_name(name: str) -> bool:
    """Return whether a name is one of :func:`format_kept_name`, which no registry has."""
    return _TAG in name


def kept_name(name: str) -> str:
    """Return the tag under which machines keep ``REPOSITORY@DIGEST``; any other name as it is."""
    return format_kept_name(name, name.rpartition(":")[2]) if "@" in name else name
