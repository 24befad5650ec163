# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What ``flotilla init`` proposes for an application, and what it says of its protection. Pure.

Only the standby is switched on, as it needs nothing that the files lack. A domain and a backup target are the user's to
give. So is a second replica: no file tells whether a program may run twice, and a single one fails over too.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from ...compose.project_name import OWN_FILE
from ...compose.report import Model
from ...messages.service_names import service_name
from ...plan import standby
from ...plan.data import count_machines, data_mounts
from ...spec.deployment import Deployment
from ...spec.service import Service

INTERVAL = "1m"
#: Official images that are known to have a ``VOLUME`` with their data, which no compose file shows.
_WITH_VOLUME = re.compile(r"(docker\.io/)?(library/)?(postgres|mysql|mariadb|mongo|wordpress|nextcloud|ghost)([:@].*)?")
_DATABASE = re.compile("postgres|postgis|mysql|mariadb|mongo")
#: Where web servers listen, the likeliest first.
_HTTP_PORTS = (80, 8000, 8080, 3000, 5000)
#: Those of ssh, mail, DNS, TLS, databases, caches and queues.
_OTHER_PORTS = {22, 25, 53, 443, 465, 587, 993, 1433, 1883, 3306, 5432, 5672, 6379, 9092, 11211, 27017, 33060}
_HEAD = """\
---
# flotilla adds this to the compose file; docker compose does not read it.
# Lines with "#" are proposals: fill in your own values, remove the "#", and run "flotilla up".
"""
_REPLICAS = """\
# services:
#   {web}:
#     deploy: {{replicas: 2}}  # if it may run twice: one answers while the other is replaced
"""
_ROUTE = """\
  #   listen: [{{host: your-domain.example, tls: true, target: {port}}}]  # HTTPS; point the domain at the machines
  #   acme: {{email: you@your-domain.example}}
"""
_STANDBY = f"standby: {INTERVAL}  # a second machine has a copy of all volumes, and takes over\n"
_BACKUP = """\
  # backup:  # each night, to any storage that restic knows
  #   target: s3:https://your-storage.example/backups
  #   password: ${BACKUP_PASSWORD}  # flotilla secret set BACKUP_PASSWORD STORAGE_KEY
  #   environment: {AWS_ACCESS_KEY_ID: your-key-id, AWS_SECRET_ACCESS_KEY: "${STORAGE_KEY}"}
"""


def _quote(name: str) -> str:
    """Return a service's name as a key that YAML reads as a text."""
    return name if re.fullmatch(r"(?!(?i:true|false|null)$)[A-Za-z][\w.-]*", name) else json.dumps(name)


def _list_ports(service: Model) -> Iterator[tuple[bool, int]]:
    """Yield a service's TCP ports, each behind whether it is not published."""
    yield from ((False, one["target"]) for one in service.get("ports") or () if one.get("protocol") != "udp")
    exposed = (str(one).removesuffix("/tcp") for one in service.get("expose") or ())
    yield from ((True, int(one)) for one in exposed if one.isdecimal())


def _choose_web(services: Mapping[str, Model]) -> tuple[str, int] | None:
    """Return the service and the port that visitors most likely use; None if there is none, or it has HTTPS."""
    ports = [(*port, name) for name, service in services.items() for port in _list_ports(service)]
    ranked = [
        (is_hidden, (*_HTTP_PORTS, port).index(port), name, port)
        for is_hidden, port, name in ports
        if port not in _OTHER_PORTS
    ]
    has_https = any(port == 443 and not is_hidden for is_hidden, port, _name in ports)
    return min(ranked)[2:] if ranked and not has_https else None


