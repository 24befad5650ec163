# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine reads at its first boot, so that it gets the same as one on which a play runs."""

from __future__ import annotations

import base64
import dataclasses
import json
import typing as t
import zlib

from ansible.utils.vars import merge_hash

from ...module_utils._cloud import document, lint, schema
from ...module_utils._cloud.walk import ERROR, Finding, format_findings
from ...module_utils._host.model import TreeSpec
from . import bundle_boot, os_updates
from .addresses import respell_macs
from .hosts import Cluster, Controller, Host, Values, address
from .settings import CloudConfig

#: Places that have room for an ISO, and are read by root alone.
DRIVES = ("nocloud", "iso", "config-drive")

Item = t.Mapping[str, t.Any]


@dataclasses.dataclass(frozen=True)
class Member:
    """What the controller does for a machine that joins the cluster at its first boot.

    :ivar pki_directory: where it makes the machine's keys and certificates
    :ivar certificates: those, for the user who runs the play
    :ivar login: how it asks etcd with them
    :ivar fetch_token: whether it fetches a discovery token; the first member does so for all
    :ivar judge_token: whether it judges the one that is kept
    :ivar users_later: whether etcd has users already, so that a play has to make the machine's
    :ivar cluster_hosts: names of all members of etcd and all machines
    """

    pki_directory: str
    certificates: list[dict[str, t.Any]]
    login: dict[str, t.Any]
    fetch_token: bool
    judge_token: bool
    users_later: bool
    cluster_hosts: list[str]


@dataclasses.dataclass(frozen=True)
class CloudConfigPlan:
    """Decisions about one machine.

    :ivar config: the description, as ``flotilla.cluster.cloud_config`` takes it
    :ivar description: the user's own part of it, as ``flotilla.cluster.cloud_config_apply`` takes it
    :ivar secret_files: keys and certificates, as it takes them
    :ivar addresses: values of ``$private_ipv4`` and its like
    :ivar label: name of the ISO's file system
    :ivar token_file: where the controller keeps the cluster's discovery token
    """

    problems: list[str]
    config: dict[str, t.Any]
    description: dict[str, t.Any]
    secret_files: list[dict[str, str]]
    addresses: dict[str, str]
    label: str
    token_file: str
    member: Member | None


def _bundle_problems(settings: CloudConfig, host: Host) -> t.Iterator[str]:
    if bool(settings.bundle_url) != bool(host.values["bootstrap_bundle"]):
        yield "a member with the bundle needs both bootstrap_bundle and cloud_config_bundle_url, where it fetches that"
    if settings.bundle_url and settings.format != "ignition":
        yield f"cloud_config_format is {settings.format}, and only Ignition fetches the bundle: give ignition"


def problems_of(settings: CloudConfig, host: Host, cluster: Cluster, reached: str) -> t.Iterator[str]:
    """All that is wrong with the values, each in one sentence."""
    if settings.media == "iso" and settings.target not in DRIVES:
        yield (
            f"cloud_config_media is iso and cloud_config_target is {settings.target}: give nocloud, iso or config-drive"
        )
    if not settings.member:
        return
    if settings.media == "live":
        yield (
            "cloud_config_member is for documents, and cloud_config_media is live: run the playbook site.yml on a"
            " running host"
        )
    elif not settings.allow_secrets:
        yield (
            f"cloud_config_member puts private keys into the document of {host.name}, and cloud_config_allow_secrets is"
            " false: set it to true if only root of that machine can read the document (target nocloud, iso or"
            " config-drive)"
        )
    yield from _bundle_problems(settings, host)
    if not reached:
        yield (f"the address of {host.name} is not known: set bootstrap_address, or make ansible_host an IP address")
    if host.values["fleet_python"] == "venv":
        yield "fleet_python needs a play: keep its default for the first boot, and run site.yml with it afterwards"
    etcd, fleet = host.values["etcd_group"], host.values["fleet_group"]
    absent = [name for name in cluster.group(etcd) if name not in cluster.playing]
    if settings.discovery_url and settings.discovery_renew and absent:
        yield (
            f"cloud_config_discovery_renew would leave the old token in the documents of {', '.join(absent)}: run the"
            " play for all members"
        )
    if host.name not in [*cluster.group(etcd), *cluster.group(fleet)]:
        yield (
            f"{host.name} is neither in the group {etcd} nor in {fleet}: put it in one, name other groups in etcd_group"
            " and fleet_group, or leave cloud_config_member out"
        )


