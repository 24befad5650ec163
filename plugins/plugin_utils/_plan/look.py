# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What decisions have to know of a host, beside what every host is asked."""

from __future__ import annotations

import re
import typing as t
from urllib.parse import urlsplit

from ...module_utils._common.layout import USR, Layout
from ...module_utils._common.network import SETTINGS_FILE
from ...module_utils._common.protocol import VERSION_FILE
from ...module_utils._etcd.local import UNFINISHED
from .. import _bundle
from .etcd import BOOTSTRAP_FILE
from .etcd_daily import locate_dailies
from .etcd_programs import INSTALLER, ROOT
from .firewall import RULES
from .member import UNIT
from .pki import ISSUER, TIMER

#: A machine that is not there yet: it has what is taken for granted, and no address of its own.
NEW: dict[str, t.Any] = {
    "packages": {"python3-cryptography": "assumed"},
    "addresses": [],
    "machine_id": "",
    "os": {"id": "", "version_id": "", "codename": ""},
    "hostname": "",
}

SET_UP = re.compile(r"^Setting up ([^ :]+)(?::[^ ]+)? \(([^)]+)\)", re.MULTILINE)


def with_bundle(given: str, url: str) -> dict[str, t.Any]:
    """Return further facts of a machine that is going to fetch the bundle at its first boot. Raises ValueError."""
    if not (given and url):
        return {}
    _archive, manifest = _bundle.find(given, urlsplit(url).path.rpartition("/")[2])
    return {
        "layout": Layout(below_opt=True, has_bundle=True)._asdict(),
        "bundled": dict(manifest.packages),
        "bundle_sha256": manifest.sha256,
        "arch": manifest.architecture,
        "package_format": "rpm",
        "usr_read_only": True,
        "engines": ["dockerd", "podman"],
        "login": "core",
        "users": ["core"],
    }


def with_installed(looked: t.Mapping[str, t.Any], results: t.Iterable[t.Mapping[str, t.Any]]) -> dict[str, t.Any]:
    """What ``flotilla.cluster.host_info`` has returned, with the packages that were installed since.

    :arg results: of apt, which says what it sets up and so saves a second look, or of such a look
    """
    packages = dict(looked["host"]["packages"])
    for result in results:
        packages.update(SET_UP.findall(result.get("stdout", "")))
        packages.update(result.get("host", {}).get("packages", {}))
    return {**looked, "host": {**looked["host"], "packages": packages}}


def places(values: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """Options of ``flotilla.cluster.host_info`` for paths that decisions depend on.

    :arg values: the roles' variables
    """
    data = values["etcd_data_dir"]
    return {
        "look_at": {
            "etcd_data": f"{data}/member",
            "etcd_log": f"{data}/member/wal",
            "etcd_unfinished": f"{data}/{UNFINISHED}",
            "etcd_daily": f"{locate_dailies(values)}/newest",
            "etcd_bootstrap": BOOTSTRAP_FILE,
            "etcd_release": f"{ROOT}/current",
            "etcd_installer": INSTALLER,
            "etcd_unit": "/etc/systemd/system/etcd.service",
            "pki_renewal": f"/etc/systemd/system/{TIMER}",
            "pki_issuer": f"/etc/systemd/system/{ISSUER}",
            # what only these roles write, and nobody but reset.yml removes
            "etcd_role": "/etc/flotilla/etcdctl.env",
            "docker_role": f"{USR.library}/fleet",
            "fleet_role": f"{USR.library}/fleet",
            "fleet_version": VERSION_FILE,
            "network_role": SETTINGS_FILE,
            "docker_configured": "/etc/systemd/system/docker.service.d/flotilla-replicas.conf",
            "fleet_at_boot": "/etc/systemd/system/multi-user.target.wants/fleet.service",
            "fleet_coreos": "/usr/local/lib/systemd/system/fleet-coreos.service",
            "firewall_rules": RULES,
            "ufw": "/etc/ufw/ufw.conf",
            # systemd keeps this link for each unit that runs
            "firewalld": "/run/systemd/units/invocation:firewalld.service",
            "timesyncd_runs": "/run/systemd/units/invocation:systemd-timesyncd.service",
            "timesyncd_unit": "/etc/systemd/system/systemd-timesyncd.service",
            "upgrade_timer": "/etc/systemd/system/apt-daily-upgrade.timer",
            "member_unit": UNIT,
            "service_packages": "/etc/fleet/service.packages",
        },
        "seals": {"pki": f"{values['pki_host_directory']}/.seal"},
    }
