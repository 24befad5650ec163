# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Routes and name servers of every format, set up by the real programs and judged by the kernel.

Each case runs in namespaces of its own, on a copy-on-write view of this machine into which the programs are unpacked.
"""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import document as cloud
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import model as models
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import render as renderers
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import netboot_files
from support import debian
from support.commands import ROOT

from .test_dialects import cloud_init_path

SERVERS = ["192.0.2.53", "192.0.2.54"]
#: An interface, and the gateway by which the kernel must reach each address.
CASES: dict[str, tuple[dict[str, Any], dict[str, str]]] = {
    "inside": (
        {"addresses": ["192.0.2.11/24"], "gateway": "192.0.2.1"},
        {"198.18.0.1": "192.0.2.1"},
    ),
    "outside": (
        {"addresses": ["203.0.113.5/32", "2001:db8:1::5/64"], "gateway": "172.31.1.1",
         "routes": [{"to": "10.0.0.0/16", "via": "10.0.0.1"}, {"to": "default", "via": "fe80::1"}]},
        {"198.18.0.1": "172.31.1.1", "10.0.7.7": "10.0.0.1", "2001:db8:9::1": "fe80::1"},
    ),
    "outside6": (
        {"addresses": ["192.0.2.11/24", "2001:db8:1::5/128"], "gateway": "2001:db8:2::1",
         "routes": [{"to": "2001:db8:8::/48", "via": "2001:db8:3::1"}]},
        {"2001:db8:9::1": "2001:db8:2::1", "2001:db8:8::1": "2001:db8:3::1"},
    ),
    "dhcp": (
        {"dhcp": True, "routes": [{"to": "10.0.0.0/16", "via": "10.0.0.1"}]},
        {"198.18.0.1": "192.0.2.1", "10.0.7.7": "10.0.0.1"},
    ),
}  # fmt: skip

MACHINE = """
mkdir root layer; mount -t tmpfs tmpfs layer; mkdir layer/upper layer/work
mount -t overlay overlay -o lowerdir=/,upperdir=layer/upper,workdir=layer/work root
for package; do tar -C "$package" --exclude='./*.deb' -c . | tar -C root --keep-directory-symlink -x; done
mount -t proc proc root/proc; mount -t tmpfs tmpfs root/run; mount --rbind /dev root/dev
mount -t sysfs -o ro sysfs root/sys  # read-only, so that networkd does not wait for udev
rm -rf root/etc/systemd/network root/etc/netplan root/etc/network/interfaces* root/etc/resolv.conf
cp -r files/. root/
exec chroot root sh -eu /boot.sh
"""
ROUTER = """
touch /etc/resolv.conf
ip link set lo up
ip netns add router
ip link add lan0 type veth peer name wire netns router
ip -n router address add 192.0.2.1/24 dev wire
ip -n router link set wire up
ip netns exec router dnsmasq --conf-file=/dev/null --port=0 --no-ping --user=root --leasefile-ro \
    --dhcp-range=192.0.2.100,192.0.2.110 --dhcp-option=option:dns-server,192.0.2.1
"""
NETWORKD = """
grep -q ^systemd-network: /etc/passwd || useradd --system systemd-network
mkdir -p /run/systemd/netif; chown systemd-network: /run/systemd/netif; chmod -R a+rX /run/systemd
/lib/systemd/systemd-networkd &
/lib/systemd/systemd-networkd-wait-online --interface=lan0 --timeout=60
"""
START = {
    "networkd": NETWORKD,
    "netplan": f"$(find /usr/lib*/netplan -name generate | head -n 1)\n{NETWORKD}",
    "eni": "mkdir /run/network; ifup lan0",
}
PACKAGES = {"networkd": [], "netplan": ["netplan.io", "libnetplan0"], "eni": ["ifupdown", "isc-dhcp-client"]}
RENDER = """
import importlib, json, sys, yaml
from cloudinit import util
from cloudinit.net import network_state
from cloudinit.sources.helpers import openstack

