# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The variables with which role docker installs podman on a local host."""

PODMAN = {
    "docker_engine": "podman",
    "docker_packages": [
        *("podman", "podman-docker", "iptables", "nftables", "aardvark-dns", "catatonit"),
        *("busybox-static", "runc"),
    ],
    # a host in a container has not all powers
    "docker_podman_settings": {"containers": {"pids_limit": 0}, "engine": {"runtime": "runc"}},
    "docker_podman_storage": {
        "driver": "overlay",
        "graphroot": "/var/lib/docker/podman",
        "runroot": "/run/containers/storage",
    },
}
