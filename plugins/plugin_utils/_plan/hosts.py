# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What decisions are made from: the hosts of an inventory, what they are, and what the roles' variables ask of them."""

from __future__ import annotations

import dataclasses
import functools
import ipaddress
import os
import typing as t

from ...module_utils._common.layout import Layout
from . import distributions

Values = t.Mapping[str, t.Any]

#: RFC 1918 and RFC 6598.
PRIVATE_NETWORKS = tuple(map(ipaddress.ip_network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10")))


@dataclasses.dataclass(frozen=True)
class Host:
    """One host of the inventory.

    :ivar values: the collection's public variables; of a host that takes no part in the play only some
    :ivar facts: what ``flotilla.cluster.host_info`` returned, {} for a host that was not looked at
    :ivar errors: what is wrong with variables by themselves, by role
    :ivar answered_at: the controller's clock when the host had answered
    :ivar member: what ``etcd_cluster_info`` saw from there, None when it was not asked
    :ivar role: the role that runs on the host and has asked last, "" when a play asks for several
    :ivar signed: certificates that were signed for the host in this play, by name
    """

    name: str
    values: Values
    facts: Values = dataclasses.field(default_factory=dict)
    errors: t.Mapping[str, t.Sequence[str]] = dataclasses.field(default_factory=dict)
    answered_at: float = 0.0
    role: str = ""
    member: Values | None = None
    signed: Values | None = None

    @property
    def packages(self) -> t.Mapping[str, str]:
        """The versions of those that the host has, or that its bundle stands for."""
        own, bundled = self.facts.get("packages", {}), self.facts.get("bundled")
        return t.cast("t.Mapping[str, str]", {**bundled, **own} if bundled else own)

    @property
    def layout(self) -> Layout:
        return Layout(**self.facts.get("layout", {}))

    @property
    def takes_packages(self) -> bool:
        """Whether packages can be installed."""
        return not self.facts.get("usr_read_only")

    @property
    def credentials(self) -> Values:
        """What the host has of its cluster's secrets and certificates; {} for a host that was not inspected."""
        return t.cast("Values", self.facts.get("credentials", {}))

    @property
    def has_apt(self) -> bool:
        return bool(self.facts.get("package_format", "deb") == "deb")

    def called(self, package: str) -> list[str]:
        """The packages of this host's distribution that stand for one of Debian 12."""
        if package in self.facts.get("bundled", ()):
            return [package]
        names = {**distributions.names(self.facts.get("os", {})), **self.values.get("bootstrap_package_names", {})}
        there = names.get(package, [package]) or []
        return [str(name) for name in (there if isinstance(there, list) else [there])]

    def missing(self, packages: t.Iterable[str]) -> list[str]:
        """Those of the packages that the host lacks, each once and by the names of its distribution."""
        wanted = dict.fromkeys(name for package in packages for name in self.called(package))
        return [name for name in wanted if name not in self.packages]

    def lacking(self, packages: t.Iterable[str]) -> list[str]:
        """Return the packages that are not installed, under the given names, which role bootstrap takes."""
        return [package for package in packages if self.missing([package])]

    def version(self, package: str) -> str:
        """The version that the host has of a package, "" for none."""
        return next((self.packages[name] for name in self.called(package) if name in self.packages), "")

    def path(self, name: str) -> Values:
        """What the host has at a path that was looked at."""
        return t.cast("Values", self.facts.get("paths", {}).get(name, {"kind": "absent", "text": "", "target": ""}))


@dataclasses.dataclass(frozen=True)
class Cluster:
    """All hosts together.

    :ivar playing: hosts that take part in the play
    :ivar forks: hosts that Ansible works for at the same time
    :ivar ordered: whether they take their turns in the order of ``playing``, which a play's ``order`` ends
    :ivar pattern: the play's keyword ``hosts``, after templating
    """

    hosts: t.Mapping[str, Host]
    groups: t.Mapping[str, t.Sequence[str]]
    playing: t.Sequence[str]
    forks: int = 5
    check_mode: bool = False
    ordered: bool = True
    pattern: t.Sequence[str] = ()

    def group(self, name: str) -> list[str]:
        return list(self.groups.get(name, ()))

    @property
    def late(self) -> t.Sequence[str]:
        """Hosts that may begin a task only when others have ended it, so that nobody may wait for them."""
        late = self.playing[self.forks :]
        return self.playing if late and not self.ordered else late

    @functools.cached_property
    def service_packages(self) -> frozenset[str]:
        """Packages that role P(flotilla.cluster.service#role) has installed on any host."""
        return frozenset(name for one in self.hosts.values() for name in one.path("service_packages")["text"].split())


@dataclasses.dataclass(frozen=True)
class Write:
    """A change of a file on the controller that only its owner may read. Without a text the file is removed."""

    path: str
    text: str | None = dataclasses.field(repr=False)


@dataclasses.dataclass(frozen=True)
class Hide:
    """Makes git ignore the files of a folder on the controller that match these patterns, unless they are encrypted.

    :ivar mode: of the folder, if it has to be created
    """

    folder: str
    patterns: tuple[str, ...] = ()
    mode: int = 0o700


@dataclasses.dataclass(frozen=True)
class Writing:
    """A decision that changes the controller's files, in this order, unless it has problems."""

    problems: list[str]
    writes: t.Sequence[Write | Hide]


class Controller(t.Protocol):
    """What decisions need of the controller's disk; a test has one in memory."""

    #: its clock when the decision began
    now: float

    def exists(self, path: str) -> bool:
        """Whether a file is there."""

    def locate(self, path: str) -> str:
        """Return the absolute path of a file, as modules take it."""

    def list_names(self, folder: str) -> list[str]:
        """Return the names in a folder; [] if it is not there, or closed."""

    def text(self, path: str) -> str:
        """Text of a file, "" when it is not there."""

    def sha256(self, path: str) -> str:
        """Of a file, in hexadecimal digits; "" when it is not there."""

    def password(self, directory: str, name: str) -> str:
        """A password that is kept there, and made when it is first asked for."""

    def unkept(self, paths: t.Iterable[str]) -> list[str]:
        """A sentence for each reason why secrets at these paths could not be written, or would be lost."""

    def takes_note(self, path: str) -> bool:
        """Whether a file that is no secret, and that plays can do without, is written."""

    def writable(self, path: str) -> bool:
        """Whether a file that is needed during this play only can be written."""

    def secret_files(self) -> dict[str, bool]:
        """The paths of the cluster's secrets, each with whether it is encrypted."""

    def encrypts(self, path: str) -> bool:
        """Whether a secret that is written to this path is encrypted."""

    def new_secret(self) -> str:
        """A random password or key that is kept nowhere yet."""

    def host_keys(self, host: str, path: str) -> str:
        """The lines of a file of known hosts that are about a host."""

    def arguments(self) -> list[str]:
        """The command line of this run, without the program."""

    def program(self, name: str) -> str:
        """What runs on hosts, one of ``controller.PROGRAMS``, as ``host_service`` takes it in ``trees[].packed``."""

    def render(self, role: str, template: str, values: Values) -> str:
        """A template of a role with these values; a name without ``.j2`` is a file and taken as it is."""


def is_address(text: t.Any) -> bool:
    """Tell whether a value is an IPv4 or IPv6 address."""
    try:
        ipaddress.ip_address(str(text))
    except ValueError:
        return False
    return True


def canonical(value: t.Any) -> str:
    """An address as the kernel and other programs write it, of whose words it is compared with; a name as it is."""
    return str(ipaddress.ip_address(str(value))) if is_address(value) else str(value)


def address_of(host: str, variables: Values, address_variable: str, facts: Values | None = None) -> str:
    """Where other hosts reach this one, "" when that is not known.

    :arg address_variable: a role's own variable for it, which comes before ``bootstrap_address``
    """
    explicit = variables.get(address_variable) or variables.get("bootstrap_address")
    if explicit:
        return canonical(explicit)
    candidate = variables.get("ansible_host") or host
    if is_address(candidate):
        return canonical(candidate)
    return str((facts or {}).get("default_address") or "")


def in_url(address: str) -> str:
    """An address as it stands in a URL."""
    return f"[{address}]" if ":" in address else address


def address(host: Host, variable: str) -> str:
    """Where other hosts reach a host, by the rule that all roles follow."""
    return address_of(host.name, host.values, variable, host.facts)


def is_translated(host: Host, outer: str) -> bool:
    """Whether an address that is none of a host's own may lead to it by 1:1 NAT, as in many clouds.

    That is so if the host has a private address, and Ansible has reached it at the other one or that is a public one.
    """
    inner = str(host.facts.get("default_address") or "")
    if outer in host.facts.get("addresses", ()) or not (is_address(outer) and is_address(inner)):
        return False

    def is_private(text: str) -> bool:
        return any(ipaddress.ip_address(text) in network for network in PRIVATE_NETWORKS)

    reached_at = canonical(host.values.get("ansible_host") or host.name)
    return is_private(inner) and ":" not in outer and (outer == reached_at or not is_private(outer))


def listen_address(host: Host, variable: str) -> str:
    """Return the host's own address at which connections to the address of a variable arrive."""
    outer = address(host, variable)
    return str(host.facts["default_address"]) if is_translated(host, outer) else outer


def on_controller(path: str, here: str) -> str:
    """A path that a user gave, as modules take it: a relative one begins where the command was called. "" stays."""
    return path if not path or path.startswith("~") else os.path.join(here, path)
