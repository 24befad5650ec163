# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The report of the playbook status.yml."""

from __future__ import annotations

import copy
import dataclasses
import json
from pathlib import Path

import pytest
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar, trust_as_template
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import status as report
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster
from ansible_collections.flotilla.cluster.tests.unit.plugins import planned

NOW = 1_800_000_000.0
IDS = {"core-01": "f1" + "0" * 30, "core-02": "f2" + "0" * 30}
DOCKER = {"ServerVersion": "20.10.24", "Driver": "overlay2", "ContainersRunning": 2, "Containers": 3, "Images": 1}


def cluster_status(hostvars, wanted, there, others=(), **given):
    """The report of a play for the hosts that are wanted, of which some are there."""
    cluster = Cluster({}, {"machines": [*wanted, *others]}, there)
    first, gathered = planned.host(), {name: hostvars[name] for name in wanted}
    return dataclasses.asdict(report.plan_status(first, cluster, planned.Memory(), gathered, **given))


def host(name, **docker):
    return {
        "__flotilla_look": {
            "host": {
                "machine_id": IDS[name],
                "os": {"id": "debian", "version_id": "12"},
                # as after a machine has renewed its certificates by itself
                "seals": {"pki": {"intact": False, "until": NOW}},
            }
        },
        "__status_docker": docker or {"rc": 0, "stdout": json.dumps(DOCKER)},
    }


def unit(name="web.service", active="active", sub="running", machine="core-01", error="", **more):
    states = [{"machine_id": IDS[machine], "hash": "", "load": "loaded", "active": active, "sub": sub, "error": error}]
    return {"name": name, "desired_state": "launched", "reason": "", "states": states, "options": [], **more}


def found(*problems):
    """The result of the command that asks fleetd, from text, whether it is wrong, and state."""
    listed = [dict(zip(("text", "is_wrong", "state"), one, strict=True)) for one in problems]
    return {"rc": int(bool(listed)), "stdout": json.dumps({"problems": listed})}


@pytest.fixture
def seen():
    """A cluster of which nothing bad can be said."""
    machines = [{"id": id, "primary_ip": "192.0.2.1", "metadata": {}, "draining": False} for id in IDS.values()]
    return copy.deepcopy(
        {
            "hostvars": {name: host(name) for name in IDS},
            "wanted": list(IDS),
            "there": list(IDS),
            "etcd": {"problems": [], "members": [{"name": "core-01"}]},
            "machines": {"machines": machines},
            "units": {"units": [unit()]},
            "status": found(),
        }
    )


def test_a_cluster_in_order(seen):
    status = cluster_status(**seen, now=NOW)
    assert status["problems"] == []
    assert status["members"] == [{"name": "core-01"}]
    assert status["hosts"][0]["docker"]["running"] == 2
    assert status["units"][0]["places"] == [{"host": "core-01", "sub": "running"}]


def test_the_report_has_a_line_for_the_death_of_each_machine(seen):
    def render():
        status = cluster_status(**seen, now=NOW) | {"members": []}
        source = (Path(report.__file__).resolve().parents[3] / "playbooks/templates/status.txt.j2").read_text()
        variables = {"__status": status, "__flotilla_look": {"settings": {"etcd_token": "test"}}}
        return Templar(loader=DataLoader(), variables=variables).template(trust_as_template(source))

    assert "if a machine dies" not in render()
    forecast = ["Not every.", "  If core-01 dies: db waits"]
    seen["status"]["stdout"] = json.dumps({"problems": [], "what_if_lines": forecast})
    lines = ["if a machine dies", "  Not every.", "    If core-01 dies: db waits"]
    assert "\n".join(["", "", *lines, "", "units"]) in render()


def test_a_daily_snapshot_that_has_failed_needs_attention(seen):
    shown = "100.0 1.0\nId=flotilla-etcd-snapshot.service\nActiveState=failed\n\nId=other.service\nActiveState=failed"
    seen["hostvars"]["core-02"]["__status_restarts"] = {"stdout": shown}
    (advice,) = cluster_status(**seen, now=NOW)["advice"]
    assert advice.startswith("core-02: the daily snapshot of etcd has failed")


@pytest.mark.parametrize(("time", "age"), [("20270115T030000Z", "5 h"), ("20270105T030000Z", "10 days")])
def test_the_age_of_the_newest_snapshot_on_the_controller_is_told(tmp_path, time, age):
    member = planned.host(etcd_backup_fetch_to=str(tmp_path))
    (tmp_path / "another-20270115T070000Z.snapshot").touch()
    assert report.describe_snapshot(member, planned.Memory(), "", NOW).startswith("this controller has no snapshot")
    for name in (time, "20260101T000000Z"):
        (tmp_path / f"flotilla-{name}.snapshot").touch()
    assert f"is {age} old: {tmp_path}/flotilla-{time}" in report.describe_snapshot(member, planned.Memory(), "", NOW)


