# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What all hosts of a play get together."""

from __future__ import annotations

import base64
import dataclasses
import datetime
import json
import re
import typing as t

import pytest
from ansible.parsing.dataloader import DataLoader
from ansible_collections.flotilla.cluster.plugins.plugin_utils import _variables
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import firewall, pki
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Host
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, facts, host, three

ROLES = _variables.ROLES
NETWORK = "flotilla-supervisor.service"
SNAPSHOTS = "flotilla-etcd-snapshot.timer"
ON_ALL_HOSTS = ["flotilla-certificates.timer", "flotilla-firewall.service"]


def names(plan: plans.HostPlan) -> list[str]:
    return [service["name"] for service in plan.services]


def decided(hosts: Cluster, roles: t.Sequence[str] = ROLES, current: str = "") -> dict[str, plans.HostPlan]:
    found = plans.plan_cluster(hosts, Memory(), roles, current)
    assert found.problems == []
    return found.hosts


def test_a_new_cluster():
    hosts = decided(three())
    assert set(hosts) == {"core-01", "core-02", "core-03"}
    for name, plan in hosts.items():
        assert names(plan) == [NETWORK, "etcd.service", "docker.service", "fleet.service", SNAPSHOTS, *ON_ALL_HOSTS]
        assert plan.prepare
        # certificates come with the services
        assert ("sign" in plan.due, "certificates" in plan.due) == (True, False)
        assert {"docker.io", "python3-aiohttp"} <= set(plan.packages)
        # its first member makes the users of fleet as soon as it answers
        assert ("etcd_auth" in plan.services[1]) is (name == "core-01")
        assert plan.services[3]["wait"]


def test_one_variable_says_where_certificates_are():
    plan = decided(three(pki_host_directory="/srv/keys", fleet_listen="0.0.0.0:49153"))["core-01"]
    folders = re.findall(r"(/[\w/]+)/[\w-]+\.crt", json.dumps(dataclasses.asdict(plan)))
    assert set(folders) == {"/srv/keys"}


def test_where_members_take_turns_fleet_makes_its_users_afterwards():
    assert not plans.plan_cluster(three(), Memory(), ROLES).users_later
    assert plans.plan_cluster(dataclasses.replace(three(), forks=2), Memory(), ROLES).users_later
    assert not plans.plan_cluster(
        dataclasses.replace(three(fleet_etcd_auth=False), forks=2), Memory(), ROLES
    ).users_later
    hosts = decided(dataclasses.replace(three(), forks=2))
    assert not any("etcd_auth" in plan.services[1] or plan.services[3]["wait"] for plan in hosts.values())
    # also in a run that changes nothing else, or a machine that left would keep its user
    outlines = plans.plan_cluster(dataclasses.replace(three(), forks=2), Memory(), ROLES).outlines
    assert [outline.finish for outline in outlines.values()] == [["users"], [], []]


def test_the_summary_learns_which_machines_would_tell_nobody():
    for values in ({}, {"fleet_notify_command": "true"}, {"fleet_heartbeat_url": "https://monitor.example/1"}):
        outlines = plans.plan_cluster(three(**values), Memory(), ROLES).outlines
        assert [outline.lacks_alarms for outline in outlines.values()] == [not values] * 3


@pytest.mark.parametrize(("member", "later"), [("core-01", False), ("core-02", True)])
def test_machines_may_take_turns_once_all_members_have_had_theirs(member, later):
    hosts = three()
    hosts = dataclasses.replace(hosts, groups={**hosts.groups, "etcd": [member]}, forks=1)
    assert plans.plan_cluster(hosts, Memory(), ROLES).users_later is later
    assert decided(hosts)["core-03"].services[2]["wait"] is not later


def test_each_host_gets_what_its_groups_say():
    hosts = dataclasses.replace(three(), groups={"etcd": ["core-01"], "machines": ["core-02", "core-03"]})
    found = decided(hosts)
    assert names(found["core-01"]) == ["etcd.service", "flotilla-member.service", SNAPSHOTS, *ON_ALL_HOSTS]
    assert names(found["core-02"]) == [NETWORK, "docker.service", "fleet.service", *ON_ALL_HOSTS]
    # a machine that is no member reaches etcd as well
    assert found["core-02"].etcd_access.names == ["core-01"]


