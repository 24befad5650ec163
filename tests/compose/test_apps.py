# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ten well-known applications, by their compose files alone, on three machines.

Each comes up, is not touched by a second run, and is removed. Some are updated with their data, and lose a machine.
"""

import json
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from compose import images
from support import docker_compose
from support.http_client import Client
from support.lab import Lab, changes, words
from support.project_folder import Project
from support.restored import restore
from support.wait import wait

HERE = Path(__file__).resolve().parent


@dataclass(frozen=True)
class Application:
    """Where its page is that shows its version and counts, and how it is updated.

    ``file`` has the text ``old``, of which the page's version is a part. One that is updated gets ``new`` there.
    ``also`` are further pages, as port, path and what they have to contain. What ``keeps_data`` stops before its next
    version starts; all others answer all the while.
    """

    port: int
    old: str
    new: str = ""
    file: str = "compose.yaml"
    path: str = "/"
    project: str = ""
    also: tuple[tuple[int, str, str], ...] = ()
    keeps_data: bool = False


APPLICATIONS = {
    "blog": Application(8080, "wordpress:6.8-apache", "wordpress:6.9-apache", keeps_data=True),
    "documents": Application(8085, "s4.9"),
    "feeds": Application(8081, "2.2.9", "2.2.10"),
    "git": Application(3000, "gitea:1.24"),
    "monitoring": Application(3001, "grafana:12.0.1", also=((9090, "/api/v1/query?query=sum(up)", '"2"'),)),
    "passwords": Application(8084, "1.34.1-alpine"),
    "photos": Application(2283, "v1.135", file=".env", project="immich"),
    "site": Application(8088, '"1"', '"2"', file="api/app.py", path="/api/", also=((8088, "/", "<h1>Hello</h1>"),)),
    "wiki": Application(8083, "wiki:2.5", "wiki:2.6"),
    "workflows": Application(8082, "airflow:3.0.2"),
}
#: The others are deployed by the command, which plans with the same code in a third of the processor time.
BY_PLAYBOOK = ("site",)
#: With and without data of their own, and with a build. tests/recordings has the plans of all.
UPDATED = [name for name, one in APPLICATIONS.items() if one.new]


class Deployments:
    """The applications on a cluster, deployed from copies of their folders, which tests may change."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.versions: dict[str, str] = {}
        """The version of each application that is deployed."""
        self.visits: dict[str, int] = {}
        for name in APPLICATIONS:
            shutil.copytree(HERE / "apps" / name, lab.folder / name)

    def _project(self, name: str) -> Project:
        return Project(self.lab, self.lab.folder / name, APPLICATIONS[name].project or name)

    def deploy(self, name: str, version: str) -> bool:
        """Deploy its ``old`` or its ``new`` version; returns whether that changed anything."""
        application = APPLICATIONS[name]
        text = (HERE / "apps" / name / application.file).read_text()
        (self.lab.folder / name / application.file).write_text(text.replace(application.old, version))
        self.versions[name] = version
        if name in BY_PLAYBOOK:
            return changes(self.lab.play("compose.yml", compose=str(self.lab.folder / name))) > 0
        return "up to date" not in self._project(name).up("--wait", "--monitor=1")

    def ensure(self, name: str) -> None:
        if name not in self.versions:
            self.deploy(name, APPLICATIONS[name].old)
            self.works(name)

    def remove(self, name: str) -> None:
        del self.versions[name]
        self.visits.pop(name, None)
        if name in BY_PLAYBOOK:
            assert changes(self.lab.play("compose.yml", compose=str(self.lab.folder / name), service_state="absent"))
        else:
            self._project(name).flotilla("down")
        assert not [one for one in self.containers(*self.lab.hosts) if one.startswith(self._project(name).name)]

    def works(self, name: str) -> None:
        """Its page shows the version, and its counts go on from where they were."""
        application = APPLICATIONS[name]
        page = wait(f"a page of {name}", 60, lambda: json.loads(self.lab.get(application.port, application.path)))
        assert page["version"] in self.versions[name]
        assert page["visits"] > self.visits.get(name, 0)
        self.visits[name] = page["visits"]
        if "done" in page and name in ("documents", "workflows"):
            wait(f"the worker of {name}", 30, lambda: self.done(name) > page["done"])
        for port, path, text in application.also:
            wait(
                f"{text} at {path} of {name}",
                30,
                lambda port=port, path=path, text=text: text in self.lab.get(port, path),
            )

    def done(self, name: str) -> int:
        """Jobs that the application's worker has done."""
        application = APPLICATIONS[name]
        page = json.loads(self.lab.get(application.port, application.path))
        self.visits[name] = page["visits"]
        return int(page["done"])

    def containers(self, *hosts: str) -> dict[str, bool]:
        """Running containers by their names, with whether they keep data on their machine."""
        listed = "docker ps --quiet | xargs --no-run-if-empty docker inspect"
        inspected = [json.loads(self.lab.on(host, listed) or "[]") for host in hosts]
        return {
            container["Name"].lstrip("/"): any(map(_is_data, container["Mounts"]))
            for containers in inspected
            for container in containers
        }


