# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Commands share a login, with OpenSSH's own client and server."""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingUnixStreamServer

import pytest
from ctl_runner import FLEET
from support import ssh_server
from support.wait import wait

from flotilla.cli.fleetctl.main import read_words
from flotilla.client import shared_tunnel
from flotilla.client.private_folder import find_private_folder
from flotilla.client.session import Session
from flotilla.messages.errors import UnreachableError


class Api(BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b'HTTP/1.0 200 OK\r\n\r\n{"machines": []}')


class Gate:
    """An sshd with a fleetd behind it, and a user who may log in."""

    def __init__(self, folder, port):
        self.folder, self.port = folder, port
        self.trust(folder / "host.pub")
        self.configure()

    def trust(self, key):
        (self.folder / "known").write_text(f"[127.0.0.1]:{self.port} {key.read_text()}")

    def configure(self, *lines):
        usual = [f"User {ssh_server.USER}", f"IdentityFile {self.folder}/id", f"UserKnownHostsFile {self.folder}/known"]
        (self.folder / "config").write_text("\n".join([*lines, *usual]))

    def list_words(self, *more):
        way = [f"--tunnel=127.0.0.1:{self.port}", f"--ssh-options=-F {self.folder}/config"]
        return [*way, f"--endpoint=unix://{self.folder}/api", *more, "list-machines"]

    def open(self, *more):
        return closing(Session(read_words(self.list_words(*more))[1]))

    def ask(self, *more):
        """Make a request, and return the path of the socket that it has used."""
        with self.open(*more) as session:
            assert session.client.machines() == []
            return session.client.endpoint.via

    def list_masters(self):
        """Return the ids of the ssh processes that have logged in here."""
        found = []
        for path in [*self.folder.glob("flotilla-*/ssh/????????/c"), self.folder / "own"]:
            with suppress(OSError):
                said = subprocess.run(["ssh", "-F/dev/null", f"-S{path}", "-Ocheck", "a"], capture_output=True).stderr
                found += [int(said.partition(b"pid=")[2].partition(b")")[0])] if b"pid=" in said else []
        return found


@pytest.fixture
def gate(monkeypatch):
    with tempfile.TemporaryDirectory(dir="/tmp") as place:
        folder = Path(place)
        monkeypatch.setenv("XDG_RUNTIME_DIR", place)
        monkeypatch.setenv("HOME", f"/nonexistent/{'long' * 40}")
        monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
        ssh_server.make_key(folder / "host")
        (folder / "allowed").write_text(ssh_server.make_key(folder / "id")[1])
        with (
            ThreadingUnixStreamServer(f"{place}/api", Api) as api,
            ssh_server.serve_sftp(folder / "host", folder / "allowed") as port,
        ):
            api.daemon_threads = True
            threading.Thread(target=api.serve_forever, args=(0.02,)).start()
            gate = Gate(folder, port)
            try:
                yield gate
            finally:
                for pid in gate.list_masters():
                    os.kill(pid, signal.SIGTERM)
                api.shutdown()


def test_commands_share_a_login_which_holds_no_pipe(gate):
    words = [
        sys.executable,
        "-m",
        "flotilla.cli.fleetctl.main",
        *gate.list_words(f"--ssh-options=-vF {gate.folder}/config"),
    ]
    environment = {**os.environ, "PYTHONPATH": str(FLEET)}
    said = [subprocess.run(words, env=environment, input=b"", capture_output=True, timeout=60) for _ in range(2)]
    assert [(one.returncode, b"Authenticated to" in one.stderr) for one in said] == [(0, True), (0, False)]
    assert len(gate.list_masters()) == 1


def test_commands_that_start_together(gate):
    with ThreadPoolExecutor() as pool:
        used = [*pool.map(lambda _number: gate.ask(), range(3))]
    assert gate.ask() in used


def test_another_user_key_or_host_key_is_not_hidden(gate, capfd):
    gate.ask()
    with pytest.raises(UnreachableError, match="status 255"):
        gate.ask("--ssh-username=somebody")
    assert "Permission denied" in capfd.readouterr().err
    own, other = (gate.folder / "id").read_text(), ssh_server.make_key(gate.folder / "other")[0]
    (gate.folder / "id.pub").unlink()
    (gate.folder / "id").write_text(other)
    with pytest.raises(UnreachableError):
        gate.ask()
    (gate.folder / "id").write_text(own)
    gate.ask()
    gate.trust(gate.folder / "other.pub")
    with pytest.raises(UnreachableError):
        gate.ask()
    assert "Host key verification failed" in capfd.readouterr().err


