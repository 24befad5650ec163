#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# etcd 3.4.23 (Debian 12) and 3.6.14 (built from its Go module). Members send heartbeats on their streams to each other, and the help of
# 3.6 promises a read timeout of 5 s on each such connection (--raft-read-timeout). 3.4 does give a silent stream up and connects again,
# so its members agree a moment after a partition has ended. 3.6 keeps the stream: its transport has the timeout in the field Dial, which
# Go ignores when DialContext is set too (client/pkg/transport, also in 3.5.35 and 3.7.3). The partition then lasts until TCP's next
# retransmission, whose pauses double: here 27 s longer than the 28 s for which packets were dropped.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm etcd-server=3.4.23
build_etcd 3.6.14 etcd-3.6

cat > partition.sh << 'EOF'
etcd=$1
ip link set lo up
trap '{ kill -KILL $(jobs -p); wait; } 2> /dev/null; rm -r m?.etcd log?' EXIT
for number in 1 2; do
    "$etcd" --name "m$number" --logger zap --initial-cluster m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380 \
        --{listen,advertise}-client-urls="http://127.0.0.$number:2379" \
        --{listen,initial-advertise}-peer-urls="http://127.0.0.$number:2380" 2> "log$number" &
done
wait_for_quorum() {
    timeout 150 bash -c "until curl --silent --fail --noproxy '*' --max-time 1 --output /dev/null \
        --data '{\"key\": \"eA==\"}' http://127.0.0.1:2379/v3/kv/range; do sleep 0.2; done"
}
wait_for_quorum
sleep 3
nft -f - <<< 'table ip cut { chain input { type filter hook input priority 0; tcp sport 2380 drop; tcp dport 2380 drop; }; }'
sleep 28
streams=$(grep -q 'lost TCP streaming connection' log? && echo 'given up' || echo kept)
nft delete table ip cut
SECONDS=0
wait_for_quorum
echo "quorum after $SECONDS s" >&2
echo "streams $streams, quorum $( ((SECONDS < 12)) && echo within || echo 'not within') 12 s"
EOF
for etcd in programs/usr/bin/etcd ./etcd-3.6; do unshare --net bash -euo pipefail partition.sh $etcd; done | tee seen
diff seen - << 'EOF'
streams given up, quorum within 12 s
streams kept, quorum not within 12 s
EOF
