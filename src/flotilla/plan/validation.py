# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is wrong with descriptions of services and proxies, all of it before anything is changed. Pure."""

from __future__ import annotations

import json
import re
import typing as t
from collections import Counter

from ..common.network import ETCD_GATEWAY_PORT, RESOLVER_PORT
from ..common.reserved_ports import REPLICA_PORTS
from ..common.unit.name import APPLICATION_NAME
from ..common.unit.records import FILE_MAX
from ..messages.volumes import VOLUME_NAME
from ..spec import namespaces
from ..spec import order as _order
from ..spec.container import ContainerConfig, list_changes, map_texts
from ..spec.deployment import Deployment
from ..spec.protection import CALENDAR, parse_duration
from ..spec.proxy import PORTS_MAX, Proxy
from ..spec.replica import SPECIFIERS
from ..spec.run_options import parse_arguments
from ..spec.service import PORT, Constraints, Health, Service
from . import backups, network, project_files, standby
from . import ports as _ports
from .claims import compute_claims
from .data import own_data
from .render import files as _files
from .render import proxy as _proxy
from .render import units as _units
from .render.replica import build_spec

NAME = re.compile(r"[a-z0-9][a-z0-9_.-]{0,47}")
# What is repeated begins with what it cannot end with: a name that does not fit would be tried in all ways otherwise.
IMAGE = re.compile(r"[a-z0-9]+([._:/@-]+[A-Za-z0-9]+)*")
CONTAINER = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")
ENVIRONMENT = re.compile(r"[^\s=#][^\s=]*")
METADATA = re.compile(r"[^=\s,]+=[^=\s,]+")
SIZE = re.compile(r"[1-9][0-9]{0,19}[bkmgBKMG]?")
SPECIFIER = re.compile(f"%(?![{SPECIFIERS}])")
FILE = re.compile(r"(/[A-Za-z0-9_.@+-]+)+")
MODE = re.compile(r"0?[0-7]{3}")
#: Of one service, and of all services of an application.
MOST_REPLICAS, MOST_REPLICAS_IN_ALL = 1000, 2000
_ON_EACH = "a global service has one replica on each machine that fits"
# constraints that say where each replica goes
PER_REPLICA = ("machine_id", "machine_of", "spread_by", "max_per_machine", "sticky", "single")


def _texts(service: Service) -> list[tuple[str, object]]:
    """All that may have specifiers: (option, text or number)."""
    check = service.health.command if service.health else ""
    lists: dict[str, t.Sequence[object]] = {
        "image": [service.image],
        "command": service.command,
        "arguments": service.arguments,
        "volumes": service.volumes,
        "environment_files": service.environment_files,
        **{f"environment[{key}]": [value] for key, value in service.environment.items()},
        "health.command": check if isinstance(check, list) else [check],
    }
    return [(option, value) for option, values in lists.items() for value in values]


def _text_errors(service: Service) -> list[str]:
    errors = []
    check = service.health.command if service.health else ""
    if isinstance(check, list) and len(check) == 1 and len(words := str(check[0]).split()) > 1:
        errors.append(f'health.command is the one word "{check[0]}": split it, as in {json.dumps(words)}')
    for option, value in _texts(service):
        text = str(value)
        if isinstance(value, bool) or not isinstance(value, (str, int, float)):
            shown = json.dumps(value, default=str)
            errors.append(f"{option} is {shown}, which is not a string: quote the value")
        elif "\0" in text:
            errors.append(f"{option} has a null character, which a container cannot be given")
        elif SPECIFIER.search(text.replace("%%", "")):
            errors.append(f'{option} is "{text}": "%" begins a specifier such as %i; write %% for a percent sign')
    of_compose = service.compose_config or ContainerConfig()
    with_null = list_changes(of_compose, map_texts(of_compose, lambda text: text.replace("\0", "")))
    errors += [f"{key} has a null character, which a container cannot be given" for key in with_null]
    try:
        parse_arguments(service.arguments)
    except ValueError as error:
        errors.append(f"arguments holds {error}")
    return errors


def _number_errors(service: Service) -> list[str]:
    numbers = {
        "parallel": service.parallel,
        "start_timeout": service.start_timeout,
        "drain_timeout": service.drain_timeout,
        "stop_timeout": service.stop_timeout,
        "monitor": service.monitor,
        **{f"health.{key}": value for key, value in vars(service.health or Health()).items()},
        **{f"constraints.{key}": value for key, value in vars(service.constraints).items()},
    }
    return [
        f"{key} is {value}: must be 0 or greater"
        for key, value in numbers.items()
        if isinstance(value, int) and value < 0
    ]


