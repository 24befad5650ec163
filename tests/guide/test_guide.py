# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs docs/guide.md from its first block to its last, as a user without root. The drill goes on with a total loss.

Only what needs the internet is replaced: addresses, DNS, the registry, the CA, the storage and the chat.
"""

import http.client
import json
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import yaml
from support import pebble
from support.backup_server import serve_backups
from support.commands import ROOT
from support.lab import DISTRIBUTION_ETCD, Lab, unchanged
from support.road import images
from support.road.user import User, create_user
from support.wait import wait

BLOCK = re.compile(r"^```(yaml|console)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
BLOCKS = BLOCK.findall((ROOT / "docs/guide.md").read_text())
#: The commands of the first block of that page.
RECOVERY = re.findall(r"(?m)^\$ (.*)", BLOCK.findall((ROOT / "docs/disaster-recovery.md").read_text())[0][1])
#: What docs/install.md and the test have put into the reader's home, and what a new computer gets in the same way.
INSTALLED = ("venv", ".passwd", ".group", ".ansible", "collections")
HOST, PASSWORD, SECONDS = "shop.example", "what the reader types", 600
#: The reader's old database, as pg_dump prints it.
OLD_VISITS = 41
DUMP = "CREATE TABLE public.visits (n serial);\nCOPY public.visits (n) FROM stdin;\n" + "1\n" * OLD_VISITS + "\\.\n"
#: The reader's own application, which counts its visitors in the database.
SOURCES = {
    "Dockerfile": """FROM localhost/base:1
COPY visit /www/cgi-bin/
RUN chmod 755 /www/cgi-bin/visit
CMD ["httpd", "-f", "-p", "8000", "-h", "/www"]
STOPSIGNAL SIGKILL
""",
    "visit": """#!/bin/sh
printf 'Content-Type: text/plain\\n\\n'
psql -qAt "$DATABASE_URL" -c 'CREATE TABLE IF NOT EXISTS visits (n serial)' \\
    -c 'INSERT INTO visits DEFAULT VALUES' -c 'SELECT count(*) FROM visits'
""",
}


def merge(old: Any, new: Any) -> Any:
    """Return a file's content with what a block adds to it."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    return {**old, **{key: merge(old.get(key), value) for key, value in new.items()}}


