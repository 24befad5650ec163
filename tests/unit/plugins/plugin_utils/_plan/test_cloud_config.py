# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine reads at its first boot."""

from __future__ import annotations

import base64
import dataclasses
import json
import re
import zlib

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import lint
from ansible_collections.flotilla.cluster.plugins.module_utils._host.model import TreeSpec
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cloud_config
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host, three

PROGRAM = {"app/__init__.py": "", "app/main.py": "print('hello')\n"}
SERVICE = {
    "name": "app.service",
    "sockets": ["app.socket"],
    "groups": [{"name": "app"}],
    "users": [{"name": "app", "home": "/var/lib/app"}],
    "directories": [{"path": "/var/lib/app", "owner": "app", "group": "app", "mode": "0700"}],
    "files": [
        {"path": "/etc/app.conf", "content": "a=1\n", "mode": "0640", "group": "app", "restart": False},
        {"path": "/etc/app.bin", "content_b64": "AAE="},
    ],
    "links": [{"path": "/usr/local/bin/app", "target": "/opt/app"}],
    "trees": [{"root": "/opt/app", "packed": base64.b64encode(zlib.compress(json.dumps(PROGRAM).encode())).decode()}],
    "ready": [{"type": "tcp", "port": 1}],
}


def test_a_service_becomes_files_users_and_units():
    found = cloud_config.of_services([SERVICE])
    assert found["groups"] == ["app"]
    assert found["users"][0]["primary_group"] == "app"
    assert found["directories"] == [{"path": "/var/lib/app", "permissions": "0700", "owner": "app:app"}]
    files = {entry["path"]: entry for entry in found["write_files"]}
    assert files["/etc/app.conf"] == {
        "path": "/etc/app.conf", "content": "a=1\n", "permissions": "0640", "owner": "root:app"
    }  # fmt: skip
    assert files["/etc/app.bin"]["encoding"] == "b64"
    # the same version as host_service would make, so that a later play finds it there
    version = TreeSpec("/opt/app", {path: text.encode() for path, text in PROGRAM.items()}).version
    assert files[f"/opt/app/{version}/app/main.py"]["content"] == "print('hello')\n"
    assert {"path": "/opt/app/current", "target": version} in found["links"]
    assert found["coreos"]["units"] == [
        {"name": "app.socket", "enable": True, "command": "start"},
        {"name": "app.service", "enable": True, "command": "start"},
    ]
    assert lint.check_data(found, addresses={}).errors == []


def test_a_stopped_service_is_not_started():
    found = cloud_config.of_services([{"name": "a.service", "state": "stopped", "enabled": False}])
    assert found == {"coreos": {"units": [{"name": "a.service", "enable": False}]}}


SERVICES = [
    {"name": "etcd.service", "files": [{"path": "/etc/systemd/system/etcd.service", "content": "[Service]\n"}]},
    {"name": "docker.service"},
]
MEMBER = cloud_config.of_services(SERVICES)


def test_a_description_may_name_the_units_of_services():
    own = [{"name": "hello.service", "content": "[Service]\n"}, {"name": "etcd.service", "command": "start"}]
    own.append({"name": "docker.service", "command": "restart"})
    found, problems = cloud_config.combined(
        MEMBER, {"hostname": "core-01", "write_files": [{"path": "/etc/motd"}], "coreos": {"units": own}}
    )
    assert problems == []
    assert found["coreos"]["units"] == [
        own[0],
        {"name": "etcd.service", "enable": True, "command": "start"},
        {"name": "docker.service", "enable": True, "command": "start"},
    ]
    # messages count as the description does
    assert [entry["path"] for entry in found["write_files"]] == ["/etc/motd", "/etc/systemd/system/etcd.service"]
    assert found["hostname"] == "core-01"


