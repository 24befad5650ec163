#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# systemd 252 (Debian package), as a user's manager. OnActiveSec= is documented to count from the timer's activation, but it counts from
# the last daemon-reload. A timer of 3 s does not elapse while a scheduler reloads every second:
#   after 8 s with reloads: 0 runs
#   after 5 s without: 1 runs
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm systemd=252. libsystemd-shared=252.

mkdir units runtime
printf '[Unit]\nDefaultDependencies=no\n[Timer]\nOnActiveSec=3s\nAccuracySec=10ms\n' > units/job.timer
printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/bin/sh -c "echo >> %s/runs"\n' "$folder" > units/job.service
: > runs
cat > try.sh << 'END'
mount -t tmpfs tmpfs /run
mkdir -p /run/systemd/system
mount -t cgroup2 cgroup2 /sys/fs/cgroup
group=$(mktemp -d /sys/fs/cgroup/finding.XXXXXX)
sh -c 'echo $$ > "$0/cgroup.procs"; exec programs/lib/systemd/systemd --user --unit=job.timer' "$group" &
manager=$!
trap 'kill -KILL $manager; wait 2> /dev/null; find "$group" -depth -type d -delete' EXIT
until [ -S runtime/systemd/private ]; do kill -0 $manager; sleep 0.2; done
for _ in 1 2 3 4 5 6 7 8; do
    kill -HUP $manager
    sleep 1
done
echo "after 8 s with reloads: $(wc -l < runs) runs"
sleep 5
echo "after 5 s without: $(wc -l < runs) runs"
END
LD_LIBRARY_PATH=$(dirname "$folder"/programs/usr/lib/*/systemd/libsystemd-shared-252.so) SYSTEMD_UNIT_PATH=$folder/units \
    XDG_RUNTIME_DIR=$folder/runtime unshare --mount bash -eu try.sh | tee seen
diff seen - << 'END'
after 8 s with reloads: 0 runs
after 5 s without: 1 runs
END
