# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What roles decide on each system: whether it is accepted, by which Python, and which packages it is asked for.

C(recorded) systems: os-release is that of the release's package base-files, and the versions are those of its archive
on the day when this was written. All others are written from documentation; nobody has seen such a machine here.
"""

from __future__ import annotations

import os
import subprocess
import typing as t
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._host.facts import package_format, parse_os_release
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import (
    distributions,
    docker,
    preflight,
    requirements,
)
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.cluster import plan_cluster
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.docker_values import engine_problems
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Host
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host


class System(t.NamedTuple):
    """os-release, the version of Python, the archive's packages as far as known."""

    release: str
    python: str
    recorded: bool = False
    archive: t.Mapping[str, str] = {}


def debian(number: int, name: str, python: str, **archive: str) -> System:
    release = (
        f'PRETTY_NAME="Debian GNU/Linux {number} ({name})"\nNAME="Debian GNU/Linux"\nVERSION_ID="{number}"\n'
        f'VERSION="{number} ({name})"\nVERSION_CODENAME={name}\nID=debian\n'
    )
    return System(
        release,
        python,
        recorded=True,
        archive={"docker.io" if key == "docker_io" else key.replace("_", "-"): one for key, one in archive.items()},
    )


def ubuntu(number: str, name: str, python: str) -> System:
    release = (
        f'PRETTY_NAME="Ubuntu {number} LTS"\nNAME="Ubuntu"\nVERSION_ID="{number}"\nVERSION_CODENAME={name}\nID=ubuntu\n'
        "ID_LIKE=debian\n"
    )
    return System(release, python)


def other(id_: str, number: str, pretty: str, python: str) -> System:
    return System(f'NAME="{pretty}"\nID="{id_}"\nVERSION_ID="{number}"\nPRETTY_NAME="{pretty}"\n', python)


SYSTEMS = {
    "debian-11": debian(
        11, "bullseye", "3.9.2", docker_io="20.10.5", etcd_server="3.3.25", etcd_client="3.3.25", iptables="1.8.7",
        busybox_static="1.30.1", python3_aiohttp="3.7.4", python3_cryptography="3.3.2", python3_requests="2.25.1",
        python3_yaml="5.3.1", haproxy="2.2.9", iproute2="5.10.0", lego="3.2.0", nftables="0.9.8", restic="0.11.0",
        python3_wsproto="0.15.0", rsync="3.2.3", btrfs_progs="5.10.1", zstd="1.4.8", unattended_upgrades="2.8",
    ),
    "debian-12": debian(
        12, "bookworm", "3.11.2", docker_io="20.10.24", etcd_server="3.4.23", etcd_client="3.4.23", iptables="1.8.9",
        busybox_static="1.35.0", python3_aiohttp="3.8.4", python3_cryptography="38.0.4", python3_requests="2.28.1",
        python3_dbus_fast="1.84.2", python3_wsproto="1.2.0",
        python3_yaml="6.0", haproxy="2.6.12", iproute2="6.1.0", lego="4.9.1", nftables="1.0.6", restic="0.14.0",
        rsync="3.2.7", btrfs_progs="6.2", zstd="1.5.4", unattended_upgrades="2.9.1",
    ),
    "debian-13": debian(
        13, "trixie", "3.13.5", docker_io="26.1.5", docker_cli="26.1.5", docker_buildx="0.13.1",
        etcd_server="3.5.16", etcd_client="3.5.16",
        iptables="1.8.11", busybox_static="1.37.0", python3_aiohttp="3.11.16", python3_cryptography="43.0.0",
        python3_requests="2.32.3", python3_dbus_fast="2.44.1", python3_wsproto="1.2.0",
        python3_yaml="6.0.2", haproxy="3.0.11", iproute2="6.15.0", lego="4.9.1", nftables="1.1.3", restic="0.18.0",
        rsync="3.4.1", btrfs_progs="6.14", zstd="1.5.7", unattended_upgrades="2.12",
    ),
    # has no VERSION_ID until its release
    "debian-testing": System(
        'PRETTY_NAME="Debian GNU/Linux forky/sid"\nNAME="Debian GNU/Linux"\nVERSION_CODENAME=forky\nID=debian\n',
        "3.13.9",
    ),
    "ubuntu-22.04": ubuntu("22.04", "jammy", "3.10.12"),
    "ubuntu-24.04": ubuntu("24.04", "noble", "3.12.3"),
    "ubuntu-26.04": ubuntu("26.04", "resolute", "3.14.3"),
    "fedora-42": other("fedora", "42", "Fedora Linux 42 (Server Edition)", "3.13.3"),
    "rhel-9": other("rhel", "9.4", "Red Hat Enterprise Linux 9.4 (Plow)", "3.9.18"),
    "rocky-9": other("rocky", "9.5", "Rocky Linux 9.5 (Blue Onyx)", "3.9.21"),
    "almalinux-10": other("almalinux", "10.0", "AlmaLinux 10.0 (Purple Lion)", "3.12.9"),
}  # fmt: skip
ACCEPTED = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]


