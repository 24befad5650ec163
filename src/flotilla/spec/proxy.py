# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A proxy as the user describes it: which hosts are served at which ports, and with which certificates.

Each field is a key of ``service_proxies``; ``make docs`` copies its text into the role's specification.
"""

from __future__ import annotations

import dataclasses
import datetime
import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence

from ..common.lazy_dataclass import dataclass
from ..common.unit.name import APPLICATION_NAME
from ..messages import lego_version
from ..messages import route_syntax as syntax
from .keys import key

HTTP, HTTPS = 80, 443
LONGEST_TIMEOUT = 7 * 86400
#: Ports that an application may publish. Each takes sockets on every machine.
PORTS_MAX = 1024
PAGE_MAX = 14_000  # HAProxy sends it from one buffer
SHARED = "shared"  # as tls: with the certificate of the application that owns the host
_OF_HTTP = ("path", "redirect", "basic_auth", "maintenance", "access_log", "sticky_sessions", "backend_tls")
_OF_SERVICES = ("sticky_sessions", "backend_tls", "send_proxy")
_VARIABLE = re.compile(r"[A-Za-z_]\w*", re.ASCII)
_BY_TLS = -1  # in place of a port that was not given
HOST = re.compile(r"(?=.{1,120}$)[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*")
# one word of a command line in a unit file that means nothing else there
_PLAIN = re.compile(r"[^\s\"'%$\\-][^\s\"'%$\\]{0,500}")


@dataclass(frozen=True, kw_only=True)
class Listen:
    """One port or host name of a proxy."""

    service: str = key("Name of the service. Only a redirect has none.", default="")
    target: int = key(
        "Port of the containers, for a service of the same application. The default is the one in its C(announce).",
        default=0,
    )
    host: str = key(
        "Host name whose requests go to the service, such as V(shop.example). Several hosts share a port. A service"
        " without one gets all other requests of the port. V(*.shop.example) stands for any one label.",
        default="",
        guard=True,
    )
    path: str = key(
        "The beginning of the paths that go to the service, such as V(/api), which takes C(/api) and C(/api/orders)"
        " but not C(/apis). The longest one that fits counts.",
        default="",
        guard=True,
    )
    strip_path: bool = key("Whether the service gets requests without C(path).", default=False)
    redirect: str = key(
        "In place of C(service), a URL such as V(https://shop.example) to which clients are sent, with the path and"
        " query of their request.",
        default="",
    )
    timeout: int = key(
        "Seconds for which a service or its client may be silent. The default is 60, and a day with C(mode) V(tcp) or"
        " V(grpc) and for WebSockets.",
        default=0,
    )
    allow: Sequence[str] = key("Addresses and networks of the only clients that are served.", default=(), guard=True)
    basic_auth: Mapping[str, str] = key(
        "Users who are served, each with the hash of a password as C(openssl passwd -6) prints it.",
        default_factory=dict,
        secret=True,
        guard=True,
    )
    maintenance: str = key("An HTML page that answers all requests, with the status 503.", default="")
    access_log: bool = key("Whether C(flotilla logs) has a line for each request.", default=False)
    sticky_sessions: bool = key("Whether a cookie keeps each client with one replica.", default=False)
    rate_limit: str = key(
        "How many requests one client may make at one machine in a second, minute or hour, such as V(10/s), V(600/m)"
        " or V(50/h). Further ones get the status 429. With C(mode) V(tcp) connections are counted.",
        default="",
        guard=True,
    )
    backend_tls: bool = key("Whether the service speaks HTTPS. Its certificate is not verified.", default=False)
    send_proxy: bool = key(
        "Whether each connection to the service begins with the client's address, by version 2 of the PROXY protocol.",
        default=False,
    )
    accept_proxy: Sequence[str] = key(
        "Addresses and networks of load balancers whose connections to this port begin with a header of the PROXY"
        " protocol. Nobody else may send one.",
        default=(),
    )
    shared_with: Sequence[str] = key("Other applications that may have paths or ports of C(host).", default=())
    tls: object = key(
        "Serves the host with HTTPS, and redirects its requests on port 80. V(true) obtains and renews the"
        " certificate (C(acme)); C({certificate, key}) is one of your own, as PEM strings, chain included."
        " V(shared) is for a host of another application, which has its certificate.",
        default=None,
        secret=True,
        guard=True,
    )
    port: int = key("Port to listen on. The default is 443 with C(tls), and 80 without.", default=_BY_TLS)
    count: int = key(
        "For a range, how many consecutive ports lead to as many of the containers. With C(mode) V(tcp) or V(udp).",
        default=1,
    )
    address: str = key("Address to listen on. The default is all addresses.", default="", guard=True)
    mode: str = key(
        "With V(http) the proxy balances and retries requests, and with V(grpc) the service speaks HTTP/2 without TLS."
        " With V(tcp) and V(udp) the kernel forwards connections, and the service sees the client's address.",
        default="http",
        choices=("http", "grpc", "tcp", "udp"),
    )

    def __post_init__(self) -> None:
        object.__setattr__(self, "host", self.host.lower())
        object.__setattr__(self, "path", self.path.rstrip("/"))
        object.__setattr__(self, "redirect", self.redirect.rstrip("/"))
        if self.port == _BY_TLS:
            object.__setattr__(self, "port", HTTPS if self.tls else HTTP)

    @property
    def is_http(self) -> bool:
        """Whether the proxy reads its requests."""
        return self.mode not in ("tcp", "udp")

    @property
    def owns_tls(self) -> bool:
        """Whether its own application has the host's certificate, and redirects its requests at port 80."""
        return bool(self.tls) and self.tls != SHARED


