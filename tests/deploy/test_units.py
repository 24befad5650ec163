# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""From descriptions of services to units, and what is to change."""

import shlex
import time
import typing as t
from dataclasses import replace

import pytest
from support.planning import VERSION, StillCluster, after, as_dict, report, service_plan
from write_docs import options_of

from flotilla.common.network import Route
from flotilla.common.unit import file as _unit_file
from flotilla.messages.machine_requests import ForeignContainer
from flotilla.plan import ports
from flotilla.plan.render import command_line as _command_line
from flotilla.plan.render.replica import build_spec, render
from flotilla.plan.render.units import service_units
from flotilla.spec.container import ContainerConfig, Mount, Port
from flotilla.spec.deployment import read_descriptions
from flotilla.spec.proxy import Proxy
from flotilla.spec.replica import PlacedFile, ReplicaSpec
from flotilla.spec.service import Service

WEB: dict[str, t.Any] = {"name": "web", "image": "example/web:1"}
FRONT: dict[str, t.Any] = {"name": "front", "listen": [{"service": "web", "port": 80}]}
SECURE = {
    "name": "front",
    "listen": [{"service": "web", "host": "shop.example", "tls": True}],
    "acme": {"email": "a@shop.example"},
}
SILENT = report("silent", unreachable="no answer")


def options(text: str) -> dict[tuple[str, str], list[str]]:
    found: dict[tuple[str, str], list[str]] = {}
    for option in _unit_file.parse_unit(text):
        found.setdefault((option.section, option.name), []).append(option.value)
    return found


def stored(units: list[dict[str, t.Any]]) -> list[dict[str, t.Any]]:
    """Units as the cluster stores them."""
    return [{key: value for key, value in unit.items() if key != "after"} for unit in units]


def described(keys: dict[str, t.Any]) -> Service:
    (service,) = read_descriptions(Service, [keys], [])
    return service


def units_of(keys: dict[str, t.Any], group: str) -> list[dict[str, t.Any]]:
    return [as_dict(unit) for unit in service_units(replace(described(keys), affinity=group), group)]


def test_misspelt_keys_are_told_and_no_value_that_may_be_a_password():
    wrong = {"name": "web", "image": "x", "volume": ["a:/a"], "health": "s3cret", "restart": "allways"}
    problems = service_plan([wrong], [], "g").errors
    assert problems[0] == "service web: volume is not known: did you mean volumes?"
    assert any(text.startswith("service web: health is not a dictionary: give one with command") for text in problems)
    assert "allways" in str(problems)
    assert "s3cret" not in str(problems)


def test_the_least_that_can_be_said() -> None:
    template, copy = units_of(WEB, "g")
    assert (template["name"], template["state"]) == ("web@.service", "inactive")
    assert (copy["name"], copy["state"]) == ("web@1.service", "launched")
    assert template["content"] == copy["content"]
    found = options(copy["content"])
    plan = service_plan([WEB], [], "g")
    (file,) = plan.cluster.files
    assert plan.plan.release.files == (file.name,)
    assert found["Service", "ExecStart"] == [f"/usr/lib/flotilla/replica run %n /run/fleet/files/{file.name}"]
    assert ReplicaSpec.from_json(file.content) == ReplicaSpec(
        service="web", name="web-%i", image="example/web:1", config=ContainerConfig(hostname="web-%i")
    )
    assert found["Service", "ExecStopPost"] == [
        "-/usr/lib/flotilla/replica stop %n 10",
        "/usr/lib/flotilla/replica kill %n",
    ]
    assert found["X-Fleet", "RollingUpdate"] == ["1"]
    assert found["X-Flotilla", "Group"] == ["g"]
    assert ("X-Fleet", "Conflicts") not in found


def test_all_that_can_be_said() -> None:
    service = {
        **WEB,
        "command": ["sh", "-c", 'echo "$HOME" 100%%'],
        "replicas": 3,
        "ports": ["80:8080", "192.0.2.1:53:53/udp", "9000"],
        "environment": {"PAGE": "%i", "A": "b c"},
        "environment_files": ["/etc/web.env"],
        "volumes": ["data:/data"],
        "health": {"command": "wget -q http://127.0.0.1/", "interval": 2},
        "constraints": {
            "metadata": ["az=1", "az=2"],
            "spread_by": "rack",
            "sticky": True,
            "single": True,
            "max_per_machine": 2,
        },
        "resources": {"memory": "256m", "cpus": 0.5},
        "parallel": 2,
        "pull": "never",
        "restart": "on-failure",
        "stop_timeout": 30,
        "arguments": ["--read-only"],
    }
    units = units_of(service, "g")
    assert [unit["name"] for unit in units] == ["web@.service", *(f"web@{i}.service" for i in (1, 2, 3))]
    found = options(units[1]["content"])
    config = ContainerConfig(
        command=("sh", "-c", 'echo "$HOME" 100%%'),
        ports=(Port(8080, 80), Port(53, 53, "192.0.2.1", "udp"), Port(9000)),
        environment={"A": "b c", "PAGE": "%i"},
        env_file=("/etc/web.env",),
        volumes=(Mount("data", "/data"),),
        mem_limit=256 << 20,
        cpus=0.5,
        health_test=("CMD-SHELL", "wget -q http://127.0.0.1/"),
        health_interval=2,
        health_timeout=5,
        health_retries=3,
        hostname="web-%i",
        read_only=True,
    )
    assert build_spec(described(service)) == ReplicaSpec(
        service="web",
        name="web-%i",
        image="example/web:1",
        config=config,
        pull="never",
        stop_timeout=30,
        ready_ports=[],
        namespaces=[],
    )
    fleet = {name: values for (section, name), values in found.items() if section == "X-Fleet"}
    assert fleet == {
        "MachineMetadata": ["az=1", "az=2"],
        "Conflicts": ["web@*.service"],
        "SpreadBy": ["rack"],
        "MaxPerMachine": ["2"],
        "Sticky": ["true"],
        "OnPartition": ["stop"],
        "MemoryReservation": ["256M"],
        "CPUReservation": ["0.5"],
        "RollingUpdate": ["2"],
        "UpdateBy": ["reload"],
    }
    # what fleet itself makes of it
    _unit_file.requirements("web@1.service", _unit_file.parse_unit(units[1]["content"]))


