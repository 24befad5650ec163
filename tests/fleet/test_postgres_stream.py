# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Both machines' calls about a commit log, with Debian's PostgreSQL on loopback in place of containers.

A snapshot is a copy of the data directory while the server is paused, and a power cut is SIGKILL.
"""

import contextlib
import functools
import itertools
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest
from support import debian
from support.wait import wait

from flotilla.messages import data_calls as calls
from flotilla.messages.errors import CtlError
from flotilla.messages.protection import RestoredVolume, RestorePlan, SavedVolume
from flotilla.messages.volumes import STANDBY, StoredSnapshot, Volume
from flotilla.node import log_tasks, pool, received_logs, relays, resumed_logs, staging
from flotilla.node.databases import postgres_servers, postgres_wal

pytestmark = pytest.mark.root
NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
SHOP, VOLUME, SECONDS = "shop", "shop_data", 60


@functools.cache
def find_programs():
    """Return the folder of the newest PostgreSQL, or of POSTGRES_PROGRAMS."""
    if given := os.environ.get("POSTGRES_PROGRAMS"):
        return Path(given)
    if not (settings := Path("/etc/postgresql-common/createcluster.conf")).exists():
        settings.parent.mkdir(exist_ok=True)
        settings.write_text("create_main_cluster = false\n")
    debian.install("postgresql")  # its programs are there before another worker has installed all that they need
    return max(Path("/usr/lib/postgresql").glob("*/bin/postgres")).parent


class Pair:
    """A database's machine and its standby machine."""

    def __init__(self, top, patch):
        self.top, self.programs, self.data, self.server = top, find_programs(), top / "volume/data", None
        self.number, self.names, self.receivers = 0, itertools.count(), []
        self.generation = 1
        self.environment = {
            "PATH": f"{self.programs}:{os.environ['PATH']}",
            "LC_ALL": "C",
            "PGHOST": str(top),
            "POSTGRES_USER": "owner",
            "POSTGRES_PASSWORD": "it's secret",
            "PGDATABASE": "postgres",
        }
        for name in ("settings/shop", "pool/shop", "volume", "engine"):
            (top / name).mkdir(parents=True)
        (top / "pool.service").touch()
        subprocess.run(["chown", "-R", "65534:65534", str(top)], check=True)
        patch.setattr(log_tasks, "SETTINGS", top / "settings")
        patch.setattr(log_tasks, "SETTINGS_MOUNT", str(top / "settings/shop"))
        patch.setattr(log_tasks, "Storage", lambda name: SimpleNamespace(name=name, path=1, folder=self.data.parent))
        patch.setattr(log_tasks, "_read_generation", lambda _volume: self.generation)
        patch.setattr(log_tasks, "inspect_containers", self._inspect)
        patch.setattr(log_tasks, "_run_script", self._run_script)
        patch.setattr(log_tasks, "_has_settings", lambda process, _name: str(top) in self._read_folder(process))
        patch.setattr(log_tasks, "locate_relay", lambda *given: received_logs.locate_relay("holder", *given[1:]))
        patch.setattr(log_tasks, "list_relays", lambda _name, last: received_logs.list_relays("holder", last))
        patch.setattr(received_logs, "STATE", top / "run")
        patch.setattr(received_logs, "_build_container", self._build_receiver)
        patch.setattr(received_logs, "_remove_containers", lambda *_names: self._await_receivers())
        patch.setattr(relays, "SCOPE", ())
        patch.setattr(pool, "POOL", top / "pool")
        patch.setattr(pool, "UNIT", top / "pool.service")
        patch.setattr(pool, "_image", lambda: top / "engine/pool.img")
        patch.setattr(pool, "mount", lambda: None)
        patch.setattr(pool, "delete", shutil.rmtree)
        patch.setattr(pool, "require_room", lambda _folder: None)
        for module in (log_tasks, received_logs):
            patch.setattr(module, "mesh_address", lambda: "127.0.0.1")
            patch.setattr(module, "output", lambda *_sync: "")  # this disk is shared, and slow to sync

    @staticmethod
    def _read_folder(process):
        with contextlib.suppress(OSError):
            return str((process / "cwd").readlink())
        return ""

    def _inspect(self, _filter):
        return [
            {
                "Id": "db",
                "State": {"Pid": self.server.pid},
                "Config": {"Labels": {"flotilla.unit": "db"}},
                "Image": "id",
            }
        ]

    def _run_script(self, _container, script, *arguments, user=""):
        done = self.run("sh", "-c", script, "sh", *arguments, check=False)
        if done.returncode:
            raise CtlError(done.stderr.strip())
        return done.stdout

    def _build_receiver(self, call, server, log, sockets, _login):
        """The shell stands for the engine's command, which is killed."""
        self.receivers.append(file := self.top / f"receiver-{next(self.names)}")
        for folder in (*log.parents[:3], *sockets.parents[:2]):
            folder.chmod(0o755)
        command = postgres_servers.build_receiver(
            server, call.number, str(log), str(sockets), received_logs.SILENCE, call.end
        )
        return ["sh", "-c", f'"$@" & echo $! >{file}; wait', "sh", *NOBODY, *command]

    def _await_receivers(self):
        for file in self.receivers:
            wait("its end", SECONDS, lambda file=file: not self._read_folder(Path("/proc", file.read_text().strip())))

    def signal_receiver(self, number):
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(self.receivers[-1].read_text()), number)

    def run(self, *words, check=True):
        options = {"env": self.environment | {"PGDATA": str(self.data)}, "cwd": self.top, "timeout": 2 * SECONDS}
        return subprocess.run([*NOBODY, *words], capture_output=True, text=True, check=check, **options)

    def psql(self, *statements):
        return ["env", "PGPASSWORD=it's secret", "psql", "-XqAt", "-Uowner", *(f"-c{one}" for one in statements)]

    def sql(self, *statements):
        return self.run(*self.psql(*statements)).stdout.strip()

    def begin(self, statement):
        return subprocess.Popen([*NOBODY, *self.psql(statement)], env=self.environment, cwd=self.top)

    def start(self, data, *options):
        self.data = data
        for file in (data / "postmaster.pid", *self.top.glob(".s.PGSQL*")):
            file.unlink(missing_ok=True)
        fixed = ("listen_addresses=", "shared_buffers=8MB", "dynamic_shared_memory_type=mmap", "min_wal_size=2MB")
        fixed += ("fsync=off", "autovacuum=off")
        words = ["postgres", "-D", str(data), "-k", str(self.top), *(f"-c{one}" for one in (*fixed, *options))]
        self.server = subprocess.Popen([*NOBODY, *words], env=self.environment, cwd=self.top)
        wait("the server", SECONDS, lambda: self.sql("SELECT 1"), pause=0.1)

    def signal_server(self, number):
        for process in [one for one in postgres_servers.list_processes() if self._read_folder(one) == str(self.data)]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(process.name), number)

    def cut_power(self):
        if self.server and self.server.poll() is None:
            memory = (self.data / "postmaster.pid").read_text().splitlines()[6].split()[1]
            self.server.send_signal(signal.SIGSTOP)
            self.signal_server(signal.SIGSTOP)
            self.signal_server(signal.SIGKILL)
            self.server.wait()
            subprocess.run(["ipcrm", "-m", memory], check=False)

    def survey(self):
        return log_tasks.survey(calls.SurveyDatabases(SHOP, (VOLUME,)))

    def receive(self):
        self.number += 1
        with socket.create_server(("127.0.0.1", 0)) as free:
            arguments = SHOP, self.number, self.survey().servers, "127.0.0.1", free.getsockname()[1], "password"
        with ThreadPoolExecutor() as threads:
            serving = threads.submit(log_tasks.serve, calls.ServeLog(*arguments))
            received_logs.receive(calls.ReceiveLog(*arguments))
            serving.result()

    def require(self):
        log_tasks.require(calls.RequireLog(SHOP, self.number, self.survey().servers))

    def resume(self, seconds=2):
        try:
            resumed_logs.resume(calls.ResumeLogs(seconds))
        except CtlError as error:  # also if one end was waiting for the other when the time was over
            print(error)

    def breaks(self, seconds):
        return log_tasks.await_break(calls.AwaitLogBreak(SHOP, self.number, (VOLUME,), seconds))

    def copy(self, source):
        (top := self.top / f"copy-{next(self.names)}").mkdir()
        subprocess.run(["cp", "--archive", str(source), str(top / VOLUME)], check=True)
        return top

    def take_snapshot(self):
        self.server.send_signal(signal.SIGSTOP)
        self.signal_server(signal.SIGSTOP)
        copy = self.copy(self.data.parent)
        self.signal_server(signal.SIGCONT)
        return pool.Snapshot(StoredSnapshot(SHOP, "b", "1", log=self.number), {VOLUME: VOLUME}), copy / VOLUME

    def fail_over(self, snapshot, required=(VOLUME,)):
        """Return the number of rows on a copy of a snapshot that has got its log."""
        self.cut_power()
        received_logs.stop(SHOP)
        for file in (self.top / "settings/shop").iterdir():  # another machine has none
            file.unlink()
        received_logs.add_to_copy(snapshot[0], copy := self.copy(snapshot[1]), required)
        self.start(copy / VOLUME / "data")
        return int(self.sql("SELECT count(*) FROM rows"))

    def insert(self, count, segments=0):
        filling = ["INSERT INTO filler VALUES (1)", "SELECT pg_switch_wal()"] * segments
        self.sql(*filling, *["INSERT INTO rows VALUES (0)"] * count)

    @property
    def log(self):
        return received_logs.locate(SHOP, self.number) / VOLUME


