# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docker from its own apt repository: a signed one that is made here, pinned, upgraded and brought back.

Part of make test-docker, as root.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from engine.host import PLAYBOOK, docker, says
from support.lab import Lab, unchanged, words
from support.shared import shared

SUITE, OLD, NEW = "flotilla-test", "28.5.0", "28.5.1"
FOLDER, PORT = "/var/lib/repository", 8000
NAMES = ("docker-ce", "docker-ce-cli", "containerd.io")


def harden(lab: Lab) -> None:
    """What administrators and time do to a host: nothing runs from /tmp, and a repository of somebody has gone."""
    says(lab, "mount -t tmpfs -o noexec,nosuid,nodev tmpfs /tmp")
    says(lab, "echo 'deb http://127.0.0.1:9/gone stable main' >/etc/apt/sources.list.d/gone.list")


def serve(lab: Lab) -> None:
    script = Path(__file__).with_name("repository.sh").read_text()
    said = says(
        lab,
        f"cat >/root/repository.sh <<'END'\n{script}END\nsh /root/repository.sh {FOLDER} {SUITE} stable {OLD} {NEW}",
    )
    for name, digits in zip(("key", "stranger"), said.split()[-2:], strict=True):
        (lab.folder / f"{name}.fingerprint").write_text(digits)
        (lab.folder / f"{name}.asc").write_text(lab.on(lab.hosts[0], f"cat {FOLDER}/{name}.asc"))
    says(
        lab,
        "systemd-run --quiet --unit=repository python3 -m http.server"
        f" --bind {lab.addresses[0]} --directory {FOLDER}/www {PORT}",
    )


def fingerprint(lab: Lab, name: str) -> str:
    """That of the repository's "key", or of the one of a "stranger"."""
    return (lab.folder / f"{name}.fingerprint").read_text()


def variables(lab: Lab, **more: Any) -> dict[str, Any]:
    """Variables of the role: the repository and its key."""
    return {
        "docker_repository_url": f"http://{lab.addresses[0]}:{PORT}",
        "docker_repository_suite": SUITE,
        "docker_repository_key": str(lab.folder / "key.asc"),
        "docker_repository_fingerprint": fingerprint(lab, "key"),
        **more,
    }


def versions(lab: Lab) -> dict[str, str]:
    """Docker's packages that are installed, and their versions."""
    shown = says(
        lab, f"dpkg-query -W -f '${{db:Status-Abbrev}} ${{Package}} ${{Version}}\\n' {' '.join(NAMES)} 2>/dev/null || :"
    )
    return {line.split()[1]: line.split()[2] for line in shown.splitlines() if line.startswith("ii")}


def daemon_pid(lab: Lab) -> str:
    return says(lab, "systemctl show --property=MainPID --value docker.service")


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, os.environ.get("DOCKER_CLUSTER", "engine"), "dr-", 1) as made:
        serve(made)
        harden(made)
        yield made


@pytest.mark.fresh(read_only=True)
def test_a_key_that_is_not_the_one_expected_is_refused(lab: Lab) -> None:
    """The file holds the key that has signed, and the one that is expected."""
    both = lab.folder / "both.asc"
    both.write_text("".join((lab.folder / f"{name}.asc").read_text() for name in ("key", "stranger")))
    wanted = variables(lab, docker_repository_key=str(both), docker_repository_fingerprint=fingerprint(lab, "stranger"))
    for more in (["--check"], []):
        said = words(docker(lab, fails=True, more=more, **wanted))
        assert "apt refuses docker's repository" in said
        assert f"Signed-By: {fingerprint(lab, 'stranger')}" in said
    assert says(lab, "ls /etc/apt/sources.list.d /etc/apt/keyrings 2>/dev/null | grep -c flotilla || :") == "0"


def what_somebody_else_has_signed_is_not_installed(lab: Lab) -> None:
    strange = {
        "docker_repository_key": str(lab.folder / "stranger.asc"),
        "docker_repository_fingerprint": fingerprint(lab, "stranger"),
    }
    said = words(docker(lab, fails=True, **variables(lab, **strange)))
    assert f"URIs: http://{lab.addresses[0]}:{PORT}" in said
    assert versions(lab) == {}