def test_a_global_service_is_one_unit() -> None:
    service = {**WEB, "global": True, "ports": ["80:80"], "constraints": {"metadata": ["disk=ssd"], "conflicts": ["x"]}}
    (unit,) = units_of(service, "g")
    found = options(unit["content"])
    assert unit["name"] == "web.service"
    assert found["X-Fleet", "Global"] == ["true"]
    assert found["X-Fleet", "MachineMetadata"] == ["disk=ssd"]
    assert found["X-Fleet", "Conflicts"] == ["x"]
    assert build_spec(described(service)).name == "web"
    _unit_file.requirements("web.service", _unit_file.parse_unit(unit["content"]))


def test_nothing_gives_up_on_what_shall_always_run() -> None:
    for unit in service_plan([{**WEB, "ports": ["80"], "announce": 80}], [], "g", [SECURE]).units:
        found = options(unit["content"])
        assert found["Service", "Restart"] == ["always"]
        assert found["Unit", "StartLimitIntervalSec"] == ["0"], unit["name"]


def test_one_that_had_to_be_killed_has_ended_well_and_one_without_memory_is_started_again() -> None:
    def life(**change: t.Any) -> list[list[str] | None]:
        found = options(units_of({**WEB, **change}, "g")[0]["content"])
        return [found.get(("Service", key)) for key in ("SuccessExitStatus", "RestartForceExitStatus")]

    assert life() == [["143 137"], ["137"]]
    assert life(restart="on-failure") == [None, None]
    assert life(restart="no") == life(schedule="daily") == [["143"], None]


@pytest.mark.parametrize(
    ("change", "way"),
    [
        ({}, "by-ports"),
        ({"replicas": 2}, "start-first"),
        ({"announce": 80, "volumes": ["/etc/web:/etc/web:ro"]}, "start-first"),
        ({"ports": ["80:80"]}, "stop-first"),
        ({"volumes": ["data:/data"]}, "stop-first"),
        ({"arguments": ["--network=host"]}, "stop-first"),
        ({"constraints": {"single": True}}, "stop-first"),
    ],
)
def test_a_new_version_runs_beside_the_old_one_unless_it_needs_what_that_has(
    change: dict[str, t.Any], way: str
) -> None:
    found = options(units_of({**WEB, **change}, "g")[0]["content"])
    spec = found["Service", "ExecStart"][0].split()[-1]
    assert found["Service", "ExecReload"] == [f"/usr/lib/flotilla/replica update %n {spec} {way} 300"]


def test_what_is_secret_is_in_no_unit() -> None:
    secret = {"path": "/run/secrets/db", "content": "correct horse"}
    decision = service_plan([{**WEB, "files": [secret]}], [], "g")
    assert decision.files == [{"name": "g/web.run.secrets.db", "content": "correct horse", "mode": "0444"}]
    assert "horse" not in decision.public_text
    path = f"/run/fleet/files/g/web.run.secrets.db@{VERSION}"
    assert decision.specs["web"].files == (PlacedFile("/run/secrets/db", (path,)),)
    assert options(decision.units[0]["content"])["X-Flotilla", "File"] == [path]


def test_secret_variables_are_in_a_file_that_the_supervisor_reads() -> None:
    services = [{**WEB, "secret_environment": {"PASSWORD": "50% =horse ", "discovery.type": "one"}}]
    decision = service_plan(services, [], "g")
    assert decision.errors == []
    text = "PASSWORD=50% =horse \ndiscovery.type=one\n"
    assert decision.files == [{"name": "g/web-environment", "content": text, "mode": "0400"}]
    assert "horse" not in decision.public_text
    spec, path = decision.specs["web"], f"/run/fleet/files/g/web-environment@{VERSION}"
    assert (spec.config.env_file, spec.config.volumes, spec.files) == ((path,), (), ())
    assert options(decision.units[0]["content"])["X-Flotilla", "File"] == [path]


