# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine gets of fleet: fleetd, its users of etcd, and what old units expect of CoreOS."""

from __future__ import annotations

import dataclasses
import hashlib
import json
import re
import typing as t

from ...module_utils._common import config, protocol
from ...module_utils._common.layout import Layout
from ...module_utils._common.network import APPLICATION_KEYS
from ...module_utils._fleet.users import machine_role
from ...module_utils._host.credentials import ETCD_CREDENTIALS, FILES, FILES_KEY, OTHER_FILES_KEYS
from .._variables import defaults
from . import os_updates, programs, secrets
from .hosts import Cluster, Controller, Host, address, in_url, is_translated
from .removal import removed
from .settings import Fleet

NOTIFY_COMMAND, HEARTBEAT_URL = "/etc/fleet/notify", "/etc/fleet/heartbeat"
UPKEEP = "/etc/fleet/etcd-upkeep"
LIBRARIES = ["python3-aiohttp", "python3-cryptography", "python3-dbus-fast"]
#: The programs that applications need: for proxies, certificates, backups and moves of volumes.
SERVICE_PACKAGES = ["btrfs-progs", "haproxy", "iproute2", "lego", "nftables", "restic", "rsync", "zstd"]

COMMANDS = ("fleetctl", "flotilla")
# bash reads those below /usr at the first Tab after the command, and those in /etc at each login
_COMPLETION = (
    "source <({0} completion bash)\n",
    "_{0}_load() {{ source <({1}/{0} completion bash); return 124; }}\ncomplete -F _{0}_load {0}\n",
)
SHORTEST_TTL = 2.0
# fleet.conf and the HTTP API separate with these.
NO_WORD = re.compile(r"[,=\s]|^$")


def server_problems(servers: t.Sequence[str]) -> t.Iterator[str]:
    """Members of etcd that cannot be asked."""
    if not servers:
        yield (
            "fleet_etcd_servers is empty: name the group of etcd's members in etcd_group, if it is not called etcd, or"
            " give the URLs of etcd"
        )
    elif any(server.startswith("https://:") for server in servers):
        yield "the address of an etcd member is not known: set bootstrap_address for each of them"


def metadata_problems(metadata: t.Mapping[str, t.Any]) -> t.Iterator[str]:
    """Keys and values that the configuration has no form for."""
    for word in map(str, [*metadata.keys(), *metadata.values()]):
        if NO_WORD.search(word):
            yield f'fleet_metadata holds "{word}": keys and values are words without space, comma and "="'
    for key, value in metadata.items():
        if isinstance(value, bool) or not isinstance(value, (str, int, float)):
            # true would become "True", which no unit asks for
            yield f"fleet_metadata has {value!r} for {key}, and metadata values are strings: quote it"


def configuration_problems(configuration: t.Mapping[str, t.Any]) -> t.Iterator[str]:
    """What fleetd would not start with, in the words of its own parser."""
    for key, value in configuration.items():
        if key in config.IGNORED:
            continue
        try:
            seconds = config.read(key, str(value))
        except config.ConfigError as error:
            own = f"fleet_{key}" in defaults("fleet")
            yield f"fleet_{error}" if own else f"fleet_extra_settings: {error}"
            continue
        if key == "agent_ttl" and t.cast(float, seconds) < SHORTEST_TTL:
            yield f"fleet_agent_ttl is {value!r}: give at least {SHORTEST_TTL:g}s, as etcd has no shorter lease"


def installed_version(host: Host) -> protocol.Version | None:
    """Return the version of a machine's fleet; None for a host that has none yet."""
    record = host.path("fleet_version")
    # The record is written before the service is enabled, so a first run that was killed does not look like this.
    is_set_up = all(host.path(name)["kind"] != "absent" for name in ("fleet_role", "fleet_at_boot"))
    if record["kind"] == "absent":
        return protocol.UNNUMBERED if is_set_up else None
    return protocol.Version.parse(record["text"])


