#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# cloud-init 25.1.4 (Debian 13). For systemd-networkd it drops "on-link: true" from a route of network-config version 2, without a
# warning. It sets the flag only for the key gateway4, which it reports as deprecated in favour of such routes. With 203.0.113.5/32:
#   routes: [{to: 0.0.0.0/0, via: 172.31.1.1, on-link: true}]   ->   Destination=0.0.0.0/0 Gateway=172.31.1.1
#   gateway4: 172.31.1.1                                        ->   Gateway=172.31.1.1 GatewayOnLink=yes
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian13 cloud-init=25.1.4
python3 -m venv venv
venv/bin/pip --quiet install PyYAML==6.0.3 configobj==5.0.9 requests==2.32.5 jsonpatch==1.33 Jinja2==3.1.6

PYTHONPATH=programs/usr/lib/python3/dist-packages venv/bin/python - << 'EOF' | tee seen
from cloudinit.net import network_state, networkd

for way in {"routes": [{"to": "0.0.0.0/0", "via": "172.31.1.1", "on-link": True}]}, {"gateway4": "172.31.1.1"}:
    config = {"version": 2, "ethernets": {"eth0": {"addresses": ["203.0.113.5/32"], **way}}}
    text = networkd.Renderer()._render_content(network_state.parse_net_config_data(config))["eth0"]
    print(*text.partition("[Route]")[2].split())
EOF
diff seen - << 'EOF'
Destination=0.0.0.0/0 Gateway=172.31.1.1
Gateway=172.31.1.1 GatewayOnLink=yes
EOF
