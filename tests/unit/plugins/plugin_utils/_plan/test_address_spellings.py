# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How MAC addresses, networks and ranges are read, and what a controller without netaddr is told."""

from __future__ import annotations

import pytest
from ansible.errors import AnsibleError
from ansible_collections.flotilla.cluster.plugins.filter.cloud_config_machines import cloud_config_machines
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import addresses, firewall, netboot_files
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.cloud_config import plan_cloud_config
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

MAC = "52:54:00:ab:cd:0f"


@pytest.mark.parametrize("text", [MAC, "52-54-00-AB-CD-0F", "5254.00ab.cd0f", "525400ABCD0F", "52:54:0:ab:cd:f"])
def test_each_variable_takes_each_spelling_of_a_mac_address(text):
    interfaces = [{"mac": text, "dhcp": True}]
    given = {"cloud_config_description": {"networks": interfaces}}
    machine, problems = netboot_files.read_machine(
        "a", {**given, "netboot_mac": text, "netboot_disk": "/dev/sda"}, "192.0.2.11", {"user-data": "x"}
    )
    assert (problems, machine.networks[0].mac, netboot_files.lease_address(machine)) == ([], MAC, "192.0.2.11")
    one = host(beside="cloud_config", **given)
    plan = plan_cloud_config(one, cluster(one), Memory())
    (many,) = cloud_config_machines({"a": given}, ["a"], "/seeds")
    for config in (plan.config, plan.description, many["config"]):
        assert config["networks"] == [{"mac": MAC, "dhcp": True}]


# the first is what YAML makes of 52:54:00:12:34:56 without quotes
@pytest.mark.parametrize("text", ["41135085296", "192.168.1", "52:54:00:00:00", "52:54:00:00:00:00:00:01", "zz", ""])
def test_what_is_no_mac_address_is_left_for_the_module_to_report(text):
    assert addresses.parse_mac(text) == ""
    assert addresses.respell_macs({"networks": [{"mac": text}, "x"]}) == {"networks": [{"mac": text}, "x"]}


def test_the_documents_of_a_machine_with_capitals_stay_as_they_are():
    assert addresses.respell_macs({"networks": [{"mac": MAC.upper()}]}) == {"networks": [{"mac": MAC.upper()}]}


@pytest.mark.parametrize(
    "text", ["10.1", "10.1/16", "010.0.0.1", "10.0.0.0/+8", "10.0.0.0/33", "10.0.0.9-10.0.0.1", "10.0.0.1-::2", "-", ""]
)
def test_nothing_is_guessed(text):
    assert addresses.expand(text) == []


def test_addresses_networks_and_ranges_are_merged():
    texts = ["192.0.2.7-192.0.2.15", "192.0.2.8/30", "192.0.2.16/28", "2001:db8::1"]
    assert addresses.merge(texts, 4) == ["192.0.2.7", "192.0.2.8/29", "192.0.2.16/28"]
    assert addresses.merge(texts, 6) == ["2001:db8::1"]


def test_an_address_with_a_length_is_refused_with_its_network():
    one = host(1, firewall_allowed=["192.0.2.7/24"])
    (problem,) = firewall.plan_firewall(one, cluster(one), Memory()).problems
    assert problem.startswith('firewall_allowed has "192.0.2.7/24", which is an address in the network 192.0.2.0/24: ')


def test_a_controller_without_netaddr_is_told_the_command_only_when_it_needs_it(monkeypatch):
    monkeypatch.setattr(addresses, "netaddr", None)
    addresses.parse.cache_clear()
    assert addresses.respell_macs({"networks": [{"mac": MAC}]})
    one = host(1)
    with pytest.raises(AnsibleError, match=r"lacks the Python package netaddr: run '.* -m pip install netaddr'"):
        firewall.plan_firewall(one, cluster(one), Memory())