def test_a_group_that_is_nearly_called_so_is_told():
    hosts = dataclasses.replace(three(), groups={"etcd": ["core-01"], "machine": ["core-02", "core-03"]})
    (problem,) = plans.plan_cluster(hosts, Memory(), ROLES).problems
    assert problem.startswith("The inventory has no group 'machines', but 'machine': rename it")


def test_a_role_alone_is_for_the_hosts_that_it_runs_on():
    strangers = dataclasses.replace(three(), groups={})
    assert names(decided(strangers, ["docker"], "core-01")["core-01"]) == ["docker.service"]
    # and not for others of the play, whatever group they are in
    one, two = host(1), dataclasses.replace(host(2), role="docker")
    both = Cluster({"core-01": one, "core-02": two}, {"machines": ["core-01"]}, ["core-01", "core-02"])
    found = decided(both, ["docker"], "core-02")
    assert (names(found["core-01"]), names(found["core-02"])) == ([], ["docker.service"])
    (problem,) = plans.plan_cluster(strangers, Memory(), ["etcd"], "core-01").problems
    assert problem.startswith("core-01: the group etcd has no host")


def test_what_is_wrong_comes_at_once():
    one = host(1, etcd_client_port="many", fleet_agent_ttl="soon", docker_registry_mirrors=["x"])
    two, three_ = host(2, fleet_agent_ttl="soon"), host(3, {"hostname": "core-02"})
    problems = plans.plan_cluster(cluster(one, two, three_), Memory(), ROLES).problems
    assert len(problems) == 4
    for part in (
        "core-02, core-03: they share the host name",
        'core-01: etcd_client_port is "many": give a whole number',
        "core-01, core-02: fleet_agent_ttl is 'soon'",
        "core-01: docker_registry_mirrors has 'x'",
    ):
        assert sum(part in problem for problem in problems) == 1, part


@pytest.mark.parametrize("wrong", [{"a": [1]}, {3: 4}, ["x"], "", -7], ids=repr)
def test_whatever_variables_are_set_to_ends_in_sentences(wrong):
    for role in ROLES:
        one = host(1, **dict.fromkeys(_variables.defaults(role), wrong))
        problems = plans.plan_cluster(cluster(one), Memory(), ROLES).problems
        assert problems
        assert all(isinstance(problem, str) for problem in problems)


@pytest.mark.parametrize(
    ("name", "value", "sentence"),
    [
        ("fleet_metadata", ["rack"], "argument 'fleet_metadata' is of type list"),
        ("fleet_ready_timeout", -2, "fleet_ready_timeout is -2: must be 0 or greater"),
        ("firewall_enabled", "enabled", 'firewall_enabled is "enabled": give true or false'),
        ("etcd_client_port", 99999, "etcd_client_port is 99999: ports end at 65535"),
        ("etcd_data_dir", "etcd", "etcd_data_dir is 'etcd': give an absolute path"),
        ("etcd_heartbeat_interval", 0, "etcd_heartbeat_interval is 0: give milliseconds"),
        ("docker_log_max_size", "ten", 'docker_log_max_size is "ten": give a number of bytes'),
        ("docker_repository_url", "https://mirror.example/docker", 'docker_repository_key is ""'),
    ],
)
def test_a_value_that_would_stop_a_service_is_refused(name, value, sentence):
    problems = plans.plan_cluster(cluster(host(1, **{name: value})), Memory(), ROLES).problems
    assert sum(sentence in problem for problem in problems) == 1, problems


