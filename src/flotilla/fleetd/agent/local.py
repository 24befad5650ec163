# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What this machine holds of its units, across restarts of fleetd, and what to do next with each of them."""

from __future__ import annotations

import enum
import logging
import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NamedTuple

from ...common.unit.file import UnitFileError, parse_unit, requirements, runs_once, unit_hash
from ...common.unit.name import UnitNameError, is_part, is_quadlet, is_template, validate_unit_name
from ...common.unit.option import UnitOption
from ...common.unit.quadlet import implied_by, own_options, service_of, triggered
from ...messages.releases import ORDER_SLICE
from ...runtime.state_files import StateFiles
from ...store.model import LAUNCHED, LOADED, Assignment, JobState, Unit, digest_of
from ..host.systemd import ActiveState

log = logging.getLogger(__name__)


class Step(enum.Enum):
    """The next thing to do for one unit."""

    NOTHING = "nothing"
    INSTALL = "install"
    START = "start"
    UPDATE = "update"
    STOP = "stop"
    REMOVE = "remove"


class Way(enum.Enum):
    """How new content reaches a unit that runs."""

    REWRITE = "rewrite"
    """What runs is as it shall be: systemd reads the new file, and that is all."""
    RELOAD = "reload"
    """The unit replaces what runs when it is told to reload."""
    RESTART = "restart"


READ_LATER = (
    *("Description", "Documentation", "ExecReload", "ExecStop", "ExecStopPost", "RemainAfterExit", "Restart"),
    *("RestartSec", "SuccessExitStatus", "RestartForceExitStatus", "TimeoutStartSec", "TimeoutStopSec"),
)
"""Options that systemd looks at only when their moment has come: a change of them needs no restart."""
OF_FLEET = ("X-Fleet", "X-Flotilla")
"""Sections that say where a unit runs and whose it is, not what it does."""
_IN_A_RUN = ("condition", "start-pre", "start")
"""systemd's states of a job from the request to begin a run until its process has ended."""


MADE_ONCE = re.compile(r".+\.(?:network|volume):.+")
"""Sections of networks and volumes that a Quadlet names. podman keeps those that it has as they are."""


def _restarts(option: UnitOption) -> bool:
    """Whether a unit that runs has to end for another value of the option."""
    if MADE_ONCE.fullmatch(option.section):
        return option.name in ("NetworkName", "VolumeName", "ServiceName", "NetworkDeleteOnStop")
    is_order = option.section == "Unit" and option.value.startswith(ORDER_SLICE)
    return not is_order and option.section not in OF_FLEET and option.name not in READ_LATER


def way_to(new: Iterable[UnitOption], old: Iterable[UnitOption]) -> Way:
    """How a unit that runs with ``old`` comes to run with ``new``."""
    new, old = tuple(new), tuple(old)
    # a Quadlet that only makes what the unit names may come and go: what runs has that already
    implied = {*implied_by("", new), *implied_by("", old)}

    def deciding(options: Iterable[UnitOption]) -> list[UnitOption]:
        return [one for one in options if _restarts(one) and one.section.rpartition(":")[0] not in implied]

    if deciding(old) == deciding(new):
        return Way.REWRITE
    return Way.RELOAD if requirements("", new).update_by == "reload" else Way.RESTART


class GivenUp(NamedTuple):
    """An update that is not tried again, as each try stops what runs, with what people are told of it."""

    digest: str
    revision: int
    text: str

    def holds_for(self, want: Assignment | None) -> bool:
        """The old version stays until the unit is deployed again, or stopped."""
        return want is not None and (want.digest, want.revision, want.desired) == (self.digest, self.revision, LAUNCHED)


