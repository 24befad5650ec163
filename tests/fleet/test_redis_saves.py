# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Redis and Valkey save before a snapshot: real servers on loopback in place of containers, and a cluster in memory."""

import json
import os
import socket
import subprocess
from types import SimpleNamespace

import pytest
from release_cluster import SECONDS
from support import conda
from support.wait import wait
from test_operations import BACKUP, await_first_backup

from flotilla.common.protocol import PROTOCOL
from flotilla.fleetd.data.work import Worker
from flotilla.messages.database_calls import SaveDatabases
from flotilla.messages.errors import CtlError
from flotilla.messages.volumes import Volume
from flotilla.node import database_tasks
from flotilla.node.databases import redis

PASSWORD = "it is $ecret"


class Container:
    """A server in the volume ``queue``. ``exec`` has its variables and its folder."""

    def __init__(self, top, patch):
        self.top, self.process, self.arguments, self.variables, self.commands = top, None, [], {}, 0
        for name in ("queue/redis", "uploads"):
            (top / name).mkdir(parents=True)
        patch.setattr(database_tasks, "Storage", lambda name: SimpleNamespace(path=top / name, bound=""))
        patch.setattr(database_tasks, "has_engine_fault", lambda: False)
        patch.setattr(database_tasks, "_find_container", lambda _process: "id")
        patch.setattr(database_tasks, "_docker", self._docker)

    def _docker(self, _deadline, verb, *words, given=""):
        self.commands += 1
        if verb == "inspect":
            variables = [f"{name}={value}" for name, value in self.variables.items()]
            return json.dumps([{"Id": "id", "Args": self.arguments, "Config": {"Env": variables}}])
        done = subprocess.run(words[2:], input=given, capture_output=True, text=True, check=False, **self.options)
        if done.returncode:
            raise CtlError(done.stderr.strip())
        return done.stdout

    def start(self, *words, package="redis-server", **variables):
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        own = ["--bind", "127.0.0.1", "--port", str(self.port)]
        words = [*words[:2], f"{words[2]} {' '.join(own)}"] if words[0] == "sh" else [*words, *own]
        self.arguments, self.variables = words[1:], variables
        path = f"{conda.install(package)}:{os.environ['PATH']}"
        self.options = {"cwd": self.top / "queue/redis", "env": {"PATH": path, **variables}}
        self.process = subprocess.Popen(words, stdout=subprocess.DEVNULL, **self.options)
        wait("the server", SECONDS, lambda: self.ask("PING") == "PONG", pause=0.05)

    def ask(self, *words):
        words = ["redis-cli", "-p", str(self.port), "--no-auth-warning", "-a", PASSWORD, *words]
        return subprocess.run(words, capture_output=True, text=True, check=False, **self.options).stdout.strip()

    def cut_power(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def count_kept_jobs(self):
        """Return what a save has said, and how many jobs the files have that it has left."""
        assert self.ask("RPUSH", "jobs", "1", "2", "3") == "3"
        said = database_tasks.save(SaveDatabases(("uploads", "queue")))
        self.cut_power()
        self.start(
            "redis-server", package="valkey-server" if "valkey" in self.options["env"]["PATH"] else "redis-server"
        )
        return said, int(self.ask("LLEN", "jobs"))


@pytest.fixture
def container(tmp_path, monkeypatch):
    made = Container(tmp_path, monkeypatch)
    yield made
    made.cut_power()


@pytest.mark.root
@pytest.mark.parametrize(
    ("words", "variables"),
    [
        (["redis-server"], {}),
        (["redis-server", "--requirepass", PASSWORD], {}),
        (["valkey-server", "--requirepass", PASSWORD], {"package": "valkey-server"}),
        (["sh", "-c", 'exec redis-server --requirepass "${WORD:?}"'], {"WORD": PASSWORD}),
        (["sh", "-c", 'exec redis-server --requirepass "$(cat ../../secret)"'], {}),
        (["redis-server", "../../redis.conf"], {}),
        (["redis-server", "../../hidden"], {"REDIS_PASSWORD": "another", "REDISCLI_AUTH_FILE": "../../secret"}),
    ],
)
def test_a_snapshot_has_what_was_only_in_memory(container, tmp_path, words, variables):
    (tmp_path / "secret").write_text(f"{PASSWORD}\n")
    for name in ("redis.conf", "hidden"):
        (tmp_path / name).write_text(f'# requirepass foobared\nrequirepass "{PASSWORD}"\n')
    container.start(*words, **variables)
    assert container.count_kept_jobs() == ({}, 3)


@pytest.mark.root
@pytest.mark.parametrize(
    ("settings", "why"),
    [
        (f'requirepass "{PASSWORD}"', "it admits no redis-cli: give its service REDISCLI_AUTH"),
        ('rename-command BGSAVE ""', "it refuses BGSAVE"),
        ("dbfilename folder", "it cannot save"),
        ("set-proc-title no", "its title has no address"),
    ],
)
def test_a_server_that_does_not_save_is_named_with_the_fix(container, tmp_path, settings, why):
    (tmp_path / "hidden").write_text(settings)
    container.start("redis-server", "../../hidden")
    (tmp_path / "queue/redis/folder").mkdir()
    said, count = container.count_kept_jobs()
    assert (list(said), count) == (["queue"], 0)
    assert said["queue"].startswith(f"Redis in queue goes back to its own last save, as {why}")


@pytest.mark.root
def test_a_save_that_is_under_way_is_not_enough(container):
    container.start("redis-server", "--rdb-key-save-delay", "500000")
    container.ask("SET", "first", "1")
    container.ask("BGSAVE")
    assert container.count_kept_jobs() == ({}, 3)


@pytest.mark.root
@pytest.mark.parametrize(
    ("options", "volume", "commands"),
    [(["--appendonly", "yes"], "queue", 0), (["--save", ""], "queue", 2), ([], "uploads", 0)],
)
def test_a_log_a_cache_and_another_volume_get_no_save(container, tmp_path, options, volume, commands):
    container.start("redis-server", *options)
    container.ask("SET", "key", "1")
    assert database_tasks.save(SaveDatabases((volume,))) == {}
    assert (container.commands, (tmp_path / "queue/redis/dump.rdb").exists()) == (commands, False)


def test_a_slow_server_holds_up_no_snapshot(monkeypatch, tmp_path):
    (tmp_path / "docker").write_text("#!/bin/sh\nexec sleep 60\n")
    (tmp_path / "docker").chmod(0o755)
    (tmp_path / "cgroup").write_text(f"0::/system.slice/docker-{'a' * 64}.scope\n")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(redis, "SAVE_SECONDS", 0.2)
    monkeypatch.setattr(
        database_tasks, "_list_servers", lambda _names: [("queue", redis.Server(tmp_path, ("-s", "s")))]
    )
    assert database_tasks.save(SaveDatabases(("queue",)))["queue"].endswith(redis.TOO_SLOW)


WHY = "Redis in shop_data goes back to its own last save, as it says why"


@pytest.fixture
def unsaved(shop, monkeypatch):
    """What machines answer. It notes their saves among the cluster's tasks."""
    answers, answer = {}, shop.cluster._answer

    def play(letter, call, report):
        if isinstance(call, SaveDatabases):
            shop.cluster.tasks.append((letter, call.name, False))
            return report.with_result(SaveDatabases, dict(answers))
        return answer(letter, call, report)

    monkeypatch.setattr(shop.cluster, "_answer", play)
    shop.cluster.volumes["a"] = {"shop_data", "shop_more"}
    return answers


def deploy(shop, ours):
    services = {"db": {"image": "db", "volumes": ["data:/data", "more:/more"]}}
    file = {"name": "shop", "services": services, "volumes": {"data": None, "more": None}, "x-flotilla": ours}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    return " ".join(shop.ok("up").split())


def list_tasks(shop, *names):
    return [name for _letter, name, _is_last in shop.cluster.tasks if name in names]


def test_each_standby_copy_follows_a_save_and_shows_no_time_that_its_data_lack(shop, unsaved):
    def read(name="shop_data"):
        return next(one for one in shop.cluster.run(shop.cluster.api.volumes.statuses()) if one.volume.name == name)

    unsaved["shop_data"] = WHY
    assert WHY in deploy(shop, {"db": {"standby": "10s"}})
    assert list_tasks(shop, "save-databases", "send-snapshot")[:2] == ["save-databases", "send-snapshot"]
    assert (read().standby.verdict.is_proved, WHY in read().standby.verdict.evidence) == (True, True)
    assert read().at_risk.startswith("changes since its database's last save (standby on")
    assert read("shop_more").at_risk.startswith("changes since 20")
    unsaved.clear()
    wait("the next copy", SECONDS, lambda: read().at_risk.startswith("changes since 20"), pause=0.5)
    assert read().problems == ()
    unsaved["shop_data"] = WHY
    wait("a copy without a save", SECONDS, lambda: read().problems == (WHY,), pause=0.5)
    shop.cluster.run(shop.cluster.machines[0].die())
    wait("the failover", SECONDS, lambda: WHY in read().volume.loss, pause=0.5)
    assert WHY not in read("shop_more").volume.loss


def test_a_machine_of_an_earlier_version_is_asked_for_no_save():
    presence = {"a": SimpleNamespace(protocol=PROTOCOL - 1), "b": SimpleNamespace(protocol=PROTOCOL)}
    worker = Worker(SimpleNamespace(records=SimpleNamespace(presence=presence)), None, None)
    assert [worker.list_saves(machine, [Volume("data", machine)]) for machine in "ab"] == [
        [],
        [SaveDatabases(("data",))],
    ]


def test_a_backup_follows_a_save_and_says_what_has_not_saved(shop, unsaved):
    unsaved["shop_data"] = WHY
    deploy(shop, {"backup": BACKUP})
    await_first_backup(shop)
    assert list_tasks(shop, "save-databases", "freeze-volumes") == ["save-databases", "freeze-volumes"]
    assert WHY in " ".join(shop.ok("backup").split())
    assert (shop.cluster.backups[-1].verdict.is_proved, WHY in shop.cluster.backups[-1].verdict.evidence) == (
        True,
        True,
    )
