# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What will stop an etcd cluster before long: certificates that end, a database near its quota, a disk that fills,
members whose data differ. What is due is decided by a pure function; reading it from members and files is done here.
"""

from __future__ import annotations

import datetime
import socket
import ssl
import typing as t
from contextlib import closing
from dataclasses import dataclass
from urllib.parse import urlsplit

from .._common.limits import Certificate, Limits, certificate_findings, quota_findings
from .._http import Tls
from .._http_errors import ClusterError, OptionError
from .cluster import OpenMember, View

_QUOTA_METRIC = "etcd_server_quota_backend_bytes"


@dataclass(frozen=True)
class Detail:
    """What a member tells when it is asked for more.

    :ivar quota: bytes that its database may have, 0 when it does not tell
    :ivar hash: of its data at the revision that all were asked for, and the revision that it was compacted to
    """

    quota: int = 0
    certificate: Certificate | None = None
    hash: tuple[int, int] | None = None


def parse_limits(params: t.Mapping[str, t.Any]) -> Limits:
    """:raises OptionError: for a limit that cannot be"""
    for name in ("certificate_days", "authority_days"):
        if params[name] < 0:
            raise OptionError(f"limits.{name} is {params[name]}; give 0 or more days")
    for name in ("quota", "disk"):
        if not 0 < params[name] <= 1:
            raise OptionError(f"limits.{name} is {params[name]:g}; give a fraction above 0 and up to 1")
    return Limits(params["certificate_days"], params["authority_days"], params["quota"], params["disk"])


def member_findings(view: View, details: t.Mapping[int, Detail], limits: Limits, now: datetime.datetime) -> list[str]:
    """One sentence for each member that runs out of its quota, whose certificate ends, or whose data differ."""
    findings: list[str] = []
    for member, status in view.answering:
        detail = details.get(member.id)
        if detail is None:
            continue
        known = quota_findings(status.db_size, status.db_size_in_use, detail.quota, limits)
        findings += [f"{member.name}: {one}" for one in known]
        if detail.certificate is not None:
            served = certificate_findings([detail.certificate], limits, now)
            findings += [f"{member.name}: {one}" for one in served]
    return findings + _hash_findings(view, details)


def _hash_findings(view: View, details: t.Mapping[int, Detail]) -> list[str]:
    # what was compacted differently has different hashes, and is the same for clients
    groups: dict[int, dict[int, list[str]]] = {}
    for member in view.members:
        detail = details.get(member.id)
        if detail is not None and detail.hash is not None:
            number, compacted = detail.hash
            groups.setdefault(compacted, {}).setdefault(number, []).append(member.name)
    return [
        "members hold different data at one revision"
        f" ({'; '.join(f'{number:08x}: ' + ', '.join(names) for number, names in sorted(hashes.items()))}):"
        " replace the one that differs, with etcd_replace.yml"
        for hashes in groups.values()
        if len(hashes) > 1
    ]


def look_closer(view: View, open_member: OpenMember, tls: Tls, *, seconds: float, hashes: bool) -> dict[int, Detail]:
    """Asks every member that answers for its quota, its certificate and, if wanted, the hash of its data.

    :param seconds: for the connection that shows a certificate
    """
    # all of them have it: one that lags behind waits until it does
    revision = min((status.revision for _member, status in view.answering), default=0)
    details: dict[int, Detail] = {}
    for member, status in view.answering:
        quota, number = status.db_size_quota, None
        try:
            with closing(open_member([status.endpoint])) as own:
                quota = quota or int(own.metric(_QUOTA_METRIC))
                if hashes and not status.version.startswith("3.4."):
                    number = own.hash_kv(revision)
        except ClusterError:
            # it answered a moment ago: what it does not tell is left open
            pass
        details[member.id] = Detail(quota, served_certificate(status.endpoint, tls, seconds), number)
    return details


def served_certificate(url: str, tls: Tls, seconds: float) -> Certificate | None:
    """The certificate that a server shows, None for one without TLS."""
    parts = urlsplit(url)
    if parts.scheme != "https" or not parts.hostname:
        return None
    try:
        context = ssl.create_default_context(cafile=tls.ca_cert or None)
        if tls.client_cert:
            context.load_cert_chain(tls.client_cert, tls.client_key)
        plain = socket.create_connection((parts.hostname, parts.port or 443), seconds)
        with plain, context.wrap_socket(plain, server_hostname=parts.hostname) as secure:
            shown = secure.getpeercert() or {}
        since, until = (
            datetime.datetime.fromtimestamp(ssl.cert_time_to_seconds(str(shown[name])), datetime.UTC)
            for name in ("notBefore", "notAfter")
        )
    except (OSError, ValueError, KeyError) as error:
        return Certificate(f"of {url}", problem=str(error))
    return Certificate(f"of {url}", until=until, since=since)


def read_certificates(paths: t.Iterable[str]) -> list[Certificate]:
    """The certificates of PEM files on this host; of several in one file the one that ends first.

    :raises OptionError: without ``cryptography``
    """
    # late, as it takes a while and few runs need it
    from .._pki import certificates as _pki

    if not _pki.HAS_CRYPTOGRAPHY:
        raise OptionError("certificates needs python3-cryptography on the host; install it")
    certificates = []
    for path in paths:
        try:
            with open(path, "rb") as file:
                bundle = _pki.load_bundle(file.read(), path)
        except (OSError, _pki.PkiError) as error:
            reason = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
            certificates.append(Certificate(path, problem=reason))
            continue
        first = min(bundle, key=_pki.valid_until)
        certificates.append(
            Certificate(path, _pki.is_authority(first), _pki.valid_until(first), since=_pki.valid_from(first))
        )
    return certificates