def problems_of(
    settings: Fleet, servers: t.Sequence[str], configuration: t.Mapping[str, t.Any], host: Host, public_ip: str
) -> list[str]:
    """All that is wrong with the settings of a machine, each in one sentence."""
    of_servers, of_metadata = list(server_problems(servers)), list(metadata_problems(settings.metadata))
    told = {"etcd_servers": of_servers, "metadata": of_metadata}
    rest = {key: value for key, value in configuration.items() if not told.get(key)}
    problems = [*of_servers, *of_metadata, *configuration_problems(rest)]
    addresses = host.facts.get("addresses", ())
    if public_ip and addresses and public_ip not in addresses and not is_translated(host, public_ip):
        known = ", ".join(addresses)
        problems.append(
            f"fleet_public_ip of {host.name} is {public_ip}, which is not one of the host's addresses ({known})"
        )
    if settings.coreos_compat and not host.has_apt:
        problems.append("fleet_coreos_compat needs dpkg, which this system does not use: set it to false")
    if settings.coreos_compat and host.has_apt and host.layout.below_opt:
        problems.append("fleet_coreos_compat writes below /usr, which roles leave alone on this host: set it to false")
    if host.values["fleet_python"] == "venv" and host.layout.has_bundle:
        problems.append("fleet_python is venv, but the bundle has fleet's libraries: remove the variable")
    if (installed := installed_version(host)) and (problem := protocol.judge_upgrade(installed)):
        problems.append(problem)
    return problems


# --- users of etcd ------------------------------------------------------------------------------------------------

# The keys are those of src/flotilla/store/keys.py. Kinds that end with a slash stand for all keys below them.
ENGINE = ("leader", "notices", "target/", "assign/", "move/", "volume/")
API = (
    "access",
    "cluster",
    "unit/",
    "file/",
    "metadata/",
    "drain/",
    "move/",
    "ask/",
    "answer/",
    "member/",
    "protection/",
    "found/",
    "job/",
    "application/",
    "release/",
    "removed/",
    "network/",
    "volume/",
    "snapshot/",
    "commits/",
    "promisers/",
)
# with playbooks/reboot.yml: its lock, and which machines it has drained
REBOOT = {"access": "readwrite", "key": "/flotilla/reboot/", "prefix": True}
UNITS = {"access": "readwrite", "key": "/_coreos.com/keys/", "prefix": True}
# what a machine's gateway does for applications with "etcd: true"
APPLICATIONS = {"access": "readwrite", "key": APPLICATION_KEYS, "prefix": True}
MACHINE = (
    "presence/{id}",
    "state/{id}/",
    "cut/{id}/",
    "job/{id}/",
    "announce/{id}/",
    "ask/{id}/",
    "answer/{id}/",
    "peer/{id}",
    "endpoints/{id}",
    "requests/{id}",
    "promisers/{id}",
    "away/{id}",
)


def _role(name: str, prefix: str, writes: t.Iterable[str]) -> dict[str, t.Any]:
    """A role that reads all of the fleet and writes these keys."""
    reads = {"access": "read", "key": prefix, "prefix": True}
    return {
        "name": name,
        "permissions": [
            reads,
            *({"access": "write", "key": prefix + key, "prefix": key.endswith("/")} for key in writes),
        ],
    }


def roles(
    machines: t.Iterable[str], prefix: str = "/_coreos.com/fleet/", units: bool = False
) -> list[dict[str, t.Any]]:
    """Roles of etcd for all parts of fleet, as ``flotilla.cluster.etcd_auth`` takes them.

    :arg machines: machine-ids
    :arg units: whether units of machines may write the keys of etcd's old API
    """
    normal = config.normal_prefix(prefix)
    own = [_role(machine_role(one), normal, (key.format(id=one) for key in MACHINE)) for one in sorted(machines)]
    pieces = {"access": "read", "key": config.name_pieces_prefix(normal), "prefix": True}
    for item in own:
        item["permissions"] += [pieces, APPLICATIONS, *([UNITS] if units else [])]
    api = _role("fleet-api", normal, API)
    api["permissions"].append({**pieces, "access": "readwrite"})
    api["permissions"].append({**APPLICATIONS, "access": "write"})  # it removes the keys of a clone
    api["permissions"] += [REBOOT, {"access": "readwrite", "key": config.name_audit_prefix(normal), "prefix": True}]
    return [_role("fleet-engine", normal, ENGINE), api, *own]


