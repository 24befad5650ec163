#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1, through docker's API. A filter with two labels selects containers that have both, but volumes that have either. So pruning
# one application's cache removes its unused database too. docker 20.10.24 and podman 5.4.2 ask for both labels.
# The output seen is at the end.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/engines.bash"

probe() {
    local name labels filter=(--get --data-urlencode 'filters={"label": ["application=shop", "kind=cache"]}')
    for name in cache database; do
        labels="{\"application\": \"shop\", \"kind\": \"$name\"}"
        create "$name" "{\"Labels\": $labels}"
        api POST volumes/create --fail --json "{\"Name\": \"$name\", \"Labels\": $labels}" > /dev/null
    done
    api GET 'containers/json?all=1' "${filter[@]}" | jq -c '{containers: map(.Names[0])}'
    api POST volumes/prune "${filter[@]}" | jq -c '{pruned: .VolumesDeleted | sort}'
}
compare_engines probe << 'END'
docker-20.10 {"containers":["/cache"]}
docker-20.10 {"pruned":["cache"]}
podman-4.3 {"containers":["/cache"]}
podman-4.3 {"pruned":["cache","database"]}
podman-5.4 {"containers":["/cache"]}
podman-5.4 {"pruned":["cache"]}
END
