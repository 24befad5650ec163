# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands that change an application: up, down, rollback, scale and pull."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import asdict, replace
from datetime import datetime
from functools import partial

from ...client.session import err, out
from ...deploy import operations
from ...deploy.application import Application
from ...deploy.apply import Options, Outcome, apply
from ...deploy.follow import Observer
from ...deploy.images import advise_on_pull, found_on, is_pinned, make_pull
from ...messages.errors import CtlError, UsageError
from ...messages.machine_calls import InspectImages
from ...messages.machine_requests import MachineRequest
from ...messages.releases import MONITORING, ROLLED_BACK, Clone, ClusterMachine, ClusterState
from ...messages.service_names import require_history, short_name
from ...plan.reachability import list_advice
from ...spec.deployment import Build
from ...spec.protection import parse_duration
from ...spec.request import Policy
from ..fleetctl.table import to_json
from ..fleetctl.times import parse_until
from .context import Context, confirm
from .progress import Messages, Progress


def read_options(context: Context) -> Options:
    """Return what all commands that make a release are asked. ``--wait`` wins over ``-d``, as with docker compose."""
    dry_run, wait, detach = (getattr(context.arguments, flag, False) for flag in ("dry_run", "wait", "detach"))
    accepted = tuple(getattr(context.arguments, "accept_losses", ()))
    return Options(Policy(ends_early=not (wait or detach), accept_losses=accepted), dry_run, wait=wait or not detach)


def _release(context: Context, run: Callable[[Observer], Outcome]) -> Outcome:
    """Run a command that may make a release, with the output that the flags ask for."""
    name, options, ask = context.name, read_options(context), partial(confirm, context)
    try:
        outcome = run(Messages(ask, options.dry_run) if context.as_json else Progress(name, options, ask))
    except KeyboardInterrupt:
        err(f"\nIf a release was submitted, the cluster finishes it or rolls it back: see 'flotilla -p {name} history'")
        raise
    addresses = outcome.try_addresses(context.cluster, options.dry_run)
    if context.as_json:
        record = {
            "application": name,
            "changed": outcome.changed,
            "release": outcome.status and outcome.status.number,
            "state": outcome.status and outcome.status.state,
            "verdict": outcome.describe_verdict(),
            "changes": [asdict(change) for change in outcome.plan.changes],
            "mounts": [asdict(mount) for mount in outcome.plan.mounts],
            "losses": [loss.name for loss in outcome.plan.losses],
            "addresses": [asdict(one) for one in addresses],
            "warnings": outcome.plan.warnings,
        }
        sys.stdout.write(to_json(record))
    elif options.dry_run:
        out(
            "\n".join(
                [
                    *outcome.other_changes,
                    "Dry run: nothing was changed." if outcome.changed else "Nothing would change.",
                ]
            )
        )
    elif not outcome.plan.release.removes:
        out("\n".join([*outcome.other_changes, *(one.message for one in addresses), describe_outcome(name, outcome)]))
    for text in (*(outcome.list_doubts() if context.as_json else ()), *list_advice(addresses)):
        err(f"warning: {text}")
    return outcome


def describe_outcome(name: str, outcome: Outcome) -> str:
    """Return the sentence with which a command that may make a release ends."""
    status, current = outcome.status, outcome.before.application.current
    if status is None:
        text = f"{name} is up to date{f' at release {current.number}' if current else ''}."
        return f"{text} Its verdict is open." if current and not current.has_verdict else text
    title = f"Release {status.number} of {name}"
    if status.state == ROLLED_BACK:
        return f"{title} is cancelled and rolled back{status.migrations_note}."
    stopped = ", ".join(short_name(name, one) for one in outcome.plan.stopped_services)
    if status.has_verdict and not status.verdict.is_proved:
        sentences = [f"{title} is deployed, but its verdict is unknown: {status.verdict.evidence}."]
    else:
        sentences = [f"{title} is {'deployed' if stopped else 'up'}."]
    if stopped:
        sentences.append(f"Stopped until 'flotilla start': {stopped}.")
    if status.state == MONITORING:
        sentences.append("Its verdict is open.")
        sentences.append(f"The cluster watches it for {status.monitor} s more, and rolls it back if a replica fails.")
    return " ".join(sentences)


def _read_clone(context: Context) -> Clone | None:
    given = context.arguments
    if given.clone is None:
        if given.lifetime is not None or given.host or given.allow or given.time or given.source:
            raise UsageError("--time, --from, --for, --host and --allow are for a clone: add --clone APPLICATION")
        return None
    if (seconds := 0 if given.lifetime is None else parse_duration(given.lifetime)) is None:
        raise UsageError(f"--for is {given.lifetime!r}: give a duration such as 90m, 12h or 3d")
    time = parse_until(given.time, datetime.now()) if given.time else 0
    return Clone(given.clone, seconds, given.host, tuple(sorted({*given.allow})), copy=given.source, time=time)


