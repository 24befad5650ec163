# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands that read the compose files and make no release: config and build."""

from __future__ import annotations

import sys

import yaml

from ...client.session import err, out
from ...compose.config import Config
from ...deploy.application import Application
from ...deploy.apply import choose_named, narrow
from ...deploy.build import stream_build
from ...deploy.image_supply import ImageOptions, ImageSupply, make_inspection
from ...messages import releases
from ...messages.errors import UnreachableError
from ...messages.machine_requests import MachineRequest
from ...messages.secrets import show_placeholders
from ...spec.container import map_texts
from ...spec.deployment import Deployment
from ..fleetctl.table import to_json
from .context import Context


def _describe(context: Context, config: Config) -> tuple[Deployment, list[str]]:
    """Return the files as a deployment, and warnings. Raises RefusedError."""
    application = Application(context.sources, config)
    deployment, warnings = application.deployment(releases.ClusterState(releases.Application(application.name)), {})
    return deployment, [*warnings, *application.explain_ignored()]


def config_command(context: Context) -> int:
    given = context.arguments
    try:
        config = context.config
    except UnreachableError as error:
        err(f"warning: this is without the cluster's secrets: {error}")
        config = context.sources.read_compose()
    for warning in _describe(context, config)[1]:
        err(f"warning: {warning}")
    # as docker compose prints it, so that it can be read again
    model = map_texts(config.model, lambda text: show_placeholders(text.replace("$", "$$")))
    if given.services:
        out("\n".join(model["services"]))
    elif not given.quiet:
        sys.stdout.write(
            to_json(model) if context.as_json else yaml.safe_dump(model, sort_keys=False, allow_unicode=True)
        )
    return 0


def build_command(context: Context) -> int:
    deployment = _describe(context, context.read_with_profiles(context.arguments.services))[0]
    deployment = narrow(deployment, choose_named(deployment, context.arguments.services))
    if not deployment.builds:
        err("warning: none of these services has build")
        return 0
    state, reports = context.cluster.read(deployment.name, MachineRequest.of(make_inspection(deployment)))
    options = ImageOptions(builder=lambda build, machine: stream_build(context.session.client, build, machine))
    ImageSupply(deployment, context.cluster, state, reports, options, err).build_all()
    out(f"Built {', '.join(one.image for one in deployment.builds)}; 'flotilla up' deploys it.")
    return 0
