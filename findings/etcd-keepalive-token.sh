#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# etcd 3.6.14 (built from its Go module). The JSON gateway refuses a token that has expired with code 16, on which a client logs in again.
# The renewal of a lease is one request with one answer too, but its refusal has no "code": that is one level down, in "error". A client
# that misses this keeps its token, and its lease runs out. A member also forgets its tokens when it restarts.
# Seen: "kv/range: 401, code 16" and "lease/keepalive: 401, code None, in error 16".
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
build_etcd 3.6.14 programs/usr/bin/etcd

cat > ask.py << 'EOF'
import json
import time
import urllib.error
import urllib.request


def ask(call: str, token: str = "", **body: object) -> tuple[int, dict]:
    """Return the status and the answer of one call."""
    headers = {"Authorization": token} if token else {}
    request = urllib.request.Request(f"http://127.0.0.1:2379/v3/{call}", json.dumps(body).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=30) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


ask("lease/grant", ID=7, TTL=600)
ask("auth/user/add", name="root", password="example")
ask("auth/user/grant", user="root", role="root")
ask("auth/enable")
token = ask("auth/authenticate", name="root", password="example")[1]["token"]
time.sleep(5)
status, answer = ask("kv/range", token, key="a2V5")
print(f"kv/range: {status}, code {answer.get('code')}")
status, answer = ask("lease/keepalive", token, ID=7)
print(f"lease/keepalive: {status}, code {answer.get('code')}, in error {answer['error']['code']}")
EOF
ETCD_AUTH_TOKEN_TTL=1 with_etcd python3 ask.py | tee seen
diff seen - << 'EOF'
kv/range: 401, code 16
lease/keepalive: 401, code None, in error 16
EOF
