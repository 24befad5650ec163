#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1, as Debian 12 builds it. "volume inspect" and "volume rm" take the name of a volume that does not exist for the
# beginning of another one's name, where docker answers "no such volume". So removing "data" twice removes "data-backup" too,
# while "volume exists" says that there is no "data". With only "data-backup" there:
#   exists 1
#   inspect data-backup
#   left after rm: 0
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm podman=4.3.1 conmon runc libgpgme11 libdevmapper1.02.1 libsubid4

unshare --mount --net bash -euo pipefail << 'END' | tee seen
mount -t tmpfs locks /dev/shm
mount -t tmpfs state /run
mount -t tmpfs cache /var/lib
export LD_LIBRARY_PATH=$(dirname "$PWD"/programs/usr/lib/*/libsubid.so.4)
podman=(programs/usr/bin/podman --storage-driver=vfs --cgroup-manager=cgroupfs --events-backend=none
    "--conmon=$PWD/programs/usr/bin/conmon" "--runtime=$PWD/programs/usr/sbin/runc" "--network-config-dir=$PWD/net")
"${podman[@]}" volume create data-backup > /dev/null
"${podman[@]}" volume exists data || echo "exists $?"
echo "inspect $("${podman[@]}" volume inspect --format '{{.Name}}' data)"
"${podman[@]}" volume rm data > /dev/null
echo "left after rm: $("${podman[@]}" volume ls --quiet | wc -l)"
END
diff seen - << 'END'
exists 1
inspect data-backup
left after rm: 0
END
