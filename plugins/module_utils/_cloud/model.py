# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The neutral model of a machine's configuration: what shall be on it, whatever dialect says so. Pure.

`build` makes it from data that `_cloud/lint` has found nothing wrong with; the renderers and the live application all
start from here, so that a machine gets the same files whichever way it was told.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
import typing as t

from . import schema, tree

SECTION_DROP_IN = "20-cloudinit.conf"


class File(t.NamedTuple):
    """A file.

    ``append``: its lines are added to what the system's own file has, by ``merge`` where that is possible.
    """

    path: str
    content: bytes
    mode: int = 0o644
    owner: str = "root"
    group: str = "root"
    append: bool = False


class Link(t.NamedTuple):
    path: str
    target: str


class Directory(t.NamedTuple):
    path: str
    mode: int = 0o755
    owner: str = "root"
    group: str = "root"


class DropIn(t.NamedTuple):
    name: str
    content: str


class Unit(t.NamedTuple):
    """A unit. ``content`` None: the system has it, or another entry of the description, which writes ``text`` to
    ``file``. ``runtime``: below /run, gone after the next boot.
    """

    name: str
    content: str | None = None
    drop_ins: tuple[DropIn, ...] = ()
    enable: bool = False
    runtime: bool = False
    mask: bool = False
    command: str = ""
    file: str = ""
    text: str | None = None

    @property
    def is_network(self) -> bool:
        return self.name.rpartition(".")[2] in schema.NETWORK_SUFFIXES

    @property
    def directory(self) -> str:
        """Where its file lies."""
        base = "/run/systemd" if self.runtime else "/etc/systemd"
        return f"{base}/{'network' if self.is_network else 'system'}"

    @property
    def installs(self) -> bool:
        """Whether "systemctl enable" finds an [Install] section, as it does in what the system has."""
        text = self.text if self.content is None else self.content
        return text is None or re.search(r"(?m)^\[Install\]\s*$", text) is not None


class User(t.NamedTuple):
    name: str
    passwd: str = ""
    gecos: str = ""
    homedir: str = ""
    no_create_home: bool = False
    primary_group: str = ""
    groups: tuple[str, ...] = ()
    no_user_group: bool = False
    system: bool = False
    no_log_init: bool = False
    shell: str = ""
    ssh_authorized_keys: tuple[str, ...] = ()


class Route(t.NamedTuple):
    """A route to the network ``to``, in CIDR notation, by the gateway ``via``; without one it is reached directly."""

    to: str
    via: str = ""

    @property
    def version(self) -> int:
        """The IP version, 4 or 6."""
        return 6 if ":" in self.to else 4

    @property
    def is_default(self) -> bool:
        return self.to.endswith("/0")


class Interface(t.NamedTuple):
    """A network interface. ``bond``: the bond it is part of; ``bond_mode``: it is one; ``vlan_id``: it is a VLAN."""

    name: str = ""
    mac: str = ""
    dhcp: bool = False
    addresses: tuple[str, ...] = ()
    gateway: str = ""
    dns: tuple[str, ...] = ()
    mtu: int = 0
    bond: str = ""
    bond_mode: str = ""
    vlan_id: int = 0
    vlan_link: str = ""
    routes: tuple[Route, ...] = ()

    @property
    def key(self) -> str:
        """Its name. One that has none gets it from its MAC address: 15 letters, which is as long as names may be."""
        return self.name or "nic" + self.mac.lower().replace(":", "")

    def is_in_subnet(self, gateway: str) -> bool:
        """Whether a static address has the gateway in its prefix, so that the kernel finds it without further help."""
        return any(ipaddress.ip_address(gateway) in ipaddress.ip_interface(one).network for one in self.addresses)

    def needs_on_link(self, gateway: str) -> bool:
        """Whether the kernel may refuse a route by this gateway until it is told that the gateway is a neighbor.

        The prefix that DHCP will give is not known here, and some hosters give a /32.
        """
        address = ipaddress.ip_address(gateway) if gateway else None
        return bool(address and not (address.version == 6 and address.is_link_local) and not self.is_in_subnet(gateway))

    def all_routes(self) -> list[Route]:
        """Return every route, the default one included, in an order in which the kernel accepts them.

        Each gateway outside the interface's prefixes gets a direct route of its own. Unlike the on-link flag, every
        format can express that.
        """
        routes = [*([_route("default", self.gateway)] if self.gateway else []), *self.routes]
        direct = [_route(route.via, "") for route in routes if self.needs_on_link(route.via)]
        return sorted(dict.fromkeys([*direct, *routes]), key=lambda route: bool(route.via))


class Filesystem(t.NamedTuple):
    """A file system. ``path`` means nothing to swap."""

    device: str
    path: str = ""
    format: str = "ext4"
    label: str = ""
    wipe: bool = False


