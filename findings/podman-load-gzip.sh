#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1, as Debian 12 builds it. "docker load" takes what "docker save | gzip" gives; "podman load" refuses what "podman save | gzip"
# gives, as a damaged tar file. The same archive loads uncompressed:
#   plain   Loaded image: localhost/app:1
#   gzip     * docker-archive: loading tar component manifest.json: archive/tar: invalid tar header
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm podman=4.3.1 conmon runc libgpgme11 libdevmapper1.02.1 libsubid4
echo '{"default": [{"type": "insecureAcceptAnything"}]}' > policy.json
seq 500000 > numbers
tar -cf layer.tar numbers

unshare --mount --net bash -euo pipefail << 'END' | tee seen
mount -t tmpfs locks /dev/shm
mount -t tmpfs state /run
mount -t tmpfs cache /var/lib
export LD_LIBRARY_PATH=$(dirname "$PWD"/programs/usr/lib/*/libsubid.so.4)
podman=(programs/usr/bin/podman --storage-driver=vfs --cgroup-manager=cgroupfs --events-backend=none
    "--conmon=$PWD/programs/usr/bin/conmon" "--runtime=$PWD/programs/usr/sbin/runc" "--network-config-dir=$PWD/net")
"${podman[@]}" import --quiet --signature-policy=policy.json layer.tar localhost/app:1 > /dev/null
"${podman[@]}" save --quiet localhost/app:1 > plain
gzip < plain > gzip
for file in plain gzip; do
    "${podman[@]}" load --quiet --signature-policy=policy.json --input "$file" > said 2>&1 || :
    grep 'Loaded\|docker-archive' said
done
END
diff seen - << 'END'
Loaded image: localhost/app:1
 * docker-archive: loading tar component manifest.json: archive/tar: invalid tar header
END
