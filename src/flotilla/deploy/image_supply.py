# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gets the images of a deployment onto the machines: builds, pulls and copies them, and returns their pins."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ..client.applications import Cluster
from ..common.lazy_dataclass import dataclass
from ..messages.image_names import format_kept_name, is_kept_name, kept_name
from ..messages.machine_calls import FetchImages, InspectImages
from ..messages.machine_requests import Image, ImageFetch, MachineReport, MachineRequest
from ..messages.releases import ClusterState, ImagePin, image_label
from ..spec.deployment import Build, Deployment
from . import images
from .errors import RefusedError
from .image_copies import Copier, report_progress

if TYPE_CHECKING:  # it takes long to load, and most deployments build nothing
    from .build import Builder

#: How many machines are tried for the second copy of an image that a registry has.
MACHINES_TRIED = 3


@dataclass(frozen=True)
class ImageOptions:
    """The options of a deployment that concern images; :class:`.apply.Options` describes them."""

    dry_run: bool = False
    pull: str = ""
    builder: Builder | None = None
    rebuild: bool = False


def make_inspection(draft: Deployment) -> InspectImages:
    """Return the call whose answers :class:`ImageSupply` starts from."""
    return InspectImages(tuple(sorted({*(one.image for one in draft.services), *(one.name for one in draft.builds)})))


