# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A proxy as the user describes it: which hosts are served at which ports, and with which certificates.

Each field is a key of ``service_proxies``; ``make docs`` copies its text into the role's specification.
"""

from __future__ import annotations

import dataclasses
import datetime
import re
from collections.abc import Mapping, Sequence

from .keys import key

HTTP, HTTPS = 80, 443
_BY_TLS = -1  # in place of a port that was not given
HOST = re.compile(r"(?=.{1,120}$)[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*")
# one word of a command line in a unit file that means nothing else there
_PLAIN = re.compile(r"[^\s\"'%$\\-][^\s\"'%$\\]{0,500}")


@dataclasses.dataclass(frozen=True, kw_only=True)
class Listen:
    """One port or host name of a proxy."""

    service: str = key("Name of the service, which has C(announce).")
    host: str = key(
        "Host name whose requests go to the service, such as V(shop.example). Several hosts share a port. A service"
        " without one gets all other requests of the port.",
        default="",
    )
    tls: object = key(
        "Serves the host with HTTPS, and redirects its requests on port 80. V(true) obtains and renews the"
        " certificate (C(acme)); C({certificate, key}) is one of your own, as PEM strings, chain included.",
        default=None,
        secret=True,
    )
    port: int = key("Port to listen on. The default is 443 with C(tls), and 80 without.", default=_BY_TLS)
    address: str = key("Address to listen on. The default is all addresses.", default="")
    mode: str = key(
        "Whether to balance and retry individual requests, or only connections.",
        default="http",
        choices=("http", "tcp"),
    )

    def __post_init__(self) -> None:
        object.__setattr__(self, "host", self.host.lower())
        if self.port == _BY_TLS:
            object.__setattr__(self, "port", HTTPS if self.tls else HTTP)


@dataclasses.dataclass(frozen=True, kw_only=True)
class Acme:
    """The certificate authority of a proxy."""

    email: str = key("Contact address for the CA.", default="", required=True)
    directory_url: str = key("URL of its ACME directory. The default is that of Let's Encrypt.", default="")
    ca_file: str = key(
        "File on the machines with the CA certificate of the ACME server, if the system does not trust it.", default=""
    )


@dataclasses.dataclass(frozen=True, kw_only=True)
class Proxy:
    """An entry of ``service_proxies``."""

    name: str = key(
        "Name of these routes in plans. With C(template) its units are called C(NAME.service) and"
        " C(NAME-follow.service)."
    )
    program: str = key("V(haproxy), which is the only program that is supported.", default="", shown_default="haproxy")
    listen: Sequence[Listen] = key("Where it listens, and for which service.", default=())
    acme: Acme = key(
        "The ACME certificate authority (CA) that issues certificates for hosts with C(tls=true). By using it you"
        " agree to its terms.",
        default=Acme(),
    )
    template: str = key(
        "Configuration of an HAProxy of its own, in place of C(listen) and the machines' shared one. In it a"
        " line C(@each SERVICE TEXT)"
        " becomes C(TEXT) for each replica, with its C($name) and C($endpoint), and C(@none SERVICE TEXT) when there"
        " is none. C(@ipv6 TEXT) is for machines with IPv6.",
        default="",
    )
    metadata: Sequence[str] = key(
        "C(KEY=VALUE) of the metadata of machines that run the proxy. The default is all machines.", default=()
    )
    trusted_proxies: Sequence[str] = key(
        "Addresses and networks of a load balancer or CDN in front. Only their C(X-Forwarded-For) and similar"
        " headers reach services.",
        default=(),
    )


def ports(proxy: Proxy) -> dict[tuple[str, int], list[Listen]]:
    """Map each address and port of a proxy to its entries. With HTTPS there is port 80 too, for redirects."""
    entries: dict[tuple[str, int], list[Listen]] = {}
    for entry in proxy.listen:
        entries.setdefault((entry.address, entry.port), []).append(entry)
        if entry.tls:
            entries.setdefault((entry.address, HTTP), [])
    return entries


def obtained(proxy: Proxy) -> list[str]:
    """Return the host names that get their certificates from an ACME authority."""
    return sorted({entry.host for entry in proxy.listen if entry.tls is True})


def errors(proxy: Proxy, now: float) -> list[str]:
    """Return the errors in a proxy's hosts and certificates, without its name."""
    errors = []
    for entry in proxy.listen:
        if entry.host or entry.tls:
            errors += _entry_errors(entry, now)
    for (_address, port), entries in ports(proxy).items():
        hosts = [entry.host for entry in entries if entry.host]
        errors += [
            f"listen holds host {host} more than once for port {port}: keep one"
            for host in sorted({host for host in hosts if hosts.count(host) > 1})
        ]
        if len({bool(entry.tls) for entry in entries if entry.host}) > 1:
            errors.append(f"listen holds hosts with and without tls for port {port}: give them ports of their own")
    return errors + _acme_errors(proxy)


