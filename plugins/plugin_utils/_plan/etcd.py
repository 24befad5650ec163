# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a host of the etcd group gets: programs, a service, and how its member starts."""

from __future__ import annotations

import dataclasses
import re
import typing as t

from ...module_utils._common.etcd_versions import floor_warning, parse
from ...module_utils._common.layout import BUNDLE
from ...module_utils._etcd.local import UNFINISHED, parse_data_dir
from . import etcd_daily, etcd_first_boot, etcd_programs, etcd_start, etcd_values
from . import programs as of_layout
from .hosts import Cluster, Controller, Host, address, in_url, listen_address
from .settings import Etcd

#: Exists from the decision to form or join a cluster until the member has joined, which removes it.
BOOTSTRAP_FILE = "/etc/flotilla/etcd-bootstrap.env"
#: The discovery token, for as long.
DISCOVERY_FILE = "/etc/flotilla/etcd-discovery.env"
#: Names of certificates that run out one day.
CERTIFICATES = ("etcd-peer-ca", "etcd-peer", "etcd-client-ca", "etcd-server", "etcd-client")
#: What hosts have that were never started.
NOTHING = {"members": [], "local": {"data": False, "bootstrap": ""}}


@dataclasses.dataclass(frozen=True)
class Options:
    """What a play knows beside variables and facts.

    :ivar upgrade: go by what the inventory asks for, not by what is installed
    :ivar only: hosts of the group that are meant, all of the play without it
    :ivar first_boot: for machines that boot for the first time, together
    :ivar report: nothing is made of the decisions
    """

    upgrade: bool = False
    only: t.Sequence[str] | None = None
    first_boot: bool = False
    report: bool = False


DEFAULT = Options()


@dataclasses.dataclass(frozen=True)
class EtcdPlan:
    """Decisions about one member.

    :ivar members: those that the inventory names: ``host``, ``name``, ``address``, ``url_host``, ``peer_url``, and
        ``listen_address``, which is another one behind NAT
    :ivar by_host: the same by the names of their hosts
    :ivar wanted: the release that would run, should the programs come from one
    :ivar release: the release to run, None for the distribution's etcd
    :ivar release_due: whether the host does not run it yet
    :ivar needs_archive: whether the cluster is new, and the controller has to be able to get the release's archive
    :ivar installer: the service that installs the release at a first boot; [] in a play
    :ivar idle: hosts on which no member listens
    :ivar look: whether hosts have to be asked for their members first, as one may run on some of them
    :ivar unclear: whether anything is to be done or refused before the member starts
    :ivar forms: whether the members make a new cluster
    :ivar at_rest: whether no member runs anywhere, and they need each other to start
    :ivar join: hosts to add to the cluster that runs
    :ivar again: whether the host waits with an older discovery token, and has to begin again
    :ivar refused: why no member may start
    :ivar token_judged: whether the discovery token that was given counts
    :ivar token_left: whether a discovery token is kept on the controller
    :ivar discovery: options of module ``etcd_discovery``
    :ivar discovery_from: the host that asks for the token: a member, which has certificates and has to reach the
        service anyhow
    :ivar certificates: files on the host that run out one day
    :ivar service: the service, as ``flotilla.cluster.host_service`` takes it
    :ivar timer: likewise the timer of its daily snapshot
    """

    members: list[dict[str, str]]
    by_host: dict[str, dict[str, str]]
    problems: list[str]
    packages: list[str]
    wanted: etcd_programs.Release
    release: etcd_programs.Release | None
    release_due: bool
    needs_archive: bool
    installer: list[dict[str, t.Any]]
    programs: str
    idle: list[str]
    look: bool
    unclear: bool
    forms: bool
    at_rest: bool
    join: list[str]
    again: bool
    refused: list[str]
    token_judged: bool
    token_left: bool
    discovery: dict[str, t.Any]
    discovery_from: str
    certificates: list[str]
    bootstrap_file: str
    unfinished_file: str
    service: dict[str, t.Any]
    timer: dict[str, t.Any]


