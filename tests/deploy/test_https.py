# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Hosts of a proxy, and their certificates."""

import re
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._pki import certificates as pki
from support.own_certificates import own
from support.planning import Planned, after, service_plan

from flotilla.common.network import NetworkSettings
from flotilla.store.services import Announcement
from flotilla.supervisor.network import haproxy
from flotilla.supervisor.network.view import View

ACME = {"email": "ops@shop.example"}
SHOP: dict[str, t.Any] = {"service": "web", "host": "shop.example", "tls": True}


def planned(*listen: dict[str, t.Any], **more: t.Any) -> Planned:
    return service_plan([], [], "shop", [{"name": "front", "listen": list(listen), "acme": ACME, **more}])


def sections(plan: Planned, *announced: Announcement) -> dict[str, list[str]]:
    """The lines of each frontend and backend that a machine's HAProxy gets."""
    settings = NetworkSettings("198.18.0.0/16", "198.19.0.0/16", 24, "192.0.2.1", 51820)
    view = View(settings, "a", applications={"shop": plan.network}, announced=announced)
    served, errors = haproxy.select(view, lambda _application, _route: "")
    assert (plan.errors, errors) == ([], {})
    parts: dict[str, list[str]] = {}
    lines: list[str] = []
    for line in haproxy.configuration(view, served, has_ipv6=True).text("1").splitlines():
        if line.startswith(("frontend ", "backend ")):
            lines = parts.setdefault(line.split()[1], [])
        lines.append(line)
    return parts


def test_hosts_share_a_port_and_have_services_of_their_own() -> None:
    plan = planned(SHOP, {**SHOP, "service": "docs", "host": "Docs.example"}, {"service": "rest", "port": 443})
    assert plan.errors == []
    port = sections(plan)["port::443"]
    assert any(
        line.startswith(f"bind :443 ssl crt-list {haproxy.certificate_list('', 443)} strict-sni ") for line in port
    )
    assert any(line.startswith("bind [::]:443 v6only ssl ") for line in port)
    assert "use_backend shop:front:web:http if { var(txn.host) -m str shop.example }" in port
    assert "use_backend shop:front:docs:http if { var(txn.host) -m str docs.example }" in port
    assert port[-1] == "default_backend shop:front:rest:http"


def test_plain_http_leads_to_https_and_the_authority_to_what_answers_it() -> None:
    plan = planned(SHOP, {**SHOP, "host": "b.example", "port": 8443}, {"service": "old", "port": 80})
    parts = sections(plan, Announcement(service="front-acme", unit="u", machine="a", address="192.0.2.1", port=62100))
    backends = [line.split()[1] for line in parts["port::80"] if line.startswith("use_backend ")]
    assert backends[:2] == ["shop:front:front-acme:http"] * 2
    asked = [line for name in backends[2:] for line in parts[name] if line.startswith("http-request redirect prefix ")]
    assert [line.split()[3] for line in asked] == ["https://shop.example", "https://b.example:8443"]
    challenge = "{ var(txn.host) -m str shop.example } { path_beg /.well-known/acme-challenge/ }"
    assert f"use_backend shop:front:front-acme:http if {challenge}" in parts["port::80"]
    assert parts["port::80"][-1] == "default_backend shop:front:old:http"
    assert parts["shop:front:front-acme:http"][-1].startswith("server 192.0.2.1:62100 192.0.2.1:62100 ")


def test_a_host_with_an_entry_for_plain_http_is_not_sent_away() -> None:
    parts = sections(planned(SHOP, {"service": "web", "host": "shop.example"}))
    port = parts["port::80"]
    assert not any("redirect" in line for lines in parts.values() for line in lines)
    assert "use_backend shop:front:web:http if { var(txn.host) -m str shop.example }" in port


def test_one_unit_of_the_cluster_obtains_certificates() -> None:
    acme = {**ACME, "directory_url": "https://ca.example/dir", "ca_file": "/etc/ca.pem"}
    plan = planned(SHOP, {**SHOP, "port": 8443}, metadata=["edge=yes"], acme=acme)
    (unit,) = (unit for unit in plan.units if unit["name"] == "front-acme.service")
    words = unit["content"].partition("ExecStart=")[2].partition("\nRuntime")[0].replace("\\\n", "").split()
    assert words[2:] == [
        "--idle-in-shell",
        "--email=ops@shop.example",
        "--directory=https://ca.example/dir",
        "--authority=/etc/ca.pem",
        "front-acme",
        "/run/flotilla-network/certificates/shop-tls",
        "shop.example",
    ]
    assert "[X-Fleet]\nMachineMetadata=edge=yes\nOnPartition=stop\n" in unit["content"]


def test_a_certificate_of_ones_own_is_a_file_of_the_cluster() -> None:
    tls = own("*.example")
    plan = planned({**SHOP, "tls": tls})
    assert plan.errors == []
    (file,) = plan.files
    assert file == {
        "name": "shop-tls/shop.example.pem",
        "content": "# from role service\n" + tls["certificate"] + tls["key"],
        "mode": "0400",
        "versioned": False,
    }
    assert plan.units == []
    assert not any("acme" in line for line in sections(plan)["port::80"] if line.startswith("use_backend"))