def _constraint_errors(constraints: Constraints) -> list[str]:
    """They stand in the unit file as they are."""
    words = [(key, getattr(constraints, key)) for key in ("machine_id", "machine_of", "spread_by")]
    words += [("conflicts", pattern) for pattern in constraints.conflicts]
    errors = [
        f"constraints.{key} has {json.dumps(word)}: give a name in one line"
        for key, word in words
        if not word.isprintable() or word.endswith("\\")
    ]
    errors += [
        f"constraints.machine_id and constraints.{key} are mutually exclusive: remove one of them"
        for key in ("machine_of", "conflicts")
        if constraints.machine_id and getattr(constraints, key)
    ]
    return errors + _metadata_errors("constraints.metadata", constraints.metadata)


def _name_errors(title: str, name: str) -> list[str]:
    hint = 'use up to 48 lower-case letters, digits, ".", "_" and "-" for its name'
    return [] if NAME.fullmatch(name) else [f'{title} "{name}": {hint}']


def _metadata_errors(option: str, texts: t.Iterable[str]) -> list[str]:
    return [f'{option} holds "{text}": give KEY=VALUE' for text in texts if not METADATA.fullmatch(text)]


def _environment_errors(service: Service) -> list[str]:
    errors = [
        f'{option} holds "{key}", which is not a variable name: leave out blanks, "=" and a "#" at its beginning'
        for option, variables in (
            ("environment", service.environment),
            ("environment" if service.compose_config else "secret_environment", service.secret_environment),
        )
        for key in variables
        if not ENVIRONMENT.fullmatch(key)
    ]
    for key, value in service.secret_environment.items():
        place = f"secret_environment[{key}]"
        if isinstance(value, bool) or not isinstance(value, (str, int, float)):
            errors.append(f"{place} is not a string: quote the value")
        elif not _files.is_line(str(value)):
            errors.append(
                f"{place} has several lines, or more than {_files.LINE_MAX} bytes, which docker cannot read from an"
                " env file: put it into one of files"
            )
    return errors


def _port_errors(service: Service) -> list[str]:
    errors = []
    for text in service.ports:
        match = PORT.fullmatch(text)
        numbers = [int(number) for number in (match["host"], match["container"]) if number] if match else []
        if not numbers or not all(0 < number < 65536 for number in numbers):
            errors.append(f'ports holds "{text}": give [[ADDRESS:]HOST:]CONTAINER[/udp], such as 8080:80')
    return errors


def _announce_errors(service: Service) -> list[str]:
    ports = service.announce
    errors = [f"announce holds {port}: give ports, each from 1 to 65535" for port in ports if not 0 < port < 65536]
    inner = {int(match["container"]) for match in service.published}
    errors += [
        f"announce holds {match['host']}, a port of the host: give that of the container, {match['container']}"
        for match in service.published
        if int(match["host"] or 0) in ports and int(match["host"]) not in inner
    ]
    errors += [
        f"wait_for_ports holds {port}: give ports, each from 1 to 65535"
        for port in service.wait_for_ports or ()
        if not 0 < port < 65536
    ]
    if ports and service.schedule:
        errors.append("announce is for long-running services, not for a job with a schedule")
    return errors


def _file_errors(service: Service) -> list[str]:
    errors = []
    paths = [file.path for file in service.files]
    for path in paths:
        if not FILE.fullmatch(path) or paths.count(path) > 1:
            errors.append(f'files holds the path "{path}": give an absolute one, without blanks and ":", and each once')
    for file in service.files:
        if not MODE.fullmatch(file.mode):
            errors.append(f'file {file.path} has the mode {file.mode}: give one in quotes, such as "0440"')
        size = len(file.content.encode("utf-8", "replace"))
        if size > _files.JOINED_MAX:
            hint = "put it into the image"
            errors.append(f"file {file.path} has {size} bytes, and {_files.JOINED_MAX} are allowed: {hint}")
    return errors


def _schedule_errors(service: Service) -> list[str]:
    text = service.schedule
    if text is None:
        return ["time_limit is for a job: add schedule, or remove it"] if service.time_limit is not None else []
    errors = []
    if service.time_limit is not None and parse_duration(service.time_limit) is None:
        errors.append(f'time_limit is "{service.time_limit}": give a duration such as 90s, 15m or 2d')
    if not CALENDAR.fullmatch(text):
        errors.append(f'schedule is "{text}": give a calendar event of systemd, such as daily or *-*-* 03:30:00')
    if service.replicas is not None:
        errors.append("schedule and replicas are mutually exclusive: a job runs once at its time, or on each machine")
    if service.health:
        errors.append("schedule and health are mutually exclusive: a job succeeds when it exits with 0")
    return errors


