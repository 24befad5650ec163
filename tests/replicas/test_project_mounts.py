# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The project's files in real containers: as docker compose shows them, and through updates, a reboot and drains."""

import json
import os
import subprocess
from pathlib import Path

import pytest
from support import docker_compose
from support.on_one_host import Project, script
from support.wait import wait

SERVE = "grep -qv broken /app.conf && exec httpd -f -p 8000"
MOUNTS = ["./ro:/www:ro", "./rw:/tmp", "./mine:/mine", "./acme.json:/acme.json", "./missing:/missing"]
MOUNTS += ["./rw/deep/50% b:/inner", "./key:/tmp/nested:ro"]
LOOK = """
find /www /tmp /mine /acme.json /missing /inner /run/secrets/key | sort | while read -r one; do
  stat -c '%N %F %a %u:%g' "$one"; test ! -f "$one" || md5sum "$one"
done 2>&1
for one in /www/new /mine/new /acme.json /missing/new /inner /run/secrets/key; do
  (echo more >>$one) 2>/dev/null && echo wrote $one
done
/www/run; cat /tmp/deep/*
"""


def run(project: Project, text: str) -> list[str]:
    return project.flotilla("exec", "-T", "web", "sh", "-c", text).split()


def list_volumes(project: Project) -> dict[str, str]:
    """Return the host of each volume that the cluster has as the application's data."""
    listed = json.loads(project.flotilla("volume", "ls", "--format=json"))
    return {one["name"]: one["machine"] for one in listed if one["name"].startswith("shop_")}


def list_hosts(project: Project, command: str = "ps") -> list[str]:
    return [host for host, out in project.lab.on_all(f"docker {command} -q --filter=name=^shop").items() if out.strip()]


def test_containers_see_what_they_do_under_docker_compose_and_are_taken_over(project: Project, tmp_path: Path) -> None:
    lab, first = project.lab, project.lab.hosts[0]
    project.write({"ro/run": "#!/bin/sh\necho runs", "rw/a.gz": os.urandom(600_000), "rw/deep/50% b": "b"})
    project.write({"acme.json": "", "key": "secret"})
    for name in ("mine", "ro/empty"):
        (tmp_path / name).mkdir()
    (tmp_path / "rw/link").symlink_to("deep")
    for name, mode in {
        "mine": 0o750,
        "acme.json": 0o600,
        "key": 0o400,
        "ro/run": 0o700,
        "rw/deep/50% b": 0o640,
    }.items():
        os.chown(tmp_path / name, 1000, 70)
        (tmp_path / name).chmod(mode)
    web = script("exec sleep 3600", user="1000", volumes=MOUNTS, secrets=["key"])
    project.describe({"web": web}, secrets={"key": {"file": "./key"}})
    pack = ["tar", "--numeric-owner", "-chC", str(docker_compose.folder()), "docker-compose"]
    for words in (pack, ["tar", "--numeric-owner", "-cC", str(tmp_path), "."]):
        archive = subprocess.check_output(words)
        subprocess.run([*lab.ssh(first), "mkdir -p /opt/shop && tar -xC /opt/shop"], input=archive, check=True)
    try:
        project.up()
        ours = lab.on(project.host, "docker exec -i shop-web-1 sh", stdin=LOOK)
        project.flotilla("down", "--volumes", "--yes")
        lab.on(first, "cd /opt/shop && ./docker-compose up --detach")
        assert ours == lab.on(first, "docker exec -i shop-web-1 sh", stdin=LOOK)
        assert ours.endswith("wrote /mine/new\nwrote /acme.json\nwrote /inner\nruns\nbmore\n")
        if project.host == first:
            project.up("--adopt", "--monitor=0")
            assert run(project, "cat /acme.json /mine/new /inner") == ["more", "more", "bmore"]
            project.flotilla("down", "--volumes", "--yes")
    finally:
        lab.on(first, "cd /opt/shop && ./docker-compose down && rm -r /opt/shop")