# --- services, as the description of a first boot ---------------------------------------------------------------------


def _owner(item: Item) -> str:
    return f"{item.get('owner', 'root')}:{item.get('group', 'root')}"


def _file(item: Item) -> dict[str, t.Any]:
    entry = {"path": item["path"], "permissions": str(item.get("mode", "0644")), "owner": _owner(item)}
    if item.get("content_b64") is not None:
        return {**entry, "content": item["content_b64"], "encoding": "b64"}
    return {**entry, "content": str(item.get("content", ""))}


def _user(item: Item) -> dict[str, t.Any]:
    return {
        "name": item["name"],
        "primary_group": item.get("group") or item["name"],
        "homedir": item.get("home", "/nonexistent"),
        "shell": item.get("shell", "/usr/sbin/nologin"),
        "groups": list(item.get("groups", ())),
        "system": True,
        "no_create_home": True,
    }


def _tree(item: Item) -> tuple[list[dict[str, t.Any]], dict[str, str]]:
    """Files of a versioned directory, and the link that names the version."""
    files = json.loads(zlib.decompress(base64.b64decode(item["packed"]))) if item.get("packed") else item["files"]
    spec = TreeSpec(
        item["root"], {path: str(text).encode() for path, text in files.items()}, item.get("link", "current")
    )
    version = spec.version  # a hash of all files
    written = [
        {"path": f"{spec.root}/{version}/{path}", "content": text.decode(), "permissions": "0644"}
        for path, text in spec.files.items()
    ]
    return written, {"path": spec.link_path, "target": version}


def _units(service: Item) -> list[dict[str, t.Any]]:
    """The service and its sockets; their files are among the files."""
    state, enabled = service.get("state", "started"), service.get("enabled", True)
    names = [*service.get("sockets", ()), service["name"]]
    return [
        {"name": name, "enable": bool(enabled), **({"command": "start"} if state == "started" else {})}
        for name in names
    ]


def of_services(services: t.Sequence[Item]) -> dict[str, t.Any]:
    """Services, as ``flotilla.cluster.host_service`` takes them, as ``flotilla.cluster.cloud_config`` does.

    What a running host is needed for is left out. That is checks of contents, readiness and restarts.
    """
    entries: dict[str, list[t.Any]] = {key: [] for key in ("groups", "users", "directories", "write_files", "links")}
    for service in services:
        entries["groups"] += [item["name"] for item in service.get("groups", ())]
        entries["users"] += [_user(item) for item in service.get("users", ())]
        entries["directories"] += [
            {"path": item["path"], "permissions": str(item.get("mode", "0755")), "owner": _owner(item)}
            for item in service.get("directories", ())
        ]
        entries["write_files"] += [_file(item) for item in service.get("files", ())]
        entries["links"] += [{"path": item["path"], "target": item["target"]} for item in service.get("links", ())]
        for item in service.get("trees", ()):
            files, link = _tree(item)
            entries["write_files"] += files
            entries["links"].append(link)
    entries["groups"] = list(dict.fromkeys(entries["groups"]))
    units = [unit for service in services for unit in _units(service)]
    return {**{key: value for key, value in entries.items() if value}, "coreos": {"units": units}}


_APT_OPTIONS = "/etc/apt/apt.conf.d/90flotilla-first-boot"
#: wireguard-tools recommends a kernel. docker.io, of the section admin, only recommends its command since Debian 13,
#: and a document does not know which release will read it.
_RECOMMENDATIONS = """\
APT::Install-Recommends "false";
APT::Install-Recommends-Sections { "admin"; "universe/admin"; };
"""


