# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How the programs beside fleetd reach etcd."""

from __future__ import annotations

import ssl

from .. import etcd as e
from ..common.config import Config, logins
from .keys import Keys


def connect(config: Config) -> e.Etcd:
    """Return a client for the machine's own user, with the certificates of now. Raises OSError, ConfigError."""
    tls = None
    if any(url.startswith("https:") for url in config.etcd_servers):
        tls = ssl.create_default_context(cafile=config.etcd_cafile or None)
        if config.etcd_certfile:
            tls.load_cert_chain(config.etcd_certfile, config.etcd_keyfile)
    user = logins(config)["machine"]
    servers = e.nearest_first(config.etcd_servers, config.public_ip)
    client = e.Etcd(servers, tls, config.etcd_request_timeout, user.name, user.password)
    client.probe = Keys(config.etcd_key_prefix).leader
    return client
