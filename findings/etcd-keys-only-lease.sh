#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# etcd 3.7.5 (built from its Go module). A range request with keys_only is documented to leave out the values. It also leaves out the
# lease, so a key that will expire looks like one that stays.
# Seen: "keys_only=false: lease 7" and "keys_only=true: lease none".
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
build_etcd 3.7.5 programs/usr/bin/etcd

cat > ask.py << 'EOF'
import json
import urllib.request


def ask(call: str, **body: object) -> dict:
    """The answer to one call."""
    with urllib.request.urlopen(f"http://127.0.0.1:2379/v3/{call}", json.dumps(body).encode(), timeout=30) as answer:
        return json.load(answer)


ask("lease/grant", ID=7, TTL=600)
ask("kv/put", key="a2V5", value="eA==", lease=7)
for keys_only in False, True:
    (found,) = ask("kv/range", key="a2V5", keys_only=keys_only)["kvs"]
    print(f"keys_only={json.dumps(keys_only)}: lease {found.get('lease', 'none')}")
EOF
with_etcd python3 ask.py | tee seen
diff seen - << 'EOF'
keys_only=false: lease 7
keys_only=true: lease none
EOF
