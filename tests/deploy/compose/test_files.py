# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the real docker compose makes of compose files, and what we make of that."""

import hashlib
import io
import json
import os
import re
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.compose_files import Files, without_defaults
from support.planning import after, report, service_plan

from flotilla.compose import install
from flotilla.compose.keys import KEYS, above
from flotilla.messages.machine_requests import ForeignContainer, Image, Listener
from flotilla.messages.volumes import Volume
from flotilla.plan.data import find_metadata_errors
from flotilla.spec.container import ContainerConfig, Mount, Port, Ulimit
from flotilla.spec.service import Constraints, Service
from flotilla.store.files import check as check_file


def test_dollar_signs_are_what_they_are_in_the_file(files: Files) -> None:
    service = files.described("services: {a: {image: x, command: [echo, $$HOME], environment: {P: a$$b%i}}}")["a"]
    assert service["command"] == ["echo", "$HOME"]
    assert service["secret_environment"] == {"P": "a$b%i"}


def test_a_command_that_is_cut_is_told(files: Files) -> None:
    plan = files.read("services:\n  a:\n    image: x\n    command: fetch http://a.example/?x=1&b=2 --out f")
    assert plan.services[0]["command"] == ["fetch", "http://a.example/?x=1"]
    assert plan.warnings == [
        "shop/0.yaml: services.a.command: service a gets only the text before the first unquoted &, ;, |, < or >,"
        " even one from a variable: put it in quotes, or write the command as a list of words"
    ]
    quoted = "services: {a: {image: x, command: 'sh -c \"a; b | c\"', entrypoint: [x, 'a;b']}}"
    assert files.read(quoted).warnings == []


def test_what_is_built_runs_only_on_machines_that_have_it(files: Files) -> None:
    (files.folder / "Dockerfile").write_text("FROM x")
    text = "services: {web: {build: ., deploy: {placement: {constraints: [node.labels.az==a]}}}, other: {image: x}}"
    plan = files.read(text, reports=[report("a"), report("b", unreachable="no answer")])
    units = {unit["name"]: re.findall("(?m)^MachineMetadata=(.*)", unit["content"]) for unit in plan.planned.units}
    (label,) = plan.planned.plan.release.labels
    assert (units["shop-web@1.service"], units["shop-other@1.service"]) == (["az=a", f"{label}=yes"], [])
    assert plan.planned.cluster.labels == {"a": [label]}
    assert plan.planned.specs["shop-web"].pull == "never"


@pytest.mark.parametrize(
    ("text", "value"),
    [("x${A:+/${A}}", "x"), ("${SET:-${B}}", "1"), ("${SET-${B:?no}}", "1"), ("${A:-${B}}", ""), ("${A+$B}$B", "")],
)
def test_a_variable_in_an_unused_branch_needs_no_value(files: Files, text: str, value: str) -> None:
    plan = files.read(json.dumps({"services": {"a": {"image": "x", "user": text}}}), variables={"SET": "1"})
    assert [error.partition(":")[0] for error in plan.errors] == ([] if value else ["variable B has no value"])
    assert not value or plan.configs["shop-a"].user == value