def _data_problems(host: Host, data_dir: str) -> list[str]:
    """A member that would start without the data it has."""
    kept = parse_data_dir(host.path("etcd_unit")["text"]) or data_dir
    if kept == data_dir or host.path("etcd_data")["kind"] != "absent":
        return []
    return [
        f"etcd_data_dir of {host.name} is {data_dir}, but its member has its data in {kept}: set it back; to move them,"
        " stop etcd on one host, move the folder, run the play with the variable set for that host, and go on with the"
        " next"
    ]


def members_of(cluster: Cluster, hosts: t.Iterable[str], peer_port: int) -> list[dict[str, str]]:
    """The members that these hosts are to have."""
    members = []
    for name in hosts:
        host = cluster.hosts[name]
        place = in_url(address(host, "etcd_address"))
        members.append(
            {
                "host": name,
                "name": str(host.values.get("etcd_name") or name),
                "address": address(host, "etcd_address"),
                "url_host": place,
                "listen_address": listen_address(host, "etcd_address"),
                "peer_url": f"https://{place}:{peer_port}",
            }
        )
    return members


@dataclasses.dataclass(frozen=True)
class Access:
    """How modules reach the cluster from a host, member or not.

    :ivar names: of all members
    :ivar login: options of the modules
    :ivar patient: the same for what happens later, when members restart
    """

    names: list[str]
    login: dict[str, t.Any]
    patient: dict[str, t.Any]


def access(host: Host, cluster: Cluster, root_password: str) -> Access:
    """Without a user of its own it is root, once fleet has made that one.

    :arg root_password: of etcd's user root, "" as long as it has not been made
    """
    settings = Etcd.of(host.values)
    members = members_of(cluster, cluster.group(settings.group), settings.peer_port)
    folder = settings.pki_directory
    username = settings.username if settings.username is not None else "root" if root_password else ""
    login = {
        "endpoints": [f"https://{member['url_host']}:{settings.client_port}" for member in members],
        "ca_cert": f"{folder}/etcd-client-ca.crt",
        "client_cert": f"{folder}/etcd-client.crt",
        "client_key": f"{folder}/etcd-client.key",
        **({"username": username, "password": settings.password or root_password} if username else {}),
    }
    patient = {**login, "request_timeout": 3, "timeout": settings.ready_timeout}
    return Access([member["name"] for member in members], login, patient)


# --- how members find each other --------------------------------------------------------------------------------------


def found_by(settings: Etcd) -> str:
    """Options by which members of a new cluster find each other, "" when they are given all addresses.

    They stand on the command line, so that a version which does not know one of them does not start; that is all that
    discovery-proxy is for. The token is a secret: a file that only root reads hands it to the process.
    """
    if settings.bootstrap == "srv":
        return (
            f"--discovery-srv={settings.discovery_srv} --initial-cluster-state=new"
            f" --initial-cluster-token={settings.token}"
        )
    if settings.bootstrap != "discovery":
        return ""
    if settings.discovery_protocol != "v3":
        return "--discovery-fallback=exit --discovery-proxy="
    return (
        f"--discovery-endpoints={','.join(settings.discovery_endpoints)} --discovery-insecure-transport=false"
        f" --discovery-cacert={settings.discovery_ca} --discovery-cert={settings.discovery_cert}"
        f" --discovery-key={settings.discovery_key}"
    )


def _discovery(settings: Etcd) -> dict[str, t.Any]:
    """How module etcd_discovery reaches the service that keeps the token."""
    options: dict[str, t.Any] = {"protocol": settings.discovery_protocol}
    if settings.discovery_protocol == "v3":
        options["endpoints"] = settings.discovery_endpoints
        options |= {"client_cert": settings.discovery_cert, "client_key": settings.discovery_key}
    elif settings.discovery_url:
        options["url"] = settings.discovery_url
    return {**options, **({"ca_cert": settings.discovery_ca} if settings.discovery_ca else {})}


