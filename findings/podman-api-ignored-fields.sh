#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1 and 5.4.2, through docker's API, accept a container's Domainname and a mount's VolumeOptions, and ignore them. A new volume
# with NoCopy is filled with the image's files, and lacks its labels. docker 20.10.24 obeys all three.
# The output seen is at the end.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/engines.bash"

probe() {
    mkdir /run/out
    # shellcheck disable=SC2016  # the shell in the container expands them
    create web '{"Domainname": "shop.test", "Cmd": ["sh", "-c", "echo domain=$(cat /proc/sys/kernel/domainname) files=$(ls /data) > /out/seen"],
        "HostConfig": {"Binds": ["/run/out:/out"],
            "Mounts": [{"Type": "volume", "Source": "data", "Target": "/data", "VolumeOptions": {"NoCopy": true, "Labels": {"kind": "cache"}}}]}}'
    api POST containers/web/start
    api POST containers/web/wait > /dev/null
    echo "$(cat /run/out/seen) labels=$(api GET volumes/data | jq -c .Labels)"
}
compare_engines probe << 'END'
docker-20.10 domain=shop.test files= labels={"kind":"cache"}
podman-4.3 domain=(none) files=sample labels={}
podman-5.4 domain=(none) files=sample labels={}
END
