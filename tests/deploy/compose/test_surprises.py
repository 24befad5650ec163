# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Where a compose file would do otherwise than it reads: by docker compose, or here."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
from support.compose_files import Files, Plan
from support.planning import report

from flotilla.spec.container import ContainerConfig, Port

ROOT = Path(__file__).resolve().parents[3]


def told(plan: Plan) -> list[str]:
    """File and key of each warning of a plan that is not refused."""
    assert plan.errors == []
    return [": ".join(warning.split(": ")[:2]) for warning in plan.warnings]


def stored(plan: Plan) -> list[dict[str, Any]]:
    assert plan.errors == []
    return plan.planned.units


# -- what docker compose changes in silence


@pytest.mark.parametrize(
    ("command", "words", "is_cut"),
    [
        ("redis --pass ${PW} --appendonly yes", ["redis", "--pass", "hun"], True),
        ("run ${OPTS} && other --pass ter2", ["run", "-a", "-b"], True),
        ("run 2>ter2", ["run"], True),
        ('redis --pass "${PW}" ${OPTS}', ["redis", "--pass", "hun&ter2", "-a", "-b"], False),
        (r"find -exec x \; ${OPTS:-a&b} $$PW", ["find", "-exec", "x", ";", "-a", "-b", "$PW"], False),
    ],
)
def test_a_cut_is_told_whatever_variables_hold(files: Files, command: str, words: list[str], is_cut: bool) -> None:
    (files.folder / ".env").write_text("PW='hun&ter2'\nOPTS='-a -b'\n")
    plan = files.read(f"services:\n  a:\n    image: x\n    command: {command}")
    secrets = {f"@{key}@": json.loads(text) for key, text in plan.services[0].get("secret_environment", {}).items()}
    assert [secrets.get(word, word) for word in plan.services[0]["command"]] == words
    assert told(plan) == ["shop/0.yaml: services.a.command"] * is_cut
    assert not re.search("hun|ter2", "".join(plan.warnings))


def test_each_service_hears_of_its_own_cut(files: Files) -> None:
    assert len(told(files.read("services: {a: {image: x, command: a&b}, b: {image: x, command: c&d}}"))) == 2


def test_numbers_change_beside_the_environment_too(files: Files) -> None:
    (files.folder / "Dockerfile").write_text("FROM x")
    text = """
services:
  a:
    build: {context: ., args: {PY: 3.10, SAME: 3.11}}
    deploy: {labels: {v: 1.10}}
    logging: {options: {tag: 1.10, max-file: 3}}
    environment: {FIRST: 1.10, MENDED: 1.10}
"""
    plan = files.read(text, "services: {a: {environment: {MENDED: '1.2'}}}")
    assert "--build-arg=PY=3.1" in plan.builds[0].options
    keys = ["build.args.PY", "deploy.labels.v", "environment.FIRST", "logging.options.tag"]
    assert sorted(told(plan)) == [f"shop/0.yaml: services.a.{key}" for key in keys]


@pytest.mark.parametrize(
    "text",
    [
        "include: [sub/c.yaml]",
        "include: [{path: [sub/between.yaml]}]",
        "services: {a: {extends: {file: sub/c.yaml, service: a}}}",
        "services: {a: {extends: b}, b: {extends: {file: sub/on.yaml, service: c}, command: x}}",
    ],
)
def test_files_that_others_bring_in_are_read_and_named(files: Files, text: str) -> None:
    sub = files.folder / "sub"
    sub.mkdir()
    (sub / "between.yaml").write_text("include: [c.yaml]")
    (sub / "on.yaml").write_text("services: {c: {extends: {file: c.yaml, service: a}}}")
    (sub / "c.yaml").write_text("services: {a: {image: x, isolation: process}}")
    assert files.read(text).errors[0].startswith("shop/sub/c.yaml: services.a.isolation: ")
    (sub / "c.yaml").write_text("services: {a: {image: x, entrypoint: a&b, environment: {V: 1.10}}}")
    places = [warning.split(": ")[:2] for warning in files.read(text).warnings if "services.a." in warning]
    assert places == [["shop/sub/c.yaml", f"services.a.{key}"] for key in ("entrypoint", "environment.V")]


def test_an_included_file_has_variables_of_its_own(files: Files) -> None:
    (files.folder / "sub").mkdir()
    (files.folder / "sub/.env").write_text("PW='a&b'\nTOP='a&b'")
    (files.folder / ".env").write_text("TOP=ab")
    (files.folder / "sub/c.yaml").write_text("services: {a: {image: x, command: 'x ${PW:?}', entrypoint: 'x $TOP'}}")
    assert told(files.read("include: [sub/c.yaml]")) == ["shop/sub/c.yaml: services.a.command"]


