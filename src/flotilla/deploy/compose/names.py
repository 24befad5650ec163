# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which services reach which, by what name, and at which ports."""

from __future__ import annotations

import re
import typing as t

Model = t.Mapping[str, t.Any]

# what has the value of a name without being one: POSTGRES_DB=shop tells of no service shop
_NO_HOST = re.compile(r"(?i).*(USER|USERNAME|PASSWORD|DATABASE|_DB|DB_NAME|SCHEMA|BUCKET)")
#: A port or a span of them, and its protocol.
PORTS = re.compile(r"([0-9]{1,5})(?:-([0-9]{1,5}))?(?:/(\w+))?")


class Use(t.NamedTuple):
    """A name by which one service reaches another.

    :ivar port: at which it asks there, 0 where that does not stand beside the name
    """

    name: str
    service: str
    port: int


def _called(name: str, service: Model, networks: t.Collection[str]) -> list[str]:
    """Names of a service in these networks."""
    joined = [given or {} for network, given in (service.get("networks") or {}).items() if network in networks]
    aliases = [alias for given in joined for alias in given.get("aliases") or []]
    return [*aliases, service.get("container_name") or name, name] if joined else []


def others(name: str, services: Model) -> dict[str, str]:
    """Map each host name that a service can resolve, by a shared network or a link, to the service behind it."""
    own = services[name]
    networks = set(own.get("networks") or {})
    near = {
        other: one for other, one in services.items() if other != name and networks & set(one.get("networks") or {})
    }
    # a hostname counts least, and each container has a localhost of its own
    names = {one["hostname"]: other for other, one in near.items() if one.get("hostname") not in (None, "localhost")}
    for mine in (*_called(name, own, networks), own.get("hostname")):
        names.pop(mine, None)
    for other, service in near.items():
        names.update(dict.fromkeys(_called(other, service, networks), other))
    for link in own.get("links") or []:
        other, _colon, alias = link.partition(":")
        names[alias or other] = other
    return names


def told_to(owner: Model, service: Model) -> Model:
    """Return ``owner`` with all that a container of ``service`` is told, which is in the owner's network."""
    own = ("networks", "hostname", "container_name", "extra_hosts")
    return {**service, **{key: owner.get(key) for key in own}}


def _texts(service: Model, files: t.Iterable[str]) -> t.Iterator[str]:
    """All that a container is told."""
    for variable, value in (service.get("environment") or {}).items():
        if value is not None and (not _NO_HOST.fullmatch(variable) or re.search(r"[:@/]", str(value))):
            yield str(value)
    for key in ("command", "entrypoint"):
        yield from service.get(key) or []
    yield from (service.get("healthcheck") or {}).get("test") or []
    yield from files


def _told(names: t.Iterable[str], service: Model, files: t.Iterable[str]) -> set[tuple[str, int]]:
    """Those of these names that a container is told, each with the port beside it, or 0."""
    known = "|".join(sorted(map(re.escape, names), key=len, reverse=True))
    # No part of a longer name, of a path or of a domain, and no scheme, as in redis://cache.
    pattern = re.compile(rf"(?<![\w.-])(?<![^/]/)(?<!\A/)({known})(?!://)(?![\w-])(?!\.\w)(?::([0-9]{{1,5}})\b)?")
    return {(match[1], int(match[2] or 0)) for text in _texts(service, files) for match in pattern.finditer(text)}


def of_itself(name: str, services: Model, files: t.Iterable[str]) -> list[str]:
    """Return ``--add-host`` options for those of a service's own names that appear in its settings.

    At 0.0.0.0 a program reaches its own container, and one that listens there is reached by others, which it would not
    be at 127.0.0.1. docker knows the hostname by itself.
    """
    own = services[name]
    names = set(_called(name, own, own.get("networks") or ())) - {own.get("hostname"), *others(name, services)}
    names -= {re.split("[=:]", host)[0] for host in own.get("extra_hosts") or []}
    told = {one for one, _port in _told(names, own, files)} if names else ()
    return [f"--add-host={one}:0.0.0.0" for one in sorted(told)]


def uses(name: str, services: Model, files: t.Iterable[str]) -> list[Use]:
    """Return the services that a service depends on, or whose names appear in its settings.

    :param files: texts of the files that it gets
    """
    names = others(name, services)
    if not names:
        return []
    own = services[name]
    links = {link.partition(":")[2] or link.partition(":")[0] for link in own.get("links") or []}
    needed = {*links, *(other for other in own.get("depends_on") or {} if other in names)}
    told = _told(names, own, files)
    # Who waits for this one is not asked by it. What looks like the name is that of a user, or of a database.
    told = {
        (other, port) for other, port in told if port or name not in (services[names[other]].get("depends_on") or {})
    }
    told |= {(other, 0) for other in needed - {other for other, _port in told}}
    return [Use(other, names[other], port) for other, port in sorted(told)]


def add_unnamed(services: Model, images: t.Mapping[str, str], used: t.Mapping[str, list[Use]]) -> None:
    """Let services that use others also use those that nobody names, as a program may know such a name by itself.

    A service with the same image is a further part of the same program, which does not ask itself.

    :param images: of the services
    :param used: gets more
    """
    named = {use.service for uses in used.values() for use in uses}
    clients = [name for name, uses in used.items() if uses]
    for other in services.keys() - named:
        if not services[other].get("ports"):
            for name in clients:
                if images[name] != images[other] and other in others(name, services):
                    used[name].append(Use(other, other, 0))


def _numbers(texts: t.Iterable[str], protocol: str = "tcp") -> set[int]:
    """Ports for a protocol, of ``80``, ``80/tcp`` or ``80-82``."""
    numbers: set[int] = set()
    for text in texts:
        if (match := PORTS.fullmatch(str(text))) and (match[3] or "tcp") == protocol:
            numbers |= set(range(int(match[1]), int(match[2] or match[1]) + 1))
    return numbers


def over_udp(service: Model, asked: t.Collection[int]) -> t.Iterator[tuple[str, int]]:
    """Yield the key and the number of each port that others may ask for, and that the service has for UDP only.

    :param asked: ports that stand beside its name somewhere, with 0 for a name without one
    """
    exposed = service.get("expose") or []
    published = [f"{port['target']}/{port.get('protocol') or 'tcp'}" for port in service.get("ports") or []]
    for key, texts in (("expose", exposed), ("ports", published)):
        for port in sorted(_numbers(texts, "udp") - _numbers([*exposed, *published])):
            if port in asked or (0 in asked and key == "expose"):
                yield key, port


def ports(service: Model, asked: t.Collection[int], of_image: t.Iterable[str]) -> set[int]:
    """Return the TCP ports at which other services reach a service.

    :param asked: ports that stand beside its name somewhere, with 0 for a name without one
    :param of_image: what the image exposes
    """
    known = set(asked) - {0}
    if 0 not in asked:
        return known
    published = {int(port["target"]) for port in service.get("ports") or [] if port.get("protocol") != "udp"}
    return known | published | _numbers(service.get("expose") or of_image)
