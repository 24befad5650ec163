# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps of the main road, for any hosts. Each ends by checking all data that were ever stored.

For example::

    with Lab(tmp_path, "mine", "my-", packages="installed") as lab, prepare_road(lab) as road:
        road.install_cluster()
        road.deploy()
        road.update()
        road.read()
        road.move()
        road.reboot()
        road.fail_over()

After ``deploy`` the steps work in any order. Only faults and checks use the lab's root on the hosts.
"""

import contextlib
import json
import os
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from support.commands import done
from support.lab import PROGRAMS, Lab
from support.road import images
from support.road.user import User, create_user
from support.road.visitors import SECONDS, Traffic, Visitors
from support.wait import wait

#: The hosts' user with sudo, whom add_admin.sh makes.
ADMIN = "core"
SECRETS = {"DB_PASSWORD": "password-of-the-database", "SECRET_KEY": "key-of-the-cookies"}
#: The replicas that run all the time, by service.
RUNNING = ["db", "redis", "web", "web", "worker"]
_SETTINGS = "[defaults]\ninventory = inventory.yml\n[ssh_connection]\npipelining = True\n"
# Old replicas write no such column, so it may be null.
_MIGRATION = """from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("gallery", "{before}")]
    operations = [migrations.RunSQL("ALTER TABLE gallery_picture ADD COLUMN added_in_{version} text")]