def _installation(disable_haproxy: bool) -> dict[str, t.Any]:
    """Return a service that gives apt options for the first boot, and removes them once the packages are installed.

    :arg disable_haproxy: whether nobody wants the service that the package haproxy starts; fleet has its own units
    """
    name = "flotilla-packages.service"
    lines = [
        "[Unit]",
        "Description=Finish the first boot's installation of packages",
        f"ConditionPathExists={_APT_OPTIONS}",
        "[Service]",
        "Type=oneshot",
        # without a time service the machine still joins, and the next play installs one
        f'ExecStart=-sh -c "{os_updates.INSTALL_TIME_DAEMON}"',
        f"ExecStart=rm {_APT_OPTIONS}",
        *["ExecStart=systemctl disable --now haproxy.service"] * disable_haproxy,
    ]
    files = {_APT_OPTIONS: _RECOMMENDATIONS, f"/etc/systemd/system/{name}": "\n".join(lines) + "\n"}
    return {"name": name, "enabled": False, "files": [{"path": path, "content": text} for path, text in files.items()]}


def combined(needed: Values, description: Values) -> tuple[dict[str, t.Any], list[str]]:
    """The description with what services need, and what in it would keep them from running.

    Its entries come first in each list, so that messages about them count as it does. It may name units of services,
    which run anyhow.
    """
    checked = lint.check_data(description, allow_secrets=True)
    if checked.errors:
        # told by the module that gets it
        return dict(description), []
    units = {unit["name"]: unit for unit in needed["coreos"]["units"]}
    # in Debian's package etcd2 is another name of etcd
    problems = document.cluster_problems(
        checked.data, {*units, *(["etcd2.service"] if "etcd.service" in units else ())}
    )
    whole = {**needed, **checked.data, "coreos": {**checked.data.get("coreos", {})}}
    own = [{**unit, **units.pop(unit["name"], {})} for unit in whole["coreos"].get("units", ())]
    whole["coreos"]["units"] = [*own, *units.values()]
    for key in needed.keys() - {"coreos"}:
        own, (_what, name) = checked.data.get(key, []), schema.NAMES.get(key, ("", ""))
        whole[key] = [*own, *needed[key]]
        taken = {entry[name] for entry in needed[key]} if name else ()
        problems += [
            Finding(
                "cluster-entry", ERROR, 0, f"{key}[{number}]",
                f"is {entry[name]}, which the machine gets as a part of the cluster; leave it out",
            )
            for number, entry in enumerate(own) if name and entry[name] in taken
        ]  # fmt: skip
    return whole, [f"the description of the machine: {format_findings(problems)}"] if problems else []


def secret_files(request: Values, folder: str, controller: Controller) -> list[dict[str, str]]:
    """Keys and certificates that were made in a folder of the controller. What is not there yet has no content.

    :arg request: options of ``flotilla.cluster.pki_request`` for the machine
    """
    wanted: dict[str, tuple[str, str]] = {}
    for one in request["certificates"]:
        wanted[f"{one['authority']}.crt"] = ("0644", "root:root")
        wanted[f"{one['name']}.crt"] = ("0644", "root:root")
        wanted[f"{one['name']}.key"] = (str(one.get("mode") or "0400"), _owner(one))
    texts = {name: controller.text(f"{folder}/{name}") for name in wanted}
    return [
        {"path": f"{request['directory']}/{name}", "content": texts[name], "permissions": mode, "owner": owner}
        for name, (mode, owner) in sorted(wanted.items())
    ]


# --- all together -----------------------------------------------------------------------------------------------------


def _token_file(settings: CloudConfig) -> str:
    return f"{settings.directory}/.discovery-token"