def machine(name: str, packages: t.Mapping[str, str] | None = None, **variables: t.Any) -> Host:
    """A host of that system."""
    return host(seen={"os": parse_os_release(SYSTEMS[name].release), "packages": packages or {}}, **variables)


def of_docker(one: Host) -> docker.DockerPlan:
    """What role docker decides about a host."""
    return docker.plan_docker(one, cluster(one), Memory())


def problems(name: str, **given: t.Any) -> list[str]:
    """What role bootstrap says of a host of that system where all else is fine."""
    one = host(1, {"os": parse_os_release(SYSTEMS[name].release), "python": SYSTEMS[name].python}, **given)
    return preflight.problems([one], cluster(one), [], {})


@pytest.mark.parametrize("name", ACCEPTED)
def test_it_is_accepted(name: str) -> None:
    assert problems(name) == []


@pytest.mark.parametrize(
    ("name", "shown"),
    [
        ("debian-11", "Debian GNU/Linux 11 (bullseye) (debian 11)"),
        ("debian-testing", "Debian GNU/Linux forky/sid (debian without version)"),
        ("ubuntu-22.04", "Ubuntu 22.04 LTS (ubuntu 22.04)"),
        ("fedora-42", "Fedora Linux 42 (Server Edition) (fedora 42)"),
        ("rhel-9", "Red Hat Enterprise Linux 9.4 (Plow) (rhel 9.4)"),
        ("rocky-9", "Rocky Linux 9.5 (Blue Onyx) (rocky 9.5)"),
        ("almalinux-10", "AlmaLinux 10.0 (Purple Lion) (almalinux 10.0)"),
    ],
)
def test_it_is_refused_in_one_sentence(name: str, shown: str) -> None:
    python = (
        f"core-01: Python is {SYSTEMS[name].python}, but modules need 3.11 or newer;"
        " point ansible_python_interpreter at a newer one."
    )
    too_old = [python] if name in ("debian-11", "ubuntu-22.04", "rhel-9", "rocky-9") else []
    assert problems(name) == [
        f"core-01: the operating system is {shown}; supported are: debian 12, 13; ubuntu 24.04, 26.04"
        " (bootstrap_systems). To try this one at your own risk, set bootstrap_systems: {}"
        + (
            "."
            if name.startswith(("debian", "ubuntu"))
            else ", and bootstrap_package_names for packages that Debian names differently."
        ),
        *too_old,
    ]
    assert problems(name, bootstrap_systems={}) == too_old


def test_every_system_is_judged_by_one_of_the_two() -> None:
    assert {name for name in SYSTEMS if not problems(name)} == set(ACCEPTED)


