# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The Vagrantfile: what it asks Vagrant for, what it refuses, and that Vagrant itself takes it.

Debian's package vagrant brings Ruby as well. It is installed when it is missing.
"""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from support import debian
from support.commands import ROOT, done

pytestmark = pytest.mark.slow
STUB = Path(__file__).with_name("vagrant_stub.rb")

OLD_CONFIG = """
# Size of the CoreOS cluster created by Vagrant
$num_instances=2
# Used to fetch a new discovery token for a cluster of size $num_instances
$new_discovery_url="https://discovery.example.org/new?size=#{$num_instances}"
# Automatically replace the discovery token on 'vagrant up'
if File.exists?('user-data') && ARGV[0].eql?('up')
  require 'open-uri'
  require 'yaml'
  token = open($new_discovery_url).read
  data = YAML.load(IO.readlines('user-data')[1..-1].join)
  data['coreos']['etcd2']['discovery'] = token
  File.open('user-data', 'w') { |file| file.write("#cloud-config\\n\\n#{YAML.dump(data)}") }
end
$update_channel='beta'
$vb_memory = 2*1024
$shared_folders = {'/srv/a' => '/srv/b'}
$forwarded_ports = {80 => 8080}
"""


@pytest.fixture(scope="module")
def ruby() -> str:
    """Ruby, as it comes with Vagrant."""
    debian.install("vagrant")
    return "ruby"


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A copy of vagrant/, which a test may fill."""
    copy = tmp_path / "vagrant"
    shutil.copytree(
        ROOT / "vagrant", copy, ignore=shutil.ignore_patterns("config.rb", "user-data", "seeds", ".vagrant")
    )
    return copy


