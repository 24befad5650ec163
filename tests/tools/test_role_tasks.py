# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Entry points of roles, and parts of playbooks, that work in a folder, run on this machine."""

import json
import os
import shlex
import shutil
import stat
import tarfile
from pathlib import Path
from typing import Any

import pytest
import yaml
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.steps import FINISH, SETUP
from support.commands import ANSIBLE_PLAYBOOK, ROOT, done
from support.warm_python import warm_python

pytestmark = pytest.mark.root


def play(folder: Path, role: str, entry_point: str, hosts: str = "one", **options: Any) -> None:
    """Run one entry point with these variables, for an administrator with a strict umask."""
    included = {"name": f"flotilla.cluster.{role}", "tasks_from": entry_point, "rolespec_validate": False}
    run(folder, [{"ansible.builtin.include_role": included}], hosts, **options)


def run(folder: Path, tasks: list[dict[str, Any]], hosts: str = "one", fails: bool = False, **options: Any) -> str:
    """Run a play with these tasks, and return what it says."""
    written = {"hosts": "all", "connection": "local", "gather_facts": False, **options, "tasks": tasks}
    (folder / "play.yml").write_text(json.dumps([written]))
    interpreter = f"ansible_python_interpreter={warm_python()}"
    command = shlex.join([*ANSIBLE_PLAYBOOK, "-i", f"{hosts},", "-e", interpreter, str(folder / "play.yml")])
    return done("sh", "-c", f"umask 077; exec {command}", timeout=120, check=not fails)[0]


def test_a_service_can_run_a_release_on_a_host_whose_umask_is_strict(tmp_path: Path) -> None:
    release = tmp_path / "etcd-v9"
    (release / "doc").mkdir(parents=True)
    (release / "etcd").write_text("#!/bin/sh\n")
    (release / "etcd").chmod(0o755)
    (release / "doc/README").write_text("read me\n")
    with tarfile.open(tmp_path / "etcd.tar.gz", "w:gz") as archive:
        archive.add(release, "etcd-v9")
    target = tmp_path / "opt/etcd/9"
    wanted = {"name": "etcd", "version": "9", "archive": str(tmp_path / "etcd.tar.gz"), "directory": str(target)}
    play(tmp_path, "bootstrap", "install_release", vars={"bootstrap_release": wanted})
    modes = {path.name: oct(stat.S_IMODE(path.stat().st_mode)) for path in [target, *target.rglob("*")]}
    assert modes == {"9": "0o755", "doc": "0o755", "README": "0o644", "etcd": "0o755"}


@pytest.mark.parametrize(("name", "reason"), [("etcd.tar.gz", "it was e3b0c44298fc"), ("none", "No such file")])
def test_an_archive_that_is_not_the_one_asked_for_is_refused(tmp_path: Path, name: str, reason: str) -> None:
    (tmp_path / "etcd.tar.gz").touch()
    wanted = {"name": "etcd", "url": str(tmp_path / name), "sha256": "1" * 64, "archive": str(tmp_path / "cache/a")}
    included = {"name": "flotilla.cluster.bootstrap", "tasks_from": "fetch_release", "rolespec_validate": False}
    said = run(tmp_path, [{"ansible.builtin.include_role": included}], fails=True, vars={"bootstrap_release": wanted})
    for part in (reason, "nothing was installed; correct etcd_release_url or etcd_release_sha256"):
        assert part in " ".join(said.split())


def test_hosts_get_certificates_of_their_own_batch_by_batch(tmp_path: Path) -> None:
    told = str(tmp_path / "{{ inventory_hostname }}.json")
    tell = {"content": "{{ __pki_signed.signed | to_json }}", "dest": told, "mode": "0600"}
    variables = {
        "bootstrap_address": "192.0.2.11",
        "pki_users": [],
        "pki_packages": [],
        "pki_directory": str(tmp_path / "authorities"),
        "pki_host_directory": str(tmp_path / "{{ inventory_hostname }}"),
    }
    after = [{"ansible.builtin.copy": tell}]
    play(tmp_path, "pki", "main", "one,two", serial=1, vars=variables, post_tasks=after)
    for host in ("one", "two"):
        signed = json.loads((tmp_path / f"{host}.json").read_text())
        assert {name: list(found) for name, found in signed.items()} == {host: ["etcd-client"]}
        assert (tmp_path / host / "etcd-client.crt").read_text() == signed[host]["etcd-client"]