@pytest.mark.parametrize(
    ("name", "cli"),
    [
        (
            name,
            ["docker-cli", "docker-buildx"]
            if name in ("debian-13", "debian-testing")
            else ["docker-buildx"] * (name[:3] == "ubu"),
        )
        for name in SYSTEMS
        if name[:3] in ("deb", "ubu")
    ],
)
def test_the_command_of_docker_is_asked_for_where_it_is_a_package(name: str, cli: list[str]) -> None:
    one = machine(name)
    assert one.missing(of_docker(one).packages) == ["docker.io", *cli, "iptables", "busybox-static"]
    own = of_docker(machine(name, docker_repository_url="https://mirror.example/docker/debian"))
    assert own.packages == ["iptables", "busybox-static"]
    assert own.repository
    assert own.repository.suite == parse_os_release(SYSTEMS[name].release)["codename"]


@pytest.mark.parametrize("name", ["debian-13", "ubuntu-24.04"])
def test_podman_comes_with_what_its_networks_and_pods_need(name: str) -> None:
    one = machine(name, docker_engine="podman")
    packages = one.missing(of_docker(one).packages)
    assert {"podman", "nftables", "catatonit", "aardvark-dns"} <= set(packages)


@pytest.mark.parametrize(
    ("installed", "refused"),
    [
        ((), []),
        (("docker.io",), []),
        (("docker-ce", "docker-ce-cli"), []),
        (("podman-docker",), ["podman-docker"]),
    ],
)
def test_another_engine_is_not_replaced_under_its_containers(installed: tuple[str, ...], refused: list[str]) -> None:
    one = machine("debian-12", dict.fromkeys(installed, "1"))
    said = engine_problems(docker.Machine(one, cluster(one), Memory()).engine_package, one.packages)
    assert ("docker.io" in of_docker(one).packages) is ("docker-ce" not in installed)
    assert [sentence.split(", ")[0] for sentence in said] == [f"the machine has {name}" for name in refused]


@pytest.mark.parametrize("installed", [["docker.io", "docker-cli"], ["docker-cli"]])
def test_podman_does_not_share_a_machine_with_what_docker_io_leaves(installed: list[str]) -> None:
    (sentence,) = engine_problems("podman-docker", installed)
    assert f"'apt-get remove {' '.join(installed)}' first" in sentence


def test_a_busybox_that_is_there_is_not_replaced() -> None:
    assert of_docker(machine("debian-12", {"busybox": "1:1.35.0-4"})).packages == ["docker.io", "iptables"]


def asked_for(name: str) -> set[str]:
    """All packages of the distribution that site.yml may ask a host for."""
    one = machine(name, etcd_source="distribution")
    (found,) = plan_cluster(cluster(one), Memory(), ["pki", "etcd", "docker", "fleet"]).hosts.values()
    return set(found.packages)


def test_the_archive_of_each_recorded_system_that_is_accepted_has_all_packages() -> None:
    recorded = [name for name in ACCEPTED if SYSTEMS[name].recorded]
    assert recorded == ["debian-12", "debian-13"]
    for name in recorded:
        assert asked_for(name) - set(SYSTEMS[name].archive) == set(), name


def refused_for(name: str, roles: t.Sequence[str], packages: t.Mapping[str, str] | None = None) -> str:
    """What the preflight says of a system whose name it is not to judge, and whose modules run on a newer Python."""
    system = SYSTEMS[name]
    seen = {"os": parse_os_release(system.release), "system_python": system.python, "packages": packages or {}}
    one = host(1, seen, bootstrap_systems={}, etcd_source="distribution")
    return " ".join(plan_cluster(cluster(one), Memory(), roles).problems)


@pytest.mark.parametrize("roles", [["bootstrap", "pki", "etcd", "docker", "fleet"], ["fleet"], ["network"]])
def test_a_system_whose_python_cannot_run_the_daemons_is_refused_whatever_its_name(roles: list[str]) -> None:
    assert "Python 3.10.12" in refused_for("ubuntu-22.04", roles)
    assert refused_for("ubuntu-24.04", roles) == refused_for("ubuntu-26.04", roles) == ""


def test_etcd_alone_needs_no_new_system_python_but_a_new_etcd() -> None:
    assert refused_for("ubuntu-22.04", ["etcd"], {"haproxy": "2.4.24-0ubuntu1", "etcd-server": "1:3.4.30-1"}) == ""
    assert "etcd-server 3.3.25+dfsg-7" in refused_for("ubuntu-22.04", ["etcd"], {"etcd-server": "3.3.25+dfsg-7"})