@dataclasses.dataclass(frozen=True)
class Users:
    """The users that fleet has in etcd.

    :ivar wanted: whether each part of fleetd is to have a user of its own
    :ivar known: whether the controller has root's password, so that there have been users before
    :ivar root_password: "" as long as nobody needs it
    :ivar asker: the host from which etcd is asked for all: one of its own, if any takes part
    :ivar login: how modules reach etcd as root
    :ivar option: the same with users and roles, as ``host_service`` takes them with its option ``etcd_auth``
    """

    wanted: bool
    known: bool
    root_password: str
    asker: str
    login: dict[str, t.Any]
    option: dict[str, t.Any]

    @property
    def concerned(self) -> bool:
        """With root's password a play gets in, and switches authentication off where it is no longer wanted."""
        return self.wanted or self.known


def root_password(host: Host, controller: Controller) -> str:
    """The password of etcd's user root, "" as long as nobody has needed it."""
    return secrets.stored(host, controller, secrets.ROOT).current


def api_login(host: Host, controller: Controller) -> dict[str, str]:
    """The API's user of etcd, as settings of fleetd."""
    return {
        "etcd_username": "fleet-api",
        "etcd_password": controller.password(secrets.directory(host.values), "fleet-api"),
    }


def servers_of(host: Host, cluster: Cluster) -> list[str]:
    """Where fleetd finds the members of etcd."""
    given = host.values["fleet_etcd_servers"]
    if given is not None:
        return list(given)
    members = [address(cluster.hosts[name], "etcd_address") for name in cluster.group(host.values["etcd_group"])]
    return [f"https://{in_url(one)}:{host.values['etcd_client_port']}" for one in members]


def upkeep_files(
    path: str, host: Host, cluster: Cluster, controller: Controller, with_users: bool
) -> list[dict[str, t.Any]]:
    """Return the file for fleetd's setting ``etcd_upkeep``; [] for a host without a member of an etcd of ours."""
    members = cluster.group(host.values["etcd_group"])
    if host.name not in members or host.values["fleet_etcd_servers"] is not None:
        return []
    access = {"url": servers_of(host, cluster)[members.index(host.name)], "username": "", "password": ""}
    if with_users:
        given = (controller.password(secrets.directory(host.values), name) for name in (secrets.ROOT, secrets.API))
        access |= {"username": secrets.UPKEEP, "password": secrets.derive_upkeep_password(*given)}
    return [{"path": path, "content": f"{json.dumps(access)}\n", "mode": "0600", "sensitive": True, "restart": False}]


def users(cluster: Cluster, controller: Controller, make: bool = True) -> Users:
    """Decide about the users of etcd, for all machines of the play. Passwords are made when they are first needed.

    :arg make: whether the play makes users where there have been none; who only reports does not
    """
    one = next(cluster.hosts[name] for name in cluster.playing if cluster.hosts[name].facts)
    settings, directory = Fleet.of(one.values), secrets.directory(one.values)
    known = root_password(one, controller) != ""
    wanted = settings.etcd_auth and (make or known)
    playing = [name for name in cluster.group(one.values["etcd_group"]) if name in cluster.playing]
    group = cluster.group(one.values["fleet_group"])
    hosts = [
        cluster.hosts[name] for name in cluster.playing if cluster.hosts[name].facts and (name in group or not group)
    ]
    machines = [host.facts["machine_id"] for host in hosts]
    password = controller.password(directory, "root") if wanted or known else ""
    login: dict[str, t.Any] = {
        "endpoints": servers_of(one, cluster),
        "ca_cert": settings.etcd_cafile,
        "client_cert": settings.etcd_certfile,
        "client_key": settings.etcd_keyfile,
        "username": "root",
        "password": password,
    }
    option = {**login, "enabled": wanted}
    if wanted:
        compat = any(cluster.hosts[name].values.get("fleet_coreos_compat") for name in cluster.playing)
        shared = {name: controller.password(directory, name) for name in (secrets.ROOT, secrets.ENGINE, secrets.API)}
        if one.values["fleet_etcd_servers"] is None:
            shared[secrets.UPKEEP] = secrets.derive_upkeep_password(password, shared[secrets.API])
        own = {
            user: secrets.machine_password(host, controller, user, password)
            for host, user in zip(hosts, map(machine_role, machines), strict=True)
        }
        # Only when the preflight has compared the passwords with those of every machine may etcd's follow them.
        verified = all(name in cluster.playing and cluster.hosts[name].credentials for name in group)
        option |= {
            "roles": roles(machines, settings.etcd_key_prefix, units=compat),
            "users": [
                {
                    "name": name,
                    "password": value,
                    "update_password": "always" if name in own or (verified and name != secrets.ROOT) else "on_create",
                    "roles": [secrets.ROOT if name == secrets.UPKEEP else name],
                }
                for name, value in (shared | own).items()
            ],
            "prefix": settings.etcd_key_prefix,
            # only who has seen every machine of the inventory knows which have left it
            **({"machines": machines} if machines and len(machines) == len(group) else {}),
        }
    return Users(wanted, known, password, (playing or [one.name])[0], login, option)