@dataclass(frozen=True)
class Local:
    """What this machine holds of a unit: the digest of the file written, its fleet hash, and how far it was taken."""

    digest: str
    hash: str
    job: JobState = LOADED
    stopped: bool = False
    """The old content was stopped so that the new one can be installed (or the file removed)."""
    fenced: bool = False
    """It must not run when this machine cannot know whether it is still meant to (OnPartition=stop)."""
    once: bool = False
    """Type=oneshot without RemainAfterExit: when it becomes inactive it has run to completion."""
    done: bool = False
    revision: int = 0
    """The revision of the unit that was installed or started last."""
    pending: bool = False
    """systemd was told to start it and has not begun: it waits for other units, or a condition is not met."""
    reloads: bool = False
    """It was started with UpdateBy=reload, so that what runs knows of such updates."""
    services: tuple[str, ...] = ()
    """systemd's units of a Quadlet, its own first, and those of its parts; any other unit is its own."""
    given_up: GivenUp | None = None
    is_job: bool = False
    """It is a scheduled job or a migration of an application. The first kind runs while it is only loaded."""
    application: str = ""
    service: str = ""
    """The service of that application which it belongs to."""
    needs: str = ""
    """The services that it depends on, with spaces between them."""
    failed: bool = False
    """It is ``done`` as it has failed or has no run left, and not as it has exited with 0."""
    exited: bool = False
    """A fence has found it a replica that had exited with 0, of which the leader may not have heard."""

    @property
    def has_ended(self) -> bool:
        """Whether it had ended before, of which systemd knows nothing: as a replica, or as a migration in vain."""
        return self.done and (self.failed or not self.once)

    @property
    def has_migrated(self) -> bool:
        """Whether it is a migration whose ``revision`` has run to completion."""
        return self.is_job and self.done and not self.failed

    def has_finished(self, want: Assignment) -> bool:
        """Return whether this machine has seen the wanted revision end well before it was stopped."""
        return (self.has_migrated or self.exited) and self.revision == want.revision

    def stop(self) -> Local:
        """Return it as it is after a stop. A fence may come before the leader has heard of a migration's end."""
        return replace(self, job=LOADED, done=self.has_migrated)

    def with_end_of(self, want: Assignment) -> Local:
        """Return it with what an assignment says of the unit's end."""
        return replace(self, done=want.done, failed=want.failed, exited=False)

    def is_copy_of(self, want: Assignment | None) -> bool:
        return want is not None and want.digest == self.digest


_FLAGS = ("stopped", "fenced", "once", "done", "pending", "reloads", "is_job", "failed", "exited")


def make_local(want: Assignment, services: Iterable[str]) -> Local:
    """Return the record of a unit that has just been installed, as these ``services`` if it is a Quadlet."""
    unit = Unit(want.name, want.options)
    return Local(
        want.digest,
        want.hash,
        fenced=unit.needs.on_partition == "stop",
        once=runs_once(want.options),
        revision=want.revision,
        services=tuple(services),
        is_job=unit.is_job,
        application=unit.application,
        service=unit.mark("Service"),
        needs=unit.mark("Needs"),
    )


def _keeps_data(new: Unit, old: Unit) -> bool:
    return {*old.needs.data, *old.data_if_written} <= {*new.needs.data, *new.data_if_written}


def choose_way(want: Assignment | None, have: Local | None, directory: Path, state: ActiveState) -> Way:
    """Return how new content would reach a unit now. Reads its present file in ``directory``.

    A scheduled job's run goes on as it has begun, and systemd starts the next one from the new file. It must end if it
    has a volume that the new content lacks: the cluster would move or remove that without a look at the job.
    """
    if want is None or have is None or have.is_copy_of(want):
        return Way.RESTART
    is_scheduled_run = have.is_job and have.job == want.desired == LOADED and state.sub in _IN_A_RUN
    if have.once and not is_scheduled_run:
        return Way.RESTART
    before = (directory / want.name).read_text(encoding="utf-8", errors="surrogateescape")
    if is_scheduled_run:
        new, old = Unit(want.name, want.options), Unit(want.name, tuple(parse_unit(before)))
        return Way.REWRITE if new.is_job and _keeps_data(new, old) else Way.RESTART
    if digest_of(before) != have.digest:  # an update was cut off, and nobody knows how far it got
        way = Way.RELOAD if requirements(want.name, want.options).update_by == "reload" else Way.RESTART
    else:
        way = way_to(want.options, parse_unit(before))
    # what has run to its end and counts as up (RemainAfterExit) has nothing that could replace itself
    is_up = state.active in ("active", "reloading") and state.sub != "exited"
    return way if way is Way.REWRITE or (is_up and have.reloads) else Way.RESTART


def check_runnable(name: str) -> None:
    """Raise UnitNameError for a name that systemd would not run."""
    validate_unit_name(name)
    if is_template(name):
        raise UnitNameError(f"{name} is a template and cannot run")
    if is_part(name):
        raise UnitNameError(f"{name} is there for units that name it, and cannot run by itself")


def next_step(want: Assignment | None, have: Local | None, way: Way = Way.RESTART) -> Step:
    """What to do next so that the machine comes to match ``want``; applied until it is NOTHING.

    ``way`` is how new content can reach the unit now.
    """
    if have is None:
        return Step.NOTHING if want is None else Step.INSTALL
    if want is None or not have.is_copy_of(want):
        runs_on = want is not None and want.desired == have.job and (have.job == LAUNCHED or have.is_job)
        if runs_on and way is not Way.RESTART and not have.stopped:
            return Step.UPDATE
        if not have.stopped:
            return Step.STOP
        return Step.REMOVE if want is None else Step.INSTALL
    if want.desired == LAUNCHED and have.job != LAUNCHED:
        return Step.START
    if have.job == LAUNCHED and (want.desired == LOADED or (have.once and want.revision != have.revision)):
        # A job with another revision was stopped and started, perhaps too fast for anybody to see it stopped.
        return Step.STOP
    return Step.NOTHING