@pytest.mark.parametrize(
    ("files", "sentence"),
    [
        ([{"path": "secret", "content": ""}], 'files holds the path "secret": give an absolute one'),
        ([{"path": "/a", "content": "1"}, {"path": "/a", "content": "2"}], "and each once"),
        ([{"path": "/a", "content": "é" * 8_000_001}], "file /a has 16000002 bytes, and 16000000 are allowed"),
    ],
)
def test_what_is_wrong_with_files(files: list[dict[str, str]], sentence: str) -> None:
    assert sentence in service_plan([{**WEB, "files": files}], [], "g").errors[0]


def test_a_name_that_is_no_image_is_refused_at_once() -> None:
    begun = time.thread_time()
    (problem,) = service_plan(
        [{**WEB, "image": "registry.example/shop/" + "frontendservice" * 5 + ":latest "}], [], "g"
    ).errors
    assert "which is not an image name" in problem
    assert time.thread_time() - begun < 1


@pytest.mark.parametrize("image", ["web", "registry.example:5000/shop/web_a:1.2-RC1", "a/b@sha256:0123456789abcdef"])
def test_images(image: str) -> None:
    assert service_plan([{**WEB, "image": image}], [], "g").errors == []


def conflicts(*services: dict[str, t.Any]) -> dict[str, list[str]]:
    """Of the units that run: with which others they share no machine."""
    assert service_plan(services, [], "g").errors == []
    found = {unit["name"]: options(unit["content"]) for unit in service_plan(services, [], "g").units}
    return {name: each.get(("X-Fleet", "Conflicts"), []) for name, each in found.items() if "@." not in name}


def test_services_with_one_port_share_no_machine() -> None:
    web, shop = {**WEB, "ports": ["80:8080"]}, {**WEB, "name": "shop", "ports": ["80:80"]}
    apart = {"shop@1.service": ["shop@*.service"], "web@1.service": ["shop@*.service", "web@*.service"]}
    assert conflicts(web, shop) == conflicts(shop, web) == apart
    for other in ("80:80/udp", "81:80", "80"):
        assert conflicts(web, {**shop, "ports": [other]})["web@1.service"] == ["web@*.service"]
    addresses = ({**WEB, "ports": ["192.0.2.1:80:80"]}, {**shop, "ports": ["192.0.2.2:80:80"]})
    assert conflicts(*addresses)["web@1.service"] == ["web@*.service"]
    # fleet takes no conflicts of a unit that is tied to a machine
    tied = {**web, "constraints": {"machine_id": "abc"}}
    assert conflicts(tied, shop) == {"shop@1.service": ["web@*.service", "shop@*.service"], "web@1.service": []}
    for unit in service_plan([tied, shop], [], "g").units:
        _unit_file.check_requirements(_unit_file.parse_unit(unit["content"]))


def test_one_port_on_all_machines_is_for_one() -> None:
    web, all_over = {**WEB, "ports": ["80:8080"]}, {**WEB, "name": "logs", "ports": ["80:80"], "global": True}
    front = {"name": "front", "listen": [{"service": "web", "port": 80}]}
    (problem,) = service_plan([web, all_over], [], "g").errors
    assert problem.startswith("port 80 of the machines is wanted by service web and by service logs, which may have to")
    (problem,) = service_plan([web], [], "g", [front]).errors
    assert problem.startswith("port 80 of the machines is wanted by service web and by proxy front")
    edge = {**front, "metadata": ["edge=yes"]}
    inner = {**web, "announce": 8080, "constraints": {"metadata": ["edge=no"]}}
    assert service_plan([inner], [], "g", [edge]).errors == []


