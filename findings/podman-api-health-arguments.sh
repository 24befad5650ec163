#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1 and 5.4.2, through docker's API. The arguments of a health check in the form CMD are split again at each space, so "sh -c"
# gets only the first word of its script. docker 20.10.24 keeps them.
# The output seen is at the end.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/engines.bash"

probe() {
    create web '{"Healthcheck": {"Test": ["CMD", "sh", "-c", "test -e /ready"]}}'
    api GET containers/web/json | jq -c .Config.Healthcheck.Test
}
compare_engines probe << 'END'
docker-20.10 ["CMD","sh","-c","test -e /ready"]
podman-4.3 ["CMD","sh","-c","test","-e","/ready"]
podman-5.4 ["CMD","sh","-c","test","-e","/ready"]
END
