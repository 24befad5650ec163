# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides which image a tag stands for in a release, and which machines need it first. Pure.

Machines are asked what they have under the tag. A registry is asked only if none has anything, or if the user says so.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from ..common.network import allowed_values
from ..messages.image_names import format_kept_name, parse_repository
from ..messages.machine_calls import InspectImages, PullImages
from ..messages.machine_requests import Image, MachineReport
from ..messages.releases import ClusterMachine, ClusterState, ImagePin, StoredUnit
from ..plan.network import socket_readers
from ..spec.deployment import Deployment
from ..spec.service import Constraints, Resources, Service

#: How many machines get any image, so that a release outlives the loss of a registry and a machine.
LEAST_COPIES = 2


def _digest(reference: str, images: Sequence[Image]) -> str:
    """Return a digest that all these images have, and that the reference's registry is known to have; or "".

    containerd's image store and podman do not tell whether a registry has an image, so there one that was pulled by
    hand counts as loaded.
    """
    # images for different architectures share a digest only if they come from one index
    is_proven = "@" in reference or len({image.architecture for image in images}) > 1
    if not is_proven and all(image.invents_digests for image in images):
        return ""
    own = [digest for digest in images[0].digests if parse_repository(digest) == parse_repository(reference)]
    # podman lists that of one architecture beside the one that was asked for
    own.sort(key=lambda digest: digest.partition("@")[2] != reference.partition("@")[2])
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


def make_pull(names: Collection[str], services: Iterable[Service]) -> PullImages:
    """Return the call that pulls images for the platforms that their services name."""
    pulling = (service for service in services if service.image in names)
    return PullImages(
        tuple(names), {service.image: wanted for service in pulling if (wanted := service.config.platform)}
    )


def advise_on_pull(failure: str) -> str:
    """Return the fix for a pull that has failed with this text."""
    if re.search("toomanyrequests|too many requests|rate limit", failure, re.IGNORECASE):
        return "wait, or give the machines a login with a higher limit: set docker_registries, and run site.yml"
    if re.search("no matching manifest|no match for platform|no image found in", failure):
        return "give its service a platform that the image has, or machines of that architecture"
    return (
        "correct its name; if it is private, give the machines a login (set docker_registries, and run site.yml); if it"
        " is in no registry, give its service build, or load it with image_load"
    )


def found_on(reports: Iterable[MachineReport], reference: str) -> dict[str, Image]:
    """Map the name of each host that has an image of this name to that image."""
    return {
        report.name: report.get(InspectImages)[reference]
        for report in reports
        if reference in report.get(InspectImages)
    }


def _fits(service: Service, machine: ClusterMachine) -> bool:
    limits = service.constraints
    has_metadata = all(machine.metadata.get(key) in values for key, values in allowed_values(limits.metadata).items())
    return has_metadata and machine.id.startswith(limits.machine_id)


def rank_machines(service: Service, machines: Iterable[ClusterMachine]) -> list[str]:
    """Return the ids of these machines, first those on which the service may run."""
    return [one.id for one in sorted(machines, key=lambda one: (not _fits(service, one), one.draining))]


def _runs_anywhere(service: Service, deployment: Deployment, state: ClusterState) -> bool:
    """Return whether any machine with the right metadata will do for a new replica."""
    is_tied = replace(service.constraints, metadata=(), machine_id="") != Constraints()
    is_followed = any(one.constraints.machine_of == service.unit("1") for one in deployment.services)
    needs_room = service.resources != Resources() or service.host_ports or service.config.network_mode == "host"
    return not (
        is_tied or is_followed or needs_room or service.config.volumes or socket_readers(service.networks, state)
    )


def _find_machines(unit: StoredUnit) -> set[str]:
    return {unit.last_machine, *(replica.machine for replica in unit.replicas)} - {""}


def choose_receivers(pin: ImagePin, deployment: Deployment, state: ClusterState, having: Collection[str]) -> list[str]:
    """Return the ids of the machines that must fetch an image without a registry before its release starts.

    Those are the machines that run its replicas or may get a new one, and a spare one for each service's failover.

    :param state: with only the machines that answer
    """
    load = Counter(machine for unit in state.units for machine in _find_machines(unit))
    load.update({one.id: one.omitted_units for one in state.machines})
    in_use = {machine for unit in state.own_units for machine in _find_machines(unit)}
    machines = sorted(state.machines, key=lambda one: (one.draining, one.id not in in_use, load[one.id], one.id))
    has_standby, chosen = any(one.standby for one in deployment.services), {*having}
    for service in (one for one in deployment.services if one.image == pin.reference):
        fitting = [one.id for one in machines if _fits(service, one) and not one.draining]
        count = 1 if service.replicas is None else service.replicas
        names = {service.unit(str(number)) for number in range(1, count + 1)}
        units = [unit for unit in state.own_units if unit.name in names and not unit.unplaced]
        needed = {machine for unit in units for machine in _find_machines(unit)}
        new = count - sum(_find_machines(unit) <= {*fitting} for unit in units)
        # only the replicas of a built image are kept to the machines that have it
        is_open = new and not (pin.built_from and _runs_anywhere(service, deployment, state))
        others = [one for one in fitting if one not in needed]
        needed.update(others if is_open or service.is_global or has_standby else others[:new])
        spares = sorted((one for one in fitting if one not in needed), key=lambda one: one not in chosen)
        chosen |= {*needed, *spares[:1]}
    chosen.update([one.id for one in machines if one.id not in chosen][: max(0, LEAST_COPIES - len(chosen))])
    return [one.id for one in state.machines if one.id in chosen and one.id not in having]