def unreachable(seen):
    seen["there"].remove("core-02")
    del seen["hostvars"]["core-02"]["__flotilla_look"]


def no_docker(seen):
    seen["hostvars"]["core-01"]["__status_docker"] = {
        "rc": 2,
        "stdout": "",
        "stderr": "",
        "msg": "Error executing command.",
    }


def silent_docker(seen):
    seen["hostvars"]["core-01"] = host("core-01", rc=1, stdout='{"ServerErrors":["x"]}', stderr="a\nCannot connect\n")


def without_etcd(seen):
    seen["etcd"] = {"failed": True, "msg": "no member answers"}


def sick_etcd(seen):
    seen["etcd"]["problems"] = ["core-02 does not answer"]


def without_fleet(seen):
    seen["machines"] = seen["units"] = {"failed": True, "msg": "no such socket"}


def lost_machine(seen):
    del seen["machines"]["machines"][1]


def found_by_fleetd(seen):
    seen["status"] = found(("web-1 of shop is failed", True, "failed"), ("etcd x does not answer", True, "silent"))


def without_status(seen):
    seen["status"] = {"rc": 1, "stdout": "", "stderr": "no such socket"}


def restarted(name, times, seconds):
    """What a host says of a service that was restarted so often, the last time so many seconds ago."""
    text = f"5000.25 9000.00\nNRestarts=0\nId=ssh.service\n\nNRestarts={times}\nExecMainStartTimestampMonotonic="
    return {"rc": 0, "stdout": f"{text}{(5000 - seconds) * 1000000}\nId={name}\n"}


def fleetd_that_ends_again_and_again(seen):
    seen["hostvars"]["core-02"]["__status_restarts"] = restarted("fleet.service", 3, 4)


def flushed_rules(seen):
    seen["hostvars"]["core-02"]["__status_rules"] = {"rc": 1, "stdout": "its rules are gone"}


def stopped_firewall(seen):
    seen["hostvars"]["core-02"]["__status_firewall"] = {"rc": 1}


def no_root(seen):
    """Docker cannot be judged then."""
    seen["hostvars"]["core-01"]["__flotilla_look"]["host"]["user_id"] = 1000
    seen["hostvars"]["core-01"]["__status_docker"] = {"rc": 1, "stdout": "", "stderr": "permission denied"}


@pytest.mark.parametrize(
    ("spoil", "problems"),
    [
        (unreachable, ["core-02 cannot be reached"]),
        (no_docker, ["core-01: docker: not installed: run site.yml"]),
        (silent_docker, ["core-01: docker: Cannot connect"]),
        (without_etcd, ["etcd does not answer: no member answers"]),
        (sick_etcd, ["etcd: core-02 does not answer"]),
        (without_fleet, ["fleet does not answer: no such socket"]),
        (lost_machine, ["core-02 is not in the fleet"]),
        (found_by_fleetd, ["web-1 of shop is failed"]),
        (without_status, ["fleetd gives no status: no such socket"]),
        (
            fleetd_that_ends_again_and_again,
            ["core-02: fleet.service keeps restarting: look at journalctl -u fleet.service"],
        ),
        (flushed_rules, ["core-02: docker: its rules are gone: run site.yml"]),
        (
            stopped_firewall,
            [
                "core-02: the firewall is not loaded, so etcd and private services are open to the network: run"
                " site.yml, or 'systemctl restart flotilla-firewall' there"
            ],
        ),
        (no_root, ["core-01 was inspected as user 1000, not as root: set ansible_become: true"]),
    ],
)
def test_what_is_wrong_is_told_once(seen, spoil, problems):
    spoil(seen)
    assert cluster_status(**seen, now=NOW)["problems"] == problems


@pytest.mark.parametrize(("times", "seconds"), [(2, 4), (29, 90)])
def test_a_service_that_has_come_through_is_well(seen, times, seconds):
    seen["hostvars"]["core-01"]["__status_restarts"] = restarted("fleet.service", times, seconds)
    assert cluster_status(**seen, now=NOW)["problems"] == []