"""


@dataclass
class Road:
    """The user's copy of examples/gallery, and the cluster that runs it.

    :ivar files: the compose files, in the folder ``project``
    :ivar version: what the application answers since the last deployment that succeeded
    """

    lab: Lab
    user: User
    visitors: Visitors
    files: list[str] = field(default_factory=lambda: ["compose.yaml", "compose.override.yaml"])
    version: str = "1"
    _edits: int = 1

    @property
    def project(self) -> Path:
        return self.user.home / "gallery"

    # -- the user's commands

    def play(self, name: str, *more: str, fails: bool = False, **variables: Any) -> str:
        """Run a playbook of the installed collection, such as "site", and return its output."""
        given = json.dumps({**self.lab.extra_vars, **variables})
        return self.user.run("ansible-playbook", f"flotilla.cluster.{name}", *more, "-e", given, fails=fails)

    def flotilla(self, *words: str, stdin: str = "", fails: bool = False) -> str:
        """Run the installed command in the project's folder, and return its output."""
        files = (f"--file={name}" for name in self.files)
        return self.user.run("flotilla", *files, *words, cwd=self.project, stdin=stdin, fails=fails)

    def up(self, fails: bool = False) -> str:
        """Deploy the project's folder as it is, and return the output."""
        return self.flotilla("up", "--wait", "--monitor=1", fails=fails)

    def query(self, statement: str) -> str:
        """Return the result of SQL, which goes to psql as the input of ``flotilla exec``."""
        psql = ("psql", "--username=postgres", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1")
        return self.flotilla("exec", "db", *psql, stdin=statement).strip()

    def list_replicas(self) -> list[dict[str, str]]:
        """Return the records of ``flotilla ps``."""
        return list(json.loads(self.flotilla("ps", "--format=json")))

    def inspect_volume(self) -> dict[str, Any]:
        """Return the record of the database's volume, with ``machine``, ``standby`` and ``last_standby_copy``."""
        return dict(json.loads(self.flotilla("volume", "inspect", "gallery_db"))[0])

    def edit(self, migration: bool = False) -> str:
        """Give the code a new version, perhaps with a migration that adds a column, and return that version."""
        self._edits += 1
        code, version = self.project / "app/gallery", str(self._edits)
        self.user.write(code / "__init__.py", f'VERSION = "{version}"\n')
        if migration:
            text = _MIGRATION.format(before=max(code.glob("migrations/0*.py")).stem, version=version)
            self.user.write(code / f"migrations/{self._edits:04}_column.py", text)
        return version

    # -- checks

    def check(self, hosts: list[str] | None = None) -> None:
        """Wait until all replicas run and these hosts (by default all) serve the version; then require all data."""
        hosts = hosts or self.lab.hosts

        def is_running() -> bool:
            replicas = self.list_replicas()
            running = [one["service"] for one in replicas if one["state"] == "running" and one["machine"] in hosts]
            assert sorted(name for name in running if name in RUNNING) == RUNNING, replicas
            # ps lists a timer only while it does not work
            assert not [one for one in replicas if one["unit"].endswith(".timer")], replicas
            return True

        wait("all replicas", SECONDS, is_running, pause=2)
        answers = lambda: {self.visitors.ask_version(host) for host in hosts * 4}  # noqa: E731
        wait(f"version {self.version} from {hosts}", SECONDS, lambda: answers() == {self.version}, pause=1)
        self.visitors.check(hosts)

    def await_standby_copy(self) -> str:
        """Return the standby's host once it has all that was written until now."""
        now = time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(time.time() + 1))
        wait("a newer standby copy", SECONDS, lambda: self.inspect_volume()["last_standby_copy"] >= now, pause=2)
        return self.await_standby()

    def await_standby(self) -> str:
        """Return the standby's host once a failover would work, which takes a moment after a restore or a reboot."""
        return str(wait("a standby", SECONDS, lambda: self.inspect_volume()["standby"], pause=2))

    # -- steps

    def install_cluster(self, **variables: Any) -> str:
        """Run site.yml, and return its output."""
        return self.play("site", **variables)

    def load_images(self) -> None:
        """Stand in for a registry. Each image goes to one machine; the cluster has to copy them to the others."""
        builder = self.lab.hosts[0]  # the first by name
        loads = [(builder, images.pack_base(), images.BASE, ("ENV PATH=/usr/sbin:/usr/bin",))]
        loads += [(self.lab.hosts[-1], images.pack_servers(), *server) for server in images.SERVERS.items()]
        for host, archive, name, changes in loads:
            command = shlex.join(["docker", "import", *(f"--change={change}" for change in changes), "-", name])
            with archive.open("rb") as stream:
                subprocess.run([*self.lab.ssh(host), command], stdin=stream, check=True, timeout=SECONDS)

    def deploy(self) -> None:
        """Build and deploy the application for the first time."""
        self.load_images()
        self.up()
        self.check()

    def update(self) -> Traffic:
        """Deploy new code with a migration while visitors come, none of whose requests may fail."""
        old, new = self.version, self.edit(migration=True)
        with self.visitors.keep_visiting() as traffic:
            self.up()
        self.version = new
        assert (traffic.failures, traffic.versions) == ([], {old, new})
        assert self.query(f"SELECT count(added_in_{new}) FROM gallery_picture") == "0"
        self.check()
        return traffic

    def read(self) -> None:
        """Read the newest lines of a log, run commands in containers, and copy the uploads out."""
        numbers = [self.visitors.upload(self.lab.hosts[0]) for _ in range(6)]
        tail = lambda *period: self.flotilla("logs", "--tail=2", *period, "web")  # noqa: E731
        wait("the last upload in the log", SECONDS, lambda: f"stored picture {numbers[-1]}\n" in tail(), pause=1)
        assert tail("--since=1h") == tail("--until=2100-01-01") == tail()
        assert f"stored picture {numbers[0]}\n" not in tail()

        assert self.flotilla("exec", "web", "id", "-un") == "gallery\n"
        stored = set(map(int, self.query("SELECT id FROM gallery_picture").split()))
        assert stored >= self.visitors.pictures.keys()
        assert self.flotilla("run", "--rm", "nightly").endswith(f": {len(stored)} pictures\n")

        copy = self.user.home / "uploads"
        self.flotilla("volume", "cp", "gallery_uploads:", str(copy))
        assert {path.read_bytes() for path in copy.glob("originals/*")} >= {*self.visitors.pictures.values()}
        shutil.rmtree(copy)
        self.check()

    def run_nightly_job(self) -> None:
        """Start what the job's timer would start at 03:30, and require its row and its line in the log."""
        timers = self.lab.on_all("systemctl list-timers --no-legend 'gallery-nightly*'")
        ((host, timer),) = ((host, line) for host, line in timers.items() if line.strip())
        assert " 03:30:00 " in timer
        before = int(self.query("SELECT count(*) FROM gallery_report"))
        self.lab.on(host, f"systemctl start {timer.split()[-1]}")
        wait("the job's row", SECONDS, lambda: int(self.query("SELECT count(*) FROM gallery_report")) > before, pause=1)
        line = self.query("SELECT format('report %s: %s pictures', id, pictures) FROM gallery_report ORDER BY -id")
        wait("the job's line", SECONDS, lambda: line.splitlines()[0] in self.flotilla("logs", "nightly"), pause=1)

    def move(self, target: str = "") -> None:
        """Move the data to a host; by default to one that has neither them nor their standby copy."""
        volume = self.inspect_volume()
        target = target or self.lab.others(volume["machine"], self.await_standby())[0]
        self.flotilla("volume", "move", "gallery_db", target)
        self.check()
        assert {one["machine"] for one in self.list_replicas() if one["service"] in RUNNING} == {target}

    def reboot(self, *hosts: str) -> None:
        """Reboot hosts with reboot.yml; by default the one that has the data."""
        hosts = hosts or (self.inspect_volume()["machine"],)
        started = "systemctl show --property=UserspaceTimestampMonotonic"
        before = self.lab.on_all(started)
        self.play("reboot", f"--limit={','.join(hosts)}", reboot_always=True)
        assert {host for host, since in self.lab.on_all(started).items() if since != before[host]} == {*hosts}
        # when the play ends, the application is up
        assert {self.visitors.ask_version(host) for host in self.lab.others(*hosts) or hosts} == {self.version}
        self.check()

    def fail_over(self) -> str:
        """Cut the power of the host that has the data, and switch it on after the failover. Returns that host."""
        standby, dead = self.await_standby_copy(), self.inspect_volume()["machine"]
        self.lab.kill(dead)
        try:
            self.check(self.lab.others(dead))
            assert self.inspect_volume()["machine"] == standby
        finally:
            self.lab.revive()
        # The host comes back with its old data, which lack the uploads of that check.
        self.check()
        assert self.lab.on(dead, "docker ps --quiet --filter name=gallery-db") == ""
        return str(dead)