@pytest.mark.parametrize(
    ("name", "refused"),
    [("debian-11", ["etcd-server", "haproxy", "python3-aiohttp", "python3-dbus-fast", "restic"]), ("debian-12", [])],
)
def test_package_sources_are_judged_before_anything_is_installed(name: str, refused: list[str]) -> None:
    one = machine(name, etcd_source="distribution")
    plan = plan_cluster(cluster(one), Memory(), ["etcd", "fleet"])
    steps = [step.name for step in plan.steps]
    assert steps[: steps.index("apt")] == ["package_lists", "sources"]
    required = plan.hosts[one.name].installation.required
    policy = "".join(
        f"{package}:\n  Installed: (none)\n  Candidate: {SYSTEMS[name].archive.get(package, '(none)')}\n"
        for package in required
    )
    said = requirements.plan_requirements(one, cluster(one), Memory(), required, policy).problems
    assert [package for package in required if any(package in sentence for sentence in said)] == refused


def test_debian_11_is_refused_for_what_its_archive_lacks() -> None:
    assert asked_for("debian-11") - set(SYSTEMS["debian-11"].archive) == {"python3-dbus-fast"}
    assert SYSTEMS["debian-11"].archive["etcd-server"].startswith("3.3.")


@pytest.mark.parametrize("given", [False, True])
def test_another_distribution_takes_one_entry(given: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    names = {"etcd-server": ["etcd"], "etcd-client": ["etcd"], "docker.io": ["moby-engine"], "iptables": []}
    if not given:
        monkeypatch.setitem(distributions.NAMES, r"fedora \d+", names)
    variables = {"etcd_source": "distribution", "bootstrap_package_names": names if given else {}}

    def decided(installed: dict[str, str]) -> t.Any:
        one = machine("fedora-42", installed, **variables)
        return plan_cluster(cluster(one), Memory(), ["pki", "etcd", "docker", "fleet"]).hosts["core-01"]

    missing = decided({}).packages
    assert missing.count("etcd") == missing.count("moby-engine") == 1
    assert not set(names) & set(missing)
    assert decided(dict.fromkeys(missing, "3.5.13-1.fc42")).packages == []
    assert machine("fedora-42", {"etcd": "3.5.13-1.fc42"}, **variables).version("etcd-server") == "3.5.13-1.fc42"


def test_what_needs_apt_is_refused_without_it() -> None:
    one = host(1, {"package_format": "rpm"}, fleet_coreos_compat=True, docker_repository_url="https://mirror.example/d")
    said = " ".join(plan_cluster(cluster(one), Memory(), ["docker", "fleet"]).problems)
    assert "docker_repository_url is for apt" in said
    assert "fleet_coreos_compat needs dpkg" in said


@pytest.mark.parametrize("name", SYSTEMS)
def test_a_system_is_asked_for_packages_in_its_own_way(name: str) -> None:
    assert package_format(SYSTEMS[name].release) == ("deb" if name.startswith(("debian", "ubuntu")) else "rpm")


@pytest.mark.parametrize(
    ("rules", "is_live", "restarts"), [("", "true", True), ("-j DOCKER", "true", False), ("", "false", False)]
)
def test_a_reload_of_nftables_brings_back_the_rules_of_docker_and_stops_no_container(
    tmp_path: Path, rules: str, is_live: str, restarts: bool
) -> None:
    files = {one["path"]: one.get("content", "") for one in of_docker(machine("debian-13")).services[-1]["files"]}
    script = files[files[docker.NFTABLES].partition("ExecReload=-")[2].strip()]
    for name, body in {"iptables": f"echo {rules}", "docker": f"echo {is_live}", "systemctl": 'echo "$@"'}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    words = ["sh", "-c", script.replace("/sys/class/net/docker0", str(tmp_path))]
    said = subprocess.check_output(words, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}, text=True)
    assert ("try-restart docker.service" in said) is restarts
