# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Applications and their releases, as etcd stores them and the HTTP API transfers them (with ``codec``).

A fleetd plans and stores a :class:`Release`. The leader rolls it out, and reports in its :class:`ReleaseStatus`::

    deploying -> monitoring -> deployed
        |            |
        +------------+-> rolling-back -> rolled-back
        |            |        |
        +------------+--------+-> failed
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from dataclasses import field

from ..common import codec
from ..common.codec import SHARED
from ..common.lazy_dataclass import dataclass
from ..common.network import NO_NETWORK, ApplicationNetwork
from ..common.unit.claim import NO_CLAIMS, Claims
from ..common.unit.file import runs_once
from ..common.unit.option import UnitOption
from ..common.unit.records import BUILT, FAILED_EARLIER
from .connections import AddressReport
from .database_calls import Upgrade
from .origin import Origin
from .protection import RestorePlan
from .takeover import Takeover
from .verdict import Finding, Verdict
from .volumes import Volume

DEPLOYING, MONITORING, DEPLOYED = "deploying", "monitoring", "deployed"
ROLLING_BACK, ROLLED_BACK, FAILED = "rolling-back", "rolled-back", "failed"
ACTIVE = (DEPLOYING, MONITORING, ROLLING_BACK)

#: What is said of a release whose replicas could not be observed. The git job finds it in a playbook's output.
UNOBSERVED = "is deployed, but could not be observed"

CREATE, UPDATE, REMOVE = "create", "update", "remove"

#: Releases of an application that the cluster keeps, with their files and images.
KEPT = 10
#: The section of a unit file that says which application (``Group``) and service (``Service``) it belongs to.
SECTION = "X-Flotilla"
#: How the names of the slices begin that order the services of applications at a shutdown.
ORDER_SLICE = "flotilla_order-"
#: Seconds for which a drain or a release lets a running job go on; well within the playbooks' ``drain_timeout``.
JOB_FINISH_SECONDS = 180.0


def certificates_group(application: str) -> str:
    """Return the name of the group of files that holds an application's TLS certificates."""
    return f"{application}-tls"


def image_label(application: str, image: str) -> str:
    """Return the metadata key of the machines that have an application's image which is in no registry."""
    return f"{BUILT}{application}.{hashlib.sha256(image.encode()).hexdigest()[:8]}"


@dataclass(frozen=True)
class ReleaseUnit:
    """A unit as a release wants it.

    :ivar state: inactive, loaded, launched, or absent
    :ivar options: of its unit file; none if it is absent
    :ivar after: names of units that must be up before this one changes
    :ivar service: the service or proxy that it belongs to
    """

    name: str
    state: str
    options: tuple[UnitOption, ...] = field(default=(), metadata=SHARED)
    after: tuple[str, ...] = ()
    service: str = ""
    claims: Claims = field(default=NO_CLAIMS, metadata=SHARED)

    @property
    def has_limited_runs(self) -> bool:
        """Whether it starts a migration, or a replica that is restarted a few times at most."""
        is_marked = any(one.section == SECTION and one.name in ("Job", "Retries") for one in self.options)
        is_limited = is_marked or ("Service", "Restart", "no") in self.options
        return is_limited and self.state == "launched" and bool(self.claims.container)


@dataclass(frozen=True)
class ImagePin:
    """Which image a name such as ``nginx:1.28`` stood for when a release was made.

    :ivar pinned: what units run: ``REPOSITORY@DIGEST`` if a registry is known to have it, else a tag of ours
        (:mod:`.image_names`); "" if they run the name
    :ivar ids: that engines have given it, which differ between architectures and image stores
    :ivar stale: ids of older images that some machines still have under the name
    :ivar ports: that the image exposes, such as ``80/tcp``
    :ivar volumes: folders for which the engine makes a volume
    :ivar built_from: the tag that is a hash of its sources; "" unless a deployment has built it
    """

    reference: str
    pinned: str = ""
    ids: tuple[str, ...] = ()
    stale: tuple[str, ...] = ()
    ports: tuple[str, ...] = ()
    volumes: tuple[str, ...] = ()
    built_from: str = ""


@dataclass(frozen=True)
class Change:
    """What a release does to a service: ``action`` is create, update or remove, ``detail`` a few words or ""."""

    service: str
    action: str
    detail: str = ""


