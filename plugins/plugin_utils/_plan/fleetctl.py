# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How ``fleetctl`` on the controller reaches the cluster: as Ansible does, over ssh."""

from __future__ import annotations

import os
import shlex
import typing as t

#: What has to be the same for hosts that one of these files names.
SAME = ("ansible_user", "ansible_port", "ansible_ssh_private_key_file", "ansible_ssh_common_args")
#: Hosts to try; who names all of a large cluster waits for long when none can be reached.
MOST = 3


def locate_settings(pki_directory: str, inventory: str = "") -> str:
    """Return the path of the file that :func:`context` fills, or of its copy for an inventory.

    By the copies the commands see that inventories of two clusters share a folder. inventory.yml needs none, as they
    read it.
    """
    name = os.path.basename(inventory)
    return os.path.join(pki_directory, "fleetctl.conf" if name in ("", "inventory.yml") else f"fleetctl.{name}.conf")


def is_overridden(environment: t.Mapping[str, str]) -> bool:
    """Return whether a variable names a cluster, so that the commands do not look for one in their folder."""
    return any(environment.get(f"FLEETCTL_{name}") for name in ("CLUSTER", "TUNNEL", "ENDPOINT", "ACCESS_KEY"))


def is_found_from(folder: str, path: str) -> bool:
    """Return whether the commands find the file at a path by themselves, when they are run in a folder."""
    home, name = os.path.split(os.path.dirname(os.path.dirname(os.path.normpath(os.path.join(folder, path)))))
    return name == ".pki" and os.path.join(folder, "").startswith(os.path.join(home, ""))


def destination(host: str, port: t.Any) -> str:
    """A host as ``fleetctl --tunnel`` takes it."""
    if not port or int(port) == 22:
        return host
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def context(path: str, hosts: t.Sequence[str], option: t.Callable[[str], t.Any]) -> str:
    """The file for ``fleetctl --cluster``.

    :arg path: where it will be
    :arg hosts: machines of the cluster as ssh takes them
    :arg option: gives an option of Ansible's connection
    """
    key = option("private_key_file")
    words = [
        *(["-i", shlex.quote(os.path.abspath(os.path.expanduser(key)))] if key else []),
        *(text for text in (option("ssh_common_args"), option("ssh_extra_args")) if text),
    ]
    variables = {
        "FLEETCTL_TUNNEL": ",".join(destination(host, option("port")) for host in hosts[:MOST]),
        "FLEETCTL_SSH_USERNAME": option("remote_user") or "",
        "FLEETCTL_SSH_OPTIONS": " ".join(words),
    }
    return "".join(
        [
            "# How fleetctl reaches this cluster; site.yml writes it. To give it a name:\n",
            f"#   fleetctl --cluster={shlex.quote(path)} cluster add NAME\n",
            *(f"{name}={shlex.quote(value)}\n" for name, value in variables.items() if value),
        ]
    )