@dataclass(frozen=True, kw_only=True)
class Acme:
    """The certificate authority of a proxy."""

    email: str = key("Contact address for the CA.", default="", required=True)
    directory_url: str = key("URL of its ACME directory. The default is that of Let's Encrypt.", default="")
    ca_file: str = key(
        "File on the machines with the CA certificate of the ACME server, if the system does not trust it.", default=""
    )
    dns_provider: str = key(
        "The DNS provider at which lego proves that the hosts are yours, as C(lego dnshelp) calls it. Wildcards need"
        " it, and hosts that the CA cannot reach.",
        default="",
    )
    dns_environment: Mapping[str, object] = key(
        "The variables that lego needs for that provider, such as its token.", default_factory=dict, secret=True
    )
    dns_resolvers: Sequence[str] = key(
        "C(ADDRESS:PORT) of the only DNS servers that lego asks whether its records are there.", default=()
    )
    lego_url: str = key(
        f"URL of a release archive (C(.tar.gz)) of lego 4, such as v{lego_version.WORKS}, for providers that the"
        " machines' own lego lacks. lego 5 is refused.",
        default="",
    )
    lego_sha256: str = key("The SHA-256 checksum of that archive.", default="")


@dataclass(frozen=True, kw_only=True)
class Floating:
    """An address that goes to another machine of a proxy when its own fails."""

    address: str = key(
        "An IPv4 address. Without C(command) it is a free one in the machines' own network, which keepalived moves.",
        default="",
    )
    command: str = key(
        "At a hoster, a shell script that points its floating address or DNS records at the machine on which it runs."
        " It runs again every five minutes.",
        default="",
    )
    environment: Mapping[str, object] = key(
        "Variables of that script, such as a token.", default_factory=dict, secret=True
    )


@dataclass(frozen=True, kw_only=True)
class Proxy:
    """An entry of ``service_proxies``."""

    name: str = key("Name of these routes in plans.")
    listen: Sequence[Listen] = key("Where it listens, and for which service.", default=(), guard=True)
    acme: Acme = key(
        "The ACME certificate authority (CA) that issues certificates for hosts with C(tls=true). By using it you"
        " agree to its terms.",
        default=Acme(),
    )
    metadata: Sequence[str] = key(
        "C(KEY=VALUE) of the metadata of machines that run the proxy. The default is all machines.",
        default=(),
        guard=True,
    )
    trusted_proxies: Sequence[str] = key(
        "Addresses and networks of a load balancer or CDN in front. Only their C(X-Forwarded-For) and similar"
        " headers reach services.",
        default=(),
    )
    floating: Floating | None = key("One address for all machines of the proxy.", default=None)
    secret_files: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The paths at which machines have the settings of "acme" and of "floating", as far as these have any."""


def ports(proxy: Proxy) -> dict[tuple[str, int], list[Listen]]:
    """Map each address and first TCP port of a proxy to its entries. With HTTPS there is port 80 too, for redirects."""
    entries: dict[tuple[str, int], list[Listen]] = {}
    for entry in (one for one in proxy.listen if one.mode != "udp"):
        entries.setdefault((entry.address, entry.port), []).append(entry)
        if entry.owns_tls:
            entries.setdefault((entry.address, HTTP), [])
    return entries


def obtained(proxy: Proxy) -> list[str]:
    """Return the host names that get their certificates from an ACME authority."""
    return sorted({entry.host for entry in proxy.listen if entry.tls is True})


def challenged(proxy: Proxy) -> list[str]:
    """Return those of them at which the authority asks by HTTP."""
    return [] if proxy.acme.dns_provider else obtained(proxy)


def errors(proxy: Proxy, now: float) -> list[str]:
    """Return the errors in a proxy's hosts and certificates, without its name."""
    errors = []
    for entry in proxy.listen:
        if entry.host or entry.tls:
            errors += _entry_errors(entry, now)
        checks = (_target_errors, _option_errors, _find_client_errors, _find_sharing_errors)
        errors += [f"listen holds {error}" for check in checks for error in check(entry)]
    for (_address, port), entries in ports(proxy).items():
        hosts = [entry.host + entry.path for entry in entries if entry.host or entry.path]
        errors += [
            f"listen holds host {host} more than once for port {port}: keep one"
            for host in sorted({host for host in hosts if hosts.count(host) > 1})
        ]
        if len({bool(entry.tls) for entry in entries if entry.host}) > 1:
            errors.append(f"listen holds hosts with and without tls for port {port}: give them ports of their own")
    certificates: dict[str, object] = {}
    errors += [
        f"listen holds host {one.host} with two certificates: give all its paths the same tls"
        for one in proxy.listen
        if one.tls and certificates.setdefault(one.host, one.tls) != one.tls
    ]
    return [*errors, *_acme_errors(proxy), *_dns_errors(proxy), *_floating_errors(proxy.floating)]


