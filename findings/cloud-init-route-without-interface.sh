#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# cloud-init 26.2 (Debian forky). For ifupdown it writes an interface's route without the interface, and ends the command with "|| true".
# The kernel refuses a link-local gateway without an interface, so the usual IPv6 default route is missing and nothing fails:
#   routes: [{to: "::/0", via: "fe80::1"}]   ->   post-up ip -family inet6 route add default via fe80::1 || true   ->   no route
#   the same command with "dev eth0"         ->   default via fe80::1 dev eth0
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian forky cloud-init=26.2
python3 -m venv venv
venv/bin/pip --quiet install PyYAML==6.0.3 configobj==5.0.9 requests==2.32.5 jsonpatch==1.33 Jinja2==3.1.6

PYTHONPATH=programs/usr/lib/python3/dist-packages venv/bin/python - << 'EOF' | sed -n 's/^ *post-up //p' | tee post-up
from cloudinit.net import eni, network_state

interface = {"addresses": ["2001:db8::5/64"], "routes": [{"to": "::/0", "via": "fe80::1"}]}
print(eni.Renderer()._render_interfaces(network_state.parse_net_config_data({"version": 2, "ethernets": {"eth0": interface}})))
EOF
unshare --net bash -eu << 'EOF' | tee seen
ip link add eth0 type veth peer name wire
ip link set eth0 up
ip link set wire up
ip address add 2001:db8::5/64 dev eth0
sh post-up
echo "as written: $(ip -6 route show default | wc -l)"
sed 's/ || true/ dev eth0/' post-up | sh
echo "with dev: $(ip -6 route show default | wc -l)"
EOF
diff seen - << 'EOF'
as written: 0
with dev: 1
EOF
