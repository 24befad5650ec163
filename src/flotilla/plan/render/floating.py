# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The unit of a proxy's floating address. Pure."""

from __future__ import annotations

from ...spec.proxy import Proxy
from .unit_file import NO_START_LIMIT, NODE, Sections


def sections(proxy: Proxy) -> dict[str, Sections]:
    """Return the sections of the unit by its name; nothing for a proxy without a floating address.

    keepalived runs on all machines of the proxy, and needs no etcd. A hoster's command runs where fleet places it.
    """
    if (floating := proxy.floating) is None:
        return {}
    name, metadata = f"{proxy.name}-floating", [("MachineMetadata", text) for text in proxy.metadata]
    command = f"{NODE} floating" + f" --address={floating.address}" * bool(floating.address)
    if floating.command:
        service = [("ExecStart", f"{command} hold %n {proxy.secret_files.get('floating', '')}"), ("RestartSec", "2")]
        # the hoster takes a moment to send clients to the next machine
        service += [("TimeoutStartSec", "180"), ("ExecStop", "/bin/sleep 5")]
        placement = [*metadata, ("StartFirst", "true")]
    else:
        service = [("ExecStart", f"{command} share"), ("ExecStartPost", f"{command} await")]
        service += [("ExecStop", f"{command} leave"), ("RestartSec", "1")]
        # a late advertisement would make a second machine take the address
        service += [("CPUWeight", "1000"), ("KillMode", "mixed")]
        placement = [("Global", "true"), *metadata, ("RollingUpdate", "1")]
    return {
        f"{name}.service": {
            "Unit": [
                ("Description", f"Floating address of proxy {proxy.name}"),
                ("Wants", "network-online.target"),
                ("After", "network-online.target flotilla-supervisor.service"),
                NO_START_LIMIT,
            ],
            "Service": [
                ("Type", "notify"),
                *service,
                ("ExecStopPost", f"{command} release"),
                ("RuntimeDirectory", f"flotilla-{name}"),
                ("RuntimeDirectoryMode", "0700"),
                ("Restart", "always"),
            ],
            "X-Fleet": placement,
        }
    }