def test_an_env_file_reads_the_environment_of_its_service_or_is_refused(files: Files) -> None:
    """docker compose 2.26 does not look there, and would give an empty text."""
    (files.folder / ".env").write_text("BOTH=dotenv\n")
    (files.folder / "more.env").write_text("A=${OWN}\nB=${BOTH}\n")
    plan = files.read("services: {a: {image: x, env_file: more.env, environment: {OWN: own, BOTH: own}}}")
    if plan.errors:
        assert [problem.partition(":")[0] for problem in plan.errors] == ["variable OWN has no value"]
    else:
        assert [plan.services[0]["secret_environment"][name] for name in "AB"] == ["own", "dotenv"]


def test_all_unknown_keys_are_told_at_once(files: Files) -> None:
    text = "services: {a: {imge: x, x-own: 1}, b: {image: x, foo: 1, deploy: {replica: 2}, ports: ['80']}}"
    problems = files.read(text).errors
    assert len(problems) == 3
    assert all(any(key in problem for problem in problems) for key in ("imge", "foo", "replica"))


def test_hooks_are_refused_by_each_version(files: Files) -> None:
    """docker compose 5.5 knows them, and leaves out the service's volumes; 2.40 refuses them itself."""
    (problem,) = files.read("services: {a: {image: x, volumes: ['/a:/a'], pre_start: [{command: [x]}]}}").errors
    assert "pre_start" in problem


# -- ports


def test_a_port_of_dockers_choice_keeps_its_address(files: Files) -> None:
    plan = files.read("services: {a: {image: x, ports: ['127.0.0.1::5432', '[::1]::53/udp']}}")
    config = ContainerConfig(ports=(Port(5432, address="127.0.0.1"), Port(53, address="::1", protocol="udp")))
    assert plan.describe("a") == {"name": "shop-a", "image": "x", "config": config, "restart": "always"}
    assert plan.warnings == []


def test_ports_have_no_effect_in_the_network_of_the_machine(files: Files) -> None:
    plan = files.read("services: {a: {image: x, network_mode: host, ports: ['80:80', '53:53/udp']}}")
    assert (plan.proxies, plan.services[0].get("ports")) == ([], None)
    assert told(plan) == ["shop/0.yaml: services.a.ports"]


@pytest.mark.parametrize(
    ("a", "b", "said"),
    [
        (["8080-8082:80"], ["8081:80"], "port 8081 is taken on all machines by service b"),
        (["8080-8082:80", "8080:81"], [], "port 8080 is taken on all machines by service a"),
        (["127.0.0.1:80:80", "80:81"], [], "host port 80 is published twice"),
        (["192.0.2.1:53:53/udp", "53:54/udp"], [], "host port 53 is published twice"),
        (["8080-8082:80/udp", "53:53", "53:53/udp", "127.0.0.1:80:80", "[::1]:80:80"], ["8081:80"], ""),
    ],
)
def test_a_port_twice(files: Files, a: list[str], b: list[str], said: str) -> None:
    problems = files.read(f"services: {{a: {{image: x, ports: {a}}}, b: {{image: x, ports: {b}}}}}").errors
    assert [problem.rpartition(": ")[0] for problem in problems] == [f"shop/0.yaml: services.a.ports: {said}"] * bool(
        said
    )


# -- time


@pytest.mark.parametrize(
    ("check", "seconds"),
    [
        ("test: [CMD, x]", None),
        ("test: [CMD, x], start_period: 1m, interval: 5s, timeout: 5s", None),
        ("test: [CMD, x], retries: 10", 720),
        ("test: [CMD, x], start_period: 10m", 900),
        ("start_period: 10m, interval: 10s", 840),
        ("disable: true, start_period: 10m", None),
    ],
)
def test_a_start_may_take_as_long_as_its_health_check_allows(files: Files, check: str, seconds: int | None) -> None:
    service = files.described(f"services: {{a: {{image: x, healthcheck: {{{check}}}}}}}")["a"]
    assert service.get("start_timeout") == seconds


@pytest.mark.parametrize(
    ("condition", "health"), [("service_healthy", {"from_image": True}), ("service_started", None)]
)
def test_the_check_of_an_image_counts_for_who_waits_for_health(files: Files, condition: str, health: Any) -> None:
    text = f"services: {{db: {{image: x}}, web: {{image: y, depends_on: {{db: {{condition: {condition}}}}}}}}}"
    assert files.described(text)["db"].get("health") == health


def test_no_time_to_stop_is_kept(files: Files) -> None:
    planned = files.read("services: {a: {image: x, stop_grace_period: 0s}}").planned
    assert planned.specs["shop-a"].stop_timeout == 0
    assert "/replica stop %n 0\n" in planned.units[1]["content"]


def test_a_limit_of_restarts_reaches_the_unit(files: Files) -> None:
    plan = files.read("services: {a: {image: x, restart: 'on-failure:3'}}")
    assert (told(plan), "\nRetries=3\n" in stored(plan)[1]["content"]) == ([], True)


# -- volumes and files

EXTERNAL = "services: {a: {image: x, volumes: ['dd:/d']}}\nvolumes: {dd: {external: true, name: old}}"


