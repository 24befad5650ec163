# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides whether a deployer may make a release, or reach into the containers of one."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain

from ...common.lazy_dataclass import dataclass
from ...common.unit.records import FILES
from ...messages.access import AccessList
from ...messages.image_names import find_builder, is_kept_name
from ...messages.machine_calls import ListResources
from ...messages.machine_requests import MachineReport
from ...messages.releases import ClusterState, Release
from ...spec.deployment import Deployment
from ...spec.request import Deploy, Policy, ReleaseRequest
from ...spec.service import Service
from ..errors import DeniedError, PlanError
from ..network import networks_of
from ..render.replica import build_spec
from .grants import explain_grant, is_granted
from .limits import find_excess, share_limits
from .names import Names
from .needs import Need, is_private_image, list_needs

#: What an application keeps without a grant once an administrator has deployed it so.
_KEPT = ("host=", "port=", "backup=", "acme.directory_url=")
_SHOWN = 20


def explain_needs(application: str, needs: Sequence[Need], beginning: str, advice: str) -> str:
    """Return the refusal of what an application is not granted, with the command that grants it."""
    shown = list({one.grant: one for one in needs}.values())[:_SHOWN]
    command = shlex.join(["flotilla", "access", "grant", application, *(one.grant for one in shown)])
    return "\n".join(
        [
            f"Nothing was changed. {beginning}:",
            *(f"- {one.place} needs {one.grant}, which gives {explain_grant(one.grant)}" for one in shown),
            f"{advice} to run: {command}",
        ]
    )


def require_grants(application: str, needs: Iterable[Need], grants: Collection[str]) -> None:
    """Raise DeniedError unless these grants cover all needs."""
    if missing := [one for one in needs if not is_granted(one.grant, grants)]:
        beginning = f"{application} lacks grants that only an administrator can give"
        raise DeniedError(explain_needs(application, missing, beginning, "Remove that, or ask an administrator"))


def list_held(state: ClusterState, access: AccessList) -> list[str]:
    """Return the grants of a state's application, with the host names, ports and backups of its current release.

    Raises DeniedError if that release has anything else without a grant. An administrator has deployed it then, and
    whoever could change it or enter its containers would have the same.
    """
    name, current = state.application.name, Deployment.from_json(state.release.description)
    grants, needs = access.list_grants(name), list_needs(current, Names(state)) if current else []
    needs += [Need(f"clone={one.source}", "it is a clone, and") for one in [state.application.clone] if one]
    # a name that became another's later gives nothing that the application has not had
    needs = [one for one in needs if not one.grant.startswith("name=")]
    if beyond := [one for one in needs if not one.grant.startswith(_KEPT) and not is_granted(one.grant, grants)]:
        beginning = f"{name} runs with more than it is granted, so a deployer may not change it or enter its containers"
        raise DeniedError(explain_needs(name, beyond, beginning, "Ask an administrator to deploy it without that, or"))
    # a route for *.example does not hold all names that match it
    return [*grants, *(one.grant.replace("*", "[*]") for one in needs if one.grant.startswith(_KEPT))]


def list_request_needs(deploy: Deploy, policy: Policy) -> Iterator[Need]:
    """Yield the grants that a request needs beside those of its description. Raises DeniedError if none would do."""
    if policy.adopt or deploy.taken_over:
        raise DeniedError("Nothing was changed. Only an administrator may take over from docker compose (--adopt)")
    if deploy.clone:
        yield Need(f"clone={deploy.clone.source}", "--clone")
    # a tag of ours that has the hash of an image's content is known only to those who have that image
    names = (one.pinned for one in deploy.images if not is_kept_name(one.pinned) or find_builder(one.pinned))
    names = (one for one in names if find_builder(one) != deploy.deployment.name)
    yield from (Need(f"image={one}", "the request") for one in (deploy.probe_image, *names) if is_private_image(one))


def find_intruders(deployment: Deployment, state: ClusterState, access: AccessList) -> Iterator[str]:
    """Yield an error for each network of a new application that a deployer has joined as one of their own."""
    names, name = Names(state), deployment.name
    own = {net for one in deployment.services for net in networks_of(one, name) if net.startswith(f"{name}_")}
    for network in sorted(own) if not state.own_units else ():
        for other in sorted(one for one in names.list_members(network) if name.startswith(f"{one}_")):
            if access.has_deployer(other) and not is_granted(f"network={network}", access.list_grants(other)):
                hint = f"choose a name that does not begin with {other}_, or grant {other} network={network}"
                yield f"the application {other} has a network {network} too, and would reach {name} there: {hint}"


def share_files(deployment: Deployment, grants: Collection[str] | None) -> Deployment:
    """Return a deployment whose services name the other groups of the cluster's files that they get.

    Machines give a container no others.

    :param grants: those of the application; None for an administrator
    """

    def mark(service: Service) -> Service:
        paths = build_spec(service).cluster_files
        allowed = (one for one in paths if grants is None or is_granted(f"path={one}:ro", grants))
        groups = {one.removeprefix(f"{FILES}/").partition("/")[0] for one in allowed} - {deployment.name}
        return service if groups == {*service.file_groups} else replace(service, file_groups=tuple(sorted(groups)))

    return replace(deployment, services=[*map(mark, deployment.services)])


@dataclass(frozen=True)
class Permit:
    """What a release of a state's application may have. Its methods raise DeniedError, also for a limit.

    :ivar held: what :func:`list_held` returns, if a deployer asks; None for an administrator
    """

    state: ClusterState
    access: AccessList
    held: Sequence[str] | None

    def _require(self, needs: Iterable[Need]) -> None:
        if self.held is not None:
            require_grants(self.state.application.name, needs, self.held)

    def _list_needs(self, deployment: Deployment, found: Collection[str] = ()) -> Iterator[Need]:
        yield from list_needs(deployment, Names(self.state, found))

    def _require_limits(self, deployment: Deployment, hint: str = "") -> None:
        if errors := list(find_excess(deployment, self.access.find_limits(deployment.name), self.state)):
            raise DeniedError("\n- ".join(["Nothing was changed.", *errors]) + hint)

    def admit(self, deployment: Deployment, request: ReleaseRequest, staying: Collection[str]) -> Deployment:
        """Return a request's deployment within the application's limits; the services ``staying`` are not changed.

        Raises PlanError too, for a network that another application has.
        """
        assert request.deploy is not None
        self._require(chain(list_request_needs(request.deploy, request.policy), self._list_needs(deployment)))
        limits = self.access.find_limits(deployment.name)
        deployment = share_files(share_limits(deployment, limits, self.state, staying), self.held)
        self._require_limits(deployment)
        if errors := list(find_intruders(deployment, self.state, self.access)):
            raise PlanError(*errors)
        return deployment

    def check_release(self, release: Release) -> None:
        """Check a release that is made of a stored one, by a rollback or with other numbers of replicas."""
        if deployment := Deployment.from_json(release.description):
            self._require(self._list_needs(deployment))
            hint = "\nOnly 'flotilla up' shares memory and processors anew: set deploy.replicas in the file for that."
            self._require_limits(deployment, hint)

    def check_volumes(self, deployment: Deployment, reports: Sequence[MachineReport]) -> None:
        """Check that no volume which is new to the application is on a machine already, made for somebody else."""
        having = (one.get(ListResources) for one in reports)
        found = {name for one in having for name in one.volumes if one.owners.get(name) != deployment.name}
        self._require(one for one in self._list_needs(deployment, found) if one.grant.startswith("volume="))