def test_containers_have_names_of_their_own() -> None:
    (problem,) = service_plan([WEB, {**WEB, "name": "web-1", "global": True}], [], "g").errors
    assert problem.startswith("container web-1 is wanted by service web-1 and by replica 1 of service web")
    assert service_plan([WEB, {**WEB, "name": "web-1"}], [], "g").errors == []


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({"image": "Web Server"}, 'service web: image is "Web Server", which is not an image name'),
        ({"image": "a" * 2100}, 'service web: it has the name or path "aaa'),
        ({"replicas": -1}, "service web: replicas is -1: give 0 to 1000"),
        ({"replicas": 2, "global": True}, "service web: global and replicas are mutually exclusive"),
        (
            {"ports": ["http"]},
            'service web: ports holds "http": give [[ADDRESS:]HOST:]CONTAINER[/udp], such as 8080:80',
        ),
        ({"ports": ["70000:80"]}, 'service web: ports holds "70000:80"'),
        ({"schedule": "0 3 * * *"}, 'service web: schedule is "0 3 * * *": give a calendar event of systemd'),
        ({"environment": {"A B": "c"}}, 'service web: environment holds "A B", which is not a variable name'),
        (
            {"secret_environment": {"#A": "c"}},
            'service web: secret_environment holds "#A", which is not a variable name',
        ),
        ({"secret_environment": {"A": None}}, "service web: secret_environment[A] is not a string: quote the value"),
        ({"secret_environment": {"A": "b\nc"}}, "service web: secret_environment[A] has several lines"),
        ({"environment": {"A": "50% off"}}, 'service web: environment[A] is "50% off": "%" begins a specifier'),
        ({"environment": {"A": "%%%"}}, 'service web: environment[A] is "%%%": "%" begins a specifier'),
        ({"environment": {"A": None}}, "service web: environment[A] is null, which is not a string: quote the value"),
        ({"environment": {"A": True}}, "service web: environment[A] is true, which is not a string: quote the value"),
        ({"command": ["sh", False]}, "service web: command holds false, which is not a string"),
        ({"environment": {"A": "b" * 300_000}}, "service web: its command and settings have 300"),
        ({"environment": {"A": "%E"}}, 'service web: environment[A] is "%E": "%" begins a specifier'),
        ({"global": True, "constraints": {"sticky": True}}, "service web: global and constraints.sticky are mutually"),
        (
            {"replicas": 2, "ports": ["80:80"], "constraints": {"machine_id": "abc"}},
            "service web: replicas is 2, but constraints.machine_id is one machine",
        ),
        ({"health": {"command": ["curl -f a"]}}, 'service web: health.command is the one word "curl -f a": split it'),
        ({"health": {"command": ["check", None]}}, "service web: health.command is null, which is not a string"),
        ({"replicas": "many"}, 'service web: replicas is "many": give a whole number'),
        ({"start_timeout": True}, "service web: start_timeout is true: give a whole number"),
        ({"stop_timeout": "-1"}, "service web: stop_timeout is -1: must be 0 or greater"),
        ({"ports": 80}, "service web: ports is 80: give a list"),
        ({"environment": "A=b"}, "service web: environment is not a dictionary"),
        ({"constraints": {"conflicts": "db*"}}, 'service web: constraints.conflicts is the string "db*": give a list'),
        ({"constraints": {"machine_of": "a\nb"}}, 'service web: constraints.machine_of has "a\\nb": give a name'),
        ({"files": [{"path": "/a", "content": "", "mode": 0o440}]}, "service web: file /a has the mode 288: give one"),
        ({"command": ["a\0b"]}, "service web: command has a null character"),
        ({"constraints": {"metadata": ["ssd"]}}, 'service web: constraints.metadata holds "ssd": give KEY=VALUE'),
        ({"resources": {"memory": "much"}}, 'service web: resources.memory is "much"'),
        ({"resources": {"cpus": 0}}, "service web: resources.cpus is 0"),
        ({"name": "Web!"}, 'service "Web!": use up to 48 lower-case letters'),
    ],
)
def test_what_is_wrong_is_one_sentence(change: dict[str, t.Any], sentence: str) -> None:
    (problem,) = service_plan([{**WEB, **change}], [], "g").errors
    assert problem.startswith(sentence)


@pytest.mark.parametrize("text", ["100%%", "%%", "50%% off", "%i%%", "%%%i"])
def test_percent_signs(text: str) -> None:
    assert service_plan([{**WEB, "environment": {"A": text}}], [], "g").errors == []


def test_values_in_quotes_mean_what_they_say() -> None:
    def units(given: t.Callable[[t.Any], t.Any]) -> t.Any:
        keys = {"replicas": 3, "start_timeout": 60, "stop_timeout": 5, "announce": 80, "global": False}
        service = {**WEB, **{key: given(value) for key, value in keys.items()}, "constraints": {"single": given(False)}}
        plan = service_plan([service], [], "g", [{"name": "front", "listen": [{"service": "web", "port": given(81)}]}])
        assert plan.errors == []
        return plan.units

    assert units(str) == units(lambda value: value)


def with_each_key(options: t.Mapping[str, t.Any], whole: t.Any, value: t.Any) -> t.Iterator[t.Any]:
    """The value in place of a description, and of each key at any depth."""
    yield value
    for key, option in options.items():
        if "options" not in option:
            yield {**whole, key: value}
        elif option["type"] == "list":
            yield from ({**whole, key: [one]} for one in with_each_key(option["options"], whole[key][0], value))
        else:
            yield from ({**whole, key: one} for one in with_each_key(option["options"], whole.get(key, {}), value))


@pytest.mark.parametrize(
    "value", [None, True, -1, 3.0, float("inf"), "3.0", "a=b", "a\nb", "\udc80", [None], [3], [[]], {1: 2}], ids=ascii
)
def test_no_value_of_any_key_raises(value: t.Any) -> None:
    parts = {"files": [{"path": "/a", "content": "b"}]}
    service = {**WEB, **parts, "announce": 80, "volumes": ["d:/d"], "health": {"command": "true"}}
    proxy = {
        "name": "front",
        "listen": [{"service": "web", "host": "a.example", "tls": True}],
        "acme": {"email": "a@b.c"},
    }
    assert service_plan([service], [], "g", [proxy]).errors == []
    services = with_each_key(options_of(Service), service, value)
    proxies = with_each_key(options_of(Proxy), proxy, value)
    for one, other in [*((one, proxy) for one in services), *((service, other) for other in proxies)]:
        plan = service_plan([one], [], "g", [other])
        assert plan.errors or plan.units


def test_a_health_check_keeps_its_words() -> None:
    spec = build_spec(described({**WEB, "health": {"command": ["/check", "a b", 80]}}))
    assert spec.config.health_test == ("CMD", "/check", "a b", "80")


def test_everything_wrong_is_named_at_once() -> None:
    plan = service_plan([WEB, WEB, {**WEB, "name": "b", "replicas": -1}], [], "g")
    assert plan.units == []
    assert [problem.split(":")[0] for problem in plan.errors] == [
        'service "web" is described more than once',
        "service b",
    ]


