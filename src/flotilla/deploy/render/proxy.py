# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""From the description of a proxy to its two units: HAProxy, and what keeps its configuration in step.

Pure. The template of the configuration is in the proxy's own unit file, in a section that systemd passes over: so it
reaches every machine that runs the proxy, shows in a diff, and a change of it is rolled like any other.
"""

from __future__ import annotations

import ipaddress
import re
import typing as t

from ...common.machine_requests import Route
from ...common.releases import certificates_group
from ...common.unit.records import FILES
from .. import claims
from ..claims import Claims
from ..spec import proxy as _https
from ..spec.proxy import Listen, Proxy
from .unit_file import FLEETCTL, NO_START_LIMIT, Sections

TEMPLATE_SECTION = "X-Template"
UNITS = "/run/fleet/units"
LINE_MAX = 2000
# judges the file whose path comes behind it
CHECK = "/usr/sbin/haproxy -q -c -f"
CHALLENGES = "{ path_beg /.well-known/acme-challenge/ }"
# what all browsers of the last years can; TLS 1.3 has no others
TLS = "strict-sni alpn h2,http/1.1 ssl-min-ver TLSv1.2 ciphers ECDHE+AESGCM:ECDHE+CHACHA20"
# Headers by which a proxy tells a service about the client, and which a client could forge. HAProxy has names in lower
# case. CGI and WSGI take "_" for "-".
FORWARDING_HEADERS = (
    "'^(forwarded|(x[-_])?(original[-_])?forwarded[-_].*|x[-_]forwarded|x[-_]url[-_]scheme|front[-_]end[-_]https"
    "|(x[-_])?((true|cluster)[-_])?client[-_]ip|(x[-_]real|cf[-_]connecting)[-_]ip)$'"
)
_ADMIN_SOCKET = "admin.sock"
_IN_BACKENDS = re.compile(r"[a-z0-9][a-z0-9_.-]{0,63}")


def _title(who: str, address: str, port: int) -> str:
    """What a frontend or backend is called."""
    where = re.sub(r"[^A-Za-z0-9]", "-", address)
    return f"{who}-{port}" + (f"-{where}" if where else "")


def directory(name: str) -> str:
    """Return the folder of a proxy's configuration on machines."""
    return f"/run/flotilla-proxy-{name}"


def acme_of(proxy: Proxy) -> str:
    """Return the name of the unit that obtains a proxy's certificates, which it is also announced under."""
    return f"{proxy.name}-acme"


def head(directory: str) -> list[str]:
    """Return the first lines of each configuration of HAProxy.

    A machine that has lost its power answers nothing, not even with a refusal: the times say how long that may hold up
    a request before another replica gets it.
    """
    return [
        "global",
        "log stdout format raw local0 notice",
        "user haproxy",
        "group haproxy",
        # a reload hands the listening sockets over
        f"stats socket {directory}/{_ADMIN_SOCKET} mode 600 level admin expose-fd listeners",
        "defaults",
        "log global",
        "timeout connect 250ms",
        "timeout client 60s",
        "timeout server 60s",
        "timeout http-request 10s",
        # what is no single request, such as a WebSocket, may rest for hours
        "timeout tunnel 24h",
        "option tcpka",
        "retries 3",
        "option redispatch 1",
        "default-server check inter 500ms fastinter 250ms fall 2 rise 1 on-marked-down shutdown-sessions",
    ]


