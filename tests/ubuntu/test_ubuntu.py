# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The main road on hosts like a current Ubuntu, which like_ubuntu.sh makes of Debian's: ``make test-ubuntu``."""

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.docker_engines import MOVE_CONTAINERD, TESTING, ask_engine
from support.lab import Lab, unchanged
from support.road.steps import Road, prepare_road
from support.road.visitors import PORT

CLUSTER = os.environ.get("UBUNTU_CLUSTER", "ubuntu")
_COMMANDS = re.compile(r"(\S+) runs ufw\..*\n((?:\s+ufw .*\n)+)")


@pytest.fixture
def road(tmp_path: Path) -> Iterator[Road]:
    with Lab(tmp_path, CLUSTER, "ub-", packages="installed", suite=TESTING) as lab:
        lab.on_all(MOVE_CONTAINERD)
        lab.on_all("sh -s", stdin=Path(__file__).with_name("like_ubuntu.sh").read_text())
        with prepare_road(lab) as made:
            yield made


def open_ports(road: Road) -> None:
    """Run the commands that the preflight prints for ufw, before which it must have changed nothing."""
    lab = road.lab
    commands = dict(_COMMANDS.findall(said := road.play("site", fails=True)))
    assert sorted(commands) == lab.hosts, said
    assert not any(lab.on_all("ls -d /etc/fleet /etc/flotilla 2>/dev/null; :").values())
    for host, script in commands.items():
        lab.on(host, f"set -e\n{script}ufw allow {PORT}/tcp")


def require_likeness(lab: Lab) -> None:
    """Require that the hosts still are what this suite is about, and print their versions for docs/support.md."""
    for host in lab.hosts:
        version, driver = ask_engine(lab, host)
        assert (version >= 28, driver) == (True, "overlayfs")
        said = lab.on(host, "ufw status verbose; cat /etc/resolv.conf; sudo --version 2>&1; ls --version")
        assert all(part in said for part in ("deny (incoming)", "deny (routed)", "127.0.0.53", "sudo-rs", "uutils")), (
            said
        )
    print(
        lab.on(
            lab.hosts[0], "dpkg-query --show docker.io containerd python3 systemd haproxy ufw sudo-rs rust-coreutils"
        )
    )


def test_the_main_road(road: Road) -> None:
    lab = road.lab
    open_ports(road)
    road.install_cluster()
    assert unchanged(road.install_cluster())
    road.deploy()

    # names outside the cluster, which only systemd-resolved knows
    lab.on_all("echo 192.0.2.77 outside.example >>/etc/hosts; systemctl restart systemd-resolved")
    assert "192.0.2.77" in road.flotilla("exec", "web", "getent", "hosts", "outside.example")
    lab.on_all("ufw reload")
    road.check()

    road.update()
    road.read()
    road.run_nightly_job()
    road.move()
    road.reboot()
    road.fail_over()
    require_likeness(lab)

    # It stands in for docker 29 with "firewall-backend: nftables", which lets nothing through ufw's iptables.
    lab.on_all("iptables --flush DOCKER-FORWARD; conntrack --flush")
    road.check()