class LocalUnits(dict[str, Local]):
    """All of them by name; ``keep`` and ``forget`` write what the next fleetd has to know."""

    def __init__(self, directory: Path, state_files: StateFiles) -> None:
        """Take up the records of the process before this one, and adopt unit files that have none."""
        super().__init__()
        self._state_files = state_files
        self._units: dict[str, str] = {}
        """Quadlets by the name of their service."""
        self.triggers: set[str] = set()
        """Timers, paths and sockets, which may wait for their service to come."""
        directory.mkdir(mode=0o755, parents=True, exist_ok=True)
        for record_name in state_files.names("unit-"):
            self._recall(state_files.read(record_name))
        for path in sorted(directory.iterdir()):
            if path.name not in self and path.is_file() and not path.name.startswith("."):
                self._adopt(path)

    def keep(self, name: str, local: Local) -> None:
        self._enter(name, local)
        self._state_files.write(_record_name(name), {"name": name, **vars(local)})

    def _enter(self, name: str, local: Local) -> None:
        self[name] = local
        if triggered(name, ()):
            self.triggers.add(name)
        if local.services:
            self._units[local.services[0]] = name

    def service_of(self, name: str) -> str:
        """What systemd calls a unit."""
        local = self.get(name)
        return local.services[0] if local and local.services else name

    def services(self) -> dict[str, str]:
        """What systemd calls each unit."""
        return {name: self.service_of(name) for name in self}

    def unit_of(self, service: str) -> str:
        """The unit that systemd calls so."""
        return self._units.get(service, service)

    def alone(self, name: str, running: bool = False) -> tuple[str, ...]:
        """Services of the parts of a Quadlet that no other unit here, or none that is ``running``, has as well."""
        others = (local for other, local in self.items() if other != name and (local.job == LAUNCHED or not running))
        shared = {service for local in others for service in local.services}
        return tuple(service for service in self[name].services[1:] if service not in shared)

    def forget(self, name: str) -> None:
        self._units.pop(self.service_of(name), None)
        self.triggers.discard(name)
        self.pop(name, None)
        self._state_files.remove(_record_name(name))

    def _recall(self, record: dict[str, object]) -> None:
        name, digest, unit_digest = record.get("name"), record.get("digest"), record.get("hash")
        if not (isinstance(name, str) and isinstance(digest, str) and isinstance(unit_digest, str)):
            return
        try:
            check_runnable(name)
        except UnitNameError:
            return
        job: JobState = LAUNCHED if record.get("job") == LAUNCHED else LOADED
        plain: dict[str, Any] = {flag: record.get(flag) is True for flag in _FLAGS}
        plain |= {key: str(record.get(key, "")) for key in ("application", "service", "needs")}
        revision, services = record.get("revision"), record.get("services")
        names = tuple(map(str, services)) if isinstance(services, list) else ()
        count = revision if isinstance(revision, int) else 0
        failed = record.get("given_up")
        given_up = GivenUp(*failed) if isinstance(failed, list) and list(map(type, failed)) == [str, int, str] else None
        self._enter(name, Local(digest, unit_digest, job, revision=count, services=names, given_up=given_up, **plain))

    def _adopt(self, path: Path) -> None:
        """One file that systemd cannot run would make it refuse every question about units that names it too.

        Upstream's fleetd leaves templates here, and answers nothing from then on.
        """
        try:
            check_runnable(path.name)
        except UnitNameError as exc:
            template = is_template(path.name)
            log.warning("%s is %s: %s", path, "removed" if template else "left alone", exc)
            if template:
                path.unlink(missing_ok=True)
            return
        try:
            text = path.read_text(encoding="utf-8", errors="surrogateescape")
            options = tuple(parse_unit(text))
            services = (service_of(path.name, options),) if is_quadlet(path.name) else ()
            own = unit_hash(own_options(path.name, options))
            self._enter(path.name, Local(digest_of(text), own, services=services))
        except (OSError, UnitFileError) as exc:
            log.warning("%s is no unit file of ours: %s", path, exc)
            self._enter(path.name, Local("", ""))


def _record_name(name: str) -> str:
    # A unit name may be as long as a file name can be, so the record is named by its hash.
    return "unit-" + digest_of(name)[:32]
