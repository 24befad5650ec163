#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# podman 4.3.1 and 5.4.2, through docker's API. A range of host ports for one port of a container, of which docker 20.10.24 takes any that is
# free, is refused with an error of Go's number parser.
# The output seen is at the end.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/engines.bash"

probe() {
    create web '{"HostConfig": {"PortBindings": {"80/tcp": [{"HostPort": "8081-8083"}]}}}' | grep . || echo created
}
compare_engines probe << 'END'
docker-20.10 created
podman-4.3 make cli opts(): strconv.Atoi: parsing "8081-8083": invalid syntax
podman-5.4 make cli opts(): strconv.Atoi: parsing "8081-8083": invalid syntax
END
