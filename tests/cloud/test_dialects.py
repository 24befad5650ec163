# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Rendered documents, judged and applied by the programs that read them on real machines.

Debian's package ignition is CoreOS's own program: its engine fills a root file system here as it does in an initramfs,
and that system is booted.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import document as cloud
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import model as models
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import render as renderers
from ansible_collections.flotilla.cluster.tests.unit.plugins.module_utils._cloud.test_document import (
    ADDRESSES,
    CONFIG,
    EVERYTHING,
    KEY,
    OVERLAPPING,
)
from localhosts import image
from localhosts.system import Progress, mounts_below
from support import debian
from support.commands import ANSIBLE_PLAYBOOK, ROOT
from support.lab import DISTRIBUTION_ETCD, Lab

IGNITABLE = {key: value for key, value in EVERYTHING.items() if key != "packages"}
HOST = "ign-01"


pytestmark = pytest.mark.root


def render(config: dict[str, Any], format_: str) -> dict[str, str]:
    return cloud.render(config, cloud.Request(format_, ADDRESSES, allow_secrets=True)).documents


def cloud_init_path() -> str:
    """Return a PYTHONPATH with Debian's cloud-init and the libraries that it imports."""
    packages = ("cloud-init", "python3-configobj", "python3-jsonpatch", "python3-json-pointer", "python3-oauthlib")
    return ":".join(str(debian.unpack(one) / "usr/lib/python3/dist-packages") for one in packages)


@pytest.mark.parametrize(
    "config", [{}, CONFIG, IGNITABLE, OVERLAPPING], ids=["empty", "usual", "everything", "overlapping"]
)
def test_ignition_is_valid(config: dict[str, Any], tmp_path: Path) -> None:
    program = debian.unpack("ignition") / "usr/bin/ignition-validate"
    document = tmp_path / "config.ign"
    document.write_text(render(config, "ignition")["config.ign"])
    done = subprocess.run([program, document], capture_output=True, text=True, timeout=30, check=False)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_a_stub_is_valid_and_the_validator_finds_faults(tmp_path: Path) -> None:
    program = debian.unpack("ignition") / "usr/bin/ignition-validate"
    document = tmp_path / "config.ign"
    request = cloud.Request("ignition", ADDRESSES, "virtualbox", stub_url="https://config.example.org/a.ign")
    stub = cloud.render(CONFIG, request).payload.text
    for text, code in ((stub, 0), (stub.replace("sha512-", "sha513-"), 1)):
        document.write_text(text)
        assert subprocess.run([program, document], capture_output=True, timeout=30, check=False).returncode == code


@pytest.mark.parametrize("config", [{}, CONFIG, EVERYTHING], ids=["empty", "usual", "everything"])
def test_cloud_config_matches_cloud_inits_schema(config: dict[str, Any]) -> None:
    folder = debian.unpack("cloud-init") / "usr/lib/python3/dist-packages/cloudinit/config/schemas"
    schema = json.loads((folder / "schema-cloud-config-v1.json").read_text())
    validator = jsonschema.Draft4Validator(schema)
    found = yaml.safe_load(render(config, "cloud-init")["user-data"])
    assert [error.message for error in validator.iter_errors(found)] == []
    assert [error.message for error in validator.iter_errors({"runcmd": 3, "write_files": [{"path": 1}]})] != []


def test_a_file_system_is_made_once_and_never_over_another(tmp_path: Path) -> None:
    """cloud-init runs these commands at each boot, and a description may have changed in between."""
    for label in ("data", "renamed"):
        disk = tmp_path / "disk"
        if label == "data":
            disk.write_bytes(bytes(8 << 20))
        model = models.build({"filesystems": [{"device": str(disk), "path": "/srv", "label": label}]})
        for command in yaml.safe_load(renderers.cloud_init(model)["user-data"])["bootcmd"]:
            subprocess.run(command, check=True, capture_output=True, timeout=30)
        found = subprocess.run(["blkid", "-p", disk], check=True, capture_output=True, text=True, timeout=30).stdout
        assert 'LABEL="data"' in found
        assert 'TYPE="ext4"' in found