@codec.exact
@dataclass(frozen=True)
class Release:
    """All that the cluster needs to roll a version of an application out, or back. It never changes.

    :ivar units: in the order in which they are stored or removed
    :ivar undo: the same for a rollback; empty if a failed release stays as it is
    :ivar description: the deployment as JSON, without secrets; "" for a removal
    :ivar files: names of the files that it needs, with their versions
    :ivar labels: metadata keys of machines that have its built images
    :ivar volumes: names of the volumes that belong to the application alone
    :ivar timeout: seconds that may pass until the next replica is up
    :ivar monitor: seconds for which replicas must keep running once all are up
    :ivar replaced: replicas that get a new version or kept failing; one failure while monitoring fails the release
    :ivar were_running: those of them for which an exit with 0 is a failure too, as their old version was running
    :ivar created: replicas that are new; they may fail a few times, as while their database starts
    :ivar unplaced: units that had no machine before; the release does not wait for them
    :ivar migrations: units that run once in this release
    :ivar remove_files: names of files to remove when it is deployed
    :ivar remove_files_on_undo: names of files to remove when it is rolled back
    :ivar removes: whether the application ends with it
    :ivar network: its services' names and its routes
    :ivar undo_network: the same before it
    :ivar undoes_network: whether a rollback has to bring that back, even if ``undo`` has no unit
    :ivar seed: for the first release of a clone, the volumes to fill before any unit starts
    :ivar secrets: for each service or other user of the cluster's secrets, the version of each that it has
    :ivar certificates: names of files with certificates that replace served ones when its replicas are up
    :ivar restarts: replicas that stay as they are, but were started before one of their environment files changed
    :ivar remove_volumes: for a removal, by the id of each machine, the volumes and copies that go after the units
    :ivar takeover: docker compose's stopped containers, which go when it is deployed and run again after its rollback
    :ivar origin: None if it has no compose file, or is from before protocol 4
    :ivar remove_history: for a removal, whether the earlier releases and the certificates go too
    :ivar spared: units with limited runs that it neither changes nor was asked for; it starts and awaits none of them
    :ivar passwords: the units of the databases whose passwords change, each with the names of its changed secrets
    :ivar upgrades: the databases whose data are converted before any unit changes
    """

    units: tuple[ReleaseUnit, ...] = ()
    undo: tuple[ReleaseUnit, ...] = ()
    description: str = ""
    images: tuple[ImagePin, ...] = ()
    files: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    volumes: tuple[str, ...] = ()
    timeout: int = 300
    monitor: int = 0
    replaced: tuple[str, ...] = ()
    were_running: tuple[str, ...] = ()
    created: tuple[str, ...] = ()
    unplaced: tuple[str, ...] = ()
    migrations: tuple[str, ...] = ()
    remove_files: tuple[str, ...] = ()
    remove_files_on_undo: tuple[str, ...] = ()
    removes: bool = False
    network: ApplicationNetwork = NO_NETWORK
    undo_network: ApplicationNetwork = NO_NETWORK
    undoes_network: bool = False
    seed: RestorePlan = field(default=RestorePlan())
    secrets: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    certificates: tuple[str, ...] = ()
    restarts: tuple[str, ...] = ()
    takeover: Takeover | None = None
    remove_volumes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    origin: Origin | None = None
    remove_history: bool = False
    spared: tuple[str, ...] = ()
    passwords: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    upgrades: tuple[Upgrade, ...] = ()

    def leaves_down(self, unit: StoredUnit) -> bool:
        """Return whether a unit has ended for good, and is no work for this release."""
        return unit.name in self.spared and any(one.has_ended for one in unit.replicas)

    @property
    def removed_units(self) -> set[str]:
        """The names of the units that go. One of them may be changed first, to stop in another way."""
        return {unit.name for unit in self.units if unit.state == "absent"}

    @property
    def can_be_undone(self) -> bool:
        """Whether a failure leads to a rollback."""
        return bool(self.undo or self.undoes_network)


@dataclass(frozen=True)
class ServiceProgress:
    """How far the rollout of one service is: ``machines`` are host names, ``detail`` is what it waits for."""

    service: str
    done: bool = False
    machines: tuple[str, ...] = ()
    detail: str = ""


