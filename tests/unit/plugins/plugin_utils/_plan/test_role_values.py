# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Values that roles pki and fleet refuse."""

from __future__ import annotations

import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common import config
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import fleet, pki
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

KEY = ec.generate_private_key(ec.SECP256R1())
OPEN_KEY, LOCKED_KEY = (
    KEY.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption).decode()
    for encryption in (serialization.NoEncryption(), serialization.BestAvailableEncryption(b"x"))
)


def of_pki(keys: t.Sequence[str] = (), **variables: t.Any) -> list[str]:
    """What role pki says of a host with these variables, and with these keys on the controller."""
    names = ("etcd-peer-ca", "etcd-client-ca")
    disk = Memory(**{f"__srv__.pki__flotilla__{name}.key": key for name, key in zip(names, keys, strict=False)})
    one = host(**{f"pki_{name}": value for name, value in variables.items()})
    return pki.plan_pki(one, cluster(one), disk, {}).problems


def of_fleet(addresses: t.Sequence[str] = ("192.0.2.11", "2001:db8::11"), **variables: t.Any) -> list[str]:
    """What role fleet says of a host with these variables."""
    more = {name if name == "ansible_host" else f"fleet_{name}": value for name, value in variables.items()}
    one = host(seen={"addresses": list(addresses)}, **more)
    hosts, disk = cluster(one), Memory()
    return fleet.plan_fleet(one, hosts, disk, fleet.users(hosts, disk)).problems


def test_defaults_have_no_problem():
    assert of_pki() == []
    assert of_fleet() == []


def test_a_fleetd_without_the_role_has_the_same_lease():
    assert config.duration("agent_ttl", host().values["fleet_agent_ttl"]) == config.Config().agent_ttl


@pytest.mark.parametrize(
    ("changed", "sentence"),
    [
        ({"days": 1, "renew_days": 0}, "pki_days is 1: give 2 to 365"),
        ({"days": 366}, "pki_days is 366: give 2 to 365"),
        (
            {"renew_days": 364},
            "pki_renew_days is 364: give 0 to 363, less than the days that a new certificate has left",
        ),
        ({"ca_days": 729}, "pki_ca_days is 729: give at least twice pki_days (730)"),
        ({"keys": [LOCKED_KEY]}, "keys in /srv/.pki/flotilla are encrypted: give their passphrase"),
        (
            {"keys": [OPEN_KEY], "ca_passphrase": "x"},
            "pki_ca_passphrase is set, but keys in /srv/.pki/flotilla are not",
        ),
    ],
)
def test_a_value_that_role_pki_refuses(changed, sentence):
    problems = of_pki(**changed)
    assert [problem for problem in problems if problem.startswith(sentence)], problems
    assert len(problems) == 1


@pytest.mark.parametrize(
    "changed", [{"keys": [LOCKED_KEY], "ca_passphrase": "x"}, {"keys": [OPEN_KEY]}, {"renew_days": 0}]
)
def test_a_value_at_the_edge_is_fine(changed):
    assert of_pki(**changed) == []


def test_numbers_may_come_as_text():
    assert of_pki(days="365", renew_days="30", ca_days="3650") == []


def test_some_keys_are_encrypted_and_some_are_not():
    assert [problem[:17] for problem in of_pki(keys=[OPEN_KEY, LOCKED_KEY])] == ["keys in /srv/.pki"]


def test_an_authority_that_nobody_has_is_named_once():
    mine = [{"name": name, "authority": "mine", "common_name": ""} for name in "ab"]
    assert of_pki(extra_certificates=mine) == [
        "a certificate names the authority mine, which is not in pki_authorities (etcd-peer-ca, etcd-client-ca):"
        " add it there"
    ]


@pytest.mark.parametrize(
    ("changed", "sentence"),
    [
        ({"etcd_servers": []}, "fleet_etcd_servers is empty: "),
        ({"etcd_servers": ["https://:2379"]}, "the address of an etcd member is not known: "),
        ({"etcd_servers": ["192.0.2.11:2379"]}, "fleet_etcd_servers holds '192.0.2.11:2379'; allowed are URLs"),
        ({"etcd_servers": ["https://192.0.2.11:2379/v2"]}, "fleet_etcd_servers holds 'https://192.0.2.11:2379/v2'; "),
        ({"metadata": {"a b": "c"}}, 'fleet_metadata holds "a b": '),
        ({"metadata": {"a": "b,c"}}, 'fleet_metadata holds "b,c": '),
        ({"metadata": {"a": ""}}, 'fleet_metadata holds "": '),
        ({"metadata": {"a": True}}, "fleet_metadata has True for a, and metadata values are strings: quote it"),
        ({"metadata": {"a": None}}, "fleet_metadata has None for a"),
        ({"agent_ttl": "soon"}, "fleet_agent_ttl is 'soon'; allowed is a duration"),
        ({"agent_ttl": "0s"}, "fleet_agent_ttl is '0s': give at least 2s"),
        ({"listen": "49153"}, "fleet_listen is '49153'; allowed is HOST:PORT"),
        ({"extra_settings": {"nonsense": 1}}, "fleet_extra_settings: unknown setting nonsense; allowed are "),
        (
            {"public_ip": "192.0.2.99"},
            "fleet_public_ip of core-01 is 192.0.2.99, which is not one of the host's addresses (192.0.2.11, ",
        ),
    ],
)
def test_a_value_that_role_fleet_refuses(changed, sentence):
    (problem,) = of_fleet(**changed)
    assert problem.startswith(sentence)


@pytest.mark.parametrize(
    "changed",
    [
        {"agent_ttl": "1m30.5s"},
        {"listen": "[2001:db8::11]:49153"},
        {},
        {"public_ip": "192.0.2.99", "addresses": ()},
        {"metadata": {}},
        {"metadata": {"cores": 4}},
    ],
)
def test_what_role_fleet_takes(changed):
    assert of_fleet(**changed) == []


def test_a_host_without_an_address_gets_no_certificate():
    one = host(ansible_host="core-01.example", seen={"default_address": ""})
    assert [text[:42] for text in pki.plan_pki(one, cluster(one), Memory(), {}).problems] == [
        "the address of core-01 is not known: set b"
    ]


def test_the_seal_depends_on_what_is_wanted_alone():
    first = pki.sealed({"a": [1, {"b": "c"}], "d": {}})
    assert first["a"] == [1, {"b": "c"}]
    assert first["seal"] == pki.sealed({"d": {}, "a": [1, {"b": "c"}]})["seal"]
    assert first["seal"] != pki.sealed({"d": {}, "a": [1, {"b": "d"}]})["seal"]