# --- the service ----------------------------------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True)
class FleetPlan:
    """Decisions about one machine.

    :ivar installs_haproxy: whether that package is new, so that the service which it starts is nobody's
    :ivar venv: folder of the virtual environment that fleetd runs in, "" with the distribution's libraries
    :ivar fleetd: the path of that command
    :ivar coreos: what old units expect of CoreOS, as ``flotilla.cluster.host_service`` takes it
    :ivar coreos_removed: the same as it is taken away
    :ivar coreos_wanted: whether the machine is to have that
    :ivar coreos_due: whether it has that, or is to have it
    """

    problems: list[str]
    packages: list[str]
    installs_haproxy: bool
    public_ip: str
    venv: str
    fleetd: str
    service: dict[str, t.Any]
    coreos: dict[str, t.Any]
    coreos_removed: dict[str, t.Any]
    coreos_wanted: bool
    coreos_due: bool


def _configuration(
    host: Host, settings: Fleet, servers: t.Sequence[str], public_ip: str, with_users: bool, is_member: bool
) -> dict[str, t.Any]:
    """The content of fleet.conf."""
    api = f"{host.values['pki_host_directory']}/fleet-api"
    files = {"listen_cafile": f"{api}-ca.crt", "listen_certfile": f"{api}.crt", "listen_keyfile": f"{api}.key"}
    return {
        "etcd_servers": json.dumps(servers),
        "etcd_key_prefix": settings.etcd_key_prefix,
        "etcd_cafile": settings.etcd_cafile,
        "etcd_certfile": settings.etcd_certfile,
        "etcd_keyfile": settings.etcd_keyfile,
        "public_ip": public_ip,
        "metadata": ",".join(sorted(f"{key}={value}" for key, value in settings.metadata.items())),
        "agent_ttl": settings.agent_ttl,
        **os_updates.configuration(host, settings.reboot_window),
        **({"etcd_credentials": ETCD_CREDENTIALS} if with_users else {}),
        **({"notify_command": NOTIFY_COMMAND} if settings.notify_command else {}),
        **({"etcd_member": "true"} if settings.notify_command and is_member else {}),
        **({"heartbeat_url": HEARTBEAT_URL} if settings.heartbeat_url else {}),
        **({"listen": settings.listen, **files} if settings.listen else {}),
        **settings.extra_settings,
    }


def _parts(settings: Fleet, machine_id: str) -> dict[str, str]:
    """The user of each part of fleetd."""
    users = {"machine": machine_role(machine_id), "api": "fleet-api"}
    is_disabled = str(settings.extra_settings.get("disable_engine")).lower() in config.TRUE
    return users if is_disabled else {**users, "engine": "fleet-engine"}


