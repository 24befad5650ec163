# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A cluster in use is upgraded from the previous release, as docs/operations.md tells users to: ``make test-upgrade``.

changelogs/previous-release.yml names the commit of that release; UPGRADE_FROM names another one.
"""

from __future__ import annotations

import os
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml
from support.collection import install
from support.commands import ROOT, done
from support.http_client import Client
from support.lab import Lab, get, unchanged, words
from support.wait import wait

VERSION = yaml.safe_load((ROOT / "galaxy.yml").read_text())["version"]
PREVIOUS = yaml.safe_load((ROOT / "changelogs/previous-release.yml").read_text())["commit"]
#: Release 2.1.0, the last one without the cluster's network.
BEFORE_THE_NETWORK = "4b19019d8faf8eff39a7c0ece50e72a14d33ecf4"
SHOP = Path(__file__).with_name("shop.yml")
PASSWORD = secrets.token_hex(8)
STOCK = secrets.token_hex(8)
UNIT = """[Service]
ExecStartPre=-/usr/bin/docker rm --force plain
ExecStart=/usr/bin/docker run --name plain flotilla/busybox:1 sleep 100000
"""
# Each start of a container has a new StartedAt, and each start of a unit a new InvocationID.
CONTAINERS = "docker ps --quiet | xargs -r docker inspect --format '{{.Name}} {{.Id}} {{.State.StartedAt}}' | sort"
# Not etcd, whose members restart one at a time for --pre-vote, which is new in 4.0.
STARTS = (
    "systemctl show --property Id,InvocationID docker.service containerd.service"
    f" $(fleetctl list-units --no-legend --fields unit | sort -u); {CONTAINERS}"
)
MOVED = ["plain.service", "store@1.service", "web@1.service", "web@2.service"]
OUR_PROCESSES = "pgrep -af '^/usr/bin/python3.*(/usr/lib/flotilla/[c]ontainer|fleetctl ([a]nnounce|[f]ollow))' || :"
FLEETD_VERSION = r"""
import re, socket
with socket.socket(socket.AF_UNIX) as api:
    api.connect("/run/fleet.sock")
    api.sendall(b"GET /fleet/v1/machines HTTP/1.0\r\n\r\n")
    print(re.search(r"Server: fleetd/(\S+)", api.makefile().read())[1])
"""


def sources(commit: str, tmp_path: Path) -> Path:
    """The sources of a release, from git's history."""
    archive, tree = tmp_path / "previous.tar", tmp_path / "previous"
    _, error = done("git", "archive", "--output", str(archive), commit, timeout=120, check=False)
    assert not error, f"commit {commit} is not in this clone; in a shallow one, run 'git fetch --unshallow': {error}"
    tree.mkdir()
    done("tar", "--extract", "--file", str(archive), cwd=tree, timeout=120)
    return tree


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    with Lab(tmp_path, "upgrade", "up-", packages="installed") as made:
        made.environment["ANSIBLE_CONFIG"] = str(ROOT / "ansible.cfg")
        made.environment["ANSIBLE_COLLECTIONS_PATH"] = str(tmp_path / "collections")
        yield made


def wait_for_the_shop(lab: Lab, version: str) -> None:
    """Wait until the proxy of every machine serves this version, with the secret and the data of the volume."""
    expected = [[version, PASSWORD, STOCK]] * len(lab.hosts)

    def check() -> bool:
        assert [get(address, 8093, "/cgi-bin/page").split() for address in lab.addresses] == expected
        return True

    wait(f"version {version} of the shop", 60, check)


def fleet_versions(lab: Lab) -> set[str]:
    """The versions of fleetctl, and of the fleetd that runs, on all machines."""
    said = lab.on_all("fleetctl version </dev/null | cut -d' ' -f3; python3 -", stdin=FLEETD_VERSION)
    assert all(len(text.split()) == 2 for text in said.values()), said
    return {version for text in said.values() for version in text.split()}


def upgrade_in_use(commit: str, lab: Lab, tmp_path: Path) -> tuple[Path, dict[str, str]]:
    """Run the shop on an earlier release, and upgrade. Returns the installed collection, and what has been started."""
    installed = install(tmp_path / "collections", sources(commit, tmp_path))
    lab.play("site.yml", tree=installed)
    lab.play(SHOP, tree=installed, version="one", password=PASSWORD)
    lab.on(lab.hosts[0], "cat >plain.service && fleetctl start plain.service", stdin=UNIT)
    wait("the plain unit's container", 60, lambda: "plain" in "".join(lab.on_all("docker ps").values()))
    (store,) = lab.active("store@1.service")
    lab.on(store, f"echo {STOCK} >$(docker volume inspect --format '{{{{.Mountpoint}}}}' store)/stock")
    lab.etcdctl(f"put /shop/stock {STOCK}")
    wait_for_the_shop(lab, "one")
    old_versions = fleet_versions(lab)
    starts, units = lab.on_all(STARTS), lab.fleetctl("list-units")
    assert "".join(starts.values()).count("\n/") == 4, f"not four containers: {starts}"

    install(tmp_path / "collections")
    assert not unchanged(lab.play("site.yml", tree=installed)), f"fleet {old_versions} was not replaced"
    assert fleet_versions(lab) == {VERSION}
    assert unchanged(lab.play("site.yml", tree=installed))
    lab.play("status.yml", tree=installed)
    wait_for_the_shop(lab, "one")
    assert lab.on_all(STARTS) == starts
    assert lab.fleetctl("list-units") == units
    assert lab.etcdctl("get --print-value-only /shop/stock").strip() == STOCK
    return installed, starts


