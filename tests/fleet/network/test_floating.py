# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A floating address in a network namespace: the supervisor reports it, and site.yml takes it for no host's own."""

from __future__ import annotations

import contextlib
import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._host.facts import read_interfaces
from support import debian
from support.namespaces import Namespace

from flotilla.messages.errors import CtlError
from flotilla.node import floating
from flotilla.supervisor.network.floating import list_held

pytestmark = pytest.mark.root
OWN, FLOATING = "192.0.2.1", "192.0.2.100"
# as long as the name of an interface, and so a label, can be
LINK = "enx0123456789ab"


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Namespace]:
    debian.install("iproute2")
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:/usr/sbin")
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(tmp_path))
    monkeypatch.setattr(floating, "PROXY_DOWN", str(tmp_path / "proxy-down"))
    (tmp_path / "proxy-down").write_text("0\n")
    with contextlib.closing(Namespace()) as made:
        made.run("ip", f"link add {LINK} type veth peer name far", f"address add {OWN}/24 dev {LINK}")
        made.run("ip", *(f"link set {name} addrgenmode none up" for name in ("lo", LINK, "far")))
        yield made


def require_floating(machine: Namespace) -> None:
    assert machine.call(read_interfaces) == {LINK: [OWN]}
    assert machine.call(list_held) == (FLOATING,)


def test_an_address_of_keepalived(machine: Namespace, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "execvp", lambda _program, _words: None)
    machine.call(lambda: floating.share(FLOATING))
    # keepalived takes an address in the words of ip
    (words,) = re.findall(r"virtual_ipaddress {\s*(.*)", (tmp_path / "keepalived.conf").read_text())
    machine.run("ip", f"address add {words} dev {LINK}")
    require_floating(machine)


def test_an_address_of_a_hoster(machine: Namespace, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = {"address": OWN, "command": f"echo 1 >{floating.PROXY_DOWN}", "environment": {}}
    (file := tmp_path / "settings").write_text(json.dumps(settings))
    monkeypatch.setattr(floating, "SETTINGS_FILE", str(file))
    monkeypatch.setattr(floating, "_is_placed_here", lambda _session, _unit: True)
    with pytest.raises(CtlError, match="the proxy of this machine does not answer"):
        machine.call(lambda: floating.hold(None, FLOATING, "shop-floating.service", str(file)))
    require_floating(machine)
