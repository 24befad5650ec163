# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Proxies as the user describes them: which hosts are served where, and with which certificates.

Pure. All machines have the certificates of a deployment in one folder, which fleetd fills from the cluster.
"""

from __future__ import annotations

import dataclasses
import re
import typing as t

HTTP, HTTPS = 80, 443
HOST = re.compile(r"(?=.{1,120}$)[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*")
# one word of a command line in a unit file that means nothing else there
_PLAIN = re.compile(r"[^\s\"'%$\\-][^\s\"'%$\\]{0,500}")
_SERVED = re.compile(r"^Line=use_backend \S+ if { req\.hdr\(host\),host_only -i (\S+) }$", re.MULTILINE)


@dataclasses.dataclass(frozen=True)
class Listen:
    service: str
    port: int
    host: str = ""
    tls: object = dataclasses.field(default=None, repr=False)
    address: str = ""
    mode: str = "http"


@dataclasses.dataclass(frozen=True)
class Acme:
    email: str = ""
    directory_url: str = ""
    ca_file: str = ""


@dataclasses.dataclass(frozen=True)
class Proxy:
    """An entry of C(service_proxies); the role's C(argument_specs.yml) says what each key means."""

    name: str
    program: str = ""
    listen: t.Sequence[Listen] = ()
    acme: Acme = Acme()
    template: str = ""
    metadata: t.Sequence[str] = ()
    trusted_proxies: t.Sequence[str] = ()

    @classmethod
    def of(cls, keys: t.Mapping[str, t.Any]) -> Proxy:
        """The proxy of a dictionary that fits the role's specification."""
        listen = [
            Listen(**{"port": HTTPS if one.get("tls") else HTTP, **one, "host": one.get("host", "").lower()})
            for one in keys.get("listen", ())
        ]
        return cls(**{**keys, "listen": listen, "acme": Acme(**keys.get("acme", {}))})


def group_of(deployment: str) -> str:
    """The group of files that holds the certificates of a deployment."""
    return f"{deployment}-tls"


def ports(proxy: Proxy) -> dict[tuple[str, int], list[Listen]]:
    """The entries of each address and port. Where there is HTTPS there is port 80, too, for those who ask there."""
    entries: dict[tuple[str, int], list[Listen]] = {}
    for entry in proxy.listen:
        entries.setdefault((entry.address, entry.port), []).append(entry)
        if entry.tls:
            entries.setdefault((entry.address, HTTP), [])
    return entries


def obtained(proxy: Proxy) -> list[str]:
    """The hosts that get their certificates from an authority."""
    return sorted({entry.host for entry in proxy.listen if entry.tls is True})


def files(proxies: t.Iterable[Proxy], deployment: str) -> list[dict[str, t.Any]]:
    """The certificates that users bring, as M(flotilla.cluster.fleet_file) takes them."""
    own = {entry.host: entry.tls for proxy in proxies for entry in proxy.listen if isinstance(entry.tls, t.Mapping)}
    return [
        {
            "name": f"{group_of(deployment)}/{host}.pem",
            # by its first line "fleetctl acme" knows that it is not from the authority
            "content": f"# from role service\n{str(tls['certificate']).rstrip()}\n{str(tls['key']).strip()}\n",
            "mode": "0400",
            "versioned": False,
        }
        for host, tls in own.items()
    ]


def _served(stored: t.Iterable[t.Mapping[str, t.Any]], group: str) -> set[str]:
    """Hosts that have HTTPS with a certificate of this group of files."""
    return {
        host
        for unit in stored
        for frontend in unit["content"].split("\nLine=frontend ")[1:]
        if f"/{group}/ " in frontend
        for host in _SERVED.findall(frontend)
    }


def new_sites(proxies: t.Iterable[Proxy], stored: t.Iterable[t.Mapping[str, t.Any]], deployment: str) -> list[str]:
    """Hosts that get their certificates from an authority, and have had no HTTPS until now."""
    return sorted({host for proxy in proxies for host in obtained(proxy)} - _served(stored, group_of(deployment)))