@pytest.mark.parametrize(("fingerprint", "fine"), [("ab12 " * 10, True), ("AB12" * 16, False), ("AB12" * 4, False)])
def test_apt_gets_no_fingerprint_that_it_cannot_read(fingerprint, fine):
    asked = {"url": "https://mirror.example/docker", "key": "key", "fingerprint": fingerprint}
    one = host(1, **{f"docker_repository_{name}": value for name, value in asked.items()})
    plan = plans.plan_cluster(cluster(one), Memory(key="-----BEGIN PGP PUBLIC KEY BLOCK-----"), ["docker"])
    assert ["give all 40" in problem for problem in plan.problems] == ([] if fine else [True])
    source = plan.hosts[one.name].services[0]["files"][-1]["content"]
    assert source.endswith(f"flotilla-docker.asc {'AB12' * 10}\n") is fine


def test_types_are_called_as_users_know_them():
    """The values of an inventory are of classes that Ansible derives from Python's."""
    known = DataLoader().load("{fleet_metadata: [rack], docker_registries: [[a]], etcd_client_port: 2026-01-01}")
    problems = " ".join(plans.plan_cluster(cluster(host(1, **known)), Memory(), ROLES).problems)
    assert "to dict: list cannot be converted to a dict" in problems
    assert not re.search("class|Tagged|_internal", problems), problems


def test_a_member_does_not_leave_its_data_behind():
    unit = {"kind": "file", "text": "ExecStart=/usr/bin/etcd --data-dir=/var/lib/etcd", "target": ""}
    paths = {**facts(1)["paths"], "etcd_unit": unit}
    one = host(1, {"paths": paths}, etcd_data_dir="/srv/etcd")
    (problem,) = plans.plan_cluster(cluster(one), Memory(), ROLES).problems
    assert problem.startswith("core-01: etcd_data_dir of core-01 is /srv/etcd, but its member has its data in /var/lib")
    paths = {**paths, "etcd_data": {"kind": "directory", "text": "", "target": ""}}
    assert not plans.plan_cluster(
        cluster(host(1, {"paths": paths}, etcd_data_dir="/srv/etcd")), Memory(), ROLES
    ).problems


def test_etcd_alone_makes_no_users():
    class Strict(Memory):
        def password(self, directory: str, name: str) -> str:
            raise AssertionError(f"a password for {name}")

    (plan,) = plans.plan_cluster(cluster(host()), Strict(), ["etcd"], "core-01").hosts.values()
    assert "username" not in plan.etcd_access.login
    known = Memory(**{"__srv__.pki__flotilla__etcd-users__root": "secret\n"})
    (plan,) = plans.plan_cluster(cluster(host()), known, ["etcd"], "core-01").hosts.values()
    assert (plan.etcd_access.login["username"], plan.etcd_access.login["password"]) == ("root", "secret")


def test_members_know_whose_certificates_they_renew():
    keys = Memory(
        **{"__srv__.pki__flotilla__keys.json": '{"core-01": ["a"], "core-02": ["a", "b"], "gone": ["b", "c"]}'}
    )
    hosts = dataclasses.replace(three(), groups={**three().groups, "all": ["core-01", "core-02", "core-03"]})
    (settings_file,) = [
        file["content"]
        for service in plans.plan_cluster(hosts, keys, ROLES).hosts["core-01"].services
        for file in service.get("files", ())
        if file["path"] == "/etc/flotilla/renewal.json"
    ]
    found = json.loads(settings_file)
    assert (found["known"], found["revoked"]) == (["a", "b"], ["c"])
    assert found["members"] == [["192.0.2.12", 2382], ["192.0.2.13", 2382]]
    assert found["issuers"] == {"etcd-peer-ca-issuer": "etcd-peer-ca", "etcd-client-ca-issuer": "etcd-client-ca"}


def test_an_authority_that_may_have_none_below_it_is_told():
    pem = "-----BEGIN CERTIFICATE-----\n" + base64.b64encode(pki.CHILDLESS).decode() + "\n-----END CERTIFICATE-----\n"
    names = ("etcd-peer-ca", "etcd-client-ca")
    found = plans.plan_cluster(three(), Memory(**{f"__srv__.pki__flotilla__{name}.crt": pem for name in names}), ROLES)
    assert len(found.warnings) == 1
    assert "rotate_certs.yml with -e rotate_certs_authorities=true" in found.warnings[0]
    assert "flotilla-certificates.timer" not in names_of(found)
    assert plans.plan_cluster(three(), Memory(), ROLES).warnings == []
    # while it is replaced, the next one is trusted beside it
    both = {f"__srv__.pki__flotilla__{name}.crt": pem + pem for name in names}
    assert plans.plan_cluster(three(), Memory(**both), ROLES).warnings == []


