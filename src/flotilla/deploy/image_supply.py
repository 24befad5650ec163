# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gets the images of a deployment onto the machines: builds, pulls and copies them, and returns their pins."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass

from ..client.applications import Cluster
from ..common.image_names import is_kept_name, kept_name
from ..common.machine_calls import FetchImages, InspectImages, PullImages
from ..common.machine_requests import Image, ImageFetch, MachineReport, MachineRequest
from ..common.releases import ClusterState, ImagePin
from ..spec.deployment import Build, Deployment
from . import images
from .build import Builder
from .errors import RefusedError

#: How many machines fetch an image at a time, for each one that has it.
COPIES_PER_SOURCE = 3


@dataclass(frozen=True)
class ImageOptions:
    """The options of a deployment that concern images; :class:`.apply.Options` describes them."""

    dry_run: bool = False
    pull: str = ""
    builder: Builder | None = None


def make_inspection(draft: Deployment) -> InspectImages:
    """Return the call whose answers :class:`ImageSupply` starts from."""
    return InspectImages(tuple(sorted({one.image for one in draft.services})))


class ImageSupply:
    """The images of one deployment: :meth:`resolve` comes before the plan, and :meth:`keep` before the release.

    :ivar warnings: for the plan
    :ivar changes: what it did beside the release, a sentence each
    """

    def __init__(
        self,
        draft: Deployment,
        cluster: Cluster,
        state: ClusterState,
        reports: Sequence[MachineReport],
        options: ImageOptions,
        note: Callable[[str], None],
    ) -> None:
        self._draft, self._cluster, self._state, self._reports = draft, cluster, state, reports
        self._options, self._note = options, note
        self._image_request = MachineRequest.of(make_inspection(draft))
        self.warnings: list[str] = []
        self.changes: list[str] = []

    def resolve(self) -> tuple[dict[str, ImagePin], dict[str, Image]]:
        """Build and pull what is missing. Returns the pin of each image, and what is known of it, by its name."""
        self._build()
        return self._resolve_images()

    def _build(self) -> None:
        """Have the built images on all machines that answer, and label those that have them."""
        labels: dict[str, list[str]] = {}
        for build in self._draft.builds:
            if self._lacking(self._having(build.name)):
                self.changes.append(f"the image {build.name} is built or copied")
                if not self._options.dry_run:
                    self._provide(build)
            for machine in self._state.machines:
                if machine.id in self._having(build.name) and build.key not in machine.metadata:
                    labels.setdefault(machine.id, []).append(build.key)
        if labels and not self._options.dry_run:
            self._cluster.label(labels)

    def _provide(self, build: Build) -> None:
        """Build an image unless a machine has it, and copy it to all others. Raises CtlError."""
        if not self._having(build.name):
            if self._options.builder is None:
                hint = "allow builds (service_builds), or push the image to a registry and remove build"
                raise RefusedError([f"no machine has the image {build.name}, and builds are switched off: {hint}"])
            # always the same machine, which has the cache of the builds before
            lacking = self._lacking(())
            machine = min((one for one in self._state.machines if one.id in lacking), key=lambda one: one.draining)
            self._note(f"Building {build.name}")
            self._options.builder(build, machine)
            self._reports = self._cluster.ask(self._image_request)
        if not self._having(build.name):
            raise RefusedError([f"{build.name} was built, and no machine that answers has it: deploy on a machine"])
        self._copy(build.name, self._having(build.name))
        self._reports = self._cluster.ask(self._image_request)

    def _lacking(self, having: Sequence[str]) -> list[str]:
        """Return the ids of the machines that answer and are not among these."""
        return [one.machine for one in self._reports if not one.unreachable and one.machine not in having]

    def _copy(self, image: str, having: Sequence[str], label: str = "") -> None:
        """Have all machines that answer fetch an image from those that have it. Raises RefusedError.

        :param label: its name for the user, if that is another one
        """
        reports: list[MachineReport] = []
        while now := self._lacking(having)[: COPIES_PER_SOURCE * len(having)]:
            fetch = FetchImages((ImageFetch(image, tuple(having)),))
            reports += self._cluster.ask(MachineRequest.of(fetch, machines=now))
            errors = [f"{one.name} {error}" for one in reports for error in one.errors]
            errors += [f"{one.name} did not fetch {image}: {one.unreachable}" for one in reports if one.unreachable]
            if errors:
                raise RefusedError(errors)
            having = [*having, *now]
        self._note_copies(label or image, reports)

    def _note_copies(self, image: str, reports: Iterable[MachineReport]) -> None:
        if sizes := [one.get(FetchImages) for one in reports if one.get(FetchImages)]:
            machines = f"{len(sizes)} machine{'s' * (len(sizes) > 1)}"
            self._note(f"Copied {image} to {machines}, {sum(sizes) / 1e6:.2f} MB in all")

    def keep(self, pins: Iterable[ImagePin]) -> Iterator[str]:
        """Have machines keep the images that are new in a release, for failovers and rollbacks; yields warnings.

        Those that have one give it a tag of ours. One that is in no registry then goes to all others.
        """
        known = {pin.pinned for pin in self._state.release.images}
        new = [pin for pin in pins if pin.pinned and pin.pinned not in known]
        if not new or not (answering := tuple(self._lacking(()))):
            return
        names, fetches = tuple(kept_name(pin.pinned) for pin in new), tuple(ImageFetch(pin.pinned) for pin in new)
        reports = self._cluster.ask(MachineRequest.of(FetchImages(fetches), InspectImages(names), machines=answering))
        for pin, name in zip(new, names, strict=True):
            if not (having := [one.machine for one in reports if name in one.get(InspectImages)]):
                yield f"no machine could keep {pin.reference}: {'; '.join(one.failure for one in reports)}"
                continue
            try:
                if is_kept_name(pin.pinned):
                    self._copy(pin.pinned, having, pin.reference)
                elif len(having) < images.REGISTRY_COPIES:
                    self._copy_once(pin, having)
            except RefusedError as error:
                # its replicas may never go there; one that does fetches the image itself, or fails with this reason
                yield f"{pin.reference} is not on all machines: {'; '.join(error.errors)}"

    def _copy_once(self, pin: ImagePin, having: Sequence[str]) -> None:
        """Have one more machine fetch an image of a registry. Raises RefusedError if none of the first three can."""
        service = next(one for one in self._draft.services if one.image == pin.reference)
        ranked, errors = images.rank_machines(service, self._state.machines, self._reports), []
        for machine in [one for one in ranked if one not in having][:COPIES_PER_SOURCE]:
            fetch = FetchImages((ImageFetch(pin.pinned, tuple(having)),))
            reports = self._cluster.ask(MachineRequest.of(fetch, machines=[machine]))
            if not (failures := [f"{one.name} {one.failure}" for one in reports if one.failure]):
                self._note_copies(pin.reference, reports)
                return
            errors += failures
        if errors:
            raise RefusedError(errors)

    def _having(self, image: str) -> list[str]:
        return [report.machine for report in self._reports if image in report.get(InspectImages)]

    def _pull(self, previous: dict[str, ImagePin]) -> dict[str, Image]:
        """Pull the images that are to be looked up in their registries, on two machines each; returns them by name."""
        tags, requests = images.tags_of(self._draft), {}
        for service in self._draft.services:
            policy = self._options.pull or service.pull
            is_missing = not self._having(service.image) and service.image not in previous
            if service.image not in tags or not (is_missing or policy == "always"):
                continue
            if policy == "never":
                raise RefusedError(
                    [f"no machine has the image {service.image}, and pull is never: load it with image_load"]
                )
            machines = images.rank_machines(service, self._state.machines, self._reports)[: images.REGISTRY_COPIES]
            requests[service.image] = MachineRequest.of(
                PullImages((service.image,)), InspectImages((service.image,)), machines=machines
            )
        if requests and self._options.dry_run:
            self.warnings += [f"{name} would be pulled, which may change more than is shown" for name in requests]
            return {}
        if requests and all(report.unreachable for report in self._reports):
            raise RefusedError(
                f"{one.name} cannot tell which images it has: {one.unreachable}" for one in self._reports
            )
        if requests:
            self._note(f"Pulling {', '.join(requests)}")
        answers = [self._cluster.ask(request) for request in requests.values()]
        # one machine that has it is enough: the other may be unable to reach the registry, and gets a copy then
        reports = [next((one for one in some if not one.failure), some[0]) for some in answers if some]
        hint = "correct its name, or if it is in no registry, give its service build, or load it with image_load"
        errors = [f"{one.name} {error}; {hint}" for one in reports for error in one.errors]
        errors += [f"{one.name} did not pull an image: {one.unreachable}" for one in reports if one.unreachable]
        if errors:
            raise RefusedError(errors)
        return {name: image for report in reports for name, image in report.get(InspectImages).items()}

    def _resolve_images(self) -> tuple[dict[str, ImagePin], dict[str, Image]]:
        """Return the pin of each image, and what is known of it, by its name."""
        previous = {pin.reference: pin for pin in self._state.release.images}
        pulled = self._pull(previous)
        pins = {build.name: ImagePin(build.name, built=True) for build in self._draft.builds}
        for tag in images.tags_of(self._draft):
            pin, warning = images.resolve(tag, previous.get(tag), images.found_on(self._reports, tag), pulled.get(tag))
            pins[tag] = pin or ImagePin(tag)
            self.warnings += [warning] if warning else []
        described = {}
        for name, pin in pins.items():
            found = [*images.found_on(self._reports, name).values(), *([pulled[name]] if name in pulled else [])]
            pins[name] = pin = images.with_config(pin, found, previous.get(name))
            described[name] = Image("", ports=pin.ports, volumes=pin.volumes)
        return pins, described
