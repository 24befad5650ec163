# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Three dialects of one description: CoreOS and Flatcar cloud-config, Ignition 3.3, cloud-init's three files. Pure."""

from __future__ import annotations

import base64
import functools
import gzip
import hashlib
import ipaddress
import json
import re
import typing as t

from . import model as models
from . import schema, tree
from .model import File, Interface, Model, Route, Unit

try:
    import yaml
except ImportError:  # the module says so
    yaml = None  # type: ignore[assignment]

IGNITION_VERSION = "3.3.0"
_AT_BOOT = "/etc/systemd/system/multi-user.target.wants/"
_SMALL = 256  # bytes below which packing a file makes it larger


@functools.lru_cache
def _dumper() -> t.Any:
    """A YAML writer that sets texts of several lines as blocks."""
    base = getattr(yaml, "CSafeDumper", yaml.SafeDumper)

    class Dumper(base):  # type: ignore[misc, valid-type]
        """Ours alone, as it gets a representer of its own."""

        def ignore_aliases(self, data: t.Any) -> bool:
            """No anchors, which the original's reader does not know everywhere."""
            return True

    def text(dumper: t.Any, value: str) -> t.Any:
        style = "|" if "\n" in value.rstrip("\n") or value.endswith("\n") else None
        return dumper.represent_scalar("tag:yaml.org,2002:str", value, style=style)

    Dumper.add_representer(str, text)
    return Dumper


def to_yaml(value: t.Any) -> str:
    """YAML that says the same to readers of version 1.1, of 1.2, and of Go."""
    return str(
        yaml.dump(value, Dumper=_dumper(), default_flow_style=False, sort_keys=False, allow_unicode=True, width=10**6)
    )


# --- CoreOS -------------------------------------------------------------------------------------------------------


def coreos(data: t.Mapping[str, t.Any], model: Model, resolved: bool = True) -> str:
    """A cloud-config for CoreOS and Flatcar, with underscores, whose agents write what it says.

    :param data: checked data
    :param resolved: variables were replaced; what looks like one is text
    """
    inner = dict(data.get("coreos", {}))
    for name, section in schema.SECTIONS.items():
        # the agent puts values into Environment="" as they are
        if name in inner and not section.file:
            inner[name] = {
                key: models.escape_environment(value) if isinstance(value, str) else value
                for key, value in inner[name].items()
            }
    networks = ({"name": unit.name, "content": unit.content} for unit in models.network_units(model.networks))
    units = [*inner.get("units", ()), *networks]
    if units:
        inner["units"] = units
    ordered = {key: data[key] for key in schema.DOCUMENT if key in data and key != "coreos"}
    if inner:
        ordered["coreos"] = inner
    if resolved:
        # what looks like a variable to the machine's agent is protected from it
        ordered = tree.replaced(ordered, re.compile(r"\$(?=(?:public|private)_ipv[46])"), r"\\$")
    return f"{schema.HEADER}\n\n{to_yaml(ordered) if ordered else ''}"


# --- Ignition -----------------------------------------------------------------------------------------------------


def _source(content: bytes) -> dict[str, str]:
    packed = gzip.compress(content, 9, mtime=0) if len(content) > _SMALL else content
    if len(packed) < len(content):
        return {"source": "data:;base64," + base64.b64encode(packed).decode(), "compression": "gzip"}
    return {"source": "data:;base64," + base64.b64encode(content).decode()}


def _ignition_file(file: File) -> dict[str, t.Any]:
    entry: dict[str, t.Any] = {"path": file.path, "mode": file.mode}
    if file.append:
        entry["append"] = [_source(file.content)]
    else:
        entry["overwrite"] = True
        entry["contents"] = _source(file.content)
    return {**entry, **_owners(file)}


def _ignition_download(one: models.Download) -> dict[str, t.Any]:
    contents = {"source": one.url, "verification": {"hash": f"sha256-{one.sha256}"}}
    return {"path": one.path, "mode": 0o644, "overwrite": True, "contents": contents}


def _owners(one: File | models.Directory) -> dict[str, t.Any]:
    names = {"user": one.owner, "group": one.group}
    return {
        key: {"id": int(name)} if name.isdigit() else {"name": name} for key, name in names.items() if name != "root"
    }


