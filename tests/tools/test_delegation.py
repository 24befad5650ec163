# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Delegated tasks run on the host that they name, and nothing on the controller becomes another user."""

import hashlib
import json
import re
from pathlib import Path

import yaml
from support.commands import ANSIBLE_PLAYBOOK, ROOT, done
from support.playbooks import steps
from support.warm_python import warm_python

CONNECTION = "flotilla.cluster.controller"
CONTROLLER = re.compile(r"localhost|127\.0\.0\.1|::1")


def test_every_task_on_the_controller_has_the_connection_that_cannot_become_root() -> None:
    """``become: false`` loses to ansible_become of an inventory, and a task's ``ansible_become: false`` to -e."""
    local = [
        step
        for step in steps()
        if CONTROLLER.search(str(step.own.get("delegate_to", "")))
        or "local_action" in step.own
        or "connection" in step.own
        or step.own.get("hosts") == "localhost"
    ]
    assert len(local) > 10
    assert [step for step in local if step.inherited["vars"].get("ansible_connection") != CONNECTION] == []


def test_one_variable_delegates_to_the_controller_by_default() -> None:
    """The next test covers it. Another one would need the same."""
    defaults = [yaml.safe_load(path.read_text()) for path in ROOT.glob("roles/*/defaults/main.yml")]
    local = {name for role in defaults for name, value in role.items() if CONTROLLER.fullmatch(str(value))}
    targets = " ".join(str(step.own.get("delegate_to", "")) for step in steps())
    assert {name for name in local if name in targets} == {"cloud_config_server"}


def test_documents_are_written_and_releases_fetched_without_sudo(tmp_path: Path) -> None:
    """The inventory, an option and an extra variable all ask for sudo; the run fails if any of them takes effect."""
    variables, options = {"ansible_become": True}, ["--become", "-e", "ansible_become=true"]
    options += ["-e", f"ansible_python_interpreter={warm_python()}"]
    programs = tmp_path / "bin"
    programs.mkdir()
    # xorriso's fifth argument is the image
    for name, script in (("sudo", "exit 1"), ("xorriso", 'touch "$5"')):
        (programs / name).write_text(f"#!/bin/sh\n{script}\n")
        (programs / name).chmod(0o755)
    hosts = {"hosts": {"new": {"ansible_host": "192.0.2.11"}}}
    # another user than this one, or Ansible would leave sudo out
    shared = {**variables, "ansible_become_user": "nobody", "ansible_become_exe": str(programs / "sudo")}
    inventory = {"all": {"vars": shared, "children": {"etcd": hosts, "machines": hosts}}}
    (tmp_path / "hosts.json").write_text(json.dumps(inventory))
    role = {"name": "flotilla.cluster.cloud_config"}
    member = {"cloud_config_member": True, "cloud_config_allow_secrets": True, "cloud_config_media": "iso"}
    many = {"cloud_config_machines": ["new"], "cloud_config_directory": str(tmp_path / "many")}
    fetch = {"name": "flotilla.cluster.bootstrap", "tasks_from": "fetch_release", "rolespec_validate": False}
    (tmp_path / "release").touch()
    release = {"name": "etcd", "url": str(tmp_path / "release"), "archive": str(tmp_path / "cache/release")}
    tasks = [
        {
            "ansible.builtin.include_role": fetch,
            "vars": {"bootstrap_release": {**release, "sha256": hashlib.sha256().hexdigest()}},
        },
        {"ansible.builtin.include_role": role, "vars": {**member, "etcd_source": "distribution"}},
        {"ansible.builtin.include_role": {**role, "tasks_from": "many"}, "vars": many},
    ]
    play = {"hosts": "all", "gather_facts": False, "environment": {"PATH": f"{programs}:/usr/bin:/bin"}, "tasks": tasks}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    done(*ANSIBLE_PLAYBOOK, "-i", str(tmp_path / "hosts.json"), *options, str(tmp_path / "play.yml"), timeout=300)
    assert (tmp_path / ".cloud-config/flotilla/new.iso").exists()
    assert (tmp_path / "cache/release").exists()
    assert (tmp_path / "many/new/user-data").exists()


def test_no_loop_changes_the_host_that_its_task_is_delegated_to() -> None:
    """ansible-core 2.21 keeps the connection of an item for the next: findings/ansible-loop-keeps-connection.sh.

    Loop over an include instead.
    """
    loops = [step for step in steps() if any(key == "loop" or key.startswith("with_") for key in step.own)]
    assert loops
    assert [
        step
        for step in loops
        if re.search(
            rf"\b{step.own.get('loop_control', {}).get('loop_var', 'item')}\b", step.inherited.get("delegate_to", "")
        )
    ] == []
