# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a host gets from which machines boot and install themselves."""

from __future__ import annotations

import dataclasses
import os
import typing as t

from . import netboot_files
from .hosts import Cluster, Controller, Host, address
from .settings import Netboot

HTTP = "flotilla-netboot-http.service"
DHCP = "flotilla-netboot-dhcp.service"
CONFIGURATION = "/etc/flotilla/netboot"


@dataclasses.dataclass(frozen=True)
class NetbootPlan:
    """Decisions about one host.

    :ivar packages: those that are missing
    :ivar assets: large files that are not there yet, with ``url``, ``sha256`` and ``path``
    :ivar services: as ``flotilla.cluster.host_service`` takes them
    :ivar told: what machines have told, in a sentence
    """

    problems: list[str]
    packages: list[str]
    assets: list[dict[str, str]]
    services: list[dict[str, t.Any]]
    told: str


def machines_of(
    settings: Netboot, cluster: Cluster, controller: Controller
) -> tuple[list[netboot_files.Machine], list[str]]:
    """The machines that boot from the network, and what is wrong with them by themselves."""
    machines, problems = [], []
    for name in settings.machines:
        one = cluster.hosts[name]
        folder = f"{settings.documents}/{name}"
        documents = {document: controller.text(f"{folder}/{document}") for document in netboot_files.DOCUMENTS}
        machine, wrong = netboot_files.read_machine(name, one.values, address(one, "cloud_config_address"), documents)
        machines.append(machine)
        problems += wrong
    return machines, problems


def _server(
    settings: Netboot, host: Host, cluster: Cluster, secret: str, installer: str, present: t.Sequence[str]
) -> netboot_files.Server:
    """What all machines have in common."""
    own = address(host, "netboot_address")
    groups = [*cluster.group(host.values["fleet_group"]), *cluster.group(host.values["etcd_group"])]
    others = {
        address(cluster.hosts[name], "cloud_config_address"): name for name in groups if name not in settings.machines
    }
    return netboot_files.Server(
        url=f"http://{own}:{settings.http_port}",
        directory=settings.directory,
        secret=secret,
        subnet=settings.subnet,
        address=own,
        range=tuple(settings.range),
        proxy=settings.dhcp == "proxy",
        kernel=settings.kernel_url,
        kernel_sha256=settings.kernel_sha256,
        initrd=settings.initrd_url,
        initrd_sha256=settings.initrd_sha256,
        image=settings.image_url,
        image_sha256=settings.image_sha256,
        installer=installer,
        arguments=tuple(settings.kernel_arguments),
        label=settings.label,
        seed=settings.seed_directory,
        present=tuple(present),
        taken={place: name for place, name in others.items() if place},
    )


def _asset_problems(assets: t.Iterable[t.Mapping[str, str]], controller: Controller) -> t.Iterator[str]:
    """Files of the controller that are not those asked for. A download is verified when it is made."""
    for path, wanted in ((one["url"], one["sha256"]) for one in assets if one["url"].startswith("/")):
        if not (actual := controller.sha256(path)):
            yield f"{path} is not there: correct the variable that names it"
        elif actual != wanted:
            yield f"{path} has another SHA-256 ({actual}) than the one given ({wanted}): correct the one that is wrong"


def _told(settings: Netboot, state: t.Mapping[str, t.Sequence[str]]) -> str:
    sentence = f"{len(state['installed'])} of {len(settings.machines)} machines are installed"
    if state["waiting"]:
        sentence += f"; waiting: {', '.join(state['waiting'])}"
    if state["failed"]:
        place = f"{settings.directory}/state/failed"
        sentence += f"; their installation failed, see {place}: {', '.join(state['failed'])}"
    return sentence