def made(begin: str, end: str) -> str:
    """As much of an authority as decisions read: when it begins and ends, as ASN.1 has it."""
    kinds = {12: b"\x17\x0d", 14: b"\x18\x0f"}
    dates = b"".join(kinds[len(one)] + one.encode() + b"Z" for one in (begin, end))
    return f"-----BEGIN CERTIFICATE-----\n{base64.b64encode(dates).decode()}\n-----END CERTIFICATE-----\n"


@pytest.mark.parametrize(
    ("end", "now", "ending"),
    [
        ("20561220000000", "2046-12-19", False),
        ("20561220000000", "2046-12-22", True),
        ("20561220000000", "2057-01-01", True),
        ("271220000000", "2027-08-18", False),
        ("271220000000", "2027-08-22", True),
    ],
)
def test_an_authority_is_renewed_in_the_last_third_of_its_life(end: str, now: str, ending: bool):
    moment = datetime.datetime.fromisoformat(f"{now}T00:00:00+00:00").timestamp()
    assert pki.is_ending(made("261220000000", end), moment) is ending


def test_an_authority_that_is_ending_is_as_good_as_missing():
    folder = "__srv__.pki__flotilla__"
    pem = made("261220000000", "271220000000")
    files = {f"{folder}etcd-{name}-ca.crt": pem for name in ("peer", "client")}
    hosts = cluster(dataclasses.replace(host(), answered_at=1.82e9))
    # the key of one is kept elsewhere
    found = plans.plan_cluster(hosts, Memory(**files, **{f"{folder}etcd-client-ca.key": "PRIVATE KEY"}), ROLES)
    (plan,) = found.hosts.values()
    assert plan.pki.options["authorities"] == {"etcd-peer-ca": pem, "etcd-client-ca": ""}
    assert plan.pki.due


def settled(number: int = 1, seen: t.Mapping[str, t.Any] | None = None, **variables: t.Any) -> Host:
    """A cluster's only host after a play: it has its packages and certificates, and its member runs."""
    variables = {"etcd_source": "distribution", **variables}
    new = decided(cluster(host(number, **variables)))[f"core-{number:02}"]
    member = {
        "proto": "tcp",
        "port": 2380,
        "address": f"192.0.2.{10 + number}",
        "process": "etcd",
        "pid": 9,
        "unit": "etcd.service",
    }
    has = {
        "packages": {**dict.fromkeys(new.packages, "9.9"), "etcd-server": "3.5.16"},
        "seals": {"pki": {"intact": True, "wish": new.pki.options["seal"], "until": 2e9}},
        "listening": [member],
        "paths": {name: {"kind": "directory", "text": "", "target": ""} for name in ("etcd_data", "etcd_log")},
    }
    rules = firewall.plan_firewall(host(number), cluster(host(number)), Memory()).service["files"][0]["content"]
    has["paths"]["firewall_rules"] = {"kind": "file", "text": rules, "target": ""}
    return host(number, {**has, **(seen or {})}, **variables)


def test_a_time_to_reissue_by_makes_certificates_due():
    assert not decided(cluster(settled()))["core-01"].pki.due
    assert decided(cluster(settled(pki_reissue_before="2026-11-23T18:00:00Z")))["core-01"].pki.due


def due_for(one: Host, disk: Memory | None = None, **more: t.Any) -> list[str]:
    """Return the names of the steps that a cluster's only host takes, other than running its services."""
    plan = plans.plan_cluster(cluster(one, **more), disk or Memory(), ROLES)
    assert plan.problems == []
    assert plan.steps[-1].name == "services"
    return [step.name for step in plan.steps[:-1]] + plan.outlines[one.name].finish