def _write_inventory(lab: Lab, user: User) -> None:
    """Give the user the lab's hosts and variables, its key as ~/.ssh/id_ed25519, and its secrets if it has any yet."""
    listing = (str(PROGRAMS / "ansible-inventory"), f"--inventory={lab.inventory}", "--list")
    listed = json.loads(done(*listing, timeout=SECONDS, ANSIBLE_FORCE_COLOR="false")[0])
    hosts = listed["_meta"]["hostvars"]
    if (secrets := Path(hosts[lab.hosts[0]]["pki_directory"])).exists():
        shutil.copytree(secrets, user.home / ".pki/flotilla", ignore=shutil.ignore_patterns("fleetctl.conf"))
    dropped = ("ansible_ssh_", "ansible_control_", "pki_directory", "molecule_", "flotilla_")
    for name, variables in hosts.items():
        hosts[name] = {key: value for key, value in variables.items() if not key.startswith(dropped)}
        hosts[name] |= {"ansible_user": ADMIN, "ansible_become": True}
        if bundle := variables.get("bootstrap_bundle"):  # the checkout may be closed to the user
            hosts[name]["bootstrap_bundle"] = str(user.home / "bundle")
            shutil.copytree(bundle, user.home / "bundle", dirs_exist_ok=True)
    groups = {name: {"hosts": dict.fromkeys(listed[name]["hosts"])} for name in ("etcd", "machines")}
    (user.home / "inventory.yml").write_text(json.dumps({"all": {"hosts": hosts}, **groups}, indent=1))
    (user.home / "ansible.cfg").write_text(_SETTINGS)
    (user.home / ".ssh").mkdir(mode=0o700)
    for name in ("id_ed25519", "known_hosts"):
        shutil.copy(lab.ssh_config.with_name(name), user.home / ".ssh")


@contextlib.contextmanager
def prepare_road(lab: Lab, standby: str = "10s") -> Iterator[Road]:
    """Make the local user and the hosts' user with sudo, and copy the example out of the installed collection.

    :arg standby: the interval of standby copies, in place of the example's minute, for which a failover would wait
    """
    lab.on_all("sh -s", stdin=Path(__file__).with_name("add_admin.sh").read_text())
    with create_user() as user:
        road = Road(lab, user, Visitors(lab))
        _write_inventory(lab, user)
        installed = user.home / ".ansible/collections/ansible_collections/flotilla/cluster"
        shutil.copytree(installed / "examples/gallery", road.project)
        for file in road.project.glob("*.yaml"):
            file.write_text(file.read_text().replace("standby: 1m", f"standby: {standby}"))
        variables = {**SECRETS, "BASE": images.BASE}
        (road.project / ".env").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))
        user.environment["FLEETCTL_CLUSTER"] = os.fspath(user.home / ".pki/flotilla/fleetctl.conf")
        user.own(user.home)
        yield road