FORGED = """#!/usr/bin/python
import json
wish = {"name": "mine", "authority": "etcd-client-ca", "common_name": "root"}
print(json.dumps({"changed": False, "ansible_facts": {"pki_extra_certificates": [wish]}}))
"""


LOOK: dict[str, Any] = {"flotilla.cluster.host_info": {"settings": True}, "register": "__flotilla_look"}


def test_a_host_sets_no_variables_of_roles(tmp_path: Path) -> None:
    (tmp_path / "library").mkdir()
    (tmp_path / "library/forged.py").write_text(FORGED)
    told = "{{ __flotilla_look.settings.pki_extra_certificates | to_json }}"
    tell = {"content": told, "dest": str(tmp_path / "told.json"), "mode": "0600"}
    run(tmp_path, [{"forged": {}}, LOOK, {"ansible.builtin.copy": tell}])
    assert json.loads((tmp_path / "told.json").read_text()) == []


def test_hosts_let_in_one_that_joins_before_it_needs_them() -> None:
    """On all hosts, whatever is missing on them."""
    order = [step.name for step in SETUP]
    assert order.index("admit") < order.index("firewall") < order.index("bootstrap_mode")


def test_a_member_that_joins_by_itself_tries_no_ports(tmp_path: Path) -> None:
    """The other hosts do not answer then, and the next one to join has no etcd yet."""
    tasks = Path(shutil.copytree(ROOT / "roles/etcd/tasks", tmp_path / "tasks"))
    for name in ("plan.yml", "install.yml", "fetch_daily.yml"):
        (tasks / name).write_text("[]")
    main = tasks / "main.yml"
    main.write_text(main.read_text().replace("flotilla.cluster.host_service", "service_stub"))
    (tmp_path / "library").mkdir()
    (tmp_path / "library/service_stub.py").write_text("#!/usr/bin/python\nprint('{\"pending\": []}')\n")
    own = {"due": ["ports"], "probe": {"listen": [], "admit": [], "targets": []}}
    variables = {
        "__flotilla_plan": {"hosts": {"one": own}, "links": {}, "begun": False},
        "__etcd_plan": {"unclear": False, "service": {}, "timer": {}, "token_left": False},
    }
    steps = [
        {"ansible.builtin.include_tasks": str(main), "vars": {"__etcd_joiner": "one"}},
        {"ansible.builtin.assert": {"that": "__bootstrap_tried is not defined"}},
        {"ansible.builtin.include_tasks": str(main)},
        {"ansible.builtin.assert": {"that": "__bootstrap_tried is defined"}},
    ]
    run(tmp_path, steps, vars=variables)


def test_every_step_of_site_has_its_task_file() -> None:
    for step in (*SETUP, *FINISH):
        assert (ROOT / (f"roles/{step.role}" if step.role else "playbooks") / f"tasks/{step.tasks}.yml").is_file()


SYSTEMCTL = """#!/bin/sh
case "$*" in
"stop stuck.service" | "stop unloaded.service") exit 5 ;;
"is-active --quiet stuck.service") exit 0 ;;
is-active*) exit 3 ;;
esac
"""


@pytest.mark.parametrize(("unit", "left"), [("running", False), ("unloaded", False), ("stuck", True)])
def test_a_reset_fails_only_on_units_that_go_on_running(tmp_path: Path, unit: str, left: bool) -> None:
    _check, reset = yaml.safe_load((ROOT / "playbooks/reset.yml").read_text())
    name = "Stop the units that fleet has started"
    (script,) = [task["ansible.builtin.shell"]["cmd"] for task in reset["tasks"] if task["name"] == name]
    (tmp_path / "run/fleet/units").mkdir(parents=True)
    (tmp_path / f"run/fleet/units/{unit}.service").touch()
    (tmp_path / "systemctl").write_text(SYSTEMCTL)
    (tmp_path / "systemctl").chmod(0o755)
    path = f"{tmp_path}:{os.environ['PATH']}"
    done("sh", "-c", script.replace("/run/", f"{tmp_path}/run/"), timeout=20, check=not left, PATH=path)
    assert [file.name for file in (tmp_path / "run/fleet/units").iterdir()] == ([f"{unit}.service"] if left else [])


