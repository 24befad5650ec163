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
