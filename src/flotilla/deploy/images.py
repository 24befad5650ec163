# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides which image a tag stands for in a release, so that all replicas run the same one. Pure.

Machines are asked what they have under the tag. A registry is asked only if none has anything, or if the user says so.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from ..common.machine_requests import Image, MachineReport
from ..common.network import allowed_values
from ..common.releases import ClusterMachine, ImagePin
from .spec.deployment import Deployment
from .spec.service import Service

# where podman names the registry of an image, docker says nothing
_IMPLIED = re.compile(r"^docker\.io/(library/)?")


def _repository(name: str) -> str:
    return _IMPLIED.sub("", re.sub(r"(:[^:/@]*)?(@.*)?$", "", name))


def _digest(reference: str, images: Sequence[Image]) -> str:
    """Return a digest in the reference's repository that all these images have, or ""."""
    # podman invents a digest in the repository localhost/NAME for what it has loaded, which this leaves out
    own = (digest for digest in images[0].digests if _repository(digest) == _repository(reference))
    return next((digest for digest in own if all(digest in image.digests for image in images)), "")


def _pin_of(reference: str, images: Sequence[Image], others: Iterable[str] = ()) -> ImagePin | None:
    """Return the pin for images that are one, also for different architectures; None if they differ."""
    ids, digest = sorted({image.id for image in images}), _digest(reference, images)
    if not digest and len(ids) > 1:
        return None
    return ImagePin(reference, digest or ids[0], tuple(ids), tuple(sorted({*others} - {*ids})))


def resolve(
    reference: str, previous: ImagePin | None, found: Mapping[str, Image], pulled: Image | None = None
) -> tuple[ImagePin | None, str]:
    """Return the pin of a tag, and a warning or "". The pin is None if no machine has the image and no release had.

    :param previous: its pin in the current release
    :param found: what machines have under the tag, by host name
    :param pulled: what one of them has just pulled
    """
    ids, stale = {image.id for image in found.values()}, previous.stale if previous else ()
    current = [pulled] if pulled else [image for image in found.values() if image.id not in stale]
    if not current:
        return previous, ""
    if (
        previous
        and previous.pinned
        and all(one.id in previous.ids or previous.pinned in one.digests for one in current)
    ):
        return ImagePin(
            reference,
            previous.pinned,
            previous.ids,
            tuple(sorted({*stale, *(ids if pulled else ())} - {*previous.ids})),
        ), ""
    if pin := _pin_of(reference, current, ids):
        return pin, ""
    if len({image.content or image.id for image in current}) == 1:
        # each machine has made it by itself, or another engine has given it another id: no one name fits all
        return ImagePin(reference, ids=tuple(sorted(image.id for image in current))), ""
    differing = ", ".join(f"{image.id[7:19]} on {host}" for host, image in sorted(found.items()))
    warning = f"{reference} is not the same image on all machines ({differing}): pull or load it on all of them"
    if previous and previous.pinned and not ids.isdisjoint(previous.ids):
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
    image = next((one for one in found if one.id in pin.ids or not pin.ids), None) or previous
    return replace(pin, ports=image.ports, volumes=image.volumes) if image else pin


def tags_of(deployment: Deployment) -> list[str]:
    """Return the names of the deployment's images, without those that are built."""
    built = {build.name for build in deployment.builds}
    return sorted({service.image for service in deployment.services} - built)


def found_on(reports: Iterable[MachineReport], reference: str) -> dict[str, Image]:
    """Map the name of each host that has an image of this name to that image."""
    return {report.name: report.images[reference] for report in reports if reference in report.images}


def puller(service: Service, machines: Iterable[ClusterMachine], reports: Iterable[MachineReport]) -> str:
    """Return the id of the machine that pulls a service's image first: one that answers, and where it may run."""
    answering = {report.machine for report in reports if not report.unreachable}
    limits = service.constraints

    def rank(machine: ClusterMachine) -> tuple[bool, bool]:
        fits = all(machine.metadata.get(key) in values for key, values in allowed_values(limits.metadata).items())
        return not (fits and machine.id.startswith(limits.machine_id)), machine.draining

    return next((one.id for one in sorted(machines, key=rank) if one.id in answering), "")
