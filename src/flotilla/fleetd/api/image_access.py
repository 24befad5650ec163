# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps a deployer from the images of other applications that the machines pull with their logins."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase

from ...messages.access import AccessList
from ...messages.image_names import find_builder, leads_to, split_name
from ...messages.machine_calls import CheckPublicImages, FetchImages, InspectImages, PullImages
from ...messages.machine_requests import MachineRequest
from ...plan.access.authorization import require_grants
from ...plan.access.images import list_foreign, list_image_needs, list_repositories
from ...spec.request import Deploy
from ..releases.admission import AskMachines
from ..releases.store import ReleaseStore
from .access import Client
from .answers import ApiError


def list_requested(request: MachineRequest) -> Iterator[str]:
    """Yield the images that a request to machines names. A description counts: its hash names a copy of the image."""
    for call in request.calls:
        if isinstance(call, (InspectImages, PullImages)):
            yield from call.images
        elif isinstance(call, FetchImages):
            yield from (fetch.name for fetch in call.images)


def list_deployed(deploy: Deploy) -> Iterator[str]:
    """Yield the images that a deployment names."""
    yield from (service.image for service in deploy.deployment.services)
    yield from (name for pin in deploy.images for name in (pin.reference, pin.pinned) if name)


@dataclass(frozen=True)
class ImageAccess:
    """What a deployer may name. What one of its applications has or is granted, it could read there anyway."""

    client: Client
    access: AccessList
    store: ReleaseStore
    ask_machines: AskMachines

    async def list_foreign(self) -> list[str]:
        """Return the images of other applications that it may have only if they are public."""
        grants = [
            grant
            for pattern, some in self.access.grants.items()
            if self.client.sees(pattern) or any(fnmatchcase(own, pattern) for own in self.client.applications)
            for grant in some
        ]
        return list_foreign(await self.store.releases(), self.client.sees, grants)

    async def require(self, names: Collection[str], application: str = "") -> None:
        """Raise DeniedError if one of these images needs a grant, and ApiError if no machine tells."""
        new = {name for name in names if not find_builder(name)}
        # most deployments name nothing new, and need not read the releases of all applications
        for own in [application] if application else self.client.applications:
            had = list_repositories(await self.store.releases(own) if new else ())
            new = {name for name in new if split_name(name)[:2] not in had}
        foreign = await self.list_foreign() if new else []
        if not (reached := [other for other in foreign if any(leads_to(name, other, is_podman=True) for name in new)]):
            return
        reports = await self.ask_machines(MachineRequest.of(CheckPublicImages(tuple(sorted(new)), tuple(reached))))
        if not (answers := [report.get(CheckPublicImages) for report in reports if not report.failure]):
            reasons = "; ".join(f"{report.name}: {report.failure}" for report in reports)
            raise ApiError(503, f"no machine tells whether the images are public ({reasons}): try again")
        require_grants(application or self.client.applications[0], list_image_needs(answers), ())