def _is_data(mount: dict[str, str]) -> bool:
    """A volume with a name, or a folder for data; volumes without a name are called by a hash."""
    named = mount["Type"] == "volume" and not re.fullmatch("[0-9a-f]{64}", mount["Name"])
    return named or mount["Source"].startswith("/srv/")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """The cluster of site.yml, with all images."""
    archive = images.archive()
    with restore(tmp_path_factory.mktemp("compose")) as made:
        made.environment = {"PATH": docker_compose.path()}
        made.play(HERE / "images.yml", archive=str(archive))
        yield made


@pytest.fixture(scope="module")
def apps(lab: Lab) -> Deployments:
    return Deployments(lab)


@pytest.mark.parametrize("name", [name for name in APPLICATIONS if name not in UPDATED])
def test_it_comes_up_and_is_removed(apps: Deployments, name: str) -> None:
    apps.ensure(name)
    assert not apps.deploy(name, APPLICATIONS[name].old)
    apps.remove(name)


@pytest.mark.parametrize("name", UPDATED)
def test_it_comes_up_and_is_updated(lab: Lab, apps: Deployments, name: str) -> None:
    application = APPLICATIONS[name]
    apps.ensure(name)
    assert not apps.deploy(name, application.old)
    # Each question connects to the database, which takes its time on small machines that are being updated.
    with Client(lab.addresses[0], application.port, application.path, pause=0.5, patience=10) as client:
        assert apps.deploy(name, application.new)
    times = [begun for begun, _reason in client.failures]
    print(f"{name} answered nobody for {max(times, default=0) - min(times, default=0):.1f} s of its update")
    assert application.keeps_data or not client.failures
    apps.works(name)


def test_they_survive_the_loss_of_a_machine_and_are_removed(lab: Lab, apps: Deployments) -> None:
    for name in UPDATED:
        apps.ensure(name)
    # a container that an update has replaced runs on for some seconds, and comes back nowhere
    wait("the end of replaced containers", 60, lambda: not any(".old-" in one for one in apps.containers(*lab.hosts)))
    by_host = {host: apps.containers(host) for host in lab.hosts}
    # one that has many containers of both kinds
    lost = max(lab.hosts, key=lambda host: min(map(list(by_host[host].values()).count, (True, False))))
    others = lab.others(lost)
    everywhere = set.intersection(*(set(names) for names in by_host.values()))
    waiting = {name for name, has_data in by_host[lost].items() if has_data}
    moving = by_host[lost].keys() - waiting - everywhere
    assert waiting
    assert moving
    lab.kill(lost)
    wait(f"{sorted(moving)} elsewhere", 90, lambda: moving <= apps.containers(*others).keys())
    assert not waiting & apps.containers(*others).keys()
    whole = [name for name in UPDATED if not any(one.startswith(name) for one in waiting)]
    assert whole, "all of them have data on the machine that is lost"
    print(f"without {lost} these answer: {', '.join(whole)}; the others wait for their data")
    for name in whole:
        apps.works(name)
    lab.start(lost)
    wait("what has data is back", 90, lambda: waiting <= apps.containers(lost).keys())
    for name in UPDATED:
        apps.works(name)
        apps.remove(name)


def test_what_docker_refuses_leaves_all_as_it_is(lab: Lab, apps: Deployments) -> None:
    """``up`` ends with docker's own sentence, and not after the ten seconds in which a program may fail."""
    service = "image: python:3.13-slim, command: [sleep, infinity], stop_grace_period: 1s"
    project = Project(lab, lab.folder / "refused", "refused")

    def deploy(more: str = "", fails: bool = False) -> str:
        project.write({"compose.yaml": f"services: {{web: {{{service}{more}}}}}"})
        return words(project.up(fails=fails))

    said = deploy(", ports: ['22:80']", fails=True)
    assert f"services.web.ports: port 22 is taken on {lab.hosts[0]} by sshd: free it, or" in said
    said = deploy(", ports: [{target: 80, published: 22, mode: host}]", fails=True)
    assert f"service refused-web needs port 22, which is taken on {lab.hosts[0]} by sshd" in said
    # the preflight leaves a port at one address to docker
    said = deploy(", ports: [{target: 80, published: 22, mode: host, host_ip: 127.0.0.1}]", fails=True)
    assert re.search(
        r"Replica web-1 was not started on machine \S+: .* engine refuses: .* address already in use",
        said,
    )
    assert "refused" not in lab.on(lab.hosts[0], "fleetctl list-unit-files")
    deploy()
    before = apps.containers(*lab.hosts)
    start_first = ", deploy: {update_config: {order: start-first}}"
    outcomes = {
        start_first: "its new version did not come up, and the old one still runs",
        # a single replica that listens on no port stops first
        "": "the old one was stopped for it, and was started again",
    }
    for order, outcome in outcomes.items():
        said = deploy(f", devices: [/dev/nothing]{order}", fails=True)
        assert outcome in said
        assert 'error gathering device information while adding custom device "/dev/nothing"' in said
        assert apps.containers(*lab.hosts) == before
    project.flotilla("down")
