# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The collection, built and installed, on the oldest ansible-core and Python that it supports, and on those of .venv.

make releases, as root: one local host for each release.
Plays run as a user who cannot become root, with ansible_become in the inventory.
"""

import base64
import json
import os
import pwd
import re
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from support import collection
from support.commands import PLAIN_ANSIBLE, ROOT
from support.lab import Lab, read_secret, unchanged

CANARY = "kanarienvogel-271828"
REGISTRY = {"name": "registry.example", "username": "site", "password": f"{CANARY}-of-the-registry"}
# What a host keeps of a run. Its units' own lines are not in it, as one of them logs its secret.
TRACES = r"""{
journalctl --quiet --no-pager --output=cat _COMM=python3 _COMM=fleetd _COMM=etcd _COMM=dockerd _COMM=sshd
journalctl --quiet --no-pager --output=cat _TRANSPORT=syslog
find /tmp /var/tmp /var/log /root/.ansible /run/systemd/system \
    -type f ! -path '*/journal/*' -exec cat {} +
cat /proc/[0-9]*/cmdline
} 2>/dev/null | tr -cd '[:print:]\n'"""

# Ansible's defaults, which our ansible.cfg changes
DEFAULT_OUTPUT = {"ANSIBLE_DISPLAY_SKIPPED_HOSTS": "true", "ANSIBLE_CALLBACK_RESULT_FORMAT": "json"}

"""What Ansible says with -vvvvv when it packs a module."""

USER = pwd.getpwnam("nobody")
# The user gets one capability, to read: Python and the checkout may be below /root. no-new-privs disables any sudo.
AS_USER = (
    *("setpriv", f"--reuid={USER.pw_uid}", f"--regid={USER.pw_gid}", "--clear-groups", "--no-new-privs"),
    *("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search", "--securebits=+no_setuid_fixup"),
)


class Run:
    """A host on which plays of one release have run, and all that they have said."""

    def __init__(self, folder: Path) -> None:
        variables = {
            "pki_ca_passphrase": f"{CANARY}-of-the-authorities",
            "ansible_become": True,
            "ansible_control_path_dir": f"{folder}/cp",
        }
        self.lab = Lab(folder, "releases", "rel-", 1, packages="installed", variables=variables)
        self.lab.ansible_playbook = PLAIN_ANSIBLE
        self.folder = folder
        self.said = ""
        self.first_run = self.second_run = ""

    @property
    def installed(self) -> Path:
        return self.folder / "collections/ansible_collections/flotilla/cluster"

    def use_oldest(self) -> None:
        """Run plays with the first release that meta/runtime.yml accepts, on Debian 12's Python."""
        oldest = yaml.safe_load((ROOT / "meta/runtime.yml").read_text())["requires_ansible"].removeprefix(">=")
        collection.create_debian_venv(self.folder / "venv", f"ansible-core=={oldest}")
        self.lab.ansible_playbook = (str(self.folder / "venv/bin/ansible-playbook"),)

    def encrypt_variables(self) -> list[str]:
        """Return options that give the secret variables again, each encrypted in its place."""
        (password := self.folder / "vault-password").write_text("vault-password-of-the-test")
        vault = [str(Path(sys.executable).with_name("ansible-vault")), "encrypt", f"--vault-password-file={password}"]
        passphrase, of_registry = (
            json.dumps(subprocess.check_output(vault, input=text, text=True, timeout=60))
            for text in (self.lab.variables["pki_ca_passphrase"], REGISTRY["password"])
        )
        (variables := self.folder / "encrypted.yml").write_text(
            f"pki_ca_passphrase: !vault {passphrase}\n"
            f"docker_registries: [{{name: registry.example, username: site, password: !vault {of_registry}}}]\n"
        )
        return [f"--vault-password-file={password}", "-e", f"@{variables}"]

    def hand_over(self) -> None:
        """Give the folder to the user, as its home. The home that the system has for it does not exist."""
        subprocess.run(["chown", "-R", f"{USER.pw_uid}:{USER.pw_gid}", str(self.folder)], check=True, timeout=120)
        home = (f"HOME={self.folder}", f"XDG_CACHE_HOME={self.folder}/.cache", "ANSIBLE_REMOTE_TMP=$HOME/.ansible/tmp")
        as_user = (*AS_USER, "env", f"USER={USER.pw_name}", f"LOGNAME={USER.pw_name}", *home)
        self.lab.ansible_playbook = (*as_user, *self.lab.ansible_playbook)

    def play(self, name: str | Path, *more: str, **options: object) -> str:
        said = self.lab.play(name, more=["-vvv", "--diff", *more], **{"tree": self.installed, **options})
        self.said += said
        return said


@pytest.fixture(scope="module", params=["oldest", "pinned"])
def run(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Run]:
    folder = tmp_path_factory.mktemp(request.param)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ANSIBLE_LOG_PATH", str(folder / "ansible.log"))
        patch.setenv("ANSIBLE_INJECT_INVOCATION", "1")
        patch.setenv("CANARY", CANARY)
        patch.setenv("RENDERED", str(folder / "rendered"))
        patch.setenv("ANSIBLE_CONFIG", str(ROOT / "ansible.cfg"))
        patch.setenv("ANSIBLE_COLLECTIONS_PATH", str(folder / "collections"))
        made = Run(folder)
        if request.param == "oldest":
            made.use_oldest()
        collection.install(folder / "collections")
        encrypted = made.encrypt_variables()
        with made.lab:
            made.hand_over()
            made.first_run = made.play("site.yml", environment=DEFAULT_OUTPUT, docker_registries=[REGISTRY])
            made.second_run = made.play("site.yml", "-vv", *encrypted, environment=DEFAULT_OUTPUT)
            yield made
        assert re.findall(r"\[DEPRECATION WARNING\].*", made.said) == []


