# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is wrong with the settings of docker."""

from __future__ import annotations

import collections
import re
import typing as t

from . import addresses

Daemon = t.Mapping[str, t.Any]
Networks = t.Mapping[str, t.Sequence[t.Mapping[str, str]]]
# Interfaces that docker makes: what it has taken from a pool overlaps that pool, and has to.
OF_DOCKER = re.compile(r"^(docker\d+|docker_gwbridge|br-[0-9a-f]{12}|veth[0-9a-f]+|podman\d+|cni-podman\d+)$")
REGISTRY = re.compile(r"^([a-z0-9]([a-z0-9.-]*[a-z0-9])?|\[[0-9a-f:]+\])(:[0-9]{1,5})?$")
LISTEN = re.compile(r"^(\[([0-9a-fA-F:]+)\]|([0-9.]+)):([0-9]{1,5})$")
TLS_KEYS = ("tls", "tlsverify", "tlscacert", "tlscert", "tlskey")


# --- networks -------------------------------------------------------------------------------------------------


def _network(text: t.Any) -> t.Any:
    """The address and its network of "address/length", None for anything else."""
    return addresses.parse(text) if isinstance(text, str) and "/" in text else None


def pool_problems(pool: t.Any) -> t.Iterator[str]:
    """The form of one address pool."""
    base = pool.get("base") if isinstance(pool, t.Mapping) else None
    network = _network(base)
    if network is None or network.ip != network.network:
        yield (
            f"docker_address_pools has the base {base!r}, which is not a network: give one such as 10.200.0.0/16, with"
            " no host bits set"
        )
        return
    size, shortest, longest = str(pool.get("size")), network.prefixlen, 32 if network.version == 4 else 128
    if not size.isdigit() or not shortest <= int(size) < longest:
        yield (
            f"docker_address_pools cuts {base} into networks of /{pool.get('size')}: give a size from"
            f" {shortest} to {longest - 1}"
        )


def bridge_problems(bip: t.Any) -> t.Iterator[str]:
    """The form of the address of the bridge."""
    network = _network(bip)
    if network is None or network.ip == network.network or network.size < 4:
        yield f"docker_bridge_address is {bip!r}: give the bridge's own address and its network, such as 10.201.0.1/24"


def network_problems(daemon: Daemon, networks: Networks, present: Daemon) -> t.Iterator[str]:
    """Networks of containers that hosts have already, or that are there twice.

    :arg present: the settings that the engine has now
    """
    pools = daemon.get("default-address-pools") or []
    bip = daemon.get("bip")
    if not pools and not bip:
        return
    problems = [problem for pool in pools for problem in pool_problems(pool)]
    problems += bridge_problems(bip) if bip else []
    yield from problems
    if problems:
        return
    wanted = [("docker_address_pools has", pool["base"]) for pool in pools]
    wanted += [("docker_bridge_address is", bip)] if bip else []
    had = [present.get("bip"), *(pool.get("base") for pool in present.get("default-address-pools") or ())]
    for number, (name, text) in enumerate(wanted):
        for _other_name, other in wanted[:number]:
            if addresses.overlap(_network(text), _network(other)):
                yield f"{name} {text}, which overlaps {other}, which also supplies container addresses: keep one"
        yield from _taken(name, text, networks, text in had)


def _taken(name: str, text: str, networks: Networks, is_in_use: bool) -> t.Iterator[str]:
    """Networks of hosts that one of containers overlaps, a sentence for each. One in use stays under a wider route."""
    wanted = _network(text)
    places_of: dict[str, list[str]] = collections.defaultdict(list)
    for host, entries in networks.items():
        for entry in entries:
            known = _network(entry["network"])
            if known is None or addresses.is_default(known) or OF_DOCKER.match(entry["interface"]):
                continue
            if addresses.overlap(wanted, known) and not (is_in_use and addresses.is_wider(known, wanted)):
                places_of[entry["network"]].append(f"{entry['interface']} of {host}")
    for network, places in places_of.items():
        yield (
            f"{name} {text}, which overlaps {network} ({', '.join(places)}): containers could not reach that network;"
            " choose one that no host uses"
        )