@dataclass(frozen=True)
class ReleaseStatus:
    """One line of an application's history.

    :ivar token: chosen by the client, so that a submission that is sent twice makes one release
    :ivar created: seconds since the epoch, like ``ended``, which is when it got its present state
    :ivar rollback_to: the number of the release that a person has rolled back to with this one, or 0
    :ivar changes: empty if it only waits for units that were not up
    :ivar monitor: seconds for which it is watched once it is up
    :ivar ends_early: whether that watch ends as soon as its replicas, which are all new, are seen to work
    :ivar migrations: services that run once and were started by it
    :ivar way_back: how to get the data from before those, in words; "" if no copy was kept
    :ivar message: why it failed
    :ivar logs: the last lines of the unit that failed
    :ivar seen: whether a client has reported its failure to a person; until then the cluster has a notice
    :ivar verdict: without evidence while it is open
    :ivar unobserved: whether the verdict is unknown because replicas could not be observed at the end of the watch
    :ivar answered: the keys of the addresses that answered before it; None until they were tried
    :ivar addresses: what its addresses did when it was judged
    :ivar has_removed: whether it is a ``down`` that has ended
    :ivar upgraded: the units of the databases that have come up with a later major version, and so keep that
    """

    number: int = 0
    state: str = DEPLOYING
    token: str = ""
    created: int = 0
    author: str = ""
    commit: str = ""
    rollback_to: int = 0
    changes: tuple[Change, ...] = ()
    monitor: int = 0
    migrations: tuple[str, ...] = ()
    progress: tuple[ServiceProgress, ...] = ()
    message: str = ""
    logs: tuple[str, ...] = ()
    seen: bool = False
    ended: int = 0
    verdict: Verdict = field(default=Verdict())
    unobserved: bool = False
    answered: tuple[str, ...] | None = None
    addresses: tuple[AddressReport, ...] = ()
    way_back: str = ""
    ends_early: bool = False
    has_removed: bool = False
    upgraded: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        """Derive the verdict of a release that has not stayed up, and of one that protocol 2 has stored without any."""
        if self.state in (ROLLING_BACK, ROLLED_BACK, FAILED):
            object.__setattr__(self, "verdict", Verdict(Finding.FAILED, self.message or self.state, self.ended))
        elif self.state == DEPLOYED and not self.has_verdict:
            text = "An earlier version of the cluster has deployed it, and kept no evidence"
            object.__setattr__(self, "verdict", Verdict(evidence=text))

    @property
    def has_verdict(self) -> bool:
        return bool(self.verdict.evidence)

    @property
    def finding(self) -> str:
        """The verdict in one word: proved, failed, unknown or open."""
        return self.verdict.finding.value if self.has_verdict else "open"

    @property
    def has_failed(self) -> bool:
        """Whether it has ended without being deployed."""
        return self.state in (ROLLED_BACK, FAILED)

    @property
    def needs_attention(self) -> bool:
        """Whether it has ended so that a command must not end with 0.

        An unknown verdict on replicas that were seen running does not count: a worker may never listen.
        """
        return self.has_failed or (self.state == DEPLOYED and (self.verdict.has_failed or self.unobserved))

    def describe_problem(self) -> str:
        """Return the words that follow "release 7 of shop" if it needs attention."""
        if self.has_failed:
            what = "was rolled back" if self.state == ROLLED_BACK else "failed"
        else:
            what = UNOBSERVED if self.unobserved else "is deployed, but has failed"
        return f"{what}: {self.verdict.evidence}{self.migrations_note}"

    @property
    def migrations_note(self) -> str:
        """What to add to the message of a rollback, which does not undo migrations; "" if none has run."""
        if not self.migrations or self.state != ROLLED_BACK:
            return ""
        way_back = self.way_back or "no copy of the data from before it was kept"
        return f"; the migration {', '.join(self.migrations)} has run, and was not undone: {way_back}"

    def summary(self, application: str) -> str:
        """Return what the release does in a few words, such as ``update web (image)``."""
        if self.has_removed:
            return "down"
        if self.rollback_to:
            return f"rollback to {self.rollback_to}"
        changes = [
            f"{one.action} {one.service.removeprefix(f'{application}-')}" + (f" ({one.detail})" if one.detail else "")
            for one in self.changes
        ]
        return ", ".join(changes) or "waited for replicas that were not up"

    def in_progress(self, application: str) -> str:
        """Return the sentence with which a second deployment is refused while this release changes units."""
        cancel = f", or cancel it with 'flotilla -p {application} rollback'" if self.state == DEPLOYING else ""
        what = "deployed" if self.state == DEPLOYING else "rolled back"
        return f"release {self.number} of {application}, by {self.author}, is being {what}: wait for its end{cancel}"