@pytest.mark.parametrize(
    ("seen", "variables", "due"),
    [
        ({}, {}, []),
        ({"hostname": "old"}, {"bootstrap_hostname": "core-01"}, ["hostname"]),
        ({}, {"firewall_allowed": ["192.0.2.7"]}, ["firewall"]),
        ({}, {"firewall_enabled": False}, ["firewall"]),
        ({}, {"fleet_python": "venv"}, ["venv"]),
        ({"seals": {}}, {}, ["sign", "certificates"]),
        ({}, {"etcd_source": "release"}, ["download", "release"]),
        ({}, {"fleet_coreos_compat": True}, ["coreos"]),
    ],
)
def test_only_what_is_due_is_done(seen, variables, due):
    assert due_for(settled(1, seen, **variables)) == due


def test_a_step_lists_the_hosts_that_need_it_and_the_packages_that_it_installs():
    lacking = host(2, {"apt_cache_age": 1})
    complete = host(1, {"packages": dict.fromkeys(decided(three())["core-01"].packages, "1")})
    first = plans.plan_cluster(cluster(complete, lacking, host(3)), Memory(), ROLES).steps[:5]
    assert [(step.name, step.hosts) for step in first] == [
        ("download", ["core-01", "core-02", "core-03"]),
        ("ports", ["core-01", "core-02", "core-03"]),
        ("package_lists", ["core-03"]),
        ("sources", ["core-02", "core-03"]),
        ("apt", ["core-02", "core-03"]),
    ]
    assert first[4].title.count("docker.io") == 1


def test_a_release_is_fetched_once_and_not_in_check_mode():
    one = settled(etcd_source="release")
    archive = decided(cluster(one))["core-01"].etcd.release.archive
    assert due_for(one, Memory(**{archive: "there"})) == due_for(one, check_mode=True) == ["release"]


def test_a_token_is_judged_first_where_it_was_given():
    asked = {"etcd_bootstrap": "discovery", "etcd_discovery_url": "https://d.example", "etcd_source": "distribution"}
    assert {*due_for(host(**asked))} & {"token", "bootstrap_mode"} == {"bootstrap_mode"}
    assert "token" in due_for(host(**asked, etcd_discovery_token=f"https://d.example/{'ab' * 16}"))


def having(number: int, *paths: str) -> Host:
    """A host with something at these paths, by the names that look.py gives them."""
    seen = {"paths": {name: {"kind": "file", "text": "", "target": ""} for name in paths}}
    return host(number, seen, firewall_enabled=False)


def test_a_host_that_is_no_member_loses_its_authority():
    hosts = dataclasses.replace(cluster(host(1), having(2, "pki_issuer")), groups={"etcd": ["core-01"]})
    (lost,) = [one for one in decided(hosts)["core-02"].services if one["name"] == "flotilla-issuer.socket"]
    assert (lost["state"], lost["enabled"]) == ("stopped", False)
    keys = [f"/etc/flotilla/pki/{name}-issuer.key" for name in ("etcd-peer-ca", "etcd-client-ca", "fleet-api-ca")]
    assert {*keys, "/etc/systemd/system/flotilla-issuer@.service"} <= set(lost["absent"])
    # so that a run that is killed is finished by the next one
    assert lost["absent"][-1] == "/etc/systemd/system/flotilla-issuer.socket"


def test_what_a_host_still_runs_of_a_group_that_it_has_left_is_told():
    member, machine = having(2, "etcd_role", "etcd_data"), having(3, "fleet_role", "fleet_at_boot")
    groups = {"etcd": ["core-01", "core-03"], "machines": ["core-01", "core-02"]}
    hosts = dataclasses.replace(cluster(host(1, etcd_allow_even=True), member, machine), groups=groups)
    of_etcd, of_fleet = plans.plan_cluster(hosts, Memory(), ROLES).warnings
    assert of_etcd.startswith("core-02 is a member and not in the group etcd: put it back into the group, or")
    assert "etcd_scale.yml -e etcd_scale_remove=core-02" in of_etcd
    assert of_fleet.startswith("core-03 runs fleet and is not in the group machines: put it back")
    assert "systemctl disable --now fleet.socket fleet.service" in of_fleet
    # whoever runs a role on hosts of his choice needs no groups
    assert plans.plan_cluster(hosts, Memory(), ["fleet"], "core-03").warnings == []
    # its data were kept beside when it left, and its fleet was stopped
    left = dataclasses.replace(cluster(host(1), having(2, "etcd_role", "fleet_role")), groups={"etcd": ["core-01"]})
    assert plans.plan_cluster(left, Memory(), ROLES).warnings == []


