# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The main road on the scenario's cluster: examples/gallery with HTTPS and backups, by a user without root.

All tests share one deployment. Each leaves it working, and none relies on the version or the pictures that it finds.
"""

import contextlib
import http.client
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from support import debian, pebble
from support.lab import Lab, unchanged
from support.road.steps import SECRETS, Road, prepare_road
from support.road.visitors import DOMAIN, SECONDS
from support.wait import wait

from flotilla.supervisor.replicas import SWEEP_SECONDS

BACKUP_PORT, BACKUP_PASSWORD = 8000, "password-of-the-backups"


@contextlib.contextmanager
def serve_backups(address: str, folder: Path) -> Iterator[str]:
    """Serve restic's REST protocol on this machine, which outlives every host. Gives the target for backups."""
    rclone = debian.program("rclone", "rclone")
    command = [rclone, "serve", "restic", "--config=", "--quiet", f"--addr={address}:{BACKUP_PORT}", folder]
    with subprocess.Popen(command) as server:
        try:
            wait("the backup server", SECONDS, lambda: not socket.create_connection((address, BACKUP_PORT)).close())
            yield f"rest:http://{address}:{BACKUP_PORT}/gallery"
        finally:
            server.terminate()


def use_production(road: Road, authority: pebble.Authority, target: str) -> None:
    """Add the example's production.yaml, with pebble in place of Let's Encrypt."""
    lab = road.lab
    # in place of DNS, for the authority and for the machines
    authority.lead_to(lab.addresses[0])
    lab.on_all("cat >>/etc/hosts", stdin="".join(f"{address} {DOMAIN}\n" for address in lab.addresses))
    lab.on_all("cat >/root/pebble.pem", stdin=authority.trusted.read_text())
    file = road.project / "production.yaml"
    acme = f'acme: {{directory_url: "{authority.url}", ca_file: /root/pebble.pem, '
    file.write_text(file.read_text().replace("acme: {", acme))
    with (road.project / ".env").open("a") as variables:
        variables.write(f"DOMAIN={DOMAIN}\nBACKUP_TARGET={target}\nBACKUP_PASSWORD={BACKUP_PASSWORD}\n")
    road.files = ["compose.yaml", file.name]
    road.visitors.tls = ssl.create_default_context(cafile=authority.roots)


def list_containers(lab: Lab) -> set[str]:
    """Return the application's containers on all hosts, each as NAME=STATE."""
    listed = lab.on_all("docker ps --all --format '{{.Names}}={{.State}}' --filter name=gallery")
    return {word for text in listed.values() for word in text.split()}


@pytest.fixture(scope="module")
def road(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Road]:
    lab = Lab.of_scenario()
    with (
        prepare_road(lab) as made,
        pebble.authority(lab.gateway, tmp_path_factory.mktemp("pebble")) as authority,
        serve_backups(lab.gateway, tmp_path_factory.mktemp("backups")) as target,
    ):
        made.install_cluster()
        use_production(made, authority, target)
        made.deploy()
        yield made
        made.flotilla("down")
        # A migration that has ended is no unit of a machine that came back, so only the sweep removes it there.
        assert list_containers(lab) <= {"gallery-migrate-1=exited"}
        wait("the sweep", 3 * SWEEP_SECONDS, lambda: not list_containers(lab), pause=1)


def find_image(road: Road) -> str:
    """Return the image that the web servers run, with the tag that stands for its content."""
    webs = [one for one in road.list_replicas() if one["service"] == "web"]
    names = {one["unit"].removesuffix(".service").replace("@", "-"): one["machine"] for one in webs}
    (image,) = {
        road.lab.on(host, f"docker inspect --format '{{{{.Config.Image}}}}' {name}") for name, host in names.items()
    }
    return image.strip()


def list_units(road: Road) -> list[dict[str, str]]:
    """Return name, hash and desired state of all units but the migration, which a rollback does not run again."""
    return [unit for unit in road.lab.unit_files() if unit["unit"] != "gallery-migrate.service"]


@contextlib.contextmanager
def undo_edits(road: Road) -> Iterator[None]:
    """After the block, the application's code is as it was before."""
    road.user.run("cp", "--archive", "gallery/app", "saved")
    try:
        yield
    finally:
        road.user.run("sh", "-ec", "rm -r gallery/app; mv saved gallery/app")


def test_every_machine_serves_https_and_has_the_built_image(road: Road) -> None:
    image = find_image(road)
    for host in road.lab.hosts:
        assert f"Version {road.version}<" in road.visitors.get(host, "/").decode()
        with contextlib.closing(http.client.HTTPConnection(road.lab.address(host), timeout=60)) as connection:
            connection.request("GET", "/health", headers={"Host": DOMAIN})
            answer = connection.getresponse()
            assert (answer.status, answer.getheader("Location")) == (308, f"https://{DOMAIN}/health")
        # a machine that runs nothing of it gets its copy after the deployment
        read_size = partial(road.lab.on, host, f"docker image inspect --format '{{{{.Size}}}}' {image}", check=False)
        wait(f"the image on {host}", SECONDS, lambda read_size=read_size: read_size().strip())
        assert int(read_size()) > 150e6


