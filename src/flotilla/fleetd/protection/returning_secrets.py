# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plans and sets the secrets that come back with a backup. ``plan/saved_secrets.py`` decides which ones do."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from dataclasses import replace

from ...common import codec
from ...messages.data_calls import ReadSecrets
from ...messages.errors import VersionError
from ...messages.protection import RestorePlan
from ...plan import saved_secrets
from ...plan.errors import PlanError
from ...plan.saved_secrets import Choice, SavedSecrets
from ...plan.secrets import list_outdated
from ...spec.deployment import Deployment
from ...spec.request import Policy, ReleaseRequest
from ...store.files import FileError, FileStore
from ...store.model import LAUNCHED
from ..data.migrations import list_pending
from ..data.reach import add_dependants
from ..data.work import Worker, WorkError
from ..releases.admission import Admission, AskMachines
from ..releases.secrets import SecretStore
from ..releases.store import ClusterView, ConflictError, ReleaseStore


def make_call(plan: RestorePlan) -> ReadSecrets:
    """Return the call that reads the secrets of a plan's backup."""
    return ReadSecrets(plan.settings, plan.application, plan.saved_release)


def open_secrets(files: FileStore, plan: RestorePlan, sealed: str) -> SavedSecrets:
    """Return the secrets in the result of that call. Raises FileError."""
    content = files.cipher.open(make_call(plan).file_name, sealed.encode()).content
    try:
        saved = codec.decode(SavedSecrets, json.loads(content))
    except ValueError:  # its text may quote a value
        raise FileError("the secrets of that backup are damaged") from None
    if error := next(saved_secrets.find_errors(saved), ""):
        raise FileError(f"the secrets of that backup are invalid: {error}")
    return saved


def explain(plan: RestorePlan, choice: Choice) -> Iterator[str]:
    """Yield a line of the plan for each secret that is set."""
    if choice.missing:
        yield f"The cluster gets these secrets from that backup: {', '.join(choice.missing)}."
    for name in choice.returning:
        yield (
            f"The secret {name} goes back to its value in that backup; if that has leaked, change it again."
            f" 'flotilla -p {plan.application} secret set --previous {name}' gives the cluster's own again."
        )


def list_warnings(plan: RestorePlan, choice: Choice) -> Iterator[str]:
    """Yield a sentence with the cure for each secret that keeps another value than that of the backup."""
    for name in choice.staying:
        command = f"flotilla -p {plan.application} secret set"
        if name in choice.kept:
            cure = f"run '{command} --previous {name}' after the restore"
        else:
            cure = f"take it from secrets.json in restic's snapshot {plan.saved_release}, for '{command} {name}'"
        yield f"the secret {name} keeps its value, and that backup has another. If these data need that, {cure}"


class _ResumingStore(ReleaseStore):
    """Shows an application without the restore that has stopped its services, so that a release starts them."""

    async def read_snapshot(self, name: str, *more: str) -> ClusterView:
        view = await super().read_snapshot(name, *more)
        if (restore := (record := view.records.get_protection(name)).operation) is None:
            return view
        view.records.protections[name] = replace(record, operation=None)
        # the release runs only the migrations that it changes; the restore runs the others, and then their dependants
        release = view.state.release
        pending = (view.records.units[unit].mark("Service") for unit in list_pending(view.records, name))
        unchanged = (job for job in pending if {*restore.plan.secrets}.isdisjoint(release.secrets.get(job, ())))
        later = add_dependants(Deployment.from_json(release.description) or Deployment(name), unchanged)
        units = tuple(
            replace(unit, state=LAUNCHED) if unit.name in restore.stopped and unit.service not in later else unit
            for unit in view.state.units
        )
        return replace(view, state=replace(view.state, units=units))


class ReturningSecrets:
    """The leader's part. The next leader may repeat it."""

    def __init__(self, files: FileStore, ask_machines: AskMachines) -> None:
        self._files, self._secrets = files, SecretStore(files)
        self._store = _ResumingStore(files)
        self._admission = Admission(self._store, ask_machines, follows_data=True)

    async def _write(self, worker: Worker, plan: RestorePlan) -> None:
        saved = open_secrets(self._files, plan, await worker.call(plan.machines[0], make_call(plan)))
        while True:
            known, revision = await self._secrets.read(plan.application)
            after = saved_secrets.put_back(known, saved, plan.secrets, plan.kept_secrets, int(time.time()), plan.title)
            if after == known or await self._secrets.write(plan.application, after, revision):
                return

    async def _release(self, worker: Worker, plan: RestorePlan, token: str) -> None:
        """Start the services with the new values. They never run with a password that their data do not know."""
        name = plan.application
        state, known = await self._store.state(name), (await self._secrets.read(name))[0]
        history = state.application
        if {*plan.secrets}.intersection(list_outdated(known, state.release)):
            # a rollback would bring back the password that does not fit
            policy = Policy(state.release.timeout, monitor=0, rollback=False)
            request = ReleaseRequest(history.base, token, "the restore", policy=policy, apply_secrets=True)
            history = await self._admission.store_release(name, request)
        if not (status := next((release for release in history.releases if release.token == token), None)):
            return
        await worker.leader.changed_since(history.revision - 1)
        await worker.wait_until(lambda: not worker.leader.records.applications.get(name, history).active)
        ended = (await self._store.application(name)).release(status.number)
        if ended and ended.has_failed:
            raise WorkError(f"{ended.message.rstrip('.')}: see 'flotilla -p {name} logs'")

    async def apply(self, worker: Worker, plan: RestorePlan, token: str) -> None:
        """Set the secrets of a restore whose data are in place, and give them to the services. Raises WorkError."""
        try:
            await self._write(worker, plan)
        except (WorkError, FileError) as error:
            raise WorkError(f"the data are back, but not their secrets ({error}): restore again") from None
        try:
            await self._release(worker, plan, token)
        except (PlanError, ConflictError, FileError, VersionError) as error:
            why = "; ".join(map(str, error.args))
            raise WorkError(f"services lack the secrets of that backup ({why}): run 'flotilla up'") from None