@contextmanager
def serve_hooks(address: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the URL of a stand-in for the chat service and the monitor, and the paths that were requested."""
    paths: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            paths.append(self.path)
            self.send_response(204)
            self.end_headers()

        do_POST = do_GET

    with ThreadingHTTPServer((address, 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://{address}:{server.server_port}", paths
        finally:
            server.shutdown()


@dataclass
class Reader:
    """Follows the guide. ``texts`` maps what it says to what stands in for that."""

    lab: Lab
    user: User
    authority: pebble.Authority
    texts: dict[str, str]
    visits: int = OLD_VISITS
    _shell: list[str] = field(default_factory=list)

    def add_visit(self, host: str) -> int:
        """Return the number of visits that a machine gives by HTTPS, with this one."""
        trust = ssl.create_default_context(cafile=self.authority.roots)
        with closing(http.client.HTTPConnection(HOST)) as connection:
            connection.sock = socket.create_connection((self.lab.address(host), 443), timeout=60)
            connection.sock = trust.wrap_socket(connection.sock, server_hostname=HOST)
            connection.request("GET", "/cgi-bin/visit")
            return int(connection.getresponse().read())

    def visit(self, host: str) -> None:
        """Require that a machine serves the application, with all visits so far."""
        count = self.add_visit(host)
        assert count > self.visits
        self.visits = count

    def _edit(self, name: str, block: str) -> None:
        path = self.user.home / name
        content = merge(yaml.safe_load(path.read_text()) if path.exists() else {}, yaml.safe_load(block))
        if "x-flotilla" in content:
            content["x-flotilla"]["web"]["acme"]["directory_url"] = self.authority.url
        self.user.write(path, json.dumps(content))

    def _run(self, line: str, **variables: str) -> str:
        user = replace(self.user, environment={**self.user.environment, **variables})
        # without a terminal, prompts read the input
        return user.run("setsid", "--wait", "sh", "-ec", line, stdin=f"{PASSWORD}\n")

    def follow(self, kind: str, block: str) -> None:
        """Edit the file that a block names, run its commands, or run the job of its workflow."""
        for said, meant in self.texts.items():
            block = block.replace(said, meant)
        if kind == "console":
            for line in re.findall(r"(?m)^\$ (.*)", block):
                print(line, self._run("\n".join([*self._shell, line])), sep="\n")
                self._shell += [line] * line.startswith("cd ")
        elif match := re.match(r"# ~/(\S+)", block):
            self._edit(match[1], block)
        else:
            key = (self.user.home / "ci.key").read_text()
            (self.user.home / ".ssh").rename(self.user.home / "ssh")  # a job has no ssh key
            self.user.write(self.user.home / "shop/visit", f"{SOURCES['visit']}# a new commit\n")
            (step,) = yaml.safe_load(block)
            assert list(step["env"]) == ["FLEETCTL_ACCESS_KEY"]
            print(self._run(f"cd shop; {step['run']}", FLEETCTL_ACCESS_KEY=key))
            (self.user.home / "ssh").rename(self.user.home / ".ssh")

    def run(self, line: str) -> str:
        return self._run("\n".join([*self._shell, line]))

    def flotilla(self, words: str) -> str:
        return self.run(f"flotilla {words}")

    def type(self, line: str) -> None:
        """Run a command at a terminal, and answer its questions with what the reader has kept."""
        answers = dict.fromkeys(("Vault password: ", "BACKUP_PASSWORD: ", "STORAGE_KEY: "), PASSWORD)
        answers |= {"Restore? [y/N] ": "y", "[y/N] ": "n"}
        print(line, self.user.converse("sh", "-ec", "\n".join([*self._shell, line]), answers=answers), sep="\n")


def prepare(lab: Lab, user: User) -> None:
    """Give the reader an application, the dump of its database, and a source of etcd."""
    (user.home / "shop.sql").write_text(DUMP)
    for name in ("shop", "shop/group_vars"):
        (user.home / name).mkdir(mode=0o700, parents=True)
    for name, text in SOURCES.items():
        (user.home / "shop" / name).write_text(text)
    of_etcd = {name: value for name, value in lab.variables.items() if name.startswith("etcd_")} or DISTRIBUTION_ETCD
    if archive := of_etcd.get("etcd_release_url"):  # its folder may be closed to the user
        of_etcd["etcd_release_url"] = shutil.copy(archive, user.home / "venv")
    (user.home / "shop/group_vars/all.json").write_text(json.dumps(of_etcd))
    user.own(user.home)


def connect(lab: Lab, user: User, authority: pebble.Authority) -> None:
    """Give the reader ssh to new machines, and those the internet."""
    (user.home / ".ssh").mkdir(mode=0o700)
    for name in ("id_ed25519", "known_hosts"):
        shutil.copy(lab.ssh_config.with_name(name), user.home / ".ssh")
    user.own(user.home / ".ssh")
    lab.on_all(
        "cat >/usr/local/share/ca-certificates/pebble.crt; update-ca-certificates", stdin=authority.trusted.read_text()
    )
    authority.lead_to(lab.addresses[0])
    lab.on_all(f"echo {lab.addresses[0]} {HOST} >>/etc/hosts")


def load_images(lab: Lab, host: str) -> None:
    """Stand in for a registry, once a machine has an engine."""
    for name, changes in (("postgres:17", images.SERVERS["postgres:17"]), ("localhost/base:1", ("ENV PATH=/usr/bin",))):
        command = shlex.join(["docker", "import", *(f"--change={one}" for one in changes), "-", name])
        with images.pack_servers().open("rb") as archive:
            subprocess.run([*lab.ssh(host), command], stdin=archive, check=True, timeout=SECONDS)


@contextmanager
def follow_guide(tmp_path: Path) -> Iterator[Reader]:
    """Yield the reader at the guide's end."""
    with (
        Lab(tmp_path, "guide", "guide-", packages="installed") as lab,
        create_user() as user,
        pebble.authority(lab.gateway, tmp_path) as authority,
        serve_backups(lab, tmp_path / "backups") as backups,
        serve_hooks(lab.gateway) as (hooks, requested),
    ):
        prepare(lab, user)
        connect(lab, user, authority)
        texts = {f"192.0.2.1{number}": address for number, address in enumerate(lab.addresses, 1)}
        texts |= {"s3:https://storage.example/backups": backups.settings["target"]}
        texts |= dict.fromkeys(("https://chat.example", "https://monitor.example"), hooks)
        reader = Reader(lab, user, authority, texts)
        has_image = has_route = False
        for kind, block in BLOCKS:
            if "flotilla up" in block and not has_image:
                for host in lab.hosts:
                    load_images(lab, host)
                has_image = True
            reader.follow(kind, block)
            has_route = has_route or "listen: [" in block
            if "flotilla up" in block and has_route:
                wait("a visit", 120, lambda: reader.visit(lab.hosts[0]) is None, pause=1)

        assert {path.split("/")[1] for path in requested} == {"hooks", "ping"}
        assert json.loads(reader.flotilla("history --format=json"))[-1]["author"] == "ci"
        assert list((backups.folder / "shop/snapshots").iterdir())
        yield reader


def lose_the_databases_machine(reader: Reader) -> None:
    def inspect() -> dict[str, Any]:
        return dict(json.loads(reader.flotilla("volume inspect shop_data"))[0])

    wait("the standby", SECONDS, lambda: inspect()["loses_no_commit"], pause=2)
    before = inspect()
    for _visit in range(10):  # only the log has these, and they are more than requests that get no answer could add
        reader.visit(before["machine"])
    reader.lab.kill(before["machine"])
    # the first answer counts, as each further try would make up for a lost row
    count = wait("a visit elsewhere", SECONDS, lambda: reader.add_visit(before["standby"]), pause=2)
    assert count > reader.visits, "the failover has lost acknowledged rows"
    reader.visits = count
    assert f"machine {before['machine']} is gone" in reader.flotilla("status || :")


def test_the_guide_leads_to_an_application_that_survives_its_machine(tmp_path: Path) -> None:
    with follow_guide(tmp_path) as reader:
        lose_the_databases_machine(reader)


def spend_a_night(reader: Reader) -> None:
    """Have the cluster do now what it does unasked each night, and run site.yml in the morning."""
    reader.flotilla("backup")
    reader.lab.on_all(
        "systemctl is-active flotilla-etcd-snapshot.timer && systemctl start flotilla-etcd-snapshot.service"
    )
    assert unchanged(reader.run(RECOVERY[0]))
    (copy,) = (reader.user.home / "shop").rglob("*.snapshot")
    assert copy.stat().st_mode & 0o777 == 0o600


def lose_everything(reader: Reader, kept: Path) -> None:
    """Replace all machines, and all that the reader has on the computer but for what is in git."""
    lab, user = reader.lab, reader.user
    commit = "git init -q && git add -A && git -c user.name=Ada -c user.email=ada@shop.example commit -qm All"
    user.run("sh", "-ec", f"cd shop; {commit}")
    shutil.copytree(user.home / "shop/.git", kept / ".git")
    lost, addresses = set(map(lab.machine_id, lab.hosts)), lab.addresses
    lab.down()
    for path in [*user.home.iterdir(), *user.home.glob(".ansible/*")]:
        if path.name not in INSTALLED:
            shutil.rmtree(path) if path.is_dir() else path.unlink()
    lab.up()
    assert (lost & set(map(lab.machine_id, lab.hosts)), lab.addresses) == (set(), addresses)
    connect(lab, user, reader.authority)
    user.own(shutil.copytree(kept, user.home / "shop"))
    user.run("git", "-C", "shop", "checkout", ".")
    assert not [path for name in ("*.snapshot", "fleetctl.conf") for path in (user.home / "shop").rglob(name)]


def test_the_drill_three_commands_bring_it_back_after_a_total_loss(tmp_path: Path) -> None:
    show = "exec -T web sh -c 'echo $DATABASE_URL; cat /www/cgi-bin/visit'"
    with follow_guide(tmp_path) as reader:
        lab, saved_visits, before = reader.lab, reader.visits, reader.flotilla(show)
        assert re.search(r"postgres:\w{32,}@db.*# a new commit", before, re.DOTALL)
        spend_a_night(reader)
        lose_the_databases_machine(reader)
        lose_everything(reader, tmp_path / "git")

        set_up, restore, deploy = RECOVERY
        reader.type(set_up)
        for host in lab.hosts:
            load_images(lab, host)
        reader.type(restore)
        reader.type(deploy)

        reader.visits = saved_visits
        wait("a visit", 120, lambda: reader.visit(lab.hosts[0]) is None, pause=1)
        assert reader.flotilla(show) == before
        assert "up to date" in reader.flotilla("up")
        reader.flotilla("backup")