def test_the_playbook_changes_nothing_after_the_command_and_no_password_can_be_read(road: Road) -> None:
    road.up()  # after a rollback, the migration is due again
    said = road.play("compose", "--diff", "-vvv", compose=",".join(f"gallery/{name}" for name in road.files))
    assert unchanged(said), said[-6000:]
    places = "/etc /run/fleet/units /run/fleet/agent /run/systemd /var/lib/etcd /var/log"
    shown = road.lab.on_all("journalctl; ps axww; fleetctl list-files")
    for password in (*SECRETS.values(), BACKUP_PASSWORD):
        assert password not in said
        assert [host for host, text in shown.items() if password in text] == []
        # the engine keeps a container's variables, and SECRET_KEY is one
        containers = "" if password == SECRETS["SECRET_KEY"] else "/var/lib/docker/containers"
        found = road.lab.on_all(f"grep -rlFf - {places} {containers} || :", stdin=password)
        assert set(found.values()) == {""}
    assert road.flotilla("exec", "web", "cat", "/run/secrets/db_password") == SECRETS["DB_PASSWORD"]


@pytest.mark.any_system
def test_an_update_and_its_rollback_fail_no_request(road: Road) -> None:
    old, before = road.version, find_image(road)
    with undo_edits(road):
        road.update()
    with road.visitors.keep_visiting() as traffic:
        road.flotilla("rollback", "--yes", "--wait")
    new, road.version = road.version, old
    assert (traffic.failures, traffic.versions) == ([], {old, new})
    assert "rollback to" in road.flotilla("history").splitlines()[-1]
    assert find_image(road) == before
    road.check()


@pytest.mark.any_system
def test_a_rollback_returns_to_the_image_whatever_its_tag_says_by_then(road: Road) -> None:
    """A second application, as the tag of a built image never moves."""
    file = road.user.home / "tagged.yaml"
    road.user.write(file, "services: {one: {image: localhost/tagged, command: sleep 100000, stop_signal: SIGKILL}}")
    flotilla = ("flotilla", "--project-name=tagged", f"--file={file}")
    for version in "12":
        commit = f"docker commit --change 'ENV VERSION={version}' $made localhost/tagged"
        road.lab.on(road.lab.hosts[0], f"made=$(docker create flotilla/busybox:1 true) && {commit} && docker rm $made")
        road.user.run(*flotilla, "up", "--wait", "--monitor=0")
        assert road.user.run(*flotilla, "exec", "one", "sh", "-c", "echo $VERSION") == f"{version}\n"
    road.user.run(*flotilla, "rollback")
    assert road.user.run(*flotilla, "exec", "one", "sh", "-c", "echo $VERSION") == "1\n"
    road.user.run(*flotilla, "down")


@pytest.mark.any_system
def test_a_broken_version_is_rolled_back_shows_its_traceback_and_fails_no_request(road: Road) -> None:
    """It starts and listens, but answers every request with an error."""
    before, views = list_units(road), road.project / "app/gallery/views.py"
    with undo_edits(road), road.visitors.keep_visiting() as traffic:
        road.edit()
        views.write_text(views.read_text().replace("Picture.objects.first()", "Picture.objects.frist()"))
        said = road.up(fails=True)
    assert "rolled back" in said
    assert "has no attribute 'frist'" in said
    assert (traffic.failures, traffic.versions) == ([], {road.version})
    assert list_units(road) == before
    road.check()


def test_logs_exec_run_and_cp_work_without_root(road: Road) -> None:
    road.read()


def test_the_nightly_job_runs(road: Road) -> None:
    road.run_nightly_job()


@pytest.mark.any_system
def test_deleted_rows_and_uploads_come_back_from_their_backups(road: Road) -> None:
    road.flotilla("backup")
    time.sleep(1)  # the very second of a backup stands for that backup without its log
    saved = time.strftime("--time=%Y-%m-%dT%H:%M:%S+00:00", time.gmtime())
    time.sleep(1)  # the database comes back with all commits until the end of that second
    road.query("DELETE FROM gallery_picture")
    road.flotilla("exec", "web", "rm", "-r", "/uploads/originals")
    road.flotilla("restore", "--yes", saved)
    road.check()


@pytest.mark.any_system
def test_the_application_moves(road: Road) -> None:
    road.move()


def test_its_machine_is_rebooted(road: Road) -> None:
    road.reboot()


def test_it_fails_over_to_its_standby(road: Road) -> None:
    lab, dead = road.lab, road.fail_over()
    wait("a healthy etcd", SECONDS, lambda: not lab.on(dead, lab.etcdctl_command() + "endpoint health --cluster >&2"))
    assert lab.on(dead, "nft list table inet flotilla")
    assert lab.on(dead, "systemctl list-units --failed --plain --no-legend") == ""
