# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compares the controller's passwords and key of files with those that hosts have, before a play changes anything.

The controller keeps each secret in a file NAME of one folder. NAME.old has the values that a rotation has replaced, one
on each line, and NAME.next the value that a rotation is about to switch to. A host may have any of these. If it has
another value, a play would replace the only copy of it, and so is refused.

The password of each machine is derived from root's, so that adding a machine adds no file. A machine keeps its password
when root's is rotated. Files with the passwords of machines come from a recovery.
"""

from __future__ import annotations

import dataclasses
import functools
import hashlib
import hmac
import typing as t

from ...module_utils._fleet.users import machine_of
from ...module_utils._host.credentials import FILES, REFUSED, fingerprint
from .hosts import Cluster, Controller, Host, Values

#: Users of etcd: the controller's, and the two whose passwords all machines share.
ROOT, API, ENGINE = "root", "fleet-api", "fleet-engine"
#: The user with which members defragment etcd. That takes the role root, so only they know its password.
UPKEEP = "fleet-upkeep"
#: Characters of a secret that the collection has made.
LENGTH = 40


@dataclasses.dataclass(frozen=True)
class Mismatch:
    """A file of the controller that does not hold what the cluster uses.

    :ivar seen: the rest of a sentence that begins with the path, such as "is missing"
    """

    path: str
    seen: str


@dataclasses.dataclass(frozen=True)
class Stored:
    """The values that the controller has of one secret; ``current`` and ``upcoming`` are "" where there is none."""

    path: str
    current: str
    upcoming: str
    old: list[str]

    @property
    def others(self) -> list[str]:
        """Return the values beside the current one, each once."""
        return [value for value in dict.fromkeys([self.upcoming, *self.old]) if value not in ("", self.current)]


def directory(values: Values) -> str:
    """Return the folder on the controller that keeps the secrets, by a host's variables."""
    return str(values["fleet_etcd_auth_directory"] or f"{values['pki_directory']}/etcd-users")


def stored(host: Host, controller: Controller, name: str) -> Stored:
    """Return what the controller has of a secret of this host's cluster."""
    path = f"{directory(host.values)}/{name}"
    current, upcoming, old = (controller.text(path + suffix) for suffix in ("", ".next", ".old"))
    return Stored(path, current.strip(), upcoming.strip(), old.split())


def absent(path: str, controller: Controller) -> Mismatch:
    """Return the mismatch of a file that has no content."""
    return Mismatch(path, "is empty" if controller.exists(path) else "is missing")


def inspected(cluster: Cluster) -> list[Host]:
    """Return the hosts whose credentials were read."""
    return [host for host in cluster.hosts.values() if host.credentials]


@functools.cache
def _seed(root: str) -> bytes:
    # A machine could try guesses of a password that a person has chosen against its own: make each guess slow.
    rounds = 1 if len(root) >= LENGTH else 600_000
    return hashlib.pbkdf2_hmac("sha256", root.encode(), b"flotilla machine passwords", rounds)


def derived(root: str, user: str) -> str:
    """Return the password of a machine's user in etcd that belongs to a password of root. It does not reveal that."""
    return hmac.new(_seed(root), user.encode(), "sha256").hexdigest()[:LENGTH]


def derive_upkeep_password(root: str, api: str) -> str:
    """Return the password of ``UPKEEP``, which changes with either of these, and so needs no file on the controller."""
    return derived(root, f"{UPKEEP} {api}")


def describe_upkeep_user(root: str, api: str) -> dict[str, t.Any]:
    """Return ``UPKEEP`` for module ``etcd_auth``, with its role, as older data of etcd lack both."""
    return {"name": UPKEEP, "password": derive_upkeep_password(root, api), "update_password": "always", "roles": [ROOT]}


def derivable(host: Host, controller: Controller, user: str) -> list[str]:
    """Return the passwords of a user that root's present and earlier ones give; [] for one that is no machine."""
    root = stored(host, controller, ROOT)
    return [derived(value, user) for value in (root.current, *root.others) if value and machine_of(user)]


def machine_password(host: Host, controller: Controller, user: str, root: str) -> str:
    """Return the password of a machine's user in etcd: the one that it has, else the one that ``root`` gives.

    The preflight refuses a machine that has a password which is not among the controller's.
    """
    held, own = host.credentials.get("secrets", {}).get(user, ()), stored(host, controller, user)
    values = (own.current, *own.others, *derivable(host, controller, user))
    return next((value for value in values if fingerprint(value) in held), derived(root, user))


