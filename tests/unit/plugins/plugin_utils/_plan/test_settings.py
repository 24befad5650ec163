# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Variables of the roles, as decisions see them."""

from __future__ import annotations

import dataclasses

import pytest
import yaml
from ansible.template import trust_as_template
from ansible_collections.flotilla.cluster.plugins.plugin_utils import _variables
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import settings
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import host

CLASSES = settings.Settings.__subclasses__()


@pytest.mark.parametrize("kind", CLASSES)
def test_each_setting_is_a_variable_that_the_role_describes(kind):
    with open(f"{_variables.FOLDER}/{kind.ROLE}/meta/argument_specs.yml") as stream:
        described = yaml.safe_load(stream)["argument_specs"]["main"]["options"]
    named = {f"{kind.ROLE}_{field.name}" for field in dataclasses.fields(kind) if not field.metadata}
    assert named <= set(described)
    assert named <= set(_variables.defaults(kind.ROLE))


def test_defaults_are_worked_out_for_each_host():
    found = host(2, etcd_token="production").values
    assert found["etcd_name"] == "core-02"
    assert found["etcd_discovery_token_file"] == "/srv/.discovery/production.token"
    assert found["docker_packages"] is None


def test_values_have_the_types_that_the_role_names():
    found = host(etcd_client_port="2479", fleet_etcd_auth="no", docker_registries=[{"name": "a.example"}]).values
    assert (found["etcd_client_port"], found["fleet_etcd_auth"]) == (2479, False)
    # inner keys stay as they are given
    assert found["docker_registries"] == [{"name": "a.example"}]


def test_what_is_wrong_is_named_and_counts_as_not_given():
    one = host(
        etcd_client_port="many",
        docker_restart="soon",
        docker_registries=[{"username": "x"}],
        etcd_name=trust_as_template("{{ nobody }}"),
    )
    assert (one.values["etcd_client_port"], one.values["docker_restart"]) == (2379, "auto")
    for role, parts in {
        "etcd": [": give a whole number", "etcd_name cannot be templated: "],
        "docker": ["docker_restart must be one of: auto, defer, never, got: soon", "missing required arguments: name"],
    }.items():
        assert len(one.errors[role]) == len(parts)
        for part in parts:
            assert sum(part in sentence for sentence in one.errors[role]) == 1, part
    assert not one.errors["fleet"]


def test_the_address_of_a_host_may_be_a_template():
    reached = trust_as_template("{{ 'core-01' | replace('core-', '192.0.2.') }}")
    assert host(ansible_host=reached).values["ansible_host"] == "192.0.2.01"


def test_what_a_host_has_said_is_no_template():
    assert host(etcd_token="{{ 1 + 1 }}").values["etcd_token"] == "{{ 1 + 1 }}"
