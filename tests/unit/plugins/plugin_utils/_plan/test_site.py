# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The steps of site.yml after the services, and its summary."""

from __future__ import annotations

import dataclasses
import typing as t
from unittest import mock

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import site, steps
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Host

NAMES = ["a", "b", "c"]
VALUES = {"etcd_group": "etcd", "fleet_group": "machines", "pki_directory": "/srv/.pki/flotilla"}
VALUES |= {"etcd_token": "flotilla", "etcd_backup_directory": "/backups", "etcd_backup_fetch_to": "/copies"}
UNCHANGED = {"changed": False, "started": False, "restarted": False, "ready": True, "restart_pending": False}
OUTLINE = site.Outline(member=True, etcd_release="", machine=True, finish=[], warnings=[])


def ended(
    units: t.Mapping[str, t.Mapping[str, t.Any]] | None = None,
    due: t.Sequence[str] = (),
    playing: t.Sequence[str] = (*NAMES,),
    outline: site.Outline = OUTLINE,
    check_mode: bool = False,
    left_out: t.Sequence[str] = (),
    members: t.Sequence[str] = (*NAMES,),
    arguments: str = "",
    has_settings: bool = True,
    sudo_password: bool = False,
    daily: str = "",
    here: str = "",
    files: t.Sequence[str] = (),
) -> site.SitePlan:
    """End a run in which each playing host took the steps "due", and reported these differences from UNCHANGED."""
    facts = {"packages": {"etcd-server": "3.4.23-4+b4"}, "sudo_password": sudo_password}
    facts["paths"] = {"etcd_daily": {"text": daily}}
    hosts = {name: Host(name, VALUES, facts) for name in NAMES}
    cluster = Cluster(hosts, {"etcd": members, "machines": NAMES}, playing, check_mode=check_mode)
    services = {name: {**UNCHANGED, **result} for name, result in (units or {}).items()}
    registered = {
        "__flotilla_services": {"services": services},
        "__pki_signed": {"made": ["ca"], "signed": {"b": {"x": "-"}}},
    }
    taken = steps.needed(steps.SETUP, dict.fromkeys(playing, (*due, "services")))
    return site.plan_site(
        hosts["a"],
        cluster,
        mock.Mock(arguments=arguments.split, exists=lambda _path: has_settings, list_names=lambda _folder: files),
        outlines=dict.fromkeys(playing, dataclasses.asdict(outline)),
        taken=[dataclasses.asdict(step) for step in taken],
        left_out=left_out,
        warnings=[],
        inventories=["my hosts.yml"],
        gathered=dict.fromkeys(playing, registered),
        here=here,
    )


def remaining(plan: site.SitePlan) -> dict[str, list[str]]:
    assert plan.steps[-1].name == "summary"
    return {step.name: step.hosts for step in plan.steps[:-1]}


def test_a_run_without_changes_ignores_what_an_earlier_play_has_signed():
    plan = ended({"etcd.service": {}})
    assert remaining(plan) == {}
    assert plan.summary == [
        "etcd members: 3 (a, b, c), version 3.4.23 installed, all healthy",
        "Machines: 3 (a, b, c), all listed by fleet",
        "Changed: nothing",
        "Next:",
        "  - Deploy a compose file: export FLEETCTL_CLUSTER=/srv/.pki/flotilla/fleetctl.conf;"
        " flotilla up -f compose.yaml",
        "  - Show the cluster's state: ansible-playbook -i 'my hosts.yml' flotilla.cluster.status",
    ]


def test_it_says_when_nobody_would_be_told():
    summary = ended(outline=dataclasses.replace(OUTLINE, lacks_alarms=True)).summary
    assert summary[-3].startswith("  - Nobody would be told of a failure: set fleet_notify_command")


def test_without_settings_for_flotilla_the_playbook_is_suggested():
    assert "flotilla.cluster.compose" in ended(has_settings=False).summary[-2]


def test_where_sudo_takes_a_password_the_playbook_is_suggested_with_it():
    for given in ("-bK", "-K", "--become-password-file sudo.txt"):
        deploy = ended(arguments=f"{given} -v site.yml", sudo_password=True).summary[-2]
        assert deploy.endswith(f".yml' {given} flotilla.cluster.compose -e compose=compose.yaml")


