# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What depends on ansible-core itself: a play encrypts with its vault password, hides results and shows failures."""

import json
import os
import select
import subprocess
import time

import pytest
from support.commands import ANSIBLE_PLAYBOOK, ROOT

CANARY = "kanarienvogel-271828"
TASKS = [
    {"flotilla.cluster.host_info": {"settings": True, "assumed": {}}, "register": "look"},
    {"flotilla.cluster.host_info": {"settings": True, "assumed": {}}, "loop": [1, 2]},
    {"ansible.builtin.assert": {"that": "look.settings.fleet_heartbeat_url == fleet_heartbeat_url"}},
    {"flotilla.cluster.decision": {"about": "secret_encryption"}},
    {
        "ansible.builtin.assert": {
            "that": "lookup('flotilla.cluster.secret', 'etcd-users/root') | reverse == 'drowssap'"
        }
    },
    {"flotilla.cluster.decision": {"about": "drain", "given": {"hosts": "", "timeout": 0}}},
]


def test_a_play_encrypts_secrets_and_prints_none_but_says_why_it_fails(tmp_path):
    (root := tmp_path / "pki/etcd-users/root").parent.mkdir(parents=True)
    root.write_text("password\n")
    (tmp_path / "vault").write_text("open sesame")
    variables = {"pki_directory": str(tmp_path / "pki"), "fleet_heartbeat_url": f"https://example.com/{CANARY}"}
    play = {"hosts": "all", "gather_facts": False, "vars": variables, "tasks": TASKS}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    (tmp_path / "hosts").write_text("[etcd]\nhere ansible_connection=local\n[machines]\nhere\n")
    options = ["-vvv", "-i", tmp_path / "hosts", f"--vault-id=team@{tmp_path}/vault", tmp_path / "play.yml"]
    done = subprocess.run([*ANSIBLE_PLAYBOOK, *options], cwd=ROOT, capture_output=True, text=True, check=False)
    assert "give one or more of here" in done.stdout, done.stdout + done.stderr
    assert CANARY not in done.stdout + done.stderr
    assert root.read_text().startswith("$ANSIBLE_VAULT;1.2;AES256;team\n")


@pytest.mark.parametrize(
    ("again", "environment", "is_encrypted"),
    [("sesame", {}, True), ("sesam", {}, False), ("", {"AWX_ISOLATED_DATA_DIR": "/nonexistent"}, True)],
    ids=["same", "typo", "ansible-runner"],
)
def test_a_person_at_a_terminal_repeats_a_new_password(tmp_path, again, environment, is_encrypted):
    (root := tmp_path / "pki/etcd-users/root").parent.mkdir(parents=True)
    root.write_text("password\n")
    variables = {"pki_directory": str(tmp_path / "pki")}
    play = {"hosts": "all", "gather_facts": False, "vars": variables, "tasks": [TASKS[0], TASKS[3]]}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    (tmp_path / "hosts").write_text("[etcd]\nhere ansible_connection=local\n[machines]\nhere\n")
    command = [
        "setsid",
        "--ctty",
        *ANSIBLE_PLAYBOOK,
        "-i",
        tmp_path / "hosts",
        "--ask-vault-pass",
        tmp_path / "play.yml",
    ]
    (ours, theirs), shown, deadline = os.openpty(), b"", time.monotonic() + 60
    answers = {b"Vault password: ": "sesame", **({b"repeat the Vault password: ": again} if again else {})}
    terminal = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
    with subprocess.Popen(command, cwd=ROOT, env=os.environ | environment, **terminal) as child:
        while (is_readable := select.select([ours], [], [], 0.5)[0]) or child.poll() is None:
            if is_readable:
                shown += os.read(ours, 65536)
            elif prompt := next((one for one in answers if one in shown), None):
                os.write(ours, f"{answers.pop(prompt)}\n".encode())
            elif time.monotonic() > deadline:
                child.kill()
    os.close(ours)
    os.close(theirs)
    outcome = (child.returncode == 0, root.read_text().startswith("$ANSIBLE_VAULT"), b"passwords differ" not in shown)
    assert (outcome, answers) == ((is_encrypted,) * 3, {}), shown.decode()
    assert b"sesam" not in shown