def test_certificates_of_hosts_that_come_stay_and_go() -> None:
    def hosts(*names: str) -> list[dict[str, t.Any]]:
        return [{**SHOP, "host": name} for name in names]

    plain = {"service": "web", "host": "plain"}
    before = planned(*hosts("stays", "goes", "plain"), {"service": "web", "host": "never"})
    mine = [{**SHOP, "host": name, "tls": own(name)} for name in ("stays", "comes")]
    proxy = {"name": "front", "listen": [*mine, *hosts("obtained"), plain]}
    later = service_plan([], proxies=[{**proxy, "acme": ACME}], **after(before))
    assert later.plan.release.remove_files == (), "an authority issues few, so they stay until they expire"
    gone = service_plan([], **after(later), current=later.plan.release)
    assert gone.plan.release.remove_files == ("shop-tls/comes.pem", "shop-tls/stays.pem")
    assert later.plan.release.remove_files_on_undo == ("shop-tls/comes.pem",)
    assert [file["name"] for file in later.files] == ["shop-tls/comes.pem"], "a replacement is a step of the release"


@pytest.mark.parametrize(
    ("entries", "sentence"),
    [
        ([SHOP, {**SHOP, "service": "b"}], "listen holds host shop.example more than once for port 443"),
        ([{**SHOP, "mode": "tcp"}], "listen holds host shop.example with mode tcp"),
        ([{**SHOP, "port": 80}], "listen holds host shop.example with tls for port 80"),
        ([{"service": "web", "tls": True}], "listen holds tls for service web without a host"),
        ([{**SHOP, "host": "shop example"}], 'listen holds host "shop example", which is no name'),
        ([{**SHOP, "tls": "yes"}], "tls of host shop.example is neither true nor a certificate"),
        ([SHOP, {"service": "b", "host": "b.example", "port": 443}], "listen holds hosts with and without tls"),
        ([SHOP, {"service": "b", "port": 443, "mode": "tcp"}], "listen holds port 443 with mode http and tcp"),
        ([SHOP, {"service": "b", "port": 80, "mode": "tcp"}], "listen holds port 80 with mode http and tcp"),
        ([SHOP, {**SHOP, "host": "b", "address": "192.0.2.1"}], "listen holds port 443 more than once"),
        ([{**SHOP, "tls": {"certificate": "x"}}], "the certificate of host shop.example is not whole"),
        ([{**SHOP, "tls": {"certificate": "x", "key": "y"}}], "the certificate of host shop.example cannot be read"),
        ([{**SHOP, "tls": own("b.example")}], "the certificate of host shop.example is for b.example: give one for"),
        ([{**SHOP, "tls": own("shop.example", days=-1)}], "the certificate of host shop.example ended on 20"),
        ([{**SHOP, "tls": own("shop.example", key="x")}], "the certificate of host shop.example has a key that cannot"),
        (
            [{**SHOP, "tls": own("shop.example", key=pki.new_key()[1].decode())}],
            "the certificate of host shop.example has the key of another one",
        ),
    ],
)
def test_what_is_wrong_with_hosts(entries: list[dict[str, t.Any]], sentence: str) -> None:
    plan = planned(*entries)
    assert plan.units == plan.files == []
    assert plan.errors[0].startswith(f"proxy front: {sentence}")


def test_all_mistakes_are_told_at_once() -> None:
    problems = planned({**SHOP, "host": "a b"}, {**SHOP, "mode": "tcp"}, acme={"email": "a b"}).errors
    assert len(problems) == 4, problems
    assert service_plan([], [], "shop", [{"name": "front", "listen": [SHOP]}]).errors == [
        "proxy front: tls: true needs acme with email, the address to which the authority writes"
    ]


def test_the_port_for_plain_http_is_taken_from_others() -> None:
    (problem,) = service_plan(
        [{"name": "old", "image": "example/web:1", "ports": ["80:80"]}],
        [],
        "shop",
        [{"name": "front", "listen": [SHOP], "acme": ACME}],
    ).errors
    assert problem.startswith("port 80 of the machines is wanted by service old and by proxy front")


@pytest.mark.parametrize("backend", ["shop:front:web:http", "shop:front:front-acme:http", "shop:front:plain:http"])
def test_headers_about_the_client_are_not_taken_from_it(backend: str) -> None:
    lines = sections(planned(SHOP, {"service": "plain", "port": 8000}))[backend]
    first = next(line for line in lines if line.startswith("http-request "))
    (pattern,) = re.findall(r"^http-request del-header '(.*)' -m reg$", first)
    forged = ["x-real-ip", "forwarded", "x-forwarded-host", "x-forwarded-for", "x_forwarded_proto", "true-client-ip"]
    assert [name for name in [*forged, "host", "authorization", "x-request-id"] if re.search(pattern, name)] == forged


def test_a_trusted_proxy_in_front_keeps_its_headers() -> None:
    plan = planned(SHOP, {"service": "db", "port": 5432, "mode": "tcp"}, trusted_proxies=["192.0.2.0/24", "::1"])
    lines = sections(plan)["shop:front:web:http"]
    assert [line for line in lines if line.startswith("acl ")] == [
        "acl trusted src 192.0.2.0/24",
        "acl trusted src ::1",
    ]
    assert any(line.endswith(" -m reg unless trusted") for line in lines)
    assert not any("http" in line or "retry" in line for line in sections(plan)["shop:front:db:tcp"])
    (problem,) = planned(SHOP, trusted_proxies=["cdn.example"]).errors
    assert 'trusted_proxies holds "cdn.example"' in problem


def test_only_given_addresses_are_bound_and_a_service_without_replicas_says_so() -> None:
    addresses = ("192.0.2.1", "2001:db8::1")
    parts = sections(planned(*({"service": "web", "port": 80, "address": one} for one in addresses)))
    binds = [line for lines in parts.values() for line in lines if line.startswith("bind ")]
    assert binds == ["bind 192.0.2.1:80", "bind [2001:db8::1]:80 v6only"]
    assert parts["shop:front:web:http"][-1].endswith(
        'status 503 content-type text/plain string "no replica of web is up"'
    )