class Proposal:
    """The proposal for compose files, given docker compose's model of them and their deployment.

    :param has_quorum: whether the cluster goes on without any one machine
    """

    def __init__(self, model: Model, deployment: Deployment, has_quorum: bool) -> None:
        self._deployment, self._written = deployment, model["services"]
        by_name = {one.name: one for one in deployment.services}
        self._services = {name: by_name[service_name(deployment.name, name)] for name in self._written}
        self._with_data = [name for name, one in self._services.items() if self._has_data(one)]
        self._spread = [name for name in self._with_data if count_machines(self._services[name]) > 1]
        self._holder = min(self._with_data, key=self._rank_holder, default="")
        self._has_standby = any(one.standby for one in deployment.services)
        self._obstacles = self._list_obstacles() if self._holder and not self._has_standby else []
        self._obstacles += [] if has_quorum else ["a standby needs three machines"]
        has_route = any(one.host for proxy in deployment.proxies for one in proxy.listen)
        self._web = None if has_route else _choose_web(self._written)

    @staticmethod
    def _has_data(service: Service) -> bool:
        has_image_volume = (service.replicas or 1) == 1 and _WITH_VOLUME.fullmatch(service.image)
        is_in_memory = any(one.target.startswith("/var/lib") for one in service.config.mounts if not one.source)
        return not service.is_global and bool(data_mounts(service) or (has_image_volume and not is_in_memory))

    def _rank_holder(self, name: str) -> tuple[bool, bool, str]:
        """Any service may ask for the standby of all. It is best one that is always there, and a database."""
        return bool(self._written[name].get("profiles")), not _DATABASE.search(self._services[name].image), name

    def _list_obstacles(self) -> list[str]:
        holder = self._services[self._holder]
        services = [replace(one, standby=INTERVAL) if one is holder else one for one in self._deployment.services]
        hint = "deploy a service that replicates by itself as another application"
        spread = (
            f"a standby has all volumes on one machine, and {name} needs several: {hint}" for name in self._spread
        )
        return [*spread, *standby.errors(replace(self._deployment, services=services))]

    def render(self) -> str:
        """Return the text of the file."""
        web, port = self._web or ("", 0)
        entries = {}
        if self._holder and not self._has_standby and self._spread != self._with_data:
            off = "# " * bool(self._obstacles)
            entries[self._holder] = f"  {off}{_quote(self._holder)}:\n  {off}  {_STANDBY}"
        if web:
            entries[web] = entries.get(web, f"  # {_quote(web)}:\n") + _ROUTE.format(port=port)
        could_double = web and web not in self._with_data and (self._services[web].replicas or 1) == 1
        is_free = could_double and not self._written[web].get("container_name") and not self._services[web].is_global
        replicas = _REPLICAS.format(web=_quote(web)) if is_free else ""
        backup = "" if self._deployment.backup else _BACKUP
        return f"{_HEAD}{replicas}x-flotilla:\n{''.join(entries.values())}{backup}"

    def explain(self, is_written: bool) -> Iterator[str]:
        """Yield what the loss of a machine would cost, and what is left to the user.

        :param is_written: whether :meth:`render` has given the file, and not the user
        """
        data = ", ".join(name for name in self._with_data if name not in self._spread)
        for name in self._spread:
            yield f"NO STANDBY: each replica of {name} has its own data, which survive only if the program copies them."
        if not self._holder:
            yield f"No volume is mounted. If an image makes one ('flotilla volume ls'), add standby to {OWN_FILE}."
        elif data and (self._has_standby or is_written) and not self._obstacles:
            yield f"The data of {data} get a standby copy, from which another machine takes over."
        elif data:
            fix = f"x-flotilla: {{{self._holder}: {{standby: {INTERVAL}}}}}"
            yield f"NO FAILOVER: the data of {data} are on one machine, and are lost with it."
            yield from (f"  - {one}" for one in self._obstacles)
            advice = f"  {'Then set' if self._obstacles else 'Set'} this in {OWN_FILE}: {fix}"
            yield "  'up' refuses the standby until then." if self._has_standby else advice
        for name, service in self._services.items():
            if service.constraints.machine_id:
                yield f"NO FAILOVER: {name} may run on one machine only, because of constraints.machine_id."
            elif not service.is_global and (paths := standby.list_machine_paths(service, required_only=True)):
                yield f"{name} fails over only to a machine that has {', '.join(paths)}."
        if self._holder and not self._deployment.backup:
            yield f"NO BACKUP yet: give it a target in {OWN_FILE}."
        if self._web:
            yield f"No HTTPS yet: give {self._web[0]} your domain in {OWN_FILE}."