def test_a_new_service_is_taken_back_by_removing_it() -> None:
    plan = service_plan([WEB], [], "g")
    assert [unit["name"] for unit in plan.units] == ["web@.service", "web@1.service"]
    assert plan.undo == [
        {"name": "web@.service", "state": "absent"},
        {"name": "web@1.service", "state": "absent"},
    ]


def test_what_is_there_already_is_not_taken_back() -> None:
    there = stored(units_of(WEB, "g"))
    plan = service_plan([WEB], there, "g")
    assert plan.undo == []
    assert plan.errors == []


def test_what_another_wrote_in_another_form_is_the_same() -> None:
    there = stored(units_of(WEB, "g"))
    for unit in there:
        unit["content"] = "# a comment\n" + unit["content"].replace("=", " = ", 1)
    assert service_plan([WEB], there, "g").undo == []


def test_an_update_is_taken_back_to_what_there_was() -> None:
    there = stored(units_of(WEB, "g"))
    there[1]["state"] = "loaded"
    plan = service_plan([{**WEB, "image": "example/web:2"}], there, "g")
    assert plan.undo == [{key: value for key, value in unit.items() if key != "after"} for unit in reversed(there)]
    assert "example/web:2" in plan.units[1]["content"]


def test_what_is_described_no_more_goes_and_others_stay() -> None:
    there = stored(
        [
            *units_of({**WEB, "replicas": 4}, "g"),
            *units_of({**WEB, "name": "old", "global": True}, "g"),
            *units_of({**WEB, "name": "theirs"}, "other"),
            {"name": "hand.service", "content": "[Service]\nExecStart=/bin/true\n", "state": "launched"},
        ]
    )
    plan = service_plan([{**WEB, "replicas": 2}], there, "g")
    # a copy too many goes first: should it be unwell, it would hold up an update of the others
    stay = ["web@.service", "web@1.service", "web@2.service"]
    assert turns(plan.units) == ["-web@3.service", "-web@4.service", *stay, "-old.service"]
    back = {unit["name"]: (unit["content"], unit["state"]) for unit in plan.undo}
    was = {unit["name"]: (unit["content"], unit["state"]) for unit in there}
    assert back == {name: was[name] for name in ("old.service", "web@3.service", "web@4.service")}


def turns(units: list[dict[str, t.Any]]) -> list[str]:
    """Names in their order, those of units that go behind a minus."""
    return [("-" if unit["state"] == "absent" else "") + unit["name"] for unit in units]


SHOP: dict[str, t.Any] = {**WEB, "name": "shop"}


@pytest.mark.parametrize(
    ("old", "new", "apart"),
    [
        ({}, {}, False),
        ({"ports": ["8080"]}, {"ports": ["8080"]}, False),
        ({"ports": ["80:8080"]}, {"ports": ["81:8080"]}, False),
        ({"ports": ["80:8080"]}, {"ports": ["192.0.2.1:80:9000/tcp"]}, True),
        ({"volumes": ["/etc/x:/x:ro"]}, {"volumes": ["/etc/x:/x:ro"]}, False),
        ({"volumes": ["data:/data"]}, {"volumes": ["data:/var/lib/data"]}, True),
        ({"volumes": ["data:/data"]}, {"arguments": ["-v", "data:/data"]}, True),
        ({"volumes": ["data:/%p/data"]}, {"arguments": [f"--label=a={'x' * 1990}", "-v", "data:/data"]}, True),
        ({"arguments": ["-vdata:/data"]}, {"arguments": ["--mount", "type=volume,src=data,dst=/data"]}, True),
        (
            {"arguments": ["-v", "data:/data:ro"]},
            {"arguments": ["--mount=type=volume,src=data,dst=/a,readonly"]},
            False,
        ),
        ({"arguments": ["--name=front"]}, {"arguments": ["--name=front"]}, True),
        ({"arguments": ["-p", "80:80"]}, {"ports": ["80:8080"]}, True),
        ({"command": ["-verbose:8"]}, {"command": ["-verbose:8"]}, False),
        ({"arguments": ["--network=host"]}, {"arguments": ["--network=host"]}, True),
        ({}, {"constraints": {"conflicts": ["web@*.service"]}}, True),
        ({"constraints": {"conflicts": ["shop@*"]}}, {}, True),
    ],
)
def test_a_new_name_is_up_before_the_old_one_goes_unless_both_cannot_be(
    old: dict[str, t.Any], new: dict[str, t.Any], apart: bool
) -> None:
    there = stored(units_of({**WEB, **old}, "g"))
    plan = service_plan([{**SHOP, **new}], there, "g")
    comes, goes = ["shop@.service", "shop@1.service"], ["-web@.service", "-web@1.service"]
    assert turns(plan.units) == ([*goes, *comes] if apart else [*comes, *goes])
    # what is taken back needs the same care
    comes, goes = ["web@.service", "web@1.service"], ["-shop@.service", "-shop@1.service"]
    assert turns(plan.undo) == ([*goes, *comes] if apart else [*comes, *goes])


