# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every Debian package that local hosts need, on the machine itself and inside the images."""

from __future__ import annotations

#: On the machine that runs the hosts.
MACHINE = (
    "ca-certificates",
    "debian-archive-keyring",
    "debootstrap",
    "iproute2",
    "iptables",
    "nftables",  # partitions are cut on the bridge, which iptables does not see on every kernel
    "openssh-client",
    "systemd-container",
    "util-linux",
)

#: In the base image: what a small Debian server has before any role runs.
SYSTEM = (
    "ca-certificates",
    "dbus",
    "iproute2",
    "iptables",
    "iputils-ping",
    "netbase",
    "openssh-server",
    "procps",
    "python3",
    "python3-apt",  # without it Ansible's apt module installs it first, which no server image needs
    "systemd",
    "systemd-sysv",
)

#: What the roles install: downloaded in the layer ``cached``, installed in the layer ``installed``.
ROLES = (
    "btrfs-progs",
    "busybox-static",
    "ca-certificates",
    "conntrack",
    "docker.io",
    "etcd-client",
    "etcd-server",
    "haproxy",
    "iptables",
    "lego",
    "nftables",
    "python3-aiohttp",
    "python3-cryptography",
    "python3-dbus-fast",
    "python3-dnspython",
    "python3-h2",
    "python3-requests",
    "python3-wsproto",
    "python3-yaml",
    "restic",
    "rsync",
    "wireguard-go",
    "wireguard-tools",
    "zstd",
)

#: Services that those packages enable and that a role has to start itself.
ROLE_SERVICES = ("containerd.service", "docker.service", "docker.socket", "etcd.service", "haproxy.service")

#: What reads user-data at the first boot, installed in the layer ``cloud``.
CLOUD = ("cloud-init",)

#: What Vagrant's boxes have beside that. sudo asks for the machine's own name each time.
VAGRANT = ("libnss-myhostname", "sudo")

#: What a machine needs that boots by itself: a kernel, what finds and enlarges its disk, the time, and updates.
NETBOOT = (
    "busybox-static",
    "cloud-guest-utils",
    "e2fsprogs",
    "fdisk",
    "initramfs-tools",
    "kmod",
    "linux-image-cloud-amd64",
    "systemd-timesyncd",
    "udev",
    "unattended-upgrades",
)

#: What boots it: run on the machine that makes the image, whose disk is a file there.
BOOT_LOADER = ("dosfstools", "e2fsprogs", "grub-common", "grub-efi-amd64-bin", "grub-pc-bin", "mtools")

#: The public key that every box of Vagrant begins with, its comment included. Everybody has its private half; Vagrant
#: replaces it at the first boot (``config.ssh.insert_key``), which it finds by this very line.
VAGRANT_KEY = (
    "ssh-rsa AAAAB3NzaC1yc2EAAAABIwAAAQEA6NF8iallvQVp22WDkTkyrtvp9eWW6A8YVr+kz4TjGYe7gHzIw+niNltGEFHzD8+v"
    "1I2YJ6oXevct1YeS0o9HZyN1Q9qgCgzUFtdOKLv6IedplqoPkcmF0aYet2PkEDo3MlTBckFXPITAMzF8dJSIFo9D8HfdOV0IAdx4"
    "O7PtixWKn5y2hMNG0zQPyUecp4pzC6kivAIhyfHilFR61RGL+GPXQ2MWZWFYbAGjyiYJnAmCP3NOTd0jMZEnDkbUvxhMmBYSdETk"
    "1rRgm+R4LOzFUGaHqHDLKLX+FIPKcF96hrucXzcWyLbIbEgE98OHlnVYCzRdK8jlqm8tehUc9c9WhQ== vagrant insecure pu"
    "blic key"
)