@pytest.fixture(scope="module")
def template():
    """A data directory that asks for a password also at its socket."""
    with tempfile.TemporaryDirectory() as name:
        os.chown(name, 65534, 65534)
        (password := Path(name, "password")).write_text("it's secret")
        options = ("--no-sync", "--wal-segsize=1", "--username=owner", "--auth=scram-sha-256", f"--pwfile={password}")
        subprocess.run([*NOBODY, find_programs() / "initdb", *options, f"{name}/data"], check=True, cwd=name)
        for number in (1, 4):  # the templates are two thirds of each copy
            shutil.rmtree(f"{name}/data/base/{number}")
        yield Path(name, "data")


@pytest.fixture
def pair(template, monkeypatch):
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        made = Pair(Path(name), monkeypatch)
        subprocess.run(["cp", "--archive", str(template), str(made.data)], check=True)
        try:
            made.start(made.data)
            made.sql("CREATE TABLE rows (n int)", "CREATE TABLE filler (n int)")
            yield made
        finally:
            if made.receivers:
                made.signal_receiver(signal.SIGKILL)
            made.cut_power()
            for file in Path(name).glob("run/*/*.relay"):
                relays.stop(file)


def stalls(client):
    with contextlib.suppress(subprocess.TimeoutExpired):
        client.wait(1.5)
    return client.poll() is None