def test_site_skips_no_task_and_ends_with_a_summary(run: Run) -> None:
    for said, changes in ((run.first_run, "  - fleet.service started (rel-01)"), (run.second_run, "Changed: nothing")):
        assert "\nskipping: " not in said
        for line in ("Machines: 1 (rel-01), listed by fleet", changes, "Next:"):
            assert f'\n        "{line}",\n' in said


def test_variables_may_be_encrypted_in_place(run: Run) -> None:
    assert unchanged(run.second_run)


def test_a_service_is_deployed(run: Run) -> None:
    run.play("../examples/services/hello.yml")
    assert "greeting@1.service" in run.lab.on("rel-01", "fleetctl list-units")
    assert unchanged(run.play("../examples/services/hello.yml"))


def test_a_unit_is_started_by_a_task_with_async(run: Run) -> None:
    unit = {"path": "/etc/systemd/system/nap.service", "content": "[Service]\nExecStart=/bin/sleep infinity\n"}
    service = {"name": "nap.service", "files": [unit], "enabled": False}
    task = {"flotilla.cluster.host_service": service, "async": 30, "poll": 1}
    play = run.installed / "playbooks/nap.yml"
    play.write_text(yaml.safe_dump([{"hosts": "all", "gather_facts": False, "tasks": [task]}]))
    run.play(play.name)
    assert run.lab.on("rel-01", "systemctl is-active nap").strip() == "active"


def test_status_has_lines_in_ansibles_default_format(run: Run) -> None:
    said = run.play("status.yml", environment=DEFAULT_OUTPUT)
    assert '\n        "etcd",\n' in said
    assert "rel-01" in said.partition('\n        "etcd",\n')[2].partition("PLAY RECAP")[0]


def test_a_controller_without_the_authorities_is_refused_and_makes_none(run: Run) -> None:
    lost = run.folder / "lost"
    said = run.play("site.yml", pki_directory=str(lost), fleet_metdata={}, fails=True)
    assert "Nothing was changed. Preflight failed" in said
    assert " ".join(said.split()).count("did you mean fleet_metadata") == 1
    assert not lost.exists()


def a_backup_is_verified_on_a_controller_without_requests(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    (run.folder / "bare").mkdir()
    (run.folder / "bare/requests.py").write_text("raise ImportError('not installed')")
    monkeypatch.setenv("PYTHONPATH", str(run.folder / "bare"), prepend=os.pathsep)
    run.play("etcd_backup.yml", etcd_backup_fetch_to=str(run.folder / "copies"))
    (copy,) = run.folder.glob("copies/[!.]*")
    assert (copy.suffix, copy.owner(), stat.S_IMODE(copy.stat().st_mode)) == (".snapshot", USER.pw_name, 0o600)


def a_restore_ends_when_fleet_is_back(run: Run) -> None:
    (copy,) = run.folder.glob("copies/[!.]*")
    run.play("etcd_restore.yml", etcd_restore_snapshot=str(copy), etcd_confirm="flotilla")
    assert len(run.lab.on("rel-01", "fleetctl list-machines --no-legend").splitlines()) == 1


def test_a_backup_is_verified_and_restored(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    a_backup_is_verified_on_a_controller_without_requests(run, monkeypatch)
    monkeypatch.undo()
    a_restore_ends_when_fleet_is_back(run)


def test_no_secret_is_told_and_nothing_else_is_hidden(run: Run) -> None:
    """In all output, however verbose, in Ansible's log, in a callback's report, and in what the host keeps."""
    junit = {"ANSIBLE_CALLBACKS_ENABLED": "junit", "JUNIT_OUTPUT_DIR": str(run.folder / "junit")}
    said = run.play(ROOT / "tests/releases/secrets.yml", environment=junit)
    assert "Say 4 words that are no secret" in said
    assert "/etc/systemd/system/site.service of root has mode 0644" in said
    assert "Configure and start the services" in run.said
    stored = (run.folder / "pki/etcd-users").glob("[!.]*")
    secrets = {CANARY, *(read_secret(path, f"{CANARY}-of-the-authorities") for path in stored)}
    secrets |= set(run.lab.on("rel-01", "cut -d: -f2 /etc/fleet/etcd-credentials | grep -v '^#'").split())
    keys = run.lab.on("rel-01", "cat /etc/flotilla/pki/*.key") + "".join(
        path.read_text() for path in (run.folder / "pki").glob("*.key")
    )
    secrets.add(base64.b64encode(f"site:{REGISTRY['password']}".encode()).decode())
    # the third line of a key is its public half, which certificates have as well
    secrets |= {line for two in re.findall(r"BEGIN .*PRIVATE KEY-----\n(.+)\n(.+)\n", keys) for line in two}
    assert len(secrets) > 10
    kept = {"output": run.said, "log": (run.folder / "ansible.log").read_text(), "host": run.lab.on("rel-01", TRACES)}
    kept["report"] = "".join(path.read_text() for path in (run.folder / "junit").iterdir())
    assert all(kept.values())
    assert {(where, secret) for where, text in kept.items() for secret in secrets if secret in text} == set()