def test_a_text_in_place_of_a_list_is_refused() -> None:
    service = {**WEB, "command": "httpd -f", "uses": "db", "volumes": "notes:/data"}
    assert service_plan([service], [], "g").errors == [
        'service web: command is the string "httpd -f": give a list, such as ["httpd", "-f"]',
        'service web: uses is the string "db": give a list, such as ["db"]',
        'service web: volumes is the string "notes:/data": give a list, such as ["notes:/data"]',
    ]


def test_ports_of_other_proxies_are_refused() -> None:
    there = after(service_plan([], [], "shop", [{**FRONT, "name": "till", "metadata": ["zone=a"]}]))
    assert service_plan([], name="shop", proxies=[FRONT], **there).errors == []
    assert service_plan([], name="g", proxies=[{**FRONT, "metadata": ["zone=b"]}], **there).errors == []
    (problem,) = service_plan([], name="g", proxies=[FRONT], **there).errors
    assert problem.startswith(
        "port 80 of the machines is wanted by proxy front and by proxy till of the application shop"
    )
    (problem,) = service_plan([{**WEB, "ports": ["80:80"]}], name="g", **there).errors
    assert problem.startswith("port 80 of the machines is wanted by service web and by proxy till ")


def test_ports_of_other_proxies_belong_to_the_services_behind_them() -> None:
    listen = [{"service": "web", "port": 81, "mode": "tcp"}, {"service": "shop", "port": 80, "host": "shop.example"}]
    plan = service_plan([{**WEB, "announce": 80}], [], "shop", [{"name": "till", "listen": listen}])
    there = StillCluster(plan.units, networks={"shop": plan.network})
    assert ports.published_by_others(there.state("g")) == {
        81: "on all machines by service web of the application shop",
        80: "on all machines by till of the application shop",
    }
    assert ports.published_by_others(there.state("shop")) == {}


def test_units_of_others_are_refused() -> None:
    hand = {"name": "web@1.service", "content": "[Service]\nExecStart=/bin/true\n", "state": "launched"}
    there = stored([hand, *units_of({**WEB, "name": "b", "global": True}, "other")])
    plan = service_plan([WEB, {**WEB, "name": "b", "global": True}], there, "g")
    assert plan.errors == [
        "unit web@1.service is there already and belongs to nobody: give the service another name, or destroy the unit"
        " first",
        "the application other has a service b already: give this one another name",
    ]
    assert service_plan([{**WEB, "name": "b"}], there, "g").errors == plan.errors[1:], "with other names of units"
    assert "would share their files" in service_plan([{**WEB, "name": "c"}], there, "other-tls").errors[0]


@pytest.mark.parametrize(
    ("constraints", "is_refused"),
    [
        ({}, True),
        ({"metadata": ["zone=a"]}, True),
        ({"metadata": ["zone=b"]}, False),
        ({"conflicts": ["dns@*"]}, False),
    ],
)
def test_a_port_of_another_applications_service_is_refused_where_both_may_run(
    constraints: dict[str, t.Any], is_refused: bool
) -> None:
    dns = {**WEB, "name": "dns", "ports": ["53:53/udp"], "constraints": {"metadata": ["zone=a"]}}
    plan = service_plan([{**dns, "name": "web", "constraints": constraints}], name="g", **after(service_plan([dns])))
    assert ["by service dns of the application shop" in error for error in plan.errors] == [True] * is_refused


def test_no_service_gets_the_address_that_a_pending_release_has_chosen() -> None:
    alone, other = service_plan([WEB]), service_plan([{**WEB, "name": "b"}], name="other")
    (wanted,), (theirs,) = alone.network.services, other.network.services
    network = replace(other.network, services=(replace(theirs, number=wanted.number),))
    beside = service_plan([WEB], pending={"other": [replace(other.plan.release, network=network)]})
    assert beside.network.services[0].number != wanted.number


ANNOUNCED: dict[str, t.Any] = {**WEB, "replicas": 2, "ports": ["8080"], "announce": 8080}


def test_a_service_that_is_announced_has_no_further_unit_and_publishes_nothing() -> None:
    plan = service_plan([ANNOUNCED])
    assert turns(plan.units) == ["web@.service", "web@1.service", "web@2.service"]
    assert (plan.specs["web"].config.ports, plan.specs["web"].ready_ports) == ((), (8080,))
    assert [service.announce for service in plan.network.services] == [(8080,)]


def test_names_and_volumes_that_new_containers_need_for_themselves() -> None:
    """Somebody may run others with them until now, on any machine."""
    service = {**ANNOUNCED, "volumes": ["data:/data", "page:/page:ro", "/srv/shared:/shared"]}
    found = service_plan([service], [], "g")
    containers = tuple(ForeignContainer(name, (name,)) for name in ("data", "page", "web-1", "web-2", "web-3"))
    reports = [report("one", containers=containers)]
    problems = service_plan([service], [], "g", reports=reports).errors
    assert [problem.split()[4] for problem in problems] == ["data,", "web-1,", "web-2,"]
    assert service_plan([service], found.units, "g", reports=reports).errors == []


