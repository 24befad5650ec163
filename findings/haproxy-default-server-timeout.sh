#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# HAProxy 3.0.11 (Debian 13; 2.6.12 too). "tcp-ut" ends a connection whose data a server has not taken for that long. On a line
# "default-server" it is accepted without a word, and has no effect; on the line of the server it has. A server that begins to read an
# upload after four seconds, with "tcp-ut 1s":
#   default-server   ->   all of it arrives
#   server           ->   the connection is reset
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null || :; rm -rf "$folder"' EXIT
cd "$folder"
haproxy13 3.0.11
cat > haproxy.cfg << 'EOF'
defaults
    mode tcp
    timeout client 20s
    timeout connect 5s
    timeout server 20s
listen inherited
    bind 127.0.0.1:18081
    default-server tcp-ut 1s
    server late 127.0.0.1:18080
listen own
    bind 127.0.0.1:18082
    server late 127.0.0.1:18080 tcp-ut 1s
EOF
./haproxy -db -f haproxy.cfg &
sleep 2
python3 - << 'EOF' | tee seen
import socket, threading, time

SIZE = 30_000_000
server = socket.create_server(("127.0.0.1", 18080))


def read_late():
    connection, _ = server.accept()
    time.sleep(4)
    try:
        connection.sendall(b"%d" % len(connection.makefile("rb").read(SIZE)))
    except OSError:
        pass


for line, port in (("default-server", 18081), ("server", 18082)):
    threading.Thread(target=read_late, daemon=True).start()
    with socket.create_connection(("127.0.0.1", port), 15) as client:
        try:
            client.sendall(bytes(SIZE))
            print(line, "arrived" if client.recv(20) == b"%d" % SIZE else "reset")
        except ConnectionError:
            print(line, "reset")
EOF
diff seen - << 'EOF'
default-server arrived
server reset
EOF