def load(folder: Path, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["ruby", str(STUB), str(folder / "Vagrantfile")],
        env={"PATH": os.environ["PATH"], "HOME": "/home/x", "LANG": "C.UTF-8", **environment},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def asked(folder: Path, **environment: str) -> dict[str, Any]:
    """What the Vagrantfile asked for."""
    done = load(folder, **environment)
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = json.loads(done.stdout)
    return found


def machines(found: dict[str, Any]) -> list[str]:
    return [key.partition(":")[2] for key in found["vm"] if key.startswith("define:")]


def test_the_defaults_are_three_machines_with_keys_of_their_own(ruby: str, folder: Path) -> None:
    found = asked(folder)
    assert machines(found) == ["core-01", "core-02", "core-03"]
    assert found["ssh"]["insert_key"] is True
    second = found["vm"]["define:core-02"]["vm"]
    override = second["override:virtualbox"]["vm"]
    assert override["hostname"] == "core-02"
    assert second["provider:lxc"]["container_name"] == "core-02"
    assert override["box"] == second["override:libvirt"]["vm"]["box"] == "debian/bookworm64"
    assert "ssh" not in second["override:virtualbox"]  # the user is the box's own
    assert ["private_network", {"ip": "192.168.56.102"}] in override["network"]
    assert second["override:lxc"]["vm"]["box"] == "flotilla-debian-lxc"


def test_a_box_that_was_made_here_is_taken(ruby: str, folder: Path) -> None:
    (folder / "boxes").mkdir()
    box = folder / "boxes/flotilla-debian-libvirt.box"
    box.touch()
    found = asked(folder)["vm"]["define:core-01"]["vm"]["override:libvirt"]["vm"]
    assert (found["box"], found["box_url"]) == ("flotilla-debian-libvirt", f"file://{box}")


@pytest.mark.parametrize("count", [1, 5])
def test_as_many_machines_as_asked_for(ruby: str, folder: Path, count: int) -> None:
    (folder / "config.rb").write_text(f"$num_instances = {count}\n$instance_name_prefix = 'node'\n")
    assert machines(asked(folder)) == [f"node-{number:02d}" for number in range(1, count + 1)]


def test_the_environment_counts_where_config_rb_says_nothing(ruby: str, folder: Path) -> None:
    assert len(machines(asked(folder, NUM_INSTANCES="4"))) == 4
    (folder / "config.rb").write_text("$num_instances = 2\n")
    assert len(machines(asked(folder, NUM_INSTANCES="4"))) == 2


def test_an_old_config_rb_is_accepted_and_its_token_block_named(ruby: str, folder: Path) -> None:
    (folder / "config.rb").write_text(OLD_CONFIG)
    document = "#cloud-config\n# a comment\nwrite_files: [{path: /x, permissions: 0644}]\n"
    (folder / "user-data").write_text(document)
    done = load(folder)
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    assert machines(found) == ["core-01", "core-02"]
    assert "config.rb:7: the block that fetches a discovery token" in done.stderr
    assert "$new_discovery_url is ignored" in done.stderr
    assert (folder / "user-data").read_text() == document
    second = found["vm"]["define:core-02"]["vm"]
    assert second["provider:virtualbox"]["memory"] == 2048
    assert second["override:virtualbox"]["vm"]["box"] == "flatcar-beta"
    assert second["override:virtualbox"]["ssh"]["username"] == "core"
    ports = [{"guest": 80, "host": 8081, "host_ip": "127.0.0.1", "auto_correct": True}]
    assert [rest for kind, rest in second["override:virtualbox"]["vm"]["network"] if kind == "forwarded_port"] == ports
    assert second["synced_folder"][0][:2] == ["/srv/a", "/srv/b"]


def test_machines_may_be_emulated(ruby: str, folder: Path) -> None:
    first = asked(folder)["vm"]["define:core-01"]["vm"]
    assert first["provider:libvirt"]["driver"] == "kvm"
    assert "boot_timeout" not in first["override:libvirt"]["vm"]
    (folder / "config.rb").write_text('$libvirt_driver = "qemu"\n')
    first = asked(folder)["vm"]["define:core-01"]["vm"]
    assert first["provider:libvirt"]["driver"] == "qemu"
    assert first["provider:libvirt"]["disk_driver"] == [[{"cache": "unsafe"}]]
    assert first["override:libvirt"]["vm"]["boot_timeout"] == 1200


def test_documents_of_a_machine_reach_it_whatever_runs_it(ruby: str, folder: Path) -> None:
    assert "provision" not in asked(folder)["vm"]["define:core-01"]["vm"]
    seed = folder / "seeds/core-01"
    seed.mkdir(parents=True)
    (folder / "user-data").write_text("#cloud-config\n# of all\n")
    found = asked(folder)["vm"]
    script = [["shell", {"path": str(folder / "lib/documents.sh")}]]
    target = "/tmp/flotilla-documents"
    copied = [["file", {"source": str(seed), "destination": target}]]
    assert found["define:core-01"]["vm"]["provision"] == copied + script
    copied = [["file", {"source": str(folder / "user-data"), "destination": f"{target}/user-data"}]]
    assert found["define:core-02"]["vm"]["provision"] == copied + script


def test_docker_has_a_port_only_with_tls(ruby: str, folder: Path) -> None:
    (folder / "config.rb").write_text("$num_instances = 2\n$expose_docker_tcp = 2375\n")
    (folder / "user-data").write_text("#cloud-config\nhostname: x\n")
    refused = load(folder)
    assert refused.returncode == 1
    assert "$expose_docker_tcp is refused without TLS" in refused.stderr
    assert "what core-01, core-02 will read" in refused.stderr
    # whoever is about to write other documents has to know the machines
    assert len(machines(asked(folder, FLOTILLA_INVENTORY="1"))) == 2
    for number in (1, 2):
        seed = folder / f"seeds/core-0{number}"
        seed.mkdir(parents=True)
        (seed / "user-data").write_text("#cloud-config\n# tlsverify\n")
    port = {"guest": 2376, "host": 2376, "host_ip": "127.0.0.1", "auto_correct": True}
    second = asked(folder)["vm"]["define:core-02"]["vm"]
    for provider in ("libvirt", "virtualbox"):
        assert ["forwarded_port", port] in second[f"override:{provider}"]["vm"]["network"]
    assert "core-02: port 2376 is at 192.168.56.102, not at 127.0.0.1" in load(folder).stderr  # LXC


def test_a_box_is_compared_with_its_checksum(ruby: str, folder: Path) -> None:
    box = folder / "my.box"
    box.write_bytes(b"box")
    good = hashlib.sha256(b"box").hexdigest()
    for wanted, words in ((good, ""), ("0" * 64, f"has the SHA-256 {good}, and $box_checksum is {'0' * 64}")):
        (folder / "config.rb").write_text(f"$box = 'mine'\n$box_url = 'my.box'\n$box_checksum = '{wanted}'\n")
        assert words in load(folder).stderr
        assert (load(folder).returncode == 0) == (wanted == good)
    box.unlink()
    assert "cannot be computed: $box_url is my.box, and there is no file" in load(folder).stderr
    (folder / "config.rb").write_text(f"$box = 'mine'\n$box_url = 'https://a.example/b'\n$box_checksum = '{good}'\n")
    assert asked(folder)["vm"]["box_download_checksum"] == good


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("$num_instances = 0", "$num_instances is 0; give 1 to 99"),
        ("$num_instances = 'three'", '$num_instances is "three"; give a number'),
        ("$num_instances = ENV['N'].to_i", "config.rb:1: $num_instances is not a plain value"),
        ("$update_channel = 'gamma'", '$update_channel is "gamma"; give alpha, beta, stable, lts'),
        ("$vm_memory = 64", "$vm_memory is 64; give 512 to"),
        ("$address_prefix = '172.17.8'", "which docker uses for its own network"),
        ("$address_prefix = '300.1.1'", "give three numbers such as 192.168.56"),
        ("$forwarded_ports = {80 => 99999}", "$forwarded_ports holds 99999"),
        ("$instance_name_prefix = 'Core 1'", "give small letters, digits and '-'"),
        ("$box = 'a'\n$box_url = 'b'\n$box_checksum = 'abc'", "give the 64 hexadecimal digits"),
        ("$box_url = 'my.box'", '$box_url is "my.box", which counts only together with $box'),
        ("$box = 'mine'\n$box_checksum = 'abc'", '$box_checksum is "abc", which counts only together with $box_url'),
        ("$box = 3", "$box is 3; give a text in quotes"),
        ("$expose_docker_tcp = '2375'", '$expose_docker_tcp is "2375"; give a port of this computer from 1024'),
        ("$libvirt_driver = 'xen'", '$libvirt_driver is "xen"; give kvm or qemu'),
        ("$num_instances = (", "config.rb is not Ruby"),
    ],
)
def test_bad_settings_are_one_sentence(ruby: str, folder: Path, text: str, words: str) -> None:
    (folder / "config.rb").write_text(text + "\n")
    done = load(folder)
    assert done.returncode == 1
    assert words in done.stderr
    assert done.stderr.count("\n") == 1