def test_two_failovers_keep_every_commit_and_a_copy_waits_for_nobody(pair):
    pair.insert(10, segments=3)
    pair.sql("CHECKPOINT", "CHECKPOINT")  # so that segments are used again, with their old bytes
    for expected in (60, 110):
        pair.receive()
        pair.require()
        snapshot = pair.take_snapshot()
        pair.insert(20, segments=2)
        pair.sql("CHECKPOINT")
        pair.insert(30)
        assert (pair.breaks(0), pair.survey().awaited) == (False, pair.number)
        assert pair.fail_over(snapshot) == expected
    pair.insert(1)
    assert pair.sql("SELECT count(*) FROM pg_replication_slots") == "0"
    assert (pair.data / "postgresql.conf").read_text().count("settings/shop") == 1


def test_a_log_stays_out_of_the_pools_file(pair, monkeypatch):
    outside, inside = pair.top / "engine/flotilla-logs/shop", pair.top / "pool/shop"
    build, modes = pair._build_receiver, []
    monkeypatch.setattr(
        received_logs, "_build_container", lambda *given: modes.append(outside.parent.stat().st_mode) or build(*given)
    )
    pair.receive()
    assert ([*inside.iterdir()], [*outside.iterdir()], modes) == ([], [outside / "log-1"], [0o40700])
    received_logs.remove(SHOP)
    assert [*inside.iterdir(), *outside.iterdir()] == []


def test_a_missing_segment_is_refused_and_trimming_removes_none_that_is_needed(pair):
    pair.receive()
    pair.insert(5, segments=3)
    pair.sql("CHECKPOINT")
    snapshot = pair.take_snapshot()
    pair.require()
    pair.insert(5, segments=3)
    count = len(postgres_wal.list_segments(pair.log))
    postgres_wal.trim(pair.log, snapshot[1] / "data")
    assert len(postgres_wal.list_segments(pair.log)) == count - 3
    assert pair.fail_over(snapshot) == 10
    postgres_wal.list_segments(pair.log)[-2].path.unlink()
    with pytest.raises(CtlError, match=r"lacks the segment before \w+\.partial: bring its machine back"):
        pair.fail_over(snapshot)
    assert pair.fail_over(snapshot, required=()) == 5


