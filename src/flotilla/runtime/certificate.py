# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads and makes certificates with ``openssl``, as fleetctl has nothing but Python's own library."""

from __future__ import annotations

import base64
import datetime
import ssl
import subprocess
from pathlib import Path

from ..common.limits import Certificate

#: The files of a machine's key and certificate for connections to other machines, in fleetd's state folder.
PEER_KEY, PEER_CERTIFICATE = "streams.key", "streams.crt"
_NO_CHECK_TIME = 0x200000  # OpenSSL's X509_V_FLAG_NO_CHECK_TIME: clocks need not agree


def read_certificate(path: Path) -> Certificate:
    """One PEM file, of several certificates in it the first. ``openssl`` spares fleetd the memory of a library."""
    command = ["openssl", "x509", "-noout", "-dates", "-ext", "basicConstraints", "-in", str(path)]
    try:
        # fleetd and units call this, and have no AnsibleModule
        done = subprocess.run(  # pylint: disable=ansible-bad-function
            command, capture_output=True, text=True, timeout=10, check=False
        )
        told = dict(line.partition("=")[::2] for line in done.stdout.splitlines())
        if "notAfter" not in told:
            return Certificate(str(path), problem=(done.stderr.strip().splitlines() or ["openssl says nothing"])[0])
        since, until = (
            datetime.datetime.fromtimestamp(ssl.cert_time_to_seconds(told[name]), datetime.UTC)
            for name in ("notBefore", "notAfter")
        )
    except (OSError, ValueError, subprocess.TimeoutExpired) as exc:
        return Certificate(str(path), problem=str(exc))
    return Certificate(str(path), "CA:TRUE" in done.stdout, until, since=since)


def make_peer_context(folder: Path, other: str, is_server: bool) -> ssl.SSLContext:
    """Return a context that shows the certificate in a folder, and trusts one other. Raises OSError.

    :param other: DER in base64
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname, context.verify_mode = False, ssl.CERT_REQUIRED
    context.verify_flags |= _NO_CHECK_TIME
    context.load_cert_chain(folder / PEER_CERTIFICATE, folder / PEER_KEY)
    try:
        context.load_verify_locations(cadata=base64.b64decode(other))
    except ValueError:
        raise OSError("its fleetd has no certificate for streams: run site.yml") from None
    return context


def build_self_signing_command(key: Path, certificate: Path) -> list[str]:
    """Return the command that writes a new key and a certificate for it, which others know by its bytes alone."""
    kind = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=flotilla", "-days", "1")
    # the bundle has no openssl.cnf
    return ["openssl", "req", "-x509", *kind, "-config", "/dev/null", "-keyout", str(key), "-out", str(certificate)]
