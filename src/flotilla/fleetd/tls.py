# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The TLS contexts with which fleetd reaches etcd and serves its API."""

from __future__ import annotations

import ssl
from pathlib import Path

from ..common.config import Config, ConfigError


class Certificates:
    """What fleetd shows and trusts, each context with the files that it was made of."""

    def __init__(self, config: Config) -> None:
        self.etcd = client_tls(config)
        self.listen = server_tls(config) if config.listen else None
        pairs = ((config.etcd_certfile, config.etcd_keyfile), (config.listen_certfile, config.listen_keyfile))
        self._shown = [
            (one, pair) for one, pair in zip((self.etcd, self.listen), pairs, strict=True) if one and pair[0]
        ]
        self._authorities = [Path(name) for name in (config.etcd_cafile, config.listen_cafile) if name]
        self._trusted = self._read()

    def _read(self) -> list[bytes]:
        return [path.read_bytes() for path in self._authorities if path.exists()]

    def renew(self) -> bool:
        """Show the certificates of now in new connections. False when authorities have changed, which a context keeps.

        Raises OSError for files that cannot be used.
        """
        if self._read() != self._trusted:
            return False
        for context, pair in self._shown:
            context.load_cert_chain(*pair)
        return True


def client_tls(config: Config) -> ssl.SSLContext | None:
    if not any(url.startswith("https:") for url in config.etcd_servers):
        return None
    try:
        context = ssl.create_default_context(cafile=config.etcd_cafile or None)
        if config.etcd_certfile:
            context.load_cert_chain(config.etcd_certfile, config.etcd_keyfile)
    except (OSError, ssl.SSLError) as exc:
        files = f"{config.etcd_cafile}, {config.etcd_certfile}, {config.etcd_keyfile}"
        raise ConfigError(f"cannot use the TLS files for etcd ({files}): {exc}") from None
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    return context


def server_tls(config: Config) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_mode = ssl.CERT_OPTIONAL  # a client with an access key has no certificate
    try:
        context.load_cert_chain(config.listen_certfile, config.listen_keyfile)
        context.load_verify_locations(config.listen_cafile)
    except (OSError, ssl.SSLError) as exc:
        files = f"{config.listen_cafile}, {config.listen_certfile}, {config.listen_keyfile}"
        raise ConfigError(f"cannot use the TLS files for listen ({files}): {exc}") from None
    return context
