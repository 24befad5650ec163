# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine's calls about PostgreSQL's password and version, and the dumps of docs/database.md, with real servers.

They are conda-forge's versions 16 and 18. A script in place of docker runs them on this machine.
"""

import json
import os
import shutil
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest
from support import conda
from support import database_page as page
from support.wait import wait
from test_postgres_stream import NOBODY, SECONDS

from flotilla.messages import database_calls as calls
from flotilla.messages.errors import CtlError
from flotilla.messages.image_names import format_kept_name
from flotilla.messages.machine_requests import Image
from flotilla.messages.protection import RestoredVolume, RestorePlan, SavedVolume
from flotilla.messages.volumes import Marker, Volume
from flotilla.node import database_tasks, images, pool, storage, upgrades, volume_tasks
from flotilla.node.databases import postgres_upgrade

pytestmark = pytest.mark.root
PASSWORD = 'it\'s $ecret \\ "1"'
# An image is the folder of its programs. The container's variables are those of the test's process.
DOCKER = f"""#!/bin/bash
case $1 in
    ps) [[ $* != *flotilla.unit=* ]] || echo id ;;
    image) printf '[{{"Id": "%s", "Config": {{"Env": ["PG_MAJOR=%s", "PGDATA=/data"]}}}}]' "$4" "${{4##*-}}" ;;
    exec) shift 3; exec setsid --wait {" ".join(NOBODY)} "$@" ;;
    run) while [ "$1" != -- ]; do case $1 in --workdir=*) cd "${{1#*=}}" ;; esac; shift; done
        image=${{2#sha256:}}
        exec env -i PATH="${{image%-*}}:/usr/bin:/bin" {" ".join(NOBODY)} sh "${{@:3}}" ;;
esac
"""


class Machine:
    """It has the folder ``volume``, and runs at most one server."""

    def __init__(self, top, patch):
        self.top, self.volume, self.patch, self.server = top, top / "volume", patch, None
        self.old, self.new = conda.install("postgresql=16"), conda.install("postgresql=18")
        for name in ("bin", "state"):
            (top / name).mkdir()
        (top / "bin/docker").write_text(DOCKER)
        (top / "bin/flotilla").write_text('#!/bin/sh\n[ "$1 $2 $3" = "exec -T db" ] && shift 3 && exec "$@"\n')
        for script in (top / "bin").iterdir():
            script.chmod(0o755)
        patch.setattr(storage, "FOLDER_MARKERS", top / "markers")
        patch.setattr(volume_tasks, "STATE", top / "state")
        patch.setattr(upgrades, "output", lambda *words: "" if words[0] == "sync" else storage.output(*words))
        patch.setattr(storage.Storage, "containers", lambda _self, writable: ("db",) if self.server else ())
        patch.chdir(top)
        variables = {"PGHOST": str(top), "PGPORT": "5432", "LC_ALL": "C", "POSTGRES_USER": "shop"}
        for name, value in {**variables, "POSTGRES_PASSWORD": PASSWORD, "PGPASSWORD": PASSWORD}.items():
            patch.setenv(name, value)

    def start(self, programs, folder="."):
        self.patch.setenv("PATH", f"{self.top}/bin:{programs}:/usr/bin:/bin")
        options = ("listen_addresses=", "shared_buffers=8MB", "fsync=off")
        words = ["postgres", "-D", str(self.volume / folder), "-k", str(self.top), *(f"-c{one}" for one in options)]
        self.server = subprocess.Popen([*NOBODY, *words])
        wait("the server", SECONDS, lambda: not subprocess.call(["pg_isready", "--quiet", "-dpostgres"]), pause=0.1)

    def stop(self):
        if self.server:
            self.server.terminate()
            self.server.wait(SECONDS)
        self.server = None

    def sql(self, *statements, database="shop", user="shop", password=PASSWORD):
        words = [
            "psql",
            "-XqAt",
            "-vON_ERROR_STOP=1",
            f"-U{user}",
            f"-d{database}",
            *(f"-c{one}" for one in statements),
        ]
        variables = os.environ | {"PGPASSWORD": password, "PGCLIENTENCODING": "UTF8"}
        return subprocess.run(words, capture_output=True, text=True, check=True, env=variables).stdout.strip()

    def plan(self, old=".", new="18/docker", command=()):
        major = int((self.volume / old / "PG_VERSION").read_text())
        sides = calls.Major(major, f"{self.old}-{major}", old, command), calls.Major(18, f"{self.new}-18", new, command)
        return "shop", calls.Upgrade("db", "a", str(self.volume), *sides), "aside-1"

    def list_folders(self):
        return sorted(path.name for path in self.top.glob("volume*"))

    def describe(self):
        """Return what a change of any file in the volume would change."""
        return {path: path.stat().st_mtime_ns for path in self.volume.rglob("*")}


@pytest.fixture(scope="module")
def template():
    """A data directory that asks for a password also at its socket."""
    with tempfile.TemporaryDirectory() as name:
        os.chown(name, 65534, 65534)
        (password := Path(name, "password")).write_text(PASSWORD)
        options = ("--no-sync", "--username=shop", "--auth=scram-sha-256", f"--pwfile={password}", "--locale=C.utf8")
        subprocess.run(
            [*NOBODY, conda.install("postgresql=16") / "initdb", *options, f"{name}/data"], check=True, cwd=name
        )
        yield Path(name, "data")


@pytest.fixture
def machine(template, monkeypatch):
    with tempfile.TemporaryDirectory() as name:
        os.chown(name, 65534, 65534)
        Path(name).chmod(0o755)
        made = Machine(Path(name), monkeypatch)
        subprocess.run(["cp", "--archive", str(template), str(made.volume)], check=True)
        try:
            made.start(made.old)
            made.sql("CREATE DATABASE shop", database="postgres")
            made.sql("CREATE TABLE orders (id serial PRIMARY KEY, note text)", "INSERT INTO orders (note) VALUES ('é')")
            yield made
        finally:
            made.stop()


def test_the_pages_dump_goes_out_and_comes_in(machine):
    machine.sql("CREATE ROLE elsewhere", "ALTER TABLE orders OWNER TO elsewhere")
    (take_out,), (bring_in,) = page.TAKE_OUT, [command for command in page.BRING_IN if " exec " in command]
    subprocess.run(["sh", "-c", take_out], check=True)
    machine.sql("DROP TABLE orders", "DROP ROLE elsewhere")
    Path("today.dump").rename("shop.dump")
    subprocess.run(["sh", "-c", bring_in], check=True)
    assert machine.sql("SELECT note FROM orders") == "é"


def test_the_password_changes_and_goes_back_and_no_log_has_it(machine, monkeypatch, capfd):
    machine.sql("ALTER SYSTEM SET log_statement = 'all'")
    machine.stop()
    machine.start(machine.old)
    secrets = {"secrets": {"PW": {"value": "canary ' :x"}}, "previous": {"PW": {"value": PASSWORD}}}
    files, call = {"f": json.dumps(secrets)}, calls.SetPassword("db", "f", ("PW",))
    (file := machine.top / "secret").write_text("canary ' :x\n")
    monkeypatch.setenv("POSTGRES_PASSWORD_FILE", str(file))
    with pytest.raises(CtlError, match="password authentication failed"):
        database_tasks.set_password({}, calls.SetPassword("db"))
    for _repetition in range(2):
        database_tasks.set_password(files, call)
    assert machine.sql("SELECT 1", password="canary ' :x") == "1"
    with pytest.raises(subprocess.CalledProcessError):
        machine.sql("SELECT 1")
    monkeypatch.delenv("POSTGRES_PASSWORD_FILE")
    database_tasks.set_password(files, call)
    assert machine.sql("SELECT 1") == "1"
    log = capfd.readouterr().err
    assert ("ALTER USER" in log, "canary" in log) == (True, False)

    machine.stop()
    monkeypatch.setattr(database_tasks, "PASSWORD_SECONDS", 0.5)
    with pytest.raises(CtlError, match="has not answered"):
        database_tasks.set_password(files, call)


def test_an_upgrade_brings_all_over_and_each_step_may_be_repeated_or_undone(machine):
    machine.sql(
        "CREATE ROLE reader LOGIN PASSWORD 'its own'",
        "GRANT SELECT ON orders TO reader",
        "CREATE EXTENSION pg_trgm",
        "SELECT lo_from_bytea(7777, 'large')",
        "CREATE DATABASE latin TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'",
        "ALTER SYSTEM SET work_mem = '7MB'",
        "ALTER DATABASE shop SET statement_timeout = '1h'",
        # as a later minor release stores it
        "UPDATE pg_attribute SET attoptions = '{pg_attver=1,n_distinct=5}' WHERE attrelid = 'orders'::regclass"
        " AND attnum = 1",
        # a row that looks like the line which is left out
        "CREATE TABLE lines AS SELECT 'CREATE ROLE \"shop\";' AS line",
    )
    question = (
        *("SELECT * FROM orders, lines", "SELECT last_value, lo_get(7777), similarity('a', 'a') FROM orders_id_seq"),
        *("SHOW work_mem", "SHOW statement_timeout", "SHOW max_connections"),
        "SELECT datname, encoding, datcollate FROM pg_database ORDER BY 1",
        "SELECT attname FROM pg_attribute WHERE 'n_distinct=5' = ANY(attoptions)",
    )
    (machine.volume / "mine.conf").write_text("max_connections = 33\n")
    with (machine.volume / "postgresql.conf").open("a") as file:
        file.write("include 'mine.conf'\n")
    machine.stop()
    machine.start(machine.old)
    answer, plan = (
        machine.sql(*question),
        machine.plan(command=("postgres", "-c", "shared_preload_libraries=auto_explain")),
    )
    found = upgrades.read_majors(calls.ReadMajors((plan[1].new.image,), (str(machine.volume), "/missing")))
    assert found.images == {plan[1].new.image: calls.ServerImage(18, "/data")}
    assert found.data == {str(machine.volume): {".": plan[1].old.number}}
    restore = RestorePlan(volumes=(RestoredVolume(Volume(str(machine.volume), "a"), SavedVolume("any", "a")),))
    (staged := storage.Storage(str(machine.volume)).incoming().create() / "pg/global").mkdir(parents=True)
    (staged / "pg_control").touch()
    (staged.parent / "PG_VERSION").write_text("15\n")
    assert upgrades.read_majors(calls.ReadMajors((), (), restore)).data == {str(machine.volume): {"pg": 15}}
    shutil.rmtree(staged.parents[1])
    upgrades.check(calls.CheckUpgrade(*plan))
    with pytest.raises(CtlError, match="stop that first"):
        upgrades.convert(calls.ConvertData(*plan))
    machine.stop()
    (own := storage.Storage(str(machine.volume))).mark(Marker(3))
    files = machine.describe()
    for _repetition in range(2):
        upgrades.convert(calls.ConvertData(*plan))
        upgrades.install(calls.InstallUpgrade(*plan))
    assert (machine.list_folders(), own.marker().generation) == (["volume", "volume.aside-1"], 3)
    assert storage.Storage(f"{machine.volume}.aside-1").marker().record.copy_of == str(machine.volume)

    machine.start(machine.new, "18/docker")
    assert (machine.sql(*question), machine.sql("SHOW server_version")[:2]) == (answer, "18")
    assert machine.sql("SELECT count(*) FROM orders", user="reader", password="its own") == "1"
    with pytest.raises(subprocess.CalledProcessError):
        machine.sql("SELECT 1", password="no trust is left")
    with pytest.raises(CtlError, match="stop that first"):
        upgrades.undo(calls.UndoUpgrade(*plan))
    machine.stop()
    for _repetition in range(2):
        upgrades.undo(calls.UndoUpgrade(*plan))
    assert machine.describe() == files


def test_the_copy_of_a_running_server_in_a_subfolder_keeps_its_rows_and_its_neighbours(machine):
    machine.sql("CHECKPOINT", "INSERT INTO orders (note) VALUES ('only in the log')")
    (copy := machine.top / "copy/old").mkdir(parents=True)
    subprocess.run(["cp", "--archive", str(machine.volume), str(copy / "pg")], check=True)
    machine.stop()
    shutil.rmtree(machine.volume)
    copy.parent.rename(machine.volume)
    (machine.volume / "old/.notes").write_text("kept")
    plan = machine.plan("old/pg", "old/pg")
    upgrades.convert(calls.ConvertData(*plan))
    upgrades.install(calls.InstallUpgrade(*plan))
    machine.start(machine.new, "old/pg")
    assert (machine.sql("SELECT count(*) FROM orders"), (machine.volume / "old/.notes").read_text()) == ("2", "kept")


@pytest.mark.parametrize(
    ("statement", "why"),
    [
        ("CREATE EXTENSION adminpack", 'does not take the data: ERROR: +extension "adminpack" is not available'),
        ("ALTER SYSTEM SET old_snapshot_threshold = -1", 'unrecognized configuration parameter "old_snapshot_thr'),
        ("CREATE DATABASE closed ALLOW_CONNECTIONS false", "closed allows no connections"),
        ("ALTER SYSTEM SET shared_preload_libraries = absent", 'does not start on a copy of the data: .*"absent"'),
    ],
    ids=["extension", "setting", "closed", "library"],
)
def test_a_conversion_that_fails_says_why_and_leaves_the_volume_untouched(machine, statement, why):
    machine.sql(statement)
    machine.stop()
    files, plan = machine.describe(), machine.plan()
    with pytest.raises(CtlError, match=why):
        upgrades.convert(calls.ConvertData(*plan))
    with pytest.raises(CtlError, match="has no data of version 18"):
        upgrades.install(calls.InstallUpgrade(*plan))
    upgrades.undo(calls.UndoUpgrade(*plan))
    assert (machine.describe(), machine.list_folders()) == (files, ["volume"])


def test_what_rules_an_upgrade_out_is_found_while_the_server_runs(machine, monkeypatch):
    application, upgrade, label = machine.plan()
    with pytest.raises(CtlError, match="has no data of version 12"):
        upgrades.check(calls.CheckUpgrade(application, replace(upgrade, old=replace(upgrade.old, number=12)), label))
    monkeypatch.setattr(pool, "measure_room", lambda _folder: 1 << 20)
    with pytest.raises(CtlError, match="make room"):
        upgrades.check(calls.CheckUpgrade(application, upgrade, label))
    (machine.volume / "pg_tblspc/16500").symlink_to("/elsewhere")
    with pytest.raises(CtlError, match="it has tablespaces"):
        upgrades.check(calls.CheckUpgrade(application, upgrade, label))


def test_a_loaded_image_tells_its_version_before_it_has_its_pinned_name(monkeypatch):
    known = {"Id": "1f", "Config": {"Env": ["PG_MAJOR=18", "PGDATA=/data"]}}
    pinned = format_kept_name("postgres:18", Image.from_inspection(known).content)
    monkeypatch.setattr(images, "images", lambda _names: {})
    monkeypatch.setattr(images, "_inspect_all", lambda: [{"Id": "2e"}, known])
    monkeypatch.setattr(images, "inspect", {"sha256:1f": known}.__getitem__)
    found = upgrades.read_majors(calls.ReadMajors((pinned, "absent"), ()))
    assert found.images == {pinned: calls.ServerImage(18, "/data")}


def test_only_the_options_that_a_dump_needs_are_passed_on():
    command = (
        "postgres",
        "-c",
        "shared_preload_libraries=a,b",
        "--cron.database_name=x",
        "-cport=1",
        "config_file=/a.b=",
    )
    assert postgres_upgrade.choose_options(command) == ["--shared_preload_libraries=a,b", "--cron.database_name=x"]