def _has_config(service: Service) -> bool:
    """Whether its ports, sizes and arguments can be read. What cannot has an error of its own."""
    try:
        return bool(service.config)
    except ValueError:
        return False


def find_container_name_errors(service: Service) -> list[str]:
    """Return an error if several replicas would have one container name."""
    name, replicas = service.config.container_name, service.replicas or 1
    if name and replicas > 1 and "%i" not in name:
        return [f"its {replicas} replicas cannot all have the container name {name}: remove that, or run one replica"]
    return []


def _find_config_errors(service: Service) -> list[str]:
    errors = [
        f"volumes holds {json.dumps(name)}: give the name of a volume, or an absolute path, in one line"
        for name in own_data(service)
        if not VOLUME_NAME.fullmatch(re.sub("%[A-Za-z]", "x", name)) or name.endswith("\\")
    ]
    spec = build_spec(service)
    if (name := spec.config.container_name) and not CONTAINER.fullmatch(re.sub("%[A-Za-z]", "x", name)):
        errors.append(f'its container name is {json.dumps(name)}: use letters, digits, ".", "_" and "-"')
    # these stand in the record of each unit
    texts = [*spec.cluster_files]
    held = compute_claims(service)
    texts += [held.container, held.image, *held.volumes, *held.read_volumes, *held.volumes_from]
    errors += [
        f"it has the name or path {json.dumps(text[:80])}: give one in one line, of at most 1000 bytes"
        for text in dict.fromkeys(texts)
        if not text.isprintable() or text.endswith("\\") or len(text.encode()) > 1000
    ]
    if (size := len(spec.to_json())) > FILE_MAX // 2:
        errors.append(f"its command and settings have {size} bytes, and {FILE_MAX // 2} are allowed: use files")
    return errors + find_container_name_errors(service)


def errors_of(service: Service) -> list[str]:
    """Return the errors in the description of a service, without its name."""
    errors = []
    if not IMAGE.fullmatch(service.image):
        errors.append(f'image is "{service.image}", which is not an image name such as registry.example/web:1.2')
    replicas, constraints = service.replicas, service.constraints
    if replicas is not None and not 0 <= replicas <= MOST_REPLICAS:
        errors.append(f"replicas is {replicas}: give 0 to {MOST_REPLICAS}")
    if (replicas or 1) > 1 and constraints.machine_id and service.host_ports:
        errors.append(
            f"replicas is {replicas}, but constraints.machine_id is one machine, where only one replica can have a port"
            " of the host: give ports without one"
        )
    if service.is_global and replicas is not None:
        errors.append(f"global and replicas are mutually exclusive: {_ON_EACH}")
    if service.health and bool(service.health.command) == service.health.from_image:
        errors.append("health needs either command, or from_image for the check that the image brings")
    errors += _port_errors(service) + _announce_errors(service) + _schedule_errors(service)
    errors += _file_errors(service) + _order.once_errors(service)
    errors += _environment_errors(service) + _text_errors(service)
    errors += _find_config_errors(service) if _has_config(service) else []
    if service.is_global:
        errors += [
            f"global and constraints.{key} are mutually exclusive: {_ON_EACH}"
            for key in PER_REPLICA
            if getattr(constraints, key)
        ]
    errors += _constraint_errors(constraints) + _number_errors(service)
    resources = service.resources
    if resources.memory and not SIZE.fullmatch(resources.memory):
        errors.append(
            f'resources.memory is "{resources.memory}": give a number of bytes, or one with the suffix k, m or g'
        )
    if resources.cpus is not None and not 0 < resources.cpus <= 1024:
        errors.append(f"resources.cpus is {resources.cpus}: give a number of processors above 0, such as 0.5")
    return errors


def name_errors(application: str) -> list[str]:
    """Return the error of a name that no application can have, if it is one."""
    if APPLICATION_NAME.fullmatch(application):
        return []
    hint = 'use up to 64 letters, digits, ".", "_" and "-" in service_application or --project-name'
    return [f'the name of the application is "{application}": {hint}']


def find_total_errors(services: t.Iterable[Service]) -> list[str]:
    """Return an error if an application has too many replicas. A service without any counts as one."""
    total = sum(max(service.replicas or 1, 1) for service in services)
    hint = f"give at most {MOST_REPLICAS} to a service, and {MOST_REPLICAS_IN_ALL} to all together"
    return [f"the services have {total} replicas: {hint}"] if total > MOST_REPLICAS_IN_ALL else []