@pytest.mark.parametrize("project", ["podman"], indirect=True)
def test_edits_arrive_and_what_a_container_wrote_stays(project: Project) -> None:
    services = {"web": script(SERVE, expose=[8000], volumes=["./app.conf:/app.conf", "./conf:/www"])}
    services["web"] |= {"image": "sample:1", "build": "image"}
    project.write({"image/Dockerfile": "FROM flotilla/busybox:1\nCOPY Dockerfile /www/of-the-image\n"})
    project.write({"app.conf": "one\n", "conf/rules": "everybody\n", "conf/old": "old\n"})
    project.describe(services)
    project.up()
    project.write({"app.conf": "two\n", "conf/rules": "staff\n", "conf/rules.gz": b"\x1f\x8b"})
    (project.folder / "conf/old").unlink()
    assert "stops first" not in project.up()
    assert run(project, "cat /app.conf /www/rules; ls -A /www") == ["two", "staff", "rules", "rules.gz"]
    project.flotilla("rollback")
    project.write({"app.conf": "broken\n"})
    assert "the old one still runs" in project.up(fails=True)
    assert run(project, "cat /app.conf /www/*") == ["one", "old", "everybody"]
    assert list_volumes(project) == {}

    run(project, "echo mine >/app.conf")
    wait("the record", 60, lambda: list_volumes(project) == {"shop_app-conf": project.host})
    pid = project.inspect("shop-web-1")["State"]["Pid"]
    project.write({"app.conf": "three\n"})
    assert "./app.conf was edited in the project" in project.up(fails=True)
    assert project.inspect("shop-web-1")["State"]["Pid"] == pid
    project.write({"app.conf": "one\n"})
    assert "stops first" in project.up()
    project.on("docker volume prune --force --all || docker volume prune --force")
    project.lab.stop(project.host)
    project.lab.revive()
    project.await_state("shop-web@1.service", "active")
    assert run(project, "cat /app.conf /www/rules") == ["mine", "staff"]

    project.write({"app.conf": "three\n"})
    project.describe(services, {"web": {"overwrite_files": ["./app.conf"]}})
    project.up()
    assert project.flotilla("run", "--rm", "web", "cat", "/app.conf") == "three\n"
    assert project.on("cat $(docker volume inspect -f {{.Mountpoint}} shop_app-conf)/../replaced-*/app.conf") == "mine"


@pytest.mark.parametrize("project", ["docker"], indirect=True)
def test_a_replica_is_free_until_it_writes_and_then_moves_with_its_files(project: Project) -> None:
    def drain() -> None:
        (host,) = list_hosts(project)
        try:
            project.lab.fleetctl(f"drain {project.lab.machine_id(host)}")
            assert host not in list_hosts(project)
        finally:
            project.lab.fleetctl(f"undrain {project.lab.machine_id(host)}")

    project.write({"app.conf": "one\n", "conf/rules": "everybody\n"})
    project.up(web=script(SERVE, expose=[8000], volumes=["./app.conf:/app.conf", "./conf:/www"]))
    project.flotilla("scale", "web=3")
    assert (len(list_hosts(project)), list_volumes(project)) == (1, {})
    project.flotilla("scale", "web=1")
    drain()
    wait("the end of unused copies", 60, lambda: list_hosts(project, "volume ls") == list_hosts(project))

    run(project, "echo mine >/app.conf; echo upload >/www/upload")
    wait("the records", 60, lambda: len(list_volumes(project)) == 2)
    drain()
    assert run(project, "cat /app.conf /www/*") == ["mine", "everybody", "upload"]
    project.write({"conf/rules": "staff\n"})
    project.up()
    assert run(project, "cat /app.conf /www/*") == ["mine", "staff", "upload"]
    assert [*list_volumes(project).values()] == list_hosts(project) * 2
    project.flotilla("scale", "web=2")
    (host,) = list_hosts(project)
    assert project.lab.on(host, "docker exec shop-web-2 cat /www/upload").strip() == "upload"
    check_paths_and_anonymous_volumes(project)


def check_paths_and_anonymous_volumes(project: Project) -> None:
    """Replace the services by one that writes below /etc, and by an agent on docker and on podman."""

    def up(version: str, end: str = "exec sleep 9999", fails: bool = False) -> None:
        writes = f"echo {version} >>/srv/cache/seen; echo {version} >>/bin/seen; {end}"
        on_each = {"replicas": 3, "placement": {"max_replicas_per_node": 1}}
        agent = script(writes, deploy=on_each, volumes=["/srv/cache", "/bin", "/var/log:/logs"])
        paths = ["/etc/shop-hole:/etc/hole", "/var/log:/logs", "/srv/shop-media:/media:ro"]
        services = {"agent": agent, "hole": script("touch /etc/hole/list; exec sleep 9999", volumes=paths)}
        project.write({"compose.yaml": json.dumps({"services": services})})
        project.flotilla("up", fails=fails)

    def read_agents() -> set[tuple[str, ...]]:
        said = lab.on_all("docker exec $(docker ps -q --filter=name=^shop-agent) cat /srv/cache/seen /bin/seen")
        return {tuple(text.split()) for text in said.values()}

    lab = project.lab
    project.flotilla("down", "--volumes", "--yes")
    lab.on(lab.hosts[1], "mkdir -p /srv/shop-media; touch /srv/shop-media/film")
    up("one")
    listed = json.loads(project.flotilla("volume", "ls", "--format=json"))
    assert [(one["name"], one["machine"]) for one in listed if "/" in one["name"]] == [("/etc/shop-hole", lab.hosts[1])]
    up("two")
    assert read_agents() == {("one", "two", "two")}, "what the image fills is new in each container"
    up("broken", "exit 3", fails=True)
    assert {words[:2] for words in read_agents()} == {("one", "two")}
    project.flotilla("down", "--yes")
    project.flotilla("volume", "rm", "--yes", "/etc/shop-hole")
    lab.on(lab.hosts[1], "rm -r /srv/shop-media")
