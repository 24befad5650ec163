# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether two of our programs understand each other, and what to say if they do not. Pure.

``docs/design.md`` says when ``PROTOCOL`` is raised. Upstream's part of the API is not concerned.
"""

from __future__ import annotations

from typing import NamedTuple

#: The version of the collection, for modules, which have no galaxy.yml; "make release" sets it.
RELEASE = "6.0.0"
#: The number of all formats together: of requests about applications and volumes, and of what a cluster stores.
PROTOCOL = 6
#: The lowest protocol of a cluster that site.yml upgrades.
OLDEST_UPGRADABLE = 2
#: In requests about applications and volumes, and in all answers: the sender's :class:`Version`.
HEADER = "Flotilla-Version"
#: In answers: a sentence that a command shows its user.
WARNING_HEADER = "Flotilla-Warning"
#: In the requests of a git job: the application whose deployer it is, in place of an administrator.
GIT_JOB_HEADER = "Flotilla-Git-Job"
#: The file in the group ``JOB-state`` in which a git job notes what it has deployed.
GIT_RECORD = "record"
#: The status of an answer that refuses for the sake of versions ("Upgrade Required").
REFUSED = 426
#: Holds the :class:`Version` that site.yml has given a machine.
VERSION_FILE = "/etc/fleet/version"

_FIX_CLUSTER = "upgrade the cluster with site.yml of the client's version"
_START_ANEW = "back up your data, remove the cluster with reset.yml, then run site.yml and deploy again"
_FIX_CLIENT = "install the cluster's version of the collection and the command (for a git job, run from_git.yml again)"


class Version(NamedTuple):
    """That of a program. Protocol 0 stands for one that tells none, and release "" for one that is not known."""

    release: str = ""
    protocol: int = 0

    @classmethod
    def parse(cls, text: str) -> Version:
        """Return the version of a text such as "5.0.0/1". What is none is that of a program that tells none."""
        release, _slash, number = text.strip().partition("/")
        is_word = release.replace(".", "").isalnum() and len(release) < 32
        return cls(release if is_word else "", int(number) if number.isdecimal() and len(number) < 9 else 0)

    @property
    def text(self) -> str:
        """What :meth:`parse` reads."""
        return f"{self.release}/{self.protocol}"

    @property
    def order(self) -> tuple[int, ...]:
        """Compares as the versions do. A patch release adds no key, and so equals its minor release."""
        return self.protocol, *(int(part) for part in self.release.split(".")[:2] if part.isdecimal())

    def __str__(self) -> str:
        protocol = f"protocol {self.protocol}" if self.protocol else "no protocol number"
        return f"{f'version {self.release}' if self.release else 'an unknown version'} ({protocol})"


OURS = Version(RELEASE, PROTOCOL)
#: That of a machine that has fleet, and no ``VERSION_FILE``.
UNNUMBERED = Version("")


def read_server(header: str, server: str) -> Version:
    """Return a fleetd's version, given the headers ``HEADER`` and ``Server`` of one of its answers."""
    return Version.parse(header or (server[len("fleetd/") :] if server.startswith("fleetd/") else ""))


def judge_client(client: Version, cluster: Version) -> str:
    """Return why a client and a cluster cannot work on applications and volumes together, or "" if they can."""
    if client.protocol == cluster.protocol:
        return ""
    fix = _FIX_CLIENT if client.protocol < cluster.protocol else _FIX_CLUSTER
    if cluster.protocol < min(client.protocol, OLDEST_UPGRADABLE):
        fix = _START_ANEW
    if not cluster.release:
        fix = "give the address of a cluster that site.yml has made, as upstream's fleet knows no applications"
    return f"the client has {client} and the cluster has {cluster}, which do not understand each other: {fix}"


def explain_sent_key(key: str, client: Version) -> str:
    """Return why this cluster refuses a request with a key that it does not know."""
    return f"the client has {client} and asks for {key}, which the cluster's {OURS} does not know: {_FIX_CLUSTER}"


def explain_stored_key(key: str) -> str:
    """Return why this client refuses an application that a later version has deployed with a key of its own."""
    return f"a later version has deployed this with {key}, which the client's {OURS} does not know: {_FIX_CLIENT}"


def judge_machine(name: str, version: Version) -> str:
    """Return why no release may be submitted while this machine is present, or "".

    Any machine may become the leader, and each one serves routes: all have to know all that a release holds.
    """
    if version.order == OURS.order:
        return ""
    return (
        f"machine {name} has {version} and the machine that was asked has {OURS}, and a deployment needs one version"
        " on all: finish the upgrade with site.yml of the later one"
    )


def judge_upgrade(installed: Version) -> str:
    """Return why this collection must not set up a machine that has this version, or "" if it may."""
    if installed.protocol < OLDEST_UPGRADABLE:
        return f"fleet has {installed}, from which this collection's {OURS} has no upgrade: {_START_ANEW}"
    if installed.order > OURS.order:
        return f"fleet has {installed}, which is later than this collection's {OURS}: install that version of it"
    return ""
