# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The collection, built and installed, on the oldest ansible-core that it supports, the pinned one, and the newest.

Part of make test (without the newest) and all of make test-releases, as root: one local host for each release.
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
from support.commands import ROOT
from support.lab import Lab, read_secret, unchanged

CANARY = "kanarienvogel-271828"
REGISTRY = {"name": "registry.example", "username": "site", "password": f"{CANARY}-of-the-registry"}
# What a host keeps of a run. Its units' own lines are not in it, as one of them logs its secret.
TRACES = r"""{
journalctl --quiet --no-pager --output=cat _COMM=python3 _COMM=fleetd _COMM=etcd _COMM=dockerd _COMM=sshd
journalctl --quiet --no-pager --output=cat _TRANSPORT=syslog
find /tmp /var/tmp /var/log /root/.ansible /run/systemd/system /run/flotilla/bytecode \
    -type f ! -path '*/journal/*' -exec cat {} +
cat /proc/[0-9]*/cmdline
} 2>/dev/null | tr -cd '[:print:]\n'"""

# Ansible's defaults, which our ansible.cfg changes
DEFAULT_OUTPUT = {"ANSIBLE_DISPLAY_SKIPPED_HOSTS": "true", "ANSIBLE_CALLBACK_RESULT_FORMAT": "json"}

USER = pwd.getpwnam("nobody")
# The user gets one capability, to read: Python and the checkout may be below /root. no-new-privs disables any sudo.
AS_USER = (
    *("setpriv", f"--reuid={USER.pw_uid}", f"--regid={USER.pw_gid}", "--clear-groups", "--no-new-privs"),
    *("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search", "--securebits=+no_setuid_fixup"),
)


def wanted(release: str) -> list[str]:
    """What pip is asked for."""
    oldest = yaml.safe_load((ROOT / "meta/runtime.yml").read_text())["requires_ansible"].removeprefix(">=")
    # the oldest ansible-galaxy takes no newer resolvelib
    return {"oldest": [f"ansible-core=={oldest}", "resolvelib<1.1.0"], "newest": ["ansible-core"]}[release]


class Run:
    """A host on which plays of one release have run, and all that they have said."""

    def __init__(self, folder: Path) -> None:
        variables = {
            "pki_ca_passphrase": f"{CANARY}-of-the-authorities",
            "ansible_become": True,
            "ansible_control_path_dir": f"{folder}/cp",
        }
        self.lab = Lab(folder, "releases", "rel-", 1, packages="installed", variables=variables)
        self.folder = folder
        self.said = ""
        self.first_run = ""

    @property
    def installed(self) -> Path:
        return self.folder / "collections/ansible_collections/flotilla/cluster"

    def install(self) -> None:
        """As a user of the collection gets it, whose checkout no play sees."""
        galaxy = [str(Path(sys.executable).with_name("ansible-galaxy")), "collection"]
        subprocess.run([*galaxy, "build", "--output-path", str(self.folder), str(ROOT)], check=True, timeout=120)
        (archive,) = self.folder.glob("flotilla-cluster-*.tar.gz")
        where = ["--collections-path", str(self.folder / "collections")]
        # .venv has the collections that it needs, and a link to the checkout
        subprocess.run([*galaxy, "install", "--force", "--no-deps", *where, str(archive)], check=True, timeout=120)

    def hand_over(self) -> None:
        """Give the folder to the user, as its home. The home that the system has for it does not exist."""
        subprocess.run(["chown", "-R", f"{USER.pw_uid}:{USER.pw_gid}", str(self.folder)], check=True, timeout=120)
        home = (f"HOME={self.folder}", f"XDG_CACHE_HOME={self.folder}/.cache", "ANSIBLE_REMOTE_TMP=$HOME/.ansible/tmp")
        self.lab.as_user = (*AS_USER, "env", f"USER={USER.pw_name}", f"LOGNAME={USER.pw_name}", *home)

    def play(self, name: str, **options: object) -> str:
        said = self.lab.play(name, more=["-vvv", "--diff"], **{"tree": self.installed, **options})
        self.said += said
        return said


