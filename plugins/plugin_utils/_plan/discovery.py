# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a host gets that runs a private discovery service for new etcd clusters."""

from __future__ import annotations

import dataclasses
import typing as t

from ...module_utils._common.etcd_versions import parse
from .hosts import Cluster, Controller, Host, address, in_url, is_address
from .settings import Discovery

STORE = "flotilla-discovery-store.service"
#: What members talk to, where etcd itself does not speak the protocol.
FACE = "flotilla-discovery.service"
#: The folder of its etcd, and that one's ports on 127.0.0.1.
DATA, STORE_PORT, PEER_PORT = "/var/lib/flotilla/discovery", 8088, 8089


@dataclasses.dataclass(frozen=True)
class DiscoveryPlan:
    """Decisions about one host.

    :ivar packages: those that are missing
    :ivar services: as ``flotilla.cluster.host_service`` takes them
    :ivar access: options by which ``flotilla.cluster.etcd_discovery`` reaches the service from the host
    :ivar told: the variable by which members find it
    """

    problems: list[str]
    packages: list[str]
    services: list[dict[str, t.Any]]
    access: dict[str, t.Any]
    told: str


def problems_of(settings: Discovery, host: Host, reached: str) -> t.Iterator[str]:
    """All that is wrong with the values, each in one sentence."""
    if not is_address(reached):
        yield (f"the address of {host.name} is not known: set bootstrap_address or make ansible_host an IP address")
    if settings.port in (STORE_PORT, PEER_PORT):
        yield f"discovery_port is {settings.port}, which the service's own etcd needs: give another"
    version = host.version("etcd-server")
    if settings.protocol == "v2" and (parse(version) or ())[:2] >= (3, 6):
        yield (
            f"discovery_protocol is v2, but etcd {version} of this host has no v2 API, which only etcd up to 3.5 has:"
            " set discovery_protocol to v3, or use a host with an older distribution"
        )


def _strangers(settings: Discovery, host: Host, cluster: Cluster, packages: t.Sequence[str]) -> list[dict[str, t.Any]]:
    """Units that the packages bring, which would start at the next boot.

    An etcd.service that was there before is that of a member, of this inventory or of another.
    """
    member = host.name in cluster.group(host.values["etcd_group"])
    names = ["etcd-discovery.service"] if settings.protocol == "v2" else []
    names += ["etcd.service"] if "etcd-server" in packages and not member else []
    return [{"name": name, "state": "stopped", "enabled": False} for name in names]


def plan_discovery(host: Host, cluster: Cluster, controller: Controller) -> DiscoveryPlan:
    """Decide about one host."""
    settings, reached = Discovery.of(host.values), address(host, "discovery_address")
    v3, folder = settings.protocol == "v3", host.values["pki_host_directory"]
    url = f"{'https' if v3 else 'http'}://{in_url(reached)}:{settings.port}"
    store_url = url if v3 else f"http://127.0.0.1:{STORE_PORT}"
    known = {**host.values, "host": in_url(reached), "url": url, "store_url": store_url}
    known |= {"data": DATA, "peer_port": PEER_PORT}
    packages = host.lacking(["etcd-server", "python3-requests", *([] if v3 else ["etcd-discovery"])])

    def unit(name: str) -> dict[str, str]:
        return {"path": f"/etc/systemd/system/{name}", "content": controller.render("discovery", f"{name}.j2", known)}

    tls = {name: f"{folder}/etcd-client{end}" for name, end in (("ca", "-ca.crt"), ("cert", ".crt"), ("key", ".key"))}
    store = {
        "name": STORE,
        "groups": [{"name": "etcd"}],
        "users": [{"name": "etcd", "group": "etcd", "home": "/var/lib/etcd"}],
        "directories": [{"path": DATA, "owner": "etcd", "group": "etcd", "mode": "0700"}],
        "files": [unit(STORE)],
        "ready": [{"type": "http", "url": f"{store_url}/health", "contains": '"health":"true"', **(tls if v3 else {})}],
    }
    face = {
        "name": FACE,
        "files": [unit(FACE)],
        "ready": [{"type": "tcp", "host": reached, "port": settings.port}],
    }
    keys = {"ca_cert": tls["ca"], "client_cert": tls["cert"], "client_key": tls["key"]}
    return DiscoveryPlan(
        problems=list(problems_of(settings, host, reached)),
        packages=packages,
        services=[store, *([] if v3 else [face]), *_strangers(settings, host, cluster, packages)],
        access={"protocol": "v3", "endpoints": [url], **keys} if v3 else {"url": url},
        told=f"etcd_discovery_endpoints: [{url}]" if v3 else f"etcd_discovery_url: {url}",
    )
