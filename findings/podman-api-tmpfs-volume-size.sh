#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1, through docker's API. It takes the size of a volume in memory for a disk quota, and refuses the volume where its own disk
# has no project quotas. docker 20.10.24 and podman 5.4.2 hand the option to tmpfs. The same size as nr_blocks works everywhere.
# The output seen is at the end.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/engines.bash"

probe() {
    for option in size=2m nr_blocks=512; do
        api POST volumes/create --json "{\"DriverOpts\": {\"type\": \"tmpfs\", \"device\": \"tmpfs\", \"o\": \"$option\"}}" |
            jq -r "\"$option: \" + (.message // \"created\")"
    done
}
compare_engines probe << 'END'
docker-20.10 size=2m: created
docker-20.10 nr_blocks=512: created
podman-4.3 size=2m: volume options size and inodes not supported. Filesystem does not support Project Quota
podman-4.3 nr_blocks=512: created
podman-5.4 size=2m: created
podman-5.4 nr_blocks=512: created
END
