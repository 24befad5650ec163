# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Decides how recover_secrets.yml rebuilds the controller's secrets from what the hosts have.

No content is deleted: a file that is replaced is kept beside its successor, and of hosts that disagree all values are.
"""

from __future__ import annotations

import collections
import dataclasses
import ssl
import typing as t

from ...module_utils._host.credentials import ACCEPTED, FILES, REFUSED, UNKNOWN
from . import authorities, host_keys, secrets
from .hosts import Cluster, Controller, Host, Write, Writing
from .rotation import partial_problems
from .secret_rotation import retired
from .settings import Pki

#: Stands in the list of hosts' keys for the hosts that have left, whose names no host knows.
LEFT = "(hosts that have left)"


@dataclasses.dataclass(frozen=True)
class SecretRecoveryPlan(Writing):
    """The recovery of one cluster.

    :ivar summary: lines for the user about what is recovered, and what to do next
    :ivar new_authorities: whether the CAs must be replaced, as no host has their private keys
    :ivar new_root: whether etcd's user root needs a new password, as no host has it
    """

    summary: list[str]
    new_authorities: bool
    new_root: bool


@dataclasses.dataclass
class _Recovery:
    """Collects the writes. ``suffix`` is added to the name of each file that is replaced."""

    controller: Controller
    suffix: str
    writes: list[Write] = dataclasses.field(default_factory=list)
    recovered: list[str] = dataclasses.field(default_factory=list)

    def replace(self, path: str, text: str | None) -> None:
        if (before := self.controller.text(path)).strip():
            self.writes.append(Write(path + self.suffix, before))
        self.writes.append(Write(path, text))
        self.recovered += [path] if text else []


def _secret(recovery: _Recovery, hosts: t.Sequence[Host], name: str) -> None:
    """Recover one secret. Its current value is the controller's if a host uses that, else the one most hosts use."""
    own = secrets.stored(hosts[0], recovery.controller, name)
    held = [values for host in hosts if (values := host.credentials["secrets"].get(name))]
    unknown = [value for values in held for value in values if value not in (own.current, *own.others)]
    derivable = secrets.derivable(hosts[0], recovery.controller, name)
    if (own.current and not unknown) or all(value in derivable for values in held for value in values):
        return
    in_use = collections.Counter(values[0] for values in held)
    current: str = own.current if own.current in in_use else in_use.most_common(1)[0][0]
    others = [value for values in held for value in values if value not in (current, own.upcoming)]
    # A whole key from a backup may be the only one that decrypts older files.
    if name == FILES and own.current != current and len(own.current) >= secrets.LENGTH:
        others.append(own.current)
    if writes := retired(own, others):
        recovery.writes += writes
        recovery.recovered.append(writes[0].path)
    if current != own.current:
        recovery.replace(own.path, f"{current}\n")


def _stranger_problems(hosts: t.Sequence[Host], controller: Controller, names: t.Iterable[str]) -> t.Iterator[str]:
    """Hosts of another cluster than the controller's folder, or than the other hosts."""
    folder = hosts[0].values["pki_directory"]
    for name in names:
        trusting = [host for host in hosts if authorities.trusted(host, name)]
        own = authorities.certificates(controller.text(f"{folder}/{name}.crt"))
        expected = own or (authorities.trusted(trusting[0], name) if trusting else [])
        strangers = [one.name for one in trusting if not authorities.related(expected, authorities.trusted(one, name))]
        if own and trusting and len(strangers) == len(trusting):
            yield (
                f"{folder} has the CAs of another cluster, or those from before a rotation, and is left as it is: move"
                " it away, or set pki_directory to a new folder"
            )
        elif strangers:
            yield (
                f"{', '.join(strangers)}: the CA {name} there is not that of the other hosts; take hosts of other"
                " clusters, and revoked ones, out of the inventory"
            )


def _authority(recovery: _Recovery, hosts: t.Sequence[Host], name: str) -> bool:
    """Recover the certificate of one CA, and return whether its private key is lost."""
    settings, controller = Pki.of(hosts[0].values), recovery.controller
    path = f"{settings.directory}/{name}"
    own = authorities.certificates(controller.text(f"{path}.crt"))
    if not own:
        public = authorities.public_half(controller.text(f"{path}.key"), settings.ca_passphrase)
        found = dict.fromkeys(one for host in hosts for one in authorities.trusted(host, name))
        # the certificate that signs comes first
        own = sorted(found, key=lambda certificate: not (public and public in certificate))
        if not own:
            return False
        recovery.replace(f"{path}.crt", "".join(map(ssl.DER_cert_to_PEM_cert, own)))
    if controller.exists(f"{path}.next.key"):
        return True  # a replacement has begun, and is finished
    if not authorities.of_key(settings, controller, name, own[0]):
        return False
    if controller.exists(f"{path}.key"):
        recovery.replace(f"{path}.key", None)
    return True