def _files(
    render: t.Callable[[str], str], files_key: str, other_keys: t.Sequence[str], with_users: bool, settings: Fleet
) -> list[dict[str, t.Any]]:
    system = "/etc/systemd/system"
    # read anew for each use
    secret = {"mode": "0600", "sensitive": True, "restart": False}
    beside = {
        f"{system}/fleet-certificates.path": "fleet-certificates.path.j2",
        f"{system}/fleet-certificates.service": "fleet-certificates.service.j2",
        f"{system}/fleet-drain.service": "fleet-drain.service.j2",
        f"{system}/flotilla_order-.slice.d/fleet-drain.conf": "fleet-drain.conf.j2",
        f"{system}/fleet-shutdown.service": "fleet-shutdown.service.j2",
        f"{system}/apt-daily-upgrade.service.d/flotilla-turn.conf": "apt-daily-upgrade.conf.j2",
        "/etc/needrestart/conf.d/flotilla-fleet.conf": "needrestart.conf.j2",
    }
    files: list[dict[str, t.Any]] = [
        {"path": protocol.VERSION_FILE, "content": f"{protocol.OURS.text}\n", "restart": False},
        {"path": "/etc/fleet/fleet.conf", "content": render("fleet.conf.j2")},
        # first, so that a killed play never leaves a machine without the key that it had
        *([{"path": OTHER_FILES_KEYS, "content": "\n".join([*other_keys, ""]), **secret}] if other_keys else []),
        {"path": FILES_KEY, "content": f"{files_key}\n", **secret},
        {"path": f"{system}/fleet.socket", "content": render("fleet.socket.j2")},
        {"path": f"{system}/fleet.service", "content": render("fleet.service.j2")},
        *({"path": path, "content": render(template), "restart": False} for path, template in beside.items()),
    ]
    if with_users:
        credentials = {
            "path": ETCD_CREDENTIALS,
            "content": render("etcd-credentials.j2"),
            "mode": "0600",
            "sensitive": True,
        }
        files.append(credentials)
    # as secret as the address of a web hook
    alarms = {NOTIFY_COMMAND: settings.notify_command, HEARTBEAT_URL: settings.heartbeat_url}
    files += [{"path": path, "content": f"{text}\n", **secret} for path, text in alarms.items() if text]
    return files


def _commands(render: t.Callable[[str], str], layout: Layout) -> list[dict[str, t.Any]]:
    return [
        {"path": f"{layout.commands}/fleetd", "content": render("fleetd.j2"), "mode": "0755"},
        {"path": layout.node, "content": render("node.j2"), "mode": "0755", "restart": False},
        *(
            {"path": f"{layout.commands}/{name}", "content": render(f"{name}.j2"), "mode": "0755", "restart": False}
            for name in COMMANDS
        ),
        *(
            {
                "path": f"{layout.completions}/{name}",
                "content": _COMPLETION[layout.below_opt].format(name, layout.commands),
                "restart": False,
            }
            for name in COMMANDS
        ),
        *programs.profile(layout),
    ]


def _coreos(render: t.Callable[[str], str]) -> dict[str, t.Any]:
    """In /usr/local/lib the unit etcd.service gives way to the one of a member, which is in /etc."""
    units = "/usr/local/lib/systemd/system"
    return {
        # never etcd2.service itself, which Debian's etcd has as an alias: who stops it stops the member
        "name": "fleet-coreos.service",
        "groups": [{"name": "core"}, {"name": "docker"}],
        "users": [{"name": "core", "home": "/home/core", "groups": ["docker"]}],
        "directories": [{"path": "/home/core", "owner": "core", "group": "core"}],
        "files": [
            {"path": f"{units}/etcd2.service", "content": render("etcd2.service.j2"), "restart": False},
            {"path": f"{units}/fleet-coreos.service", "content": render("fleet-coreos.service.j2")},
            {"path": f"{units}/etcd.service", "content": render("etcd-elsewhere.service.j2"), "restart": False},
            # systemd looks in sbin first, where a release of etcd has none; old units name the one in /usr/bin
            *(
                {"path": path, "content": render("etcdctl.j2"), "mode": "0755", "restart": False}
                for path in ("/usr/local/sbin/etcdctl", "/usr/bin/etcdctl")
            ),
        ],
        "links": [{"path": "/usr/bin/fleetctl", "target": "/usr/local/bin/fleetctl", "restart": False}],
    }


def root(host: Host) -> str:
    """Return the folder with the versions of fleet's package."""
    return f"{host.layout.library}/fleet"


def _venv(host: Host, controller: Controller) -> str:
    requirements = controller.render("fleet", "requirements.txt", {}) if host.values["fleet_python"] == "venv" else ""
    return f"{root(host)}-venv/{hashlib.sha256(requirements.encode()).hexdigest()[:12]}" if requirements else ""


