# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides which image a tag stands for in a release, so that all replicas run the same one. Pure.

Machines are asked what they have under the tag. A registry is asked only if none has anything, or if the user says so.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from ..common.image_names import format_kept_name, parse_repository
from ..common.machine_calls import InspectImages
from ..common.machine_requests import Image, MachineReport
from ..common.network import allowed_values
from ..common.releases import ClusterMachine, ImagePin
from ..spec.deployment import Deployment
from ..spec.service import Service

#: How many machines get an image of a registry, so that a release outlives the loss of the registry and a machine.
REGISTRY_COPIES = 2


def _digest(reference: str, images: Sequence[Image]) -> str:
    """Return a digest that all these images have, and that the reference's registry is known to have; or ""."""
    # images for different architectures share a digest only if they come from one index
    is_proven = "@" in reference or len({image.architecture for image in images}) > 1
    if not is_proven and all(image.invents_digests for image in images):
        return ""
    own = (digest for digest in images[0].digests if parse_repository(digest) == parse_repository(reference))
    return next((digest for digest in own if all(digest in image.digests for image in images)), "")


def _pin_of(reference: str, images: Sequence[Image], others: Iterable[str] = ()) -> ImagePin | None:
    """Return the pin for images that are one, also in different stores or architectures; None if they differ."""
    ids, digest = sorted({image.id for image in images}), _digest(reference, images)
    contents = sorted({image.content for image in images})
    if not digest and len(ids) > 1 and len(contents) > 1:
        return None
    pinned = digest or (contents[0] and format_kept_name(reference, contents[0]))
    return ImagePin(reference, pinned, tuple(ids), tuple(sorted({*others} - {*ids})))


def is_pinned(image: Image, pin: ImagePin) -> bool:
    """Return whether an image is the one of a pin, whichever engine has it."""
    return image.id in pin.ids or pin.pinned in (*image.digests, format_kept_name(pin.reference, image.content))


def resolve(
    reference: str, previous: ImagePin | None, found: Mapping[str, Image], pulled: Image | None = None
) -> tuple[ImagePin | None, str]:
    """Return the pin of a tag, and a warning or "". The pin is None if no machine has the image and no release had.

    :param previous: its pin in the current release
    :param found: what machines have under the tag, by host name
    :param pulled: what one of them has just pulled
    """
    ids, stale = {image.id for image in found.values()}, previous.stale if previous else ()
    current = [image for image in found.values() if image.id not in stale]
    if pulled:
        current = [replace(pulled, invents_digests=False)]
    if not current:
        return previous, ""
    if previous and previous.pinned and all(is_pinned(one, previous) for one in current):
        return ImagePin(
            reference,
            previous.pinned,
            previous.ids,
            tuple(sorted({*stale, *(ids if pulled else ())} - {*previous.ids})),
        ), ""
    if pin := _pin_of(reference, current, ids):
        return pin, ""
    differing = ", ".join(f"{image.id[7:19]} on {host}" for host, image in sorted(found.items()))
    warning = f"{reference} is not the same image on all machines ({differing}): pull or load it on all of them"
    if previous and previous.pinned and any(is_pinned(one, previous) for one in found.values()):
        return previous, f"{warning}; until then the release before keeps its image"
    # a machine pulls an image with a digest, and fetches one without from another machine
    newest = max(current, key=lambda image: image.created)
    if all(_digest(reference, [image]) for image in current) or len({one.architecture for one in current}) == 1:
        return _pin_of(reference, [newest], ids), ""
    return ImagePin(reference), f"{warning}; until then replicas may differ"


def with_config(pin: ImagePin, found: Iterable[Image], previous: ImagePin | None) -> ImagePin:
    """Return the pin with its image's ports and volumes.

    The release keeps them, because the machine that has the image under its tag may be away the next time.
    """
    image = next((one for one in found if is_pinned(one, pin) or not pin.ids), None) or previous
    return replace(pin, ports=image.ports, volumes=image.volumes) if image else pin


def tags_of(deployment: Deployment) -> list[str]:
    """Return the names of the deployment's images, without those that are built."""
    built = {build.name for build in deployment.builds}
    return sorted({service.image for service in deployment.services} - built)


def found_on(reports: Iterable[MachineReport], reference: str) -> dict[str, Image]:
    """Map the name of each host that has an image of this name to that image."""
    return {
        report.name: report.get(InspectImages)[reference]
        for report in reports
        if reference in report.get(InspectImages)
    }


def rank_machines(service: Service, machines: Iterable[ClusterMachine], reports: Iterable[MachineReport]) -> list[str]:
    """Return the ids of the machines that answer, first those on which the service may run."""
    answering = {report.machine for report in reports if not report.unreachable}
    limits = service.constraints

    def rank(machine: ClusterMachine) -> tuple[bool, bool]:
        fits = all(machine.metadata.get(key) in values for key, values in allowed_values(limits.metadata).items())
        return not (fits and machine.id.startswith(limits.machine_id)), machine.draining

    return [one.id for one in sorted(machines, key=rank) if one.id in answering]
