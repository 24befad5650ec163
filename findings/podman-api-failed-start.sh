#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1 and 5.4.2, through docker's API. A container whose program does not exist has the exit code 0 after its start was refused.
# With 4.3.1 the state has no error either: only the client that asked for the start learns the reason.
# docker 20.10.24 records 127 and the error. "wait" is not compared: 5.4.2 answered 0 in some runs, and -1 in another.
# The output seen is at the end.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/engines.bash"

probe() {
    create job '{"Cmd": ["/missing"]}'
    echo "start=$(api POST containers/job/start --output /dev/null --write-out '%{http_code}')" \
        "$(api GET containers/job/json | jq -r '.State | "exit=\(.ExitCode) error=\(.Error != "")"')"
}
compare_engines probe << 'END'
docker-20.10 start=400 exit=127 error=true
podman-4.3 start=500 exit=0 error=false
podman-5.4 start=500 exit=0 error=true
END