def test_an_upgrade_restarts_no_unit_and_volumes_get_their_records(lab: Lab, tmp_path: Path) -> None:
    installed, _starts = upgrade_in_use(os.environ.get("UPGRADE_FROM", PREVIOUS), lab, tmp_path)
    (store,) = lab.active("store@1.service")
    lab.play(SHOP, tree=installed, version="two", password=PASSWORD)
    wait_for_the_shop(lab, "two")
    assert unchanged(lab.play(SHOP, tree=installed, version="two", password=PASSWORD))
    assert store in lab.on(store, "flotilla volume ls")

    target = lab.others(store)[0]
    lab.on(store, f"flotilla volume move store {target}")
    assert lab.active("store@1.service") == [target]
    wait_for_the_shop(lab, "two")
    lab.on(store, "flotilla -p shop rollback 1")
    assert lab.active("store@1.service") == [target]
    wait_for_the_shop(lab, "one")


def test_a_cluster_moves_to_the_network_without_a_failed_request(lab: Lab, tmp_path: Path) -> None:
    installed, starts = upgrade_in_use(BEFORE_THE_NETWORK, lab, tmp_path)

    # Until the one explicit step, all runs on as it is.
    assert "flotilla.cluster.network" in lab.play(SHOP, tree=installed, fails=True, version="two", password=PASSWORD)
    said = words(lab.play("network.yml", tree=installed, fails=True))
    for line in ("service store restarts: it is down until", "the connections of web to store close", "port 8093"):
        assert line in said
    assert lab.on_all(STARTS) == starts

    move_to_the_network(lab, installed)
    assert sorted(lab.fleetctl("list-units --no-legend --fields=unit").split()) == MOVED
    (plain,) = lab.active("plain.service")  # where docker could not be restarted
    assert [lab.on(host, OUR_PROCESSES) for host in lab.others(plain)] == ["", ""]
    assert plain_container(lab.on_all(CONTAINERS)) == plain_container(starts)
    assert unchanged(lab.play("network.yml", tree=installed))
    assert unchanged(lab.play("site.yml", tree=installed))
    lab.play("status.yml", tree=installed)

    lab.play(SHOP, tree=installed, version="one", password=PASSWORD)
    wait_for_the_shop(lab, "one")
    assert unchanged(lab.play(SHOP, tree=installed, version="one", password=PASSWORD))
    lab.play(SHOP, tree=installed, version="two", password=PASSWORD)
    wait_for_the_shop(lab, "two")
    lab.on(lab.hosts[0], "flotilla -p shop rollback")
    wait_for_the_shop(lab, "one")
    # the way back, which a move that fails takes too
    lab.on(lab.hosts[0], "flotilla -p shop rollback 1")
    assert "front.service" in lab.fleetctl("list-units")
    wait_for_the_shop(lab, "one")


def plain_container(listed: dict[str, str]) -> list[str]:
    return [line for text in listed.values() for line in text.splitlines() if line.startswith("/plain ")]


def move_to_the_network(lab: Lab, installed: Path) -> None:
    """Kill the playbook while it moves the application, and run it again. No request may fail meanwhile."""
    command = lab.play_command("network.yml", tree=installed, network_confirm=True)
    with ExitStack() as stack:
        clients = [stack.enter_context(Client(address, 8093, pause=0.1, patience=10)) for address in lab.addresses]
        with subprocess.Popen(
            command, env={**os.environ, **lab.environment}, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL
        ) as playing:
            try:
                history = "flotilla -p shop history"
                before = len(lab.on(lab.hosts[1], history).splitlines())
                wait("the move to begin", 300, lambda: len(lab.on(lab.hosts[1], history).splitlines()) > before)
            finally:
                playing.kill()
        lab.play("network.yml", tree=installed, network_confirm=True)
        wait_for_the_shop(lab, "one")
        wait("the old containers to go", 60, lambda: ".old-" not in "".join(lab.on_all(CONTAINERS).values()))
    assert [client.failures for client in clients] == [[], [], []]
