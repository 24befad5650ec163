# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""An etcd cluster as a whole: its members, what they say of themselves, and whether that is healthy."""

from __future__ import annotations

import math
import re
import time
import typing as t
from contextlib import closing

from .._http_errors import ClusterError
from .refusal import EtcdUnavailable
from .stream import EtcdStreamClient

_PAUSE = 0.3
# With etcd's default election timeout an election takes up to 2 s, and a split vote as long again.
ELECTION_SECONDS = 5.0
# With the longest election timeout that etcd accepts, 50 s, it begins after up to twice that.
LONGEST_ELECTION_SECONDS = 100.0


class Member(t.NamedTuple):
    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool


class Status(t.NamedTuple):
    """What one member says of itself; ``leader`` is 0 when it knows none."""

    endpoint: str
    member_id: int
    version: str
    db_size: int
    leader: int
    revision: int
    raft_applied_index: int
    raft_term: int
    errors: tuple[str, ...]
    db_size_in_use: int = 0
    # since etcd 3.6; 0 before
    db_size_quota: int = 0


class Alarm(t.NamedTuple):
    """:ivar kind: NOSPACE or CORRUPT"""

    member_id: int
    kind: str


class EtcdClusterClient(EtcdStreamClient):
    """A client that can also ask for members, their state and alarms."""

    def member_list(self) -> list[Member]:
        """The members, by name."""
        answer = self.call("/cluster/member/list", {})
        members = [
            Member(
                id=item.integer("ID"),
                name=item.text("name"),
                peer_urls=tuple(item.texts("peerURLs")),
                client_urls=tuple(item.texts("clientURLs")),
                is_learner=item.flag("isLearner"),
            )
            for item in answer.objects("members")
        ]
        return sorted(members, key=lambda member: (member.name, member.id))

    def status(self, endpoint: str | None = None) -> Status:
        """What one member says of itself; without an endpoint the one that answers first."""
        answer = self.call("/maintenance/status", {}, endpoint=endpoint)
        header = answer.object("header")
        return Status(
            endpoint=endpoint or self._order[0],
            member_id=header.integer("member_id"),
            version=answer.text("version"),
            db_size=answer.integer("dbSize"),
            leader=answer.integer("leader"),
            revision=header.integer("revision"),
            raft_applied_index=answer.integer("raftAppliedIndex"),
            raft_term=answer.integer("raftTerm"),
            errors=tuple(answer.texts("errors")),
            db_size_in_use=answer.integer("dbSizeInUse"),
            db_size_quota=answer.integer("dbSizeQuota"),
        )

    def alarms(self) -> list[Alarm]:
        """The alarms that are on, each with the member that raised it."""
        answer = self.call("/maintenance/alarm", {"action": "GET"})
        return [Alarm(item.integer("memberID"), item.text("alarm")) for item in answer.objects("alarms")]

    def hash_kv(self, revision: int) -> tuple[int, int]:
        """Hash of the member's keys and values up to a revision, and the revision that it was compacted to.

        Members that agree on both hold the same data. From etcd 3.5 on.
        """
        answer = self.call("/maintenance/hashkv", {"revision": str(revision)})
        return answer.integer("hash"), answer.integer("compact_revision")

    def metric(self, name: str) -> float:
        """A metric without labels of the member that is asked first, 0 when it has none of that name."""
        reply = self._clients[self._order[0]].request("GET", "/metrics")
        match = re.search(rf"^{re.escape(name)} (\S+)$", reply.body.decode("utf-8", "replace"), re.MULTILINE)
        try:
            value = float(match[1]) if match and reply.status == 200 else 0.0
        except ValueError:
            return 0.0
        return value if math.isfinite(value) else 0.0


OpenMember = t.Callable[[t.Sequence[str]], EtcdClusterClient]


def member_opener(params: t.Mapping[str, t.Any]) -> OpenMember:
    """What makes a client for the client URLs of one member, with the same parameters for all else."""
    return lambda urls: EtcdClusterClient.of({**params, "endpoints": list(urls)})


class View(t.NamedTuple):
    """The cluster as one host sees it.

    ``statuses`` has an entry for each member that has a client URL, by member id: what it says, or
    the sentence that says why it did not answer. ``transient`` says that a member follows no leader that answers, or
    failed in a way that an election would explain.
    """

    members: tuple[Member, ...]
    statuses: t.Mapping[int, Status | str]
    transient: bool = False

    @property
    def answering(self) -> list[tuple[Member, Status]]:
        """The members that answer, with what they say."""
        pairs = [(member, self.statuses.get(member.id)) for member in self.members]
        return [(member, status) for member, status in pairs if isinstance(status, Status)]

    @property
    def is_electing(self) -> bool:
        """Whether enough members answer to elect a leader, and none of them is one yet."""
        votes = [status for member, status in self.answering if not member.is_learner]
        has_quorum = 2 * len(votes) > sum(not member.is_learner for member in self.members)
        return has_quorum and all(status.leader != status.member_id for status in votes)

    def describe(self, alarm: Alarm) -> dict[str, str]:
        """An alarm the way modules return it."""
        name = next((member.name for member in self.members if member.id == alarm.member_id), "")
        return {"name": name or f"{alarm.member_id:x}", "alarm": alarm.kind}


