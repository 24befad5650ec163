# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Three hosts that pose as Fedora CoreOS, the third with podman, and a stand-in for Zincati that speaks FleetLock."""

import json
import subprocess
from pathlib import Path

from support import debian
from support.immutable_hosts import all_reboot, deploy, no_request_fails, open_window
from support.lab import Lab, unchanged
from support.podman import PODMAN

# /usr is made as an update would make it. /opt is a link there, and so is /usr/local.
POSE = """set -e; systemctl disable --now locksmithd; useradd --system zincati
rmdir /opt; mkdir -p /var/opt; ln -s var/opt /opt; next=/var/lib/update-engine/next; mkdir -p $next/lib/systemd/system
printf '%s\\n' ID=fedora VARIANT_ID=coreos VERSION_ID=43 VERSION=43 >$next/lib/os-release
cat >$next/lib/zincati
printf '%s\\n' [Service] 'ExecStart=bash /usr/lib/zincati' [Install] WantedBy=multi-user.target \\
    >$next/lib/systemd/system/zincati.service"""
ZINCATI = r"""
port=$(sed -n 's|^base_url = "http://127.0.0.1:\(.*\)/"|\1|p' /etc/zincati/config.d/*.toml)
body='{"client_params": {"id": "c988d2509fdf5cdcbed39037c56406fb", "group": "default"}}'
ask() {
    request="POST /v1/$1 HTTP/1.1\r\nHost: localhost\r\nfleet-lock-protocol: true\r\n"
    request+="Content-Length: ${#body}\r\n\r\n$body"
    send='exec 3<>/dev/tcp/127.0.0.1/$0; printf "$1" >&3; head -n 1 <&3'
    setpriv --reuid="${2:-zincati}" bash -c "$send" "$port" "$request"
}
[ -z "$1" ] || { ask "$@"; exit; }
until ask steady-state | grep -q 200; do sleep 2; done
until test -d /var/lib/update-engine/next && ask pre-reboot | grep -q 200; do sleep 2; done
reboot
"""
PODMAN_PACKAGES = (
    "podman",
    "crun",
    "conmon",
    "netavark",
    "aardvark-dns",
    "catatonit",
    "libsubid4",
    "libyajl2",
    "libgpgme11",
    "libassuan0",
    "libglib2.0-0",
    "golang-github-containers-common",
)


def add_podman(lab: Lab, host: str) -> None:
    for folder, place in (
        ("usr", "/var/lib/update-engine/next"),
        ("lib", "/var/lib/update-engine/next/lib"),
        ("etc", "/etc"),
    ):
        if (source := debian.unpack(*PODMAN_PACKAGES) / folder).exists():
            archive = subprocess.run(["tar", "-cC", source, "."], capture_output=True, check=True).stdout
            subprocess.run([*lab.ssh(host), f"tar -xC {place}"], input=archive, check=True)


def test_zincati_reboots_one_drained_machine_at_a_time(tmp_path: Path) -> None:
    with Lab(tmp_path, "fcos", "fc-", 3, packages="immutable") as lab:
        lab.on_all(POSE, stdin=ZINCATI)
        add_podman(lab, lab.hosts[2])
        (tmp_path / "host_vars").mkdir()
        built_in = {name: value for name, value in PODMAN.items() if name != "docker_packages"}
        (tmp_path / f"host_vars/{lab.hosts[2]}.yml").write_text(json.dumps(built_in))
        for host in lab.hosts:
            lab.stop(host)
        lab.start()
        lab.on_all("systemctl enable --now zincati")
        open_window(lab)
        lab.play("site.yml")
        assert unchanged(lab.play("site.yml"))
        assert "podman" in lab.on(lab.hosts[2], "readlink /run/docker.sock")
        deploy(lab, tmp_path / "shop")
        assert " 403 " in lab.on(lab.hosts[0], "bash /usr/lib/zincati pre-reboot core")
        with no_request_fails(lab), all_reboot(lab):
            stage = "cd /var/lib/update-engine; cp -a active new; sed -i s/=43/=44/ new/lib/os-release; mv new next"
            lab.on_all(stage)
        assert all("VERSION=44" in text for text in lab.on_all("cat /etc/os-release").values())
        assert "fallen back" not in lab.fleetctl("notices", check=False)
        before = lab.on_all(process := "systemctl show --value --property=MainPID zincati")
        lab.play("reset.yml", reset_confirm="flotilla")
        assert all(pid not in ("0\n", before[host]) for host, pid in lab.on_all(process).items())