def test_an_external_volume_has_to_be_on_a_machine(files: Files) -> None:
    first = files.read(EXTERNAL, reports=[report("c-01"), report("c-02", volumes=("old",))])
    assert (told(first), first.planned.plan.release.volumes) == ([], ())
    (problem,) = files.read(EXTERNAL, reports=[report("c-01", volumes=("dd",)), report("c-02")]).errors
    assert problem.startswith("shop/0.yaml: volumes.dd.external: no machine has the volume old: ")
    for away in ({"reports": [report("c-01"), report("c-02", unreachable="no answer")]}, {"missing": ("c-02",)}):
        (problem,) = files.read(EXTERNAL, **away).errors
        assert "may have data (old) on c-02, which did not answer" in problem
    assert files.read(EXTERNAL, stored=stored(first)).errors == []


@pytest.mark.parametrize(
    ("bind", "must_exist"), [("{}", False), ("{create_host_path: true}", False), ("{create_host_path: false}", True)]
)
def test_a_path_that_is_not_to_be_made(files: Files, bind: str, must_exist: bool) -> None:
    """In the model, "bind": {} says "do not make it" with docker compose 2.26, and "make it" with 5.5."""
    text = f"services: {{a: {{image: x, volumes: ['/o:/o', {{type: bind, source: /data, target: /d, bind: {bind}}}]}}}}"
    plan = files.read(text, reports=[report("c-01"), report("c-02", existing=("/data",))])
    assert plan.services[0]["volumes"] == ["/o:/o", "/data:/d"]
    assert [one.must_exist for one in plan.planned.specs["shop-a"].config.volumes] == [False, must_exist]
    assert ("MachineIn=c-02" in plan.planned.units[1]["content"]) == must_exist
    assert ["needs /data, which is not to be created" in error for error in files.read(text).errors] == [
        True
    ] * must_exist
    problems = files.read(text.replace("/data", "./data")).errors
    assert ["./data does not exist" in problem for problem in problems] == [True] * must_exist


def test_a_secret_that_is_no_text(files: Files) -> None:
    (files.folder / "key").write_bytes(b"\xff\xfe")
    plan = files.read("services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {file: ./key}}")
    assert plan.planned.read_project_files("shop-a")["/run/secrets/s"][0] == b"\xff\xfe"


# -- Swarm


@pytest.mark.parametrize(
    ("keys", "said"),
    [
        ("hostname: 'a-{{.Task.ID}}'", "hostname: Swarm's template .Task.ID is unsupported"),
        ("environment: {A: '{{ .Node.Platform.OS }}'}", "environment: Swarm's template .Node.Platform.OS"),
        ("volumes: ['slot:/d']", "volumes: Swarm's template .Node.ID"),
        ("volumes: ['/srv/{{.Task.Name}}:/d']", "volumes: Swarm's template .Task.Name"),
        ("deploy: {endpoint_mode: vip}, environment: {FORMAT: '{{.Name}}'}", ""),
    ],
)
def test_unsupported_templates_are_refused(files: Files, keys: str, said: str) -> None:
    plan = files.read(f"services: {{a: {{image: x, {keys}}}}}", "volumes: {slot: {name: '{{.Node.ID}}'}}")
    assert [error.startswith(f"shop/0.yaml: services.a.{said}") for error in plan.errors] == [True] * bool(said)


def test_the_stack_file_of_the_page_for_swarm(files: Files) -> None:
    page = (ROOT / "docs/from-swarm.md").read_text()
    (stack,) = re.findall(r"(?s)```yaml\n(.*?)```", page)
    plan = files.read(stack, name="shop", variables={"DB_PASSWORD": "word"})
    assert (plan.errors, plan.warnings) == ([], [])
    agent, db, web = plan.services
    assert (web["replicas"], web["parallel"], web["networks"].keys()) == (4, 2, db["networks"].keys())
    assert web["constraints"] == {"spread_by": "rack", "max_per_machine": 2}
    assert db["constraints"] == {"metadata": ["disk=ssd"]}
    for name in ("shop-db", "shop-web"):
        assert plan.planned.read_project_files(name) == {"/run/secrets/db_password": (b"word", 0o444, 0)}
    assert (agent["global"], agent["ports"]) == (True, ["9100:9100"])
    units = {unit["name"] for unit in stored(plan)}
    assert set(re.findall(r"`(shop-\S+\.service)`", page)) <= units


def test_services_may_share_a_floating_address_and_take_tls_from_a_variable(files: Files) -> None:
    ours = "{listen: [{host: %s.example, target: 80, tls: 'false'}], floating: {address: 192.0.2.9}}"
    plan = files.read(
        f"services: {{a: {{image: x}}, b: {{image: x}}}}\nx-flotilla: {{a: {ours % 'a'}, b: {ours % 'b'}}}"
    )
    assert (plan.errors, [[one["tls"] for one in proxy["listen"]] for proxy in plan.proxies]) == ([], [[False, False]])