@pytest.mark.parametrize(
    ("description", "words"),
    [
        (
            {"coreos": {"etcd2": {"discovery": "https://d.example.org/x"}}},
            r"coreos.etcd2: changes etcd2.service \(disc",
        ),
        (
            {"coreos": {"units": [{"name": "a.service"}, {"name": "etcd.service", "content": "[Service]"}]}},
            r"coreos.units\[1\]: changes etcd.service \(content\), which the cluster manages",
        ),
        (
            # docker refuses to start with a setting that its daemon.json has, too
            {
                "coreos": {
                    "units": [{"name": "docker.service", "drop_ins": [{"name": "a.conf", "content": "[Service]"}]}]
                }
            },
            r"docker.service \(drop_ins\), which the cluster manages on this machine; remove that, and use the var",
        ),
        (
            {"write_files": [{"path": "/etc/systemd/system/etcd.service"}]},
            r"write_files\[0\]: is /etc/systemd/system/etcd.service, which the machine gets",
        ),
    ],
)
def test_what_would_keep_services_from_running_is_told_in_the_descriptions_words(description, words):
    (problem,) = cloud_config.combined(MEMBER, description)[1]
    assert re.search(words, problem)


def test_a_description_that_is_wrong_is_left_to_who_judges_it():
    for wrong in ({"coreos": {"units": 3}}, {"write_files": [{"content": "x"}]}):
        assert cloud_config.combined(MEMBER, wrong) == (wrong, [])


def planned(known=None, files=None, **variables):
    """What a machine reads with these variables."""
    one = host(beside="cloud_config", **{f"cloud_config_{name}": value for name, value in variables.items()})
    return cloud_config.plan_cloud_config(one, cluster(one), Memory(**(files or {})), known)


def test_keys_come_with_their_certificates_and_authorities():
    certificates = [{"name": "a", "authority": "ca", "owner": "etcd", "group": "etcd"}]
    member = {
        "services": SERVICES,
        "packages": ["docker.io"],
        "fleet": None,
        "etcd_access": {"login": {}},
        "pki": {"options": {"directory": "/etc/flotilla/pki", "certificates": certificates}},
    }
    files = {f"/seeds/.pki/core-01/{name}": name for name in ("ca.crt", "a.crt", "a.key")}
    plan = planned(member, files, directory="/seeds", member=True, allow_secrets=True)
    assert plan.problems == []
    assert plan.secret_files == [
        {"path": "/etc/flotilla/pki/a.crt", "content": "a.crt", "permissions": "0644", "owner": "root:root"},
        {"path": "/etc/flotilla/pki/a.key", "content": "a.key", "permissions": "0400", "owner": "etcd:etcd"},
        {"path": "/etc/flotilla/pki/ca.crt", "content": "ca.crt", "permissions": "0644", "owner": "root:root"},
    ]
    assert (plan.config["hostname"], plan.config["packages"]) == ("core-01", ["docker.io"])
    # an image has them, or another dialect knows none
    assert "packages" not in planned(member, packages=[]).config
    assert "packages" not in planned(member, format="ignition").config
    assert planned(member).secret_files == []


@pytest.mark.parametrize(
    ("given", "is_disabled"),
    [({}, True), ({"description": {"packages": ["haproxy"]}}, False), ({"packages": ["haproxy"]}, False)],
)
def test_the_service_of_the_package_haproxy_runs_only_for_who_asks_for_it(given, is_disabled):
    member = {"services": SERVICES, "packages": ["haproxy"], "fleet": None, "etcd_access": {"login": {}}}
    member["pki"] = {"options": {"directory": "/pki", "certificates": []}}
    assert ("disable --now haproxy" in str(planned(member, **given).config)) == is_disabled


def joining(**given):
    """What the controller does for one of three members."""
    return member_plan(**given).member


def member_plan(name="core-01", files=(), login=None, playing=None, check_mode=False, **variables):
    """The plan from which the documents of one of three members are written."""
    hosts = three(beside="cloud_config", cloud_config_directory="/seeds", **variables)
    hosts = dataclasses.replace(hosts, playing=playing or hosts.playing, check_mode=check_mode)
    options = {"directory": "/pki", "certificates": [{"name": "a", "authority": "ca", "owner": "etcd"}]}
    member = {"services": SERVICES, "packages": [], "pki": {"options": options}, "fleet": {"venv": ""}}
    member["etcd_access"] = {"login": login or {}}
    return cloud_config.plan_cloud_config(
        hosts.hosts[name], hosts, Memory(**dict.fromkeys(files, "x")), member, "me", final=True
    )


