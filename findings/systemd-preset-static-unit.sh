#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# systemd 252 (Debian package). A unit without [Install] is static, and a preset cannot enable it. Yet "disable *" removes the link
# by which it starts at boot:
#   Removed ".../etc/systemd/system/multi-user.target.wants/static.service".
# "enable static.service" before that line creates nothing, but keeps the link. This meets links that Ignition has written on a
# system whose first boot applies all presets.
set -euo pipefail
source "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm systemd=252. libsystemd-shared=252.
libraries=$(dirname "$folder"/programs/usr/lib/*/systemd/libsystemd-shared-252.so)

link=root/etc/systemd/system/multi-user.target.wants/static.service
mkdir -p "$(dirname $link)" root/etc/systemd/system-preset
printf '[Service]\nExecStart=/bin/true\n' > root/etc/systemd/system/static.service
preset() {
    printf '%s\n' "$@" > root/etc/systemd/system-preset/50-test.preset
    LD_LIBRARY_PATH=$libraries programs/bin/systemctl --root="$folder/root" preset-all
}

preset 'enable static.service' 'disable *'
[ ! -L $link ]
ln -s ../static.service $link
preset 'enable static.service' 'disable *'
[ -L $link ]
preset 'disable *'
[ ! -L $link ]
