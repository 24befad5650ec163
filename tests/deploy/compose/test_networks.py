# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Networks, names, labels and host names of compose files, and where readers of docker's socket run."""

import re
from typing import Any

import pytest
from support.compose_files import Files, Plan
from support.planning import after, report

from flotilla.common.network import names_for

SOCKET = "volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']"
EXTERNAL = "\nnetworks: {edge: {external: true}}"
DATA = "a: {image: x, volumes: ['a:/d']}, b: {image: x, volumes: ['b:/d']}"
VOLUMES = "\nvolumes: {a: , b: }"


def names(client: str, *plans: Plan) -> dict[str, list[str]]:
    """What a service resolves, without the names that begin or end with an application's."""
    found = names_for(client, after(*(plan.planned for plan in plans))["networks"])
    return {name: [one.name for one in some] for name, some in found.items() if not re.search("[.-]", name)}


def content(plan: Plan, service: str) -> str:
    assert plan.errors == []
    return str(next(unit["content"] for unit in plan.planned.units if f"\nService={service}\n" in unit["content"]))


def placement(plan: Plan) -> dict[str, str]:
    """For each service the unit that it runs beside, or else "sticky" or ""."""
    assert plan.errors == []
    limits = {one["name"].partition("-")[2]: one.get("constraints", {}) for one in plan.services}
    return {name: own.get("machine_of") or ("sticky" if own.get("sticky") else "") for name, own in limits.items()}


def test_a_service_resolves_all_of_its_network_though_the_file_names_none(files: Files) -> None:
    plan = files.read("services: {web: {image: x}, db: {image: y, expose: [8125/udp]}}")
    assert names("shop-web", plan) == {"web": ["shop-web"], "db": ["shop-db"]}
    assert [unit["name"].partition("@")[0] for unit in plan.planned.units] == ["shop-db"] * 2 + ["shop-web"] * 2
    assert (plan.warnings, plan.planned.network.routes) == ([], ())


def test_aliases_container_names_host_names_and_links_are_names(files: Files) -> None:
    text = """
services:
  db: {image: x, hostname: mysql, container_name: One, networks: {default: {aliases: [store]}, back: {aliases: [far]}}}
  odd: {image: x, hostname: localhost, networks: {default: {aliases: [store]}}}
  web: {image: x, links: ['db:linked']}
networks: {back: }
"""
    plan = files.read(text)
    of_db = {name: ["shop-db"] for name in ("db", "mysql", "one", "linked")}
    assert names("shop-web", plan) == {
        **of_db,
        "store": ["shop-db", "shop-odd"],
        "odd": ["shop-odd"],
        "web": ["shop-web"],
    }
    assert "linked" not in names("shop-odd", plan)


def test_networks_separate_and_only_what_the_file_publishes_is_published(files: Files) -> None:
    text = """
services:
  app: {image: x, ports: ['8080:80'], environment: {DB: 'db:5432'}, networks: [front, back]}
  db: {image: x, expose: [5432], networks: [back]}
  admin: {image: x, ports: ['127.0.0.1:8081:80'], networks: [front]}
networks: {front: , back: {internal: true}}
"""
    plan = files.read(text)
    seen = {name: sorted(names(f"shop-{name}", plan)) for name in ("app", "db", "admin")}
    assert seen == {"app": ["admin", "app", "db"], "db": ["app", "db"], "admin": ["admin", "app"]}
    network = plan.planned.network
    assert [one.name for one in network.services if one.internal] == ["shop-db"]
    assert {(one.address, one.port, one.service) for one in network.routes} == {
        ("", 8080, "shop-app"),
        ("127.0.0.1", 8081, "shop-admin"),
    }
    assert {spec.config.ports for spec in plan.planned.specs.values()} == {()}


def test_an_internal_service_publishes_no_port(files: Files) -> None:
    ports = "['80:80', '53:53/udp', '127.0.0.1::81']"
    plan = files.read(f"services: {{a: {{image: x, ports: {ports}}}}}\nnetworks: {{default: {{internal: true}}}}")
    assert (plan.planned.network.routes, plan.planned.specs["shop-a"].config.ports) == ((), ())
    assert plan.warnings[0].startswith("shop/0.yaml: services.a.ports: not published")