def test_damage_is_refused_and_the_end_of_what_has_arrived_is_not(pair):
    pair.insert(1, segments=1)
    pair.sql("CHECKPOINT", "INSERT INTO filler SELECT generate_series(1, 20000)")  # the log begins within a record
    pair.receive()
    snapshot = pair.take_snapshot()
    pair.require()
    pair.insert(4)
    middle = int(pair.sql("SELECT pg_current_wal_lsn() - '0/0'"))
    pair.insert(5, segments=1)
    pair.sql("INSERT INTO filler SELECT generate_series(1, 1000)")
    end = int(pair.sql("SELECT pg_current_wal_lsn() - '0/0'"))
    pair.cut_power()
    received_logs.stop(SHOP)
    segments = postgres_wal.list_segments(pair.log)

    def find_damage():
        return postgres_wal.find_damage(pair.log, segments[0].start, snapshot[1] / "data")

    @contextlib.contextmanager
    def changed(position, count=1, change=lambda byte: byte ^ 16):
        segment = next(one for one in segments if one.end > position)
        content, offset = segment.path.read_bytes(), position - segment.start
        part = bytes(map(change, content[offset : offset + count]))
        segment.path.write_bytes(content[:offset] + part + content[offset + count :])
        yield
        segment.path.write_bytes(content)

    assert find_damage() is None
    page = segments[-1].start + 8192
    for position in (page, page + 8, page + 16, page + 100, segments[-1].start + 30, end - 12):
        with changed(position):
            assert position - 200 < find_damage() <= position
    for position, count in ((page, 8192), (page + 1024, 512), (page, end - page)):  # as after a power cut
        with changed(position, count, lambda _byte: 0):
            assert find_damage() is None
    with changed(middle, 512, lambda _byte: 0):  # that segment was on the disk
        with pytest.raises(CtlError, match=r"shop_data is damaged at 0/\w+: bring its machine back"):
            pair.fail_over(snapshot)
        assert pair.fail_over(snapshot, required=()) == 5
    os.truncate(segments[-1].path, 8192)
    with pytest.raises(CtlError, match="is cut short"):
        pair.fail_over(snapshot)


def test_a_restore_from_the_standby_copy_can_have_the_log(pair, monkeypatch):
    pair.receive()
    pair.require()
    snapshot, folder = pair.take_snapshot()
    pair.insert(7)
    pair.cut_power()
    monkeypatch.setattr(pool, "find_snapshot", lambda *_names: snapshot)
    monkeypatch.setattr(staging, "output", lambda *words: folder.parent.rename(words[-1]))
    restored = RestoredVolume(Volume(VOLUME, "b", SHOP), SavedVolume(VOLUME, "a"), in_pool=True)
    staging._stage_snapshot(plan := RestorePlan(STANDBY, SHOP, (restored,), with_log=True).select("b"))
    pair.start(staging._locate_subvolume(plan) / VOLUME / "data")
    assert pair.sql("SELECT count(*) FROM rows") == "7"


def test_a_silent_receiver_stalls_commits_until_the_release_and_its_log_spoils_no_later_snapshot(pair):
    pair.receive()
    pair.require()
    pair.insert(10)
    pair.signal_receiver(signal.SIGSTOP)
    begun = time.monotonic()
    with pair.begin("INSERT INTO rows VALUES (1)") as client:
        assert pair.breaks(SECONDS)
        assert time.monotonic() - begun < 3 * received_logs.SILENCE
        log_tasks.release(calls.ReleaseLog(SHOP, pair.number - 1))  # a call that has come late
        assert stalls(client)
        log_tasks.release(calls.ReleaseLog(SHOP, pair.number))
        assert client.wait(SECONDS) == 0
    with pytest.raises(CtlError, match="its stream has broken"):  # another one
        pair.require()
    pair.signal_receiver(signal.SIGKILL)
    pair.insert(89)
    assert pair.fail_over(pair.take_snapshot(), required=()) == 100