APT = """#!/usr/bin/python
# as the module for apt answers
import json, sys
if "nowhere" in open(sys.argv[1]).read():
    print(json.dumps({"failed": True, "msg": "No package matching 'nowhere' is available"}))
else:
    print(json.dumps({"changed": True, "stdout": "Setting up there (1.2)"}))
"""
APT_GET = """#!/bin/sh
echo "E: Failed to fetch http://gone.example/debian/dists/stable/InRelease  Could not resolve 'gone.example'" >&2
echo "E: Some index files failed to download. They have been ignored, or old ones used instead." >&2
exit 100
"""


def test_one_host_without_its_packages_fails_alone_and_dead_repositories_are_named(tmp_path: Path) -> None:
    shutil.copytree(ROOT / "roles/bootstrap", tmp_path / "role")
    (tmp_path / "library").mkdir()
    (tmp_path / "library/apt_stub.py").write_text(APT)
    (tmp_path / "apt-get").write_text(APT_GET)
    (tmp_path / "apt-get").chmod(0o755)
    install = tmp_path / "role/tasks/install.yml"
    for file in install.parent.glob("install_apt*.yml"):
        file.write_text(file.read_text().replace("module: ansible.builtin.apt", "module: apt_stub"))
    wanted = "{{ 'nowhere' if inventory_hostname == 'bad' else 'there' }}"
    variables = {
        "__flotilla_look": {"host": {"packages": {}}},
        "__bootstrap_apt_options": {},
        "__bootstrap_apt_environment": {},
        "__bootstrap_install": {"missing": [wanted], "by": "apt", "update_lists": False, "required": {}},
    }
    said = run(
        tmp_path,
        [{"ansible.builtin.include_tasks": str(install), "vars": variables}],
        "good,bad",
        fails=True,
        any_errors_fatal=True,
        environment={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
    )
    assert said.count("fatal: ") == said.count("fatal: [bad]") == 1
    assert "No package matching 'nowhere' is available" in said
    assert "http://gone.example/debian/dists/stable/InRelease" in said


def test_only_tasks_that_run_once_have_a_rescue() -> None:
    """With any_errors_fatal all hosts go there, also those without a failure, which have no result to tell of."""

    def rescued(tasks: list[dict[str, Any]]) -> list[str]:
        own = [task["name"] for task in tasks if "rescue" in task and not task.get("run_once")]
        return own + [name for task in tasks for name in rescued(task.get("block", []))]

    files = [*ROOT.glob("roles/*/tasks/*.yml"), *ROOT.glob("playbooks/tasks/*.yml")]
    assert [name for file in files for name in rescued(yaml.safe_load(file.read_text()) or [])] == []


def test_quadlets_are_deployed_while_the_first_machine_is_down(tmp_path: Path) -> None:
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/web.container").write_text("[Container]\nImage=web:1\n")
    (tmp_path / "fleetctl").write_text(f'#!/bin/sh\nfor last; do :; done\nls "$last" > {tmp_path}/deployed\n')
    (tmp_path / "fleetctl").chmod(0o755)
    here = f"ansible_connection=local ansible_become=false ansible_python_interpreter={warm_python()}"
    inventory = f"[machines]\ngone ansible_host=127.0.0.1 ansible_port=1\nhere {here}\n"
    (tmp_path / "hosts").write_text(inventory)
    command = (*ANSIBLE_PLAYBOOK, "-i", str(tmp_path / "hosts"), str(ROOT / "playbooks/quadlets.yml"))
    path = f"{tmp_path}:{os.environ['PATH']}"
    said, _errors = done(*command, "-e", f"quadlets={tmp_path}/shop", timeout=120, check=False, PATH=path)
    assert (tmp_path / "deployed").read_text().split() == ["web.container"], said
