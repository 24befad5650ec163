# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A playbook that exits with 0 has done its work, and what it has started runs."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from support.commands import ANSIBLE_PLAYBOOK, ROOT
from support.playbooks import FILES, PLAYBOOKS, Step, steps

LOST = {"ansible_host": "127.0.0.1", "ansible_port": 1}


def run(folder: Path, playbook: Path, inventory: dict[str, Any], *options: str) -> tuple[int, str]:
    """Return the exit status of a playbook, and its output on one line."""
    (folder / "hosts.json").write_text(json.dumps(inventory))
    command = [*ANSIBLE_PLAYBOOK, "-i", str(folder / "hosts.json"), *options, str(playbook)]
    ended = subprocess.run(command, cwd=ROOT, input="", capture_output=True, text=True, timeout=300, check=False)
    return ended.returncode, " ".join((ended.stdout + ended.stderr).split())


def checked_groups(playbook: Path) -> set[str]:
    """Return the templates of the groups that a playbook checks before its first play."""
    first = yaml.safe_load(playbook.read_text())[0]
    imported = first.get("ansible.builtin.import_playbook")
    if imported == "plays/require_hosts.yml":
        return {template for groups in first["vars"].values() for template in groups.values()}
    return checked_groups(playbook.with_name(imported)) if imported else set()


@pytest.mark.parametrize("playbook", PLAYBOOKS, ids=lambda path: path.name)
def test_a_playbook_first_checks_the_groups_of_all_its_plays(playbook: Path) -> None:
    plays = [play for play in yaml.safe_load(playbook.read_text()) if "hosts" in play]
    assert {group for play in plays for group in play["hosts"].split(":")} <= checked_groups(playbook)
    assert checked_groups(playbook)


@pytest.mark.parametrize("name", ["site", "compose", "etcd_restore"])
def test_a_playbook_fails_without_its_groups(tmp_path: Path, name: str) -> None:
    """The test above shows that all other playbooks begin with the same play."""
    code, output = run(tmp_path, ROOT / f"playbooks/{name}.yml", {"web": {"hosts": {"one": LOST}}})
    assert code == 2, output
    assert "The inventory has no host in the group" in output
    assert "groups with hosts: all, web" in output


ETCD = {"etcd": {"hosts": {"one": LOST}}}


@pytest.mark.parametrize(
    ("name", "inventory", "options", "message"),
    [
        ("status", {}, [], "no host in the group 'etcd' (etcd_group) or 'machines' (fleet_group)"),
        ("status", {**ETCD, "machine": {"hosts": {"two": LOST}}}, [], "no group 'machines', but 'machine'"),
        ("site", ETCD, ["-e", "fleet_group=web"], "fleet_group is 'web', but the inventory has no such group"),
        ("etcd_backup", {**ETCD, "web": {"hosts": {"two": LOST}}}, ["--limit", "two"], "--limit leaves out every"),
        (
            "etcd_restore",
            {**ETCD, "web": {"hosts": {"two": LOST}}, "all": {"vars": {"fleet_group": "web"}}},
            [],
            "add -e fleet_group=web to the command",
        ),
        (
            "site",
            {**ETCD, "machines": {"hosts": {"one": LOST, "two": LOST}}, "all": {"vars": {"fleet_group": "etcd"}}},
            [],
            "add -e fleet_group=etcd to the command",
        ),
    ],
    ids=["empty", "misspelt", "unknown", "limit", "named-in-the-inventory", "fewer-in-the-inventory"],
)
def test_a_playbook_that_would_run_on_the_wrong_hosts_is_refused(
    tmp_path: Path, name: str, inventory: dict[str, Any], options: list[str], message: str
) -> None:
    code, output = run(tmp_path, ROOT / f"playbooks/{name}.yml", inventory, *options)
    assert code == 2, output
    assert message in output


def suppresses(step: Step) -> list[str]:
    """Return the keywords by which a step goes on after a failure."""
    values = {"ignore_errors": True, "ignore_unreachable": True, "failed_when": False}
    return [keyword for keyword, value in values.items() if step.own.get(keyword) is value]


def test_an_ignored_failure_is_judged_later_or_has_its_reason_beside_it() -> None:
    everything = "".join(file.read_text() for file in FILES)

    def is_judged(step: Step) -> bool:
        name = step.own.get("register")
        return bool(name and re.search(rf"(?<!register: )\b{name}\b", everything))

    def has_reason(step: Step) -> bool:
        text = step.file.read_text().partition(f"- name: {step.own['name']}\n")[2].partition("- name: ")[0]
        keywords = "|".join(suppresses(step))
        return bool(re.search(rf"# .*\n *({keywords}):|({keywords}):.* # noqa: \S+ \w", text))

    ignoring = [step for step in steps() if suppresses(step)]
    assert ignoring
    assert [step for step in ignoring if not is_judged(step) and not has_reason(step)] == []


def test_a_task_that_runs_once_and_ignores_a_lost_host_ignores_errors_too() -> None:
    """Otherwise Ansible says "ignoring", ends the play there, and shows no failed host."""
    once = [step for step in steps() if step.own.get("run_once") and step.own.get("ignore_unreachable")]
    assert once
    assert [step for step in once if not step.own.get("ignore_errors")] == []


def test_a_rescue_ends_with_a_failure() -> None:
    rescues = [step for step in steps() if "rescue" in step.own]
    assert rescues
    last = [(step, step.own["rescue"][-1]) for step in rescues]
    assert [step for step, task in last if "ansible.builtin.fail" not in task or "when" in task] == []


def test_no_task_returns_before_what_it_has_started_is_up() -> None:
    hasty = re.compile(r'--no-block|"no_block": true|"wait": false|"poll": 0|clear_host_errors')
    tasks = [step for step in steps() if "block" not in step.own and "hosts" not in step.own]
    # a label starts no unit that the play waits for
    labels = [step for step in tasks if set(step.own.get("flotilla.cluster.fleet_machine") or ()) >= {"metadata"}]
    assert [step for step in tasks if step not in labels and hasty.search(json.dumps(step.own))] == []


def test_every_play_is_linear_whatever_ansible_is_configured_to_be() -> None:
    assert [step for step in steps() if "hosts" in step.own and step.own.get("strategy") != "linear"] == []


@pytest.mark.parametrize(("role", "strategy"), [("etcd", "free"), ("service", "host_pinned")])
def test_a_role_that_plans_for_all_hosts_refuses_another_strategy(tmp_path: Path, role: str, strategy: str) -> None:
    entry_point = {"etcd": "read_inventory", "service": "deploy"}[role]
    included = {"name": f"flotilla.cluster.{role}", "tasks_from": entry_point, "rolespec_validate": False}
    tasks = [{"ansible.builtin.include_role": included}]
    (tmp_path / "play.yml").write_text(json.dumps([{"hosts": "all", "strategy": strategy, "tasks": tasks}]))
    code, output = run(tmp_path, tmp_path / "play.yml", {"etcd": {"hosts": {"one": LOST, "two": LOST}}})
    assert code == 2, output
    assert f"The play's strategy is {strategy}" in output