def _ignition_user(user: models.User) -> dict[str, t.Any]:
    names = {
        "passwd": "passwordHash", "gecos": "gecos", "homedir": "homeDir", "no_create_home": "noCreateHome",
        "primary_group": "primaryGroup", "no_user_group": "noUserGroup", "system": "system", "no_log_init": "noLogInit",
        "shell": "shell",
    }  # fmt: skip
    entry: dict[str, t.Any] = {"name": user.name}
    entry.update({new: getattr(user, old) for old, new in names.items() if getattr(user, old)})
    if user.groups:
        entry["groups"] = list(user.groups)
    if user.ssh_authorized_keys:
        entry["sshAuthorizedKeys"] = list(dict.fromkeys(user.ssh_authorized_keys))
    return entry


def _starts_at_boot(unit: Unit) -> bool:
    """The original runs its commands at each boot; elsewhere that is what an enabled unit does."""
    return not unit.is_network and not unit.mask and (unit.enable or unit.command in ("start", "restart"))


def _ignition_unit(unit: Unit) -> dict[str, t.Any]:
    entry: dict[str, t.Any] = {"name": unit.name}
    if unit.mask:
        return {**entry, "mask": True}
    if unit.content:
        entry["contents"] = unit.content
    if _starts_at_boot(unit) and unit.installs:
        entry["enabled"] = True
    if unit.drop_ins:
        entry["dropins"] = [{"name": one.name, "contents": one.content} for one in unit.drop_ins]
    return entry


def boot_links(units: t.Iterable[Unit]) -> list[models.Link]:
    """Links that start units which have no [Install] section of their own."""
    return [
        models.Link(_AT_BOOT + unit.name, f"/etc/systemd/system/{unit.file or unit.name}")
        for unit in units
        if _starts_at_boot(unit) and not unit.installs
    ]


def _boot_presets(links: t.Iterable[models.Link]) -> list[File]:
    """A preset for the units that links start: Fedora CoreOS's first boot removes the links of all others.

    Ignition's own "enabled" is a warning for a unit without [Install]. See findings/systemd-preset-static-unit.sh.
    """
    names = sorted({one.target.rpartition("/")[2] for one in links if one.path.startswith(_AT_BOOT)})
    text = "".join(f"enable {name}\n" for name in names)
    return [File("/etc/systemd/system-preset/25-flotilla.preset", text.encode())] if names else []


def mask_links(units: t.Iterable[Unit]) -> list[models.Link]:
    """Links to nothing that keep units from being read."""
    return [models.Link(f"{unit.directory}/{unit.name}", "/dev/null") for unit in units if unit.mask]


def escape_path(path: str) -> str:
    """A path as systemd names the unit that mounts it."""
    inner = "/".join(filter(None, path.split("/"))).encode()
    escaped = re.sub(rb"^\.|[^\w:./]", lambda match: b"\\x%02x" % match[0][0], inner)
    return escaped.decode().replace("/", "-") or "-"


def mount_units(model: Model) -> list[Unit]:
    """Units that mount the model's file systems at boot."""
    units = []
    for one in model.filesystems:
        if one.format == "swap":
            text = f"[Swap]\nWhat={one.device}\n\n[Install]\nRequiredBy=swap.target\n"
            units.append(Unit(f"{escape_path(one.device)}.swap", text, enable=True))
            continue
        text = (
            f"[Unit]\nRequires=systemd-fsck@{escape_path(one.device)}.service\n"
            f"After=systemd-fsck@{escape_path(one.device)}.service\n\n"
            f"[Mount]\nWhere={one.path}\nWhat={one.device}\nType={one.format}\n\n"
            "[Install]\nRequiredBy=local-fs.target\n"
        )
        units.append(Unit(f"{escape_path(one.path)}.mount", text, enable=True))
    return units


