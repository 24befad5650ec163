#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1, as Debian 12 builds it. A volume that was filled from outside before its first mount, as by a copy from another
# machine, gets the container's user as the owner of its top folder, although it is not empty. docker leaves such a volume alone.
# With an owner among the options of "volume create", podman does too. The owner after the first mount, which was 70 before it:
#   plain   0
#   named   70
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm podman=4.3.1 conmon runc libgpgme11 libdevmapper1.02.1 libsubid4 busybox-static
mkdir -p root/bin root/data
cp programs/bin/busybox root/bin/true

unshare --mount --net bash -euo pipefail << 'END' | tee seen
mount -t tmpfs locks /dev/shm
mount -t tmpfs state /run
mount -t tmpfs cache /var/lib
export LD_LIBRARY_PATH=$(dirname "$PWD"/programs/usr/lib/*/libsubid.so.4)
podman=(programs/usr/bin/podman --storage-driver=vfs --cgroup-manager=cgroupfs --events-backend=none
    "--conmon=$PWD/programs/usr/bin/conmon" "--runtime=$PWD/programs/usr/sbin/runc" "--network-config-dir=$PWD/net")
"${podman[@]}" volume create plain > /dev/null
"${podman[@]}" volume create --opt=o=uid=70,gid=70 named > /dev/null
for volume in plain named; do
    data=$("${podman[@]}" volume inspect --format '{{.Mountpoint}}' "$volume")
    echo row > "$data/file"
    chown -R 70:70 "$data"
    "${podman[@]}" run --rm --network=none --ulimit=nofile=1024 --ulimit=nproc=1024 \
        "--volume=$volume:/data" --rootfs "$PWD/root" /bin/true
    echo "$volume $(stat -c %u "$data")"
done
END
diff seen - << 'END'
plain 0
named 70
END