def _token_file(settings: Etcd, token: str) -> dict[str, t.Any]:
    """The file that hands the discovery token to a member."""
    v2 = settings.discovery_protocol == "v2"
    authority = f"SSL_CERT_FILE={settings.discovery_ca}\n" if v2 and settings.discovery_ca else ""
    variable = "ETCD_DISCOVERY" if v2 else "ETCD_DISCOVERY_TOKEN"
    return {
        "path": DISCOVERY_FILE,
        "content": f"{authority}{variable}={token}\n",
        "mode": "0600",
        "sensitive": True,
        "restart": False,
    }


def _start_files(
    settings: Etcd, host: str, decision: t.Mapping[str, t.Any], controller: Controller
) -> list[dict[str, t.Any]]:
    """Files that only a member without data needs."""
    if host not in decision["start"]:
        return []
    options = f'FLOTILLA_ETCD_BOOTSTRAP="{decision["start"][host]}"\n'
    files = [{"path": BOOTSTRAP_FILE, "content": options, "restart": False}]
    if host in decision["join"]:
        # Until it has a vote: a run that is killed in between would leave it without one.
        path = f"{settings.data_dir}/{UNFINISHED}"
        files.append({"path": path, "content": f"{etcd_start.JOINING}\n", "restart": False})
    if settings.bootstrap == "discovery" and decision["forms"]:
        # check mode has fetched none
        files.append(_token_file(settings, controller.text(settings.discovery_token_file).strip() or "token"))
    return files


# --- the service ----------------------------------------------------------------------------------------------------


def _links(host: Host, release: etcd_programs.Release, first_boot: bool) -> list[dict[str, t.Any]]:
    current = f"{etcd_programs.ROOT}/current"
    commands = ("etcd", "etcdctl", "etcdutl")
    return [
        # its target depends on the architecture, which only the machine knows at a first boot
        *[{"path": current, "target": release.name}] * (not first_boot),
        *(
            {"path": f"{host.layout.commands}/{one}", "target": f"{current}/{one}", "restart": False}
            for one in commands
        ),
    ]


def _files(
    host: Host,
    me: dict[str, str],
    members: list[dict[str, str]],
    endpoints: list[str],
    programs: str,
    controller: Controller,
) -> list[dict[str, t.Any]]:
    known = {
        **host.values,
        "members": members,
        "endpoints": endpoints,
        "me": me,
        "programs": programs,
        "bootstrap_file": BOOTSTRAP_FILE,
        "discovery_file": DISCOVERY_FILE,
    }
    unit = controller.render("etcd", "etcd.service.j2", known)
    options = re.findall(r"--([a-z0-9-]+)=", unit)
    known["variables"] = [f"ETCD_{option.upper().replace('-', '_')}" for option in options]
    beside = {
        "/etc/systemd/system/etcd.service.d/flotilla.conf": "flotilla.conf.j2",
        "/etc/flotilla/etcdctl.env": "etcdctl.env.j2",
        "/etc/profile.d/flotilla-etcdctl.sh": "flotilla-etcdctl.sh.j2",
    }
    return [
        {"path": "/etc/systemd/system/etcd.service", "content": unit},
        *(
            {"path": path, "content": controller.render("etcd", template, known), "restart": False}
            for path, template in beside.items()
        ),
    ]


def _service(
    settings: Etcd,
    files: list[dict[str, t.Any]],
    start: list[dict[str, t.Any]],
    reads: list[str],
    alone: bool,
    meets: t.Iterable[str],
    **more: t.Any,
) -> dict[str, t.Any]:
    """What a host gets; ``meets`` are addresses of the members with which it forms a cluster now."""
    folder = settings.pki_directory
    return {
        "name": "etcd.service",
        "groups": [{"name": "etcd"}],
        "users": [{"name": "etcd", "group": "etcd", "home": settings.data_dir}],
        "directories": [{"path": settings.data_dir, "owner": "etcd", "group": "etcd", "mode": "0700"}],
        "files": files + start,
        # Certificates are read with each handshake, authorities only when a member starts.
        "reads": [f"{folder}/etcd-client-ca.crt", f"{folder}/etcd-peer-ca.crt", *reads],
        # Members that run restart one at a time, later. What runs on a host without the data of a member is not one of
        # the cluster's, and one alone has nobody to wait for.
        "restart": "auto" if start or alone else "defer",
        # Healthy is a member that has joined and reads through the leader.
        "ready": [
            {
                "type": "http",
                "url": f"https://127.0.0.1:{settings.client_port}/health",
                "ca": f"{folder}/etcd-client-ca.crt",
                "cert": f"{folder}/etcd-client.crt",
                "key": f"{folder}/etcd-client.key",
                "contains": '"health":"true"',
            },
            # One that the others cannot reach joins all the same, and fails them as soon as it leads.
            *(
                {"type": "tcp", "host": address, "port": port}
                for address in meets
                for port in (settings.client_port, settings.peer_port)
            ),
        ],
        "ready_timeout": settings.ready_timeout,
        **more,
    }