def _http(
    settings: Netboot, server: netboot_files.Server, made: netboot_files.BootFilesPlan, files: list[dict[str, t.Any]]
) -> dict[str, t.Any]:
    group = {"group": netboot_files.GROUP, "mode": "0750"}
    # What machines tell. nginx makes files there and removes none.
    told = [
        {"path": f"{settings.directory}/state/{name}", "owner": netboot_files.GROUP, **group}
        for name in ("installed", "failed")
    ]
    return {
        "name": HTTP,
        "groups": [{"name": netboot_files.GROUP}],
        "users": [{"name": netboot_files.GROUP, "group": netboot_files.GROUP}],
        "directories": [*made.directories, {"path": f"{settings.directory}/state", **group}, *told],
        "files": [*files, *made.files],
        "absent": made.absent,
        "ready": [{"type": "http", "url": f"{server.url}/boot.ipxe", "contains": "#!ipxe"}],
    }


def _dhcp(settings: Netboot, files: list[dict[str, t.Any]]) -> dict[str, t.Any]:
    return {
        "name": DHCP,
        "directories": [{"path": f"{settings.directory}/dhcp", "owner": "dnsmasq", "mode": "0700"}],
        "files": files,
        "ready": [
            {
                "type": "command",
                "argv": ["ss", "--no-header", "--listening", "--udp", "--numeric", "sport = :67"],
                "contains": ":67",
            }
        ],
    }


def plan_netboot(host: Host, cluster: Cluster, controller: Controller, present: t.Sequence[str] = ()) -> NetbootPlan:
    """Decide about one host.

    :arg present: paths that were found below ``netboot_directory``
    """
    settings = Netboot.of(host.values)
    # Names of folders are made of it, so that nobody can guess them.
    secret = controller.password(*os.path.split(settings.secret_file))
    packed = netboot_files.packed_installer(controller.render("netboot", "installer.sh", {}))
    server = _server(settings, host, cluster, secret, packed["path"], present)
    machines, problems = machines_of(settings, cluster, controller)
    made = netboot_files.plan_boot_files(machines, server, problems)
    interface = next((name for name, own in host.facts.get("interfaces", {}).items() if server.address in own), "")
    problems = [*made.problems, *_asset_problems(made.assets, controller)]
    if not interface:
        problems.append(f"netboot_address is {server.address}, which no interface of {host.name} has: correct it")
    packages = host.lacking(["dnsmasq-base", "ipxe", "nginx"])
    if problems:
        return NetbootPlan(problems, packages, [], [], "")

    known = {**host.values, "url": server.url, "address": server.address, "interface": interface, **made._asdict()}

    def text(name: str) -> str:
        return controller.render("netboot", name, known)

    def unit(name: str) -> dict[str, str]:
        return {"path": f"/etc/systemd/system/{name}", "content": text(f"{name}.j2")}

    served = f"{settings.directory}/http"
    files: list[dict[str, t.Any]] = [
        unit(HTTP),
        {"path": f"{CONFIGURATION}/nginx.conf", "content": text("nginx.conf.j2")},
        # The first line stands here, because ansible-test takes it for that of a program.
        *(
            {"path": f"{served}/{name}", "content": f"#!ipxe\n{text(name)}", "restart": False}
            for name in ("boot.ipxe", "local.ipxe")
        ),
        {
            "path": f"{served}/{packed['path']}",
            "content_b64": packed["content_b64"],
            "group": netboot_files.GROUP,
            "mode": "0640",
            "restart": False,
        },
    ]
    check = "/usr/sbin/dnsmasq --test --conf-file=%s"
    dnsmasq = {"path": f"{CONFIGURATION}/dnsmasq.conf", "content": text("dnsmasq.conf.j2"), "validate": check}
    # nginx brings a unit with a page of its own, which would start at the next boot. One that was there is somebody's.
    stranger = {"name": "nginx.service", "state": "stopped", "enabled": False}
    return NetbootPlan(
        problems=[],
        packages=packages,
        assets=made.assets,
        services=[
            _http(settings, server, made, files),
            _dhcp(settings, [unit(DHCP), dnsmasq]),
            *([stranger] if "nginx" in packages else []),
        ],
        told=_told(settings, made.state),
    )