@pytest.fixture(scope="module", params=["oldest", "pinned", "newest"])
def run(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Run]:
    folder = tmp_path_factory.mktemp(request.param)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ANSIBLE_LOG_PATH", str(folder / "ansible.log"))
        patch.setenv("ANSIBLE_INJECT_INVOCATION", "1")
        patch.setenv("CANARY", CANARY)
        patch.setenv("RENDERED", str(folder / "rendered"))
        if request.param != "pinned":
            # all but ansible-core itself comes from .venv
            uv = [str(Path(sys.executable).with_name("uv")), "pip", "install", "--quiet", "--no-deps"]
            subprocess.run([*uv, "--target", str(folder / "core"), *wanted(request.param)], check=True, timeout=300)
            patch.setenv("PYTHONPATH", str(folder / "core"))
        made = Run(folder)
        patch.setenv("ANSIBLE_CONFIG", str(ROOT / "ansible.cfg"))
        patch.setenv("ANSIBLE_COLLECTIONS_PATH", str(folder / "collections"))
        made.install()
        with made.lab:
            made.hand_over()
            made.first_run = made.play("site.yml", environment=DEFAULT_OUTPUT, docker_registries=[REGISTRY])
            yield made


def test_site_skips_no_task_and_ends_with_a_summary(run: Run) -> None:
    again = run.play("site.yml", environment=DEFAULT_OUTPUT, docker_registries=[REGISTRY])
    for said, changes in ((run.first_run, "  - fleet.service started (rel-01)"), (again, "Changed: nothing")):
        assert "\nskipping: " not in said
        for line in ("Machines: 1 (rel-01), listed by fleet", changes, "Next:"):
            assert f'\n        "{line}",\n' in said


def test_variables_may_be_encrypted_in_place(run: Run) -> None:
    (password := run.folder / "vault-password").write_text("of the test")
    vault = [str(Path(sys.executable).with_name("ansible-vault")), "encrypt", f"--vault-password-file={password}"]

    def encrypt(text: str) -> str:
        done = subprocess.run(vault, input=text, capture_output=True, text=True, check=True, timeout=60)
        return f"!vault {json.dumps(done.stdout)}"

    (variables := run.folder / "encrypted.yml").write_text(
        f"pki_ca_passphrase: {encrypt(run.lab.variables['pki_ca_passphrase'])}\n"
        f"docker_registries: [{{name: registry.example, username: site, password: {encrypt(REGISTRY['password'])}}}]\n"
    )
    more = [f"--vault-password-file={password}", "-e", f"@{variables}"]
    assert unchanged(run.lab.play("site.yml", more=more, tree=run.installed))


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


def test_status_is_told(run: Run) -> None:
    assert "rel-01" in run.play("status.yml")


def test_status_has_lines_in_ansibles_default_format(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ANSIBLE_CALLBACK_RESULT_FORMAT", "json")
    assert '\n        "etcd",\n' in run.lab.play("status.yml", tree=run.installed)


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


def modules_are_packed_and_compiled_once_until_a_source_changes(run: Run) -> None:
    def packs() -> bool:
        said = run.lab.play("site.yml", more=["-vvvvv"], tree=run.installed, docker_registries=[REGISTRY])
        return "Including module_utils file" in said

    def compiled() -> set[str]:
        # ls pads the inode numbers to the widest
        return {line.strip() for line in run.lab.on("rel-01", "ls -i /run/flotilla/bytecode").splitlines()}

    assert not packs()
    before = compiled()
    with (run.installed / "plugins/module_utils/_host/facts.py").open("a") as source:
        source.write("# of a later release\n")
    assert packs()
    assert len(compiled() ^ before) == 1


def module_utils_of_one_playbook_stay_out_of_others(run: Run) -> None:
    (run.folder / "own/module_utils").mkdir(parents=True)
    look = [{"hosts": "all", "gather_facts": False, "tasks": [{"flotilla.cluster.host_info": {}}]}]
    for name in ("own/look.yml", "look.yml"):
        (run.folder / name).write_text(yaml.safe_dump(look))
    (run.folder / "own/module_utils/errors.py").write_text("raise SystemExit('overridden')")
    with (run.installed / "plugins/modules/host_info.py").open("a") as source:
        source.write("# so that it is packed again\n")
    for _round in ("nothing is kept yet", "the module is kept"):
        assert "overridden" in run.play(
            os.path.relpath(run.folder / "own/look.yml", run.installed / "playbooks"), fails=True
        )
        run.play(os.path.relpath(run.folder / "look.yml", run.installed / "playbooks"))


def test_kept_modules_follow_their_sources(run: Run) -> None:
    modules_are_packed_and_compiled_once_until_a_source_changes(run)
    module_utils_of_one_playbook_stay_out_of_others(run)


def test_no_secret_is_told_and_nothing_else_is_hidden(run: Run) -> None:
    """In all output, however verbose, in Ansible's log, and in what the host keeps."""
    said = run.play("../tests/releases/secrets.yml", tree=ROOT)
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
    assert all(kept.values())
    assert {(where, secret) for where, text in kept.items() for secret in secrets if secret in text} == set()