@pytest.mark.parametrize(
    ("given", "fetch", "judge"),
    [
        ({}, True, False),
        ({"files": ["/seeds/.discovery-token"]}, False, True),
        ({"files": ["/seeds/.discovery-token"], "cloud_config_discovery_renew": True}, True, True),
        ({"name": "core-02"}, False, False),
        ({"name": "core-02", "playing": ["core-02", "core-03"]}, True, False),
        ({"cloud_config_discovery_url": ""}, False, False),
    ],
)
def test_the_first_member_of_the_play_cares_for_the_token(given, fetch, judge):
    member = joining(**{"cloud_config_discovery_url": "https://d.example", **given})
    assert (member.fetch_token, member.judge_token) == (fetch, judge)


def test_no_document_is_written_with_a_placeholder_for_the_token_or_without_keys():
    given = {"name": "core-02", "cloud_config_discovery_url": "https://d.example"}
    keys = [f"/seeds/.pki/core-02/{name}" for name in ("a.crt", "a.key", "ca.crt")]
    token = "/seeds/.discovery-token"
    assert member_plan(files=[*keys, token], **given).problems == []
    assert member_plan(check_mode=True, **given).problems == []
    assert "has no discovery token for core-02" in member_plan(files=keys, **given).problems[0]
    assert "are incomplete (/pki/a.crt)" in member_plan(files=[*keys[1:], token], **given).problems[0]


def test_a_token_is_not_renewed_for_some_members_only():
    given = {"cloud_config_discovery_url": "https://d.example", "cloud_config_discovery_renew": True}
    plan = member_plan(playing=["core-01"], cloud_config_member=True, cloud_config_allow_secrets=True, **given)
    assert "would leave the old token in the documents of core-02, core-03" in plan.problems[0]


def test_the_controller_has_the_keys_of_a_member_and_asks_etcd_with_them():
    member = joining(login={"username": "root", "client_key": "/pki/etcd-client.key"})
    assert member.certificates == [{"name": "a", "authority": "ca", "owner": "me", "group": "me"}]
    assert (member.login["username"], member.login["client_key"]) == ("root", "/seeds/.pki/core-01/etcd-client.key")
    assert member.users_later
    assert not joining().users_later


def test_a_machine_of_its_own():
    plan = planned(packages=["jq"], description={"packages": ["tree"], "users": []}, target="config-drive")
    assert plan.config == {"hostname": "core-01", "packages": ["jq", "tree"], "users": []}
    assert (plan.addresses, plan.label) == ({"private_ipv4": "192.0.2.11", "public_ipv4": "192.0.2.11"}, "config-2")
    assert planned(addresses={}).addresses == {}


def test_all_that_is_wrong_with_a_member_comes_at_once():
    one = host(
        beside="cloud_config",
        ansible_host="core-01.example",
        cloud_config_member=True,
        cloud_config_media="iso",
        cloud_config_target="ec2",
        fleet_python="venv",
    )
    hosts = dataclasses.replace(cluster(one), groups={})
    sentences = (
        "cloud_config_media is iso and cloud_config_target is ec2: give nocloud",
        "cloud_config_member puts private keys into the document of core-01",
        "the address of core-01 is not known: set bootstrap_address",
        "fleet_python needs a play",
        "core-01 is neither in the group etcd nor in machines",
    )
    problems = cloud_config.plan_cloud_config(one, hosts, Memory()).problems
    assert len(problems) == len(sentences)
    assert all(problem.startswith(sentence) for problem, sentence in zip(problems, sentences, strict=True))
    live = host(beside="cloud_config", cloud_config_member=True, cloud_config_media="live")
    (problem,) = cloud_config.plan_cloud_config(live, cluster(live), Memory()).problems
    assert problem.startswith("cloud_config_member is for documents")
