#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# etcd 3.5.16 (Debian 13) and 3.6.14 (built from its Go module). A learner refuses a read that any voting member would answer. etcd 3.5
# says so with gRPC code 14 and status 503, on which a client goes to its next endpoint. etcd 3.6 has the same words with code 9 and
# status 400, which elsewhere mean that the request is wrong for every member. A client of the JSON gateway that tells errors apart by
# their codes then fails while a member is replaced, and only if the learner is its first endpoint.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian13 etcd-server=3.5.16
build_etcd 3.6.14 etcd-3.6

cat > ask.sh << 'EOF'
etcd=$1
ip link set lo up
trap '{ kill -KILL $(jobs -p); wait; } 2> /dev/null; rm -r m?.etcd log?' EXIT
start() { # NUMBER STATE MEMBERS
    "$etcd" --name "m$1" --initial-cluster-state "$2" --initial-cluster "$3" \
        --{listen,advertise}-client-urls="http://127.0.0.$1:2379" --{listen,initial-advertise}-peer-urls="http://127.0.0.$1:2380" 2> "log$1" &
    timeout 60 bash -c "until grep -q 'serving client traffic' log$1; do sleep 0.5; done"
}
ask() { # NUMBER CALL BODY
    curl --silent --noproxy '*' --max-time 20 --data "$3" --output answer --write-out '%{http_code}' "http://127.0.0.$1:2379/v3/$2"
}
start 1 new m1=http://127.0.0.1:2380
ask 1 cluster/member/add '{"peerURLs": ["http://127.0.0.2:2380"], "isLearner": true}' > /dev/null
start 2 existing m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380
echo "voter: $(ask 1 kv/range '{"key": "eA=="}'), learner: $(ask 2 kv/range '{"key": "eA=="}')" \
    "$(python3 -c 'import json; print("code {code}, {message}".format(**json.load(open("answer"))))')"
EOF
for etcd in programs/usr/bin/etcd ./etcd-3.6; do unshare --net bash -euo pipefail ask.sh $etcd; done | tee seen
diff seen - << 'EOF'
voter: 200, learner: 503 code 14, etcdserver: rpc not supported for learner
voter: 200, learner: 400 code 9, etcdserver: rpc not supported for learner
EOF