def test_an_external_network_connects_applications_and_the_own_name_wins(files: Files) -> None:
    text = "services: {web: {image: x, networks: [edge]}, %s: {image: x, networks: [edge]}, db: {image: x}}" + EXTERNAL
    blog = files.read(text % "feed", name="blog")
    shop = files.read(text % "cart", **after(blog.planned))
    assert "networks.edge.external: no other application is in edge yet" in blog.warnings[0]
    assert shop.warnings == []
    assert names("shop-cart", shop, blog) == {"web": ["shop-web"], "cart": ["shop-cart"], "feed": ["blog-feed"]}
    assert names("shop-db", shop, blog) == {"db": ["shop-db"]}


@pytest.mark.parametrize("mode", ["host", "none", "bridge"])
def test_a_network_mode_takes_a_service_out_of_the_networks(files: Files, mode: str) -> None:
    plan = files.read(f"services: {{a: {{image: x, network_mode: {mode}}}, b: {{image: x}}}}")
    assert plan.planned.specs["shop-a"].network_mode == mode
    assert (names("shop-a", plan), names("shop-b", plan)) == ({}, {"b": ["shop-b"]})


@pytest.mark.parametrize(
    ("network", "key", "is_refused"),
    [
        ("driver: macvlan", "driver", True),
        ("ipam: {config: [{subnet: 172.30.0.0/24}]}", "ipam", False),
        ("enable_ipv6: true", "enable_ipv6", False),
    ],
)
def test_what_a_network_cannot_be_is_told(files: Files, network: str, key: str, is_refused: bool) -> None:
    plan = files.read(f"services: {{a: {{image: x}}}}\nnetworks: {{default: {{{network}}}}}")
    (said,) = plan.errors if is_refused else plan.warnings
    assert said.startswith(f"shop/0.yaml: networks.default.{key}: ")


@pytest.mark.parametrize(("mode", "number"), [("replicated", "%i"), ("global", "1"), ("replicated-job", "1")])
def test_containers_have_the_labels_of_docker_compose(files: Files, mode: str, number: str) -> None:
    plan = files.read(f"services: {{a: {{image: x, labels: {{own: 1%}}, deploy: {{mode: {mode}}}}}}}")
    labels = {"project": "shop", "service": "a", "oneoff": "False", "container-number": number}
    of_compose = {f"com.docker.compose.{key}": value for key, value in labels.items()}
    assert plan.planned.specs["shop-a"].config.labels == {**of_compose, "own": "1%%"}


def sites(files: Files, service: str, ours: str) -> Plan:
    return files.read(f"services: {{web: {{image: x, {service}}}}}\nx-flotilla: {{web: {{{ours}}}}}")


@pytest.mark.parametrize(
    ("service", "ours", "routes"),
    [
        ("expose: [3000]", "listen: [{host: a.example}]", {("a.example", 80, 3000)}),
        ("", "listen: {host: a.example, target: '81'}", {("a.example", 80, 81)}),
        ("ports: ['22:22']", "listen: [{host: a.example, target: 81}]", {("a.example", 80, 81), ("", 22, 22)}),
        ("ports: ['80:81']", "listen: [{host: a.example}]", {("a.example", 80, 81)}),
        (
            "expose: [81]",
            "listen: [{host: a.example, tls: true}], acme: {email: a@b.c}",
            {("a.example", 443, 81), ("a.example", 80, 0)},
        ),
    ],
)
def test_host_names_below_x_flotilla(files: Files, service: str, ours: str, routes: set[Any]) -> None:
    plan = sites(files, service, ours)
    assert plan.errors == []
    assert {(one.host, one.port, one.target) for one in plan.planned.network.routes} == routes


@pytest.mark.parametrize(
    ("service", "ours", "said"),
    [
        ("", "listen: [{host: a.example}]", "x-flotilla.web.listen: an entry has no valid target, and no port of it"),
        ("expose: [1, 2]", "listen: [{host: a.example}]", "no valid target, and it has the ports 1, 2"),
        ("expose: [1]", "listen: [{target: 70000}]", "no valid target"),
        ("expose: [1]", "listen: a.example", "give a dictionary, such as {host: shop.example}"),
        ("expose: [1]", "listen: [{hots: a.example}]", "hots is not known: did you mean host?"),
        ("expose: [1]", "listen: [{host: a b}]", "which is no name"),
        ("expose: [1]", "listen: [{port: [80]}]", "give a whole number"),
        ("expose: [1]", "listen: [{host: a.example, tls: true}]", "needs acme with email"),
        ("expose: [1]", "acme: {email: a@b.c}", "x-flotilla.web"),
        ("expose: [1]", "listen: [{host: a.example, service: other}]", "x-flotilla.web.listen"),
    ],
)
def test_what_is_wrong_with_host_names(files: Files, service: str, ours: str, said: str) -> None:
    (problem,) = sites(files, service, ours).errors
    assert said in problem


