#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# cloud-init 26.2 (Debian forky). Name servers of an interface with DHCP are dropped without a warning, and which renderer drops them
# depends on the version of the network-config. Neither version gets them through all three:
#   version 1, dns_nameservers in a dhcp4 subnet   ->   eni keeps them, netplan and networkd drop them
#   version 2, nameservers beside dhcp4: true      ->   eni drops them, netplan and networkd keep them
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian forky cloud-init=26.2
python3 -m venv venv
venv/bin/pip --quiet install PyYAML==6.0.3 configobj==5.0.9 requests==2.32.5 jsonpatch==1.33 Jinja2==3.1.6

PYTHONPATH=programs/usr/lib/python3/dist-packages venv/bin/python - << 'EOF' | tee seen
from cloudinit.net import eni, netplan, network_state, networkd

SERVER = "192.0.2.53"
ONE = {"version": 1, "config": [{"type": "physical", "name": "eth0", "subnets": [{"type": "dhcp4", "dns_nameservers": [SERVER]}]}]}
TWO = {"version": 2, "ethernets": {"eth0": {"dhcp4": True, "nameservers": {"addresses": [SERVER]}}}}

for config in ONE, TWO:
    state = network_state.parse_net_config_data(config)
    texts = {
        "eni": eni.Renderer()._render_interfaces(state),
        "netplan": netplan.Renderer({"features": []})._render_content(state),
        "networkd": networkd.Renderer()._render_content(state)["eth0"],
    }
    print(config["version"], *(name for name, text in texts.items() if SERVER in text))
EOF
diff seen - << 'EOF'
1 eni
2 netplan networkd
EOF
