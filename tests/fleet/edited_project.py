# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A compose project, and the edits that its user makes of it by chance.

The files begin as what ``docker compose config`` prints for an application, and the edits keep that form. So
:func:`merge_files` can stand in for that program, which would take longer than the rest of a deployment.
"""

import json
import shutil
import subprocess
from copy import deepcopy
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from instant_cluster import describe_image
from support import docker_compose

FIRST = "compose.yaml"
GUARDS = {"allow": ["203.0.113.0/24"], "basic_auth": {"ada": f"$$6$$salt$${'x' * 86}"}}


def run_compose(folder: Path, files, profiles, variables) -> dict:
    """Return what the real docker compose makes of files."""
    words = [*(f"--file={name}" for name in files), "config", "--format=json", "--no-path-resolution"]
    environment = {**variables, "COMPOSE_PROFILES": ",".join(profiles)}
    program = docker_compose.folder() / "docker-compose"
    return json.loads(subprocess.check_output([program, *words], cwd=folder, env=environment, timeout=60))


def merge_files(paths, profiles) -> dict:
    """Return the same for files that :meth:`Project.write` has written."""
    model = {"name": Path(paths[0]).parent.name}
    for line in (line for path in paths for line in Path(path).read_text().splitlines()):
        key, _colon, value = line.partition(": ")
        model[key] = value if key == "name" else {**model.get(key, {}), **json.loads(value)}
    model["services"] = {
        name: service
        for name, service in sorted(model["services"].items())
        if "profiles" not in service or {*service["profiles"]} & {*profiles}
    }
    used = {mount.get("source") for service in model["services"].values() for mount in service.get("volumes", ())}
    model["volumes"] = {name: volume for name, volume in model.get("volumes", {}).items() if name in used}
    return model


@dataclass
class Project:
    """What a user has on the disk, and gives to ``flotilla up``.

    :ivar rest: the top-level keys beside ``services``, ``volumes`` and ``x-flotilla``
    :ivar ours: ``x-flotilla``, which is in the file ``file_of["x-flotilla"]``
    :ivar file_of: the file of each service that is not in the first
    :ivar forgotten: a file that is still there, and is not given
    """

    folder: Path
    name: str
    services: dict
    rest: dict
    ours: dict
    files: list = field(default_factory=lambda: [FIRST])
    file_of: dict = field(default_factory=dict)
    profiles: list = field(default_factory=list)
    forgotten: str = ""

    def write(self) -> None:
        for file in self.files:
            services = {name: one for name, one in self.services.items() if self.file_of.get(name, FIRST) == file}
            mounts = (mount for service in services.values() for mount in service.get("volumes", ()))
            names = [mount["source"] for mount in mounts if mount["type"] == "volume"]
            content = {"services": services, "volumes": {name: {"name": f"{self.name}_{name}"} for name in names}}
            content |= self.rest if file == FIRST else {}
            content |= {"x-flotilla": self.ours} if self.file_of.get("x-flotilla", FIRST) == file else {}
            lines = (
                f"{key}: {value if key == 'name' else json.dumps(value)}\n" for key, value in content.items() if value
            )
            (self.folder / file).write_text("".join(lines) or "services: {}\n")


def load(source: Path, files, variables, parent: Path) -> Project:
    """Return the project of an application's files, in a copy of their folder below ``parent``."""
    folder = shutil.copytree(source, parent / source.name, ignore=shutil.ignore_patterns("__pycache__"))
    model = run_compose(folder, files, ["*"], variables)
    keys = ["networks", "configs", "secrets", *(["name"] if "\nname:" in (folder / FIRST).read_text() else [])]
    for file in folder.glob("*.yaml"):
        file.unlink()
    rest = {key: model[key] for key in keys if key in model}
    return Project(folder, model["name"], model["services"], rest, model.get("x-flotilla", {}))


class NotPossibleError(Exception):
    """The project has nothing to which an edit applies."""


