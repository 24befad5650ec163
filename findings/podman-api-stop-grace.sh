#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1 and 5.4.2, through docker's API, with a container that has no StopTimeout and needs a second to end. docker 20.10.24 lets
# it finish at "stop", and kills it at a forced removal. podman 4.3.1 kills it both times, and 5.4.2 lets it finish both times.
# The output seen is at the end.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/engines.bash"

probe() {
    local name script='trap "sleep 1; echo finished > /out/end; exit" TERM; echo killed > /out/end; sleep 60 & wait'
    for name in stopped removed; do
        mkdir "/run/$name"
        create "$name" "$(jq -n --arg script "$script" --arg bind "/run/$name:/out" '{Cmd: ["sh", "-c", $script], HostConfig: {Binds: [$bind]}}')"
        api POST "containers/$name/start"
        timeout 30 sh -c "until [ -s /run/$name/end ]; do sleep 0.1; done"
    done
    api POST containers/stopped/stop
    api DELETE 'containers/removed?force=1'
    echo "stop: $(cat /run/stopped/end), forced removal: $(cat /run/removed/end)"
}
compare_engines probe << 'END'
docker-20.10 stop: finished, forced removal: killed
podman-4.3 stop: killed, forced removal: killed
podman-5.4 stop: finished, forced removal: finished
END