def the_version_asked_for_is_installed_and_stays(lab: Lab) -> None:
    wanted = variables(lab, docker_version=OLD, docker_containerd_version="1.7.28")
    told = docker(lab, more=["--check"], **wanted)
    assert "apt would install" in told
    assert versions(lab) == {}
    said = words(docker(lab, **wanted))
    assert "WARNING: apt has no new lists of some repositories" in said
    assert "http://127.0.0.1:9/gone" in said
    version = f"5:{OLD}-1~debian"
    assert versions(lab) == {"docker-ce": version, "docker-ce-cli": version, "containerd.io": "1.7.28-1~debian"}
    assert says(lab, "docker run --rm flotilla/busybox:1 /bin/echo works") == "works"
    assert unchanged(docker(lab, **wanted))
    # a newer one is there, and nothing of what the distribution has as well is ever taken from here
    assert NEW in says(lab, "apt-cache madison docker-ce")
    assert "docker-ce" not in says(lab, "apt-get --simulate upgrade | grep ^Inst || :")
    assert "99:1-1" in says(lab, "apt-cache madison busybox-static")
    assert "99:1-1" not in says(lab, "apt-cache policy busybox-static | grep Candidate")


@pytest.mark.fresh
def test_the_first_installation(lab: Lab) -> None:
    what_somebody_else_has_signed_is_not_installed(lab)
    the_version_asked_for_is_installed_and_stays(lab)


@pytest.fixture
def installed(lab: Lab) -> None:
    """The old version, from the repository."""
    if not (versions(lab) and "flotilla-docker" in says(lab, "ls /etc/apt/sources.list.d")):
        docker(lab, **variables(lab, docker_version=OLD))


@pytest.mark.usefixtures("installed")
def test_a_wrong_fingerprint_leaves_apt_working_where_docker_is_installed(lab: Lab) -> None:
    wanted = variables(lab, docker_version=OLD, docker_repository_fingerprint=fingerprint(lab, "stranger"))
    assert "apt refuses docker's repository" in words(docker(lab, fails=True, **wanted))
    assert fingerprint(lab, "key") in says(lab, "cat /etc/apt/sources.list.d/flotilla-docker.sources")
    assert says(lab, "apt-get -qq update >/dev/null 2>&1; echo $?") == "0"


@pytest.mark.usefixtures("installed")
def test_an_upgrade_restarts_docker_and_no_container_and_goes_back_as_well(lab: Lab) -> None:
    says(lab, "docker run --detach --name lasting flotilla/busybox:1 sleep 3000")
    pid = "docker inspect --format '{{.State.Pid}} {{.State.Running}}' lasting"
    before, daemon = says(lab, pid), daemon_pid(lab)
    for version in (NEW, OLD):
        docker(lab, **variables(lab, docker_version=version))
        assert versions(lab)["docker-ce"] == f"5:{version}-1~debian"
        assert says(lab, pid) == before
        assert daemon_pid(lab) != daemon
        daemon = daemon_pid(lab)
    assert unchanged(docker(lab, **variables(lab, docker_version=OLD)))
    says(lab, "docker rm --force lasting")


@pytest.mark.usefixtures("installed")
def test_rules_that_somebody_has_flushed_come_back(lab: Lab) -> None:
    publish = "docker run --rm --publish 8099:80 flotilla/busybox:1 true 2>&1 || :"
    says(lab, "for table in nat filter; do iptables -t $table -F; iptables -t $table -X; done")
    assert "iptables" in says(lab, publish)
    wanted = variables(lab, docker_version=OLD)
    assert not unchanged(docker(lab, **wanted))
    assert says(lab, publish) == ""
    assert unchanged(docker(lab, **wanted))


@pytest.mark.usefixtures("installed")
def test_a_version_that_is_not_there_says_so(lab: Lab) -> None:
    said = words(docker(lab, fails=True, **variables(lab, docker_version="29.9.9")))
    assert "version 29.9.9): it has no such version" in said
    assert versions(lab)["docker-ce"] == f"5:{OLD}-1~debian"


@pytest.mark.usefixtures("installed")
def test_the_distributions_docker_does_not_take_its_place(lab: Lab) -> None:
    docker(lab)
    assert versions(lab)["docker-ce"] == f"5:{OLD}-1~debian"
    assert says(lab, "docker run --rm flotilla/busybox:1 /bin/echo works") == "works"


@pytest.mark.destructive
@pytest.mark.usefixtures("installed")
def test_a_host_that_cannot_have_docker_is_the_one_that_fails(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """The host under two names, of which one wants a package that there is not."""
    inventory = yaml.safe_load(lab.inventory.read_text())
    hosts = inventory["all"]["hosts"]
    hosts["unlucky"] = {**hosts[lab.hosts[0]], "docker_repository_packages": [*NAMES, "docker-nowhere"]}
    inventory["all"]["children"]["machines"]["hosts"]["unlucky"] = {}
    both = lab.folder / "both.yml"
    both.write_text(yaml.safe_dump(inventory))
    monkeypatch.setenv("ANSIBLE_ANY_ERRORS_FATAL", "true")
    said = words(lab.play(PLAYBOOK, fails=True, inventory=both, **variables(lab, docker_version=NEW)))
    assert "No package matching 'docker-nowhere' is available" in said
    assert said.count("fatal: ") == said.count("fatal: [unlucky]") == 1
