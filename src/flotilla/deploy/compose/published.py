# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Ports that services publish on all machines, where a proxy listens for them. Pure."""

from __future__ import annotations

import re
import typing as t

from ..render import names as _names
from .container import Description, outline
from .report import Report

_SPAN = re.compile(r"--publish=(?:.*:)?([0-9]+)-([0-9]+):[0-9]+")


def listen(
    drafts: t.Mapping[str, Description], ours: t.Collection[int], others: t.Mapping[int, str], report: Report
) -> list[Description]:
    """Return the entries of ``listen`` for the proxy that publishes the services' ports on each machine.

    :param drafts: descriptions by the names of services, whose ``everywhere`` has the ports
    :param ours: ports at which other proxies of the deployment listen in place of this one
    :param others: ports that somebody else has, with where and who that is
    """
    entries, owners = [], dict(others)
    for name, draft in drafts.items():
        everywhere = draft.pop("everywhere")
        announced = sorted({*(draft.get("announce") or []), *(entry["target"] for entry in everywhere)})
        draft["announce"] = announced
        own = [entry for entry in everywhere if entry["port"] not in ours]
        _refuse(name, {entry["port"] for entry in own}, owners, report)
        owners = {**dict.fromkeys((entry["port"] for entry in own), f"on all machines by service {name}"), **owners}
        for entry in own:
            title = _names.title(draft["name"], announced, entry.pop("target"))
            entries.append({"service": title, "mode": "tcp", **entry})
    for name, draft in drafts.items():
        of_its_machine = {int(port) for _ip, port, protocol in outline(draft).host_ports if protocol == "tcp"}
        _refuse(name, of_its_machine, owners, report)
        # docker passes over what others have, but may be faster than the proxy that comes with it
        spans = [range(int(match[1]), int(match[2]) + 1) for match in map(_SPAN.fullmatch, draft["arguments"]) if match]
        _refuse(name, {entry["port"] for entry in entries for span in spans if entry["port"] in span}, owners, report)
    return entries


def _refuse(name: str, ports: t.Collection[int], owners: t.Mapping[int, str], report: Report) -> None:
    for port in sorted(ports & owners.keys()):
        report.refuse(f"services.{name}.ports", f"port {port} is taken {owners[port]}: free it, or publish another one")