@pytest.mark.parametrize(
    ("more", "first"),
    [
        ({}, True),
        ({"ports": ["80:80"]}, True),  # another machine has a port 80 of its own
        ({"volumes": ["/srv/page:/page:ro"]}, True),
        ({"volumes": ["data:/data"]}, False),
        ({"constraints": {"single": True}}, False),
        ({"once": True}, False),
    ],
)
def test_a_replica_that_moves_starts_before_it_stops_unless_it_writes(more: dict[str, t.Any], first: bool) -> None:
    """Proxies know the new one before the old one goes."""
    units = units_of({**ANNOUNCED, **more}, "g")
    assert {("X-Fleet", "StartFirst") in options(unit["content"]) for unit in units} == {first}


def test_a_job_has_a_timer_where_it_is() -> None:
    service, timer = units_of({**WEB, "schedule": "*-*-* 03:30:00"}, "g")
    assert (service["name"], service["state"]) == ("web.service", "loaded")
    assert (timer["name"], timer["state"]) == ("web.timer", "launched")
    found = options(service["content"])
    assert found["Service", "Type"] == ["oneshot"]
    assert found["Service", "Restart"] == ["no"]
    assert found["Service", "TimeoutStartSec"] == ["43200"], "the default time_limit"
    spec = service_plan([{**WEB, "schedule": "daily", "ports": ["80"]}]).specs["web"]
    assert (spec.name, spec.is_job, spec.ready_ports) == ("web", True, ())
    found = options(timer["content"])
    assert found["Timer", "OnCalendar"] == ["*-*-* 03:30:00"]
    assert found["X-Fleet", "MachineOf"] == ["web.service"]
    everywhere = units_of({**WEB, "schedule": "daily", "global": True}, "g")
    assert [options(unit["content"])["X-Fleet", "Global"] for unit in everywhere] == [["true"], ["true"]]


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({"announce": 0}, "service web: announce holds 0: give ports, each from 1 to 65535"),
        (
            {"announce": 8080, "ports": ["8080:80"]},
            "service web: announce holds 8080, a port of the host: give that of",
        ),
        ({"announce": 80, "ports": ["80"], "schedule": "daily"}, "service web: announce is for long-running services"),
        ({"schedule": "daily\nExecStart=x"}, "service web: schedule is"),
        ({"schedule": "daily", "replicas": 2}, "service web: schedule and replicas are mutually exclusive"),
        (
            {"schedule": "daily", "health": {"command": "true"}},
            "service web: schedule and health are mutually exclusive",
        ),
    ],
)
def test_what_is_wrong_with_jobs_and_announcements(change: dict[str, t.Any], sentence: str) -> None:
    (problem,) = service_plan([{**WEB, **change}], [], "g").errors
    assert problem.startswith(sentence)


def test_a_service_on_the_network_of_its_machine_may_be_announced() -> None:
    service = {**WEB, "announce": 80, "arguments": ["--network=host"]}
    assert service_plan([service], [], "g").errors == []


def test_a_proxy_is_routes_and_no_unit() -> None:
    entry = {"service": "db", "port": 5432, "address": "2001:db8::1", "mode": "tcp"}
    plan = service_plan([], [], "g", [{"name": "front", "listen": [entry], "metadata": ["edge=yes"]}])
    assert plan.units == []
    assert plan.network.routes == (
        Route("front", 5432, "db", address="2001:db8::1", mode="tcp", metadata=("edge=yes",)),
    )


def test_a_proxy_that_is_described_no_more_goes() -> None:
    units = service_plan([], [], "g", [SECURE]).units
    plan = service_plan([], stored(units), "g", [])
    assert {unit["name"]: unit["state"] for unit in plan.units} == {"front-acme.service": "absent"}


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({"listen": []}, "proxy front: listen is empty"),
        ({"listen": [{"service": "web", "port": 0}]}, "proxy front: listen holds port 0"),
        (
            {"listen": [{"service": "web", "port": 80}, {"service": "b", "port": 80, "address": "192.0.2.1"}]},
            "proxy front",
        ),
        ({"listen": [{"service": "web", "port": 80, "address": "x"}]}, 'proxy front: listen holds address "x"'),
        ({"listen": [{"service": "web\nx", "port": 80}]}, "proxy front: listen holds service"),
        ({"name": "Front!"}, 'proxy "Front!": use up to 48'),
    ],
)
def test_what_is_wrong_with_a_proxy(change: dict[str, t.Any], sentence: str) -> None:
    (problem,) = service_plan([], [], "g", [{**FRONT, **change}]).errors
    assert problem.startswith(sentence)


def test_two_descriptions_cannot_want_one_unit_or_name() -> None:
    assert service_plan([{**WEB, "name": "front-acme", "global": True}], [], "g", [SECURE]).errors == [
        "unit front-acme.service is wanted by two descriptions: give one of them another name"
    ]
    for services, proxies in (([{**WEB, "name": "front"}], [FRONT]), ([], [FRONT, FRONT])):
        (problem,) = service_plan(services, [], "g", proxies).errors
        assert problem.startswith('proxy "front" has the name of a service or of another proxy')


def test_services_come_after_those_that_they_wait_for() -> None:
    services = [
        {**WEB, "after": ["db", "migrate"]},
        {**WEB, "name": "migrate", "once": True, "after": ["db"]},
        {**WEB, "name": "db", "ports": ["5432"], "announce": 5432},
    ]
    units = service_plan(services, [], "g").units
    waits = {unit["name"]: unit.get("after") for unit in units}
    db = ["db@1.service"]
    assert list(waits) == [
        "db@.service",
        "db@1.service",
        "migrate.service",
        "web@.service",
        "web@1.service",
    ]
    assert (waits["db@1.service"], waits["migrate.service"]) == (None, db)
    assert waits["web@1.service"] == [*db, "migrate.service"]