def ignition(model: Model) -> str:
    """An Ignition 3.3 configuration as JSON."""
    units = [*models.merged_units(model), *mount_units(model)]
    networks = [unit for unit in units if unit.is_network]
    system = models.system_files(model, "/etc/flatcar/update.conf")
    ours = [*system, *(file for unit in networks for file in unit_paths(unit))]
    if model.hostname:
        ours.append(File("/etc/hostname", f"{model.hostname}\n".encode()))
    links = {one.path: one for one in (*boot_links(units), *mask_links(networks), *model.links)}
    files = models.settled(model, [*ours, *_boot_presets(links.values())])
    storage: dict[str, t.Any] = {
        "directories": [{"path": one.path, "mode": one.mode, **_owners(one)} for one in model.directories],
        "files": [*map(_ignition_file, files), *map(_ignition_download, model.downloads)],
        "links": [{"path": one.path, "target": one.target, "overwrite": True} for one in links.values()],
        "filesystems": [
            {
                "device": one.device,
                "format": one.format,
                **({"path": one.path} if one.format != "swap" else {}),
                **({"label": one.label} if one.label else {}),
                **({"wipeFilesystem": True} if one.wipe else {}),
            }
            for one in model.filesystems
        ],
    }
    document: dict[str, t.Any] = {
        "ignition": {"version": IGNITION_VERSION},
        "passwd": {
            "groups": [{"name": name, "system": True} for name in model.groups],
            "users": [_ignition_user(user) for user in model.users],
        },
        "storage": {key: value for key, value in storage.items() if value},
        "systemd": {"units": [_ignition_unit(unit) for unit in units if not unit.is_network]},
    }
    document["passwd"] = {key: value for key, value in document["passwd"].items() if value}
    kept = {key: value for key, value in document.items() if key == "ignition" or any(value.values())}
    return json.dumps(kept, separators=(",", ":"), ensure_ascii=False) + "\n"


# --- cloud-init ---------------------------------------------------------------------------------------------------


def _cloud_init_file(file: File) -> dict[str, t.Any]:
    entry: dict[str, t.Any] = {
        "path": file.path,
        "permissions": f"0{file.mode:o}",
        "owner": f"{file.owner}:{file.group}",
    }
    try:
        text = file.content.decode("utf-8")
    except UnicodeDecodeError:
        text = ""
    if len(file.content) > 4096 or (file.content and not _plain(text)):
        entry["encoding"] = "gz+b64"
        entry["content"] = base64.b64encode(gzip.compress(file.content, 9, mtime=0)).decode()
    else:
        entry["content"] = text
    if file.append:
        entry["append"] = True
    if file.owner != "root" or file.group != "root":
        # written once packages are installed and users are made, which owns them
        entry["defer"] = True
    return entry


def _plain(text: str) -> bool:
    """Whether YAML carries the text as a block, as it is."""
    return bool(text) and all(
        char == "\n" or char == "\t" or (char.isprintable() and char != "\ufeff") for char in text
    )


def _cloud_init_user(user: models.User) -> dict[str, t.Any]:
    same = ("gecos", "homedir", "no_create_home", "primary_group", "no_user_group", "system", "no_log_init", "shell")
    entry: dict[str, t.Any] = {"name": user.name, **{key: getattr(user, key) for key in same if getattr(user, key)}}
    if user.name == "core":
        # what the user core is on CoreOS and Flatcar
        entry.setdefault("shell", "/bin/bash")
        entry["sudo"] = "ALL=(ALL) NOPASSWD:ALL"
    if user.groups:
        entry["groups"] = ",".join(user.groups)
    entry["lock_passwd"] = not user.passwd
    if user.passwd:
        entry["hashed_passwd"] = user.passwd
    if user.ssh_authorized_keys:
        entry["ssh_authorized_keys"] = list(dict.fromkeys(user.ssh_authorized_keys))
    return entry


def unit_paths(unit: Unit) -> list[File]:
    """Files of a unit: its own and its drop-ins."""
    files = [File(f"{unit.directory}/{unit.name}", unit.content.encode())] if unit.content is not None else []
    files += [File(f"{unit.directory}/{unit.name}.d/{one.name}", one.content.encode()) for one in unit.drop_ins]
    return [] if unit.mask else files


def _commands(model: Model, units: t.Sequence[Unit]) -> list[list[str]]:
    """What to run once all files are there, in the original's order."""
    commands: list[list[str]] = []
    for link in (*model.links, *mask_links(units)):
        commands += [["mkdir", "-p", link.path.rpartition("/")[0] or "/"], ["ln", "-sfn", link.target, link.path]]
    enabled = [unit.name for unit in units if unit.enable and not unit.is_network and not unit.mask]
    # cloud-init runs commands once for an instance, the original at each boot
    enabled += [
        unit.name for unit in units if unit.command in ("start", "restart") and not unit.enable and unit.installs
    ]
    # One by one: of several, systemctl enables none as soon as the system lacks one.
    commands += [["systemctl", "--no-reload", "enable", name] for name in dict.fromkeys(enabled)]
    for link in boot_links(units):
        commands += [["mkdir", "-p", link.path.rpartition("/")[0]], ["ln", "-sfn", link.target, link.path]]
    if any(not unit.is_network for unit in units):
        commands.append(["systemctl", "daemon-reload"])
    if any(unit.is_network for unit in model.units):
        commands.append(["systemctl", "restart", "systemd-networkd.service"])
    # without waiting: a member of etcd is up once the others are, and this is the boot they all wait in
    commands += [
        ["systemctl", "--no-block", unit.command, unit.name] for unit in units if unit.command and not unit.mask
    ]
    return commands


