# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The container images of this machine, by docker's command, which podman has too."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import Any

from ..common.layout import installed
from ..messages.errors import CtlError
from ..messages.image_names import format_kept_name, is_kept_name, kept_name, parse_repository
from ..messages.machine_requests import Image
from .programs import output, reason, run

NOTE_IMAGES = f"{installed().library}/docker-images"
_NO_IMAGE = re.compile(r"no such (image|object)|image not known|failed to find image", re.IGNORECASE)


def images(names: Sequence[str]) -> dict[str, Image]:
    """Return those of the images that this machine has, by name. Raises CtlError if the engine does not answer."""
    if not names:
        return {}
    done = run("docker", "image", "inspect", "--", *names)
    if not done.returncode and len(found := json.loads(done.stdout)) == len(names):
        return dict(zip(names, map(Image.from_inspection, found), strict=True))
    if done.returncode and not _NO_IMAGE.search(done.stderr):
        raise CtlError(reason(done))
    if len(names) == 1 or not json.loads(done.stdout or "[]"):
        return {}
    # the answer does not say which of the names it is about
    return {name: image for one in names for name, image in images([one]).items()}


def note(name: str) -> None:
    """Have an image removed when no release has needed it for a week."""
    run(NOTE_IMAGES, name)  # without the note the image is never removed, which only takes disk space


def pull(name: str, platform: str = "") -> Iterator[str]:
    """Pull an image; yields the error, if any."""
    before = images([name])
    done = run("docker", "pull", "--quiet", *([f"--platform={platform}"] if platform else []), "--", name)
    if done.returncode:
        yield f"cannot pull {name}: {reason(done)}"
    elif (after := images([name])) != before:
        note(after[name].id)


def _is_index(digest: str) -> bool:
    done = run("docker", "manifest", "inspect", "--", digest)
    return not done.returncode and bool(json.loads(done.stdout).get("manifests"))


def put_index_first(name: str, image: Image) -> Image:
    """Return a pulled image whose first digest is that of its index, by which every architecture finds its own.

    podman lists the digest of this architecture's manifest too, and only the registry tells which is which.
    """
    own = [digest for digest in image.digests if parse_repository(digest) == parse_repository(name)]
    index = next(filter(_is_index, own), "") if image.invents_digests and len(own) > 1 else ""
    return replace(image, digests=tuple(sorted(image.digests, key=lambda digest: digest != index)))


def inspect(name: str) -> dict[str, Any]:
    """Return what the engine says of an image. Raises CtlError."""
    (known,) = json.loads(output("docker", "image", "inspect", "--", name))
    return dict(known)


def _inspect_all() -> list[dict[str, Any]]:
    ids = sorted(set(output("docker", "image", "ls", "--quiet", "--no-trunc").split()))
    # it fails for an image that has gone since, and still lists the others
    return list(json.loads(run("docker", "image", "inspect", "--", *ids).stdout or "[]")) if ids else []


def find_by_content(content: str) -> Image | None:
    """Return an image of this machine with these layers and settings (``Image.content``). Raises CtlError."""
    return next((one for one in map(Image.from_inspection, _inspect_all()) if one.content == content), None)


def tag(image: Image, name: str) -> None:
    """Give an image another name, which is removed when no release has needed it for a week. Raises CtlError."""
    output("docker", "tag", image.id, name)
    note(name)


def _find_untagged(name: str) -> Image | None:
    """Return the image that a tag of ours stands for by its content."""
    own = map(Image.from_inspection, _inspect_all() if is_kept_name(name) else ())
    return next((one for one in own if format_kept_name(name, one.content) == name), None)


def find(name: str) -> Image | None:
    """Return the image that a release has pinned, or is about to: a loaded one gets its tag only after the plan."""
    return next(iter(images(sorted({name, kept_name(name)})).values()), None) or _find_untagged(name)


def keep(name: str) -> bool:
    """Return whether this machine has an image under its kept name, which it gets if it has only others.

    :param name: a tag, or what a release has pinned
    """
    kept = kept_name(name)
    found = images(sorted({name, kept}))
    if kept in found:
        return True
    if image := found.get(name) or _find_untagged(name):
        tag(image, kept)
    return bool(image)


def shared_layers(layers: Sequence[str]) -> int:
    """Return how many of these layers, from the lowest on, one image of this machine has. Raises CtlError."""
    # containerd's image store, whose images have a descriptor, loads an archive that lacks layers without an error
    stacks = (list(known["RootFS"].get("Layers") or ()) for known in _inspect_all() if "Descriptor" not in known)
    pairs = (zip(stack, layers, strict=False) for stack in stacks)
    return max((len(list(takewhile(lambda pair: pair[0] == pair[1], some))) for some in pairs), default=0)