def _member(host: Host, cluster: Cluster, controller: Controller, decided: Values, user: str) -> Member:
    settings, login = CloudConfig.of(host.values), decided["etcd_access"]["login"]
    folder = f"{settings.directory}/.pki/{host.name}"
    files = {"ca_cert": "etcd-client-ca.crt", "client_cert": "etcd-client.crt", "client_key": "etcd-client.key"}
    members = [name for name in cluster.group(host.values["etcd_group"]) if name in cluster.playing]
    asks = settings.discovery_url != "" and members[:1] == [host.name]
    kept = controller.exists(_token_file(settings))
    return Member(
        pki_directory=folder,
        certificates=[{**one, "owner": user, "group": user} for one in decided["pki"]["options"]["certificates"]],
        login={**login, **{option: f"{folder}/{name}" for option, name in files.items()}},
        fetch_token=asks and (settings.discovery_renew or not kept),
        judge_token=asks and kept,
        users_later=bool(decided["fleet"] and host.values["fleet_etcd_auth"] and "username" in login),
        cluster_hosts=[*cluster.group(host.values["etcd_group"]), *cluster.group(host.values["fleet_group"])],
    )


def _incomplete(host: Host, cluster: Cluster, controller: Controller, files: t.Iterable[Item]) -> t.Iterator[str]:
    """Yield what a member's documents would lack, or have a placeholder for, if they were written now.

    :arg files: from ``secret_files``
    """
    settings = CloudConfig.of(host.values)
    needs_token = settings.discovery_url and host.name in cluster.group(host.values["etcd_group"])
    if needs_token and not controller.text(_token_file(settings)).strip():
        yield (
            f"{_token_file(settings)} has no discovery token for {host.name}: run the play for all members at once,"
            " with the same cloud_config_directory; if the file is damaged, set cloud_config_discovery_renew"
        )
    if empty := [file["path"] for file in files if not file["content"]]:
        yield (
            f"the keys of {host.name} are incomplete ({', '.join(empty)}): remove {settings.directory}/.pki/{host.name}"
            " and run the play again"
        )


def plan_cloud_config(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    member: Values | None = None,
    user: str = "",
    final: bool = False,
) -> CloudConfigPlan:
    """Decide about one machine.

    :arg member: what ``flotilla.cluster.cluster_plan`` has decided about it, None for a machine of its own
    :arg user: who runs the play
    :arg final: whether documents are written from this plan, so that the token and the keys must exist by now
    """
    settings, reached = CloudConfig.of(host.values), address(host, "cloud_config_address")
    addresses = {"private_ipv4": reached, "public_ipv4": reached}
    packages = settings.packages
    if packages is None:
        packages = member["packages"] if member and settings.format == "cloud-init" else []
    own = {"hostname": host.name, **({"packages": packages} if packages else {})}
    description = respell_macs(settings.description)
    config = merge_hash(own, description, list_merge="append")
    problems, files = list(problems_of(settings, host, cluster, reached)), []
    joins = _member(host, cluster, controller, member, user or "root") if member else None
    if member and joins:
        # a description that mentions HAProxy, as a package, a unit or a file, has a use for its service
        is_idle = "haproxy" in packages and "haproxy" not in str(settings.description)
        installs = packages and settings.packages is None
        needed = of_services([*member["services"], *([_installation(is_idle)] if installs else [])])
        files = secret_files(member["pki"]["options"], joins.pki_directory, controller)
        if host.layout.has_bundle:
            if (member.get("etcd") or {}).get("installer"):
                problems.append("a first boot runs the etcd of the bundle: leave out etcd_source and etcd_release_*")
            installer = controller.render("bootstrap", "install-bundle.sh", {})
            needed, files = bundle_boot.with_bundle(
                needed, files, settings.bundle_url, host.facts["bundle_sha256"], installer
            )
        config, wrong = combined(needed, config)
        problems += wrong
        problems += _incomplete(host, cluster, controller, files) if final and not cluster.check_mode else []
    return CloudConfigPlan(
        problems=problems,
        config=config,
        description=description,
        secret_files=[file for file in files if file["content"]],
        addresses=addresses if settings.addresses is None else settings.addresses,
        label="config-2" if settings.target == "config-drive" else "cidata",
        token_file=_token_file(settings),
        member=joins,
    )