# --- all together -----------------------------------------------------------------------------------------------------


def complete(settings: Etcd, release: etcd_programs.Release | None) -> Etcd:
    """The settings with what depends on the version."""
    newer = release is not None and (parse(release.version) or ())[:2] >= (3, 6)
    names_v2_service = bool(settings.discovery_url) and not settings.discovery_endpoints
    protocol = settings.discovery_protocol or ("v3" if newer and not names_v2_service else "v2")
    authority = settings.discovery_ca
    if authority is None:
        authority = f"{settings.pki_directory}/etcd-client-ca.crt" if protocol == "v3" else ""
    return dataclasses.replace(settings, discovery_protocol=protocol, discovery_ca=authority)


@dataclasses.dataclass(frozen=True)
class _Start:
    """What is known of the members, and what follows for their start.

    :ivar idle: hosts on which no member listens
    :ivar at_rest: whether none can run anywhere, as the look at the hosts tells
    """

    idle: list[str]
    at_rest: bool
    with_data: bool
    decision: dict[str, t.Any]


def _idle(settings: Etcd, cluster: Cluster, members: t.Sequence[t.Mapping[str, str]], watched: list[str]) -> list[str]:
    """Hosts on which no member listens, or whose data a playbook has begun to change."""
    listening = []
    for member in members:
        host = cluster.hosts[member["host"]]
        if etcd_start.listens(host, "etcd.service", settings.peer_port, member["listen_address"]):
            listening += [] if host.path("etcd_unfinished")["text"] else [host.name]
    return [name for name in watched if name not in listening]


def _start(settings: Etcd, cluster: Cluster, members: list[dict[str, str]], watched: list[str], boot: bool) -> _Start:
    """See how members start.

    :arg watched: hosts whose members are meant
    :arg boot: whether they boot for the first time, together
    """
    group = [cluster.hosts[member["host"]] for member in members]
    idle = _idle(settings, cluster, members, watched)
    seen: dict[str, t.Any] = {host.name: NOTHING for host in group} if boot else etcd_start.without_member(group, idle)
    at_rest = bool(seen)
    if not seen and all(cluster.hosts[name].member for name in watched):
        seen = {name: cluster.hosts[name].member for name in watched}
    decision = etcd_start.decide(
        members,
        seen,
        settings.peer_port,
        token=settings.token,
        found_by=found_by(settings),
        group=settings.group,
        remove=settings.scale_remove,
    )
    with_data = any(one["local"]["data"] for one in seen.values())
    known = bool(seen) and (boot or bool(idle))
    nothing = {"start": {}, "join": [], "forms": False, "again": [], "problems": []}
    return _Start(idle, at_rest, with_data, decision if known else nothing)


def _packages(from_distribution: bool) -> list[str]:
    # modules ask members by HTTP
    return [*(["etcd-server", "etcd-client"] if from_distribution else []), "python3-requests"]


def _upgrade_problems(asked: Etcd, release: etcd_programs.Release | None) -> t.Iterator[str]:
    if release is None:
        yield (
            f"etcd comes from the distribution (etcd_source is {asked.source}): an upgrade goes to a release, so set"
            " etcd_source to release in the inventory"
        )
    if "snapshot-count" in asked.extra_flags:
        yield (
            "etcd_extra_flags sets snapshot-count, which the upgrade itself has to set for a while: leave it out until"
            " it is done"
        )


