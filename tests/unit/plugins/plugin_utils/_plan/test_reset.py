# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How a host loses what the roles have brought."""

from __future__ import annotations

import dataclasses
import typing as t

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import reset
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.etcd import Options
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.removal import removed, stopped
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

WEB = {
    "name": "web.service",
    "sockets": ["web.socket"],
    "files": [{"path": "/etc/web.conf", "content": "secret", "sensitive": True}],
    "links": [{"path": "/usr/local/bin/web", "target": "/opt/web/web"}],
    "trees": [{"root": "/usr/lib/web", "packed": "x"}],
    "ready": [{"type": "tcp", "port": 80}],
}


def test_all_that_is_written_is_given_back_and_the_rest_removed():
    found = removed(WEB, also=["/var/lib/web", "/etc/web.conf"])
    assert found == {
        **stopped(WEB),
        "restore": ["/etc/web.conf", "/usr/local/bin/web"],
        "absent": ["/usr/lib/web", "/var/lib/web"],
    }
    assert (found["state"], found["sockets"]) == ("restored", ["web.socket"])


REPORT = Options(report=True)


def planned(groups: dict[str, list[str]], *had: str, **variables: t.Any) -> reset.ResetPlan:
    """What a host of these groups loses, which has had these roles."""
    signs = {name: {"kind": "file", "text": "", "target": ""} for name in had}
    one = host(seen={"paths": signs}, **variables)
    hosts = dataclasses.replace(cluster(one, host(2)), groups=groups, playing=["core-01"])
    roles = ["pki", "etcd", "docker", "fleet", "firewall"]
    present = dataclasses.asdict(plans.plan_cluster(hosts, Memory(), roles, options=REPORT).hosts["core-01"])
    return reset.plan_reset(one, hosts, Memory(), present)


def test_fleet_stops_first_and_all_goes_with_its_data():
    plan = planned({"etcd": ["core-01"], "machines": ["core-01"]}, pki_host_directory="/etc/ssl/private")
    assert [one["name"] for one in plan.first] == ["fleet.service"]
    names = ["etcd.service", "docker.service", "flotilla-etcd-snapshot.timer", "flotilla-certificates.timer"]
    names += ["fleet.service"]
    names += [f"flotilla-{name}.service" for name in ("discovery", "discovery-store", "netboot-dhcp", "netboot-http")]
    names += ["flotilla-firewall.service", "flotilla-reset.service"]
    assert [one["name"] for one in plan.services] == names
    absent = {path for one in plan.services for path in one["absent"]}
    keys = {"/etc/ssl/private/etcd-client.key", "/etc/ssl/private/etcd-client-ca.crt", "/etc/ssl/private/.seal"}
    assert {*keys, "/var/lib/etcd", "/etc/fleet", "/etc/flotilla"} <= absent
    # others may have keys there
    assert "/etc/ssl/private" not in absent


def test_a_cluster_that_stays_forgets_the_machine():
    gone = planned({"etcd": ["core-02"], "machines": ["core-01", "core-02"]}, fleet_etcd_key_prefix="/mine")
    machine = host().facts["machine_id"]
    assert gone.etcd_keys == [
        {"key": f"/mine/drain/{machine}"},
        {"key": f"/mine/peer/{machine}"},
        {"key": f"/mine/endpoints/{machine}"},
        {"key": f"/mine/requests/{machine}"},
        {"key": f"/mine/promisers/{machine}"},
        {"key": f"/mine/away/{machine}"},
        {"key": f"/mine/metadata/{machine}/", "prefix": True},
    ]
    assert planned({"etcd": ["core-01"], "machines": ["core-01"]}).etcd_keys == []


def test_a_member_whose_cluster_stays_is_told_of():
    (warning,) = planned({"etcd": ["core-01", "core-02"]}, "etcd_data").warnings
    assert "run etcd_replace.yml -e etcd_replace_host=core-01" in warning
    assert planned({"etcd": ["core-01"]}, "etcd_data").warnings == []
    # etcd_scale.yml has taken it out, and its data lie beside
    assert planned({"etcd": ["core-02"], "machines": ["core-01", "core-02"]}, "etcd_role").warnings == []


def test_a_member_without_fleet():
    plan = planned({"etcd": ["core-01"]})
    assert plan.first == []
    assert not any("/etc/fleet" in one["absent"] for one in plan.services)


def test_data_go_with_their_own_service_whichever_comes_first():
    """host_service skips a service that was never ours, and stops each before it removes its paths."""
    plan = planned({"etcd": ["core-01"], "machines": ["core-01"]}, "network_role")
    by_path = {path: one for one in plan.services for path in one["absent"]}
    assert plan.services[0]["name"] == "flotilla-supervisor.service"
    assert by_path["/var/lib/etcd"]["name"] == "etcd.service"
    assert by_path["/etc/fleet"]["name"] == "fleet.service"
    assert by_path["/etc/flotilla"]["restore"] == []  # never skipped


def test_a_host_loses_what_it_has_of_groups_that_it_has_left():
    plan = planned({"etcd": ["core-02"], "machines": ["core-01"]}, "etcd_role", "pki_issuer")
    of_etcd, *_others = plan.services
    assert "/etc/systemd/system/etcd.service" in of_etcd["restore"]
    assert "/var/lib/etcd" in of_etcd["absent"]
    (issuer,) = [one for one in plan.services if one["name"] == "flotilla-issuer.socket"]
    assert "/etc/flotilla/pki/etcd-peer-ca-issuer.key" in issuer["absent"]
    plan = planned({"etcd": ["core-01"]}, "docker_role", "fleet_role")
    assert [one["name"] for one in plan.first] == ["fleet.service"]
    assert "docker.service" in [one["name"] for one in plan.services]


def test_secrets_of_fleet_are_removed_with_their_copies_and_never_restored():
    plan = planned({"etcd": ["core-01"], "machines": ["core-01"]})
    (fleet,) = [one for one in plan.services if one["name"] == "fleet.service"]
    for path in ("/etc/fleet/etcd-credentials", "/etc/fleet/files.key"):
        assert path not in fleet["restore"]
        assert {path, f"/var/lib/flotilla/replaced{path}"} <= set(fleet["absent"])