def problems_of(view: View, expected: t.Collection[str], *, others: bool = True) -> list[str]:
    """Return why the cluster is not whole and healthy, one sentence each; [] when it is.

    :param expected: names of members that must be there
    :param others: whether further members are judged as well
    """
    problems = []
    present = {member.name for member in view.members}
    problems += [f"{name} is not in the member list" for name in sorted(set(expected) - present)]
    leaders = {status.leader for status in view.statuses.values() if isinstance(status, Status) and status.leader}
    for member in view.members:
        if not others and member.name not in expected:
            continue
        what = member.name or f"the member at {', '.join(member.peer_urls)}"
        # Not by their names, which the members of a new cluster have from the beginning.
        # Its client URLs are what a member publishes when it joins.
        if not member.client_urls:
            problems.append(f"{what} has not joined yet")
            continue
        problems += _member_problems(what, member, view.statuses.get(member.id))
    if len(leaders) > 1:
        problems.append("members follow different leaders")
    return problems


def _member_problems(what: str, member: Member, status: Status | str | None) -> list[str]:
    if not isinstance(status, Status):
        return [f"{what} does not answer ({status})"]
    problems = []
    if status.member_id != member.id:
        problems.append(f"{what} should be member {member.id:x}, but {status.endpoint} is member {status.member_id:x}")
    if not status.leader:
        problems.append(f"{what} has no leader")
    problems += [f"{what} reports {error}" for error in status.errors]
    return problems


def look(client: EtcdClusterClient, open_member: OpenMember) -> View:
    """Ask for the member list, then every member for its status.

    :param open_member: makes a client for the client URLs of one member
    :raises ClusterError: when no member gives the list
    """
    members = tuple(client.member_list())
    statuses: dict[int, Status | str] = {}
    slow = False
    for member in members:
        if not member.client_urls:
            continue
        try:
            with closing(open_member(member.client_urls)) as own:
                statuses[member.id] = own.status()
        except ClusterError as exc:
            statuses[member.id] = str(exc)
            slow |= isinstance(exc, EtcdUnavailable) and exc.transient
    answers = [status for status in statuses.values() if isinstance(status, Status)]
    # a leader that has just died is still named by the others, but no longer by itself
    leaders = {status.member_id for status in answers if status.leader == status.member_id}
    return View(members, statuses, slow or any(status.leader not in leaders for status in answers))


def look_past_election(client: EtcdClusterClient, open_member: OpenMember) -> View:
    """Look, and look again for ``ELECTION_SECONDS`` while an election would explain what is wrong.

    A decision needs this view: during an election a healthy cluster looks like one that has lost members or its quorum.
    While one is under way, the client's deadline is the limit, as the members' election timeout is not known here.

    :raises ClusterError: when no member gives the list
    """
    first = 0.0
    while True:
        begun = time.monotonic()
        try:
            seen: View | EtcdUnavailable = look(client, open_member)
        except EtcdUnavailable as error:
            seen = error
        now = time.monotonic()
        first = first or now
        until = first + (LONGEST_ELECTION_SECONDS if isinstance(seen, View) and seen.is_electing else ELECTION_SECONDS)
        # a look that the client's deadline cut short would say less than this one
        if not seen.transient or now >= until or client.deadline.left() < now - begun + 2 * _PAUSE:
            break
        time.sleep(_PAUSE)
    if isinstance(seen, EtcdUnavailable):
        raise seen
    return seen


def judge(
    params: t.Mapping[str, t.Any], expected: t.Collection[str], *, others: bool = True, wait: bool = False
) -> tuple[View | None, list[str]]:
    """Look at the cluster, until it is healthy or ``timeout`` is up if that is wanted.

    :param params: those of ``ETCD_ARGUMENTS``
    :param expected: see ``problems_of``, as for ``others``
    :returns: the view, None when no member gives the list, and what is wrong with it
    """
    deadline = time.monotonic() + params["timeout"]
    before: tuple[View | None, list[str]] | None = None
    while True:
        with closing(EtcdClusterClient.of({**params, "timeout": max(0.1, deadline - time.monotonic())})) as client:
            try:
                view = (look if wait else look_past_election)(client, member_opener(params))
                problems = problems_of(view, expected, others=others)
            except ClusterError as exc:
                view, problems = None, [str(exc)]
        if problems and before and time.monotonic() > deadline:
            # a look that the deadline cut short says less than the one before
            return before
        if not problems or not wait or time.monotonic() + _PAUSE > deadline:
            return view, problems
        before = view, problems
        time.sleep(_PAUSE)