class Download(t.NamedTuple):
    """A file that the machine fetches, and verifies."""

    path: str
    url: str = ""
    sha256: str = ""


class Model(t.NamedTuple):
    """Everything. ``sections`` maps a section's name to its variables; ``addresses`` are those of the machine."""

    hostname: str = ""
    hosts_localhost: bool = False
    users: tuple[User, ...] = ()
    files: tuple[File, ...] = ()
    links: tuple[Link, ...] = ()
    directories: tuple[Directory, ...] = ()
    units: tuple[Unit, ...] = ()
    sections: t.Mapping[str, tuple[tuple[str, str], ...]] = {}
    update: t.Mapping[str, str] = {}
    oem: t.Mapping[str, str] = {}
    addresses: t.Mapping[str, str] = {}
    networks: tuple[Interface, ...] = ()
    filesystems: tuple[Filesystem, ...] = ()
    packages: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    downloads: tuple[Download, ...] = ()


# --- from data ----------------------------------------------------------------------------------------------------


def _owner(text: str, group: str = "") -> tuple[str, str]:
    """User and group. Without a group it is the one given, "" for that of the user's name."""
    user, _colon, named = (text or "root").partition(":")
    return user or "root", named or group or user or "root"


def _simple(path: str) -> str:
    """A path without doubled slashes and one at its end, which Ignition refuses."""
    return re.sub("/+", "/", path).rstrip("/") or "/"


def _file(entry: t.Mapping[str, t.Any]) -> File:
    # the original hands the owner to chown, which leaves the group to whom it was written by
    owner, group = _owner(entry.get("owner", ""), "root")
    return File(
        path=_simple(entry["path"]),
        content=tree.decode_content(entry.get("content", ""), entry.get("encoding", "")),
        mode=int(entry.get("permissions") or "644", 8),
        owner=owner,
        group=group,
    )


def _directory(entry: t.Mapping[str, t.Any]) -> Directory:
    owner, group = _owner(entry.get("owner", ""))
    return Directory(_simple(entry["path"]), int(entry.get("permissions") or "755", 8), owner, group)


def _unit(entry: t.Mapping[str, t.Any]) -> Unit:
    drop_ins = tuple(DropIn(one["name"], one["content"]) for one in entry.get("drop_ins", ()))
    plain = {key: entry[key] for key in ("name", "content", "enable", "runtime", "mask", "command") if key in entry}
    return Unit(**{**plain, "drop_ins": drop_ins})


def file_names(name: str) -> tuple[str, str]:
    """What the file of a unit may be called: as it is, or as the template that it is an instance of."""
    return name, re.sub(r"@.*\.", "@.", name)


def _units(entries: t.Iterable[t.Mapping[str, t.Any]], files: t.Iterable[File]) -> t.Iterator[Unit]:
    """All units, those that stand apart from their files with what is in them."""
    units = [_unit(entry) for entry in entries]
    texts = {unit.name: unit.content for unit in units if unit.content is not None}
    for one in files:
        folder, _slash, name = one.path.rpartition("/")
        if folder == "/etc/systemd/system":
            texts[name] = one.content.decode("utf-8", "replace")
    for unit in units:
        file = next((name for name in file_names(unit.name) if name in texts), "")
        yield unit._replace(file=file, text=texts.get(file)) if unit.content is None else unit


def _user(entry: t.Mapping[str, t.Any]) -> User:
    fields = {key: entry[key] for key in User._fields if key in entry}
    for key in ("groups", "ssh_authorized_keys"):
        fields[key] = tuple(fields.get(key, ()))
    return User(**fields)


def _route(to: str, via: str) -> Route:
    """Return the route in the one spelling that all formats read. An invalid destination is kept, to be reported."""
    if to == "default":
        to = "::/0" if ":" in via else "0.0.0.0/0"
    with contextlib.suppress(ValueError):
        to = str(ipaddress.ip_network(to, strict=False))
    return Route(to, "" if via in ("0.0.0.0", "::") else via)


def _interface(entry: t.Mapping[str, t.Any]) -> Interface:
    fields = {key: entry[key] for key in Interface._fields if key in entry}
    for key in ("addresses", "dns"):
        fields[key] = tuple(fields.get(key, ()))
    fields["routes"] = tuple(_route(route.get("to", ""), route.get("via", "")) for route in fields.get("routes", ()))
    return Interface(**fields)


def _users(data: t.Mapping[str, t.Any]) -> tuple[User, ...]:
    """All users; keys at the top of the document are those of core."""
    users = [_user(entry) for entry in data.get("users", ())]
    keys = tuple(data.get("ssh_authorized_keys", ()))
    if not keys:
        return tuple(users)
    for number, user in enumerate(users):
        if user.name == "core":
            merged = tuple(dict.fromkeys((*keys, *user.ssh_authorized_keys)))
            users[number] = user._replace(ssh_authorized_keys=merged)
            return tuple(users)
    return (User("core", ssh_authorized_keys=keys), *users)


