# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lists what a request would take away from an application. Pure.

fleetd refuses each loss that the request has not accepted by name. What a request says in so many words is no loss:
the services of ``down``, of ``scale web=0``, or of the release that a rollback leaves. Nor is an edit of every day,
such as another image or the end of a service without data. The leader's rollback of a failed release is no request.

Give a new kind of loss an edit in the tests' ``edited_project.py``, for ``tests/fleet/test_random_edits.py``.
"""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace

from ..common.network import Route
from ..messages.losses import Loss, LossKind
from ..messages.origin import Checkout, Origin
from ..messages.releases import Application, Release
from ..messages.secrets import find_placeholders
from ..messages.service_names import short_name
from ..spec.deployment import Deployment
from ..spec.request import Deploy, ReleaseRequest
from .data import own_data
from .lost_data import DataComparison, find_repository
from .lost_guards import list_lost_certificates, list_lost_guards, name_route
from .release import Known, ReleasePlan


def _list_lost_protections(before: Deployment, after: Deployment) -> Iterator[Loss]:
    """Yield the protections that would end while data that have them stay."""

    def make(subject: str, text: str) -> Loss:
        return Loss(LossKind.PROTECTION, subject, text, "keep that in the files")

    had = [service for service in before.services if own_data(service)]
    sources = {mount.source for service in after.services for mount in service.config.volumes}
    if not any(after.service(service.name) or sources.intersection(own_data(service)) for service in had):
        return
    if before.backup and not after.backup:
        yield make("backup", f"the backups of {before.name} would end, as backup is gone")
    if any(service.standby for service in before.services) and not any(service.standby for service in after.services):
        yield make("standby", f"the standby copy of {before.name} would be removed, as standby is gone")
    if not (before.backup and after.backup):
        return
    kept, will_keep = before.backup.keep_seconds, after.backup.keep_seconds
    if will_keep and (not kept or will_keep < kept):
        text = f"older backups would be removed, as backup.keep is {after.backup.keep}, and was {before.backup.keep}"
        yield make("backup.keep", text)
    for service in (service for service in had if service.dump):
        if (successor := after.service(service.name)) and not successor.dump:
            name = short_name(before.name, service.name)
            yield make(f"{name}.dump", f"backups would read the files of service {service.name}, as its dump is gone")


def _is_another_project(old: Origin, new: Origin, before: Deployment, after: Deployment) -> bool:
    """Return whether a description is of another project. Its place alone does not tell: CI has a new one each time."""
    is_related = bool({*old.repositories} & {*new.repositories}) or old.first_commit == new.first_commit != ""
    # in git a folder is relative to the repository, so most projects have the same one
    if old.folder == new.folder and (is_related or not (old.repositories or old.first_commit)):
        return False
    has_other_remotes = bool(old.repositories and new.repositories) and not is_related
    if has_other_remotes and old.first_commit and new.first_commit:
        return True
    old_images, new_images = (
        {service.name: find_repository(service.image) for service in deployment.services}
        for deployment in (before, after)
    )
    is_foreign = has_other_remotes or not new_images.items() <= old_images.items()
    return is_foreign and bool(old_images.keys() - new_images.keys())


def _list_missing_paths(old: Origin, checkout: Checkout, after: Deployment, known: Known) -> Iterator[Loss]:
    staying = {service.name for service in known.staying}
    for service in (service for service in after.services if service.name not in staying):
        for files in (files for files in service.project_files if not files.volume):
            if (path := posixpath.normpath(files.source)) in checkout.missing_paths and path in old.paths:
                text = f"service {service.name} has files from {files.source}, which is missing now"
                yield Loss(LossKind.DATA, path, text, "create it, also as an empty folder")


def _list_lost_services(
    before: Deployment, after: Deployment, comparison: DataComparison, lacking: str
) -> Iterator[Loss]:
    """Yield the services that would go with a file that is ``lacking``, or leave data behind."""
    for service in (service for service in before.services if not after.service(service.name)):
        name, text = short_name(before.name, service.name), f"service {service.name} would be removed"
        if lacking:
            yield Loss(LossKind.SERVICE, name, f"{text}, as this deployment lacks {lacking}", "give that too")
        elif abandoned := comparison.list_abandoned(service):
            text += f", and no other uses its data in {', '.join(abandoned)}, which stay on their machine"
            yield Loss(LossKind.SERVICE, name, text, "keep it in the files")


def _list_lost_routes(before: Sequence[Route], release: Release, after: Deployment, lacking: str) -> Iterator[Loss]:
    """Yield the routes that would go with a file that is ``lacking``, unless they go with their service."""
    staying = {name_route(route) for route in release.network.routes}
    for route in before:
        is_own = after.service(route.service) if route.service else route.announced
        if is_own and name_route(route) not in staying:
            place = name_route(route) if route.host else f"port {name_route(route)}"
            text = f"{place} would no longer be served, as this deployment lacks {lacking}"
            yield Loss(LossKind.ROUTE, name_route(route), text, "give that too")


def _name_lacking(deploy: Deploy | None, origin: Origin | None) -> str:
    """Return what the earlier release was made of and a deployment is not, such as a file without its ``-f``."""
    return ", ".join(deploy.checkout.list_lacking(origin)) if deploy and deploy.checkout and origin else ""


def _suggest_lacking(losses: Iterable[Loss], lacking: str) -> Iterator[Loss]:
    """Yield losses with the remedy for their likeliest cause first, if a file is ``lacking``."""
    for loss in losses:
        yield replace(loss, remedy=f"give {lacking} too, or {loss.remedy}") if lacking else loss


def _list_of_deploy(
    deploy: Deploy, known: Known, release: Release, before: Deployment, after: Deployment, comparison: DataComparison
) -> Iterator[Loss]:
    """Yield the losses that only a new description can bring."""
    origin, checkout = known.state.earlier.origin, deploy.checkout
    if origin and checkout:
        if checkout.is_named_by_folder and _is_another_project(origin, checkout.origin, before, after):
            text = (
                f"{after.name} was deployed from another project in a folder of that name; this one would replace it,"
                " and get its volumes and secrets"
            )
            yield Loss(LossKind.APPLICATION, after.name, text, "give this one another name with -p")
        yield from _list_missing_paths(origin, checkout, after, known)
    lacking = _name_lacking(deploy, origin)
    # Empty lists are how a playbook says "down". Where there were compose files, they are more likely forgotten.
    if known.state.own_units and (origin or after.services or after.proxies):
        yield from _list_lost_services(before, after, comparison, lacking)
        yield from _list_lost_routes(known.state.earlier.network.routes, release, after, lacking) if lacking else ()
    yield from comparison.list_unreachable()
    yield from comparison.list_uncopied(deploy.deployment.uncopied)


def _list_lost_history(history: Application | None, remedy: str) -> Iterator[Loss]:
    if history and history.releases:
        yield Loss(LossKind.HISTORY, history.name, f"the history of {history.name} would be removed", remedy)


def _list_of_removal(request: ReleaseRequest, known: Known) -> Iterator[Loss]:
    for name in sorted({name for names in request.remove_volumes.values() for name in names}):
        yield Loss(LossKind.DATA, name, f"{name} would be removed with all its data", "leave out -v")
    if not request.remove_history:
        return
    yield from _list_lost_history(known.state.removed or known.state.application, "leave out -v")
    for host in sorted({route.host for route in known.state.earlier.network.routes if route.tls and route.host}):
        yield Loss(LossKind.CERTIFICATE, host, f"the certificate of {host} would be removed", "leave out -v")


def _list_all(request: ReleaseRequest, known: Known, plan: ReleasePlan) -> Iterator[Loss]:
    if request.remove:
        yield from _list_of_removal(request, known)
        return
    earlier, release, name = known.state.earlier, plan.release, known.state.application.name
    if known.source:  # a new clone has nothing of its own yet, and no machine that is away has data of it
        if not (plan.clone and plan.clone.verification):
            yield from _list_lost_history(known.state.removed, "give the clone another name with -p")
        return
    before, after = (Deployment.from_json(some.description) or Deployment(name) for some in (earlier, release))
    comparison = DataComparison(before, after, known.state, plan.reports)
    lacking = _name_lacking(request.deploy, earlier.origin)
    yield from _suggest_lacking(comparison.list_replaced(), lacking)
    # The git job returns in this way from a commit that has failed and was not rolled back.
    if known.before_failure and known.before_failure.description == release.description:
        return
    if request.deploy:
        yield from _list_of_deploy(request.deploy, known, release, before, after, comparison)
    if known.state.own_units or any(volume.application == name for volume in known.state.volumes):
        yield from _suggest_lacking(_list_lost_protections(before, after), lacking)
    yield from _suggest_lacking(list_lost_guards(earlier.network.routes, release.network.routes), lacking)
    yield from _suggest_lacking(list_lost_certificates(earlier.network.routes, release.network.routes), lacking)


def list_losses_of_secrets(
    template: Deployment | None, replaced: Collection[str], removed: Collection[str]
) -> tuple[Loss, ...]:
    """Return what a change of secrets takes away.

    :param template: that of the backups in the last release of an application that ``down`` has removed
    :param replaced: those of its secrets that would lose the value that it had
    """
    names = find_placeholders(template.backup.password) & {*replaced} if template and template.backup else ()
    text = f"{', '.join(sorted(names))} would no longer open the backups that are left, and no backup holds its value"
    losses = [Loss(LossKind.PROTECTION, "backup.password", text, "leave it as it is")] if names else []
    for name in (name for name in removed if name not in names):
        text = f"{name} would be gone for good, and volumes and backups that were made with it may be of no use then"
        losses.append(Loss(LossKind.SECRET, name, text, "keep it"))
    return tuple(losses)


def list_losses(request: ReleaseRequest, known: Known, plan: ReleasePlan) -> tuple[Loss, ...]:
    """Return all that the plan for a request of any kind takes away, whether the request has accepted it or not."""
    found: dict[str, Loss] = {}
    for loss in _list_all(request, known, plan):
        found.setdefault(loss.name, loss)
    # another project explains all others, and their remedies are not for it
    return tuple(sorted(found.values(), key=lambda loss: loss.kind != LossKind.APPLICATION))
