#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# libfaketime 0.9.10 (Debian 12), Python 3.11 or newer. FAKETIME_DONT_FAKE_MONOTONIC=1 is to leave the monotonic clock alone, as tests of
# leases under a wrong date need it. Yet with it Python cannot sleep, which it does by that clock, even where no time is moved:
#   FAKETIME=+0 FAKETIME_DONT_FAKE_MONOTONIC=0   time.sleep(0.1)   ->   sleeps
#   FAKETIME=+0 FAKETIME_DONT_FAKE_MONOTONIC=1   time.sleep(0.1)   ->   OSError: [Errno 22] Invalid argument
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm libfaketime=0.9.10

library=$(echo "$PWD"/programs/usr/lib/*/faketime/libfaketimeMT.so.1)
for alone in 0 1; do
    LD_PRELOAD=$library FAKETIME=+0 FAKETIME_DONT_FAKE_MONOTONIC=$alone /usr/bin/python3 - << 'END'
import time
try:
    time.sleep(0.1)
    print("sleeps")
except OSError as error:
    print(error)
END
done | tee said
diff said - << 'END'
sleeps
[Errno 22] Invalid argument
END