def _directory_commands(model: Model) -> tuple[list[list[str]], list[list[str]]]:
    """What makes directories: root's before files are written, others once their owners are there."""
    early: list[list[str]] = []
    late: list[list[str]] = []
    for one in model.directories:
        command = ["install", "-d", "-m", f"0{one.mode:o}", "-o", one.owner, "-g", one.group, one.path]
        (early if one.owner == one.group == "root" else late).append(command)
    return early, late


#: Programs that make file systems, with their option for the label.
_MAKERS = {
    "ext4": (["mkfs.ext4", "-q"], "-L"),
    "xfs": (["mkfs.xfs", "-q"], "-L"),
    "btrfs": (["mkfs.btrfs", "-q"], "-L"),
    "vfat": (["mkfs.vfat", "-I"], "-n"),
    "swap": (["mkswap"], "-L"),
}
#: blkid ends with 2 when a device holds nothing that it knows: neither data of any kind nor a table of partitions.
_MAKE_ON_EMPTY = 'test -e "$0" || udevadm settle; blkid -p "$0"; test $? -ne 2 || "$@"'


def _filesystem_commands(one: models.Filesystem) -> list[list[str]]:
    """What makes a file system before it is mounted, at each boot, and only where nothing is.

    cloud-init's own fs_setup formats a whole device without a look at it, and does so for each new instance-id: after
    each change of the description.
    """
    maker, label = _MAKERS[one.format]
    make = ["sh", "-c", _MAKE_ON_EMPTY, one.device, *maker, *([label, one.label] if one.label else []), one.device]
    # once in the life of the machine, whatever its instance-id, and never what is mounted
    name = f"flotilla{one.device.replace('/', '_')}"
    return [*([["cloud-init-per", "once", name, "wipefs", "--all", one.device]] if one.wipe else []), make]


def cloud_init(model: Model) -> dict[str, str]:
    """cloud-init's documents: user-data, meta-data, network-config. The instance-id names their content."""
    networks = {unit.name for unit in models.network_units(model.networks)}
    units = [unit for unit in models.merged_units(model) if unit.name not in networks]
    files = [file for file in models.system_files(model) if file.path != "/etc/hosts"]
    files = models.settled(model, [*files, *(file for unit in units for file in unit_paths(unit))])
    document: dict[str, t.Any] = {}
    if model.hostname:
        document["hostname"] = model.hostname
        document["preserve_hostname"] = False
    if model.hosts_localhost:
        document["manage_etc_hosts"] = "localhost"
    lists = {
        "groups": list(model.groups),
        "users": [_cloud_init_user(user) for user in model.users],
        "packages": list(model.packages),
    }
    document.update({key: value for key, value in lists.items() if value})
    if model.filesystems:
        document["mounts"] = [
            [one.device, "none", "swap", "sw", "0", "0"]
            if one.format == "swap"
            else [one.device, one.path, one.format, "defaults,nofail", "0", "2"]
            for one in model.filesystems
        ]
    early, late = _directory_commands(model)
    makers = [command for one in model.filesystems for command in _filesystem_commands(one)]
    early = [*_network_commands(model.networks), *makers, *early]
    if early:
        document["bootcmd"] = early
    if files:
        document["write_files"] = [_cloud_init_file(file) for file in files]
    commands = [*late, *_commands(model, units)]
    if commands:
        document["runcmd"] = commands
    user_data = f"{schema.HEADER}\n\n{to_yaml(document or {})}"
    network = network_config(model.networks)
    digest = hashlib.sha256(f"{user_data}\0{network}\0{model.hostname}".encode("utf-8", "surrogatepass")).hexdigest()
    meta = {"instance-id": f"i-{digest[:17]}"}
    if model.hostname:
        meta["local-hostname"] = model.hostname
    return {"user-data": user_data, "meta-data": to_yaml(meta), "network-config": network}