def variable_text(value: t.Any) -> str:
    """A setting as the original writes it; "" for what it leaves out: false, zero and nothing."""
    if isinstance(value, bool):
        return "true" if value else ""
    if isinstance(value, (int, float)):
        return f"{value:g}" if value else ""
    return str(value or "")


def section_variables(name: str, settings: t.Mapping[str, t.Any]) -> tuple[tuple[str, str], ...]:
    """Variables of a section in the original's order."""
    texts = ((what.env, variable_text(settings.get(key))) for key, what in schema.SECTIONS[name].keys.items())
    return tuple((variable, text) for variable, text in texts if text)


def build(data: t.Mapping[str, t.Any], addresses: t.Mapping[str, str] | None = None) -> Model:
    """The model of checked data, variables replaced."""
    coreos = data.get("coreos", {})
    files = tuple(_file(entry) for entry in data.get("write_files", ()))
    return Model(
        hostname=data.get("hostname", ""),
        hosts_localhost=data.get("manage_etc_hosts") == "localhost",
        users=_users(data),
        files=files,
        links=tuple(Link(_simple(entry["path"]), entry["target"]) for entry in data.get("links", ())),
        directories=tuple(_directory(entry) for entry in data.get("directories", ())),
        units=tuple(_units(coreos.get("units", ()), files)),
        sections={name: section_variables(name, coreos[name]) for name in schema.SECTIONS if coreos.get(name)},
        update={key: coreos["update"][key] for key in schema.UPDATE if coreos.get("update", {}).get(key)},
        oem={key: coreos["oem"][key] for key in schema.OEM if coreos.get("oem", {}).get(key)},
        addresses={key: value for key, value in (addresses or {}).items() if value},
        networks=tuple(_interface(entry) for entry in data.get("networks", ())),
        filesystems=tuple(Filesystem(**entry) for entry in data.get("filesystems", ())),
        downloads=tuple(Download(**entry) for entry in data.get("downloads", ())),
        packages=tuple(data.get("packages", ())),
        groups=tuple(dict.fromkeys(data.get("groups", ()))),
    )


# --- what it comes to on a disk -----------------------------------------------------------------------------------


def escape_environment(value: str) -> str:
    """A value for ``Environment="NAME=value"``, so that systemd reads what was written."""
    for char, escaped in (("\\", "\\\\"), ('"', '\\"'), ("%", "%%"), ("\n", "\\n"), ("\t", "\\t")):
        value = value.replace(char, escaped)
    return value


def section_drop_in(variables: t.Iterable[tuple[str, str]]) -> str:
    """The drop-in of a section."""
    return "[Service]\n" + "".join(f'Environment="{name}={escape_environment(value)}"\n' for name, value in variables)


def options_env(variables: t.Iterable[tuple[str, str]]) -> str:
    """flannel's file of variables; like the original's, it has no newline at its end."""
    return "\n".join(f"{name}={value}" for name, value in variables)


def update_conf(update: t.Mapping[str, str]) -> str:
    """The lines of update.conf for these settings, in order."""
    return environment_file(dict(sorted((schema.UPDATE[key].env, value) for key, value in update.items())))


def environment_lines(addresses: t.Mapping[str, str]) -> dict[str, str]:
    """What /etc/environment tells units about the machine's addresses, in the original's order."""
    return {f"COREOS_{name.upper()}": addresses[name] for name in sorted(schema.VARIABLES) if addresses.get(name)}


def environment_file(variables: t.Mapping[str, str], existing: str = "") -> str:
    """/etc/environment with these variables, the order of the others kept."""
    left = dict(variables)
    kept = []
    for line in existing.splitlines():
        name = line.partition("=")[0].strip()
        kept.append(f"{name}={left.pop(name)}" if name in left else line)
    return "".join(f"{line}\n" for line in [*kept, *(f"{name}={value}" for name, value in left.items())])


def oem_release(oem: t.Mapping[str, str]) -> str:
    """/etc/oem-release in the original's order, "" when there is no id."""
    if not oem.get("id"):
        return ""
    quoted = ("name", "home_url", "bug_report_url")
    lines = [f'{key.upper()}="{oem.get(key, "")}"' if key in quoted else f"{key.upper()}={oem.get(key, '')}"
             for key in ("id", "version_id", "name", "home_url", "bug_report_url")]  # fmt: skip
    return "".join(f"{line}\n" for line in lines)


