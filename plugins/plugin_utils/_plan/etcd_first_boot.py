# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How a member that no play has touched gets its release of etcd: it downloads and verifies that at its first boot."""

from __future__ import annotations

import shlex
import typing as t

from .etcd_programs import INSTALLER, ROOT, release
from .hosts import Controller
from .settings import Etcd

UNIT = "flotilla-etcd-release.service"
#: As ``uname -m`` names them. A document does not know which of them will read it.
MACHINES = ("x86_64", "aarch64")


def describe_installer(settings: Etcd, controller: Controller) -> dict[str, t.Any]:
    """Return the service that installs the release, as ``flotilla.cluster.host_service`` takes it."""
    releases = {machine: release(settings, machine) for machine in MACHINES}
    arguments = {
        machine: shlex.join([one.name, one.sha256, f"file://{one.url}" if one.url.startswith("/") else one.url])
        for machine, one in releases.items()
        if one.sha256
    }
    values = {"root": ROOT, "installer": INSTALLER, "arguments": arguments}
    return {
        "name": UNIT,
        "files": [
            {"path": INSTALLER, "content": controller.render("etcd", "install-release.sh.j2", values), "mode": "0700"},
            {"path": f"/etc/systemd/system/{UNIT}", "content": controller.render("etcd", f"{UNIT}.j2", values)},
        ],
    }