@pytest.mark.parametrize(
    ("text", "words"), [("", "is empty"), ("hostname: x\n", 'begins with "hostname: x"; its first line has to be')]
)
def test_a_user_data_that_is_none_is_told(ruby: str, folder: Path, text: str, words: str) -> None:
    (folder / "user-data").write_text(text)
    assert words in load(folder).stderr


def test_the_samples_are_as_good_as_nothing(ruby: str, folder: Path) -> None:
    plain = asked(folder)
    shutil.copy(folder / "config.rb.sample", folder / "config.rb")
    assert asked(folder) == plain
    # every setting of the sample is one, with its default
    text = (folder / "config.rb.sample").read_text().replace("\n#$", "\n$")
    skipped = ("$box", "$expose_docker_tcp", "$update_channel")
    (folder / "config.rb").write_text("\n".join(line for line in text.split("\n") if not line.startswith(skipped)))
    done = load(folder)
    assert (done.returncode, done.stderr) == (0, "")
    assert json.loads(done.stdout) == plain


def test_the_sample_of_user_data_has_no_fault() -> None:
    from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import lint as _cloud_lint

    assert _cloud_lint.check_text((ROOT / "vagrant/user-data.sample").read_bytes()).findings == []


def test_an_old_user_data_is_migrated_as_documented(tmp_path: Path) -> None:
    """In a clone that has no inventory yet."""
    text = (ROOT / "vagrant/README.md").read_text().replace("\\\n", "")
    found = re.search(r"^\$ \.venv/bin/(ansible localhost .*migrate=true.*)$", text, re.MULTILINE)
    assert found
    program, *arguments = shlex.split(found[1], comments=True)
    (tmp_path / "vagrant").mkdir()
    for folder in (tmp_path, tmp_path / "vagrant"):
        (folder / "user-data").write_text("#cloud-config\nssh-authorized-keys: [ssh-ed25519 AAAA me]\n")
    done(
        str(Path(sys.executable).with_name(program)),
        *arguments,
        cwd=tmp_path,
        timeout=60,
        ANSIBLE_CONFIG=str(ROOT / "ansible.cfg"),
        ANSIBLE_INVENTORY=str(tmp_path / "inventories/local"),
    )
    assert "ssh_authorized_keys:" in (tmp_path / "migrated/user-data").read_text()


def test_vagrant_itself_takes_it(ruby: str, folder: Path) -> None:
    environment = {**os.environ, "VAGRANT_CWD": str(folder), "VAGRANT_HOME": str(folder / ".home"), "LANG": "C.UTF-8"}
    command = ["vagrant", "validate", "--ignore-provider"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    (folder / "config.rb").write_text("$num_instances = 0\n")
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode != 0
    assert "$num_instances is 0; give 1 to 99" in done.stdout + done.stderr