def names_of(found: plans.ClusterPlan) -> set[str]:
    return {name for plan in found.hosts.values() for name in names(plan)}


@pytest.mark.parametrize(
    ("login", "users"), [("core", [{"name": "core", "groups": ["fleet"]}]), ("of_ldap", []), ("", [])]
)
def test_who_logs_in_for_ansible_can_use_fleetctl(login: str, users: list[dict[str, t.Any]]):
    plan = decided(three({"users": ["root", "core"], "login": login}))["core-01"]
    assert plan.fleet.service["users"] == users


def test_a_machine_that_joins_gets_what_services_need():
    found = {"service_packages": {"kind": "file", "text": "haproxy restic\n", "target": ""}}
    here = {"packages": {"haproxy": "2.6", "restic": "0.14"}, "paths": found}
    plan = decided(cluster(host(1, here), host(2, here), host(3, {"packages": {"restic": "0.14"}})))
    assert [plan[f"core-0{number}"].service_packages for number in (1, 2, 3)] == [[], [], ["haproxy"]]
    assert plan["core-03"].prepare


def test_certificates_beside_those_of_the_cluster_leave_its_renewal_alone():
    had = {"paths": {"pki_renewal": {"kind": "file", "text": "", "target": ""}}}
    own = {"pki_host_directory": "/etc/registry", "pki_authorities": ["registry-ca"], "pki_certificates": []}
    plan = decided(three(had, **own), ["pki"], "core-01")["core-01"]
    assert (plan.services, plan.pki.options["certificates"]) == ([], [])


def test_where_plays_renew_no_host_signs_and_the_timer_goes():
    plan = decided(three(pki_renewal="controller"))["core-01"]
    assert pki.TIMER not in names(plan)
    assert not [one for one in plan.pki.options["certificates"] if one.get("signs")]
    had = {"paths": {"pki_renewal": {"kind": "file", "text": "", "target": ""}}}
    timer = decided(three(had, pki_renewal="controller"))["core-01"].services[-2]
    assert (timer["name"], timer["state"]) == (pki.TIMER, "restored")


def test_no_member_waits_for_one_whose_turn_comes_after_its_own():
    hosts = decided(dataclasses.replace(three(), forks=2)).values()
    waits = [{check["host"] for check in plan.services[1]["ready"] if check["type"] == "tcp"} for plan in hosts]
    assert waits == [{"192.0.2.12"}, {"192.0.2.11"}, {"192.0.2.11", "192.0.2.12"}]
    shuffled = decided(dataclasses.replace(three(), forks=2, ordered=False)).values()
    assert not any(check["type"] == "tcp" for plan in shuffled for check in plan.services[1]["ready"])


def test_a_python_of_the_user_has_to_have_the_libraries_of_the_roles_that_run():
    hosts = three({"python_lacks": ["cryptography", "requests"]})
    (problem,) = plans.plan_cluster(hosts, Memory(), ROLES).problems
    assert "lacks cryptography and requests; set it to /usr/bin/python3" in problem
    assert plans.plan_cluster(hosts, Memory(), ["bootstrap", "docker"], "core-01").problems == []


def test_a_misspelt_variable_is_told_and_those_of_others_are_not():
    names = ["fleet_metdata", "fleet_metadata", "fleet_group", "docker_users", "docker_edition", "etcd_replace_host"]
    assert _variables.misspelt(names) == [
        "fleet_metdata is not a variable of flotilla.cluster: did you mean fleet_metadata?"
    ]
    assert len(_variables.misspelt(["firewal_enabled"])) == 1
    assert len(_variables.misspelt(["service_proxys", "service_name", "service_port"], ["service"])) == 1
