#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1 (Debian 12). --health-cmd takes a list of words in JSON, which is run without a shell. But not a list of one word: that
# goes to /bin/sh, which the image of such a check often lacks. And the list that compose files have is kept as one text:
#   ["/check","now"]   ->   ["CMD","/check","now"]
#   ["/check"]         ->   ["CMD-SHELL","/check"]
#   ["CMD","/check"]   ->   ["[\"CMD\",\"/check\"]"]
#   CMD /check         ->   ["CMD","/check"]
# podman 5.8.2, tried by hand, has mended the third and kept the second.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm podman=4.3.1 conmon runc libgpgme11 libdevmapper1.02.1 libsubid4
mkdir empty

# the containers are made, and never started
unshare --mount --net bash -euo pipefail << 'END' | tee seen
mount -t tmpfs locks /dev/shm
mount -t tmpfs state /run
mount -t tmpfs cache /var/lib
export LD_LIBRARY_PATH=$(dirname "$PWD"/programs/usr/lib/*/libsubid.so.4)
podman=(programs/usr/bin/podman --storage-driver=vfs --cgroup-manager=cgroupfs --events-backend=none
    "--conmon=$PWD/programs/usr/bin/conmon" "--runtime=$PWD/programs/usr/sbin/runc" "--network-config-dir=$PWD/net")
for check in '["/check","now"]' '["/check"]' '["CMD","/check"]' 'CMD /check'; do
    id=$("${podman[@]}" create --network=none "--health-cmd=$check" --rootfs "$PWD/empty" /program)
    "${podman[@]}" inspect --format '{{json .Config.Healthcheck.Test}}' "$id"
done
END
diff seen - << 'END'
["CMD","/check","now"]
["CMD-SHELL","/check"]
["[\"CMD\",\"/check\"]"]
["CMD","/check"]
END