def test_cloud_init_reads_the_network_of_a_config_drive(tmp_path: Path) -> None:
    """By its own program, which makes the same files of it as of the network-config of a seed."""
    model = models.build({"networks": NETWORKS})
    documents = {
        "drive": json.dumps(renderers.network_data(model.networks)),
        "seed": renderers.network_config(model.networks),
    }
    for name, text in documents.items():
        (tmp_path / name).write_text(text)
    done = subprocess.run(
        [sys.executable, "-c", READ_NETWORKS, tmp_path / "drive", tmp_path / "seed"],
        env={"PYTHONPATH": cloud_init_path()},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    drive, seed = json.loads(done.stdout)
    assert drive == seed
    assert "Address=192.0.2.11/24" in seed["lan0"]


NETWORKS = [
    {"name": "lan0", "mac": "52:54:00:AA:BB:01", "addresses": ["192.0.2.11/24", "2001:db8::11/64"], "mtu": 1400,
     "gateway": "192.0.2.1", "dns": ["192.0.2.2"], "routes": [{"to": "198.51.100.0/24", "via": "192.0.2.3"}]},
    {"name": "eth1", "dhcp": True},
    {"mac": "52:54:00:AA:BB:03", "addresses": ["198.51.100.7/24"]},
]  # fmt: skip
READ_NETWORKS = """
import json, sys, yaml
from cloudinit.net import network_state, networkd
from cloudinit.sources.helpers import openstack

def files(config):
    found = networkd.Renderer()._render_content(network_state.parse_net_config_data(config))
    return {name: sorted(line for line in text.splitlines() if line) for name, text in found.items()}

drive, seed = (open(path).read() for path in sys.argv[1:])
print(json.dumps([files(openstack.convert_net_json(json.loads(drive), known_macs={})), files(yaml.safe_load(seed))]))
"""


@pytest.fixture
def root(tmp_path: Path) -> Iterator[Path]:
    """A fresh system to fill: the image of local hosts, with a layer for what is written."""
    layers = [str(image.root_of(key)) for key in image.ensure(Progress(), "cached")]
    for name in ("upper", "work"):
        (tmp_path / name).mkdir(mode=0o755)
    options = f"lowerdir={':'.join(reversed(layers))},upperdir={tmp_path / 'upper'},workdir={tmp_path / 'work'}"
    # Ignition writes keys as their owner, who must be able to get there
    mounted = Path(tempfile.mkdtemp(prefix="flotilla-", dir="/run"))
    mounted.chmod(0o755)
    subprocess.run(["mount", "-t", "overlay", "overlay", "-o", options, mounted], check=True, timeout=30)
    try:
        yield mounted
    finally:
        for point in mounts_below(mounted):
            subprocess.run(["umount", point], check=True, timeout=30)
        mounted.rmdir()


def ignite(root: Path, config: Path, scratch: Path) -> None:
    """Run the stages of Ignition that fill a root file system."""
    engine = debian.unpack("ignition") / "usr/lib/dracut/modules.d/30ignition/ignition"
    # it labels files for SELinux, of which this system has none
    (root / "etc/selinux").mkdir(exist_ok=True)
    (root / "etc/selinux/config").write_text("SELINUX=disabled\nSELINUXTYPE=targeted\n")
    tools = scratch / "tools"
    tools.mkdir()
    (tools / "setfiles").symlink_to("/bin/true")
    cache = f"-config-cache={scratch / 'cache.json'}"
    for stage in ("fetch-offline", "fetch", "files"):
        done = subprocess.run(
            [engine, "-log-to-stdout", "-platform=file", f"-root={root}", f"-stage={stage}", cache],
            env={"IGNITION_CONFIG_FILE": str(config), "PATH": f"{tools}:/usr/sbin:/usr/bin:/sbin:/bin"},
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        said = [line for line in done.stdout.splitlines() if "CRITICAL" in line or "failed" in line]
        assert done.returncode == 0, f"{stage}: {said}"


BOOTED: dict[str, Any] = {
    "hostname": "ignited-01",
    "ssh_authorized_keys": [KEY],
    "users": [{"name": "elroy", "groups": ["staff"]}],
    "write_files": [{"path": "/etc/issue.d/x", "content": "on $private_ipv4\n" * 100, "permissions": "0640"}],
    "links": [{"path": "/etc/issue.d/y", "target": "x"}],
    "directories": [{"path": "/srv/data", "permissions": "0750", "owner": "elroy"}],
    "coreos": {
        "etcd2": {"name": 'a "b" 50%'},
        "units": [
            {"name": "plain.service", "command": "start", "content": "[Service]\nExecStart=/bin/sleep infinity\n"},
            {
                "name": "etcd2.service",
                "enable": True,
                "content": "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n",
            },
            {"name": "fstrim.timer", "mask": True},
        ],
    },
}


def test_a_system_filled_by_ignition_boots_as_described(root: Path, tmp_path: Path) -> None:
    config = tmp_path / "config.ign"
    config.write_text(render(BOOTED, "ignition")["config.ign"])
    ignite(root, config, tmp_path)
    subprocess.run(["umount", root], check=True, timeout=30)
    files = tmp_path / "files" / HOST
    files.parent.mkdir()
    subprocess.run(["cp", "--archive", tmp_path / "upper", files], check=True, timeout=60)
    # only at a first boot are units enabled by presets, and that is one without a machine-id
    (files / "etc/machine-id").unlink(missing_ok=True)
    (files / "etc/machine-id").write_text("uninitialized\n")
    with Lab(tmp_path, "ignited", "ign-", 1, first_boot=files.parent, variables=DISTRIBUTION_ETCD) as lab:
        assert lab.on(HOST, "systemctl is-active plain etcd2").split() == ["active", "active"]
        assert lab.on(HOST, "systemctl is-enabled fstrim.timer", check=False).strip() == "masked"
        environment = lab.on(HOST, "tr '\\0' '\\n' < /proc/$(systemctl show -P MainPID etcd2)/environ")
        assert 'ETCD_NAME=a "b" 50%' in environment.splitlines()
        assert lab.on(HOST, "cat /etc/issue.d/y").splitlines()[0] == f"on {ADDRESSES['private_ipv4']}"
        assert lab.on(HOST, "stat -c '%a %U' /etc/issue.d/x /srv/data").split() == ["640", "root", "750", "elroy"]
        assert "staff" in lab.on(HOST, "id -nG elroy")
        assert KEY in lab.on(HOST, "cat ~core/.ssh/authorized_keys.d/ignition")
        assert lab.on(HOST, "cat /etc/hostname").strip() == "ignited-01"


def test_units_without_install_section_outlast_the_presets_of_fedora_coreos(root: Path, tmp_path: Path) -> None:
    content = "[Service]\nExecStart=/bin/true\n"
    units = [
        {"name": "plain.service", "command": "start", "content": content},
        {"name": "many@.service", "content": content},
        {"name": "many@1.service", "command": "start"},
    ]
    config = tmp_path / "config.ign"
    config.write_text(render({"coreos": {"units": units}}, "ignition")["config.ign"])
    ignite(root, config, tmp_path)
    (root / "usr/lib/systemd/system-preset/99-default.preset").write_text("disable *\n")
    subprocess.run(["systemctl", f"--root={root}", "preset-all"], check=True, timeout=60)
    at_boot = {link.name for link in (root / "etc/systemd/system/multi-user.target.wants").iterdir()}
    assert {"plain.service", "many@1.service"} <= at_boot
    assert "ssh.service" not in at_boot


@pytest.mark.parametrize(("target", "label"), [("iso", "cidata"), ("config-drive", "config-2")])
def test_an_iso_has_the_label_and_the_files_that_machines_look_for(tmp_path: Path, target: str, label: str) -> None:
    debian.install("xorriso")
    play = tmp_path / "play.yml"
    folder = tmp_path / "made/documents"
    variables = {"cloud_config_media": "iso", "cloud_config_target": target, "cloud_config_directory": str(folder)}
    tasks = [{"hosts": "all", "gather_facts": False, "roles": [{"role": "flotilla.cluster.cloud_config"}]}]
    play.write_text(json.dumps([{**tasks[0], "vars": {**variables, "cloud_config_description": {"hostname": "a"}}}]))
    command = [*ANSIBLE_PLAYBOOK, "-i", "core-01,", str(play)]
    environment = {**os.environ, "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"), "ANSIBLE_NOCOLOR": "1"}
    unchanged = []
    for more in (["--check"], [], ["--check"], []):
        done = subprocess.run(
            [*command, *more], cwd=ROOT, env=environment, capture_output=True, text=True, timeout=120, check=False
        )
        assert done.returncode == 0, done.stdout
        unchanged.append("changed=0 " in done.stdout)
        assert folder.exists() == (len(unchanged) > 1)
    assert unchanged == [False, False, True, True]
    listed = subprocess.run(
        ["xorriso", "-indev", folder / "core-01.iso", "-find", "/", "-type", "f"],
        capture_output=True, text=True, timeout=60, check=True,
    )  # fmt: skip
    assert f"Volume id    : '{label}'" in listed.stderr
    names = {"'/user-data'", "'/meta-data'", "'/network-config'"}
    if target == "config-drive":
        names = {"'/openstack/latest/user_data'", "'/openstack/latest/meta_data.json'"}
    assert set(listed.stdout.split()) == names
    assert oct((folder / "core-01.iso").stat().st_mode)[-3:] == "600"
    assert sorted(one.name for one in folder.glob("[!.]*")) == ["core-01", "core-01.iso", "core-01.iso.digest"]