def _build(context: Context, build: Build, machine: ClusterMachine) -> None:
    from ...deploy.build import stream_build  # it takes long to load, and most deployments build nothing

    stream_build(context.session.client, build, machine)


def up_command(context: Context) -> int:
    given, common = context.arguments, read_options(context)
    policy = replace(
        common.policy,
        timeout=given.wait_timeout or Policy.timeout,
        monitor=Policy.monitor if given.monitor is None else given.monitor,
        rollback=not given.no_rollback,
        new_volumes=given.new_volumes,
        adopt=given.adopt,
    )
    options = replace(
        common,
        policy=policy,
        pull=given.pull,
        rebuild=given.build,
        allow_downtime=given.allow_downtime,
        builder=partial(_build, context),
        clone=_read_clone(context),
        only=given.services,
        with_dependencies=not given.no_deps,
    )
    config = context.read_with_profiles(given.services)
    application = Application(context.sources, config)
    outcome = _release(context, lambda observer: apply(application, context.cluster, options, observer))
    if note := outcome.describe_clone():
        err(note)
    return 0


def _confirm(context: Context, state: ClusterState, volumes: dict[str, list[str]]) -> None:
    """List what would be lost, and ask. Raises CtlError unless the answer is yes."""
    hosts = sorted({route.host for route in state.earlier.network.routes if route.tls and route.host})
    certificates = f", and so will the certificates of {', '.join(hosts)}" if hosts else ""
    err(f"The history of {context.name} will be removed{certificates}.")
    err("These volumes and copies will be removed with all their data; backups stay:")
    for machine, names in volumes.items():
        err(f"  {state.machine_name(machine)}: {', '.join(names)}")
    if not context.arguments.dry_run:
        confirm(context, f"Remove {context.name} and these volumes?")


def down_command(context: Context) -> int:
    state = context.cluster.state(context.name)
    if context.arguments.volumes:
        require_history(state)
    takes_volumes = context.arguments.volumes or state.application.clone
    volumes = operations.volumes_of(context.cluster, state) if takes_volumes else None
    if volumes:
        _confirm(context, state, volumes)
    _release(
        context, lambda observer: operations.remove(context.cluster, state, read_options(context), observer, volumes)
    )
    if not (context.as_json or context.arguments.dry_run):
        kept = "; its volumes stay" if state.release.volumes and not takes_volumes else ""
        out(
            f"{context.name} is removed{kept}."
            if state.application.releases or (takes_volumes and state.removed)
            else f"The cluster has no application {context.name}."
        )
    return 0


def rollback_command(context: Context) -> int:
    given, cluster = context.arguments, context.cluster
    state = require_history(cluster.state(context.name))
    if given.number == 0:
        raise UsageError("releases are counted from 1: choose one from 'flotilla history', or give no number")
    _release(
        context,
        lambda observer: operations.roll_back(cluster, state, given.number or 0, read_options(context), observer),
    )
    return 0


def scale_command(context: Context) -> int:
    pairs = [word.partition("=")[::2] for word in context.arguments.counts]
    for name, number in pairs:
        if not (number.isascii() and number.isdigit()):
            raise UsageError(f"the number of replicas of {name} is {number!r}: give SERVICE=N, such as web=3")
    counts = {context.services([name])[0]: int(number) for name, number in pairs}
    _release(
        context,
        lambda observer: operations.scale(context.cluster, context.state, counts, read_options(context), observer),
    )
    return 0


def pull_command(context: Context) -> int:
    services, state = context.services(context.arguments.services), context.state
    described = operations.described(state).services
    wanted = {unit.claims.image for unit in state.own_units if unit.service in services}
    tags = tuple(pin.reference for pin in state.release.images if pin.reference in wanted and not pin.built_from)
    reports = context.cluster.ask(MachineRequest.of(make_pull(tags, described), InspectImages(tags))) if tags else []
    if errors := [f"{one.name}: {error}" for one in reports for error in (*one.errors, one.unreachable) if error]:
        advice = dict.fromkeys(advise_on_pull(error) for report in reports for error in report.errors)
        raise CtlError("\n".join([*errors, *advice]))
    for pin in (pin for pin in state.release.images if pin.reference in tags):
        is_new = not all(is_pinned(image, pin) for image in found_on(reports, pin.reference).values())
        out(f"{pin.reference}: {'a new image is pulled; flotilla up deploys it' if is_new else 'up to date'}")
    return 0
