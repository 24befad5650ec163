# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Why a discovery token does not do."""

from __future__ import annotations

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import etcd, etcd_token
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, three

THREE = three()
MEMBERS = etcd.members_of(THREE, THREE.playing, 2380)


def judged(found, **more):
    return etcd_token.plan_etcd_token(THREE.hosts["core-01"], THREE, Memory(), found, MEMBERS, **more).problems


def entry(number, **changes):
    """What a member wrote down under the token; the same form as the cluster's list of members."""
    return {"id": f"{number}f", "name": f"core-0{number}", "peer_urls": [f"https://192.0.2.1{number}:2380"], **changes}


def token(*members, status="open", summary=""):
    return {"status": status, "summary": summary, "members": list(members)}


ALL = [entry(1), entry(2), entry(3)]


def test_a_new_token_does():
    assert judged(token()) == []


def test_what_the_service_says_is_passed_on():
    assert judged({"msg": "https://d.example: the token is unknown"}) == ["https://d.example: the token is unknown"]
    full = token(*ALL, status="full", summary="the token already has 3/3 members")
    assert judged(full) == ["the token already has 3/3 members"]


def test_a_token_with_strangers_or_with_members_that_registered_before():
    stranger = entry(9, name="other", peer_urls=["https://192.0.2.99:2380"])
    found = judged(token(entry(2), stranger))
    assert len(found) == 2
    assert "another cluster: other (https://192.0.2.99:2380) registered" in found[0]
    assert "core-02 registered with the token already" in found[1]


def test_members_that_boot_by_themselves_register_at_any_time():
    for found in (token(entry(2)), token(*ALL, status="full")):
        assert judged(found, booting=True) == []
    stranger = token(*ALL[:2], entry(9, peer_urls=["https://192.0.2.99:2380"]), status="full")
    assert "another cluster" in judged(stranger, booting=True)[0]
    burnt = token(status="burnt", summary="the token is unusable")
    assert judged(burnt, booting=True) == ["the token is unusable"]


def test_all_members_registered_as_themselves():
    assert judged(token(*ALL, status="full"), running=ALL) == []


def test_each_member_is_compared_by_id_name_and_url():
    for wrong in (entry(2, id="99"), entry(2, name="core-01")):
        (found,) = judged(token(entry(1), wrong, entry(3), status="full"), running=ALL)
        assert found.startswith(
            f"with the token {wrong['name']} registered as member {wrong['id']} at https://192.0.2.12"
        )
    moved = token(entry(1), entry(2, peer_urls=["https://192.0.2.99:2380"]), entry(3), status="full")
    found = judged(moved, running=ALL)
    assert found == [
        "core-02 (https://192.0.2.12:2380) has not registered with the token that the cluster was formed with",
        "core-02 (https://192.0.2.99:2380) registered with the token and is not in the inventory",
    ]


def test_a_token_of_documents_may_be_gone_once_all_members_have_joined():
    gone, asked = {"msg": "the token is unknown"}, {"booting": True, "kept_in": "/seeds/token"}
    assert judged(gone, joined=ALL, **asked) == judged(token(), **asked) == []
    (problem,) = judged(gone, joined=ALL[:2], **asked)
    assert problem.startswith("/seeds/token: the token is unknown. For a cluster that is still to be made, set")