# --- registries -----------------------------------------------------------------------------------------------


def registry_problems(registries: t.Sequence[t.Mapping[str, t.Any]]) -> t.Iterator[str]:
    """Names and credentials of registries."""
    names = [str(registry.get("name") or "") for registry in registries]
    for name in sorted({name for name in names if names.count(name) > 1}):
        yield f"docker_registries has {name!r} more than once: keep one entry"
    for name, registry in zip(names, registries, strict=True):
        if not REGISTRY.match(name):
            yield (
                f"docker_registries has the name {name!r}: give it as it appears in image names, such as"
                " registry.example:5000, without a scheme and a path"
            )
        if bool(registry.get("username")) != bool(registry.get("password")):
            missing = "password" if registry.get("username") else "username"
            yield f"docker_registries: {name} has no {missing}: give both username and password, or neither"
        if ":" in str(registry.get("username") or ""):
            yield f"docker_registries: the username of {name} contains a colon, which registries do not allow"
        authority = str(registry.get("ca") or "")
        if authority and "-----BEGIN CERTIFICATE-----" not in authority:
            yield (
                f"docker_registries: the ca of {name} is not a PEM certificate: give its text, for example by"
                " lookup('ansible.builtin.file', PATH)"
            )


def mirror_problems(daemon: Daemon) -> t.Iterator[str]:
    """Mirrors that are asked without TLS."""
    insecure = [str(name) for name in daemon.get("insecure-registries") or []]
    for mirror in daemon.get("registry-mirrors") or []:
        scheme, _separator, rest = str(mirror).partition("://")
        host = rest.partition("/")[0]
        if not rest or scheme not in ("http", "https"):
            yield f"docker_registry_mirrors has {mirror!r}: give a URL such as https://mirror.example"
        elif scheme == "http" and host not in insecure:
            yield (
                f"docker_registry_mirrors has {mirror!r}, whose responses could be altered in transit: use https, or"
                f" name {host} in insecure-registries of docker_daemon as well"
            )


# --- TCP ------------------------------------------------------------------------------------------------------


def listen_problems(daemon: Daemon, listen: str, addresses: t.Sequence[str]) -> t.Iterator[str]:
    """The port: one address of the host, and never without certificates on both sides."""
    if "hosts" in daemon:
        yield (
            'docker\'s configuration has the key "hosts", but the unit gives it on the command line already and docker'
            " would not start: leave it out and set docker_listen, which takes connections with a certificate only"
        )
    if not listen:
        return
    match = LISTEN.match(listen)
    if not match or not 0 < int(match.group(4)) < 65536:
        yield f"docker_listen is {listen!r}: give an address and a port such as 192.0.2.11:2376"
    elif addresses and (match.group(2) or match.group(3)) not in addresses:
        yield (
            f"docker_listen is {listen!r}, whose address is not one of the host's ({', '.join(addresses)}): access"
            " to that port is root access, so name the one address it is for"
        )
    given = [key for key in TLS_KEYS if key in daemon]
    if given:
        yield (
            f"docker's configuration has {' and '.join(given)}, which docker_listen sets by itself with the"
            " certificates of role pki: leave them out"
        )


# --- a docker that is there already -----------------------------------------------------------------------------

SNAPSHOTTER = "containerd-snapshotter"


def _places(daemon: Daemon, host: t.Mapping[str, t.Any]) -> t.Iterator[tuple[str, str, str]]:
    """Settings that say where docker finds what it has: the setting, its new value, the present one."""
    settings = {**host["settings"], **daemon}
    root = settings.get("data-root") or settings.get("graph") or "/var/lib/docker"
    if "data-root" not in host["flags"] and root != host["root"]:
        yield "data-root", root, host["root"]
    driver = daemon.get("storage-driver")
    if driver and host["drivers"] and driver not in host["drivers"]:
        yield "storage-driver", driver, " and ".join(host["drivers"])
    if "userns-remap" not in host["flags"] and bool(settings.get("userns-remap")) != host["remapped"]:
        yield "userns-remap", settings.get("userns-remap") or "off", "on" if host["remapped"] else "off"
    if (store := _next_store(daemon, host)) is not None and store != host["snapshotter"]:
        yield SNAPSHOTTER, str(store).lower(), str(host["snapshotter"]).lower()


