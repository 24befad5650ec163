# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Certificates for tests of the API over TLS."""

import ssl
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path


class Pki:
    """An authority with certificates for the server, an admin and a viewer."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        from cryptography import x509
        from cryptography.hazmat.primitives.asymmetric import ec

        self._x509 = x509
        self._ca_key = ec.generate_private_key(ec.SECP256R1())
        self._ca_name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test-ca")])
        self._issue("ca", self._ca_name, self._ca_key, ca=True)
        for name, role in (("server", "admin"), ("client", "admin"), ("viewer", "view")):
            key = ec.generate_private_key(ec.SECP256R1())
            organization = x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, f"fleet:{role}")
            common_name = x509.NameAttribute(x509.NameOID.COMMON_NAME, name)
            self._issue(name, x509.Name([organization, common_name]), key)

    def _issue(self, name: str, subject: object, key: object, ca: bool = False) -> None:
        from cryptography.hazmat.primitives import hashes, serialization

        x509, now = self._x509, datetime.now(UTC)
        builder = (
            x509.CertificateBuilder(self._ca_name, subject, key.public_key(), x509.random_serial_number())
            .not_valid_before(now - timedelta(minutes=5))
            .not_valid_after(now + timedelta(hours=1))
            .add_extension(x509.BasicConstraints(ca, None), critical=True)
            .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), critical=False)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(self._ca_key.public_key()), critical=False
            )
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        )
        if ca:
            usage = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
            builder = builder.add_extension(usage, critical=True)
        certificate = builder.sign(self._ca_key, hashes.SHA256())
        self.path(name, "crt").write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
        pem, pkcs8 = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
        self.path(name, "key").write_bytes(key.private_bytes(pem, pkcs8, serialization.NoEncryption()))

    def path(self, name: str, kind: str) -> Path:
        return self.folder / f"{name}.{kind}"

    def server_context(self, verify: ssl.VerifyMode = ssl.CERT_REQUIRED) -> ssl.SSLContext:
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(self.path("ca", "crt")))
        context.load_cert_chain(self.path("server", "crt"), self.path("server", "key"))
        context.verify_mode = verify
        return context