def _find_holders(reports: Iterable[MachineReport], name: str) -> dict[str, Image]:
    """Map the id of each machine that has an image of this name to that image."""
    return {one.machine: one.get(InspectImages)[name] for one in reports if name in one.get(InspectImages)}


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
        self._draft, self._cluster, self._reports, self._options, self._note = draft, cluster, reports, options, note
        self._answering = [one.machine for one in reports if not one.unreachable]
        self._state = replace(state, machines=tuple(one for one in state.machines if one.id in self._answering))
        self._previous = {pin.reference: pin for pin in state.release.images}
        self._copier = Copier(cluster, state, note)
        self.warnings: list[str] = []
        self.changes: list[str] = []

    def resolve(self) -> tuple[dict[str, ImagePin], dict[str, Image]]:
        """Pull and build what is missing. Returns the pin of each image, and what is known of it, by its name."""
        builds, pins, errors = {build.image: build for build in self._draft.builds}, {}, list[str]()
        for name in sorted({service.image for service in self._draft.services}):
            try:
                if pin := self._pin_published(name, builds.get(name)):
                    pins[name] = pin
            except RefusedError as error:
                errors += error.errors
        due = [build for name, build in builds.items() if name not in pins]
        if errors := [*errors, *(error for build in due for error in build.errors)]:
            raise RefusedError(errors)
        reports = self._inspect([pin.pinned for pin in self._previous.values() if pin.built_from])
        pins |= {build.image: self._pin_built(build, reports) for build in due}
        return pins, {name: Image("", ports=pin.ports, volumes=pin.volumes) for name, pin in pins.items()}

    def build_all(self) -> None:
        """Build all images of the deployment, for a later one to find. Raises CtlError."""
        if errors := [error for build in self._draft.builds for error in build.errors]:
            raise RefusedError(errors)
        for build in self._draft.builds:
            self._build(build)

    def _inspect(self, names: Sequence[str]) -> list[MachineReport]:
        request = MachineRequest.of(InspectImages(tuple(names)), machines=self._answering)
        return self._cluster.ask(request) if names and self._answering else []

    def _rank_machines(self, name: str) -> list[str]:
        service = next(one for one in self._draft.services if one.image == name)
        return images.rank_machines(service, self._state.machines)

    def _require_machines(self) -> None:
        if not self._answering:
            raise RefusedError(
                f"{one.name} cannot tell which images it has: {one.unreachable}" for one in self._reports
            )

    # images that machines or registries have

    def _pin_published(self, name: str, build: Build | None) -> ImagePin | None:
        """Return the pin of an image, after a pull if one is due; None if it is to be built. Raises RefusedError."""
        if build and (self._options.rebuild or not build.may_be_published):
            return None
        policies = {self._options.pull or one.pull for one in self._draft.services if one.image == name}
        previous, found, pulled = self._previous.get(name), images.found_on(self._reports, name), None
        # as under docker compose, an image that was built has replaced the published one until the next pull
        stays_built = bool(build and previous and previous.built_from)
        previous = None if previous and previous.built_from else previous
        is_missing = not (found or previous or stays_built)
        if is_missing and "never" in policies:
            if build:
                return None
            raise RefusedError([f"no machine has the image {name}, and pull is never: load it with image_load"])
        if (is_missing or "always" in policies) and self._options.dry_run:
            self.warnings.append(f"{name} would be pulled, which may change more than is shown")
        elif is_missing or "always" in policies:
            pulled = self._pull(name, is_optional=bool(build))
        if build and not pulled and (stays_built or (is_missing and not self._options.dry_run)):
            return None
        if build and (pulled or not is_missing):
            self._note(f"The image {name} exists, so it is not built without --build or pull_policy: build")
        pin, warning = images.resolve(name, previous, found, pulled)
        self.warnings += [warning] if warning else []
        return images.with_config(pin or ImagePin(name), [*found.values(), *filter(None, [pulled])], previous)

    def _pull(self, name: str, is_optional: bool) -> Image | None:
        """Pull an image on two machines, and return it. A failure raises RefusedError unless it is optional."""
        self._require_machines()
        self._note(f"Pulling {name}")
        machines = self._rank_machines(name)[: images.LEAST_COPIES]
        with report_progress(self._note, lambda: "still pulling"):
            reports = self._cluster.ask(
                MachineRequest.of(
                    images.make_pull([name], self._draft.services), InspectImages((name,)), machines=machines
                )
            )
        # one machine that has it is enough: the other may be unable to reach the registry, and gets a copy then
        report = min(reports, key=lambda one: (bool(one.failure), bool(one.unreachable)))
        if not report.failure:
            return report.get(InspectImages).get(name)
        if report.unreachable:
            raise RefusedError([f"{report.name} did not pull an image: {report.unreachable}"])
        if not is_optional:
            raise RefusedError([f"{report.name} {report.failure}; {images.advise_on_pull(report.failure)}"])
        self._note(f"{report.name} {report.failure}")
        return None

    # images that are built

    def _pin_built(self, build: Build, of_release: Sequence[MachineReport]) -> ImagePin:
        """Build an image if that is due, bring it to the machines that need it, and return its pin.

        The pin names the image's content, so that other sources with the same result change no replica.

        :param of_release: which built images of the current release machines have
        """
        self.warnings += build.warnings
        pin = previous = self._previous.get(build.image) or ImagePin(build.image)
        holders = _find_holders(of_release, pin.pinned)
        is_forced = (build.always or self._options.rebuild) and self._options.builder is not None
        if is_forced and self._options.dry_run:
            self.warnings.append(f"{build.image} would be built, which may change more than is shown")
            is_forced = False
        if is_forced or pin.built_from != build.name or not holders:
            results = {} if is_forced else _find_holders(self._reports, build.name)
            if not results and self._options.dry_run:
                self.changes.append(f"the image {build.image} is built")
                return images.with_config(ImagePin(build.image, build.name, built_from=build.name), (), previous)
            results = results or self._build(build)
            image = max(results.values(), key=lambda one: one.created)
            pinned = format_kept_name(build.image, image.content)
            pin = ImagePin(build.image, pinned, ports=image.ports, volumes=image.volumes, built_from=build.name)
            if pinned != previous.pinned or not holders:
                holders = results if self._options.dry_run else self._tag_result(pinned, results)
        if self._spread(pin, holders) and pin.pinned == previous.pinned:  # the plan shows a new image
            self.changes.append(f"the image {build.image} is copied")
        return pin

    def _build(self, build: Build) -> dict[str, Image]:
        """Build an image, and return it by the id of its machine. Raises CtlError."""
        self._require_machines()
        if self._options.builder is None:
            hint = "allow builds (service_builds), or push the image to a registry and remove build"
            raise RefusedError([f"no machine has the image {build.image}, and builds are switched off: {hint}"])
        self._note(f"Building {build.image}")
        # always the same machine, which has the cache of the builds before
        self._options.builder(build, min(self._state.machines, key=lambda one: one.draining))
        if not (results := _find_holders(self._inspect([build.name]), build.name)):
            raise RefusedError([f"{build.image} was built, and no machine that answers has it: deploy on a machine"])
        return results

    def _tag_result(self, pinned: str, builders: Iterable[str]) -> dict[str, Image]:
        """Give a built image its pinned name, and return it by the ids of all machines that have that."""
        reports = self._cluster.ask(
            MachineRequest.of(FetchImages((ImageFetch(pinned),)), machines=builders),
            MachineRequest.of(InspectImages((pinned,)), machines=self._answering),
        )
        if not (holders := _find_holders(reports, pinned)):
            raise RefusedError([f"{reports[0].name} has lost {pinned} ({reports[0].failure}): deploy again"])
        return holders

    # copies

    def _spread(self, pin: ImagePin, holders: Mapping[str, Image]) -> bool:
        """Copy an image without a registry to the machines that need it now; returns whether any did.

        Those that have it get a label, by which the leader then brings it to all others. Raises RefusedError.
        """
        label = image_label(self._draft.name, pin.pinned)
        labelled = {one.id for one in self._state.machines if label in one.metadata}
        # the leader takes a label on trust, also after somebody has removed the image
        targets = sorted({*images.choose_receivers(pin, self._draft, self._state, holders), *labelled} - {*holders})
        if not self._options.dry_run:
            self._copier.copy(pin, holders, targets)
            having = {*holders, *targets}
            if having - labelled and (pin.built_from or len(having) < len(self._reports)):
                self._cluster.label({machine: [label] for machine in sorted(having - labelled)})
        return bool(targets)

    def keep(self, pins: Iterable[ImagePin]) -> Iterator[str]:
        """Have machines keep the pulled and loaded images that are new in a release; yields warnings.

        Those that have one give it a tag of ours, for failovers and rollbacks.
        """
        known = {pin.pinned for pin in self._previous.values()}
        new = [pin for pin in pins if pin.pinned and pin.pinned not in known and not pin.built_from]
        if not new or not self._answering:
            return
        names, fetches = tuple(kept_name(pin.pinned) for pin in new), tuple(ImageFetch(pin.pinned) for pin in new)
        request = MachineRequest.of(FetchImages(fetches), InspectImages(names), machines=self._answering)
        reports = self._cluster.ask(request)
        for pin, name in zip(new, names, strict=True):
            if not (holders := _find_holders(reports, name)):
                yield f"no machine could keep {pin.reference}: {'; '.join(one.failure for one in reports)}"
                continue
            try:
                if is_kept_name(pin.pinned):
                    self._spread(pin, holders)
                elif len(holders) < images.LEAST_COPIES:
                    self._copy_once(pin, holders)
            except RefusedError as error:
                # its replicas may never go there; one that does fetches the image itself, or fails with this reason
                yield f"{pin.reference} is not on all machines: {'; '.join(error.errors)}"

    def _copy_once(self, pin: ImagePin, holders: Mapping[str, Image]) -> None:
        """Have one more machine fetch an image of a registry. Raises RefusedError if none of those tried can."""
        errors: list[str] = []
        for machine in [one for one in self._rank_machines(pin.reference) if one not in holders][:MACHINES_TRIED]:
            try:
                self._copier.copy(pin, holders, [machine])
                return
            except RefusedError as error:
                errors += error.errors
        if errors:
            raise RefusedError(errors)
