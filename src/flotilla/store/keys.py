# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The names of fleet's keys in etcd. Values are JSON; ``_plan/fleet.py`` says which etcd user may write which.

* ``unit/NAME``: a unit's options and desired state. ``target/NAME``: its machine, or why it has none.
* ``assign/MACHINE/NAME``: its content for that machine. ``state/MACHINE/NAME``: what the machine reports, on its lease.
* ``presence/``, ``member/``: machines, and members of etcd that are none, on leases. ``drain/``, ``metadata/``: what
  was set for them. ``leader``: the leader. ``notices``: what needs attention. ``away/``: announced shutdowns.
* ``ask/``, ``answer/``: short calls between machines. ``move/``: what ``rebalance`` asks for.
* ``job/``: the last and next run of a scheduled job. ``cut/``: when a run was stopped in the middle.
* ``peer/``, ``endpoints/``, ``requests/``: a machine's tunnel, its containers, and the draining ones that its proxy
  still uses. ``network/``: an application's names and routes. ``announce/``: addresses of replicas that are up.
* ``application/``: a history. ``release/``: a release with its rollback. ``file/``: encrypted files.
  ``removed/``: the history that ``down`` has left.
* ``volume/``: where data are. ``found/``: data without such a record. ``snapshot/``: snapshots and standby copies.
  ``protection/``: an application's backups and verifications. ``commits/``: the log that its databases stream.
* ``promisers/``: the standby machines on whose promises a machine's units run on without etcd.
* ``removed/``: the history of an application after ``down``. Its releases keep their keys.
* ``access``: hashes of access keys, grants and limits. ``cluster``: the id by which backups know their cluster.
"""

from __future__ import annotations

from dataclasses import dataclass

from ..common.config import DEFAULT_PREFIX, name_audit_prefix, name_pieces_prefix

#: Kinds of keys that name a machine and then something of it.
OF_MACHINES = ("assign", "state", "metadata", "volume", "found", "snapshot", "cut", "job")


@dataclass(frozen=True)
class Keys:
    """Names of the keys below one prefix (which ends with a slash)."""

    prefix: str = DEFAULT_PREFIX

    @property
    def leader(self) -> str:
        return f"{self.prefix}leader"

    @property
    def notices(self) -> str:
        return f"{self.prefix}notices"

    @property
    def access(self) -> str:
        return f"{self.prefix}access"

    @property
    def cluster(self) -> str:
        return f"{self.prefix}cluster"

    @property
    def audit(self) -> str:
        """The prefix of the audit log. It is beside the others, as the leader keeps all of those in memory."""
        return name_audit_prefix(self.prefix)

    def unit(self, name: str) -> str:
        return f"{self.prefix}unit/{name}"

    def target(self, name: str) -> str:
        return f"{self.prefix}target/{name}"

    def assign(self, machine: str, name: str = "") -> str:
        return f"{self.prefix}assign/{machine}/{name}"

    def state(self, machine: str, name: str = "") -> str:
        return f"{self.prefix}state/{machine}/{name}"

    def presence(self, machine: str) -> str:
        return f"{self.prefix}presence/{machine}"

    def member(self, machine: str) -> str:
        return f"{self.prefix}member/{machine}"

    def drain(self, machine: str) -> str:
        return f"{self.prefix}drain/{machine}"

    def away(self, machine: str) -> str:
        return f"{self.prefix}away/{machine}"

    def move(self, name: str) -> str:
        return f"{self.prefix}move/{name}"

    def protection(self, application: str) -> str:
        return f"{self.prefix}protection/{application}"

    def commit_log(self, application: str) -> str:
        return f"{self.prefix}commits/{application}"

    def found(self, machine: str, name: str) -> str:
        return f"{self.prefix}found/{machine}/{name}"

    def volume(self, machine: str, name: str = "") -> str:
        return f"{self.prefix}volume/{machine}/{name}"

    def snapshot(self, machine: str, application: str) -> str:
        return f"{self.prefix}snapshot/{machine}/{application}"

    def cut(self, machine: str, name: str) -> str:
        return f"{self.prefix}cut/{machine}/{name}"

    def job(self, machine: str, name: str) -> str:
        return f"{self.prefix}job/{machine}/{name}"

    def request(self, machine: str, number: str = "") -> str:
        return f"{self.prefix}ask/{machine}/{number}"

    def answer(self, machine: str, number: str) -> str:
        return f"{self.prefix}answer/{machine}/{number}/"

    def announce(self, machine: str, service: str, unit: str) -> str:
        return f"{self.prefix}announce/{machine}/{service}/{unit}"

    def peer(self, machine: str = "") -> str:
        return f"{self.prefix}peer/{machine}"

    def endpoints(self, machine: str = "") -> str:
        return f"{self.prefix}endpoints/{machine}"

    def requests(self, machine: str = "") -> str:
        return f"{self.prefix}requests/{machine}"

    def promisers(self, machine: str = "") -> str:
        return f"{self.prefix}promisers/{machine}"

    def network(self, application: str = "") -> str:
        return f"{self.prefix}network/{application}"

    def file(self, name: str = "") -> str:
        return f"{self.prefix}file/{name}"

    def piece(self, name: str = "") -> str:
        """The key of a piece's record: its size, time and digest."""
        return f"{name_pieces_prefix(self.prefix)}record/{name}"

    def piece_content(self, name: str) -> str:
        """The key of a piece's content. It is outside the prefix, so that no listing and no watch has to carry it."""
        return f"{name_pieces_prefix(self.prefix)}content/{name}"

    def application(self, name: str) -> str:
        return f"{self.prefix}application/{name}"

    def removed(self, name: str = "") -> str:
        return f"{self.prefix}removed/{name}"

    def release(self, application: str, number: int = 0) -> str:
        """The key of one release; without a number, the prefix of all releases of the application."""
        return f"{self.prefix}release/{application}/{number or ''}"

    def metadata(self, machine: str, key: str = "") -> str:
        return f"{self.prefix}metadata/{machine}/{key}"

    def all(self, kind: str) -> str:
        return f"{self.prefix}{kind}/"

    def split(self, key: str) -> tuple[str, str, str]:
        """(kind, machine, name) of a key; parts that a kind does not have are ""."""
        kind, _slash, rest = key.removeprefix(self.prefix).partition("/")
        if kind in OF_MACHINES:
            machine, _slash, name = rest.partition("/")
            return kind, machine, name
        if kind in ("presence", "member", "drain", "away", "peer", "endpoints", "requests", "promisers"):
            return kind, rest, ""
        return kind, "", rest