def validate(deployment: Deployment, now: float) -> list[str]:
    """Return all errors of a deployment that need no look at the cluster, a sentence each.

    :param now: seconds since the epoch, at which certificates must be valid
    """
    services, proxies, group = deployment.services, deployment.proxies, deployment.name
    if errors := find_total_errors(services):  # the checks below compare each service with each
        return errors
    errors = name_errors(group)
    names = [service.name for service in services]
    errors += [
        f'service "{name}" is described more than once: keep one'
        for name in sorted({n for n in names if names.count(n) > 1})
    ]
    for service in services:
        errors += _name_errors("service", service.name)
        errors += [f"service {service.name}: {error}" for error in errors_of(service)]
    for proxy in proxies:
        errors += _name_errors("proxy", proxy.name)
        own = _proxy.errors_of(proxy, now) + _metadata_errors("metadata", proxy.metadata)
        errors += [f"proxy {proxy.name}: {error}" for error in own]
    readable = list(filter(_has_config, services))
    errors += network.errors(readable) + namespaces.errors(services) + _order.errors(services)
    errors += [*standby.errors(deployment), *backups.find_errors(deployment)] if len(readable) == len(services) else []
    proxy_names = [proxy.name for proxy in proxies]
    errors += [
        f'proxy "{name}" has the name of a service or of another proxy: give it another one'
        for name in sorted({name for name in proxy_names if name in names or proxy_names.count(name) > 1})
    ]
    addresses = [proxy.floating.address for proxy in proxies if proxy.floating and proxy.floating.address]
    errors += [
        f"several proxies have the floating address {address}: make them one, or give each its own"
        for address in sorted({address for address in addresses if addresses.count(address) > 1})
    ]
    return errors or [
        *_clashes(deployment),
        *project_files.find_errors(deployment),
        *_file_clashes(services, group),
        *_ports.clashes_within(deployment),
        *_reserved_ports(services, proxies),
        *(f"proxy {one.name}: {error}" for one in proxies for error in _proxy.forwarding_errors(one, services)),
        *_too_many_ports(proxies),
    ]


def _too_many_ports(proxies: t.Sequence[Proxy]) -> list[str]:
    count = sum(entry.count for proxy in proxies for entry in proxy.listen if not entry.is_http)
    hint = f"publish at most {PORTS_MAX}, or run the service in its machine's network"
    return [f"{count} published ports would each take sockets on every machine: {hint}"] if count > PORTS_MAX else []


def _reserved_ports(services: t.Sequence[Service], proxies: t.Sequence[Proxy]) -> list[str]:
    """Published TCP ports that the firewall would close, because the cluster uses them itself."""
    first, last = REPLICA_PORTS
    reserved = (RESOLVER_PORT, ETCD_GATEWAY_PORT, *range(first, last + 1))
    published = [
        (f"proxy {proxy.name}", range(entry.port, entry.port + entry.count))
        for proxy in proxies
        for entry in proxy.listen
        if entry.mode != "udp"
    ]
    published += [
        (f"service {service.name}", range(int(port), int(port) + 1))
        for service in services
        for _address, port, protocol in sorted(service.host_ports)
        if protocol == "tcp"
    ]
    return [
        f"{who}: port {port} is reserved for the cluster ({RESOLVER_PORT}, {ETCD_GATEWAY_PORT}, and"
        f" {first} to {last}): publish another one"
        for who, ports in published
        if (port := next((one for one in reserved if one in ports), 0))
    ]


def _file_clashes(services: t.Sequence[Service], group: str) -> list[str]:
    """Return an error for files that would have one name in the cluster, such as ``/a/b`` and ``/a.b``."""
    files: dict[str, list[str]] = {}
    for service in services:
        for file in service.files:
            name = _files.file_name(group, service, file)
            files.setdefault(name, []).append(f"{file.path} of service {service.name}")
    return [
        f"files {' and '.join(places)} would both be {name} in the cluster: give one of them another path"
        for name, places in files.items()
        if len(places) > 1
    ]


def _clashes(deployment: Deployment) -> list[str]:
    """Units that two descriptions want, such as one of a proxy and a service of that very name.

    And containers: that of a service without replicas may be called like a replica of another one.
    """
    services = deployment.services
    names = Counter(unit.name for unit in _units.units_of(deployment))
    errors = [
        f"unit {name} is wanted by two descriptions: give one of them another name"
        for name in sorted(name for name, count in names.items() if count > 1)
    ]
    copied = {service.name for service in services if not service.alone}
    for name in sorted(service.name for service in services if service.alone):
        other, _dash, number = name.rpartition("-")
        if number.isdigit() and other in copied:
            errors.append(
                f"container {name} is wanted by service {name} and by replica {number} of service {other}: give one"
                " of them another name"
            )
    return errors