def _target_errors(entry: Listen) -> Iterator[str]:
    if bool(entry.service) == bool(entry.redirect):
        has = "both service and redirect" if entry.service else "neither service nor redirect"
        yield f"an entry for {entry.host or f'port {entry.port}'} with {has}: give one"
    if entry.redirect and (not syntax.URL.fullmatch(entry.redirect) or "*" in entry.redirect):
        yield f'redirect "{entry.redirect}": give a URL without a query, such as https://shop.example'
    if entry.path and not syntax.PATH.fullmatch(entry.path):
        yield f'path "{entry.path}": give one such as /api, of letters, digits, ".", "_", "~" and "-"'
    if entry.strip_path and not entry.path:
        yield "strip_path without path: add that, or remove it"
    if not entry.is_http:
        for name in (name for name in _OF_HTTP if getattr(entry, name)):
            yield f"{name} with mode {entry.mode}, in which requests are not seen: leave mode out"
    for name in (name for name in _OF_SERVICES if entry.redirect and getattr(entry, name)):
        yield f"{name} with redirect, which reaches no service: remove one of them"


def _option_errors(entry: Listen) -> Iterator[str]:
    if not 0 <= entry.timeout <= LONGEST_TIMEOUT:
        yield f"timeout {entry.timeout}: give 1 to {LONGEST_TIMEOUT} seconds"
    for text in entry.allow:
        if not syntax.is_network(text):
            yield f'allow "{text}": give addresses and networks, such as 192.0.2.0/24'
    for user, hashed in entry.basic_auth.items():
        if not syntax.USER.fullmatch(user):
            yield 'a user in basic_auth that is no name: write "USER: HASH", with letters, digits and "._@-"'
        elif not isinstance(hashed, str) or not syntax.PASSWORD_HASH.fullmatch(hashed):
            hint = "give what 'openssl passwd -6' prints, in a compose file with each $ doubled"
            yield f"no hash of a password for {user} in basic_auth: {hint}"
        elif not syntax.CHEAP_HASH.match(hashed):
            hint = "give what 'openssl passwd -6' prints, or bcrypt with a cost of up to 10"
            yield f"a hash for {user} in basic_auth whose cost would delay the requests of all applications: {hint}"
    if entry.maintenance and "<" not in entry.maintenance:
        yield 'maintenance without HTML: give the page itself, such as "<p>Back at ten</p>", or leave the key out'
    if (size := len(entry.maintenance.encode(errors="replace"))) > PAGE_MAX:
        yield f"a maintenance page of {size} bytes: make it at most {PAGE_MAX}"


def _find_client_errors(entry: Listen) -> Iterator[str]:
    if entry.rate_limit and not syntax.parse_rate(entry.rate_limit):
        yield f'rate_limit "{entry.rate_limit}": give a rate such as 10/s, 600/m or 50/h, of 1 to 999999'
    for text in entry.accept_proxy:
        if not syntax.is_network(text):
            yield f'accept_proxy "{text}": give the addresses of the load balancers, such as [192.0.2.10]'
        elif not ipaddress.ip_network(text).prefixlen:
            yield f'accept_proxy "{text}", by which everybody could claim any address: give those of the load balancers'


