# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Turns a deployment into that of a clone, which shares nothing with its source. Pure.

``docs/clones.md`` has the rules.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from ..common.network import ALL_ADDRESSES
from ..common.unit.records import FILES
from ..messages.releases import Clone
from ..messages.service_names import service_name
from ..messages.volumes import covers, is_folder, outermost
from ..spec.container import ContainerConfig, Mount, merge_configs
from ..spec.deployment import Deployment
from ..spec.protection import DEVICES, HOST_NETWORK, INTERNET, PERMISSIONS, SOCKET
from ..spec.proxy import HTTP, Listen, Proxy
from ..spec.run_options import parse_arguments
from ..spec.service import Service
from . import network
from .data import own_data, word_of
from .errors import PlanError
from .render.replica import build_spec

#: Often mounted without ":ro", and never written to.
_READ_ONLY = ("/etc/localtime", "/etc/timezone")
#: A socket can be written to through a read-only mount.
_WITH_SOCKETS = re.compile(r"/|/var|(/var)?/run(/.*)?|/tmp(/.*)?|.*\.sock(et)?")
#: With these a container can reach the machine's devices.
_POWERFUL = {"ALL", "SYS_ADMIN", "SYS_MODULE", "SYS_RAWIO", "DAC_READ_SEARCH"}


def name_for_clone(name: str, clone: str, *owners: str) -> str:
    """Return what a clone calls a volume, folder or network whose name may begin with that of one of ``owners``."""
    if is_folder(name):
        return f"{clone}_{'-%i-'.join(word_of(part) if part else '' for part in name.split('%i')).strip('-')}"
    prefixes = [f"{owner}{mark}" for owner in sorted(owners, key=len, reverse=True) for mark in "_-"]
    return f"{clone}_{name.removeprefix(next(filter(name.startswith, prefixes), ''))}"


def name_service(name: str, application: str, other: str) -> str:
    """Return what a service or proxy of an application is called in another one."""
    return service_name(other, name.removeprefix(f"{application.lower()}-"))


def _list_privileges(config: ContainerConfig) -> Iterator[tuple[str, str]]:
    """Yield each permission that a container needs, with the reason."""
    capabilities = {one.upper().removeprefix("CAP_") for one in config.cap_add}
    if config.devices or config.gpus or config.device_cgroup_rules or config.runtime == "nvidia":
        yield DEVICES, "has a device of its machine"
    if config.privileged or capabilities & _POWERFUL or "host" in (config.pid, config.ipc):
        yield DEVICES, "is privileged, or in a namespace of its machine"
    if config.reads_socket:
        yield SOCKET, "has the socket of the container engine"
    if config.network_mode == "host":
        yield HOST_NETWORK, "is in the network of its machine"
    modes = [one for one in (config.pid, config.ipc) if one and one.startswith("container:")]
    modes += [config.network_mode] if config.network_mode and config.network_mode not in ("host", "none") else []
    for name in (
        *(one.removeprefix("container:") for one in modes),
        *(v.partition(":")[0] for v in config.volumes_from),
    ):
        yield name, f"shares a network, a namespace or volumes with {name}"