def test_a_newer_docker_compose_reads_what_an_old_one_does_not_know(
    files: Files, program: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = tmp_path / "docker-compose"
    old.write_text('#!/bin/sh\necho 2.9.0; echo validating: too new >&2; test "$1" = version\n')
    old.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(install, "POOL", tmp_path.as_uri())
    monkeypatch.setattr("flotilla.compose.program.find_newer_compose", install.find_newer_compose)
    assert "too new" in files.read("services: {a: {image: x}}").errors[0]
    (tmp_path / "flotilla").mkdir()
    (tmp_path / f"flotilla/docker-compose-{install.NEWER_VERSION}").symlink_to(program / "docker-compose")
    assert files.read("services: {a: {image: x}}").errors == []


def test_a_missing_image_is_refused_if_builds_are_switched_off(files: Files) -> None:
    (files.folder / "Dockerfile").write_text("FROM x")
    lacking = [report("a", images={"x": Image("")})]
    (problem,) = files.read("services: {web: {build: .}, other: {image: x}}", reports=lacking).errors
    assert "and builds are switched off: allow builds (service_builds)" in problem


def test_compose_file_in_the_env_file_chooses_the_files(files: Files) -> None:
    texts = {
        ".env": "COMPOSE_FILE=compose.yaml:prod.yaml",
        "compose.yaml": "services: {a: {image: x, environment: {MODE: dev}}}",
        "compose.override.yaml": "services: {a: {ports: ['5678:5678']}}",
        "prod.yaml": "services: {a: {environment: {MODE: prod}}}",
    }
    for name, text in texts.items():
        (files.folder / name).write_text(text)
    plan = files.plan("shop")
    assert (plan.services[0]["secret_environment"], plan.proxies) == ({"MODE": "prod"}, [])


def test_what_docker_compose_runs_is_not_refused(files: Files) -> None:
    """An empty and a missing folder, a file that is no text, long names, and a variable that is not set."""
    (files.folder / "empty").mkdir()
    (files.folder / "key.bin").write_bytes(b"\xff\x00\x80")
    target = "/".join(["deep"] * 40)
    volumes = f"['./empty:/e:ro', './missing:/m:ro', './key.bin:/{target}:ro']"
    plan = files.read(f"services: {{{'a' * 60}: {{image: x, environment: [NOT_SET], volumes: {volumes}}}}}")
    assert plan.errors == []
    assert without_defaults(plan.services[0], plan.configs)["config"] == ContainerConfig(environment={"NOT_SET": None})
    seen = plan.planned.read_project_files(plan.services[0]["name"])
    assert {path: one[0] for path, one in seen.items()} == {"/e": b"", "/m": b"", f"/{target}": b"\xff\x00\x80"}
    for file in plan.planned.files:
        check_file(file["name"], file["mode"], 3)


def test_a_check_called_none_is_no_check(files: Files) -> None:
    plan = files.read("services: {a: {image: x, healthcheck: {test: NONE}}}")
    assert plan.describe("a")["config"] == ContainerConfig(health_test=("NONE",))
    assert "services.a.healthcheck.test: docker compose would run a program called NONE" in plan.warnings[0]
    assert files.read("services: {a: {image: x, healthcheck: {test: [NONE]}}}").warnings == []


def test_data_of_a_volume_with_one_letter_are_in_that_volume(files: Files) -> None:
    plan = files.read('services: {a: {image: x, volumes: ["d:/data"]}}\nvolumes: {d: }')
    assert plan.services[0]["volumes"] == ["shop_d:/data"]
    assert 'docker compose reads "d:" as a drive letter' in plan.warnings[0]


def test_numbers_that_change_are_told(files: Files) -> None:
    text = "services: {a: {image: x, environment: {A: 1.10, B: 0644, C: '1.10', D: 3, E: yes, F: '${X:-1.10}'}}}"
    plan = files.read(text)
    given = plan.services[0]["secret_environment"]
    assert given == {"A": "1.1", "B": "420", "C": "1.10", "D": "3", "E": "yes", "F": "1.10"}
    assert [warning.split(": ", 1)[1] for warning in plan.warnings] == [
        f"services.a.environment.{name}: the value of {name} is read as a number or date, which changes it: put it"
        " in quotes"
        for name in "AB"
    ]


@pytest.mark.parametrize("date", ["2026-01-01", "2026-01-01T10:00:00Z"])
def test_a_date_is_not_changed_in_silence(files: Files, date: str) -> None:
    """docker compose 2.40 refuses it; 2.26 and 5.5 write it anew, with " +0000 UTC"."""
    plan = files.read(f"services:\n  a:\n    image: x\n    environment:\n      SINCE: {date}\n")
    (said,) = plan.errors or plan.warnings
    assert re.search(r"services.a.environment.SINCE.*date.* in quotes", said), said


def test_ports_of_all_forms(files: Files) -> None:
    text = """
services:
  a:
    image: x
    ports: ["8080-8082:80", "3000-3001:3000-3001", 443, "127.0.0.1:90:90/udp", {target: 70, published: 71, mode: host}]
"""
    plan = files.read(text)
    assert plan.services[0]["ports"] == ["443/tcp", "71:70"]
    assert plan.describe("a")["config"] == ContainerConfig(
        ports=(Port(80, 8080, last_choice=8082),), expose=("3000", "3001", "90/udp")
    )
    assert plan.services[0]["announce"] == [3000, 3001]
    listen = [
        {"service": "shop-a", "mode": "tcp", "port": 3000},
        {"service": "shop-a.3001", "mode": "tcp", "port": 3001},
        {"service": "shop-a", "mode": "udp", "port": 90, "target": 90, "address": "127.0.0.1"},
    ]
    assert plan.proxies == [{"name": "shop-ports", "listen": listen}]
    # who describes a proxy has the last word
    others = [{"name": "front", "listen": [{"service": "shop-a", "port": 3000}]}]
    assert files.read(text, proxies=others).proxies == [{"name": "shop-ports", "listen": listen[1:]}]


@pytest.mark.parametrize(
    ("texts", "told"),
    [
        (
            ['services: {a: {image: x, ports: ["80:80"]}}', 'services: {a: {ports: ["80:81"]}}'],
            "shop/1.yaml: services.a.ports: host port 80 is published twice: keep one entry",
        ),
        (
            ["services: {a: {image: x, cpus: 0.5, deploy: {resources: {limits: {memory: 50M}}}}}"],
            "can't set distinct values on 'cpus' and 'deploy.resources.limits.cpus'.*:"
            " set either all limits or none under deploy",
        ),
        (
            ["services: {a: {image: x, depends_on: [b]}, b: {image: x, profiles: [p]}}"],
            'service "a" depends on undefined service "b".*:'
            " if that service has a profile, give it with --profile or COMPOSE_PROFILES",
        ),
        (["services: {a: {imge: x}}"], "services.a .*imge.* not allowed: correct or remove the key"),
        (
            ["services: {a: {image: 'x:${TAG}'}}"],
            "^variable TAG has no value: set it in the environment or in .*/shop/.env",
        ),
        (
            ["services: {a: {image: 'x:${TAG:?which}'}}"],
            "required variable TAG is missing a value: which: set",
        ),
        (
            ["services: {a: {image: x, depends_on: [b]}, b: {image: x, links: [a]}}"],
            "dependency cycle detected: a -> b -> a: remove one of these",
        ),
        (
            ["services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {file: ./none}}"],
            "shop/0.yaml: secrets.s: ./none does not exist: create it",
        ),
        (
            ["services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {environment: NONE}}"],
            "shop/0.yaml: secrets.s: variable NONE has no value: set it in the environment or in .env",
        ),
        (["services: {a: {image: x}}\nx-flotilla: [a]"], "shop/0.yaml: x-flotilla: must map service names"),
        (
            ["services: {a: {image: x, volumes: ['./data:/a', 'data:/b']}}\nvolumes: {data: }"],
            "services.a.volumes: the volume of that name and .*/shop/data would both be the volume shop_data: rename",
        ),
        (["services: {a: {image: x, expose: [http]}}"], 'services.a.expose: "http" is invalid: give a port'),
        (["services: {a: {image: x, ports: [{target: 1, published: b}]}}"], 'services.a.ports: "b" is not a port'),
        (["services: {a: {image: x, healthcheck: {test: [CMD-SHELL]}}}"], "test: CMD-SHELL has no command: add"),
        (["services: {a: {image: x, volumes: [{type: bind, target: /a}]}}"], "volumes: /a has no source: specify"),
        (["services: {a: {image: x"], ".*/0.yaml:[12]: .*: correct the file"),
    ],
)
def test_what_is_wrong_is_told_with_the_cure(files: Files, texts: list[str], told: str) -> None:
    (problem,) = files.read(*texts).errors
    assert re.search(told, problem), problem


def test_a_proxy_beside_the_files_is_judged_before_it_is_used(files: Files) -> None:
    proxies = [{"name": "front", "listen": [{"service": "shop-a", "port": ["80"]}]}]
    plan = files.read("services: {a: {image: x}}", proxies=proxies)
    assert plan.errors == ['proxy front: listen.port is ["80"]: give a whole number']


def test_a_port_that_a_machine_has_for_something_else(files: Files) -> None:
    """Is asked for once, and told with the machine and the program."""
    text = "services: {web: {image: x, ports: ['80:80']}}"
    first = files.read(text)
    there = [
        report("c-01"),
        report("c-02", unreachable="no answer"),
        report("c-03", listeners=(Listener(80, "nginx"),)),
    ]
    begin = "shop/0.yaml: services.web.ports: port 80 is taken on"
    assert files.read(text, reports=there).errors == [f"{begin} c-03 by nginx: free it, or publish another one"]
    taken, of_compose = (Listener(80, container="shop-web-1"),), (ForeignContainer("shop-web-1", project="other"),)
    (problem,) = files.read(text, reports=[report("c-01", listeners=taken)]).errors
    assert problem == f"{begin} c-01 by container shop-web-1: free it, or publish another one"
    (problem,) = files.read(text, reports=[report("c-01", listeners=taken, containers=of_compose)]).errors
    assert problem.startswith(f'{begin} c-01 by container shop-web-1, which "docker compose down"')

    def stored(group: str) -> dict[str, Any]:
        return after(service_plan(first.services, [], group, first.proxies))

    again = files.read(text, reports=[report("c-01", listeners=(Listener(80, "haproxy"),))], **stored("shop"))
    assert (again.errors, again.planned.inspection) == ([], None)
    (problem,) = files.read(text, **stored("till")).errors
    assert (
        problem == f"{begin} all machines by service shop-web of the application till: free it, or publish another one"
    )


def deb(program: bytes) -> bytes:
    """A Debian package with this as its docker compose."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:xz") as archive:
        entry = tarfile.TarInfo("./usr/libexec/docker/cli-plugins/docker-compose")
        entry.size = len(program)
        archive.addfile(entry, io.BytesIO(program))
    members = {"debian-binary": b"2.0\n", "control.tar.xz": b"odd", "data.tar.xz": data.getvalue()}
    return b"!<arch>\n" + b"".join(
        f"{name:<48}{len(content):<10}`\n".encode() + content + b"\n" * (len(content) % 2)
        for name, content in members.items()
    )


def test_a_computer_with_an_old_docker_compose_downloads_one_if_it_has_its_checksum(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "docker-compose").write_text("#!/bin/sh\necho 1.29.2\n")
    (tmp_path / "docker-compose").chmod(0o755)
    package = deb(b"#!/bin/sh\necho 2.26.1\n")
    served = tmp_path / f"docker-compose_{install.VERSION}_any.deb"
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(install, "_PLUGIN_FOLDERS", ())
    monkeypatch.setattr(install, "POOL", tmp_path.as_uri())
    monkeypatch.setattr(install, "ARCHITECTURES", {os.uname().machine: "any"})
    monkeypatch.setattr(install, "CHECKSUMS", {(install.VERSION, "any"): hashlib.sha256(package).hexdigest()})
    with pytest.raises(install.ComposeError, match=r"cannot download docker compose from .*: install docker compose"):
        install.find_compose()
    served.write_bytes(deb(b"something else"))
    with pytest.raises(install.ComposeError, match="has the SHA-256"):
        install.find_compose()
    assert not (tmp_path / "cache").exists()
    served.write_bytes(package)
    (path,) = install.find_compose()
    served.unlink()
    assert (Path(path).read_text(), install.find_compose()) == ("#!/bin/sh\necho 2.26.1\n", [path])


def test_a_file_that_is_not_there(files: Files) -> None:
    plan = files.plan("shop/none.yaml")
    assert f"{files.folder}/none.yaml: no such file or directory" in plan.errors[0]


def test_a_large_file_is_stored_in_parts_that_may_split_a_character() -> None:
    content = ("x" + "é" * 600_000).encode()
    planned = service_plan(
        [{"name": "shop-a", "image": "x", "files": [{"path": "/large", "content": content.decode()}]}]
    )
    parts = [file["content"].encode("utf-8", "surrogateescape") for file in planned.files]
    assert (b"".join(parts), len(parts)) == (content, 3)
    for file, part in zip(planned.files, parts, strict=True):
        check_file(file["name"], file["mode"], len(part))
    (placed,) = planned.specs["shop-a"].files
    assert re.findall("(?m)^File=(.*)", planned.units[-1]["content"]) == list(placed.parts)
    assert [name.split("@")[0][-6:] for name in placed.parts] == ["part-1", "part-2", "part-3"]


def test_a_service_in_the_network_of_another_runs_beside_it_with_its_names(files: Files) -> None:
    plan = files.read(
        "services:\n  db: {image: x}\n  vpn: {image: y, ports: ['8080:80']}\n"
        "  web: {image: z, network_mode: 'service:vpn', environment: {DB: 'db:5432'}, volumes: [data:/data]}\n"
        "volumes: {data: }"
    )
    units = {unit["name"]: unit for unit in plan.planned.units}
    vpn, web = (units[f"shop-{name}@1.service"]["content"] for name in ("vpn", "web"))
    assert "shop-vpn@1.service" in units["shop-web@1.service"]["after"]
    assert {"PartOf=shop-vpn@1.service", "MachineOf=shop-vpn@1.service"} <= {*web.splitlines()}
    assert {"Wants=shop-web@1.service", "Data=shop_data"} <= {*vpn.splitlines()}
    assert "UpdateBy" not in vpn
    # the port is that of the one that starts last
    owner, guest = (plan.planned.specs[f"shop-{name}"] for name in ("vpn", "web"))
    assert [(one.ready_ports, one.network_mode) for one in (owner, guest)] == [((), "bridge"), ((80,), "none")]
    assert (guest.namespaces, guest.namespace_unit) == (("network",), "shop-vpn@1.service")


@pytest.mark.parametrize(
    ("web", "problem"),
    [
        ("network_mode: 'container:theirs'", "write service:NAME for a service of this file"),
        ("network_mode: 'service:a', pid: 'service:b'", "shares namespaces with shop-a and shop-b"),
        ("network_mode: 'service:a', ports: ['80:80']", "give ports, announce, networks and uses to that service"),
        ("pid: 'service:a', deploy: {mode: global}", "make both global"),
    ],
)
def test_namespaces_that_cannot_be_shared(files: Files, web: str, problem: str) -> None:
    text = f"services: {{a: {{image: x}}, b: {{image: x}}, web: {{image: x, {web}}}}}"
    assert problem in "".join(files.read(text).errors)


def test_a_secret_that_is_too_large(files: Files) -> None:
    (files.folder / "large").write_bytes(bytes(40_000_001))
    (problem,) = files.read("services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {file: ./large}}").errors
    assert "secrets.s: " in problem
    assert "more than 40 MB" in problem


def test_all_that_has_no_counterpart_is_in_one_message(files: Files) -> None:
    text = """
services:
  a: {image: x, isolation: process, networks: {n: {ipv4_address: 192.0.2.1}}, uts: "container:z"}
  b: {image: x, deploy: {placement: {constraints: [node.hostname == x, node.role == manager]}}}
networks: {n: }
"""
    problems = [problem.split(": ")[1] for problem in files.read(text).errors]
    assert sorted(problems) == [
        "services.a.isolation",
        "services.a.networks.n.ipv4_address",
        "services.a.uts",
        "services.b.deploy.placement.constraints",
    ]


def test_roles_and_settings_of_networks_without_effect_are_warned_of(files: Files) -> None:
    text = """
services:
  a: {image: x, networks: {n: {priority: 5}}, deploy: {placement: {constraints: [node.role != manager]}}}
  b: {image: x, networks: [m], deploy: {placement: {constraints: [node.platform.os == linux]}}}
networks: {n: {attachable: true}, m: {attachable: false}}
"""
    assert sorted(warning.split(": ")[1] for warning in files.read(text).warnings) == [
        "networks.n.attachable",
        "services.a.deploy.placement.constraints",
        "services.a.networks.n.priority",
    ]


@pytest.mark.parametrize(
    ("image", "option", "count"),
    [("x", "--network=jobs", 1), ("x", "--providers.docker.network=jobs", 0), ("traefik:3", "network: jobs", 0)],
)
def test_a_network_that_a_user_of_the_socket_would_miss_is_warned_of(files: Files, image, option, count) -> None:
    service = {"image": image, "command": [option], "networks": ["n"], "volumes": ["/run/docker.sock:/docker.sock"]}
    warnings = files.read(json.dumps({"services": {"a": service}, "networks": {"n": {"name": "jobs"}}})).warnings
    assert sum("networks.n: the engine has no network jobs" in one for one in warnings) == count


def test_services_that_share_a_volume_get_a_machine_that_suits_all(files: Files) -> None:
    text = """
services:
  a: {image: x, volumes: ["out:/out"]}
  b: {image: x, volumes: ["out:/out"], depends_on: [a], deploy: {placement: {constraints: [node.labels.disk == ssd]}}}
  c: {image: x}
volumes: {out: }
"""
    units = files.read(text).planned.units
    assert {one["name"][:6] for one in units if "MachineMetadata=disk=ssd" in one["content"]} == {"shop-a", "shop-b"}
    apart = [
        Service(name=one, image="x", volumes=["out:/out"], constraints=Constraints(metadata=[f"disk={one}"]))
        for one in ("ssd", "hdd")
    ]
    assert "different values of disk" in find_metadata_errors(apart)[0]


def test_a_path_in_the_home_folder_is_warned_of(files: Files) -> None:
    warnings = files.read('services: {a: {image: x, volumes: ["~/no-such-folder:/a"]}}').warnings
    assert "~/no-such-folder is copied from this computer" in warnings[0]


def test_folders_without_latin_letters_get_volumes_of_their_own(files: Files) -> None:
    assert files.read('services: {a: {image: x, volumes: ["./資料:/a", "./写真:/b"]}}').errors == []


def test_variables_of_the_environment_and_of_files(files: Files, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHELL_ONE", "shell")
    (files.folder / ".env").write_text("ONE=dotenv\nKEY='two\nlines'\n")
    (files.folder / "more.env").write_text("A=$SHELL_ONE\nB=${ONE}\nONE=later\n")
    text = """
services: {a: {image: x, env_file: more.env, environment: {OWN: own}, secrets: [s, t]}}
secrets: {s: {environment: KEY}, t: {environment: VAULT}}
"""
    plan = files.read(text, variables={"VAULT": "word"})
    given = plan.describe("a")["secret_environment"]
    assert given == {"A": "shell", "B": "dotenv", "ONE": "later", "OWN": "own"}
    assert [one[0] for one in plan.planned.read_project_files("shop-a").values()] == [b"two\nlines", b"word"]


def test_a_folder_with_what_is_added_for_this_place(files: Files) -> None:
    (files.folder / "compose.yaml").write_text("services: {a: {image: x}}")
    (files.folder / "compose.override.yaml").write_text("services: {a: {user: '7'}}")
    plan = files.plan("shop")
    (service,) = (without_defaults(one, plan.configs) for one in plan.services)
    assert service == {"name": "shop-a", "image": "x", "config": ContainerConfig(user="7"), "restart": "on-failure"}


def test_a_file_that_is_no_yaml_is_named_with_its_line(files: Files) -> None:
    (files.folder / "compose.yaml").write_text("services:\n  a:\n    image: x\n    labels: {b: c\n  d: {image: x}\n")
    plan = files.plan("shop")
    assert f"{files.folder}/compose.yaml:5: expected ',' or '}}', but got ':'" in plan.errors[0]


def leaves(schema: dict[str, Any], root: dict[str, Any], path: str = "", seen: tuple[str, ...] = ()) -> Iterator[str]:
    """Paths of all keys that a JSON schema allows, with "*" for names."""
    reference = schema.get("$ref")
    if reference:
        if reference not in seen:
            _root, place, name = reference.split("/")
            yield from leaves(root[place][name], root, path, (*seen, reference))
        return
    named = [("*", one) for one in schema.get("patternProperties", {}).values() if one]
    for name, one in [*schema.get("properties", {}).items(), *named]:
        yield f"{path}.{name}".lstrip(".")
        yield from leaves(one, root, f"{path}.{name}".lstrip("."), seen)
    items = schema.get("items")
    for one in [*schema.get("oneOf", []), *([items] if isinstance(items, dict) else [])]:
        yield from leaves(one, root, path, seen)


# Keys without a row beside some that have one: somebody has seen to it that the row above tells of them.
WITH_THE_ROW_ABOVE = {
    "configs.*": "content environment file name",
    "networks.*": "name",
    "networks.*.ipam": "config options",
    "secrets.*": "driver_opts environment file name",
    "volumes.*": "name",
    "services.*.build": "dockerfile dockerfile_inline",
    "services.*.depends_on.*": "required",
    "services.*.deploy.resources.reservations": "cpus memory",
    "services.*.deploy.resources.reservations.devices": "capabilities count device_ids driver",
    "services.*.deploy.restart_policy": "condition max_attempts window",
    "services.*.gpus": "capabilities count device_ids driver",
    "services.*.healthcheck": "interval retries test timeout",
    "services.*.ports": "app_protocol host_ip name protocol published target",
    "services.*.volumes": "read_only source target tmpfs type",
    "services.*.volumes.bind": "propagation selinux",
    "services.*.volumes.volume": "nocopy",
}


def test_each_key_that_docker_compose_knows_is_in_the_table(program: Path) -> None:
    text = (program / "docker-compose").read_bytes()
    begin = text.rindex(b"{", 0, text.index(b'"$id": "compose_spec.json"'))
    schema, _end = json.JSONDecoder().raw_decode(text[begin : begin + 500_000].decode(errors="replace"))
    known = set(leaves(schema, schema))
    assert len(known) > 300
    parents = {key.rpartition(".")[0] for key in known}
    assert sorted(key for key in known - parents if not above(key)) == []
    listed = {".".join(key.split(".")[:count]) for key in KEYS for count in range(1, key.count(".") + 2)}
    with_rows_below = {key.rpartition(".")[0] for key in listed}
    seen = {f"{key}.{name}" for key, names in WITH_THE_ROW_ABOVE.items() for name in names.split()}
    assert sorted(key for key in known - listed - seen if key.rpartition(".")[0] in with_rows_below) == []


def test_a_volume_without_a_name_keeps_its_data(files: Files) -> None:
    text = """
services:
  db: {image: x, volumes: [/var/lib/postgresql/data]}
  web: {image: x, volumes: [/app/node_modules, /tmp]}
  many: {image: x, scale: 2, volumes: [/data]}
"""
    plan, described = files.read(text), files.described(text)
    assert described["db"]["volumes"] == ["shop_db_var-lib-postgresql-data:/var/lib/postgresql/data"]
    assert {unit["name"] for unit in plan.planned.units if "\nData=" in unit["content"]} == {
        "shop-db@.service",
        "shop-db@1.service",
    }
    assert plan.describe("web")["config"] == ContainerConfig(
        volumes=(Mount("", "/app/node_modules"), Mount("", "/tmp"))
    )
    assert [one.detail for one in plan.planned.plan.mounts if one.service != "shop-db"] == [
        "/data  kept through updates unless the image fills it, not moved, not backed up",
        "/app/node_modules  kept through updates unless the image fills it, not moved, not backed up",
        "/tmp  not kept",
    ]


def test_the_volume_of_an_image_is_kept_as_an_anonymous_one_is(files: Files) -> None:
    text, said = "services: {db: {image: pg}}", {"pg": Image("", volumes=("/data", "/tmp"))}
    implied, written = (files.read(text, more, images=said) for more in ("{}", "services: {db: {volumes: [/data]}}"))
    assert implied.planned.units == written.planned.units
    assert implied.planned.specs["shop-db"].config.volumes == (Mount("shop_db_data", "/data"),)
    assert "Data=" not in str(files.read(text, "services: {db: {tmpfs: ['/data:size=1m']}}", images=said).planned.units)
    of_data, _of_tmp = files.read(text, "services: {db: {scale: 2}}", images=said).planned.plan.mounts
    assert of_data.detail.startswith("/data  kept through updates")


def test_one_folder_is_one_folder(files: Files) -> None:
    text = """
services:
  writer: {image: x, volumes: ['./site:/site']}
  reader: {image: x, volumes: ['./site/:/www:ro']}
  inner: {image: x, volumes: ['./site/a/b:/b']}
"""
    plan = files.read(text)
    units = {unit["name"]: unit["content"] for unit in plan.planned.units}
    assert plan.planned.specs["shop-reader"].config.volumes == (
        Mount("shop_site", "/www", read_only=True, flags=("nocopy",)),
    )
    assert plan.planned.specs["shop-inner"].config.volumes == (
        Mount("shop_site", "/b", subfolder="a/b", flags=("nocopy",)),
    )
    assert all(content.count("\nData=") == content.count("\nData=shop_site\n") == 1 for content in units.values())
    # the inner one has data of its own already
    own = files.read(text, volumes=[Volume("shop_site-a-b", "core-01", "shop", used=True)])
    assert own.planned.specs["shop-inner"].config.volumes == (Mount("shop_site-a-b", "/b", flags=("nocopy",)),)
    assert "keeps its volume shop_site-a-b, which gets no edits" in own.warnings[0]


def test_a_service_that_a_proxy_listens_for_is_announced(files: Files) -> None:
    front = [{"name": "front", "listen": [{"service": "shop-web", "host": "a.example"}]}]
    assert files.described("services: {web: {image: x, expose: [80]}}", proxies=front)["web"]["announce"] == [80]
    text = "services: {web: {image: x}}"
    said = {"x": Image("", ports=("22/tcp", "3000/tcp"))}
    (warning,) = files.read(text, proxies=front, images=said).warnings
    assert "a proxy reaches shop-web at 22, the first of its ports 22, 3000" in warning
    other = [{"name": "front", "listen": [{"service": "shop-web.3000"}]}]
    assert files.described(text, proxies=other, images=said)["web"]["announce"] == [22, 3000]
    for more in ("services: {web: {ports: ['81:3000']}}", "x-flotilla: {web: {announce: [3000]}}"):
        assert files.described(text, more, proxies=front, images=said)["web"]["announce"] == [3000]


def test_a_proxy_without_https_leaves_port_443(files: Files) -> None:
    front = [{"name": "front", "listen": [{"service": "other", "host": "a.example"}]}]
    (proxy,) = files.read("services: {web: {image: x, ports: ['443:443', '80:80']}}", proxies=front).proxies
    assert [entry["port"] for entry in proxy["listen"]] == [443]


def test_absolute_paths_beside_the_compose_file(files: Files) -> None:
    (files.folder / "n.conf").write_text("n")
    plan = files.read("services: {a: {image: x, volumes: ['${PWD}/n.conf:/n.conf:ro', '${PWD}/data:/data']}}")
    assert plan.planned.read_project_files("shop-a")["/n.conf"][0] == b"n"
    assert plan.services[0]["volumes"] == [f"{files.folder}/data:/data"]
    (warning,) = plan.warnings
    assert warning.endswith(
        "is a path on the machine that runs the service: write ./data to use the path on the controller"
    )


def test_replicas_with_a_volume_are_told_of(files: Files) -> None:
    text = "services: {a: {image: x, deploy: {replicas: 3}, volumes: ['up:/up']}}\nvolumes: {up: }"
    assert "shared by its replicas, which run on one machine" in files.read(text).planned.plan.mounts[0].detail
    (line,) = files.read(text, "volumes: {up: {driver_opts: {type: nfs}}}").planned.plan.mounts
    assert line.detail == "shop_up:/up  on a file server, shared by all machines, not backed up"


def test_what_keeps_a_folder_in_git_is_no_data(files: Files) -> None:
    (files.folder / "pg").mkdir()
    (files.folder / "pg" / ".gitkeep").touch()
    plan = files.read("services: {a: {image: x, volumes: ['./pg:/data']}}")
    assert (plan.services[0].get("files"), plan.warnings) == (None, [])


def test_a_file_that_is_no_text(files: Files) -> None:
    (files.folder / "compose.yaml").write_bytes(b"# \xff\nservices: {}")
    plan = files.plan("shop")
    assert f"{files.folder}/compose.yaml: not valid UTF-8 text" in plan.errors[0]


def test_a_number_of_ours_may_come_from_a_variable(files: Files) -> None:
    plan = files.read("services: {a: {image: x}}\nx-flotilla: {a: {start_timeout: '${N:-900}'}}")
    assert plan.planned.plan.release.timeout == 900


def test_nobody_waits_for_an_optional_service_that_is_left_out(files: Files) -> None:
    text = "services: {a: {image: x, depends_on: {b: {condition: service_started, required: false}}}}"
    assert "after" not in files.described(text, "services: {b: {image: x, profiles: [p]}}")["a"]


def test_limits_of_zero(files: Files) -> None:
    service = files.read("services: {a: {image: x, ulimits: {nofile: {soft: 0, hard: 10}, core: 0}}}").describe("a")
    assert service["config"] == ContainerConfig(ulimits=(Ulimit("core", 0, 0), Ulimit("nofile", 0, 10)))