def unit_files(model: Model, runtime: bool) -> tuple[Unit, ...]:
    """All units with what the sections add to them, each once.

    :param runtime: the sections' settings go below /run, as the original puts them, which writes them at each boot
    """
    units = list(model.units) + network_units(model.networks)
    added = []
    for name, section in schema.SECTIONS.items():
        variables = model.sections.get(name)
        if variables and not (runtime and section.file):
            added.append(
                Unit(section.unit, drop_ins=(DropIn(SECTION_DROP_IN, section_drop_in(variables)),), runtime=runtime)
            )
    return (*units, *added)


def merged_units(model: Model) -> tuple[Unit, ...]:
    """All units, one entry a name, for dialects that write them once: everything is below /etc."""
    by_name: dict[str, Unit] = {}
    for unit in unit_files(model, runtime=False):
        unit = unit._replace(runtime=False)
        if unit.name in by_name:
            first = by_name[unit.name]
            unit = first._replace(drop_ins=(*first.drop_ins, *unit.drop_ins))
        by_name[unit.name] = unit
    return tuple(by_name.values())


def system_files(model: Model, update_path: str = "/etc/coreos/update.conf", runtime: bool = False) -> tuple[File, ...]:
    """The files that follow from settings, those that are named in the model left out.

    :param runtime: as of `unit_files`
    """
    files = []
    if model.hosts_localhost:
        files.append(File("/etc/hosts", f"127.0.0.1 {model.hostname or 'localhost'}\n".encode()))
    if oem_release(model.oem):
        files.append(File("/etc/oem-release", oem_release(model.oem).encode()))
    if model.update:
        files.append(File(update_path, update_conf(model.update).encode(), append=True))
    for name, variables in model.sections.items():
        if runtime and schema.SECTIONS[name].file:
            files.append(File(schema.SECTIONS[name].file, options_env(variables).encode()))
    environment = environment_lines(model.addresses)
    if environment and not any(file.path == "/etc/environment" for file in model.files):
        files.append(File("/etc/environment", environment_file(environment).encode(), append=True))
    return tuple(files)


def settled(model: Model, ours: t.Iterable[File]) -> list[File]:
    """Our files and those of the user, who wins where both have one, whatever stands there."""
    taken = {one.path for one in model.files} | {path for path, *_rest in (*model.links, *model.directories)}
    return [*(file for file in ours if file.path not in taken), *model.files]


# --- networks -----------------------------------------------------------------------------------------------------


def ip_version(text: str) -> int:
    """4 or 6; 0 for what is no address."""
    try:
        return ipaddress.ip_address(text).version
    except ValueError:
        return 0


def network_units(networks: t.Sequence[Interface]) -> list[Unit]:
    """systemd-networkd's files. They sort before the distribution's own."""
    units = []
    for one in networks:
        if one.bond_mode:
            units.append(
                Unit(f"10-{one.key}.netdev", f"[NetDev]\nName={one.name}\nKind=bond\n\n[Bond]\nMode={one.bond_mode}\n")
            )
        if one.vlan_id:
            units.append(
                Unit(f"10-{one.key}.netdev", f"[NetDev]\nName={one.name}\nKind=vlan\n\n[VLAN]\nId={one.vlan_id}\n")
            )
    for one in networks:
        units.append(Unit(f"10-{one.key}.network", _network_file(one, networks)))
    return units


def _network_file(one: Interface, networks: t.Sequence[Interface]) -> str:
    lines = ["[Match]", f"Name={one.name}", ""]
    if one.mac and not one.bond_mode and not one.vlan_id:
        # VLANs and bonds have the address of what they are on, and the type vlan or bond
        lines = ["[Match]", f"MACAddress={one.mac}", "Type=ether wlan", ""]
    if one.mtu:
        lines += ["[Link]", f"MTUBytes={one.mtu}", ""]
    lines.append("[Network]")
    if one.bond:
        lines.append(f"Bond={one.bond}")
    elif one.dhcp:
        lines.append("DHCP=yes")
    else:
        # waiting for advertisements that do not come keeps network-online.target for 13 s
        lines += ["DHCP=no", "IPv6AcceptRA=no"]
        # neighbor discovery of IPv6 needs a link-local address
        lines += [] if any(":" in address for address in one.addresses) else ["LinkLocalAddressing=no"]
    lines += [f"Address={address}" for address in one.addresses]
    # the short form, where it works, so that the files of running hosts stay as they are and networkd is not restarted
    short = one.gateway if one.gateway and not one.needs_on_link(one.gateway) else ""
    lines += [f"Gateway={short}"] if short else []
    lines += [f"DNS={server}" for server in one.dns]
    lines += [f"VLAN={other.name}" for other in networks if other.vlan_id and other.vlan_link == one.name]
    for route in one.all_routes():
        if not (short and route == _route("default", short)):
            lines += ["", "[Route]", f"Destination={route.to}", f"Gateway={route.via}" if route.via else "Scope=link"]
            lines += ["GatewayOnLink=yes"] if one.needs_on_link(route.via) else []
    return "".join(f"{line}\n" for line in lines)