def _host_keys(recovery: _Recovery, hosts: t.Sequence[Host], cluster: Cluster, names: t.Collection[str]) -> None:
    if not host_keys.mismatches(hosts[0], cluster, recovery.controller):
        return
    left = {LEFT: [key for host in hosts for key in host.credentials["host_keys"]["revoked"]]}
    shown = {
        host.name: host_keys.fingerprints(
            pem for name, pem in host.credentials["certificates"].items() if name not in names
        )
        for host in hosts
    }
    text = host_keys.as_text(host_keys.joined(left, shown))
    recovery.replace(host_keys.note_path(hosts[0].values["pki_directory"]), text)


def _root_problems(hosts: t.Sequence[Host], cluster: Cluster, path: str) -> t.Iterator[str]:
    """Why root cannot get a new password."""
    if not cluster.group(hosts[0].values["etcd_group"]):
        yield f"{path} is missing, and etcd is not in the inventory: write the password of its user root into the file"
    elif all(host.credentials["root_login"] == UNKNOWN for host in hosts):
        yield (
            "no member of etcd answers a login, so root cannot get a new password: start a majority of the members,"
            " then run this playbook again"
        )


def _summary(recovered: t.Sequence[str], new_authorities: bool, new_root: bool) -> list[str]:
    lines = [f"Recovered from the hosts: {path}" for path in recovered]
    lines += ["New: the password of etcd's user root. Other copies of it are useless now."] * new_root
    lines += ["New: the CAs. Issue the certificates of people and of other clients again."] * new_authorities
    return (
        [*lines, "Run site.yml, and commit or back up the folder."]
        if lines
        else ["The controller has all secrets already."]
    )


def plan_secret_recovery(
    host: Host, cluster: Cluster, controller: Controller, names: t.Sequence[str], time: str, confirmed: bool
) -> SecretRecoveryPlan:
    """Decide for the whole cluster, whose hosts have revealed their secrets.

    :arg names: the cluster's CAs
    :arg time: the present time, for the names of files that are replaced
    :arg confirmed: whether the user allows new CAs
    """
    hosts = [cluster.hosts[name] for name in cluster.playing]
    settings, recovery = Pki.of(host.values), _Recovery(controller, f".replaced-{time}")
    problems = [
        *partial_problems(host, cluster, "a host that is left out may have a secret that no other has"),
        *dict.fromkeys(_stranger_problems(hosts, controller, names)),
        *authorities.passphrase_problems(settings, controller, names),
    ]
    held = sorted({name for one in hosts for name in one.credentials["secrets"]})
    if not held and not any(one.credentials["certificates"] for one in hosts):
        problems.append(
            f"no host of {', '.join(cluster.playing)} has secrets that could be read: check the inventory, and that"
            " the play runs as root there (ansible_become: true)"
        )
    for name in held:
        _secret(recovery, hosts, name)
    lost = [name for name in names if _authority(recovery, hosts, name)]
    _host_keys(recovery, hosts, cluster, names)
    if lost and not confirmed and not problems:
        problems.append(
            f"{settings.directory} lacks the private keys of {', '.join(lost)}, and no host has a copy. If the folder"
            " is elsewhere, set pki_directory. If it is lost, add -e recover_secrets_new_authorities=true: the cluster"
            " gets new CAs, etcd members restart one at a time, units keep running, and certificates of people must be"
            " issued again"
        )
    root = secrets.stored(host, controller, secrets.ROOT)
    logins = {one.credentials["root_login"] for one in hosts}
    has_users = secrets.API in held or bool(secrets.stored(host, controller, secrets.API).current)
    new_root = ACCEPTED not in logins and (REFUSED in logins or not root.current) and (has_users or bool(root.current))
    problems += _root_problems(hosts, cluster, root.path) if new_root else ()
    later = [*(f"{settings.directory}/{name}.key" for name in lost), *([root.path] if new_root else [])]
    problems += controller.unkept(later) if not problems else ()
    return SecretRecoveryPlan(
        problems, recovery.writes, _summary(recovery.recovered, bool(lost), new_root), bool(lost), new_root
    )