def _next_store(daemon: Daemon, host: t.Mapping[str, t.Any]) -> bool | None:
    """Return whether docker may have containerd's image store after its next start; None if it keeps what it has."""
    asked = daemon.get("features", {})
    if asked is not None and SNAPSHOTTER not in asked and SNAPSHOTTER in (host["settings"].get("features") or ()):
        wanted = host["snapshotter_setting"]  # the administrator's own, which dockerd may not have read yet
    else:
        wanted = (asked or {}).get(SNAPSHOTTER)
    if wanted is None:
        # without the key that has switched it on, docker before 29 returns to its own store
        return False if host["snapshotter_setting"] else None
    return bool(wanted)


def host_problems(daemon: Daemon, host: t.Mapping[str, t.Any], probe_image: str = "") -> t.Iterator[str]:
    """Settings with which the host's docker would lose containers or images, or not start.

    :arg probe_image: the name of the image that the role makes again by itself
    """
    images = sum(name != probe_image for name in host["images"])
    counts = {"container": host["containers"], "volume": host["volumes"], "image": images}
    kept = [f"{count} {kind}{'s' * (count > 1)}" for kind, count in counts.items() if count]
    for key, wanted, present in _places(daemon, host) if kept else ():
        yield (
            f"docker has {' and '.join(kept)} here, and would not find them with {key} {wanted}, as it has {present}"
            f" now: keep {key} at {present} (docker_daemon), or remove them or move them by hand first"
        )
    if host["needs_iptables"] and daemon.get("firewall-backend") == "nftables":
        yield (
            "firewall-backend nftables would cut the containers here off from other machines, as a docker before 28 has"
            " made their network: set it after an update of docker and a reboot (reboot.yml -e reboot_always=true)"
        )
    if host["swarm"] and daemon.get("live-restore"):
        yield (
            "docker is part of a swarm here, and does not start with live-restore: set live-restore to false in"
            " docker_daemon for this host, or leave the swarm with 'docker swarm leave'"
        )
    for flag in host["flags"]:
        for key in {flag, f"{flag}s", f"{flag[:-1]}ies"} & set(daemon):
            yield (
                f"dockerd is started with --{flag}, and would not start with {key} in daemon.json as well: move the"
                " option from docker's unit or /etc/default/docker to /etc/docker/daemon.json, and restart docker"
            )


# Engines of which a host has one, and how to keep it.
ENGINES = {
    "docker.io": "set docker_engine to docker and leave out docker_repository_url",
    "docker-ce": "set docker_engine to docker",
    "podman-docker": "set docker_engine to podman",
}


def engine_problems(engine: str, packages: t.Container[str]) -> t.Iterator[str]:
    """Another engine than the one that is asked for."""
    for name, hint in ENGINES.items() if engine else ():
        # the command of Debian 13's docker.io is a package of its own, and podman-docker has one of that name
        parts = [name, "docker-cli"] if (name, engine) == ("docker.io", "podman-docker") else [name]
        there = [part for part in parts if part in packages]
        if name != engine and there:
            yield (
                f"the machine has {' and '.join(there)}, and {engine} would take its place, which does not see its"
                f" containers: {hint} to keep it, or drain the machine and 'apt-get remove {' '.join(there)}' first"
            )


# --- packages -----------------------------------------------------------------------------------------------------


def _fits(version: str, wanted: str) -> bool:
    return bool(version) and (
        not wanted or version == wanted or re.match(rf"(\d+:)?{re.escape(wanted)}($|[-~+])", version) is not None
    )


def packages_due(wanted: t.Mapping[str, t.Any], installed: t.Mapping[str, str]) -> list[str]:
    """Packages that a host lacks or has in another version than the one wanted; "" and None stand for any."""
    return [name for name, version in wanted.items() if not _fits(installed.get(name, ""), str(version or ""))]
