#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# nftables 1.1.3 (Debian 13). "nft monitor destroy tables" follows deletions in 1.0.6 (Debian 12), and is a syntax error in 1.1.3,
# whose manual still has the word in its synopsis. "nft monitor tables" works in both, and prints additions as well.
#   1.1.3   ->   Error: syntax error, unexpected destroy, expecting end of file or newline or semicolon
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

# try SUITE VERSION: the first line that each form prints when a table is deleted, in a network namespace of its own
try() (
    mkdir "$folder/$1" && cd "$folder/$1"
    debian "$1" "nftables=$2" libnftables1 libnftnl11 libmnl0 libxtables12 libjansson4 libgmp10 libedit2 libtinfo6 libbsd0 libmd0 libc6
    libraries=$(find "$PWD/programs" -name 'lib*.so.*' -printf '%h\n' | sort -u | paste -s -d :)
    nft="$(find programs -type f -name 'ld-linux*' | head -n 1) --library-path $libraries programs/usr/sbin/nft"
    for form in 'destroy tables' tables; do
        unshare --net sh -c "$nft add table inet t; timeout 6 $nft monitor $form & sleep 3; $nft delete table inet t; wait" >said 2>&1
        echo "$2, monitor $form: $(head -n 1 said)"
    done
    echo "$2, manual: $(zcat programs/usr/share/man/man8/nft.8.gz | sed 's/\\f[BIR]//g' | grep -m 1 '^monitor \[new')"
)

{ try bookworm 1.0.6 && try trixie 1.1.3; } | tee "$folder/seen"
diff "$folder/seen" - << 'EOF'
1.0.6, monitor destroy tables: delete table inet t
1.0.6, monitor tables: delete table inet t
1.0.6, manual: monitor [new | destroy] MONITOR_OBJECT
1.1.3, monitor destroy tables: Error: syntax error, unexpected destroy, expecting end of file or newline or semicolon
1.1.3, monitor tables: delete table inet t
1.1.3, manual: monitor [new | destroy] MONITOR_OBJECT
EOF