def test_commits_wait_from_the_confirmation_on_and_after_a_restart(pair):
    checkpointer = int(pair.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"))
    pair.receive()
    os.kill(checkpointer, signal.SIGSTOP)
    with ThreadPoolExecutor() as threads:
        requiring = threads.submit(pair.require)
        try:
            wait("sync", SECONDS, lambda: pair.sql("SELECT sync_state FROM pg_stat_replication") == "sync", pause=0.1)
            time.sleep(1)
            assert not requiring.done()
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        requiring.result()
    pair.cut_power()
    assert pair.breaks(SECONDS)
    pair.start(pair.data)
    with pair.begin("INSERT INTO rows VALUES (1)") as client:
        assert stalls(client)
        log_tasks.release(calls.ReleaseLog(SHOP, pair.number))
        assert client.wait(SECONDS) == 0


def test_a_stream_is_resumed_after_a_crash_and_a_shutdown_and_the_log_has_every_commit(pair):
    def commit_after_restart():
        assert pair.breaks(SECONDS)
        pair.start(pair.data)
        with pair.begin("INSERT INTO rows VALUES (1)") as client:
            try:
                assert stalls(client)
                wait("the commit", 20, lambda: pair.resume(1) or client.poll() == 0, pause=0)
            finally:
                client.kill()
        pair.insert(4, segments=1)

    pair.receive()
    pair.require()
    first, origins = pair.take_snapshot(), received_logs.read_origins(pair.log.parent)
    pair.insert(5, segments=1)
    pair.cut_power()
    commit_after_restart()
    pair.server.send_signal(signal.SIGINT)
    pair.server.wait(SECONDS)
    shut_down = first[0], pair.copy(pair.data.parent) / VOLUME
    commit_after_restart()
    assert (pair.breaks(0), received_logs.read_origins(pair.log.parent)) == (False, origins)
    assert [pair.fail_over(snapshot) for snapshot in (first, shut_down)] == [15, 15]


@pytest.mark.parametrize("event", ["failover", "failover at the last moment", "restore", "release"])
def test_no_stream_is_resumed_after(pair, event, monkeypatch):
    pair.receive()
    pair.require()
    pair.signal_receiver(signal.SIGKILL)
    assert pair.breaks(SECONDS)
    if event == "failover":
        received_logs.stop(SHOP)
    elif event == "restore":
        pair.generation += 1
    elif event == "release":
        log_tasks.release(calls.ReleaseLog(SHOP, pair.number))
    else:
        monkeypatch.setattr(
            received_logs, "_build_container", lambda *given: received_logs.stop(SHOP) or pair._build_receiver(*given)
        )
    pair.resume()
    assert len(pair.receivers) == 1 + ("last moment" in event)
    assert not received_logs.is_received(SHOP, pair.number, VOLUME)


def test_a_survey_names_what_is_outside_the_promise(pair):
    for path in ("mysql/ibdata1", "mysql/mysql"):
        (pair.data.parent / path).mkdir(parents=True)
    pair.sql("CREATE ROLE fast", "ALTER ROLE fast SET synchronous_commit = off")
    found = pair.survey()
    assert (len(found.servers), found.partial, found.notes) == (
        1,
        (VOLUME,),
        ("MySQL in shop_data keeps the interval",),
    )
    assert found.warnings == ("PostgreSQL in shop_data can lose commits with synchronous_commit = off: set it to on",)
    pair.sql("ALTER ROLE fast SET synchronous_commit = remote_apply")
    assert (pair.survey().servers, "remote_apply" in pair.survey().warnings[0]) == ((), True)
    pair.cut_power()
    assert pair.survey().silent == (VOLUME,)
    pair.start(pair.data, "synchronous_standby_names=mine")
    assert "synchronous_standby_names of its own" in pair.survey().warnings[0]


def test_a_survey_sees_that_a_user_has_let_commits_go_on(pair):
    def reload_until(text):
        pair.sql("SELECT pg_reload_conf()")
        wait(text, SECONDS, lambda: text in (found := pair.survey()).warnings[0] and not found.servers, pause=0.1)

    settings = (file := pair.data / "postgresql.conf").read_text()
    pair.receive()
    pair.require()
    assert log_tasks.list_awaited() == {VOLUME: calls.AwaitedLog(SHOP, pair.number)}
    file.write_text(settings)
    reload_until("has lost the line")
    log_tasks.release(calls.ReleaseLog(SHOP, pair.number))
    pair.sql("ALTER SYSTEM SET synchronous_standby_names = ''")
    reload_until("synchronous_standby_names of its own")


def test_a_reload_ends_no_process_that_is_starting():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        postgres_servers.reload(Path(f"/proc/{process.pid}"))
    assert process.returncode == 0


def test_a_link_in_a_container_leads_to_no_socket_of_the_machine(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "root/run").mkdir(parents=True)
    (tmp_path / "root/var").symlink_to("/run")
    (tmp_path / "root/out").symlink_to(tmp_path)
    with socket.socket(socket.AF_UNIX) as inner, socket.socket(socket.AF_UNIX) as outer:
        for listener, path in ((inner, "root/run/socket"), (outer, "socket")):
            listener.bind(path)
            listener.listen()
        relays.connect_inside(tmp_path / "root", "/var/socket").close()
        with pytest.raises(FileNotFoundError):
            relays.connect_inside(tmp_path / "root", "/out/socket")


def test_the_password_is_in_no_variable_of_a_receiver():
    """The engine would keep it in the container's file on its disk."""
    assert postgres_servers.format_login("owner", "a:b\\c") == ({"PGUSER": "owner"}, "*:*:*:*:a\\:b\\\\c\n")