def _compared(host: Host, cluster: Cluster, controller: Controller, name: str) -> t.Iterator[Mismatch]:
    """One secret that some host has, unless the controller has all its values."""
    own = stored(host, controller, name)
    known = {fingerprint(value) for value in (own.current, *own.others)}
    held = {one.name: values for one in inspected(cluster) if (values := one.credentials["secrets"].get(name))}
    of_root = {fingerprint(value) for value in derivable(host, controller, name)}
    if all(set(values) <= of_root for values in held.values()):
        return
    if not own.current and machine_of(name):
        seen = absent(own.path, controller).seen
        yield Mismatch(own.path, f"{seen}, and neither {ROOT} nor {ROOT}.old gives the password on {', '.join(held)}")
    elif not own.current:
        yield absent(own.path, controller)
    elif differing := [host_name for host_name, values in held.items() if values[0] not in known]:
        yield Mismatch(own.path, f"differs from the secret on {', '.join(differing)}")
    elif with_more := [host_name for host_name, values in held.items() if set(values) - known]:
        yield Mismatch(f"{own.path}.old", f"lacks earlier keys that are on {', '.join(with_more)}")


def _unverified(
    host: Host, cluster: Cluster, controller: Controller, names: t.Iterable[str], set_up: t.Container[str]
) -> t.Iterator[Mismatch]:
    """Shared secrets that look lost, while machines that may have them were not inspected, as with --limit."""
    machines = cluster.group(host.values["fleet_group"])
    unseen = [
        name for name in machines if name in set_up and not (name in cluster.hosts and cluster.hosts[name].credentials)
    ]
    for name in names if unseen else ():
        own = stored(host, controller, name)
        if len(own.current) < LENGTH:
            seen = (
                f"has {len(own.current)} of {LENGTH} characters" if own.current else absent(own.path, controller).seen
            )
            yield Mismatch(own.path, f"{seen}, and this play does not inspect {', '.join(unseen)}, which may have it")


def of_fleet(
    host: Host, cluster: Cluster, controller: Controller, with_users: bool, set_up: t.Container[str]
) -> list[Mismatch]:
    """Return what is wrong with the key of files, and with the passwords of fleet's users in etcd.

    :arg host: any host of the play; its variables say where the secrets are kept
    :arg with_users: whether the play gives machines their passwords
    :arg set_up: the hosts that earlier plays may have given secrets
    """
    present = sorted({name for one in inspected(cluster) for name in one.credentials["secrets"]})
    shared = [FILES, *([API, ENGINE] if with_users and stored(host, controller, ROOT).current else [])]
    return [
        *(mismatch for name in present for mismatch in _compared(host, cluster, controller, name)),
        *_unverified(host, cluster, controller, [name for name in shared if name not in present], set_up),
    ]


def of_root(host: Host, cluster: Cluster, controller: Controller) -> list[Mismatch]:
    """Return what is wrong with the password of etcd's user root. No host has it, so etcd was asked."""
    own, hosts = stored(host, controller, ROOT), inspected(cluster)
    refused = any(one.credentials["root_login"] == REFUSED for one in hosts)
    if own.current:
        return [Mismatch(own.path, "has a password that etcd refuses")] if refused else []
    has_users = stored(host, controller, API).current or any(API in one.credentials["secrets"] for one in hosts)
    gets_users = host.values["fleet_etcd_auth"] and cluster.group(host.values["fleet_group"])
    return [absent(own.path, controller)] if has_users or (refused and gets_users) else []


def problems(mismatches: t.Iterable[Mismatch]) -> list[str]:
    """Return one problem that lists all mismatches and the ways back; [] without any."""
    listed = "".join(f"  - {one.path} {one.seen}\n" for one in dict.fromkeys(mismatches))
    if not listed:
        return []
    return [
        f"The controller does not have the secrets that this cluster uses:\n{listed}"
        "  Restore them from your backup, or set pki_directory to the folder of this cluster. Without a backup, run the"
        " playbook recover_secrets.yml: it fetches them from the machines, and keeps all units and data."
    ]
