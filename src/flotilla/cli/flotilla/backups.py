# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``flotilla backup``, ``backup ls``, ``restore`` and ``verify``."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial

from ...client.session import err, out, tell
from ...deploy import data_operations, operations
from ...deploy.application import list_secret_names
from ...deploy.backup_settings import read_backup_settings
from ...deploy.data_operations import make_request
from ...deploy.reachability import await_addresses
from ...deploy.volumes import list_lost
from ...messages.errors import CtlError, UsageError
from ...messages.protection import VERIFY, VOLUME, Operation, OperationRequest
from ...messages.secrets import SecretChange
from ...messages.times import time_text
from ...messages.volumes import BACKUP, STANDBY, VolumeStatus, advise_on_loss, size_text
from ...plan.render.files import build_backup_file
from ..fleetctl.times import parse_until
from .context import Context, confirm
from .releases import read_options
from .secrets import read_hidden
from .show import print_records


def run_operation(context: Context, request: OperationRequest) -> Operation:
    """Have the cluster carry out an operation, print its steps and its result, and return it. Raises CtlError."""
    try:
        operation = data_operations.run_operation(context.cluster, request, data_operations.Deadline(), tell)
    except KeyboardInterrupt:
        err(f"\n{data_operations.GOES_ON}")
        raise
    out("\n".join(operation.result))
    return operation


def try_addresses(context: Context, application: str) -> None:
    """Return when an application answers where it has before, and warn of its other addresses. Raises CtlError."""
    for text in await_addresses(context.cluster, application) if application else ():
        err(f"warning: {text}")


def _try_each(work: Callable[[str], object], subjects: Iterable[str]) -> None:
    """Do some work for each subject, and then raise CtlError with all failures."""
    errors = []
    for subject in subjects:
        try:
            work(subject)
        except CtlError as error:
            errors.append(str(error))
    if errors:
        raise CtlError("\n".join(errors))


def _lend_settings(context: Context) -> tuple[str, dict[str, str]]:
    """For an application that is not deployed, store the backup settings of its compose file.

    Returns their name, and the variables for them that were asked for at the terminal.
    """
    typed: dict[str, str] = {}

    def ask(name: str) -> str:
        return typed.setdefault(name, read_hidden(name)) if sys.stdin.isatty() else ""

    if context.cluster.state(context.name).release.description:
        return "", {}
    if not (backup := read_backup_settings(context.sources, list_secret_names(context.cluster, context.name), ask)):
        return "", {}  # the cluster says what is missing
    file = replace(build_backup_file(context.name, backup), versioned=False)
    context.cluster.store_files(context.name, [file])
    return file.name, typed


def backup_command(context: Context) -> int:
    run_operation(context, make_request(context.name, BACKUP))
    return 0


def ls_command(context: Context) -> int:
    listing = context.cluster.list_backups(context.name, _lend_settings(context)[0])
    if listing.warning:
        err(f"warning: backups may be missing from this list, as {listing.warning}")
    backups = listing.backups
    rows = [
        [
            time_text(one.time),
            one.release,
            one.method,
            one.verdict.finding.value if one.verdict else "-",
            size_text(one.size),
            ", ".join(one.describe()["volumes"])
            + (f" (another cluster's, with {one.host})" if one.is_own is False else ""),
        ]
        for one in backups
    ]
    print_records(
        context,
        [one.describe() for one in backups],
        [["TIME", "RELEASE", "METHOD", "VERDICT", "SIZE", "VOLUMES"], *rows],
    )
    return 0


def _restore(context: Context, request: OperationRequest, typed: Mapping[str, str]) -> None:
    """Show the plan, and carry it out. ``typed`` become secrets, once they have opened the backups."""
    plan = data_operations.fetch_restore_plan(context.cluster, request)
    err("\n".join(plan.lines))
    if context.arguments.dry_run:
        out("Dry run: nothing was changed.")
        return
    confirm(context, "Restore?")
    if typed:
        operations.change_secrets(context.cluster, context.name, SecretChange(dict(typed)), read_options(context))
        out(f"Set {', '.join(typed)} of {context.name}.")
    run_operation(context, request.pin(plan))
    if request.settings:
        out(f"{context.name} is not deployed: run 'flotilla up'.")


def _restore_lost(context: Context, statuses: Sequence[VolumeStatus], restore: Callable[[str], None]) -> list[str]:
    """Restore and return each application that waits for lost data. Name those with lost data that are not deployed."""
    restored = []

    def restore_if_lost(application: str) -> None:
        own = [one for one in statuses if one.volume.application == application]
        if awaited := next((one.volume.name for one in own if one.is_awaited), ""):
            if not application:
                raise CtlError(f"{awaited} is lost, and belongs to no application: {advise_on_loss(awaited)}")
            if not context.given_name and context.cluster.state(application).application.clone:
                err(f"{application} has lost data, and is left out as a clone has no backup: remove it, or clone anew")
                return
            restore(application)
            restored.append(application)
        elif application and list_lost(own):
            err(
                f"{application} has lost data, and is left out because it is not deployed: run 'flotilla restore' in"
                " the folder of its compose file, which says where its backups are"
            )

    _try_each(restore_if_lost, sorted({one.volume.application for one in statuses}))
    return restored


def _list_running(context: Context) -> list[str]:
    """Return the applications that are meant, and of which a replica is up."""
    return [row.name for row in context.cluster.applications() if row.up and context.given_name in ("", row.name)]


def restore_command(context: Context) -> int:
    given = context.arguments
    until = parse_until(given.time, datetime.now()) if given.time else 0
    try:
        asked = data_operations.make_restore_request("", given.source, until, given.volumes)
    except ValueError as error:
        raise UsageError(f"{error}: leave out --time, or --from {given.source}") from None
    if given.lost and (asked.volumes or asked.origin == VOLUME):
        raise UsageError("--lost takes whole applications: leave it out, or the names of volumes")
    machine = context.session.machine(given.machine).id if given.machine else ""

    def restore(application: str) -> None:
        settings, typed = _lend_settings(context) if not given.lost and asked.origin in ("", BACKUP) else ("", {})
        _restore(context, replace(asked, application=application, machine=machine, settings=settings), typed)

    statuses = context.cluster.take_inventory().volumes
    if given.lost:
        meant = [one for one in statuses if context.given_name in ("", one.volume.application)]
        # a second run must not end well while what the first has restored does not answer
        started = _restore_lost(context, meant, restore) or _list_running(context)
    else:
        restore(context.name)
        started = [context.name]
    if not given.dry_run:  # only now, as one application may need another
        _try_each(partial(try_addresses, context), started)
    return 0


def verify_command(context: Context) -> int:
    deployment = operations.described(context.state)
    having = {STANDBY: any(one.standby for one in deployment.services), BACKUP: bool(deployment.backup)}
    if not (copies := [context.arguments.copy] if context.arguments.copy else [*filter(having.get, having)]):
        raise CtlError(f"{context.name} has no copy to verify: deploy it with standby or backup")
    _try_each(lambda copy: run_operation(context, make_request(context.name, VERIFY[copy])), copies)
    return 0
