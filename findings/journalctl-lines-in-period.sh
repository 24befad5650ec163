#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# systemd 252.39 and 257.13 (Debian 12 and 13). "journalctl --lines=2" is documented to show the latest entries. Together with a period,
# 252 shows others than 257, and ends with 0. Of the entries 1 to 8, one in each second:
#                       252        257
#   --since 2           2 3        7 8
#   --until 5           nothing    4 5
#   --since 2 --until 6 2 3        5 6
# plugins/module_utils/_common/journal.py allows for it.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
two_systemds journalctl
debian bookworm systemd-journal-remote=252. libsystemd-shared=252. libmicrohttpd12

for number in {1..8}; do
    printf '%s\n' "__REALTIME_TIMESTAMP=170000000${number}000000" "__MONOTONIC_TIMESTAMP=${number}000000" \
        _BOOT_ID=0123456789abcdef0123456789abcdef "MESSAGE=$number" ''
done > entries
libraries=$(dirname "$folder"/programs/usr/lib/*/systemd/libsystemd-shared-252.so)
LD_LIBRARY_PATH=$libraries:${libraries%/systemd} programs/lib/systemd/systemd-journal-remote --output=one.journal entries

show() {
    "$version/run" --file=one.journal --quiet --output=cat --lines=2 "$@" | paste -s -d ' '
}
for version in 252 257; do
    since=$(show --since=@1700000002)
    until=$(show --until=@1700000005)
    both=$(show --since=@1700000002 --until=@1700000006)
    echo "$version: since [$since], until [$until], both [$both]"
done | tee seen
diff seen - << 'EOF'
252: since [2 3], until [], both [2 3]
257: since [7 8], until [4 5], both [5 6]
EOF
