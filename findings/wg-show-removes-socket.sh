#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# wireguard-tools 1.0.20210914 (Debian package). "wg show" is not read-only: it deletes the control socket of a userspace implementation
# that refuses a connection, as every socket does between bind and listen. So it cannot be used to wait for such a program to start:
#   listening: the socket stays
#   bound: the socket is gone
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian bookworm wireguard-tools=1.0.20210914

cat > try.py << 'END'
import os, socket, subprocess

os.mkdir("/run/wireguard")
for state in ("listening", "bound"):
    path = f"/run/wireguard/{state}.sock"
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)
        if state == "listening":
            server.listen()
        subprocess.run(["programs/usr/bin/wg", "show", "interfaces"], capture_output=True, timeout=30)
        print(f"{state}: the socket {'stays' if os.path.exists(path) else 'is gone'}")
END
unshare --mount --net sh -ec 'mount -t tmpfs tmpfs /run; python3 try.py' | tee seen
diff seen - << 'END'
listening: the socket stays
bound: the socket is gone
END
