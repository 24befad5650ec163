#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# HAProxy 3.0.11 (Debian 13; 2.6.12 too). Two HAProxy of one machine listen on the same port, and none of them says a word: "-c" finds the
# configurations valid, both start, and the kernel gives each connection to either. Two sites that were given one port by mistake answer
# in turns. With "noreuseport" in "global" the second one ends with "Address already in use".
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null || :; rm -rf "$folder"' EXIT
cd "$folder"
haproxy13 3.0.11
# start NAME GLOBAL: an HAProxy that answers its name, until this script ends
start() {
    cat > "$1.cfg" << EOF
global
    $2
defaults
    mode http
    timeout client 5s
    timeout connect 5s
    timeout server 5s
frontend site
    bind 127.0.0.1:18080
    http-request return status 200 content-type text/plain string "$1"
EOF
    ./haproxy -q -c -f "$1.cfg"
    ./haproxy -f "$1.cfg" 2> "$1.log" &
    sleep 1
}
start shop "# nothing"
start blog "# nothing"
start wiki noreuseport
{
    for _ in {1..100}; do
        curl --silent http://127.0.0.1:18080/
        echo
    done | sort -u
    grep -o 'Address already in use' wiki.log
} | tee seen
diff seen - << 'EOF'
blog
shop
Address already in use
EOF