def _entry_errors(entry: Listen, now: float) -> list[str]:
    host, tls, errors = entry.host, entry.tls, []
    if not host:
        errors.append(f"listen holds tls for service {entry.service} without a host: give it host")
    elif not HOST.fullmatch(host):
        errors.append(f'listen holds host "{host}", which is no name such as shop.example (up to 120 characters)')
    if entry.mode == "tcp":
        errors.append(f"listen holds host {host} with mode tcp, in which a host is not seen: leave mode out")
    if tls and entry.port == HTTP:
        errors.append(f"listen holds host {host} with tls for port 80, which is for plain HTTP: leave port out")
    if isinstance(tls, Mapping):
        errors += [f"the certificate of host {host} {error}" for error in _certificate_errors(host, tls, now)]
    elif not isinstance(tls, (bool, type(None))):
        errors.append(f"tls of host {host} is neither true nor a certificate with its key")
    return errors


def _certificate_errors(host: str, tls: Mapping[str, object], now: float) -> list[str]:
    """Return why browsers or HAProxy would not accept a certificate at the time ``now`` (seconds since the epoch)."""
    try:  # only who brings certificates needs this library
        from cryptography import x509
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives import serialization
        from cryptography.hazmat.primitives.asymmetric import ec, rsa
    except ImportError:
        return ["cannot be checked: install Python's cryptography on this computer"]
    if not tls.get("certificate") or not tls.get("key"):
        return ["is not whole: give tls certificate and key, each as text in PEM form"]
    try:
        certificate = x509.load_pem_x509_certificate(str(tls["certificate"]).encode())
    except ValueError:
        return ["cannot be read: give it as text in PEM form, which begins with -----BEGIN CERTIFICATE-----"]
    try:
        private = serialization.load_pem_private_key(str(tls["key"]).encode(), None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        private = None
    form, errors = (serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo), []
    if not isinstance(private, (ec.EllipticCurvePrivateKey, rsa.RSAPrivateKey)):
        errors.append("has a key that cannot be used: give an EC or RSA key in PEM form without a passphrase")
    elif private.public_key().public_bytes(*form) != certificate.public_key().public_bytes(*form):
        errors.append("has the key of another one: give the key that it was made with")
    lists = [one.value for one in certificate.extensions if isinstance(one.value, x509.SubjectAlternativeName)]
    names = {str(name.value).lower() for one in lists for name in one}
    if not names & {host, f"*.{host.partition('.')[2]}"}:
        errors.append(f"is for {', '.join(sorted(names)) or 'no host'}: give one for {host}")
    # cryptography 42 has added the first, and deprecated the second
    end = getattr(certificate, "not_valid_after_utc", None) or certificate.not_valid_after.replace(tzinfo=datetime.UTC)
    if end.timestamp() < now:
        errors.append(f"ended on {end:%Y-%m-%d}: give a new one")
    return errors


def _acme_errors(proxy: Proxy) -> list[str]:
    if not obtained(proxy):
        return []
    if not proxy.acme.email:
        return ["tls: true needs acme with email, the address to which the authority writes"]
    return [
        f'acme.{key} is "{value}": allowed is one word without quotes, "%", "$" and backslashes'
        for key, value in sorted(vars(proxy.acme).items())
        if value and not _PLAIN.fullmatch(value)
    ]
