# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Connections that machines make to find out whether something answers, and the firewalls that may be in the way."""

from __future__ import annotations

from ..common.lazy_dataclass import dataclass

#: What came of an attempt. ``CLOSED`` is a connection that ended without an answer, ``SILENT`` a request or a datagram
#: that got none in time, and ``FAILED`` an attempt that the machine could not make.
ANSWERED, CLOSED, SILENT, NO_TLS = "answered", "closed", "silent", "no-tls"
REFUSED, REJECTED, TIMED_OUT, UNRESOLVED, FAILED = "refused", "rejected", "timed-out", "unresolved", "failed"
#: The header by which the proxy marks a response of its own (RFC 9209), where the status does not tell.
PROXY_STATUS = ("proxy-status", "flotilla;error=destination_not_found")
#: The header with an attempt's token. The proxy returns the status in it, and gives the response ``UNCOUNTED``:
#: HAProxy counts each response by its status, and a service's figures are to show what its users have seen.
PROBE_HEADER, UNCOUNTED = "flotilla-probe", 999

UFW, FIREWALLD, NFTABLES, IPTABLES = "ufw", "firewalld", "nftables", "iptables"


@dataclass(frozen=True)
class Attempt:
    """A connection that the machine with this id is to make.

    :ivar address: an IP address, or with ``client`` a name that its containers resolve
    :ivar protocol: tcp, udp, http or https; the last two send one request, ``OPTIONS path``, for ``host``
    :ivar client: the service from whose container it is made; "" for the machine itself
    :ivar is_relayed: whether the proxy accepts it for the service, so that it counts only if it stays open
    """

    machine: str
    address: str
    port: int
    protocol: str = "tcp"
    host: str = ""
    path: str = ""
    client: str = ""
    is_relayed: bool = False


@dataclass(frozen=True)
class Result:
    """What came of the attempt with this index.

    :ivar status: of an HTTP response
    :ivar is_proxy_error: whether that has ``PROXY_STATUS``
    :ivar error: why the attempt has ``FAILED``
    """

    index: int
    outcome: str
    status: int = 0
    is_proxy_error: bool = False
    error: str = ""

    def describe(self) -> str:
        """Return it in a few words."""
        words = {
            CLOSED: "connection closed without an answer",
            SILENT: "no reply",
            NO_TLS: "TLS handshake failed",
            REFUSED: "connection refused",
            REJECTED: "host unreachable or prohibited",
            TIMED_OUT: "connection timed out",
            UNRESOLVED: "name not resolved",
        }
        return f"status {self.status}" if self.status else self.error or words.get(self.outcome, self.outcome)


@dataclass(frozen=True)
class Firewall:
    """A host's own firewall. ``name`` is "" for none.

    :ivar place: firewalld's zone of the uplink unless that is the default one; family, table and chain of nftables
    """

    name: str = ""
    place: str = ""

    def render_opening(self, protocol: str, ports: range) -> str:
        """Return the command that opens these TCP or UDP ports for all clients."""
        dash = "-" if self.name in (FIREWALLD, NFTABLES) else ":"
        span = f"{ports[0]}{dash}{ports[-1]}" if len(ports) > 1 else str(ports[0])
        options = f"--zone={self.place} " * bool(self.place) + f"--add-port={span}/{protocol}"
        return {
            UFW: f"ufw allow {span}/{protocol}",
            FIREWALLD: f"firewall-cmd {options} && firewall-cmd --permanent {options}",
            NFTABLES: f"nft insert rule {self.place} {protocol} dport {span} accept",
        }.get(self.name, f"iptables -I INPUT -p {protocol} --dport {span} -j ACCEPT")


@dataclass(frozen=True)
class AddressReport:
    """What is known of one address of an application.

    :ivar answers: whether all connections reached the service; None if that could not be found out
    :ivar message: the same as a sentence, with what was tried
    :ivar advice: what to do about it, a sentence each
    """

    service: str
    url: str
    answers: bool | None
    message: str
    advice: tuple[str, ...] = ()
