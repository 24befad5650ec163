# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a host of the etcd group gets."""

from __future__ import annotations

import re
import typing as t
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import apply
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import etcd
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.settings import Etcd
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host, three

TOKEN = "0123456789abcdef" * 2


def decided(hosts: t.Any, **files: str) -> dict[str, plans.HostPlan]:
    """What each host gets of etcd and fleet."""
    found = plans.plan_cluster(hosts, Memory(**files), ["etcd", "fleet"])
    assert found.problems == []
    return found.hosts


def files_of(plan: plans.HostPlan) -> dict[str, t.Any]:
    """Files of the host's services by their paths."""
    return {file["path"]: file for service in plan.services for file in service["files"]}


def found_by(**variables: t.Any) -> str:
    return etcd.found_by(etcd.complete(Etcd.of(host(**variables).values), None))


def test_members_that_form_a_cluster_have_to_reach_each_other():
    """With one behind a firewall there would be a cluster that fails as soon as that one leads."""
    first = plans.plan_cluster(three(), Memory(), ["etcd"]).hosts["core-02"].services[0]["ready"]
    peers = [(one["host"], one["port"]) for one in first if one["type"] == "tcp"]
    assert peers == [(f"192.0.2.{host}", port) for host in (11, 13) for port in (2379, 2380)]


def test_members_that_need_no_token():
    assert found_by() == ""
    srv = {"etcd_bootstrap": "srv", "etcd_discovery_srv": "example.org", "etcd_token": "production"}
    assert found_by(**srv) == (
        "--discovery-srv=example.org --initial-cluster-state=new --initial-cluster-token=production"
    )


V2 = {"etcd_bootstrap": "discovery", "etcd_discovery_url": "http://192.0.2.9:8087"}
V3 = {
    "etcd_source": "release",
    "etcd_bootstrap": "discovery",
    "etcd_discovery_endpoints": ["https://192.0.2.9:8087"],
}


@pytest.mark.parametrize(
    ("variables", "kept", "content"),
    [
        (V2, f"http://192.0.2.9:8087/{TOKEN}", f"ETCD_DISCOVERY=http://192.0.2.9:8087/{TOKEN}\n"),
        (
            {**V2, "etcd_discovery_ca": "/x.crt"},
            f"http://192.0.2.9:8087/{TOKEN}",
            f"SSL_CERT_FILE=/x.crt\nETCD_DISCOVERY=http://192.0.2.9:8087/{TOKEN}\n",
        ),
        (V3, TOKEN, f"ETCD_DISCOVERY_TOKEN={TOKEN}\n"),
    ],
    ids=["service", "service with tls", "etcd"],
)
def test_a_token_is_no_option(variables, kept, content):
    plan = decided(three(**variables), **{"__srv__.discovery__flotilla.token": kept + "\n"})["core-02"]
    files = files_of(plan)
    assert TOKEN not in files[etcd.BOOTSTRAP_FILE]["content"]
    secret = files[etcd.DISCOVERY_FILE]
    assert (secret["content"], secret["mode"], secret["sensitive"]) == (content, "0600", True)


def test_a_token_of_an_etcd_travels_with_tls():
    flags = files_of(decided(three(**V3))["core-01"])[etcd.BOOTSTRAP_FILE]["content"]
    assert flags.split('"')[1].split() == [
        "--discovery-endpoints=https://192.0.2.9:8087",
        "--discovery-insecure-transport=false",
        "--discovery-cacert=/etc/flotilla/pki/etcd-client-ca.crt",
        "--discovery-cert=/etc/flotilla/pki/etcd-server.crt",
        "--discovery-key=/etc/flotilla/pki/etcd-server.key",
    ]


def test_old_cloud_configs_reach_no_service_of_the_cluster():
    """Nor does cloud_config_apply change their units, which it knows by what is in them."""
    files = files_of(decided(cluster(host(etcd_extra_flags={"max-snapshots": 3})))["core-01"])
    texts = {Path(path).name: file["content"] for path, file in files.items()}
    for path, sign, _units in apply.CLUSTER:
        assert sign.decode() in texts[Path(path).name]
    unset = {name for line in re.findall("(?m)^UnsetEnvironment=(.*)", texts["flotilla.conf"]) for name in line.split()}
    options = re.findall(r"(?m)^ +--([a-z0-9-]+)=", texts["etcd.service"])
    assert {"name", "max-snapshots"} <= set(options)
    assert {f"ETCD_{option.upper().replace('-', '_')}" for option in options} <= unset
    # by these, from files of the role, a new member finds the others
    assert not {"ETCD_DISCOVERY", "ETCD_DISCOVERY_TOKEN", "FLOTILLA_ETCD_BOOTSTRAP"} & unset