@dataclass(frozen=True)
class Clone:
    """What makes an application a clone of the application ``source``: see ``docs/clones.md``.

    :ivar seconds: after its last release at which it is removed; 0 for never
    :ivar host: the host name at which it answers, or ""
    :ivar allow: what it may use although others do
    :ivar verification: the token of the operation that has made it, and with which it goes; "" if a person has
    :ivar copy: the one that it was asked to begin with: BACKUP, STANDBY or a name from ``volume ls``; "" for the best
    :ivar time: the second since the epoch whose data it was asked to begin with; 0 for the newest
    """

    source: str
    seconds: int = 0
    host: str = ""
    allow: tuple[str, ...] = ()
    verification: str = ""
    copy: str = ""
    time: int = 0

    @property
    def names_data(self) -> bool:
        """Whether it asks for particular data of its source."""
        return bool(self.copy or self.time)


@dataclass(frozen=True)
class Application:
    """The history of an application, oldest release first.

    :ivar revision: that of its record in etcd, or 0
    :ivar since: by the name of each service, since when it has had that; another application may have had it before
    :ivar external: the volumes that its latest description calls external, also if that was rolled back
    :ivar wildcards: the deployers' patterns that matched it at its latest release; after ``down`` its history competes
        for room only with those that have the same
    """

    name: str
    releases: tuple[ReleaseStatus, ...] = ()
    revision: int = 0
    clone: Clone | None = None
    since: Mapping[str, int] = field(default_factory=dict, compare=False)
    external: tuple[str, ...] = ()
    wildcards: tuple[str, ...] = ()

    @property
    def expires(self) -> int:
        """When it is removed as a clone, in seconds since the epoch; 0 for never."""
        return self.latest.created + self.clone.seconds if self.latest and self.clone and self.clone.seconds else 0

    def release(self, number: int) -> ReleaseStatus | None:
        return next((release for release in self.releases if release.number == number), None)

    @property
    def latest(self) -> ReleaseStatus | None:
        return self.releases[-1] if self.releases else None

    @property
    def current(self) -> ReleaseStatus | None:
        """The newest release that was not rolled back: the one whose units the cluster has; None after a ``down``."""
        newest = next((release for release in reversed(self.releases) if release.state != ROLLED_BACK), None)
        return None if newest and newest.has_removed else newest

    @property
    def last_run(self) -> ReleaseStatus | None:
        """The current release, or after a ``down`` the one that was."""
        stayed = (release for release in reversed(self.releases) if release.state != ROLLED_BACK)
        return next((release for release in stayed if not release.has_removed), None)

    @property
    def active(self) -> ReleaseStatus | None:
        """The release that the leader works on.

        A release may be submitted while the one before is monitored. If it is rolled back, that one is active again.
        """
        return self.current if self.current and self.current.state in ACTIVE else None

    @property
    def lock_holder(self) -> ReleaseStatus | None:
        """The release that is changing units now, so that no other can be submitted."""
        active = self.active
        return active if active and active.state != MONITORING and active.changes else None

    @property
    def needs_new_verdict(self) -> bool:
        """Whether the current release runs with a bad verdict, so that a deployment without changes judges it again."""
        return self.current is not None and self.current.state == DEPLOYED and self.current.needs_attention

    @property
    def base(self) -> tuple[int, int]:
        """The numbers of the latest and the current release. A plan is valid for as long as these stay the same."""
        return (self.latest.number if self.latest else 0, self.current.number if self.current else 0)


@dataclass(frozen=True)
class Replica:
    """What systemd says of a unit on the machine with this id.

    :ivar error: why fleetd cannot run it there
    :ivar outdated: whether it still has an earlier version of the unit
    :ivar last_error: why its last start has failed, while it is tried again
    :ivar keeps_failing: whether it is down after several failures in a row
    """

    machine: str
    active: str = ""
    sub: str = ""
    error: str = ""
    outdated: bool = False
    last_error: str = ""
    keeps_failing: bool = False

    @property
    def has_ended(self) -> bool:
        """Whether it has exited, well or not, and systemd will not start it again. With an error it has not run."""
        return self.sub in ("exited", "failed", FAILED_EARLIER) and not self.error


