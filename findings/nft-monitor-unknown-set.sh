#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# nftables 1.0.6 (Debian 12). "nft monitor tables" is asked for tables alone. Yet it writes a warning for each element that is
# added to a set which was made after the monitor began, so a long-running monitor fills the journal.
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
echo 'table inet t { set s { type inet_service; }; }' >rules
unshare --net sh -c "timeout 6 $nft monitor tables & sleep 3; $nft --file rules; $nft 'add element inet t s { 80 }'; wait" 2>&1 | tee seen