def _find_sharing_errors(entry: Listen) -> Iterator[str]:
    if entry.shared_with and not entry.host:
        yield "shared_with without host: add that, or remove it"
    for name in (name for name in entry.shared_with if not APPLICATION_NAME.fullmatch(name)):
        yield f"shared_with \"{name}\": give names of applications, as 'flotilla ls' shows them"


def _variable_errors(name: str, variables: Mapping[str, object]) -> Iterator[str]:
    for variable, value in variables.items():
        if not _VARIABLE.fullmatch(variable) or not isinstance(value, (str, int)) or "\0" in str(value):
            yield f'{name} holds a variable that is none: write "NAME: VALUE", with letters, digits and "_" in NAME'


def _dns_errors(proxy: Proxy) -> Iterator[str]:
    acme = proxy.acme
    for host in (host for host in challenged(proxy) if host.startswith("*")):
        yield f"a certificate for {host} needs a DNS challenge: give acme.dns_provider, or a certificate of your own"
    if (acme.dns_environment or acme.dns_resolvers) and not acme.dns_provider:
        yield "acme has dns_environment or dns_resolvers without dns_provider: add that"
    if (acme.lego_url or acme.lego_sha256) and not (acme.lego_url and re.fullmatch("[0-9a-f]{64}", acme.lego_sha256)):
        yield "acme needs both lego_url and lego_sha256, the 64 digits that 'sha256sum' prints of that archive"
    if re.match("[^/]*//[^/]*@", acme.lego_url):
        yield "acme.lego_url has a user or password, which everybody could read in its unit: give a URL without"
    if error := lego_version.version_error(acme.lego_url):
        yield f"acme.lego_url: {error}"
    yield from _variable_errors("acme.dns_environment", acme.dns_environment)


def _floating_errors(floating: Floating | None) -> Iterator[str]:
    if floating is None:
        return
    if not (floating.address or floating.command):
        yield "floating is empty: give address, command, or both"
    if floating.environment and not floating.command:
        yield "floating has environment without command: add that, or remove it"
    try:
        address = ipaddress.IPv4Address(floating.address or "192.0.2.1")
    except ValueError:
        address = None
    if not address or address.is_loopback or address.is_multicast or address.is_unspecified or address.is_reserved:
        yield f'floating.address is "{floating.address}": give an IPv4 address without a prefix, such as 192.0.2.100'
    yield from _variable_errors("floating.environment", floating.environment)


def _entry_errors(entry: Listen, now: float) -> list[str]:
    host, tls, errors = entry.host, entry.tls, []
    if not host:
        errors.append(f"listen holds tls for service {entry.service} without a host: give it host")
    elif not HOST.fullmatch(host.removeprefix("*.")):
        errors.append(f'listen holds host "{host}", which is no name such as shop.example (up to 120 characters)')
    if not entry.is_http:
        errors.append(f"listen holds host {host} with mode {entry.mode}, in which a host is not seen: leave mode out")
    if tls and entry.port == HTTP:
        errors.append(f"listen holds host {host} with tls for port 80, which is for plain HTTP: leave port out")
    if isinstance(tls, Mapping):
        errors += [f"the certificate of host {host} {error}" for error in _certificate_errors(host, tls, now)]
    elif not isinstance(tls, (bool, type(None))) and tls != SHARED:
        errors.append(f"tls of host {host} is neither true nor a certificate with its key, nor {SHARED}")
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
    if (end := read_expiry(str(tls["certificate"]).encode())).timestamp() < now:
        errors.append(f"ended on {end:%Y-%m-%d}: give a new one")
    return errors


def read_expiry(pem: bytes) -> datetime.datetime:
    """Return the end of the first certificate in a text. Raises ValueError."""
    from cryptography import x509

    certificate = x509.load_pem_x509_certificate(pem)
    # cryptography 42 has added the first, and deprecated the second
    return getattr(certificate, "not_valid_after_utc", None) or certificate.not_valid_after.replace(tzinfo=datetime.UTC)


def _acme_errors(proxy: Proxy) -> list[str]:
    if not obtained(proxy):
        return []
    if not proxy.acme.email:
        return ["tls: true needs acme with email, the address to which the authority writes"]
    if "/" in proxy.acme.email:  # lego names a folder after it
        return [f'acme.email is "{proxy.acme.email}": give an address without "/"']
    return [
        f'acme.{key} is "{value}": allowed is one word without quotes, "%", "$" and backslashes'
        for key, given in sorted(vars(proxy.acme).items())
        for value in ([given] if isinstance(given, str) else () if isinstance(given, Mapping) else given)
        if value and not _PLAIN.fullmatch(value)
    ]