def test_a_key_that_leaves_the_agent_is_not_hidden(gate, monkeypatch):
    monkeypatch.setenv("SSH_AUTH_SOCK", str(path := gate.folder / "agent"))
    with subprocess.Popen(["ssh-agent", "-D", "-a", path], stdout=subprocess.DEVNULL) as agent:
        try:
            wait("the agent", 30, lambda: not subprocess.run(["ssh-add", gate.folder / "id"]).returncode)
            (gate.folder / "id").unlink()
            assert gate.ask() == gate.ask()
            subprocess.run(["ssh-add", "-D"], check=True)
            with pytest.raises(UnreachableError):
                gate.ask()
        finally:
            agent.terminate()


def test_the_host_is_asked_again_after_some_minutes(gate, monkeypatch):
    gate.ask()
    (gate.folder / "allowed").write_text("")
    monkeypatch.setattr(shared_tunnel, "LOGIN_SECONDS", 0)
    with pytest.raises(UnreachableError):
        gate.ask()


def test_a_login_that_does_not_reach_fleetd_is_not_kept(gate):
    """As one from before the user has joined the group fleet."""
    first = gate.ask()
    (gate.folder / "api").rename(gate.folder / "away")
    with gate.open() as session:
        assert session.client.endpoint.via != first


def test_a_silent_or_killed_ssh_is_replaced_and_its_files_go(gate, monkeypatch):
    first = gate.ask()
    (pid,) = gate.list_masters()
    os.kill(pid, signal.SIGSTOP)
    try:
        assert (second := gate.ask()) != first
    finally:
        os.kill(pid, signal.SIGKILL)
    with gate.open() as session:
        assert session.client.endpoint.via == second
        os.kill(*gate.list_masters(), signal.SIGKILL)
        wait("its end", 30, lambda: session._tunnel.ended)
        monkeypatch.setattr(shared_tunnel, "_LITTER_SECONDS", -1)
        session.mend()
        assert session.client.machines() == []
    assert [os.path.exists(first), os.path.exists(second)] == [False, False]


def test_ssh_stays_while_a_command_runs_and_then_ends(gate, monkeypatch):
    monkeypatch.setattr(shared_tunnel, "IDLE_SECONDS", 2)
    with gate.open() as session:
        control = Path(session.client.endpoint.via).with_name("c")
        time.sleep(3.5)
        assert session.client.machines() == []
    wait("its end", 30, lambda: not control.exists())


def test_an_open_tunnel_is_preferred_to_a_host_that_has_failed(gate, capfd):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        hosts = f"--tunnel=127.0.0.1:{closed.getsockname()[1]},127.0.0.1:{gate.port}"
        assert gate.ask(hosts) == gate.ask(hosts)
    assert capfd.readouterr().err.count("Connection refused") == 1


def test_the_users_own_sharing_wins(gate):
    assert gate.ask(none := f"--ssh-options=-F {gate.folder}/config -o ControlPath=none") != gate.ask(none)
    assert gate.list_masters() == []
    gate.configure(f"ControlPath {gate.folder}/own", "ControlMaster auto", "ControlPersist 60")
    gate.ask()
    (gate.folder / "allowed").write_text("")
    gate.ask()
    assert len(gate.list_masters()) == 1
    assert (gate.folder / "own").exists()


def test_a_folder_that_others_could_use_is_passed_over(gate, monkeypatch):
    (second := gate.folder / "second").mkdir()
    monkeypatch.setenv("TMPDIR", str(second))
    name = f"flotilla-{os.geteuid()}"
    (gate.folder / name).symlink_to(gate.folder)
    assert find_private_folder("ssh") == f"{second}/{name}/ssh"
    (gate.folder / name).unlink()
    (gate.folder / name).mkdir()
    (gate.folder / name).chmod(0o755)
    assert find_private_folder("ssh") == f"{second}/{name}/ssh"
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(gate.folder / ("long" * 20)))
    assert find_private_folder("ssh") == f"{second}/{name}/ssh"
    monkeypatch.setattr(shared_tunnel, "find_private_folder", lambda _purpose: str(gate.folder / "missing"))
    assert gate.ask() != gate.ask()