def network_config(networks: t.Sequence[Interface]) -> str:
    """cloud-init's network-config, version 2; without interfaces, cloud-init is told to leave the network alone."""
    if not networks:
        return to_yaml({"version": 2, "config": "disabled"})
    document: dict[str, t.Any] = {"version": 2}
    for one in networks:
        entry = _interface_entry(one)
        kind = "ethernets"
        if one.bond_mode:
            kind = "bonds"
            entry["interfaces"] = [other.key for other in networks if other.bond == one.name]
            entry["parameters"] = {"mode": one.bond_mode}
        elif one.vlan_id:
            kind = "vlans"
            entry.update(id=one.vlan_id, link=one.vlan_link)
        elif one.mac:
            # without a name of its own, cloud-init looks for an interface that is called as the entry is
            entry.update({"match": {"macaddress": one.mac.lower()}, "set-name": one.key})
        document.setdefault(kind, {})[one.key] = entry
    return to_yaml(document)


def _gateway(route: Route) -> str:
    """The route's gateway for cloud-init, whose renderer for ifupdown fails on a route without one."""
    return route.via or ("::" if route.version == 6 else "0.0.0.0")


def _outside_gateways(one: Interface) -> dict[int, Route]:
    """Return, by IP version, the default route of static addresses whose gateway is in none of their prefixes.

    cloud-init must get it as a gateway, not as a route: for ifupdown it writes routes without their interface, and the
    kernel refuses those.
    """
    defaults = [route for route in one.all_routes() if route.is_default and route.via and one.addresses]
    return {route.version: route for route in defaults if not one.is_in_subnet(route.via)}


def _interface_entry(one: Interface) -> dict[str, t.Any]:
    """What all kinds of interfaces have in common."""
    gateways = _outside_gateways(one)
    routes = [
        {
            "to": route.to,
            "via": _gateway(route),
            **({} if route.via else {"scope": "link"}),
            **({"on-link": True} if one.needs_on_link(route.via) else {}),
        }
        for route in one.all_routes()
        if route not in gateways.values()
    ]
    more: dict[str, t.Any] = {
        "addresses": list(one.addresses),
        **{f"gateway{version}": route.via for version, route in gateways.items()},
        "routes": routes,
        "nameservers": {"addresses": list(one.dns)} if one.dns else None,
        "mtu": one.mtu,
    }
    return {"dhcp4": one.dhcp, **{key: value for key, value in more.items() if value}}


def network_data(networks: t.Sequence[Interface]) -> dict[str, t.Any]:
    """Return OpenStack's network_data.json for a config drive, which cannot name a bond or a VLAN."""
    links = [
        {
            "id": one.key,
            "name": one.key,
            "type": "phy",
            "ethernet_mac_address": one.mac.lower() or None,
            **({"mtu": one.mtu} if one.mtu else {}),
        }
        for one in networks
    ]
    entries = [entry for one in networks for entry in _network_data_entries(one)]
    named = [{**one, "id": f"network{number}"} for number, one in enumerate(entries)]
    return {"links": links, "networks": named, "services": []}


def _network_data_entries(one: Interface) -> list[dict[str, t.Any]]:
    """Return an entry of ``networks`` for each address of the interface, or one for DHCP."""
    gateways = _outside_gateways(one)
    routes = [_network_data_route(route) for route in one.all_routes() if route not in gateways.values()]
    entries: list[dict[str, t.Any]] = [{"type": "ipv4_dhcp"}] if one.dhcp else []
    for address in map(ipaddress.ip_interface, one.addresses):
        entries.append(
            {"type": f"ipv{address.version}", "ip_address": str(address.ip), "netmask": str(address.netmask)}
        )
        if address.version in gateways:
            entries[-1]["gateway"] = gateways.pop(address.version).via
    # routes and name servers are the interface's, whichever address they stand with
    for entry in entries[:1]:
        entry.update(routes=routes, dns_nameservers=list(one.dns))
    return [{"link": one.key, **{key: value for key, value in entry.items() if value}} for entry in entries]


