# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stand-ins for the oddest needs in docs/compose-applications.md, on a machine with docker and one with podman."""

import json
import socketserver
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import dns.message
import dns.rrset
import pytest
from support import project_folder
from support.lab import Lab

QUICK = {"image": "flotilla/busybox:1", "stop_grace_period": "1s"}
HTTPD = "httpd -f -p 80 -h /www"
GET = "timeout 5 wget -q -O -"
DOCKER_HOST, PODMAN_HOST = 0, 2


class Project(project_folder.Project):
    def describe(self, services: Mapping[str, Any], places: Mapping[str, int], **more: Any) -> None:
        """Write the compose file; ``places`` has the number of the host for services."""
        ids = {name: self.lab.machine_id(self.lab.hosts[number]) for name, number in places.items()}
        ours = {name: {"constraints": {"machine_id": machine}} for name, machine in ids.items()}
        self.write({"compose.yaml": json.dumps({"services": services, "x-flotilla": ours, **more})})

    def shell(self, service: str, script: str) -> str:
        return self.flotilla("exec", service, "sh", "-c", script).strip()


@pytest.fixture
def project(lab: Lab, tmp_path: Path) -> Iterator[Project]:
    yield (made := Project(lab, tmp_path))
    made.remove()


def script(text: str, **more: Any) -> dict[str, Any]:
    return {**QUICK, "command": ["sh", "-c", text.replace("$", "$$")], **more}


def site(text: str, **more: Any) -> dict[str, Any]:
    return script(f"echo {text} >/www/index.html; exec {HTTPD}", **more)


def check(test: str) -> dict[str, Any]:
    return {"test": test, "interval": "1s", "retries": 60}


def test_members_listen_at_their_own_names_and_get_healthy_by_finding_each_other(project: Project) -> None:
    """Kafka's controllers, and Supabase's health checks."""

    def member(name: str, **more: Any) -> dict[str, Any]:
        own = f"$(nslookup -type=a {name}. | awk '/^Address/ {{ last = $2 }} END {{ print last }}')"
        both = check(f"{GET} http://one:9093 && {GET} http://two:9093")
        return script(f"echo {name} >/www/index.html; exec httpd -f -p {own}:9093 -h /www", healthcheck=both, **more)

    project.describe(
        {"one": member("one"), "two": member("two", hostname="two", container_name="two")},
        {"one": DOCKER_HOST, "two": PODMAN_HOST},
    )
    project.up("--monitor=0", "--wait-timeout=60")
    assert project.shell("one", f"{GET} http://two:9093") == "two"
    assert project.shell("two", f"{GET} http://one:9093") == "one"


def test_a_script_that_is_healthy_before_it_ends_runs_once(project: Project) -> None:
    """Elastic's setup, which makes certificates for the others and then sets a password at one of them."""
    volume = {"volumes": ["certs:/www"]}
    steps = f"echo run >>/www/index.html; until {GET} http://node; do sleep 1; done; echo end >>/www/index.html"
    services = {
        "setup": script(steps, healthcheck=check("test -e /www/index.html"), **volume),
        "node": script(f"exec {HTTPD}", depends_on={"setup": {"condition": "service_healthy"}}, **volume),
    }
    project.describe(services, {}, volumes={"certs": {}})
    project.up("--wait", "--monitor=6")
    assert project.shell("node", "cat /www/index.html") == "run\nend"


def test_names_with_dots_a_fixed_address_and_a_port_at_which_nothing_listens(project: Project) -> None:
    """Jitsi, Supabase and PeerTube."""
    joined = {"meet.shop": {"aliases": ["xmpp.meet.shop"], "ipv4_address": "192.0.2.42"}}
    client = script("exec sleep 1000", networks=["meet.shop"], read_only=True)
    services = {
        "chat": site("chat", networks=joined, container_name="tenant.shop-chat"),
        "near": {**client, "ports": ["127.0.0.1:8888:8888"]},
        "far": client,
    }
    places = {"chat": DOCKER_HOST, "near": DOCKER_HOST, "far": PODMAN_HOST}
    project.describe(services, places, networks={"meet.shop": {"ipam": {"config": [{"subnet": "192.0.2.0/24"}]}}})
    assert "nothing answers at 192.0.2.42" in project.up("--monitor=0", "--wait-timeout=60")
    for name in ("near", "far"):
        assert project.shell(name, f"{GET} http://xmpp.meet.shop; {GET} http://tenant.shop-chat") == "chat\nchat"


class _Upstream(socketserver.DatagramRequestHandler):
    def handle(self) -> None:
        response = dns.message.make_response(query := dns.message.from_wire(self.rfile.read()))
        response.answer.append(dns.rrset.from_text(query.question[0].name, 5, "IN", "A", "192.0.2.53"))
        self.wfile.write(response.to_wire())


def test_host_names_shared_networks_and_a_dns_server_of_its_own(lab: Lab, project: Project) -> None:
    """Elasticsearch's nodes tell each other their names and addresses, and Pi-hole's clients have ``dns``."""
    services, pairs = {}, (("one", "two"), ("two", "one"))
    for name in ("one", "two"):
        services[name] = site("$(hostname) $(hostname -i)", dns=[lab.gateway])
        services[f"vpn-{name}"] = script("exec sleep 1000")
        services[f"in-{name}"] = site(f"in-{name}", network_mode=f"service:vpn-{name}")
    places = {"one": DOCKER_HOST, "two": PODMAN_HOST}
    project.describe(services, places | {f"vpn-{name}": number for name, number in places.items()})
    project.up()
    with socketserver.UDPServer((lab.gateway, 53), _Upstream) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            for client, other in pairs:
                assert "192.0.2.53" in project.shell(client, "nslookup -type=a mail.example.")
                name, address = (told := project.shell(client, f"{GET} http://{other}")).split()
                assert project.shell(client, f"{GET} http://{name}; {GET} http://{address}").splitlines() == [told] * 2
                assert project.shell(f"in-{client}", f"{GET} http://vpn-{other}") == f"in-{other}"
        finally:
            server.shutdown()


def test_a_database_is_prepared_by_hand_for_a_service_that_cannot_start_without(project: Project) -> None:
    """Mastodon and Chatwoot, whose instructions have "docker compose run" before the first "up"."""
    services = {
        "db": script(f"exec {HTTPD}", networks=["back"], healthcheck=check("true")),
        "web": script(
            f"{GET} http://db/tables && exec sleep 1000",
            networks=["back", "default"],
            depends_on=["db"],
            restart="always",
        ),
    }
    project.describe(services, {"db": PODMAN_HOST, "web": DOCKER_HOST}, networks={"back": {"internal": True}})
    project.up("--no-rollback", "--monitor=0", "--wait-timeout=15", fails=True)
    project.shell("db", "echo made >/www/setup")
    assert project.flotilla("run", "--rm", "web", *GET.split(), "http://db/setup").strip() == "made"
    project.shell("db", "echo rows >/www/tables")
    project.up()
    assert project.shell("web", f"{GET} http://db/tables") == "rows"