def _token_problems(settings: Etcd, controller: Controller) -> list[str]:
    path = settings.discovery_token_file
    if controller.writable(path):
        return []
    return [f"the discovery token cannot be stored in {path}: set etcd_discovery_token_file to a writable place"]


def plan_etcd(
    host: Host, cluster: Cluster, controller: Controller, reach: Access, options: Options = DEFAULT
) -> EtcdPlan:
    """Decide about one host of the group.

    :arg reach: from ``access`` of this module
    """
    asked = Etcd.of(host.values)
    members = members_of(cluster, cluster.group(asked.group), asked.peer_port)
    group = [cluster.hosts[member["host"]] for member in members]
    # also of a host that has left the group, whose files are to go
    (me,) = members_of(cluster, [host.name], asked.peer_port)
    origin = etcd_programs.origin(asked, group) or ("" if options.report else "release")
    installed = "" if options.upgrade else etcd_programs.installed_release(host, group)
    wanted = etcd_programs.release(asked, host.facts.get("arch", "x86_64"), installed)
    release = wanted if origin == "release" else None
    release_due = release is not None and not etcd_programs.has(host, release)
    is_new = all(one.path("etcd_data")["kind"] == "absent" for one in group)
    is_on_machine = options.first_boot and wanted.url.startswith(("/", "file:"))
    settings = complete(asked, release)
    version = release.version if release else host.version("etcd-server")
    programs = etcd_programs.folder(host, release)

    watched = list(options.only) if options.only else [one.name for one in group if one.name in cluster.playing]
    start = _start(settings, cluster, members, watched, options.first_boot)
    decision = start.decision
    discovers = settings.bootstrap == "discovery"
    return EtcdPlan(
        members=members,
        by_host={member["host"]: member for member in members},
        problems=_data_problems(host, asked.data_dir)
        + (list(_upgrade_problems(asked, release)) if options.upgrade else [])
        + ([] if release or options.report else list(etcd_programs.find_version_gaps(host, group)))
        + (_token_problems(settings, controller) if discovers and decision["forms"] else [])
        + etcd_values.problems(
            members,
            host.name,
            settings,
            wanted=release,
            version=version,
            forks=cluster.forks,
            addresses=host.facts.get("addresses", ()),
        ),
        packages=_packages(release is None),
        wanted=wanted,
        release=release,
        release_due=release_due,
        needs_archive=release_due and is_new and not is_on_machine,
        installer=[etcd_first_boot.describe_installer(asked, controller)] if release and options.first_boot else [],
        programs=programs,
        idle=start.idle,
        look=bool(start.idle) and not start.at_rest,
        unclear=bool(start.idle) and (not start.at_rest or discovers or bool(decision["problems"])),
        forms=decision["forms"],
        at_rest=start.at_rest and not discovers,
        join=decision["join"],
        again=host.name in decision["again"],
        refused=decision["problems"],
        token_judged=discovers
        and not settings.discovery_ca
        and settings.discovery_protocol == "v2"
        and start.at_rest
        and not start.with_data,
        token_left=discovers and controller.text(settings.discovery_token_file) != "",
        discovery=_discovery(settings),
        discovery_from="localhost" if options.first_boot or not watched else watched[0],
        certificates=[f"{settings.pki_directory}/{name}.crt" for name in CERTIFICATES],
        bootstrap_file=BOOTSTRAP_FILE,
        unfinished_file=f"{settings.data_dir}/{UNFINISHED}",
        service=_service(
            settings,
            [
                *_files(host, me, members, reach.login["endpoints"], programs, controller),
                *of_layout.profile(host.layout) * (host.name not in cluster.group(host.values["fleet_group"])),
            ],
            _start_files(settings, host.name, decision, controller),
            reads=of_layout.reads(host.layout) * programs.startswith(BUNDLE),
            alone=len(members) == 1,
            meets=[
                one["address"] for one in members if decision["forms"] and one["host"] not in (host.name, *cluster.late)
            ],
            links=_links(host, release, options.first_boot) if release else [],
            # why this version is not a good choice
            warnings=[text for text in [floor_warning(version) if version else ""] if text],
        ),
        timer=etcd_daily.describe_timer(host, controller),
    )