def test_two_files_share_port_80_but_no_host_name(files: Files) -> None:
    text = "services: {web: {image: x, expose: [80]}}\nx-flotilla: {web: {listen: [{host: %s.example}]}}"
    there = after(files.read(text % "a", name="blog").planned)
    assert files.read(text % "b", **there).errors == []
    assert (
        files.read(text % "a", **there)
        .errors[0]
        .startswith("shop/0.yaml: x-flotilla.web.listen: the host name a.example is wanted by")
    )


def test_services_run_where_a_reader_of_the_socket_sees_them(files: Files) -> None:
    plan = files.read(f"services: {{proxy: {{image: x, {SOCKET}}}, web: {{image: x}}}}")
    assert placement(plan) == {"proxy": "", "web": "shop-proxy@1.service"}
    everywhere = files.read(f"services: {{proxy: {{image: x, {SOCKET}, deploy: {{mode: global}}}}, web: {{image: x}}}}")
    assert placement(everywhere) == {"proxy": "", "web": ""}


def test_a_reader_of_the_socket_sees_all_replicas(files: Files) -> None:
    plan = files.read(f"services: {{app: {{image: x, scale: 3}}, proxy: {{image: x, {SOCKET}}}}}")
    assert placement(plan) == {"app": "shop-proxy@1.service", "proxy": ""}


def test_a_reader_of_the_socket_moves_no_service_away_from_its_data(files: Files) -> None:
    text = f"services: {{{DATA}, proxy: {{image: x, {SOCKET}}}}}{VOLUMES}"
    plan = files.read(text)
    assert placement(plan) == {"a": "", "b": "shop-a@1.service", "proxy": "shop-a@1.service"}
    names = re.findall(r"(?m)^Data=(.*)", content(plan, "shop-proxy"))
    reports = [report("core-01", volumes=names[:1]), report("core-02", volumes=names[1:])]
    assert "bring them together with 'flotilla volume move'" in files.read(text, reports=reports).errors[0]


def test_services_join_the_reader_of_another_application_unless_they_have_data(files: Files) -> None:
    edge = files.read(f"services: {{proxy: {{image: x, {SOCKET}, networks: [edge]}}}}{EXTERNAL}", name="edge")
    web = "web: {image: x, networks: [edge]}"
    plain = files.read(f"services: {{{web}}}{EXTERNAL}", **after(edge.planned))
    assert placement(plain) == {"web": "edge-proxy@1.service"}
    with_data = files.read(f"services: {{{web}, {DATA}}}{EXTERNAL}{VOLUMES}", **after(edge.planned))
    assert placement(with_data) == {"a": "", "b": "shop-a@1.service", "web": "shop-a@1.service"}
    assert "\nAffinity=edge\n" in content(with_data, "shop-a")


def test_sites_do_not_take_the_port_of_another_service(files: Files) -> None:
    services = "services: {web: {image: x, expose: [81]}, vpn: {image: x, ports: ['80:1194']}}"
    plan = files.read(services + "\nx-flotilla: {web: {listen: [{host: a.example}]}}")
    assert "services.vpn.ports: port 80 is taken by listen of service web" in plan.errors[0]


@pytest.mark.parametrize(
    ("service", "warning"),
    [
        ("dns: [127.0.0.1, 192.0.2.53]", "its DNS server 127.0.0.1 is not asked"),
        (f"{SOCKET}, ports: ['80:80'], deploy: {{mode: global}}", "only the containers of each machine"),
    ],
)
def test_what_works_on_one_host_alone_is_told(files: Files, service: str, warning: str) -> None:
    assert warning in str(files.read(f"services: {{a: {{image: x, {service}}}, b: {{image: x}}}}").warnings)


def test_a_reader_of_the_socket_goes_to_a_volume_that_a_machine_has_already(files: Files) -> None:
    proxy = f"proxy: {{image: x, {SOCKET}}}"
    there = after(files.read(f"services: {{{proxy}}}").planned)
    text = f"services: {{{proxy}, db: {{image: x, volumes: ['pg:/d']}}}}\nvolumes: {{pg: {{external: true}}}}"
    reports = [report("core-01"), report("core-02", volumes=("pg",))]
    plan = files.read(text, **there, reports=reports)
    assert [one.key for one in plan.planned.plan.volumes] == [("core-02", "pg")]
    assert all("\nData=pg\n" in content(plan, name) for name in ("shop-db", "shop-proxy"))
