# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Random edits of real applications: nothing is lost unless it was named, and no ordinary edit is refused.

What counts as lost is decided here, from what machines would run before and after a request, and not by the planner.
``HISTORIES=600`` searches about twenty times as far, and ``TEST_SEED`` elsewhere.
"""

import functools
import os
import subprocess
from collections import Counter, deque
from contextlib import closing
from copy import deepcopy
from dataclasses import dataclass, field, replace
from itertools import islice
from json import dumps
from random import Random

import pytest
from edited_project import GUARDS, Editor, NotPossibleError, load, merge_files, run_compose
from instant_cluster import InstantCluster, list_written
from support import docker_compose, recordings
from support.commands import ROOT
from support.seed import HISTORIES, SEED

from flotilla.common.unit.file import requirements
from flotilla.compose import documents, program
from flotilla.deploy import operations
from flotilla.deploy.application import Application
from flotilla.deploy.apply import Options, apply
from flotilla.deploy.errors import RefusedError
from flotilla.deploy.follow import Observer
from flotilla.deploy.sources import Sources
from flotilla.fleetd.releases import store
from flotilla.messages.errors import RejectedError
from flotilla.plan import planner
from flotilla.spec.deployment import Deployment
from flotilla.spec.request import Policy

FOLDERS = sorted(
    path.parent for pattern in ("tests/compose/apps/*", "examples/**") for path in ROOT.glob(f"{pattern}/compose.yaml")
)
VARIABLES = recordings.VARIABLES["service_compose_variables"] | {
    "SHOP_PASSWORD": "example",
    "DOMAIN": "shop.example",
    "BACKUP_TARGET": "rest:https://backup.example",
    "BACKUP_PASSWORD": "example",
}
#: How many edits and commands a history has, and how many histories each application has at least.
STEPS, ROUNDS = (2, 1) if HISTORIES <= 60 else (10, HISTORIES // 100)
#: The edits that are never refused.
ORDINARY = (
    *("nothing", "new_image", "new_variable", "new_command", "add_service", "add_database", "add_global_service"),
    *("drop_stateless_service", "reorder", "another_checkout", "add_file", "rename_file", "merge_file"),
    *("add_profile", "switch_profile", "add_site", "add_route", "add_local_port"),
)
#: What has to be there for some of them.
NEEDS = {
    "drop_stateless_service": "add_service",
    "rename_file": "add_file",
    "merge_file": "add_file",
    "switch_profile": "add_profile",
}
#: The others, each with those that give it something to take.
RISKY = {
    "add_mount": (),
    "share_volume": ("add_database",),
    "rename_volume": ("add_global_service",),
    "mount_another_volume": ("add_database", "add_database"),
    "move_mount": ("add_database",),
    "drop_mount": ("add_database",),
    "rename_service": (),
    "drop_service": ("add_database",),
    "set_replicas": (),
    "forget_file": ("add_route", "add_file"),
    "checkout_without_site": ("add_site",),
    "drop_route": ("add_route",),
    "rename_host": ("add_route",),
    "drop_guard": ("add_route",),
    "drop_tls": ("add_route",),
    "open_local_port": ("add_local_port",),
    "add_backup": ("add_database",),
    "set_keep": ("add_database", "add_backup"),
    "drop_backup": ("add_database", "add_backup"),
    "add_standby": ("add_database",),
    "drop_standby": ("add_database", "add_standby"),
    "another_project": (),
}
#: Those that no other risky edit goes with.
ALONE = ("forget_file", "checkout_without_site", "another_project")
COMMANDS = ("down", "rollback", "scale")
#: The losses that have to occur, each with a step that can bring it about.
LOSSES = {
    "application": "another_project",
    "service": "drop_service",
    "forgotten service": "forget_file",
    "route": "forget_file",
    "data": "drop_mount",
    "data of the project": "checkout_without_site",
    "data of a global service": "rename_volume",
    "data after down": "down",
    "protection:backup": "drop_backup",
    "protection:backup.keep": "set_keep",
    "protection:standby": "drop_standby",
    "guard": "drop_guard",
    "certificate": "drop_tls",
    "by rollback": "rollback",
}
#: What cannot run, whatever the user accepts. Only a risky edit may meet one of these.
IMPOSSIBLE = (
    "can have no standby, as",
    "global and standby are mutually exclusive",
    "is set, but no service has a volume",
    "in clear text: write tls",
    "bring them together with 'flotilla volume move'",
    "replicas would corrupt",
)


@dataclass
class Holdings:
    """What an application has. A service is known by its first name.

    :ivar names: the present name of each service
    :ivar data: the volume or machine's folder with the data of each service and folder
    :ivar read: the project's paths from which services have files
    :ivar backup_seconds: for how long backups are kept; 0 without any
    :ivar routes: the service and the guards of each host name, or else port, and path
    """

    names: dict = field(default_factory=dict)
    global_services: set = field(default_factory=set)
    data: dict = field(default_factory=dict)
    read: set = field(default_factory=set)
    backup_seconds: float = 0
    has_standby: bool = False
    routes: dict = field(default_factory=dict)
    https: set = field(default_factory=set)

    def serve(self, place, path):
        """Return the service and the guards that a request meets, or None."""
        return self.routes.get((place, path)) or self.routes.get((place, ""))


@dataclass(frozen=True)
class Gone:
    """Something that an application had, and the names of which each accepts that."""

    kind: str
    names: frozenset
    is_required: bool = True


def gone(kind, *names, is_required=True):
    return Gone(kind, frozenset(names), is_required)


def list_gone_data(old, new, says_services):
    """:param says_services: whether the request itself says which services go, or a ``down`` has"""
    for (service, folder), volume in old.data.items():
        names = f"data:{volume}", f"service:{old.names[service]}"
        if service not in new.names:
            if not says_services and volume not in new.data.values():
                yield gone("service", names[1])
        elif new.data.get((service, folder)) != volume:
            kind = "data of a global service" if service in old.global_services else "data"
            yield gone(kind, *names[: 1 if new.names[service] == old.names[service] else 2])


def list_gone_protections(old, new):
    """A protection counts while data that had it are in use. One that ends with them may be named."""
    is_required = bool({*old.data.values()} & {*new.data.values()})
    if new.backup_seconds < old.backup_seconds:
        name = "protection:backup.keep" if new.backup_seconds else "protection:backup"
        yield gone(name, name, is_required=is_required)
    if old.has_standby and not new.has_standby:
        yield gone("protection:standby", "protection:standby", is_required=is_required)


def list_gone_guards(old, new):
    for (place, path), (service, guards) in old.routes.items():
        places = {other for (other, _path), (own, _guards) in new.routes.items() if own == service}
        met = [found[1] for other in places if (found := new.serve(other, path))]
        if any(guards - left for left in met):
            yield gone("guard", f"guard:{place}{path}")
    for host in (old.https - new.https) & {place for place, _path in new.routes}:
        yield gone("certificate", f"certificate:{host}")


def list_forgotten(old, new):
    """Yield what goes with a file that was not given."""
    for service in old.names.keys() - new.names.keys():
        yield gone("forgotten service", f"service:{old.names[service]}")
    for (place, path), (service, _guards) in old.routes.items():
        if service in new.names and (place, path) not in new.routes:
            yield gone("route", f"route:{place}{path}")


class Asked(Observer):
    """Accepts no loss, and keeps the names of those that it was asked about."""

    names = ()

    def accept(self, losses):
        self.names = tuple(loss.name for loss in losses)
        super().accept(losses)

    def confirm(self, questions):
        """Agree that a rollback undoes no migration."""


class History:
    """One application on a cluster of its own.

    :ivar had: what it has now, or had before ``down``
    :ivar deployed: the project of each release, by its number
    :ivar seen: counts the edits that were deployed and the losses that were named
    """

    def __init__(self, project, cluster, random, seen):
        self.editor, self.cluster, self.random, self.seen = Editor(project, random), cluster, random, seen
        self.name, self.had, self.deployed, self.steps = project.name, Holdings(), {}, []
        self.is_down = False

    def observe(self):
        """Return what the stored units, specs and routes give the application."""
        state, project = self.cluster.state(self.name), self.editor.project
        now, specs = Holdings(), self.cluster.read_specs(state.own_units)

        def identify(service):
            name = service.removeprefix(f"{self.name}-")
            return self.editor.first_names.get(name, name)

        written = {name for disk in self.cluster.disks.values() for name in disk}
        for service, spec in specs.items():
            now.names[identify(service)] = name = service.removeprefix(f"{self.name}-")
            mounts = list_written(spec, f"{service}@1.service").items()
            now.data |= {(identify(service), folder): volume for folder, volume in mounts if volume in written}
            paths = {os.path.normpath(files.source) for files in spec.project_files if not files.volume}
            now.read |= {path for path in paths if (project.folder / path).exists()}
        for unit in (unit for unit in state.own_units if unit.service in specs):
            needs, name = requirements(unit.name, unit.options), now.names[identify(unit.service)]
            now.has_standby |= bool(needs.standby)
            if needs.is_global:
                now.global_services.add(identify(unit.service))
            if needs.separate_data:
                assert "max_replicas_per_node" in dumps(project.services[name]), f"replicas of {name} see other files"
        if backup := Deployment.from_json(state.release.description).backup:
            now.backup_seconds = backup.keep_seconds or float("inf")
        for route in (route for route in state.own_network.routes if route.service):
            guards = {key for key in GUARDS if getattr(route.options, key)} | ({route.address} & {"127.0.0.1"})
            now.routes[route.host or str(route.port), route.path] = identify(route.service), guards
            now.https |= {route.host} if route.tls else set()
        return now

    def ask(self, run, is_ordinary):
        """Make a request, and again with the losses that its refusal names. Return those; None if it cannot pass."""
        observer, before = Asked(), self.cluster.state(self.name).application.base
        options = Options(author="ada", commit="none")
        try:
            run(options, observer)
            return ()
        except RefusedError as error:
            said = error.errors
        assert not is_ordinary, f"an ordinary request is refused: {said}"
        errors = [text for text in said if "accept the loss" not in text]
        self.steps.append(f"  refused: {', '.join(errors or observer.names)}")
        assert all(any(words in text for words in IMPOSSIBLE) for text in errors), errors
        if errors:
            return None
        self.require_each(observer.names)
        assert self.cluster.state(self.name).application.base == before
        run(replace(options, policy=Policy(accept_losses=observer.names)), Asked())
        return observer.names

    def require_each(self, names):
        """Check that fleetd itself refuses the last request if it accepts all of these but one."""
        request, left_out = deepcopy(self.cluster.last_request), self.random.choice(names)
        request.setdefault("policy", {})["accept_losses"] = [name for name in names if name != left_out]
        with pytest.raises(RejectedError, match="accept the loss") as refusal:
            self.cluster.submit(self.name, request)
        assert str(refusal.value).count("accept the loss") == 1
        assert f"accept the loss {left_out} " in str(refusal.value)

    def judge(self, named, says_services=False, more=lambda old, new: ()):
        """Check that all that is gone was named, and that all that was named is gone."""
        old, new = self.had, self.observe()
        found = [
            *list_gone_data(old, new, says_services or self.is_down),
            *list_gone_protections(old, new),
            *list_gone_guards(old, new),
            *more(old, new),
        ]
        unnamed = [one for one in found if one.is_required and one.names.isdisjoint(named)]
        assert not unnamed, f"only {named} are named"
        assert {*named} <= {name for one in found for name in one.names}, f"not all of {named} are lost"
        kinds = {one.kind for one in found if one.names.intersection(named)}
        self.seen.update([*kinds, *(["data after down"] if self.is_down and "data" in kinds else [])])
        self.had, self.is_down = new, False
        self.deployed[self.cluster.state(self.name).application.current.number] = deepcopy(self.editor.project)

    def up(self, *edits):
        """Make those of these edits that are possible, and deploy. The user takes back what cannot be deployed."""
        before, made = deepcopy(self.editor.project), []
        for edit in edits:
            try:
                self.steps.append(f"{edit} {getattr(self.editor, edit)()}")
                made.append(edit)
            except NotPossibleError:
                continue
        if not made:
            return
        project = self.editor.project
        project.write()
        self.steps.append("  up")
        variables = VARIABLES | ({"COMPOSE_PROFILES": ",".join(project.profiles)} if project.profiles else {})
        sources = Sources("", project.files, str(project.folder), variables, is_command=True)

        def list_more(old, new):
            lacking = {"forget_file", "another_project"}.intersection(made)
            if lacking and not self.is_down:
                is_required = "forget_file" in lacking
                yield from (replace(one, is_required=is_required) for one in list_forgotten(old, new))
            if "another_project" in made:
                yield gone("application", f"application:{self.name}")
            active = merge_files([project.folder / file for file in project.files], project.profiles)["services"]
            mounted = {mount["source"] for service in active.values() for mount in service.get("volumes", ())}
            for path in (path for path in old.read if f"./{path}" in mounted and not (project.folder / path).exists()):
                yield gone("data of the project", f"data:{path}")

        application = Application(sources)
        named = self.ask(lambda *more: apply(application, self.cluster, *more), {*made} <= {*ORDINARY})
        if named is None:
            self.editor.project = before
            return
        resting = {*self.had.names.values()} & project.services.keys() if not self.is_down else set()
        self.judge(named, more=list_more)
        assert resting <= {*self.had.names.values()}, "a service that the files have is gone"
        self.seen.update(made)

    def command(self, operation, *arguments, is_ordinary):
        def run(options, observer):
            return operation(self.cluster, self.cluster.state(self.name), *arguments, options, observer)

        return self.ask(run, is_ordinary)

    def down(self):
        self.steps.append("down")
        self.command(operations.remove, is_ordinary=True)
        assert not self.cluster.state(self.name).own_units
        self.is_down = True
        self.seen["down"] += 1

    def rollback(self):
        """Return to one of the earlier releases, and to its files."""
        history = self.cluster.state(self.name).application
        numbers = [status.number for status in history.releases[:-1] if status.number in self.deployed]
        if numbers:
            self.steps.append(f"rollback {(number := self.random.choice(numbers))}")
            if (named := self.command(operations.roll_back, number, is_ordinary=False)) is not None:
                self.editor.project = deepcopy(self.deployed[number])
                self.judge(named, says_services=True)
                self.seen.update(["rollback", *(["by rollback"] if named else [])])

    def scale(self):
        services = self.editor.project.services
        names = [name for name in self.had.names.values() if self.editor.can_scale(name, services[name])]
        described = Deployment.from_json(self.cluster.state(self.name).release.description) or Deployment("")
        migrations = {service.name for service in described.services if service.once}  # two would run at once
        if names := [name for name in names if f"{self.name}-{name}" not in migrations]:
            name, count = self.random.choice(sorted(names)), self.random.randrange(4)
            self.steps.append(f"scale {name}={count}")
            if (named := self.command(operations.scale, {f"{self.name}-{name}": count}, is_ordinary=False)) is not None:
                self.judge(named)
                self.seen["scale"] += 1

    def remove_all(self):
        """End with ``down -v``, which has to name the history and each volume."""
        self.steps.append("down -v")
        volumes = {
            machine: sorted(name for name in disk if "/" not in name) for machine, disk in self.cluster.disks.items()
        }
        state, options = self.cluster.state(self.name), Options(author="ada", dry_run=True)
        plan = operations.remove(self.cluster, state, options, Observer(), volumes).plan
        expected = {f"data:{name}" for names in volumes.values() for name in names}
        expected |= {f"history:{self.name}", *(f"certificate:{host}" for host in self.had.https)}
        assert {loss.name for loss in plan.losses} == expected
        self.require_each(sorted(expected))

    def take(self, step):
        """Take a step. Users make several edits at once, and one may hide another."""
        ordinary = sorted(self.random.sample(ORDINARY, len(ORDINARY)), key=self.seen.__getitem__)
        if step == "down":
            self.down()
            self.up(self.random.choice(["rename_volume", self.random.choice([*RISKY])]))
            if self.is_down:
                self.up("nothing")
        elif step == "rollback":
            self.up(self.random.choice(["rename_volume", "add_backup", *ordinary[:2]]))
            self.rollback()
        elif step == "scale":
            self.scale()
        elif step in RISKY:
            self.up(*RISKY[step], *(ordinary[:1] if RISKY[step] else ()))
            others = [] if step in ALONE else [edit for edit in (*ORDINARY, *RISKY) if edit not in ALONE]
            self.up(*self.random.sample(others, self.random.randrange(2) if others else 0), step)
        else:
            if step in NEEDS:
                self.up(NEEDS[step])
            self.up(*ordinary[: self.random.randrange(3)], step)


def list_unmet(seen):
    """Return the steps that have not been deployed yet, or whose losses have not occurred."""
    steps = [step for step in (*ORDINARY, *RISKY, *COMMANDS) if not seen[step]]
    return [*steps, *(step for loss, step in LOSSES.items() if not seen[loss])]


def deal(random, seen):
    """Yield the risky steps in a random order, then what is still unmet; with nothing unmet, all of them again."""
    steps = [*RISKY, *COMMANDS * 2]
    while True:
        yield from random.sample(steps, len(steps))
        steps = list_unmet(seen) or [*RISKY, *COMMANDS * 3, *ORDINARY]


def remember(function):
    """Return a pure function that knows its last results. Its arguments need no hash."""
    results = deque(maxlen=4)

    def answer(*arguments):
        if not (found := [result for given, result in results if given == arguments]):
            results.append((arguments, result := function(*arguments)))
            return result
        return found[0]

    return answer


@pytest.fixture
def _no_repetition(monkeypatch):
    """Have nothing parsed or planned twice, which halves the time."""
    monkeypatch.setattr(documents, "parse_documents", functools.lru_cache(16)(documents.parse_documents))
    monkeypatch.setattr(store, "decode_record", functools.lru_cache(16)(store.decode_record))
    monkeypatch.setattr(planner, "plan_request", remember(planner.plan_request))


@pytest.fixture
def _quick_compose(monkeypatch):
    """Have docker compose read only what is made up to ask it for a name or for variables."""
    run, answers = program.Compose._run, {}

    def stand_in(compose, words, text, unused):
        if text:
            key = os.path.basename(compose.folder), text
            return answers.get(key) or answers.setdefault(key, run(compose, words, text, unused))
        model = merge_files(compose._files, compose._environment.get("COMPOSE_PROFILES", "").split(","))
        return subprocess.CompletedProcess(words, 0, dumps(model), "")

    monkeypatch.setenv("PATH", docker_compose.path())
    monkeypatch.setattr(program.Compose, "_run", stand_in)


def drop_empty(value):
    if isinstance(value, dict):
        return {key: inner for key, one in value.items() if (inner := drop_empty(one)) not in (None, {}, [])}
    return [*map(drop_empty, value)] if isinstance(value, list) else value


def check_stand_in(project):
    project.write()
    ours = drop_empty(merge_files([project.folder / file for file in project.files], project.profiles))
    theirs = drop_empty(run_compose(project.folder, project.files, project.profiles, VARIABLES))
    for key in ("name", "services", "volumes", "x-flotilla"):
        assert ours.get(key) == theirs.get(key)


@pytest.mark.usefixtures("_quick_compose", "_no_repetition")
def test_nothing_is_lost_unless_it_is_named_and_no_ordinary_edit_is_refused(tmp_path):
    random, seen = Random(SEED), Counter()
    deck, least = deal(random, seen), ROUNDS * len(FOLDERS)
    for number in range(least + 4 * len(FOLDERS)):
        if number >= least and not list_unmet(seen):
            break
        source, folder = FOLDERS[number % len(FOLDERS)], tmp_path / str(number)
        files = [name for name in ("compose.yaml", "production.yaml") if (source / name).exists()]
        project = load(source, files, VARIABLES, folder / "checkout")
        with closing(InstantCluster(folder)) as cluster:
            history = History(project, cluster, random, seen)
            try:
                history.up("nothing")
                for step in islice(deck, STEPS):
                    history.take(step)
                history.remove_all()
            except BaseException as error:
                error.add_note("\n".join([f"TEST_SEED={SEED}, history {number}, of {source.name}:", *history.steps]))
                raise
        if number % 5 == 0:
            check_stand_in(history.editor.project)
    assert not list_unmet(seen), f"TEST_SEED={SEED} has met only {seen}"
