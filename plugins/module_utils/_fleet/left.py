# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What machines that left the fleet have in etcd, users, roles and keys, and the requests that remove it."""

from __future__ import annotations

import typing as t

from .._common.config import normal_prefix
from .._common.unit.name import is_machine_id
from .._etcd.auth import Names, Step
from .._etcd.client import prefix_end, request_delete, request_range, unmodified
from .._http_errors import OptionError
from .users import machine_of

if t.TYPE_CHECKING:
    from .._etcd.client import EtcdClient, Operation


#: Keys that tell which machines are present, and those that nobody else removes.
KINDS = ("presence/", "drain/", "metadata/", "peer/", "endpoints/", "requests/", "snapshot/", "found/", "promisers/")

#: Options of what removes users of machines that left; ``machines`` are those that stay.
LEFT_ARGUMENTS: dict[str, t.Any] = {
    "machines": {"type": "list", "elements": "str"},
    "prefix": {"type": "str", "default": "/_coreos.com/fleet/"},
}


def check_machines(machines: t.Iterable[str]) -> None:
    """:raises OptionError: for what is no machine id"""
    for machine in machines:
        if not is_machine_id(machine):
            raise OptionError(f"machines has {machine!r}, which is not a machine id; give 32 hexadecimal digits")


class Left(t.NamedTuple):
    """What there is of machines that left.

    :ivar keys: below ``prefix``, each with the id of its machine; all others of a machine end with its lease
    """

    names: Names
    prefix: str
    keys: dict[str, str]


def read_left(client: EtcdClient, machines: t.Iterable[str], prefix: str, names: Names) -> Left:
    """Of these names, and of fleet's keys, those of machines that are neither named nor present.

    Machines of other fleets on the same etcd are left out: their roles read another prefix.

    :param names: who was there before this call: a machine that registers meanwhile had its user before
    """
    below = normal_prefix(prefix)
    present, *kept = (
        [kv.key.decode("utf-8", "surrogateescape")[len(below + kind) :] for kv in answer.kvs]
        for kind, answer in zip(KINDS, client.txn([], [_all(below + kind) for kind in KINDS]).ranges, strict=True)
    )
    stay = {*machines, *present}
    keys = {
        kind + rest: machine
        for kind, rests in zip(KINDS[1:], kept, strict=True)
        for rest in rests
        if is_machine_id(machine := rest.partition("/")[0]) and machine not in stay
    }
    roles, others = _left_behind(names.roles, stay), set()
    for role in sorted(roles):
        permissions = client.call("/auth/role/get", {"role": role}).objects("perm")
        if permissions and below.encode() not in {item.octets("key") for item in permissions}:
            others.add(role)
    return Left(Names(roles - others, _left_behind(names.users, stay) - others), below, keys)


def _all(prefix: str) -> Operation:
    return request_range(prefix.encode(), prefix_end(prefix.encode()), keys_only=True)


def _left_behind(names: t.Iterable[str], stay: t.Container[str]) -> frozenset[str]:
    return frozenset(name for name in names if machine_of(name) is not None and machine_of(name) not in stay)


def leave_plan(left: Left) -> tuple[list[Step], list[str]]:
    """The requests, and the machines that they are about; users go first, as a user without role can do nothing."""
    gone = left.names
    steps = [Step("/auth/user/delete", {"name": name}, f"user {name} is removed") for name in sorted(gone.users)]
    steps += [Step("/auth/role/delete", {"role": name}, f"role {name} is removed") for name in sorted(gone.roles)]
    steps += [_forget(left.prefix, key, machine) for key, machine in sorted(left.keys.items())]
    return steps, sorted({*(str(machine_of(name)) for name in gone.users | gone.roles), *left.keys.values()})


def _forget(prefix: str, key: str, machine: str) -> Step:
    """The machine may have come back since it was looked for."""
    absent = unmodified((prefix + KINDS[0] + machine).encode(), 0)
    deletion = request_delete((prefix + key).encode("utf-8", "surrogateescape"))
    return Step("/kv/txn", {"compare": [absent], "success": [deletion]}, f"key {prefix}{key} is removed")
