# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""A cluster whose secrets are in git: one person creates it, and a job of ansible-runner on a clone runs it.

The job is that of AWX: another user who is not root, another path, a read-only project, and one vault password.
"""

import dataclasses
import json
import os
import pwd
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from support.commands import ROOT
from support.lab import PLAY_SECONDS, PROGRAMS, Lab, unchanged, words

PASSWORD = "the one password of the team"
USER = pwd.getpwnam("nobody")
# The user gets one capability, to read: Python and the checkout may be below /root.
AS_USER = (
    *("setpriv", f"--reuid={USER.pw_uid}", f"--regid={USER.pw_gid}", "--clear-groups", "--no-new-privs"),
    *("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search", "--securebits=+no_setuid_fixup"),
)
FIRST, SECOND = "team-01", "team-02"


@dataclasses.dataclass
class Team:
    """A repository with an inventory, and the hosts in it. The first is a member of etcd, the second only a machine."""

    lab: Lab
    first_run: str = ""

    @property
    def repository(self) -> Path:
        return self.lab.folder / "repository"

    def git(self, *arguments: str) -> str:
        command = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.org", *arguments]
        own = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        return subprocess.run(command, cwd=self.repository, env=own, capture_output=True, text=True, check=True).stdout

    def commit(self, *machines: str) -> None:
        """Commit an inventory with these machines, and all else that git takes."""
        inventory = yaml.safe_load(self.lab.inventory.read_text())["all"]
        del inventory["vars"]["pki_directory"], inventory["vars"]["ansible_control_path_dir"]
        inventory["hosts"] = {name: inventory["hosts"][name] for name in machines}
        inventory["children"] = {"etcd": {"hosts": {FIRST: {}}}, "machines": {"hosts": dict.fromkeys(machines)}}
        (self.repository / "inventory.yml").write_text(yaml.safe_dump({"all": inventory}))
        (self.repository / "site.yml").write_text("- ansible.builtin.import_playbook: flotilla.cluster.site\n")
        self.git("add", "-A")
        self.git("commit", "--allow-empty", "--message", "Change the cluster")

    def found(self) -> None:
        """Create the cluster as the first person does, and commit its secrets."""
        self.repository.mkdir()
        self.git("init")
        self.commit(FIRST)
        (self.lab.folder / "password").write_text(PASSWORD)
        vault = ["--vault-password-file", str(self.lab.folder / "password")]
        control = {"ANSIBLE_SSH_CONTROL_PATH_DIR": str(self.lab.folder / "cp")}
        self.first_run = self.lab.play(
            "site.yml", inventory=self.repository / "inventory.yml", more=vault, environment=control
        )
        self.commit(FIRST)

    def job(self, *, fails: bool = False, **variables: Any) -> str:
        """Run site.yml on a fresh clone, which belongs to root, and return the output."""
        private = self.lab.folder / "job"
        shutil.rmtree(private, ignore_errors=True)
        (private / "env").mkdir(parents=True)
        (private / "env/extravars").write_text(json.dumps(variables))
        (private / "env/passwords").write_text(json.dumps({r"^Vault password:\s*?$": PASSWORD}))
        (private / "env/cmdline").write_text("--ask-vault-pass")
        subprocess.run(["chown", "-R", f"{USER.pw_uid}:{USER.pw_gid}", str(private)], check=True)
        self.git("clone", ".", str(private / "project"))
        environment = {
            "PATH": f"{PROGRAMS}{os.pathsep}{os.environ['PATH']}",
            "LANG": "C.UTF-8",
            "HOME": str(private),
            "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".collections"),
            "ANSIBLE_REMOTE_TMP": "/root/.ansible/tmp",
            "ANSIBLE_SSH_CONTROL_PATH_DIR": str(private / "cp"),
            "ANSIBLE_PIPELINING": "1",
            "ANSIBLE_NOCOLOR": "1",
        }
        inventory = ["--inventory", str(private / "project/inventory.yml")]
        done = subprocess.run(
            [*AS_USER, str(PROGRAMS / "ansible-runner"), "run", str(private), "--playbook", "site.yml", *inventory],
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PLAY_SECONDS,
            check=False,
        )
        said = done.stdout + done.stderr
        assert (done.returncode != 0) == fails, said[-6000:]
        return said

    def renews(self, certificate: str) -> str:
        """What the member answers to a machine that sends it this certificate for renewal."""
        ask = (
            f"import socket, sys; c = socket.create_connection(('{self.lab.address(FIRST)}', 2382));"
            " c.sendall(sys.stdin.buffer.read()); c.shutdown(1); print(c.makefile().read())"
        )
        return self.lab.on(FIRST, f'python3 -c "{ask}"', stdin=certificate)


@pytest.fixture(scope="module")
def team(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Team]:
    with Lab(tmp_path_factory.mktemp("team"), "team", "team-", 2, packages="installed") as lab:
        made = Team(lab)
        made.found()
        yield made


def test_the_first_run_says_where_the_secrets_are_and_git_has_them_encrypted(team: Team) -> None:
    assert "Created new certificate authorities" in words(team.first_run)
    assert f"{team.repository}/.pki/flotilla." in "".join(team.first_run.split())
    tracked = [name for name in team.git("ls-files", ".pki").split() if not name.endswith((".crt", ".gitignore"))]
    tracked.remove(".pki/flotilla/network.json")  # the cluster's ranges, which are no secret
    secrets = {"etcd-client-ca.key", "etcd-peer-ca.key", "root", "files", "fleet-api", "fleet-engine"}
    assert {Path(name).name for name in tracked} == secrets
    assert all(team.git("show", f"HEAD:{name}").startswith("$ANSIBLE_VAULT;") for name in tracked)


def test_a_job_on_a_read_only_clone_changes_nothing(team: Team) -> None:
    assert unchanged(team.job())


def test_a_job_adds_a_machine_and_another_revokes_it(team: Team) -> None:
    team.commit(FIRST, SECOND)
    try:
        team.job()
        assert len(team.lab.fleetctl("list-machines --no-legend", SECOND).splitlines()) == 2
        assert unchanged(team.job())
        certificate = team.lab.on(SECOND, "cat /etc/flotilla/pki/etcd-client.crt")
        assert team.renews(certificate).startswith("-----BEGIN CERTIFICATE")
    finally:
        team.lab.stop(SECOND)
        team.commit(FIRST)
        team.job()
    assert "its machine has left the cluster" in team.renews(certificate)


def test_a_job_takes_the_secrets_from_lookups(team: Team) -> None:
    folder = team.repository / ".pki/flotilla"
    names = [name.removeprefix(".pki/flotilla/") for name in team.git("ls-files", ".pki").split()]
    given = {name: f"{{{{ lookup('ansible.builtin.file', '{folder / name}') }}}}" for name in names}
    assert unchanged(team.job(pki_secrets=given, pki_directory="/nonexistent"))


@pytest.mark.parametrize(
    ("variables", "why"), [({}, "this user cannot write there"), ({"awx_job_id": 7}, "AWX deletes")]
)
def test_a_job_that_needs_a_new_authority_changes_nothing(team: Team, variables: dict[str, int], why: str) -> None:
    said = team.job(fails=True, docker_listen=f"{team.lab.addresses[0]}:2376", **variables)
    assert f"docker-ca.key, but {why}" in words(said)
    assert unchanged(said)
