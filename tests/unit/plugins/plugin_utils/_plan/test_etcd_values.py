# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import dataclasses
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import etcd_programs, etcd_values
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.settings import Etcd
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import host

RELEASE = {
    "release_version": "3.6.14",
    "release_url": "https://mirror.example/etcd.tar.gz",
    "release_sha256": "0" * 64,
}


def member(number, **changes):
    return {"host": f"core-0{number}", "name": f"core-0{number}", "address": f"192.0.2.1{number}", **changes}


THREE = [member(1), member(2), member(3)]


def problems(
    members: t.Any = None,
    addresses: t.Any = ("192.0.2.11",),
    forks: int = 5,
    version: str = "",
    kept: bool = False,
    **settings: t.Any,
) -> list[str]:
    """What is wrong with a member that has these settings beside the defaults."""
    asked = dataclasses.replace(Etcd.of(host().values), **settings)
    wanted = etcd_programs.release(asked) if "release_version" in settings else None
    return etcd_values.problems(
        THREE if members is None else members,
        "core-01",
        asked,
        wanted=dataclasses.replace(wanted, kept=kept) if wanted else None,
        version=version,
        forks=forks,
        addresses=addresses,
    )


def test_the_defaults_are_right():
    assert problems() == []
    assert problems(**RELEASE) == []
    assert problems(**{**RELEASE, "release_url": "/srv/etcd.tar.gz"}) == []
    assert problems(**{**RELEASE, "release_version": "3.6.99", "release_sha256": ""}, kept=True) == []


@pytest.mark.parametrize("retention", ["0", "8", "30m", "1h30m"])
def test_how_long_revisions_may_be_kept(retention):
    assert problems(auto_compaction_retention=retention) == []


@pytest.mark.parametrize(
    ("members", "words"),
    [
        ([], "the group etcd has no host"),
        ([member(1), member(2)], "has 2 members, which tolerate no failure, no more than 1 would: use 1 or 3, or"),
        ([member(1), member(2), member(3), member(4)], "tolerate 1 failure, no more than 3 would: use 3 or 5"),
        ([member(1), member(2, address=""), member(3)], "the address of core-02 is not known"),
        ([member(1), member(2, address="core-02.example"), member(3)], "etcd_address of core-02 is 'core-02.example'"),
        ([member(1), member(2, address="127.0.0.1"), member(3)], "etcd_address of core-02 is '127.0.0.1'"),
        ([member(1), member(2), member(3, address="192.0.2.12")], "core-02 and core-03 have the same etcd_address"),
        ([member(1), member(2), member(3, name="core-02")], "core-02 and core-03 have the same etcd_name"),
        ([member(1), member(2), member(3, name="core 3")], "etcd_name of core-03 is 'core 3'"),
        ([member(2), member(3), member(4)], "core-01 is not in the group etcd"),
    ],
)
def test_members(members, words):
    found = problems(members)
    assert len(found) == 1
    assert words in found[0]


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"client_port": 0}, "etcd_client_port is 0: give 1 to 65535"),
        ({"client_port": 70000}, "etcd_client_port is 70000"),
        ({"peer_port": 2379}, "two of the ports are the same"),
        ({**RELEASE, "enable_v2": True}, "etcd has the v2 API, up to 3.5 only"),
        ({**RELEASE, "release_version": "new"}, "etcd_release_version is 'new'"),
        ({**RELEASE, "release_url": "http://mirror.example/etcd.tar.gz"}, "etcd_release_url is 'http://"),
        ({**RELEASE, "release_sha256": "abc"}, "etcd_release_sha256 is 'abc'"),
        (
            {**RELEASE, "release_version": "3.6.99", "release_sha256": ""},
            "the SHA-256 of etcd 3.6.99's archive is not known here",
        ),
        ({"auto_compaction_retention": "1 hour"}, "etcd_auto_compaction_retention is '1 hour': give a duration"),
        ({"auto_compaction_retention": "1d"}, "etcd_auto_compaction_retention is '1d'"),
        ({"auto_compaction_retention": ""}, "etcd_auto_compaction_retention is ''"),
        ({"forks": 1}, "forks is 1: 2 of 3 members must start at the same time"),
        ({"election_timeout": 400}, "etcd_election_timeout is 400: give at least five times"),
    ],
)
def test_settings(settings, words):
    found = problems(**settings)
    assert len(found) == 1
    assert words in found[0]


def test_an_even_number_can_be_allowed():
    assert problems([member(1), member(2)], allow_even=True) == []


def test_an_address_that_is_not_the_hosts():
    assert "etcd_address of core-01 is 192.0.2.11, which is not one of the host's addresses (192.0.2.99)" in problems(
        addresses=["192.0.2.99"]
    )


def test_all_problems_come_at_once():
    assert len(problems([member(1), member(2, address="x")], forks=1, client_port=0)) == 4


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"bootstrap": "srv"}, "etcd_discovery_srv is '': etcd_bootstrap is 'srv', so give the domain"),
        ({}, "etcd_discovery_url is empty"),
        ({"discovery_protocol": "v3"}, "etcd_discovery_endpoints is empty"),
        (
            {"discovery_protocol": "v3", "discovery_endpoints": ["http://192.0.2.9:2379"]},
            "etcd_discovery_endpoints has 'http://192.0.2.9:2379': give https:// URLs",
        ),
        (
            {"discovery_url": "http://d.example", "version": "3.7.1"},
            "etcd_discovery_protocol is v2, which etcd knows up to 3.6, not 3.7.1: set it to v3",
        ),
        (
            {"discovery_protocol": "v3", "discovery_endpoints": ["https://192.0.2.9:2379"], "version": "3.4.23-4+b4"},
            "etcd_discovery_protocol is v3, which etcd knows from 3.6 on, not 3.4.23-4+b4: set it to v2",
        ),
    ],
)
def test_a_way_to_find_each_other_that_cannot_work(changes, words):
    settings = {
        "bootstrap": "discovery",
        "discovery_protocol": "v2",
        "discovery_url": "",
        "discovery_endpoints": [],
        "discovery_token": "",
        "discovery_srv": "",
        **changes,
    }
    (found,) = problems(**settings)
    assert words in found


def test_ways_to_find_each_other_that_work():
    more = {"discovery_url": "", "discovery_endpoints": [], "discovery_token": "", "discovery_srv": "example.org"}
    assert problems(bootstrap="srv", discovery_protocol="v2", **more) == []
    more["discovery_endpoints"] = ["https://192.0.2.9:2379", "https://[2001:db8::1]:2379"]
    assert problems(bootstrap="discovery", discovery_protocol="v3", version="3.7.1", **more) == []
    assert problems(bootstrap="discovery", discovery_protocol="v2", **{**more, "discovery_token": "x"}) == []
