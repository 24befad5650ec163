#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1, through docker's API, calls the end of a container "die", as docker does. But a filter for "die" does not find that event:
# the filter has to say "died". docker 20.10.24 finds it only by "die", and podman 5.4.2 by both.
# The output seen is at the end.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/engines.bash"

probe() {
    local word
    create job '{"Cmd": ["true"]}'
    api POST containers/job/start
    api POST containers/job/wait > /dev/null
    for word in die died; do
        api GET "events?since=1&until=$(($(date +%s) + 3))" --get --data-urlencode "filters={\"event\": [\"$word\"]}" |
            jq -sc "{filter: \"$word\", found: map(.Action)}"
    done
}
compare_engines probe << 'END'
docker-20.10 {"filter":"die","found":["die"]}
docker-20.10 {"filter":"died","found":[]}
podman-4.3 {"filter":"die","found":[]}
podman-4.3 {"filter":"died","found":["die"]}
podman-5.4 {"filter":"die","found":["die"]}
podman-5.4 {"filter":"died","found":["die"]}
END