class Editor:
    """Edits a project. Each edit returns what it has touched, or raises NotPossibleError before it changes anything.

    :ivar first_names: for each service that was renamed, the name that it had first. No name is used twice
    """

    def __init__(self, project: Project, random: Random) -> None:
        self.project, self.random, self.first_names, self._count = project, random, {}, 0

    def _name(self, word: str) -> str:
        self._count += 1
        return f"{word}{self._count}"

    def _choose(self, among):
        """Return any of these, and often the last, as users go on with what they have just added."""
        if not (found := list(among)):
            raise NotPossibleError
        return self.random.choice(found) if self.random.random() < 0.7 else found[-1]

    def _list_active(self):
        """Return the services whose profile is on."""
        on = {*self.project.profiles}
        return [(name, one) for name, one in self.project.services.items() if on.issuperset(one.get("profiles", ()))]

    def _choose_service(self, fits=lambda name, service: True):
        return self._choose(pair for pair in self._list_active() if fits(*pair))

    def _choose_mount(self, fits=lambda mount: True):
        mounts = ((name, one, mount) for name, one in self._list_active() for mount in one.get("volumes", ()))
        return self._choose(found for found in mounts if not found[2].get("read_only") and fits(found[2]))

    def _choose_route(self, fits=lambda route: True):
        return self._choose(
            (name, route)
            for name, _service in self._list_active()
            for route in self.project.ours.get(name, {}).get("listen", ())
            if fits(route)
        )

    def _is_leaf(self, name: str, _service=None) -> bool:
        """Return whether the others can do without a service."""
        others = [one for other, one in self.project.services.items() if other != name]
        is_needed = any(name in one.get("depends_on", ()) for one in others)
        return not is_needed and any("profiles" not in one for one in others)

    def _add(self, word: str, **keys) -> str:
        name = self._name(word)
        self.project.services[name] = {"image": f"{name}:1", "networks": {"default": None}, **keys}
        self.project.rest.setdefault("networks", {})["default"] = {"name": f"{self.project.name}_default"}
        return name

    def _remove(self, name: str) -> None:
        for mapping in (self.project.services, self.project.ours, self.project.file_of):
            mapping.pop(name, None)
        if name in self.project.ours.get("verify", {}).get("check", ()):
            del self.project.ours["verify"]

    def _make_mount(self, kind: str = "") -> dict:
        name = self._name("store")
        source = {"volume": name, "project": f"./{name}", "machine": f"/srv/{name}"}[kind or self._choose(_SOURCES)]
        more = {"type": "bind", "bind": {"create_host_path": True}} if "/" in source else {"type": "volume"}
        return {"source": source, "target": f"/var/lib/{name}", **more}

    # what happens every day

    def nothing(self):
        return ""

    def new_image(self):
        name, service = self._choose_service(lambda _name, service: "build" not in service)
        service["image"] = f"{service['image'].partition(':')[0]}:{self._name('v')}"
        return name

    def new_variable(self):
        name, service = self._choose_service()
        service.setdefault("environment", {})[self._name("SETTING")] = "on"
        return name

    def new_command(self):
        name, service = self._choose_service()
        service["command"] = ["serve", self._name("--flag")]
        return name

    def add_service(self):
        return self._add("plain")

    def add_database(self):
        return self._add("db", volumes=[self._make_mount("volume")])

    def add_global_service(self):
        return self._add("agent", volumes=[self._make_mount("volume")], deploy={"mode": "global"})

    def drop_stateless_service(self):
        def fits(name, service):
            is_stateless = all(mount.get("read_only") for mount in service.get("volumes", ()))
            has_settings = "standby" in self.project.ours.get(name, ()) or name in str(self.project.ours.get("verify"))
            return is_stateless and self._is_leaf(name) and not (has_settings or self.has_image_volumes(service))

        self._remove(name := self._choose_service(fits)[0])
        return name

    def reorder(self):
        """Shuffle services, mounts, routes and the later files."""
        project = self.project
        project.services = dict(self.random.sample(list(project.services.items()), len(project.services)))
        project.files[1:] = self.random.sample(project.files[1:], len(project.files) - 1)
        for name, service in project.services.items():
            self.random.shuffle(service.get("volumes", []))
            self.random.shuffle(project.ours.get(name, {}).get("listen", []))
        return ""

    def another_checkout(self):
        old = self.project.folder
        self.project.folder = shutil.copytree(old, old.parent.with_name(self._name("checkout")) / old.name)
        return ""

    def add_file(self):
        """Move ``x-flotilla`` to a new file, and a service if one can go."""
        project = self.project
        project.files.append(file := f"{self._name('more')}.yaml")
        project.file_of["x-flotilla"] = file
        leaves = [name for name in project.services if self._is_leaf(name) and name not in project.file_of]
        is_last = (
            sum(name not in project.file_of and "profiles" not in one for name, one in project.services.items()) < 2
        )
        moved = [] if is_last else self.random.sample(leaves, min(len(leaves), self.random.randrange(2)))
        project.file_of |= dict.fromkeys(moved, file)
        return " ".join([file, *moved])

    def rename_file(self):
        return self._move_content(self._choose(self.project.files[1:]), f"{self._name('more')}.yaml")

    def merge_file(self):
        return self._move_content(self._choose(self.project.files[1:]), FIRST)

    def _move_content(self, old: str, new: str):
        project = self.project
        (project.folder / old).unlink(missing_ok=True)
        project.files = list(dict.fromkeys(new if file == old else file for file in project.files))
        project.file_of = {name: new if file == old else file for name, file in project.file_of.items()}
        project.file_of = {name: file for name, file in project.file_of.items() if file != FIRST}
        return f"{old} to {new}"

    def add_profile(self):
        self.project.profiles.append(profile := self._name("profile"))
        return self._add("tool", profiles=[profile], volumes=[self._make_mount("volume")][: self.random.randrange(2)])

    def switch_profile(self):
        on = self.project.profiles
        profile = self._choose(name for one in self.project.services.values() for name in one.get("profiles", ()))
        self.project.profiles = [name for name in on if name != profile] if profile in on else [*on, profile]
        return profile

    def add_site(self):
        """Add a service that reads a folder of the project."""
        (self.project.folder / (name := self._name("dist"))).mkdir()
        (self.project.folder / name / "index.html").write_text(name)
        mount = {"type": "bind", "source": f"./{name}", "target": "/www", "read_only": True}
        return self._add("site", volumes=[{**mount, "bind": {"create_host_path": True}}])

    def add_route(self):
        """Add a service with a host name. All of it is guarded, or one path."""
        name = self._add("web")
        whole = {"host": f"{name}.example", "target": 80, "tls": True}
        guards = {key: GUARDS[key] for key in self._choose([["allow"], ["basic_auth"], GUARDS])}
        routes = self._choose([[whole | guards], [whole, whole | {"path": "/admin"} | guards]])
        self.project.ours[name] = {"listen": deepcopy(routes), "acme": {"email": "ops@shop.example"}}
        return name

    def add_local_port(self):
        port = {"mode": "ingress", "host_ip": "127.0.0.1", "target": 80, "protocol": "tcp"}
        return self._add("admin", ports=[{**port, "published": str(20000 + self._count)}])

    # what may be refused

    def add_mount(self):
        name, service = self._choose_service()
        service.setdefault("volumes", []).append(mount := self._make_mount())
        return f"{name} {mount['source']}"

    def share_volume(self):
        mount = self._choose_mount(lambda mount: mount["type"] == "volume")[2]
        return f"{self._add('helper', volumes=[dict(mount)])} {mount['source']}"

    def rename_volume(self):
        name, _service, mount = self._choose_mount()
        old, new = mount["source"], self._make_mount()
        for other in (one for service in self.project.services.values() for one in service.get("volumes", ())):
            if other["source"] == old:
                target = other["target"]
                other.clear()
                other.update(deepcopy(new), target=target)
        return f"{name} {old} to {new['source']}"

    def mount_another_volume(self):
        name, service, mount = self._choose_mount(lambda mount: mount["type"] == "volume")
        own = [one["source"] for one in service["volumes"]]
        other = self._choose_mount(lambda mount: mount["type"] == "volume" and mount["source"] not in own)[2]
        mount["source"] = other["source"]
        return f"{name} {mount['target']} {other['source']}"

    def move_mount(self):
        name, _service, mount = self._choose_mount()
        mount["target"] = f"/{self._name('elsewhere')}"
        return f"{name} {mount['source']}"

    def drop_mount(self):
        name, service, mount = self._choose_mount()
        service["volumes"].remove(mount)
        return f"{name} {mount['source']}"

    def rename_service(self):
        project, (old, _service), new = self.project, self._choose_service(), self._name("renamed")
        self.first_names[new] = self.first_names.get(old, old)
        waits = (service.get("depends_on", {}) for service in project.services.values())
        checks = project.ours.get("verify", {}).get("check", {})
        for mapping in (project.services, project.ours, project.file_of, checks, *waits):
            if old in mapping:
                mapping[new] = mapping.pop(old)
        return f"{old} to {new}"

    def drop_service(self):
        name = self._choose_service(lambda name, service: service.get("volumes") and self._is_leaf(name))[0]
        self._remove(name)
        return name

    def set_replicas(self):
        name, service = self._choose_service(self.can_scale)
        service.setdefault("deploy", {})["replicas"] = count = self.random.randrange(4)
        return f"{name}={count}"

    def can_scale(self, name, service) -> bool:
        is_alone = service.get("deploy", {}).get("mode") == "global" or "schedule" in self.project.ours.get(name, ())
        return not (is_alone or "container_name" in service)

    def forget_file(self):
        project = self.project
        project.write()
        project.files.remove(file := self._choose(project.files[1:]))
        project.forgotten = file
        if project.file_of.get("x-flotilla") == file:
            project.ours = {}
        for name in [name for name, own in project.file_of.items() if own == file]:
            self._remove(name)
        return file

    def checkout_without_site(self):
        folder = self._choose(sorted(self.project.folder.glob("dist*")))
        self.another_checkout()
        shutil.rmtree(self.project.folder / folder.name)
        return folder.name

    def drop_route(self):
        name, route = self._choose_route()
        self.project.ours[name]["listen"].remove(route)
        if not self.project.ours[name]["listen"]:
            del self.project.ours[name]["listen"], self.project.ours[name]["acme"]
        return f"{name} {route.get('path', '')}"

    def rename_host(self):
        name, host = self._choose_route()[0], f"{self._name('host')}.example"
        for route in self.project.ours[name]["listen"]:
            route["host"] = host
        return name

    def drop_guard(self):
        name, route = self._choose_route(lambda route: route.keys() & GUARDS.keys())
        del route[key := self._choose(key for key in GUARDS if key in route)]
        return f"{name} {key}"

    def drop_tls(self):
        name = self._choose_route(lambda route: "tls" in route)[0]
        for route in self.project.ours[name]["listen"]:
            del route["tls"]
        return name

    def open_local_port(self):
        ports = (port for _name, service in self._list_active() for port in service.get("ports", ()))
        del (port := self._choose(port for port in ports if "host_ip" in port))["host_ip"]
        return port["published"]

    def add_backup(self):
        self._choose_mount()
        self.project.ours.setdefault("backup", {"target": "rest:https://backup.example", "password": "example"})
        return ""

    def set_keep(self):
        backup = self.project.ours[self._choose({"backup"} & self.project.ours.keys())]
        backup["keep"] = self._choose(["2d", "7d", "30d", "forever"])
        return backup["keep"]

    def drop_backup(self):
        del self.project.ours[self._choose({"backup"} & self.project.ours.keys())]
        self.project.ours.pop("verify", None)
        return ""

    def add_standby(self):
        name = self._choose_mount()[0]
        self.project.ours.setdefault(name, {})["standby"] = "1m"
        return name

    def drop_standby(self):
        name = self._choose_service(lambda name, _service: "standby" in self.project.ours.get(name, ()))[0]
        del self.project.ours[name]["standby"]
        return name

    def another_project(self):
        """Go to another project, in a folder of the same name."""
        old = self.project
        self._choose([old] if "name" not in old.rest else [])
        (folder := old.folder.parent.with_name(self._name("project")) / old.name).mkdir(parents=True)
        self.project = Project(folder, old.name, {}, {}, {})
        return self.add_service()

    @staticmethod
    def has_image_volumes(service) -> bool:
        return bool(describe_image(service.get("image", "")).volumes)


_SOURCES = ("volume", "volume", "project", "machine")