@dataclass(frozen=True)
class StoredUnit:
    """A unit that the cluster has.

    :ivar application: "" for a unit of no application, whose options are left out
    :ivar up: whether it is in its desired state; this and what follows is told only of the application asked for,
        but for the machines of ``replicas``
    :ivar reason: why it has no machine, or what it waits for
    :ivar last_machine: the id of the machine that it is on, or on which it has had data; told of all units
    """

    name: str
    state: str
    options: tuple[UnitOption, ...] = field(default=(), metadata=SHARED)
    application: str = ""
    service: str = ""
    up: bool = False
    unplaced: bool = False
    reason: str = ""
    replicas: tuple[Replica, ...] = ()
    last_machine: str = ""
    claims: Claims = NO_CLAIMS

    @property
    def is_stopped(self) -> bool:
        """Whether it is kept from running. A job waits for its timer, and a rollback brings a migration back unrun."""
        return self.state != "launched" and not runs_once(self.options)

    @property
    def has_exited(self) -> bool:
        """Whether a container that is to run all the time has ended with 0, and is not started again."""
        is_replica = bool(self.claims.container) and self.state == "launched"
        return is_replica and any(one.sub == "exited" for one in self.replicas)


@dataclass(frozen=True)
class ClusterMachine:
    """A machine that is present. ``subnet`` is its part of the cluster's network, "" if it has not joined that."""

    id: str
    name: str = ""
    address: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict)
    draining: bool = False
    subnet: str = ""
    faults: tuple[str, ...] = ()
    """The kinds of those that it has."""
    time_zone: str = ""
    omitted_units: int = 0
    """How many units it has beside those that the state lists."""


@dataclass(frozen=True)
class ClusterState:
    """What is needed to plan or show one application, read at one revision of etcd.

    :ivar release: the content of the application's current release
    :ivar units: all in fleetd's plans; a client can count only on the application's own
    :ivar missing: names of machines that are away and expected back
    :ivar announced: names of the services that are announced now
    :ivar networks: the names and routes of all applications, by application
    :ivar volumes: the records of all applications
    :ivar hosts: the names of machines that are away, by id
    :ivar etcd_members: how many there are; 0 until the leader has counted them
    :ivar removed: the history that ``down`` has left, until the next release takes it up
    :ivar last_release: the content of the last release with services, after a ``down`` or a deployment without any
    """

    application: Application
    release: Release = Release()
    units: tuple[StoredUnit, ...] = ()
    machines: tuple[ClusterMachine, ...] = ()
    missing: tuple[str, ...] = ()
    announced: tuple[str, ...] = ()
    networks: Mapping[str, ApplicationNetwork] = field(default_factory=dict)
    volumes: tuple[Volume, ...] = ()
    hosts: Mapping[str, str] = field(default_factory=dict)
    etcd_members: int = 0
    removed: Application | None = None
    last_release: Release | None = None

    @property
    def earlier(self) -> Release:
        """The release that a new one is compared with: the current one, or :attr:`last_release`."""
        return self.last_release or self.release

    @property
    def own_network(self) -> ApplicationNetwork:
        return self.networks.get(self.application.name, NO_NETWORK)

    @property
    def other_networks(self) -> dict[str, ApplicationNetwork]:
        return {name: network for name, network in self.networks.items() if name != self.application.name}

    @property
    def own_units(self) -> tuple[StoredUnit, ...]:
        return tuple(unit for unit in self.units if unit.application == self.application.name)

    @property
    def other_units(self) -> tuple[StoredUnit, ...]:
        return tuple(unit for unit in self.units if unit.application != self.application.name)

    @property
    def own_claims(self) -> set[Claims]:
        """What the application's units hold; the replicas of a service count once."""
        return {unit.claims for unit in self.own_units}

    def machine_name(self, machine_id: str) -> str:
        """Return a machine's host name, or the beginning of its id if that is not known."""
        present = (one.name for one in self.machines if one.id == machine_id and one.name)
        return next(present, self.hosts.get(machine_id, machine_id[:8]))

    def with_names(self, text: str) -> str:
        """Return a sentence with host names in place of machine ids."""
        return re.sub(r"\b[0-9a-f]{32}\b", lambda match: self.machine_name(match[0]), text)


@dataclass(frozen=True)
class ApplicationSummary:
    """One line of ``flotilla ls``: the latest release, and how many of the launched or stopped units are up."""

    name: str
    latest: ReleaseStatus
    up: int = 0
    units: int = 0
    clone_of: str = ""
    expires: int = 0


@dataclass(frozen=True)
class ApplicationList:
    applications: tuple[ApplicationSummary, ...] = ()