def changes(
    proxies: t.Sequence[Proxy], stored: t.Iterable[t.Mapping[str, t.Any]], deployment: str
) -> dict[str, list[str]]:
    """Names of the user's certificates for hosts that come (``new``) and stay (``replaced``), and of all that go.

    What an authority has given for a host that comes is kept for the next try, as it gives few.
    """
    group = group_of(deployment)
    before = {f"{group}/{host}.pem" for host in _served(stored, group)}
    entries = [entry for proxy in proxies for entry in proxy.listen]
    after = {f"{group}/{entry.host}.pem" for entry in entries if entry.tls}
    own = {file["name"] for file in files(proxies, deployment)}
    return {
        "new": sorted(own - before),
        "replaced": sorted(own & before),
        # a template may serve any host
        "old": [] if any(proxy.template for proxy in proxies) else sorted(before - after),
    }


def problems(proxy: Proxy, now: float) -> list[str]:
    """What is wrong with hosts and certificates, as sentences without the name of the proxy."""
    sentences = []
    for entry in proxy.listen:
        if entry.host or entry.tls:
            sentences += _entry_problems(entry, now)
    for (_address, port), entries in ports(proxy).items():
        hosts = [entry.host for entry in entries if entry.host]
        sentences += [
            f"listen holds host {host} more than once for port {port}: keep one"
            for host in sorted({host for host in hosts if hosts.count(host) > 1})
        ]
        if len({bool(entry.tls) for entry in entries if entry.host}) > 1:
            sentences.append(f"listen holds hosts with and without tls for port {port}: give them ports of their own")
    return sentences + _acme_problems(proxy)


def _entry_problems(entry: Listen, now: float) -> list[str]:
    host, tls, sentences = entry.host, entry.tls, []
    if not host:
        sentences.append(f"listen holds tls for service {entry.service} without a host: give it host")
    elif not HOST.fullmatch(host):
        sentences.append(f'listen holds host "{host}", which is no name such as shop.example (up to 120 characters)')
    if entry.mode == "tcp":
        sentences.append(f"listen holds host {host} with mode tcp, in which a host is not seen: leave mode out")
    if tls and entry.port == HTTP:
        sentences.append(f"listen holds host {host} with tls for port 80, which is for plain HTTP: leave port out")
    if isinstance(tls, t.Mapping):
        sentences += [f"the certificate of host {host} {problem}" for problem in _certificate_problems(host, tls, now)]
    elif not isinstance(tls, (bool, type(None))):
        sentences.append(f"tls of host {host} is neither true nor a certificate with its key")
    return sentences


def _certificate_problems(host: str, tls: t.Mapping[str, object], now: float) -> list[str]:
    """Why browsers would not take it, or HAProxy could not."""
    # only who brings certificates needs Python's cryptography
    from ...module_utils._pki import certificates as _pki

    if not _pki.HAS_CRYPTOGRAPHY:
        return ["cannot be checked: install Python's cryptography on the controller"]
    if not tls.get("certificate") or not tls.get("key"):
        return ["is not whole: give tls certificate and key, each as text in PEM form"]
    try:
        certificate = _pki.load_bundle(str(tls["certificate"]).encode(), "it")[0]
    except _pki.PkiError as exc:
        return [f"cannot be read: {exc}"]
    key, names = _pki.load_key(str(tls["key"]).encode()), _pki.sans_of(certificate)
    sentences, end = [], _pki.valid_until(certificate)
    if key is None:
        sentences.append("has a key that cannot be used: give an EC or RSA key in PEM form without a passphrase")
    elif _pki.public_bytes(key) != _pki.public_bytes(certificate):
        sentences.append("has the key of another one: give the key that it was made with")
    if not names & {host, f"*.{host.partition('.')[2]}"}:
        sentences.append(f"is for {', '.join(sorted(names)) or 'no host'}: give one for {host}")
    if end.timestamp() < now:
        sentences.append(f"ended on {end:%Y-%m-%d}: give a new one")
    return sentences


def _acme_problems(proxy: Proxy) -> list[str]:
    if not obtained(proxy):
        return []
    if not proxy.acme.email:
        return ["tls: true needs acme with email, the address to which the authority writes"]
    return [
        f'acme.{key} is "{value}": allowed is one word without quotes, "%", "$" and backslashes'
        for key, value in sorted(vars(proxy.acme).items())
        if value and not _PLAIN.fullmatch(value)
    ]
