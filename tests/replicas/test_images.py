# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Builds, pulls and the removal of images, with real engines and a real registry."""

import json
import os
import subprocess
from argparse import Namespace
from contextlib import closing

import pytest
from support import debian
from support.on_one_host import Project, script
from support.wait import wait

from flotilla.cli.flotilla.context import Context
from flotilla.deploy.build import stream_build
from flotilla.messages.releases import ClusterMachine
from flotilla.spec.deployment import Build

FROM = "FROM flotilla/busybox:1\n"
SLEEP = {"command": "sleep 1000", "stop_grace_period": "1s"}


def test_a_build_has_buildkits_syntax_its_secrets_and_the_modes_of_files(project: Project) -> None:
    mounts = "--mount=type=cache,target=/cache --mount=type=secret,id=word"
    project.write({"Dockerfile": f"{FROM}COPY . /app\nRUN {mounts} cat /run/secrets/word >/word", "app/key": ""})
    project.write({"app/.dockerignore": "key", "Dockerfile.dockerignore": "other", "app/other": ""})
    (project.folder / "app/key").chmod(0o600)
    build = Build("kit:1", str(project.folder / "app"), "../Dockerfile", secrets={"word": "hush"})
    with closing(Context(Namespace(cluster=str(project.lab.folder / "pki/fleetctl.conf")))) as context:
        stream_build(context.session.client, build, ClusterMachine(project.lab.machine_id(project.host)))
    seen = project.on("docker run --rm --network=none kit:1 sh -c 'ls -A /app; stat -c %a /app/key; cat /word'")
    assert seen.split() == [".dockerignore", "key", "600", "hush"]
    assert not project.on("find /var/tmp /dev/shm -maxdepth 1 -name 'flotilla-build.*'")


def test_the_same_result_restarts_nothing_and_a_full_disk_loses_only_unneeded_images(project: Project) -> None:
    project.write({"Dockerfile": f"{FROM}COPY page /\n", "page": os.urandom(8).hex()})
    project.describe({"web": {"build": ".", **SLEEP}})
    project.up()
    before = project.inspect("shop-web-1")
    project.write({"notes": "in no image"})
    assert "Building" in project.up()
    assert project.inspect("shop-web-1")["Id"] == before["Id"]

    project.write({"page": "two"})
    project.up()
    for name in ("old:1", "new:1"):
        project.on("touch -d -2hours /var/lib/flotilla/images/*")
        project.lab.on(project.host, f"docker build --tag={name} -", stdin=f"{FROM}ENV A={name}")
        project.on(f"/usr/lib/flotilla/docker-images {name}")
    project.on("/usr/lib/flotilla/docker-images --make-room")
    left = project.on("docker images --format '{{.Repository}}:{{.Tag}}'")
    assert [name in left for name in ("old:1", "new:1", before["Config"]["Image"])] == [False, True, True]


@pytest.mark.parametrize("project", ["docker"], indirect=True)
def test_the_supervisor_pulls_an_image_that_no_machine_has_any_more(project: Project) -> None:
    name, host = "127.0.0.1:5000/web:1", project.host
    with (debian.unpack("docker-registry") / "usr/bin/docker-registry").open("rb") as program:
        subprocess.run(
            [*project.lab.ssh(host), "install /dev/stdin /opt/registry"], stdin=program, check=True, timeout=120
        )
    settings = {"version": "0.1", "storage": {"inmemory": {}}, "http": {"addr": "127.0.0.1:5000"}}
    project.lab.on(host, "cat >/opt/registry.yml", stdin=json.dumps(settings))
    for_podman = '[[registry]]\nlocation = "127.0.0.1:5000"\ninsecure = true\n'
    project.lab.on(host, "install -D /dev/stdin /etc/containers/registries.conf.d/test.conf", stdin=for_podman)
    project.on("systemd-run --collect --unit=registry /opt/registry serve /opt/registry.yml")
    try:
        project.lab.on(host, f"docker build --tag={name} -", stdin=f"{FROM}ENV A={os.urandom(8).hex()}")
        wait("the registry", 30, lambda: project.on("ss -Hltn sport = 5000"))
        project.on(f"docker push {name} && docker rmi {name}")
        project.describe({"web": script("exec sleep 1000", image=name, build=".")})
        assert "Building" not in project.up()
        image = project.inspect("shop-web-1")["Image"]
        project.flotilla("stop")
        project.on("docker rm shop-web-1")
        project.lab.on_all(f"! docker image inspect {image} || docker rmi --force {image}")
        project.flotilla("start")
        assert project.inspect("shop-web-1")["Image"] == image
    finally:
        project.on("systemctl stop registry")
