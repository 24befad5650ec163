# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docker from its own apt repository: a signed one that is made here, pinned, upgraded and brought back.

Part of make test-docker, as root. The tests build on each other.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from daytwo.lab import unchanged, words
from engine.lab import PLAYBOOK, Host

pytestmark = pytest.mark.root

SUITE, OLD, NEW = "flotilla-test", "28.5.0", "28.5.1"
FOLDER, PORT = "/var/lib/repository", 8000
NAMES = ("docker-ce", "docker-ce-cli", "containerd.io")


class Served(Host):
    """The host, which serves a repository for itself."""

    fingerprint = ""
    stranger = ""

    def harden(self) -> None:
        """What administrators and time do to a host: nothing runs from /tmp, and a repository of somebody has gone."""
        self.says("mount -t tmpfs -o noexec,nosuid,nodev tmpfs /tmp")
        self.says("echo 'deb http://127.0.0.1:9/gone stable main' >/etc/apt/sources.list.d/gone.list")

    def serve(self) -> None:
        script = Path(__file__).with_name("repository.sh").read_text()
        said = self.says(
            f"cat >/root/repository.sh <<'END'\n{script}END\nsh /root/repository.sh {FOLDER} {SUITE} stable {OLD} {NEW}"
        )
        self.fingerprint, self.stranger = said.split()[-2:]
        for name in ("key", "stranger"):
            (self.folder / f"{name}.asc").write_text(self.on(self.hosts[0], f"cat {FOLDER}/{name}.asc"))
        self.says(
            "systemd-run --quiet --unit=repository python3 -m http.server"
            f" --bind {self.addresses[0]} --directory {FOLDER}/www {PORT}"
        )

    def wanted(self, **more: Any) -> dict[str, Any]:
        """Variables of the role: the repository and its key."""
        return {
            "docker_repository_url": f"http://{self.addresses[0]}:{PORT}",
            "docker_repository_suite": SUITE,
            "docker_repository_key": str(self.folder / "key.asc"),
            "docker_repository_fingerprint": self.fingerprint,
            **more,
        }

    def versions(self) -> dict[str, str]:
        """Docker's packages that are installed, and their versions."""
        shown = self.says(
            f"dpkg-query -W -f '${{db:Status-Abbrev}} ${{Package}} ${{Version}}\\n' {' '.join(NAMES)} 2>/dev/null || :"
        )
        return {line.split()[1]: line.split()[2] for line in shown.splitlines() if line.startswith("ii")}

    def daemon(self) -> str:
        return self.says("systemctl show --property=MainPID --value docker.service")


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    made = Served(tmp_path_factory.mktemp("host"), os.environ.get("DOCKER_CLUSTER", "engine"), "dr-")
    try:
        made.up()
        made.serve()
        made.harden()
        yield made
    finally:
        made.down()


def test_a_key_that_is_not_the_one_expected_is_refused(host: Served) -> None:
    """The file holds the key that has signed, and the one that is expected."""
    both = host.folder / "both.asc"
    both.write_text("".join((host.folder / f"{name}.asc").read_text() for name in ("key", "stranger")))
    wanted = host.wanted(docker_repository_key=str(both), docker_repository_fingerprint=host.stranger)
    for more in (["--check"], []):
        said = words(host.docker(fails=True, more=more, **wanted))
        assert "apt refuses docker's repository" in said
        assert f"Signed-By: {host.stranger}" in said
    assert host.says("ls /etc/apt/sources.list.d /etc/apt/keyrings 2>/dev/null | grep -c flotilla || :") == "0"


def test_what_somebody_else_has_signed_is_not_installed(host: Served) -> None:
    strange = {
        "docker_repository_key": str(host.folder / "stranger.asc"),
        "docker_repository_fingerprint": host.stranger,
    }
    said = words(host.docker(fails=True, **host.wanted(**strange)))
    assert f"URIs: http://{host.addresses[0]}:{PORT}" in said
    assert host.versions() == {}


