# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is read of a docker that a host has already."""

from __future__ import annotations

import json
import socket
import threading
import typing as t
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._host import before as _host_before
from ansible_collections.flotilla.cluster.plugins.module_utils._host import docker


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A host without docker."""
    for name in ("CONFIG", "IN_USE", "ROOT", "SOCKET"):
        monkeypatch.setattr(docker, name, str(tmp_path / name))
    monkeypatch.setattr(docker, "OURS", (str(tmp_path / "OURS"),))
    monkeypatch.setattr(_host_before, "RECORDS", str(tmp_path / "records"))
    monkeypatch.setattr(_host_before, "REPLACED", str(tmp_path / "replaced"))
    monkeypatch.setattr(docker, "_flags", lambda: None)
    return tmp_path


def configure(host: Path, **settings: t.Any) -> None:
    (host / "CONFIG").write_text(json.dumps(settings))


def test_a_host_without_docker(host: Path) -> None:
    found = docker.read_docker()
    assert not any(found[key] for key in ("containers", "volumes", "swarm", "in_use", "drivers", "settings"))


@pytest.mark.parametrize("inside", ["", "100000.100000/"])
def test_containers_are_found_where_they_are(host: Path, inside: str) -> None:
    configure(
        host, **{"data-root": f"{host}/data", "proxies": {"http-proxy": "http://me:secret@proxy"}, "dns": ["secret"]}
    )
    for path in ("containers/a", "containers/b", "volumes/shop", "image/overlay2"):
        (host / "data" / inside / path).mkdir(parents=True)
    found = docker.read_docker()
    assert (found["containers"], found["volumes"], found["drivers"]) == (2, 1, ["overlay2"])
    assert (found["in_use"], found["remapped"]) == (True, bool(inside))
    assert found["settings"] == {"data-root": f"{host}/data", "proxies": {"http-proxy": None}, "dns": None}


def test_data_alone_is_no_use(host: Path) -> None:
    """What reset.yml has left does not change what the next cluster gets."""
    (host / "ROOT/volumes/shop").mkdir(parents=True)
    found = docker.read_docker()
    assert (found["volumes"], found["in_use"]) == (1, False)


def test_what_role_docker_has_written_is_nobodys_setting(host: Path) -> None:
    configure(host, icc=False)
    (host / "ROOT/containers/a").mkdir(parents=True)
    (host / "OURS").touch()
    found = docker.read_docker()
    assert (found["settings"], found["in_use"]) == ({}, False)


def test_settings_of_before_are_known_after_the_file_was_replaced(host: Path) -> None:
    configure(host, icc=False)
    (host / "OURS").touch()
    (host / "IN_USE").touch()
    kept = Path(_host_before.replaced_path(docker.CONFIG))
    kept.parent.mkdir(parents=True)
    kept.write_text('{"log-driver": "journald"}')
    (host / "records").mkdir()
    record = Path(_host_before.record_path("docker.service"))
    record.write_text(json.dumps({"written": [docker.CONFIG], "ran": {"docker.service": True}}))
    found = docker.read_docker()
    assert (found["settings"], found["in_use"]) == ({"log-driver": "journald"}, True)
    record.write_text("{")
    with pytest.raises(ValueError, match=r"docker.service.json is damaged: restore it"):
        docker.read_docker()


def test_options_of_a_command_line() -> None:
    words = ["dockerd", "-H", "fd://", "--icc=false", "--data-root", "/srv", "--debug", "--log-opt", "a=b"]
    assert docker.parse_flags(words) == {"icc": "false", "data-root": "/srv", "debug": "true", "log-opt": "a=b"}


def test_a_docker_that_runs_is_asked_for_its_store(host: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """docker 29, which is played, has containerd's store with no key in daemon.json."""
    answers = {
        b"/info": {"Driver": "overlayfs", "DriverStatus": [["driver-type", "io.containerd.snapshotter.v1"]]},
        b"/networks/flotilla": {"Containers": {"id": {}}, "Options": {}},
        b"/images/json": [{"Id": "sha256:a", "RepoTags": ["web:1"]}, {"Id": "sha256:b", "RepoTags": []}],
    }

    def serve() -> None:
        for _request in range(4):
            with server.accept()[0] as client:
                path = client.recv(4096).split()[1]
                client.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(answers[path]).encode())

    monkeypatch.setattr(docker, "_flags", dict)
    monkeypatch.setattr(docker, "SOCKET", "socket")
    monkeypatch.chdir(host)  # the path of a socket has to be short
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("socket")
        server.listen()
        threading.Thread(target=serve, daemon=True).start()
        found = docker.read_docker()
    assert (found["snapshotter"], found["snapshotter_setting"]) == (True, None)
    assert found["needs_iptables"]
    assert (found["drivers"], found["images"]) == (["overlayfs"], ["sha256:b", "web:1"])


@pytest.mark.parametrize(("folder", "expected"), [("rootfs/overlayfs", True), ("image/overlay2", False)])
def test_the_store_of_a_docker_that_is_stopped_is_read_from_disk(host: Path, folder: str, expected: bool) -> None:
    (host / "ROOT" / folder).mkdir(parents=True)
    found = docker.read_docker()
    assert (found["snapshotter"], found["drivers"]) == (expected, [folder.partition("/")[2]])
