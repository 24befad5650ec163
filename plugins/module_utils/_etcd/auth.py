# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Users, roles and permissions of etcd: what is wanted (``parse_wanted``), what there is (``read``), what is to be done
(``plan_auth``, pure), and doing it (``carry_out``)."""

from __future__ import annotations

import typing as t
from dataclasses import dataclass, field

from .._http_errors import OptionError, printable
from .client import EtcdClient, b64, prefix_end
from .refusal import FAILED_PRECONDITION, EtcdError

ROOT = "root"
_TYPES = {"read": "READ", "write": "WRITE", "readwrite": "READWRITE"}
# etcd's "to the end", and as a key its first one
_ZERO = b"\x00"
_HIDDEN = "(hidden)"

_PERMISSION_ARGUMENTS: dict[str, dict[str, t.Any]] = {
    "access": {"type": "str", "choices": ["read", "write", "readwrite"], "default": "read"},
    "key": {"type": "str", "required": True, "no_log": False},
    "prefix": {"type": "bool", "default": False},
    "range_end": {"type": "str"},
}
_STATE: dict[str, t.Any] = {"type": "str", "choices": ["present", "absent"], "default": "present"}
_ROLE_ARGUMENTS: dict[str, dict[str, t.Any]] = {
    "name": {"type": "str", "required": True},
    "permissions": {"type": "list", "elements": "dict", "default": [], "options": _PERMISSION_ARGUMENTS},
    "state": _STATE,
}
_USER_ARGUMENTS: dict[str, dict[str, t.Any]] = {
    "name": {"type": "str", "required": True},
    "password": {"type": "str", "no_log": True},
    "update_password": {"type": "str", "choices": ["always", "on_create"], "default": "on_create", "no_log": False},
    "roles": {"type": "list", "elements": "str"},
    "state": _STATE,
}
# What C(parse_wanted) takes, the options of the module etcd_auth beside those of the connection.
WANTED_ARGUMENTS: dict[str, dict[str, t.Any]] = {
    "roles": {"type": "list", "elements": "dict", "default": [], "options": _ROLE_ARGUMENTS},
    "users": {"type": "list", "elements": "dict", "default": [], "options": _USER_ARGUMENTS},
    "enabled": {"type": "bool"},
}


class Permission(t.NamedTuple):
    """Access (READ, WRITE or READWRITE) to one key, or to those from ``key`` up to but not including ``range_end``."""

    access: str
    key: bytes
    range_end: bytes = b""


@dataclass(frozen=True)
class User:
    """A user as it is to be.

    :ivar roles: exactly these; None: whatever it has, and the one that is called like the user where there is one
    :ivar password: what a new user gets; None: none, so that only a client certificate lets it in
    :ivar update: whether one that exists gets the password, too, if it has another
    """

    roles: frozenset[str] | None
    password: str | None = field(default=None, repr=False)
    update: bool = False


@dataclass(frozen=True)
class Wanted:
    """Roles with exactly these permissions, and users; None: not to be there. Others are left alone.

    :ivar enabled: whether authentication is to be on; None: as it is
    """

    roles: t.Mapping[str, frozenset[Permission] | None] = field(default_factory=dict)
    users: t.Mapping[str, User | None] = field(default_factory=dict)
    enabled: bool | None = None


@dataclass(frozen=True)
class Seen:
    """What there is: of the users and roles asked for those that exist, and whether authentication is on.

    :ivar wrong_passwords: users that exist and do not have the password they are to get, as far as etcd tells
    """

    roles: t.Mapping[str, frozenset[Permission]]
    users: t.Mapping[str, frozenset[str]]
    enabled: bool
    wrong_passwords: frozenset[str] = frozenset()


class Names(t.NamedTuple):
    """All roles and users of an etcd."""

    roles: frozenset[str]
    users: frozenset[str]


@dataclass(frozen=True)
class Step:
    """One request, below ``/v3``, and what to tell of it."""

    path: str
    body: t.Mapping[str, t.Any] = field(repr=False)
    what: str = ""


def parse_wanted(params: t.Mapping[str, t.Any]) -> Wanted:
    """
    :param params: ``roles``, ``users`` and ``enabled`` of the module
    :raises OptionError: for names that are given twice or are missing
    """
    roles: dict[str, frozenset[Permission] | None] = {}
    for role in params["roles"]:
        name = role["name"]
        if not name or name in roles:
            raise OptionError(f"role {name!r} is given twice or has no name; correct roles")
        roles[name] = None if role["state"] == "absent" else _permissions_of(name, role["permissions"])
    users: dict[str, User | None] = {}
    for user in params["users"]:
        name = user["name"]
        if not name or name in users:
            raise OptionError(f"user {name!r} is given twice or has no name; correct users")
        users[name] = None if user["state"] == "absent" else _user(user, roles)
    root = users.get(ROOT)
    enabled = params["enabled"]
    if root is not None and (root.roles is None or ROOT in root.roles):
        enabled = enabled is not False
    elif enabled:
        raise OptionError(
            "users has no root with the role root, without which authentication cannot be enabled; add it"
        )
    return Wanted(roles, users, enabled)


def _user(item: t.Mapping[str, t.Any], roles: t.Mapping[str, frozenset[Permission] | None]) -> User:
    name, password = item["name"], item["password"]
    if password == "":
        raise OptionError(f"user {name} has an empty password; give one")
    for role in item["roles"] or ():
        if roles.get(role, role) is None:
            raise OptionError(f"user {name} is to have role {role}, which is to be absent; correct one of them")
    wanted = None if item["roles"] is None else frozenset(item["roles"])
    return User(wanted, password, item["update_password"] == "always")


def _permissions_of(role: str, items: t.Sequence[t.Mapping[str, t.Any]]) -> frozenset[Permission]:
    if role == ROOT:
        raise OptionError("the role root may do everything, which is etcd's own rule; give another role permissions")
    by_place: dict[tuple[bytes, bytes], Permission] = {}
    for item in items:
        permission = _permission(role, item)
        place = (permission.key, permission.range_end)
        if place in by_place:
            raise OptionError(f"role {role} has two permissions for {_told(permission)}; keep one of them")
        by_place[place] = permission
    return frozenset(by_place.values())


def _permission(role: str, item: t.Mapping[str, t.Any]) -> Permission:
    key = _bytes(item["key"])
    end = b"" if item.get("range_end") is None else _bytes(item["range_end"])
    shown = f"the permission of role {role} for {printable(item['key'])!r}"
    if item["prefix"] and item.get("range_end") is not None:
        raise OptionError(f"{shown} has prefix=true and a range_end; leave one of them out")
    if not key and not item["prefix"]:
        raise OptionError(f"a permission of role {role} has an empty key; give one, or prefix=true for all keys")
    if end and end != _ZERO and end <= key:
        raise OptionError(
            f"{shown} ends at {printable(item['range_end'])!r}, which does not come after its key; give a later end"
        )
    if item["prefix"]:
        end = prefix_end(key)
    return Permission(_TYPES[item["access"]], key or _ZERO, end)


def _bytes(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def plan_auth(wanted: Wanted, seen: Seen) -> list[Step]:
    """The requests that bring what is there to what is wanted; what gives rights comes before who gets them.

    A new user gets its password in the request that makes it. Other passwords come last, that of root behind them all:
    who changes the one that it is logged in with is logged out.
    """
    steps: list[Step] = []
    for name, permissions in sorted(wanted.roles.items()):
        steps += _role_steps(name, permissions, seen.roles.get(name))
    for name, user in sorted(wanted.users.items()):
        steps += _user_steps(name, user, wanted, seen)
    for name, user in sorted(wanted.users.items(), key=lambda item: (item[0] == ROOT, item[0])):
        if user is not None and name in seen.users and name in seen.wrong_passwords:
            body = {"name": name, "password": user.password}
            steps.append(Step("/auth/user/changepw", body, f"user {name} gets another password"))
    if wanted.enabled is True and not seen.enabled:
        steps.append(Step("/auth/enable", {}, "authentication is switched on"))
    if wanted.enabled is False and seen.enabled:
        steps.insert(0, Step("/auth/disable", {}, "authentication is switched off"))
    return steps


def _role_steps(name: str, wanted: frozenset[Permission] | None, seen: frozenset[Permission] | None) -> list[Step]:
    if wanted is None:
        return [] if seen is None else [Step("/auth/role/delete", {"role": name}, f"role {name} is removed")]
    steps: list[Step] = []
    if seen is None:
        steps.append(Step("/auth/role/add", {"name": name}, f"role {name} is new"))
    have = seen or frozenset()
    places = {(item.key, item.range_end) for item in wanted}
    steps += [_revoke(name, item) for item in sorted(have) if (item.key, item.range_end) not in places]
    steps += [_grant(name, item) for item in sorted(wanted - have)]
    return steps


def _roles_of(name: str, user: User, wanted: Wanted, seen: Seen) -> tuple[frozenset[str], frozenset[str]]:
    """The roles that a user has once roles have been removed, and those that it is to have."""
    have = frozenset(role for role in seen.users.get(name, ()) if wanted.roles.get(role, role) is not None)
    if user.roles is not None:
        return have, user.roles
    known = name == ROOT or wanted.roles.get(name, seen.roles.get(name)) is not None
    return have, have | {name} if known else have


def _user_steps(name: str, user: User | None, wanted: Wanted, seen: Seen) -> list[Step]:
    if user is None:
        return [Step("/auth/user/delete", {"name": name}, f"user {name} is removed")] if name in seen.users else []
    steps: list[Step] = []
    if name not in seen.users:
        secret = {"options": {"no_password": True}} if user.password is None else {"password": user.password}
        steps.append(Step("/auth/user/add", {"name": name, **secret}, f"user {name} is new"))
    have, roles = _roles_of(name, user, wanted, seen)
    if name == ROOT and ROOT in roles - have and ROOT not in seen.roles:
        steps.append(Step("/auth/role/add", {"name": ROOT}, "role root is new"))
    steps += [
        Step("/auth/user/revoke", {"name": name, "role": role}, f"user {name} loses role {role}")
        for role in sorted(have - roles)
    ]
    steps += [
        Step("/auth/user/grant", {"user": name, "role": role}, f"user {name} gets role {role}")
        for role in sorted(roles - have)
    ]
    return steps


def _told(item: Permission) -> str:
    key = item.key.decode("utf-8", "replace")
    if not item.range_end:
        return key
    if item.range_end == _ZERO:
        return "all keys" if item.key == _ZERO else f"all keys from {key}"
    if item.range_end == prefix_end(item.key):
        return f"{key}*"
    return f"{key} to {item.range_end.decode('utf-8', 'replace')}"


def _grant(role: str, item: Permission) -> Step:
    permission = {"permType": item.access, "key": b64(item.key), "range_end": b64(item.range_end)}
    return Step("/auth/role/grant", {"name": role, "perm": permission}, f"role {role} may {item.access} {_told(item)}")


def _revoke(role: str, item: Permission) -> Step:
    body = {"role": role, "key": b64(item.key), "range_end": b64(item.range_end)}
    return Step("/auth/role/revoke", body, f"role {role} may no longer {item.access} {_told(item)}")


def read_names(client: EtcdClient) -> Names:
    """Asks who and what there is."""
    roles = client.call("/auth/role/list", {}).texts("roles")
    users = client.call("/auth/user/list", {}).texts("users")
    return Names(frozenset(roles), frozenset(users))


def read(client: EtcdClient, wanted: Wanted, names: Names) -> Seen:
    """Asks for the roles and users that matter."""
    roles = {
        name: _permissions(client, name) if name in wanted.roles else frozenset()
        for name in names.roles & {*wanted.roles, *wanted.users, ROOT}
    }
    users = {
        name: frozenset(client.call("/auth/user/get", {"name": name}).texts("roles"))
        for name in names.users & {*wanted.users}
    }
    wrong = set()
    for name in users:
        user = wanted.users[name]
        if user is not None and user.update and user.password and not logs_in(client, name, user.password):
            wrong.add(name)
    return Seen(roles, users, client.is_user, frozenset(wrong))


def logs_in(client: EtcdClient, name: str, password: str) -> bool:
    """Whether a user gets in with a password; False, too, while authentication is off, as etcd does not tell then."""
    try:
        client.call("/auth/authenticate", {"name": name, "password": password})
    except EtcdError as error:
        if "no password user" in error.message:
            raise OptionError(
                f"user {name} was made without a password, and etcd cannot give it one later; remove it and create"
                " it again, or leave password out"
            ) from None
        if error.code != FAILED_PRECONDITION and "authentication failed" not in error.message:
            raise
        return False
    return True


def _permissions(client: EtcdClient, role: str) -> frozenset[Permission]:
    answer = client.call("/auth/role/get", {"role": role})
    return frozenset(
        Permission(item.text("permType") or "READ", item.octets("key"), item.octets("range_end"))
        for item in answer.objects("perm")
    )


def carry_out(client: EtcdClient, steps: t.Iterable[Step]) -> None:
    """Sends the requests. Whichever arrived, the next run goes on from there."""
    for step in steps:
        client.call(step.path, dict(step.body), write=True)


def difference(wanted: Wanted, seen: Seen) -> dict[str, t.Any]:
    """Before and after, of what is asked for. A password shows as hidden, and as another one if it changes."""
    before: dict[str, t.Any] = {"roles": {}, "users": {}}
    after: dict[str, t.Any] = {"roles": {}, "users": {}}
    for name, permissions in sorted(wanted.roles.items()):
        if name in seen.roles:
            before["roles"][name] = _listed(seen.roles[name])
        if permissions is not None:
            after["roles"][name] = _listed(permissions)
    for name, user in sorted(wanted.users.items()):
        if name in seen.users:
            before["users"][name] = {"roles": sorted(seen.users[name]), "password": _HIDDEN}
        if user is not None:
            _have, roles = _roles_of(name, user, wanted, seen)
            password = _HIDDEN
            if name in seen.wrong_passwords:
                password = "(hidden, another one)"
            elif name not in seen.users and user.password is None:
                password = "(none)"
            after["users"][name] = {"roles": sorted(roles), "password": password}
    if wanted.enabled is not None:
        before["enabled"], after["enabled"] = seen.enabled, wanted.enabled
    return {"before": before, "after": after}


def _listed(permissions: t.Iterable[Permission]) -> list[str]:
    return sorted(f"{item.access} {_told(item)}" for item in permissions)