def test_what_runs_once_is_over_when_it_has_ended_and_does_not_run_to_take_an_update_back() -> None:
    once = {**WEB, "once": True}
    (unit,) = units_of(once, "g")
    found = options(unit["content"])
    assert (found["Service", "Type"], found["Service", "Restart"]) == (["oneshot"], ["no"])
    assert ("Service", "ExecReload") not in found
    back = service_plan([{**once, "image": "example/web:2"}], stored([unit]), "g").undo
    assert back == [{**unit, "state": "loaded"}]


def test_what_is_not_started_again_counts_as_up_when_it_has_ended() -> None:
    for restart, stays in (("always", False), ("on-failure", True), ("no", True)):
        found = options(units_of({**WEB, "restart": restart}, "g")[0]["content"])
        assert (("Service", "RemainAfterExit") in found) == stays


@pytest.mark.parametrize(
    ("services", "problem"),
    [
        (
            [{**WEB, "after": ["b"]}, {**WEB, "name": "b", "after": ["c"]}, {**WEB, "name": "c", "after": ["web"]}],
            "services wait for one another: web -> b -> c -> web: remove one of these from after",
        ),
        (
            [{**WEB, "after": ["db"]}],
            'service web: after holds "db", which is no service of this deployment: remove it',
        ),
        (
            [{**WEB, "after": ["job"]}, {**WEB, "name": "job", "schedule": "daily"}],
            'service web: after holds "job", which runs at its times only: remove it',
        ),
        (
            [{**WEB, "once": True, "replicas": 2}],
            "service web: once and replicas are mutually exclusive: what runs once succeeds when it exits with 0",
        ),
    ],
)
def test_orders_that_cannot_be(services: list[dict[str, t.Any]], problem: str) -> None:
    assert service_plan(services, [], "g").errors == [problem]


@pytest.mark.parametrize(
    "text", ["canary\rExecStartPre=/bin/x", "canary\\", "canary # x\n" * 900, "canary" * 900], ids=len
)
def test_any_text_reaches_the_container_and_none_stands_in_a_unit(text: str) -> None:
    keys = {"command": [text], "environment": {"A": text}, "health": {"command": text}, "arguments": [f"-la={text}"]}
    plan = service_plan([{**WEB, **keys}])
    config = plan.specs["web"].config
    assert (config.command, config.environment, config.labels) == ((text,), {"A": text}, {"a": text})
    assert config.health_test == ("CMD-SHELL", text)
    assert "canary" not in str(plan.units)


@pytest.mark.parametrize(
    ("more", "way"),
    [
        ({"volumes": ["/srv/my data:/a"]}, "stop-first"),
        ({"arguments": ["-v", "/srv/my data:/a"]}, "stop-first"),
        ({"volumes": ["/srv/my data:/a:ro"]}, "start-first"),
    ],
)
def test_a_folder_with_a_blank_has_one_writer(more, way):
    assert f" {way} " in dict(render(described({**ANNOUNCED, **more}), "g")["Service"])["ExecReload"]


def test_files_that_would_have_one_name_are_refused():
    files = [{"path": path, "content": path} for path in ("/c/a/b", "/c/a.b")]
    (problem,) = service_plan([{**WEB, "files": files}], [], "g").errors
    assert problem.startswith("files /c/a/b of service web and /c/a.b of service web would both be g/web.c.a.b")


def test_a_proxy_listens_for_what_is_announced():
    def plan(services, name, *others):
        return service_plan(
            services, name="g", proxies=[{"name": "front", "listen": [{"service": name}]}], **after(*others)
        )

    web = {**WEB, "announce": [80, 81]}
    assert 'proxy front: listen holds service "web", which announces no port' in plan([WEB], "web").errors[0]
    assert plan([web], "web.80").errors[0].endswith("which is not announced: give web or web.81")
    (doubt,) = plan([web], "wep").warnings
    assert doubt.startswith('proxy front answers with an error for service "wep", which no unit announces')
    for fine in (plan([web], "web.81"), plan([], "web", service_plan([web], [], "other"))):
        assert (fine.errors, fine.warnings) == ([], [])


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("plain", "plain"),
        ("", '""'),
        ("two words", '"two words"'),
        ("semi;colon", '"semi;colon"'),
        ("it's", '"it\'s"'),
        ('say "hi"', '"say \\"hi\\""'),
        ("back\\slash", '"back\\\\slash"'),
        ("$PATH", "$$PATH"),
        ("%i", "%i"),
    ],
)
def test_words_of_a_command_line(text: str, shown: str) -> None:
    assert _command_line.word(text) == shown


def test_a_long_command_goes_on_in_further_lines() -> None:
    words = [f"/srv/a folder of some length {number:02}{'x' * 40}" for number in range(60)]
    command = _command_line.command(words)
    assert shlex.split(command.replace("\\\n", " ")) == words
    _unit_file.check_options(_unit_file.parse_unit(f"[Service]\nExecStart={command}\n"))
