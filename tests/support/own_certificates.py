# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Certificates as a user gives them for a host."""

import datetime
import typing as t

from ansible_collections.flotilla.cluster.plugins.module_utils._pki import certificates as pki
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization


def own(*names: str, days: int = 9, key: t.Any = None) -> dict[str, str]:
    """A certificate that signs itself, with its key, or with another one."""
    own_key, pem = pki.new_key()
    end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)
    name = x509.Name([])
    certificate = (
        x509.CertificateBuilder(name, name, own_key.public_key(), x509.random_serial_number())
        .not_valid_before(end - datetime.timedelta(days=90))
        .not_valid_after(end)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name) for name in names]), critical=False)
        .sign(own_key, hashes.SHA256())
    )
    text = certificate.public_bytes(serialization.Encoding.PEM).decode()
    return {"certificate": text, "key": key or pem.decode()}
