# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The first boot of a machine that gets its programs from the bundle."""

from __future__ import annotations

import typing as t

from ...module_utils._common.layout import BUNDLES

UNIT = "flotilla-bundle.service"
_ARCHIVE, _INSTALL = f"{BUNDLES}.tar.gz", f"{BUNDLES}-install.sh"
_UNIT_TEXT = """\
[Unit]
Description=Install the bundle that the first boot has fetched
ConditionPathExists={archive}
DefaultDependencies=no
After=local-fs.target systemd-sysusers.service
Before=sysinit.target flotilla-firewall.service

[Service]
Type=oneshot
{commands}
[Install]
WantedBy=sysinit.target
"""
_ROOT = "root:root"

Entry = t.Mapping[str, t.Any]


def _accounts(needed: Entry) -> t.Iterator[str]:
    """Yield lines of sysusers.d(5)."""
    yield from (f"g {name}" for name in needed.get("groups", ()))
    for user in needed.get("users", ()):
        yield f"u {user['name']} - - {user['homedir']}"
        yield from (f"m {user['name']} {group}" for group in user["groups"])


def with_bundle(
    needed: Entry, secrets: t.Sequence[Entry], url: str, sha256: str, installer: str
) -> tuple[dict[str, t.Any], list[dict[str, t.Any]]]:
    """Return a member's description and its secret files, with a unit that installs the bundle before all others.

    That unit also makes the accounts. Flatcar has the user etcd below /usr, where Ignition would try to change it.

    :arg needed: what the services need, as ``flotilla.cluster.cloud_config`` takes it
    :arg installer: the text of install-bundle.sh
    """
    entries = [*needed["directories"], *needed["write_files"], *secrets]
    commands = [
        "systemd-sysusers --inline " + " ".join(f'"{line}"' for line in dict.fromkeys(_accounts(needed))),
        *(f'chown {one["owner"]} "{one["path"]}"' for one in entries if one.get("owner", _ROOT) != _ROOT),
        f"{_INSTALL} {BUNDLES} {sha256} {_ARCHIVE}",
        f"rm {_ARCHIVE} {_INSTALL}",
    ]
    text = _UNIT_TEXT.format(archive=_ARCHIVE, commands="".join(f"ExecStart={one}\n" for one in commands))

    def of_root(some: t.Iterable[Entry]) -> list[dict[str, t.Any]]:
        return [{**one, "owner": _ROOT} for one in some]

    description = {
        "directories": of_root(needed["directories"]),
        "write_files": of_root(
            [*needed["write_files"], {"path": _INSTALL, "content": installer, "permissions": "0700"}]
        ),
        "links": needed["links"],
        "downloads": [{"path": _ARCHIVE, "url": url, "sha256": sha256}],
        "coreos": {"units": [{"name": UNIT, "enable": True, "content": text}, *needed["coreos"]["units"]]},
    }
    return description, of_root(secrets)
