# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docker without root's powers: what it needs is said, units run with it as they are, and it comes back.

Part of make test-docker, as root.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from engine.host import docker, says
from support.commands import ROOT
from support.lab import Lab, get, unchanged, words
from support.shared import shared
from support.wait import wait

IMAGE = "flotilla/busybox:1"
# Where all users may enter, on a file system that takes layers.
DATA = "/var/lib/docker/without-root"

# What a host that is a container itself lacks: the kernel lets only those mount a process tree who see a whole one, and
# udev would have opened the device to all.
PREPARE = f"""
cat >/etc/systemd/system/run-proc.mount <<'END'
[Mount]
What=proc
Where=/run/proc
Type=proc
[Install]
WantedBy=local-fs.target
END
echo 'z /dev/net/tun 0666' >/etc/tmpfiles.d/tun.conf
systemd-tmpfiles --create tun.conf
systemctl enable --quiet --now run-proc.mount
useradd --system bare
useradd --create-home containers
chmod 0711 /var/lib/docker
install -d -o containers -g containers -m 0711 {DATA}
"""


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, os.environ.get("DOCKER_CLUSTER", "engine"), "dl-", 1) as made:
        says(made, PREPARE)
        yield made


def rootless(lab: Lab, *, fails: bool = False, user: str = "containers", **more: Any) -> str:
    return docker(lab, fails=fails, docker_rootless_user=user, docker_daemon={"data-root": DATA}, **more)


def owners(lab: Lab) -> str:
    """The users that run dockerd."""
    return says(lab, "ps -o user= -C dockerd | sort -u")


@pytest.fixture
def running(lab: Lab) -> None:
    if not owners(lab):
        rootless(lab)


@pytest.mark.fresh(read_only=True)
@pytest.mark.parametrize(
    ("user", "sentence"),
    [
        ("nobody-here", "there is no such user on this host; make it with: useradd --create-home nobody-here"),
        ("bare", "its home /home/bare, where images and containers are to be, does not exist"),
        ("root", "docker_rootless_user is root; name another user"),
    ],
)
def test_who_cannot_run_it_is_refused_before_anything_is_written(lab: Lab, user: str, sentence: str) -> None:
    assert sentence in words(rootless(lab, fails=True, user=user))
    assert says(lab, "ls /etc/docker/daemon.json 2>/dev/null || echo none") == "none"


def test_a_user_without_ids_is_told_how_to_get_them(lab: Lab) -> None:
    says(lab, "mkdir /home/bare && chown bare: /home/bare")
    said = words(rootless(lab, fails=True, user="bare"))
    assert "it has fewer than 65536 ids in /etc/subuid" in said
    assert "usermod --add-subuids 100000-165535 bare" in said


def test_what_does_not_go_together_is_refused(lab: Lab) -> None:
    assert "docker_listen is, too" in words(rootless(lab, fails=True, docker_listen="127.0.0.1:2376"))
    assert "docker_engine is podman" in words(rootless(lab, fails=True, docker_engine="podman"))


def test_the_user_runs_it_and_root_uses_it(lab: Lab) -> None:
    rootless(lab)
    assert owners(lab) == "containers"
    assert "rootless" in says(lab, "docker info --format '{{.SecurityOptions}}'")
    assert says(lab, "docker info --format '{{.DockerRootDir}} {{.Driver}}'") == f"{DATA} overlay2"
    assert says(lab, f"docker run --rm {IMAGE} /bin/echo works") == "works"
    # root in a container is nobody of importance outside
    says(lab, f"docker run --detach --name asleep {IMAGE} sleep 1000")
    assert says(lab, "ps -o user= -p $(docker inspect --format '{{.State.Pid}}' asleep)") == "containers"
    says(lab, "docker rm --force asleep")
    assert says(lab, "stat -L -c '%U %a' /run/flotilla-docker; systemctl is-active docker.socket || :").split() == [
        "containers",
        "700",
        "inactive",
    ]
    assert unchanged(rootless(lab))
    assert unchanged(rootless(lab, more=["--check"]))


@pytest.mark.usefixtures("running")
def test_units_run_with_it_as_they_are(lab: Lab) -> None:
    unit = (ROOT / "examples/units/hello.service").read_text()
    says(lab, f"cat >/run/systemd/system/hello.service <<'END'\n{unit}END\nsystemctl daemon-reload")
    says(lab, "systemctl start hello.service")
    wait("an answer", 15, lambda: get(lab.addresses[0], 8080).strip() == f"Hello from {lab.hosts[0]}")
    says(lab, "systemctl stop hello.service")
    assert says(lab, "docker ps --all --quiet") == ""


@pytest.mark.usefixtures("running")
def test_a_new_configuration_restarts_it(lab: Lab) -> None:
    before = says(lab, "pidof dockerd")
    lab.extra_vars["docker_log_max_size"] = "7m"
    rootless(lab)
    assert says(lab, "pidof dockerd") != before
    assert owners(lab) == "containers"
    assert unchanged(rootless(lab))


@pytest.mark.usefixtures("running")
def test_it_comes_back(lab: Lab) -> None:
    answers = "docker version --format '{{.Server.Version}}' 2>/dev/null || :"
    before = says(lab, "pidof dockerd")
    says(lab, f"kill -KILL {before}")
    wait("another dockerd", 30, lambda: says(lab, answers) and says(lab, "pidof dockerd") != before)
    lab.stop(lab.hosts[0])
    lab.start(lab.hosts[0])
    wait("docker after a reboot", 60, lambda: says(lab, answers))
    assert owners(lab) == "containers"
    assert unchanged(rootless(lab))
