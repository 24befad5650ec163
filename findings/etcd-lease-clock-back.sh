#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# etcd 3.4.23 (Debian 12) beside 3.5.16 (Debian 13). A lease counts its time by the monotonic clock, but 3.4 looks for leases to end by
# the time of day. Set that back by an hour, and a lease of 2 s is still there after 6 s, with a negative time to live, and so is its key:
#   3.4   time to live: negative   keys: 1
#   3.5   time to live: gone       keys: 0
# Only etcd's process sees the other time, by the helper of our fault tests, which needs x86-64.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
clocks=$(realpath "$(dirname "$0")/../tests/faults/clocks.py")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

cat > ask.py << 'END'
import json
import os
import runpy
import sys
import time
import urllib.request
from pathlib import Path


def ask(call: str, **body: object) -> dict:
    """The answer of one call."""
    with urllib.request.urlopen(f"http://127.0.0.1:2379/v3/{call}", json.dumps(body).encode(), 10) as answer:
        return json.load(answer)


lease = ask("lease/grant", TTL=2)["ID"]
ask("kv/put", key="YQ==", lease=lease)
etcd = Path(f"/proc/{os.getppid()}/task/{os.getppid()}/children").read_text().split()[0]
runpy.run_path(sys.argv[1])["set_time"](int(etcd), -3600)
time.sleep(6)
left = ask("lease/timetolive", ID=lease)
state = "gone" if "grantedTTL" not in left else "negative" if int(left.get("TTL", 0)) < 0 else "some"
print(f"time to live: {state}, keys: {ask('kv/range', key='YQ==').get('count', 0)}")
END
for release in bookworm=3.4.23 trixie=3.5.16; do
    mkdir "${release%=*}"
    (cd "${release%=*}" && debian "${release%=*}" "etcd-server=${release#*=}" && with_etcd python3 ../ask.py "$clocks")
done | tee seen
diff seen - << 'END'
time to live: negative, keys: 1
time to live: gone, keys: 0
END