def test_suggested_commands_log_in_and_open_the_vault_as_this_run_did():
    given = "-J -e token=secret -u core --limit a --private-key=id site.yml"
    assert ended(arguments=given).summary[-1].endswith(".yml' -J -u core --private-key=id flotilla.cluster.status")


def test_a_first_run_lists_its_changes_and_the_new_authorities():
    summary = ended({"fleet.service": {"changed": True, "started": True}}, due=["apt", "sign"]).summary
    changes = ["packages installed (a, b, c)", "certificates signed (b)", "fleet.service started (a, b, c)"]
    assert summary[2:7] == ["Changed:", *(f"  - {change}" for change in changes), "Needs attention:"]
    assert "/srv/.pki/flotilla" in summary[7]


def test_what_the_services_leave_undone_comes_before_the_summary():
    units = {
        "etcd.service": {"restart_pending": True},
        "fleet.service": {"ready": False},
    }
    plan = ended(units)
    assert list(remaining(plan).items()) == [("restart", NAMES), ("wait", NAMES)]
    assert "  - etcd.service restarted, one member at a time (a, b, c)" in plan.summary
    assert "Needs attention:" not in plan.summary


def test_a_new_daily_snapshot_is_fetched_and_is_no_change():
    name = "flotilla-20270101T000000Z.snapshot"
    assert remaining(ended(daily=name)) == {"snapshot": NAMES}
    assert "Changed: nothing" in ended(daily=name).summary
    assert remaining(ended(daily=name, left_out=["etcd"])) == {}


def test_a_network_that_has_changed_is_waited_for():
    changed = {"flotilla-supervisor.service": {"changed": True, "started": True}}
    assert remaining(ended(changed)) == {"network": NAMES}
    assert remaining(ended({"flotilla-supervisor.service": {}})) == remaining(ended(changed, check_mode=True)) == {}


def test_check_mode_calls_nothing_healthy_or_changed():
    plan = ended({"fleet.service": {"ready": False, "changed": True}}, due=["sign"], check_mode=True)
    text = "\n".join(plan.summary)
    assert remaining(plan) == {}
    assert text.count("not checked") == 2
    assert "Would change:" in text
    assert "New CAs" not in text
    assert text.endswith("run the same command without --check.")


def test_hosts_and_roles_that_were_left_out_are_not_vouched_for():
    summary = ended(playing=["a"], outline=dataclasses.replace(OUTLINE, member=False), left_out=["etcd"]).summary
    assert summary[:2] == [
        "etcd members: 3 (a, b, c), not checked",
        "Machines: 3 (a, b, c), 1 listed by fleet, 2 not checked",
    ]
    assert {"  - roles that the tags leave out: etcd", "  - hosts outside of this run: b, c"} <= set(summary)
    assert "without --tags" in summary[-1]


def test_a_step_whose_result_is_not_known_is_not_reported_as_no_change():
    summary = ended(outline=dataclasses.replace(OUTLINE, finish=["coreos"])).summary
    assert "Changed: nothing" not in summary
    assert "  - Install CoreOS compatibility" in summary


def test_what_needs_attention():
    outline = dataclasses.replace(OUTLINE, etcd_release="3.6.5", warnings=["too old"])
    text = "\n".join(ended({"docker.service": {"restart_pending": True}}, outline=outline, members=["a"]).summary)
    for part in (
        "version 3.6.5",
        "too old (a, b, c)",
        "docker.service runs with its old",
        "a single etcd member fails",
    ):
        assert part in text


def test_the_hint_names_the_cluster_where_flotilla_would_go_to_another_one(monkeypatch):
    assert ended(here="/srv").summary[-2].endswith(": flotilla up")
    shared = ended(here="/srv", files=["fleetctl.my hosts.yml.conf", "fleetctl.test.yml.conf"]).summary[-2]
    assert "export FLEETCTL_CLUSTER='/srv/.pki/flotilla/fleetctl.my hosts.yml.conf';" in shared
    monkeypatch.setenv("FLEETCTL_CLUSTER", "test")
    assert "export FLEETCTL_CLUSTER=/srv/.pki/flotilla/fleetctl.conf;" in ended(here="/srv").summary[-2]