class _Isolation:
    """Collects the errors of one deployment, and the entries of ``allow`` that have been of use."""

    def __init__(self, deployment: Deployment, name: str, clone: Clone) -> None:
        self._given, self._name, self._clone = deployment, name, clone
        self.services = {one.name: one for one in deployment.services if not one.schedule}
        self._folders = outermost(name for one in deployment.services for name in own_data(one) if is_folder(name))
        self._volumes: dict[str, str] = {}
        self.errors: list[str] = []
        self.allowed: set[str] = set()

    def _allows(self, word: str) -> bool:
        self.allowed |= {word}.intersection(self._clone.allow)
        return word in self.allowed

    def _require(self, word: str, service: Service, reason: str) -> None:
        if not self._allows(word):
            how = f"add {word} to verify.allow" if self._clone.verification else f"give --allow {word}"
            self.errors.append(f"service {service.name} {reason}, which a clone would share: remove that, or {how}")

    def _rename(self, service: str) -> str:
        return name_service(service, self._given.name, self._name)

    def _rename_volume(self, name: str) -> str:
        if self._allows(name):
            return name
        own = name_for_clone(name, self._name, self._given.name, self._clone.source)
        if self._volumes.setdefault(own, name) != name:
            self.errors.append(f"{self._volumes[own]} and {name} would both be {own} in a clone: rename one")
        return own

    def _isolate_path(self, mount: Mount, service: Service) -> Mount:
        path = posixpath.normpath(mount.source)
        if (folder := next((one for one in self._folders if covers(one, path)), "")) and not self._allows(folder):
            return Mount(self._rename_volume(folder), mount.target, mount.read_only, path[len(folder) + 1 :])
        if path in _READ_ONLY or path.startswith(f"{FILES}/"):
            return replace(mount, read_only=True)
        if not folder and not ContainerConfig(volumes=[mount]).reads_socket:
            if not mount.read_only:
                self._require(path, service, f"writes to {path} of its machine")
            elif _WITH_SOCKETS.fullmatch(path) or covers("/dev", path):
                self._require(path, service, f"has {path} of its machine, with its sockets or devices")
        return mount

    def _isolate_mount(self, mount: Mount, service: Service) -> Mount:
        if is_folder(mount.source):
            return self._isolate_path(mount, service)
        if not mount.source or self._allows(mount.source):
            return mount
        if not mount.is_on_machine and not (mount.read_only and mount.driver == "local"):
            self._require(mount.source, service, f"has the volume {mount.source} of a file server or driver")
        options = () if mount.is_local and mount.has_device else mount.options
        return replace(mount, source=self._rename_volume(mount.source), options=options)

    def _isolate_config(self, service: Service) -> ContainerConfig:
        """Return what stands for a service's ``compose_config``, ``arguments`` and ``volumes``."""
        config = merge_configs(service.compose_config or ContainerConfig(), parse_arguments(service.arguments))
        for word, reason in _list_privileges(service.config):
            self._require(word, service, reason)
        # by labels a proxy such as traefik would send it the source's requests
        labels = {key: value for key, value in config.labels.items() if key.startswith("com.docker.compose.")}
        return replace(
            config,
            volumes=tuple(self._isolate_mount(one, service) for one in service.config.volumes),
            labels=labels | {"com.docker.compose.project": self._name} if labels else {},
            ports=(),
            container_name=None,
            mac_address=None,
            # the engine sends logs from outside the closed networks
            log_driver=None,
            log_options={},
        )

    def _isolate_network(self, service: Service) -> Service:
        """In its own networks it also has its source's name, which settings and data may hold."""
        names = {service.name, name_service(service.name, self._given.name, self._clone.source)}
        networks = dict[str, list[str]]()
        for name, aliases in network.networks_of(service, self._given.name).items():
            own = name_for_clone(name, self._name, self._given.name, self._clone.source)
            networks[own] = sorted({*networks.get(own, ()), *aliases, *names} - {self._rename(service.name)})
            networks |= {name: []} if name != own and self._allows(name) else {}
        uses = [
            f"{alias}={self._rename(target) if target in self.services else target}"
            for alias, target in network.uses_of(service).items()
            if target in self.services or self._allows(target)
        ]
        is_closed = service.internal or (bool(networks) and not self._allows(INTERNET))
        return replace(service, networks=networks, uses=uses, internal=is_closed, cloud_metadata=False)

    def isolate_service(self, service: Service) -> Service:
        """Return a service as the clone runs it, without what the planner has added for the source."""
        config, limits = self._isolate_config(service), service.constraints
        peer = next((one for one in self.services.values() if one.unit("1") == limits.machine_of), None)
        beside = replace(peer, name=self._rename(peer.name), is_global=False).unit("1") if peer else ""
        needs_one = self._clone.verification and service.replicas and not own_data(service)
        # with a standby all replicas are on one machine, and have the same data
        has_shared_data = (service.replicas or 1) > 1 and any(one.standby for one in self._given.services)
        shared = [*service.concurrent_volumes, *(one for one in own_data(service) if has_shared_data)]
        return replace(
            self._isolate_network(service),
            name=self._rename(service.name),
            is_global=False,
            replicas=1 if needs_one else service.replicas,
            compose_config=config,
            arguments=(),
            volumes=(),
            external_volumes=tuple(one.source for one in config.volumes if one.source in self.allowed),
            concurrent_volumes=tuple(self._rename_volume(posixpath.normpath(v)) for v in dict.fromkeys(shared)),
            project_files=tuple(
                replace(f, volume=f.volume and self._rename_volume(f.volume)) for f in service.project_files
            ),
            ports=(),
            wait_for_ports=build_spec(service).ready_ports or service.wait_for_ports,
            constraints=replace(limits, machine_of=beside, conflicts=(), sticky=None, single=False),
            after=tuple(map(self._rename, service.after)),
            namespaces={kind: self._rename(str(owner)) for kind, owner in service.namespaces.items()},
            standby="",
            dump="",
            data=(),
            unwritten_volumes=(),
            standby_seconds=0,
        )

    def _redirect(self, entry: Listen) -> Listen | None:
        """Return a route with the clone's service; None if it leads to none of them."""
        name = entry.service if entry.service in self.services else entry.service.rpartition(".")[0]
        return (
            replace(entry, service=self._rename(name) + entry.service[len(name) :]) if name in self.services else None
        )

    def build_proxies(self) -> list[Proxy]:
        """Return the routes of the source's first host name under the clone's, or else one to its only port."""
        host, given = self._clone.host, self._given.proxies
        routes = [(proxy, own) for proxy in given for one in proxy.listen if (own := self._redirect(one))]
        if sites := [(proxy, one) for proxy, one in routes if one.is_http]:
            proxy, first = sites[0]
            entries = [one for other, one in sites if other is proxy and one.host == first.host]
            if any(one.tls for one in entries) and not proxy.acme.email:
                self.errors.append(f"{host} needs a certificate of its own: add acme with email beside listen")
            listen = [
                replace(one, host=host, tls=bool(one.tls), port=one.port if one.host else HTTP, shared_with=())
                for one in entries
            ]
            return [replace(proxy, name=self._rename(proxy.name), listen=listen, floating=None)]
        unbound = (one for _proxy, one in routes if one.address in ALL_ADDRESSES)
        public = {one.service: one for one in unbound if one.mode == "tcp" and one.count == 1}
        if len(public) != 1:
            self.errors.append(f"it is not known which service {host} leads to: give that one listen, with a host")
        listen = [
            Listen(service=one.service, target=one.target, host=host, allow=one.allow, send_proxy=one.send_proxy)
            for one in public.values()
        ]
        return [Proxy(name=self._rename("sites"), listen=listen)]


def isolate(deployment: Deployment, name: str, clone: Clone) -> tuple[Deployment, Sequence[str]]:
    """Return the deployment of the clone with this name, and the entries of ``allow`` that nothing needs.

    Raises PlanError for what it would share and is not allowed to.

    :param deployment: a valid one, which has the clone's name or that of its source
    """
    isolation = _Isolation(deployment, name, clone)
    services = [*map(isolation.isolate_service, isolation.services.values())]
    proxies = isolation.build_proxies() if clone.host else []
    data = {one for service in deployment.services for one in own_data(service)}
    if clone.verification and (own := data.intersection(clone.allow)):
        isolation.errors.append(
            f"verify.allow has {min(own)}, so these data would be used and not their copy: remove it"
        )
    if isolation.errors:
        raise PlanError(*dict.fromkeys(isolation.errors))
    unused = sorted({*clone.allow} - isolation.allowed - {*PERMISSIONS})
    isolated = Deployment(name, services, proxies, uncopied=deployment.uncopied)
    return replace(isolated, trees=deployment.trees, pieces=deployment.pieces), unused
