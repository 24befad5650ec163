# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The inventory that ``flotilla init`` writes for the machines' addresses. Pure."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Sequence
from typing import Any, NamedTuple

import yaml

from ...compose.source import inner
from ...messages.errors import UsageError

_LOGIN = re.compile(
    r"(?:(?P<user>\w[\w.-]*)@)?"
    r"(?:(?:\[(?P<bracketed>[^]]*:[^]]*)\]|(?P<plain>[^:]+))(?::(?P<port>[0-9]{1,5}))?|(?P<ipv6>.*:.*:.*))",
    re.ASCII,
)
# a last label of digits alone is a mistyped address
_NAME = re.compile(r"(?:\w(?:[\w-]{0,61}\w)?\.)*(?![0-9]+\.?$)\w(?:[\w-]{0,61}\w)?\.?", re.ASCII)
_TEMPLATE = """\
---
# The cluster's machines. After each change:
#   ansible-playbook -i inventory.yml --ask-vault-pass flotilla.cluster.site
etcd:  # 1, 3 or 5 members; with three, any one machine may fail
  hosts:
{members}
machines:  # run the containers
  hosts:
{machines}
all:
  hosts:
{logins}
  vars:
    ansible_pipelining: true
"""


class Login(NamedTuple):
    """How ssh reaches a machine. Port 0 is left to ssh."""

    user: str
    host: str
    port: int = 0


def _spell(host: str) -> str:
    """Return an address or a name in its usual spelling; "" for what cannot be a machine's."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host.lower() if _NAME.fullmatch(host) else ""
    return "" if address.is_unspecified or address.is_multicast or "%" in host else str(address)


def _parse(word: str) -> Login | None:
    match = _LOGIN.fullmatch(word)
    if not match or not 0 < int(match["port"] or 22) < 65536:
        return None
    host = _spell(match["bracketed"] or match["plain"] or match["ipv6"])
    return Login(match["user"] or "root", host, int(match["port"] or 0)) if host else None


def parse_logins(words: Sequence[str]) -> list[Login]:
    """Return the login for each ``[USER@]HOST[:PORT]``. Raises UsageError, which names all that are bad."""
    logins, errors = dict[tuple[str, int], Login](), []
    for word in words:
        if not (login := _parse(word)):
            errors.append(f"{word!r} is no address")
        elif logins.setdefault((login.host, login.port or 22), login) is not login:
            errors.append(f"{word!r} is given twice")
    if errors:
        hint = "give each machine once, as in 192.0.2.11, 2001:db8::11, node.example or ada@node.example:2222"
        raise UsageError(f"{'; '.join(errors)}: {hint}")
    return list(logins.values())


def count_members(machines: int) -> int:
    """Return how many of the machines run etcd. An even number survives no more failures than one fewer."""
    return 5 if machines >= 5 else 3 if machines >= 3 else 1


def _describe(login: Login) -> str:
    variables: dict[str, object] = {"ansible_host": login.host, "ansible_user": login.user}
    variables |= {"ansible_port": login.port} if login.port else {}
    variables |= {"ansible_become": True} if login.user != "root" else {}
    return str(yaml.safe_dump(variables, default_flow_style=True, sort_keys=False, width=1000)).strip()


def render_inventory(logins: Sequence[Login]) -> str:
    """Return the text of an inventory with these machines."""
    names = [f"    node-{number}:" for number in range(1, len(logins) + 1)]
    return _TEMPLATE.format(
        members="\n".join(names[: count_members(len(names))]),
        machines="\n".join(names),
        logins="\n".join(f"{name} {_describe(login)}" for name, login in zip(names, logins, strict=True)),
    )


def _list_groups(groups: Any) -> list[tuple[str, Any]]:
    """Return the groups of an inventory at any depth, each with its name."""
    found = list(groups.items()) if isinstance(groups, dict) else []
    return [*found, *(one for _name, group in found for one in _list_groups(inner(group, ["children"])))]


def _get_hosts(group: Any) -> dict[str, Any]:
    return hosts if isinstance(hosts := inner(group, ["hosts"]), dict) else {}


def list_missing(inventory: Any, logins: Sequence[Login]) -> list[str]:
    """Return the hosts of those logins that an inventory lacks."""
    hosts = [host for _name, group in _list_groups(inventory) for host in _get_hosts(group).items()]
    known = {_spell(str(inner(variables, ["ansible_host"]) or name)) for name, variables in hosts}
    return [one.host for one in logins if one.host not in known]


def find_host(inventory: Any, name: str) -> str:
    """Return the address or DNS name that an inventory gives the host of this name, or "".

    One that several hosts share, each with its port, would lead to the same machine for all of them.
    """
    hosts = (host for _name, group in _list_groups(inventory) for host in _get_hosts(group).items())
    given = {one: _spell(str(found)) for one, variables in hosts if (found := inner(variables, ["ansible_host"]))}
    address = given.pop(name, "")
    return "" if address in given.values() else address


def count_hosts(inventory: Any, name: str) -> int:
    """Return how many hosts a group of an inventory has, with those of the groups in it."""
    groups, names = _list_groups(inventory), {name}
    for _level in groups:
        children = (inner(group, ["children"]) for one, group in groups if one in names)
        names |= {child for found in children if isinstance(found, dict) for child in found}
    return len({host for one, group in groups if one in names for host in _get_hosts(group)})
