#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# nftables 1.0.6 (Debian 12). "nft monitor tables" is asked for tables alone. Yet it writes a warning for each element that is
# added to a named set, once it has seen a rule deleted that used this set. So a long-running monitor fills the journal.
#   add element inet t s { 80 }   ->   W: Unable to cache set_elem. Set not found.
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

cd "$folder"
debian bookworm nftables=1.0.6 libnftables1 libnftnl11 libmnl0 libxtables12 libjansson4 libgmp10 libedit2 libtinfo6 libbsd0 libmd0 libc6
libraries=$(find "$PWD/programs" -name 'lib*.so.*' -printf '%h\n' | sort -u | paste -s -d :)
nft="$(find programs -type f -name 'ld-linux*' | head -n 1) --library-path $libraries programs/usr/sbin/nft"
cat >steps << EOF
$nft 'add table inet t; add chain inet t c; add set inet t s { type inet_service; }; add rule inet t c tcp dport @s accept'
timeout 8 $nft monitor tables &
sleep 3
echo "with the rule"
$nft 'add element inet t s { 22 }'
sleep 2
echo "after its deletion"
$nft flush chain inet t c
$nft 'add element inet t s { 80 }'
wait
EOF
unshare --net sh steps 2>&1 | tee seen
diff seen - << 'EOF'
with the rule
after its deletion
W: Unable to cache set_elem. Set not found.
EOF
