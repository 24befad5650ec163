#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# systemd 252.39 and 257.13 (Debian 12 and 13). What the calendar event "03:30 CET" means depends on the zone of the machine that reads it.
# Elsewhere CET is a zone with summer time. On a machine in that zone it is the name of winter time, and the event has no next time once
# summer time begins. The next three times from 27 March 2027 on, the day before that, in UTC:
#   machine in UTC,    03:30 CET             02:30 01:30 01:30
#   machine in Berlin, 03:30 CET             02:30, and no more
#   both,              03:30 Europe/Berlin   02:30 01:30 01:30
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
two_systemds systemd-analyze

for version in 252 257; do
    for machine in UTC Europe/Berlin; do
        for zone in CET Europe/Berlin; do
            times=$(TZ=$machine "$version/run" calendar --base-time='2027-03-27 00:00 UTC' --iterations=3 "03:30 $zone")
            echo "$machine, $zone: $(grep -oP '\d\d:\d\d(?=:00 UTC)' <<< "$times" | paste -s -d ' ')"
        done
    done | tee seen
    diff seen - << 'EOF'
UTC, CET: 02:30 01:30 01:30
UTC, Europe/Berlin: 02:30 01:30 01:30
Europe/Berlin, CET: 02:30
Europe/Berlin, Europe/Berlin: 02:30 01:30 01:30
EOF
done
