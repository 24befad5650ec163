# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The section "Files, units and ports" of each role's README agrees with what the role plans for hosts."""

import dataclasses
import fnmatch
import functools
import hashlib
import re
from collections.abc import Iterator, Mapping
from typing import Any

import pytest
import yaml
from ansible_collections.flotilla.cluster.plugins.module_utils._common import reserved_ports as _reserved_ports
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster, discovery, netboot
from ansible_collections.flotilla.cluster.tests.unit.plugins import planned
from support.commands import ROOT

ROLES = sorted(path.parent.name for path in ROOT.glob("roles/*/tasks"))
UNITS = "/etc/systemd/system/"
UDP_PORTS = {"network_port"}
#: Variables that together switch on all optional files.
VARIANTS: list[dict[str, Any]] = [
    {
        "etcd_source": "release",
        "docker_listen": "0.0.0.0:2376",
        "docker_repository_url": "https://docker.example",
        "docker_registries": [{"name": "registry.example", "username": "user", "password": "secret", "ca": "PEM"}],
        "fleet_notify_command": "true",
        "fleet_heartbeat_url": "https://watch.example/1",
    },
    {"docker_engine": "podman", "docker_podman_storage": {"storage": {"driver": "vfs"}}},
    {"docker_rootless_user": "builder"},
]
#: Folders of the distribution, which a role creates only where they are missing.
SHARED = {"/etc/motd.d", "/usr/share/bash-completion/completions"}
#: Paths that the plans for VARIANTS do not contain, each with a source file and the text there that stands for it.
ELSEWHERE = {
    "/etc/hostname": ("roles/bootstrap/tasks/hostname.yml", "ansible.builtin.hostname"),
    "/opt/flotilla/bundle/": ("plugins/module_utils/_common/layout.py", "/opt/flotilla/bundle"),
    "/etc/flotilla/pki/": ("plugins/module_utils/_pki/directory.py", "/etc/flotilla/pki"),
    "/etc/flotilla/etcd-discovery.env": ("plugins/plugin_utils/_plan/etcd.py", "/etc/flotilla/etcd-discovery.env"),
    "/var/backups/flotilla/etcd/": ("roles/etcd/defaults/main.yml", "/var/backups/flotilla/etcd"),
    "/var/lib/flotilla/docker-in-use": ("plugins/plugin_utils/_plan/docker.py", "/var/lib/flotilla/docker-in-use"),
    "/usr/lib/flotilla/fleet-venv/": ("plugins/plugin_utils/_plan/fleet.py", "{root(host)}-venv/"),
    "/etc/fleet/files.other-keys": ("plugins/module_utils/_host/credentials.py", "/etc/fleet/files.other-keys"),
    "/etc/environment": ("roles/fleet/tasks/coreos.yml", "/etc/environment"),
    "/etc/fleet/service.packages": ("roles/service/tasks/packages.yml", "/etc/fleet/service.packages"),
}


def _services() -> Iterator[tuple[str, list[dict[str, Any]]]]:
    """Yield roles with services that they plan, as host_service takes them."""
    for variables in VARIANTS:
        hosts = planned.cluster(planned.host(1, **variables), planned.host(2, **variables))
        hosts = dataclasses.replace(hosts, groups={"etcd": ["core-01"], "machines": ["core-02"]})
        member, machine = cluster.plan_cluster(hosts, planned.Memory(), ROLES).hosts.values()
        yield "pki", member.pki.services
        yield "etcd", [member.etcd.service, member.etcd.timer]
        yield "firewall", [member.firewall.service]
        yield "docker", machine.docker.services
        yield "network", machine.network.services
        of_member = [service for service in member.services if service["name"] == "flotilla-member.service"]
        yield "fleet", [machine.fleet.service, machine.fleet.coreos, *of_member]
    one = planned.host(1, beside="discovery")
    yield "discovery", discovery.plan_discovery(one, planned.cluster(one), planned.Memory()).services
    image = {"url": "/image", "sha256": hashlib.sha256(b"image").hexdigest()}
    assets = {f"netboot_{name}_{key}": value for name in ("kernel", "initrd", "image") for key, value in image.items()}
    seen = {"interfaces": {"eth0": ["192.0.2.11"]}}
    one = planned.host(
        1, seen, "netboot", netboot_subnet="192.0.2.0/24", netboot_machines=["new"], netboot_documents="/docs", **assets
    )
    new = {"ansible_host": "192.0.2.15", "netboot_mac": "52:54:00:00:00:05", "netboot_disk": "/dev/sda"}
    hosts = dataclasses.replace(planned.cluster(one, dataclasses.replace(one, name="new", values=new)), groups={})
    files = planned.Memory(**{"/image": "image", "/docs/new/user-data": "#cloud-config\n"})
    yield "netboot", netboot.plan_netboot(one, hosts, files).services


def _names(service: Mapping[str, Any]) -> Iterator[str]:
    # a stopped one is a package's unit that the role disables, or only a name for a set of files
    yield from () if service.get("state") == "stopped" else (service["name"], *service.get("sockets", ()))
    for item in (item for kind in ("files", "directories", "links", "trees") for item in service.get(kind, ())):
        path = item.get("path") or item["root"]
        yield path if "/" in path.removeprefix(UNITS) else path.removeprefix(UNITS)


@functools.cache
def owned() -> dict[str, set[str]]:
    """Map each role to the paths that it plans, and the names of its units."""
    found: dict[str, set[str]] = {role: set() for role in ROLES}
    for role, services in _services():
        found[role] |= {name for service in services for name in _names(service)} - SHARED
    return found


def first_column(role: str) -> str:
    _before, heading, rest = (ROOT / f"roles/{role}/README.md").read_text().partition("\n## Files, units and ports\n")
    assert heading
    return " ".join(re.findall(r"^\| (.*?) \|", rest.partition("\n## ")[0], re.MULTILINE))


def covers(listed: str, name: str) -> bool:
    """Whether an entry of a README stands for a name: itself, by a wildcard, or as a folder with a final slash."""
    return fnmatch.fnmatchcase(name, listed) or (listed.endswith("/") and f"{name}/".startswith(listed))


@pytest.mark.parametrize("role", ROLES)
def test_files_and_units_are_listed_and_nothing_else(role: str) -> None:
    listed, names = re.findall(r"`([^`]+)`", first_column(role)), owned()[role]
    assert sorted(name for name in names if not any(covers(entry, name) for entry in listed)) == []
    assert [
        entry for entry in listed if entry not in ELSEWHERE and not any(covers(entry, name) for name in names)
    ] == []


@pytest.mark.parametrize("entry", ELSEWHERE)
def test_what_no_plan_shows_is_in_the_sources(entry: str) -> None:
    source, text = ELSEWHERE[entry]
    assert text in (ROOT / source).read_text()
    assert any(f"`{entry}`" in first_column(role) for role in ROLES)


@pytest.mark.parametrize("role", ROLES)
def test_ports_are_listed_with_their_defaults(role: str) -> None:
    defaults = yaml.safe_load((ROOT / f"roles/{role}/defaults/main.yml").read_text())
    ports = {value for name, value in defaults.items() if name.endswith("_port") and name not in UDP_PORTS}
    assert all(f"UDP port {defaults[name]}" in first_column(role) for name in UDP_PORTS & defaults.keys())
    ports |= {*_reserved_ports.REPLICA_PORTS} if role == "service" else set()
    ports |= {discovery.STORE_PORT, discovery.PEER_PORT} if role == "discovery" else set()
    listed = re.findall(r"TCP ports? (\d+)(?: to (\d+))?", first_column(role))
    assert {int(port) for span in listed for port in span if port} == ports