def test_a_machine_that_the_inventory_no_longer_has(seen):
    del seen["hostvars"]["core-02"]
    seen["wanted"] = seen["there"] = ["core-01"]
    seen["units"]["units"] = [unit(machine="core-02"), unit("db.service")]
    (problem,) = cluster_status(**seen, now=NOW)["problems"]
    assert problem.startswith("machine f2000000 (192.0.2.1) is in the fleet and has 1 units, but the inventory")
    assert "drain.yml and reset.yml" in problem
    # left out by --limit, or one that does not answer
    assert cluster_status(**seen, others=["core-02"], now=NOW)["problems"] == []
    seen["hostvars"]["core-03"], seen["wanted"] = {}, ["core-01", "core-03"]
    assert cluster_status(**seen, now=NOW)["problems"] == ["core-03 cannot be reached"]


def test_uneven_machines_are_no_problem_but_worth_a_word(seen):
    moves = [{"name": f"web@{number}.service", "source": "a", "target": "b"} for number in range(4)]
    status = cluster_status(**seen, moves={"rc": 0, "stdout": json.dumps(moves)}, now=NOW)
    assert status["problems"] == []
    assert status["advice"] == [
        "units are unevenly spread over the machines: 'fleetctl rebalance --apply' would move 4 of them"
    ]
    for answer in ({"rc": 0, "stdout": "[]"}, {"rc": 1, "stdout": "unknown command"}, {"msg": "no such program"}):
        assert cluster_status(**seen, moves=answer, now=NOW)["advice"] == []


def test_a_host_of_etcd_alone_needs_no_fleet_and_no_docker(seen):
    seen["hostvars"]["core-02"]["__status_docker"] = {"skipped": True}
    lost_machine(seen)
    assert cluster_status(**seen, now=NOW)["problems"] == []


def test_what_will_fail_is_told_by_machines_and_for_members_that_are_none(seen):
    seen["status"] = found(("core-01: the disk of / is 90% full", False, ""), ("etcd 3.4.23 is older", False, ""))
    seen["hostvars"]["core-02"]["__status_member"] = {"findings": ["the certificate x expires on 2027-01-02"]}
    status = cluster_status(**seen, advice=["core-03 runs fleet"], now=NOW)
    assert status["problems"] == []
    assert status["advice"] == [
        "core-03 runs fleet",
        "core-01: the disk of / is 90% full",
        "etcd 3.4.23 is older",
        "core-02: the certificate x expires on 2027-01-02",
    ]


@pytest.mark.parametrize(
    ("notes", "told"),
    [
        ({}, []),
        (
            {"drained/core-01": "ops-1"},
            ["core-01 is still drained by a run of reboot.yml that did not finish: run reboot.yml again"],
        ),
        (
            {"drained/core-01": "ops-1", "lock": "ops-1"},
            [
                "core-01 was drained by the run ops-1 of reboot.yml: wait for its end, or if it was killed, finish it"
                " with reboot.yml -e reboot_owner=ops-1"
            ],
        ),
        # somebody has ended the drain by hand
        ({"drained/core-02": "ops-1"}, []),
    ],
)
def test_a_reboot_that_did_not_end(seen, notes, told):
    seen["machines"]["machines"][0]["draining"] = True
    reboots = {"data": {f"/flotilla/reboot/{key}": value for key, value in notes.items()}}
    assert cluster_status(**seen, reboots=reboots, now=NOW)["problems"] == told


def test_notes_of_reboots_that_cannot_be_read(seen):
    problems = cluster_status(**seen, reboots={"failed": True, "msg": "permission denied"}, now=NOW)["problems"]
    assert problems == ["etcd does not answer: permission denied"]


def link(to, state="encrypted", mtu=1420):
    return {"from": "core-01", "subnet": "10.68.0.0/24", "to": to, "state": state, "mtu": mtu, "milliseconds": 0.4}


def test_each_machine_has_a_line_with_its_links(seen):
    said = {"links": [link("core-02"), link("core-03", "down", 0)], "problems": ["core-01 does not reach core-03"]}
    result = {"rc": 1, "stdout": json.dumps(said)}
    status = cluster_status(**seen, now=NOW, network=result)
    assert status["links"] == ["core-01          10.68.0.0/24 to core-02 (encrypted, 0.4 ms, MTU 1420), core-03 (down)"]
    assert status["problems"] == said["problems"]
    # it is asked through fleet, whose failure is told once
    seen["machines"] = {"failed": True, "msg": "no answer"}
    assert said["problems"][0] not in cluster_status(**seen, now=NOW, network=result)["problems"]


@pytest.mark.parametrize(
    ("result", "problems"),
    [
        (None, []),
        ({"skipped": True}, []),
        ({"stdout": "", "stderr": "timed out"}, ["the network does not answer: timed out"]),
        ({"msg": "no such file"}, ["the network does not answer: no such file"]),
    ],
)
def test_a_network_that_has_said_nothing(result, problems):
    assert report.network_of(result) == ([], problems)
