# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A play names a cluster of a version that it cannot work with, before it changes anything."""

from __future__ import annotations

import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.protocol import OURS, PROTOCOL, VERSION_FILE
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import from_git, look
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

SET_UP = {"fleet_role": "", "fleet_at_boot": ""}


def having(texts: t.Mapping[str, str]) -> dict[str, t.Any]:
    return {"paths": {name: {"kind": "file", "text": text, "target": ""} for name, text in texts.items()}}


def plan_site(texts: t.Mapping[str, str]) -> plans.ClusterPlan:
    return plans.plan_cluster(cluster(host(1), host(2, having(texts)), host(3)), Memory(), ["fleet"])


def plan_job(texts: t.Mapping[str, str], state: str = "present", **variables: t.Any) -> list[str]:
    one, secrets = host(1, having(texts)), dict.fromkeys(("token", "key", "authority", "signers", "vault"), "")
    given = ("https://git.example/shop.git", "main", 60, {"compose": "compose.yaml"}, variables, secrets, "/dev/null")
    return from_git.plan_from_git(one, cluster(one), Memory(), *given, docker_compose="2.40", state=state).problems


@pytest.mark.parametrize(
    ("more", "words"),
    [
        ({}, ("an unknown version", "reset.yml")),
        ({"fleet_version": f"99.0.0/{PROTOCOL + 1}\n"}, ("99.0.0", "install that version")),
        ({"fleet_version": f"99.0.0/{PROTOCOL}\n"}, ("99.0.0", "install that version")),
    ],
)
def test_a_machine_that_cannot_be_upgraded_is_named(more, words):
    (problem,) = plan_site({**SET_UP, **more}).problems
    assert all(word in problem for word in ("core-02", str(OURS), *words))


def test_what_a_play_has_set_up_or_begun_is_accepted():
    (fleet,) = (one for one in plan_site({}).hosts["core-02"].services if one["name"] == "fleet.service")
    (text,) = (one["content"] for one in fleet["files"] if one["path"] == VERSION_FILE)
    (name,) = (key for key, path in look.places(host().values)["look_at"].items() if path == VERSION_FILE)
    for texts in ({**SET_UP, name: text}, {**SET_UP, name: f"3.9.0/{PROTOCOL}"}, {"fleet_role": ""}):
        assert (plan_site(texts).problems, plan_job(texts)) == ([], [])


def test_a_git_job_is_not_set_up_on_another_protocol_but_can_be_removed():
    (problem,) = plan_job(SET_UP)
    assert all(word in problem for word in ("an unknown version", str(OURS)))
    assert plan_job(SET_UP, "absent") == []


def test_a_variable_that_a_git_job_would_not_follow_is_refused():
    (problem,) = plan_job({}, service_monitr=5)
    assert all(word in problem for word in ("service_monitr", "service_monitor"))
    assert plan_job({}, service_monitor=5) == []
