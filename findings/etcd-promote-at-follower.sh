#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# etcd 3.5.16 (Debian 13). With authentication on, only the leader can promote a learner. A follower hands the request on without its
# user, the leader refuses that ("user name is empty", in its log only), and root is told nothing of it. The same request succeeds
# at the leader, and a follower does add a member.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian13 etcd-server=3.5.16 etcd-client=3.5.16

cat > ask.sh << 'EOF'
ip link set lo up
trap '{ kill -KILL $(jobs -p); wait; } 2> /dev/null' EXIT
start() { # NUMBER STATE MEMBERS
    programs/usr/bin/etcd --name "m$1" --initial-cluster-state "$2" --initial-cluster "$3" \
        --{listen,advertise}-client-urls="http://127.0.0.$1:2379" --{listen,initial-advertise}-peer-urls="http://127.0.0.$1:2380" 2> "log$1" &
}
ask() { # NUMBER COMMAND...
    programs/usr/bin/etcdctl --user root:secret --endpoints "http://127.0.0.$1:2379" "${@:2}" 2>> errors
}
insist() {
    for _ in {1..60}; do "$@" > answer && return; sleep 0.5; done
    return 1
}
two=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380
start 1 new "$two"
start 2 new "$two"
insist ask 1 user add root:secret
insist ask 1 user grant-role root root
insist ask 1 auth enable
leader=2 follower=1
if [[ $(ask 1 endpoint status | cut -d , -f 5) = " true" ]]; then leader=1 follower=2; fi
insist ask $follower member add m3 --learner --peer-urls http://127.0.0.3:2380
echo "add at the follower: done"
learner=$(awk '/^Member/ { print $2 }' answer)
start 3 existing "$two,m3=http://127.0.0.3:2380"
insist grep "ready to serve client requests" log3
ask $follower member promote "$learner" > answer && echo "promote at the follower: done" || echo "promote at the follower: failed"
grep "failed to promote a member" "log$leader" | grep -o "user name is empty" | sort -u
echo "root is told so: $(grep -c "user name is empty" errors)"
insist ask $leader member promote "$learner"
echo "promote at the leader: done"
EOF
unshare --net bash -euo pipefail ask.sh | tee seen
diff seen - << 'EOF'
add at the follower: done
promote at the follower: failed
user name is empty
root is told so: 0
promote at the leader: done
EOF