def _network_data_route(route: Route) -> dict[str, str]:
    network = ipaddress.ip_network(route.to)
    return {"network": str(network.network_address), "netmask": str(network.netmask), "gateway": _gateway(route)}


#: Adds a route unless it is there. Arguments: -4 or -6, then the route in the words of ip-route(8).
_ADD_ROUTE = 'test -n "$(ip "$0" route show exact "$@")" || ip "$0" route append "$@"'
#: Adds the name servers in its arguments unless they are in use, by whatever looks after /etc/resolv.conf.
_ADD_NAME_SERVERS = """\
for server; do
  grep -qsxF "nameserver $server" /etc/resolv.conf /run/systemd/resolve/resolv.conf || missing=yes
done
test -n "$missing" || exit 0
if test -e /run/systemd/resolve/resolv.conf || readlink /etc/resolv.conf | grep -q systemd/resolve; then
  mkdir -p /run/systemd/resolved.conf.d
  printf '[Resolve]\\nDNS=%s\\n' "$*" >/run/systemd/resolved.conf.d/flotilla.conf
  systemctl --no-block try-restart systemd-resolved.service
elif command -v resolvconf >/dev/null; then
  printf 'nameserver %s\\n' "$@" | resolvconf -a lo.flotilla
else
  # dhcpcd and dhclient rewrite resolv.conf for each lease, and read these two files then
  printf 'nameserver %s\\n' "$@" >/etc/resolv.conf.head
  mkdir -p /etc/dhcp/dhclient-enter-hooks.d
  echo "new_domain_name_servers=\\"$* \\$new_domain_name_servers\\"" >/etc/dhcp/dhclient-enter-hooks.d/flotilla
  text=$(cat /etc/resolv.conf.head /etc/resolv.conf 2>/dev/null | awk '!seen[$0]++')
  echo "$text" >/etc/resolv.conf
fi
"""


def _network_commands(networks: t.Sequence[Interface]) -> list[list[str]]:
    """Return commands for each boot that add the routes and name servers which cloud-init's renderers may lose.

    No network-config gets all of them through all renderers. For ifupdown, routes by a gateway outside the prefix are
    lost, and name servers are lost with DHCP or without resolvconf. For netplan, a config drive loses both with DHCP.
    """
    commands = [
        [
            "sh",
            "-c",
            _ADD_ROUTE,
            f"-{route.version}",
            route.to,
            *(["via", route.via] if route.via else []),
            "dev",
            one.key,
        ]
        for one in networks
        for route in one.all_routes()
        if not (route.via and one.is_in_subnet(route.via))
    ]
    servers = dict.fromkeys(str(ipaddress.ip_address(server)) for one in networks for server in one.dns)
    return [*commands, *([["sh", "-c", _ADD_NAME_SERVERS, "sh", *servers]] if servers else [])]


def boot_arguments(networks: t.Sequence[Interface], hostname: str = "") -> list[str]:
    """Return the kernel arguments that set up these interfaces in dracut's initramfs. None mean DHCP."""
    arguments = []
    for one in networks:
        if one.bond_mode:
            parts = ",".join(other.key for other in networks if other.bond == one.name)
            arguments.append(f"bond={one.name}:{parts}:mode={one.bond_mode}")
        if one.vlan_id:
            arguments.append(f"vlan={one.name}:{one.vlan_link}")
        if one.mac and not one.bond_mode and not one.vlan_id:
            arguments.append(f"ifname={one.key}:{one.mac.lower()}")
        routes = one.all_routes()
        gateways = {route.version: route for route in routes if route.is_default and route.via and one.addresses}
        for address in map(ipaddress.ip_interface, one.addresses):
            mask = address.network.prefixlen if address.version == 6 else address.netmask
            gateway = gateways[address.version].via if address.version in gateways else ""
            arguments.append(
                f"ip={_bracketed(str(address.ip))}::{_bracketed(gateway)}:{mask}:{hostname}:{one.key}:none"
            )
        if one.dhcp:
            arguments.append(f"ip={one.key}:dhcp")
        arguments += [
            f"rd.route={_bracketed(route.to)}:{_bracketed(route.via)}:{one.key}"
            for route in routes
            if route not in gateways.values()
        ]
        arguments += [f"nameserver={server}" for server in one.dns]
    return arguments


def _bracketed(address: str) -> str:
    """An address or network as dracut reads it between colons."""
    return f"[{address}]" if ":" in address else address