def test_the_version_asked_for_is_installed_and_stays(host: Served) -> None:
    wanted = host.wanted(docker_version=OLD, docker_containerd_version="1.7.28")
    told = host.docker(more=["--check"], **wanted)
    assert "apt would install" in told
    assert host.versions() == {}
    said = words(host.docker(**wanted))
    assert "WARNING: apt has no new lists of some repositories" in said
    assert "http://127.0.0.1:9/gone" in said
    docker = f"5:{OLD}-1~debian"
    assert host.versions() == {"docker-ce": docker, "docker-ce-cli": docker, "containerd.io": "1.7.28-1~debian"}
    assert host.says("docker run --rm flotilla/busybox:1 /bin/echo works") == "works"
    assert unchanged(host.docker(**wanted))
    # a newer one is there, and nothing of what the distribution has as well is ever taken from here
    assert NEW in host.says("apt-cache madison docker-ce")
    assert "docker-ce" not in host.says("apt-get --simulate upgrade | grep ^Inst || :")
    assert "99:1-1" in host.says("apt-cache madison busybox-static")
    assert "99:1-1" not in host.says("apt-cache policy busybox-static | grep Candidate")


def test_a_wrong_fingerprint_leaves_apt_working_where_docker_is_installed(host: Served) -> None:
    wanted = host.wanted(docker_version=OLD, docker_repository_fingerprint=host.stranger)
    assert "apt refuses docker's repository" in words(host.docker(fails=True, **wanted))
    assert host.fingerprint in host.says("cat /etc/apt/sources.list.d/flotilla-docker.sources")
    assert host.says("apt-get -qq update >/dev/null 2>&1; echo $?") == "0"


def test_an_upgrade_restarts_docker_and_no_container_and_goes_back_as_well(host: Served) -> None:
    host.says("docker run --detach --name lasting flotilla/busybox:1 sleep 3000")
    pid = "docker inspect --format '{{.State.Pid}} {{.State.Running}}' lasting"
    before, daemon = host.says(pid), host.daemon()
    for version in (NEW, OLD):
        host.docker(**host.wanted(docker_version=version))
        assert host.versions()["docker-ce"] == f"5:{version}-1~debian"
        assert host.says(pid) == before
        assert host.daemon() != daemon
        daemon = host.daemon()
    assert unchanged(host.docker(**host.wanted(docker_version=OLD)))
    host.says("docker rm --force lasting")


def test_rules_that_somebody_has_flushed_come_back(host: Served) -> None:
    publish = "docker run --rm --publish 8099:80 flotilla/busybox:1 true 2>&1 || :"
    host.says("for table in nat filter; do iptables -t $table -F; iptables -t $table -X; done")
    assert "iptables" in host.says(publish)
    wanted = host.wanted(docker_version=OLD)
    assert not unchanged(host.docker(**wanted))
    assert host.says(publish) == ""
    assert unchanged(host.docker(**wanted))


def test_a_version_that_is_not_there_says_so(host: Served) -> None:
    said = words(host.docker(fails=True, **host.wanted(docker_version="29.9.9")))
    assert "version 29.9.9): it has no such version" in said
    assert host.versions()["docker-ce"] == f"5:{OLD}-1~debian"


def test_the_distributions_docker_does_not_take_its_place(host: Served) -> None:
    host.docker()
    assert host.versions()["docker-ce"] == f"5:{OLD}-1~debian"
    assert host.says("docker run --rm flotilla/busybox:1 /bin/echo works") == "works"


def test_a_host_that_cannot_have_docker_is_the_one_that_fails(host: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    """The host under two names, of which one wants a package that there is not."""
    inventory = yaml.safe_load(host.inventory.read_text())
    hosts = inventory["all"]["hosts"]
    hosts["unlucky"] = {**hosts[host.hosts[0]], "docker_repository_packages": [*NAMES, "docker-nowhere"]}
    inventory["all"]["children"]["machines"]["hosts"]["unlucky"] = {}
    both = host.folder / "both.yml"
    both.write_text(yaml.safe_dump(inventory))
    monkeypatch.setenv("ANSIBLE_ANY_ERRORS_FATAL", "true")
    said = words(host.play(PLAYBOOK, fails=True, inventory=both, **host.wanted(docker_version=NEW)))
    assert "No package matching 'docker-nowhere' is available" in said
    assert said.count("fatal: ") == said.count("fatal: [unlucky]") == 1