def _bind(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def _configuration(proxy: Proxy, group: str) -> list[str]:
    lines = head(directory(proxy.name))
    backends: dict[str, Listen] = {}
    for (address, port), entries in _https.ports(proxy).items():
        lines += _frontend(proxy, address, port, entries, group)
        backends.update({_title(entry.service, address, port): entry for entry in entries})
    for title, entry in backends.items():
        lines += _backend(title, entry.service, entry.mode)
    if _https.obtained(proxy):
        lines += _backend(acme_of(proxy), acme_of(proxy), "http")
    if any(line == "default_backend no-host" for line in lines):
        answer = 'content-type text/plain string "no service has this host name"'
        lines += ["backend no-host", "mode http", f"http-request return status 404 {answer}"]
    return lines


def routes(proxy: Proxy) -> list[Route]:
    """Return the backends of a proxy that is described by ``listen``; none for one with a template."""
    socket = f"{directory(proxy.name)}/{_ADMIN_SOCKET}"
    titles = {_title(entry.service, entry.address, entry.port): entry.service for entry in proxy.listen}
    return [Route(socket, title, service) for title, service in titles.items()]


def _frontend(proxy: Proxy, address: str, port: int, entries: t.Sequence[Listen], group: str) -> t.Iterator[str]:
    """One port, its hosts, and the service of all that name none of them."""
    tls = f" ssl crt {FILES}/{certificates_group(group)}/ {TLS}" if any(entry.tls for entry in entries) else ""
    yield f"frontend {_title('port', address, port)}"
    mode = entries[0].mode if entries else "http"
    yield f"mode {mode}"
    yield f"bind {_bind(address)}:{port}{tls}"
    if not address:
        yield f"@ipv6 bind :::{port} v6only{tls}"
    if mode == "http":
        unless = f" unless {{ src {' '.join(proxy.trusted_proxies)} }}" if proxy.trusted_proxies else ""
        yield f"http-request del-header {FORWARDING_HEADERS} -m reg{unless}"
    if tls:
        yield "http-request set-header X-Forwarded-Proto https"
    if port == _https.HTTP:
        yield from _plain_http(proxy, address, {entry.host for entry in entries})
    others = "no-host"
    for entry in entries:
        title = _title(entry.service, address, port)
        if entry.host:
            yield f"use_backend {title} if {_asks_for(entry)}"
        else:
            others = title
    yield f"default_backend {others}"


def _asks_for(entry: Listen) -> str:
    return f"{{ req.hdr(host),host_only -i {entry.host} }}"


def _plain_http(proxy: Proxy, address: str, kept: t.Collection[str]) -> t.Iterator[str]:
    """Who asks for a host that has HTTPS is sent there, but for the authority, and hosts that are served here, too."""
    for entry in proxy.listen:
        host, port = entry.host, entry.port
        if entry.tls and host not in kept and address == entry.address:
            place = host if port == _https.HTTPS else f"{host}:{port}"
            yield f"http-request redirect prefix https://{place} code 308 if {_asks_for(entry)} !{CHALLENGES}"
    if _https.obtained(proxy):
        yield f"use_backend {acme_of(proxy)} if {CHALLENGES}"


def _backend(title: str, service: str, mode: str) -> t.Iterator[str]:
    yield from (f"backend {title}", f"mode {mode}", "balance roundrobin")
    if mode == "http":
        yield "option forwardfor"
        # What may have been done once already is not sent again, nor what the program has failed at, or still works on.
        yield "http-request disable-l7-retry unless { method GET HEAD OPTIONS }"
        yield "retry-on conn-failure empty-response junk-response 502 503"
        yield (
            f"@none {service} http-request return status 503 content-type text/plain"
            f' string "no copy of {service} is up"'
        )
    yield f"@each {service} server $name $endpoint"


def template(proxy: Proxy, group: str) -> list[str]:
    """Return the lines of a proxy's configuration, as a template for ``fleetctl follow``."""
    if proxy.template:
        return [line.rstrip() for line in proxy.template.splitlines()]
    return _configuration(proxy, group)


def errors_of(proxy: Proxy, now: float) -> list[str]:
    """Return the errors in the description of a proxy, without its name."""
    errors = []
    if bool(proxy.template) == bool(proxy.listen):
        errors.append("give either listen, for a configuration made of it, or a template of one")
    if (proxy.program or "haproxy") != "haproxy":
        errors.append(
            f'program is "{proxy.program}", but only HAProxy is supported: leave program out, and write a template,'
            " if you have one, as a configuration of HAProxy"
        )
    for text in proxy.trusted_proxies:
        try:
            ipaddress.ip_network(text)
        except ValueError:
            errors.append(f'trusted_proxies holds "{text}": give addresses and networks, such as 192.0.2.0/24')
    return [*errors, *_listen_errors(proxy), *_https.errors(proxy, now), *_template_errors(proxy)]


def _listen_errors(proxy: Proxy) -> list[str]:
    errors = []
    for entry in proxy.listen:
        if not _IN_BACKENDS.fullmatch(entry.service):
            errors.append(f'listen holds service "{entry.service}", which is no name of a service')
        address, port = entry.address, entry.port
        try:
            address and ipaddress.ip_address(address)
        except ValueError:
            errors.append(f'listen holds address "{address}", which is no IP address')
        if not 0 < port < 65536:
            errors.append(f"listen holds port {port}: allowed are 1 to 65535")
    ports, is_secure = _https.ports(proxy), any(entry.tls for entry in proxy.listen)
    for (address, port), entries in ports.items():
        others = [entry for entry in entries if not entry.host]
        if len(others) > 1 or (address and ("", port) in ports):
            errors.append(f"listen holds port {port} more than once: keep one, or give each a host")
        elif len({entry.mode for entry in entries} | ({"http"} if port == _https.HTTP and is_secure else set())) > 1:
            errors.append(f"listen holds port {port} with mode http and tcp: give them ports of their own")
    return errors


def _template_errors(proxy: Proxy) -> list[str]:
    errors = []
    for number, line in enumerate(proxy.template.splitlines(), 1):
        if len(line.encode()) > LINE_MAX:
            errors.append(f"line {number} of template has {len(line.encode())} bytes, more than {LINE_MAX}")
        elif line.rstrip().endswith("\\") or not line.replace("\t", "").isprintable():
            errors.append(
                f"line {number} of template ends with a backslash or holds a control character, which a unit file"
                " cannot hold: write it otherwise"
            )
    return errors


def addresses(proxies: t.Iterable[Proxy], machine: str) -> list[str]:
    """Return a sentence for each port and host name, which says where a service answers on all machines.

    :arg machine: address of one of the machines
    """
    return [
        # without the port of the container, which is part of the name where a service announces several
        f"{re.sub(r'[.][0-9]+$', '', entry.service)} answers at {_place(entry, machine)}"
        for proxy in proxies
        for entry in proxy.listen
        if not proxy.metadata or entry.host
    ]


def _place(entry: Listen, machine: str) -> str:
    scheme = "" if entry.mode == "tcp" else "https://" if entry.tls else "http://"
    host, address, port = entry.host, entry.address, entry.port
    if host:
        is_usual = port == (_https.HTTPS if entry.tls else _https.HTTP)
        return f"{scheme}{host}{'' if is_usual else f':{port}'}"
    if not address:
        return f"{scheme}{_bind(machine)}:{port}, as on all machines"
    alone = ", on each machine for itself" if ipaddress.ip_address(address).is_loopback else ""
    return f"{scheme}{_bind(address)}:{port}{alone}"


def claims_of(proxy: Proxy) -> Claims:
    """Return the ports that a proxy takes on each of its machines, and what it serves there."""
    if proxy.template:
        return Claims(ports=claims.of_template(proxy.template.splitlines()))
    return Claims(
        ports=tuple(claims.host_port(address, port) for address, port in _https.ports(proxy)),
        backends={entry.port: entry.service for entry in proxy.listen if not entry.host},
        https_hosts=tuple(sorted({entry.host for entry in proxy.listen if entry.tls})),
    )


def _placement(proxy: Proxy) -> list[tuple[str, str]]:
    return [("Global", "true"), *(("MachineMetadata", text) for text in proxy.metadata)]


def sections(proxy: Proxy, group: str) -> dict[str, Sections]:
    """Return the sections of a proxy's units, by unit name."""
    name = proxy.name
    unit, follower = f"{name}.service", f"{name}-follow.service"
    file = f"{directory(name)}/haproxy.cfg"
    follow = f"{FLEETCTL} follow --unit"
    render = f'{follow} --once "--check={CHECK} {{}}" {UNITS}/{unit} {file}'
    # The follower has read the template of before, and is told of no service that is new in this one.
    renew = f"{render} && touch {file} && systemctl restart --no-block {follower}"
    main: Sections = {
        "Unit": [
            ("Description", f"Proxy {name}"),
            ("Wants", f"network-online.target {follower}"),
            ("After", "network-online.target fleet.service"),
            NO_START_LIMIT,
        ],
        "Service": [
            ("Type", "notify"),
            ("ExecStart", f"/usr/sbin/haproxy -Ws -f {file}"),
            ("RuntimeDirectory", f"flotilla-proxy-{name}"),
            ("RuntimeDirectoryMode", "0750"),
            # its last configuration outlives a restart that etcd is not there for
            ("RuntimeDirectoryPreserve", "yes"),
            # "-": without etcd it starts with its last configuration
            ("ExecStartPre", f"-{render}"),
            ("ExecReload", f"/bin/sh -c '[ {file} -nt {UNITS}/{unit} ] || {{ {renew}; }}'"),
            ("ExecReload", f"{CHECK} {file}"),
            ("ExecReload", "/bin/kill -USR2 $MAINPID"),
            ("KillMode", "mixed"),
            ("SuccessExitStatus", "143"),
            ("Restart", "always"),
            ("RestartSec", "1"),
        ],
        "X-Fleet": [*_placement(proxy), ("RollingUpdate", "1"), ("UpdateBy", "reload")],
        TEMPLATE_SECTION: [("Line", line) for line in template(proxy, group) if line.strip()],
    }
    side: Sections = {
        "Unit": [
            ("Description", f"Configuration of proxy {name}"),
            ("PartOf", unit),
            ("After", f"{unit} fleet.service"),
            NO_START_LIMIT,
        ],
        "Service": [
            (
                "ExecStart",
                f'{follow} "--check={CHECK} {{}}" "--reload=/bin/systemctl try-reload-or-restart {unit}"'
                f" {UNITS}/{unit} {file}",
            ),
            ("Restart", "always"),
            ("RestartSec", "1"),
        ],
        "X-Fleet": _placement(proxy),
    }
    acme = {f"{acme_of(proxy)}.service": _acme(proxy, group)} if _https.obtained(proxy) else {}
    return {unit: main, follower: side, **acme}


def _acme(proxy: Proxy, group: str) -> Sections:
    """The one unit of the cluster that obtains certificates and renews them."""
    unit = acme_of(proxy)
    flags = {"email": proxy.acme.email, "directory": proxy.acme.directory_url, "authority": proxy.acme.ca_file}
    words = [f"--{flag}={value}" for flag, value in flags.items() if value]
    # With a slash behind it the unit would name these files, and be reloaded whenever it has stored one.
    folder = f"{FILES}/{certificates_group(group)}"
    return {
        "Unit": [
            ("Description", f"Certificates of proxy {proxy.name}"),
            ("Wants", "network-online.target"),
            ("After", f"network-online.target fleet.service {proxy.name}.service"),
            NO_START_LIMIT,
        ],
        "Service": [
            ("Type", "notify"),
            (
                "ExecStart",
                " \\\n".join([f"{FLEETCTL} acme", *words, f"{unit} {folder}", *_https.obtained(proxy)]),
            ),
            # the account at the authority
            ("RuntimeDirectory", f"flotilla-{unit}"),
            ("RuntimeDirectoryMode", "0700"),
            ("RuntimeDirectoryPreserve", "restart"),
            ("TimeoutStartSec", "infinity"),
            ("Restart", "always"),
            # authorities allow few failed tries an hour
            ("RestartSec", "15min"),
        ],
        "X-Fleet": [*_placement(proxy)[1:], ("OnPartition", "stop")],
    }
