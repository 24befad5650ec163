#!/bin/sh
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# Makes a host with Debian's testing suite what a rented Ubuntu 26.04 is, as far as Debian has the parts.
set -eu
export DEBIAN_FRONTEND=noninteractive

mkdir -p /etc/systemd/resolved.conf.d
printf '[Resolve]\nDNS=%s\nLLMNR=no\nMulticastDNS=no\n' "$(awk '$1 == "nameserver" { printf "%s ", $2 }' /etc/resolv.conf)" \
    >/etc/systemd/resolved.conf.d/local.conf
install_parts() {
    apt-get -qq -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io install \
        ufw systemd-resolved sudo-rs rust-coreutils </dev/null
}
install_parts || { apt-get -qq update && install_parts; }
ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
systemctl enable --quiet systemd-resolved
systemctl restart systemd-resolved

command -v sudo || ln -s "$(command -v sudo-rs)" /usr/bin/sudo
mkdir -p /etc/sudoers.d
printf '%s\n' 'Defaults secure_path="/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"' 'root ALL=(ALL:ALL) ALL' \
    '@includedir /etc/sudoers.d' >/etc/sudoers
chmod 0440 /etc/sudoers

# Ubuntu has the coreutils in Rust, but for cp, mv and rm.
for path in $(dpkg-query --listfiles coreutils | grep '^/usr/bin/' | grep -Ev '/(cp|mv|rm)$'); do
    rust=/usr/lib/cargo/bin/coreutils/${path##*/}
    [ ! -e "$rust" ] || cp --symbolic-link --remove-destination "$rust" "$path"
done

rm /etc/os-release
printf '%s\n' 'PRETTY_NAME="Ubuntu 26.04 LTS"' NAME=Ubuntu ID=ubuntu ID_LIKE=debian VERSION_ID=26.04 VERSION_CODENAME=resolute \
    >/etc/os-release

# docker 29 has this store without the setting
mkdir -p /etc/docker
echo '{"features": {"containerd-snapshotter": true}}' >/etc/docker/daemon.json

ufw logging off
ufw allow 22,80,443/tcp
ufw --force enable
