# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The job that deploys a git repository."""

from __future__ import annotations

import json
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit.file import check_requirements, parse_unit
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import from_git
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

URL = "https://git.example/Shop.git"
SECRETS = dict.fromkeys(("token", "key", "authority", "signers", "vault"), "")


def planned(
    repository: str = URL, version: str = "12", packages: t.Sequence[str] = (), **given: t.Any
) -> from_git.FromGitPlan:
    seen = {"os": {"id": "debian", "version_id": version}, "packages": dict.fromkeys(packages, "1")}
    one = host(1, seen)
    secrets = {**SECRETS, **given.pop("secrets", {})}
    known = {
        "branch": "main",
        "interval": 60,
        "paths": {"compose": "compose.yaml"},
        "variables": {},
        "known_hosts": "/dev/null",
        "docker_compose": "2.40",
    }
    return from_git.plan_from_git(one, cluster(one), Memory(), repository, secrets=secrets, **{**known, **given})


def test_the_job_runs_on_one_machine_and_has_its_secrets_in_a_file():
    plan = planned(
        "https://bot@git.example/Shop.git",
        secrets={"token": "t0p", "vault": "v"},
        variables={"service_compose_variables": {"A": "s3cret"}},
    )
    assert plan.problems == []
    assert plan.job == "deploy-shop"
    settings = json.loads(plan.settings["content"])
    assert settings["files"] == {"login": "username=bot\npassword=t0p\n", "vault": "v\n"}
    assert settings["variables"] == {
        "service_allow_downtime": True,
        "compose": "compose.yaml", "service_application": "shop", "service_compose_variables": {"A": "s3cret"}
    }  # fmt: skip
    options = parse_unit(plan.unit)
    check_requirements(options)
    assert ("X-Fleet", "OnPartition", "stop") in [tuple(option) for option in options]
    assert "t0p" not in plan.unit
    assert "s3cret" not in plan.unit


def test_a_playbook_of_the_repository_gets_no_variables_of_ours():
    plan = planned(paths={"playbook": "deploy.yml"}, name="front")
    assert plan.job == "deploy-front"
    assert f"{URL} deploy.yml SETTINGS" in plan.unit
    assert "compose" not in json.loads(plan.settings["content"])["variables"]


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({"paths": {}}, "give one of compose, quadlets, playbook"),
        ({"paths": {"compose": "a", "playbook": "b"}}, "there are 2"),
        ({"repository": "https://me:word@git.example/shop.git"}, "give it in git_token"),
        ({"repository": "https://token@git.example/shop.git"}, "if it is a token, give it in git_token"),
        ({"repository": "git@git.example:shop.git"}, "git.example is reached by ssh: give the path of a deploy key"),
        (
            {"repository": "ssh://git@[2001:db8::1]:2222/shop", "secrets": {"key": "k"}},
            "[2001:db8::1]:2222 is not known",
        ),
        ({"repository": "--upload-pack=x", "name": "a"}, "give a URL that git clone takes"),
        *(
            ({"branch": branch}, "give the name of one branch")
            for branch in ("", "HEAD", "refs/heads/main", "refs/tags/v1", "release/*", "ma?n", "a:b", "a\nb", "main^")
        ),
        ({"signed": True}, "the file of git_signers is empty"),
        ({"rollback": "True"}, "give the commit that runs and the one to deploy"),
    ],
)
def test_what_cannot_work_is_refused(given, problem):
    assert problem in " ".join(planned(**given).problems)


@pytest.mark.parametrize(
    ("scheme", "secrets", "risks"),
    [
        ("https", {"token": "t"}, []),
        ("git", {}, ["does not authenticate the server"]),
        ("git", {"signers": "s"}, []),
        ("http", {"token": "t"}, ["does not authenticate the server", "can read git_token"]),
        ("http", {"token": "t", "signers": "s"}, ["can read git_token"]),
    ],
)
def test_a_transport_without_authentication_is_refused(scheme, secrets, risks):
    problems = planned(url := f"{scheme}://git.example/shop.git", secrets=secrets).problems
    assert len(problems) == len(risks)
    assert all(risk in problem for risk, problem in zip(risks, problems, strict=True))
    assert planned(url, secrets=secrets, state="absent").problems == []


def test_a_rollback_changes_the_settings_so_that_the_refused_commit_is_tried_again():
    assert "rollback" not in json.loads(planned(branch="release/1.2").settings["content"])
    assert json.loads(planned(rollback="3f665c46..8d5c7e3d").settings["content"])["rollback"] == "3f665c46..8d5c7e3d"


def test_docker_compose_comes_from_where_docker_does():
    assert planned(docker_compose="dev").problems == []
    assert planned(docker_compose="", version="13").packages[-1] == "docker-compose"
    assert planned(docker_compose="", packages=["docker-ce"]).packages[-1] == "docker-compose-plugin"
    assert "docker-compose" not in planned(docker_compose="", version="13", paths={"quadlets": "shop"}).packages


def test_host_keys_are_those_of_the_repository(tmp_path):
    known = tmp_path / "known_hosts"
    key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKtY2Gm5K7eJ4qkNq7Yg0m1nZ0b3t0y3J9p2hXb8wq3d"
    known.write_text(f"git.example {key}\nother.example {key}\n")
    plan = planned("git@git.example:team/shop.git", secrets={"key": "k"}, known_hosts=str(known))
    assert json.loads(plan.settings["content"])["files"] == {"key": "k\n", "known_hosts": f"git.example {key}\n"}


def test_machines_get_the_whole_collection():
    """What is packed is all that plays need."""
    from ansible_collections.flotilla.cluster.plugins.module_utils._host.spec import _unpack

    files = _unpack(planned(paths={"playbook": "deploy.yml"}).service["trees"][0]["packed"], "")
    for name in (
        "meta/runtime.yml",
        "playbooks/compose.yml",
        "plugins/action/decision.py",
        "src/flotilla/deploy/apply.py",
    ):
        assert name in files


def test_only_a_playbook_needs_ansible_on_the_machines():
    assert (planned().ansible, "python3-venv" in planned().packages) == ("", False)
    assert planned(paths={"playbook": "deploy.yml"}).ansible


def test_another_state_is_refused():
    assert planned(state="gone").problems == ["git_state is 'gone': give present or absent"]