name, source, target = sys.argv[1:]
text = sys.stdin.read()
config = openstack.convert_net_json(json.loads(text), known_macs={}) if source == "drive" else yaml.safe_load(text)
util.chownbyname = lambda *words: None
# netplan's default path is absolute in newer versions, and then it is not put below the target
options = {"postcmds": False, "features": [], "netplan_path": "etc/netplan/50-cloud-init.yaml"}
renderer = importlib.import_module(f"cloudinit.net.{name}").Renderer(options)
renderer.render_network_state(network_state.parse_net_config_data(config), target=target)
"""


pytestmark = pytest.mark.root


def interfaces(case: str) -> tuple[models.Interface, ...]:
    config = {"networks": [{"name": "lan0", "dns": SERVERS, **CASES[case][0]}]}
    return cloud.render(config, cloud.Request("cloud-init")).model.networks


def boot(folder: Path, case: str, script: str, *packages: str) -> str:
    """Run the script on a machine that has the folder's ``files``, and check the case's routes. Return its output."""
    routes = CASES[case][1]
    asks = "".join(f"ip route get {address} || true\n" for address in routes)
    (folder / "files").mkdir(exist_ok=True)
    (folder / "files/boot.sh").write_text(f"{ROUTER}\n{script}\n{asks}")
    unshare = ["unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child"]
    trees = [debian.unpack(name) for name in ("dnsmasq-base", *packages)]
    command = [*unshare, "sh", "-euc", MACHINE, "sh", *map(str, trees)]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=180, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    for address, gateway in routes.items():
        assert f"{address} via {gateway} dev lan0" in done.stdout.replace("from :: ", ""), done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("renderer", START)
@pytest.mark.parametrize("source", ["seed", "drive"])
def test_cloud_init(tmp_path: Path, source: str, renderer: str, case: str) -> None:
    networks = interfaces(case)
    documents = renderers.cloud_init(models.Model(networks=networks))
    subprocess.run(
        [sys.executable, "-c", RENDER, renderer, source, tmp_path / "files"],
        input=json.dumps(renderers.network_data(networks)) if source == "drive" else documents["network-config"],
        env={"PYTHONPATH": cloud_init_path(), "PATH": os.environ["PATH"]},
        text=True,
        timeout=60,
        check=True,
    )
    commands = [shlex.join(command) for command in yaml.safe_load(documents["user-data"]).get("bootcmd", ())]
    before = "echo before: $(ip route show default; ip -6 route show default)"
    # a new lease must not take the name servers away again
    renew = "ifdown lan0; ifup lan0" if renderer == "eni" and case == "dhcp" else ""
    script = [START[renderer], before, *commands, *commands, renew, "cat /etc/resolv.conf", *commands]
    said = boot(tmp_path, case, "\n".join(script), *PACKAGES[renderer])
    # a stub fetches the user-data, so the default route must not depend on it
    assert "before: default via" in said
    assert all(said.count(f"nameserver {server}\n") == 1 for server in SERVERS), said


@pytest.mark.parametrize("case", CASES)
def test_networkd_files_of_ignition_coreos_and_running_hosts(tmp_path: Path, case: str) -> None:
    folder = tmp_path / "files/etc/systemd/network"
    folder.mkdir(parents=True)
    for unit in models.network_units(interfaces(case)):
        (folder / unit.name).write_text(unit.content or "")
    assert f"DNS={' '.join(SERVERS)}" in boot(tmp_path, case, f"{NETWORKD}\ncat /run/systemd/netif/links/*")


@pytest.mark.parametrize("case", [name for name in CASES if name != "dhcp"])
def test_the_installer_of_netboot(tmp_path: Path, case: str) -> None:
    machine = netboot_files.Machine("a", "52:54:00:00:00:01", "/dev/vda", "", "1", "", interfaces(case), {})
    steps = "".join(f"step {step}\n" for step in netboot_files.network_steps(machine))
    installer = (ROOT / "roles/netboot/files/installer.sh").read_text()
    boot(tmp_path, case, f'{installer}\nip() {{ busybox ip "$@"; }}\n{steps}\nunset -f ip', "busybox")