def interpreter(host: Host, controller: Controller) -> str:
    """Return the path of the Python that has fleet's libraries."""
    return f"{venv}/bin/python3" if (venv := _venv(host, controller)) else host.layout.python


def plan_fleet(host: Host, cluster: Cluster, controller: Controller, etcd_users: Users | None) -> FleetPlan:
    """Decide about one machine.

    :arg etcd_users: from ``users`` of this module, None for a machine whose user is made later
    """
    with_users = etcd_users is not None and etcd_users.wanted
    settings, servers = Fleet.of(host.values), servers_of(host, cluster)
    public_ip, machine_id = address(host, "fleet_public_ip"), host.facts["machine_id"]
    login = host.facts.get("login")
    venv = _venv(host, controller)
    parts = _parts(settings, machine_id)
    directory = secrets.directory(host.values)
    is_member = host.name in cluster.group(host.values["etcd_group"])
    configuration = _configuration(host, settings, servers, public_ip, with_users, is_member)
    if upkeep := upkeep_files(UPKEEP, host, cluster, controller, with_users):
        configuration = {"etcd_upkeep": UPKEEP, **configuration}

    def password(part: str, user: str) -> str:
        if part == "machine" and etcd_users:
            return secrets.machine_password(host, controller, user, etcd_users.root_password)
        return controller.password(directory, user)

    values = {
        **host.values,
        "root": root(host),
        "layout": host.layout,
        "fleetd": f"{host.layout.commands}/fleetd",
        "interpreter": interpreter(host, controller),
        "configuration": configuration,
        "credentials": {part: f"{name}:{password(part, name)}" for part, name in parts.items()} if with_users else {},
    }

    def render(template: str) -> str:
        return controller.render("fleet", template, values)

    coreos, other_keys = _coreos(render), secrets.stored(host, controller, FILES).others
    libraries = [
        "python3-requests",
        "python3-wsproto",
        "python3-yaml",
        *(["python3-venv"] if venv else LIBRARIES),
    ]
    of_services = SERVICE_PACKAGES if host.has_apt or host.layout.has_bundle else []
    of_coreos = ["curl", "net-tools", "wget"] if settings.coreos_compat else []
    service = {
        "name": "fleet.service",
        "sockets": ["fleet.socket", "fleet-certificates.path"],
        "groups": [{"name": "fleet"}],
        # Who becomes root without a password is as good as root; fleetctl over ssh then works for that user, too.
        "users": [{"name": login, "groups": ["fleet"]}] if login in host.facts.get("users", ()) else [],
        "directories": [{"path": "/etc/motd.d"}, {"path": host.layout.completions}],
        "files": [
            *_files(render, controller.password(directory, FILES), other_keys, with_users, settings),
            *upkeep,
            *_commands(render, host.layout),
        ],
        "reads": programs.reads(host.layout),
        # a login shows what fleetd writes there
        "links": [{"path": "/etc/motd.d/fleet", "target": "/run/fleet/motd", "restart": False}],
        "trees": [{"root": root(host), "packed": controller.program("fleet")}],
        "absent": [
            *([] if with_users else [ETCD_CREDENTIALS]),
            *([] if upkeep else [UPKEEP]),
            *([] if settings.notify_command else [NOTIFY_COMMAND]),
            *([] if settings.heartbeat_url else [HEARTBEAT_URL]),
        ],
        "ready": [
            {"type": "http", "unix_socket": "/run/fleet.sock", "path": "/fleet/v1/machines", "contains": machine_id}
        ],
        "ready_timeout": settings.ready_timeout,
        # The user of a new machine is made after its etcd has come up.
        "wait": not (etcd_users and etcd_users.concerned),
    }
    return FleetPlan(
        problems=problems_of(settings, servers, configuration, host, public_ip),
        packages=[*libraries, *of_coreos, *of_services, *os_updates.packages(host)],
        installs_haproxy=bool(host.missing({"haproxy"}.intersection(of_services))),
        public_ip=public_ip,
        venv=venv,
        fleetd=values["fleetd"],
        service=service,
        coreos=coreos,
        coreos_removed=removed(coreos),
        coreos_wanted=settings.coreos_compat,
        coreos_due=settings.coreos_compat or host.path("fleet_coreos")["kind"] != "absent",
    )
