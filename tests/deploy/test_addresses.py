# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which addresses ``up`` tries from where, and what it says of each outcome."""

import typing as t
from collections.abc import Callable
from dataclasses import replace

import pytest
from support.planning import service_plan

from flotilla.client.applications import Cluster
from flotilla.common.network import ApplicationNetwork, Route, RouteOptions
from flotilla.deploy.reachability import list_untried, try_addresses
from flotilla.messages import connections as c
from flotilla.messages.connections import AddressReport, Attempt, Firewall, Result
from flotilla.messages.errors import UnreachableError
from flotilla.messages.machine_calls import Connect, IdentifyFirewall
from flotilla.messages.machine_requests import MachineReport, MachineRequest
from flotilla.messages.releases import (
    Application,
    ClusterMachine,
    ClusterState,
    Release,
    ReleaseStatus,
    Replica,
    StoredUnit,
)

PORT = Route("ports", 81, "web", "web", 8000, mode="tcp", is_forwarded=True)
SITE = Route("sites", 80, "web", "web", 8000, host="shop.example")
UDP = replace(PORT, mode="udp")
ANSWER, UFW = Result(0, c.ANSWERED), Firewall(c.UFW)


def make_state(count: int = 3) -> ClusterState:
    machines = (ClusterMachine(f"m{one}", f"m{one}", f"192.0.2.{one}") for one in range(1, count + 1))
    return ClusterState(Application("shop"), machines=tuple(machines))


class Machines(Cluster):
    """Machines whose attempts end as a function says."""

    def __init__(self, outcome: Callable[[Attempt], Result] = lambda _one: ANSWER, firewall: Firewall = UFW) -> None:
        self.outcome, self.firewall = outcome, firewall
        self.requests: list[MachineRequest] = []
        self.attempts: list[Attempt] = []

    def ask(self, *requests: MachineRequest) -> list[MachineReport]:
        (request,) = requests
        self.requests.append(request)
        if not (call := request.find(Connect)):
            return [MachineReport(one).with_result(IdentifyFirewall, self.firewall) for one in request.machines]
        self.attempts += call.attempts
        results = tuple(replace(self.outcome(one), index=index) for index, one in enumerate(call.attempts))
        return [MachineReport().with_result(Connect, results)]

    def judge(self, *routes: Route, state: ClusterState | None = None) -> AddressReport:
        return try_addresses(self, Release(network=ApplicationNetwork(routes=routes)), state or make_state())[0]


@pytest.mark.parametrize(
    ("entry", "url"),
    [
        ({"port": 81, "mode": "tcp"}, "192.0.2.1:81"),
        ({"port": 81}, "http://192.0.2.1:81"),
        ({"port": 81, "mode": "tcp", "address": "127.0.0.1"}, "127.0.0.1:81"),
        ({"port": 81, "mode": "udp", "count": 500}, "192.0.2.1:81-580/udp"),
        ({"port": 81, "mode": "tcp", "address": "0.0.0.0"}, "192.0.2.1:81"),
        ({"port": 81, "mode": "tcp", "address": "::"}, "MACHINE:81"),
        ({"port": 81, "address": "2001:db8::1"}, "http://[2001:db8::1]:81"),
        ({"host": "shop.example"}, "http://shop.example"),
        ({"host": "shop.example", "port": 81, "path": "/api"}, "http://shop.example:81/api"),
        ({"host": "shop.example", "tls": True}, "https://shop.example"),
        ({"host": "shop.example", "tls": True, "port": 444}, "https://shop.example:444"),
    ],
)
def test_where_a_service_is_published(entry: dict[str, t.Any], url: str) -> None:
    listen = [{"service": "web", "target": 8080, **entry}]
    proxy = {"name": "front", "listen": listen, "acme": {"email": "a@shop.example"}}
    release = service_plan([{"name": "web", "image": "web"}], [], "g", [proxy]).plan.release
    assert [(one.service, one.url, one.answers) for one in list_untried(release, make_state())] == [("web", url, None)]


def test_each_machine_is_tried_from_another_one_in_one_request() -> None:
    machines = Machines()
    assert machines.judge(PORT).message == "web answers at 192.0.2.1:81 (tried on all 3 machines)"
    assert [(one.machine, one.address[-1]) for one in machines.attempts] == [("m2", "1"), ("m1", "2"), ("m1", "3")]
    assert len(machines.requests) == 1


def test_only_machines_that_serve_a_route_and_work_are_tried() -> None:
    one, two, three = make_state().machines
    edge = {"edge": "yes"}
    state = replace(
        make_state(), machines=(replace(one, metadata=edge, draining=True), two, replace(three, metadata=edge))
    )
    assert (machines := Machines()).judge(replace(PORT, metadata=("edge=yes",)), state=state).url == "192.0.2.3:81"
    assert [(one.machine, one.address) for one in machines.attempts] == [("m2", "192.0.2.3")]


def test_a_floating_address_is_tried_from_two_machines_as_one_may_hold_it() -> None:
    proxy = {"name": "front", "listen": [{"service": "web"}], "floating": {"address": "192.0.2.100"}}
    release = service_plan([{"name": "web", "image": "web", "announce": 80}], [], "g", [proxy]).plan.release
    machines = Machines(
        lambda one: Result(0, c.TIMED_OUT) if (one.machine, one.address[-3:]) == ("m2", "100") else ANSWER
    )
    (verdict,) = try_addresses(machines, release, make_state())
    assert (verdict.url, verdict.answers) == ("http://192.0.2.100:80", False)
    assert "the floating address 192.0.2.100 leads to no machine" in verdict.advice[0]


def test_a_port_is_tried_at_the_floating_address_of_its_application() -> None:
    ports = {"name": "ports", "listen": [{"service": "web", "port": 81, "mode": "tcp"}]}
    sites = {"name": "sites", "listen": [{"service": "web"}], "floating": {"address": "192.0.2.100"}}
    release = service_plan([{"name": "web", "image": "web", "announce": 80}], [], "g", [ports, sites]).plan.release
    verdicts = try_addresses(machines := Machines(), release, make_state())
    assert "192.0.2.100:81" in {one.url for one in verdicts}
    assert ("192.0.2.100", 81) in {(one.address, one.port) for one in machines.attempts}


def test_a_port_for_ipv6_alone_is_not_tried_by_ipv4() -> None:
    verdict = (machines := Machines()).judge(replace(PORT, address="::"))
    assert (verdict.answers, machines.attempts) == (None, [])


def test_a_large_cluster_is_sampled_anew_with_each_release() -> None:
    machines, state = Machines(), make_state(250)
    assert "(tried on 5 of 250 machines)" in machines.judge(PORT, state=state).message
    machines.judge(PORT, state=replace(state, application=Application("shop", (ReleaseStatus(1),))))
    assert len({one.address for one in machines.attempts}) == 10
    (machines := Machines()).judge(*(replace(PORT, port=port) for port in range(1000, 2000)), state=state)
    assert (len(machines.attempts), len(machines.requests[0].machines)) == (1000, 1)


def test_a_single_machine_tries_itself_and_its_firewall_is_named_for_a_new_port_only() -> None:
    verdict = (machines := Machines()).judge(PORT, state=make_state(1))
    assert machines.attempts == [Attempt("m1", "127.0.0.1", 81, is_relayed=True)]
    assert "tried only from the machine itself" in verdict.message
    assert verdict.advice == ("ufw on m1 may close TCP port 81. To open it, run there: ufw allow 81/tcp",)
    later = replace(make_state(1), networks={"shop": ApplicationNetwork(routes=(PORT,))})
    assert machines.judge(PORT, state=later).advice == ()


@pytest.mark.parametrize(
    ("route", "result", "answers", "words"),
    [
        (SITE, Result(0, c.ANSWERED, 404), True, "without DNS"),
        (SITE, Result(0, c.ANSWERED, 501), True, "answers at"),
        (SITE, Result(0, c.ANSWERED, 403), True, "answers at"),
        (SITE, Result(0, c.ANSWERED, 404, is_proxy_error=True), False, "no such route"),
        (SITE, Result(0, c.ANSWERED, 503), False, "check that web is healthy and listens at 0.0.0.0:8000"),
        (SITE, Result(0, c.SILENT), None, "slow"),
        (SITE, Result(0, c.NO_TLS), False, "no certificate for shop.example"),
        (SITE, Result(0, c.REFUSED), False, "ufw on m1, m2, m3 is in the way of TCP port 80"),
        (replace(SITE, options=RouteOptions(allow=("10.0.0.0/8",))), Result(0, c.ANSWERED, 403), None, "its guard"),
        (replace(SITE, options=RouteOptions(maintenance="later")), Result(0, c.ANSWERED, 503), None, "maintenance"),
        (replace(PORT, options=RouteOptions(allow=("10.0.0.0/8",))), ANSWER, None, "allow does not admit"),
        (
            replace(SITE, options=RouteOptions(accept_proxy=("192.0.2.0/24",))),
            Result(0, c.CLOSED),
            None,
            "accept_proxy",
        ),
        (replace(PORT, options=RouteOptions(rate_limit="1/m")), Result(0, c.CLOSED), None, "rate limit"),
        (replace(PORT, options=RouteOptions(allow=("192.0.2.0/24",))), ANSWER, True, "all 3 machines"),
        (PORT, Result(0, c.REFUSED), False, "ufw on m1, m2, m3 may close"),
        (PORT, Result(0, c.FAILED, error="too many open files"), None, "too many open files"),
        (replace(PORT, count=10), Result(0, c.REFUSED), None, "nothing listens at its first port"),
        (replace(PORT, count=10), Result(0, c.TIMED_OUT), False, "ufw allow 81:90/tcp"),
        (UDP, Result(0, c.SILENT), None, "ufw allow 81/udp"),
        (UDP, Result(0, c.REJECTED), False, "is in the way of UDP port 81"),
    ],
)
def test_only_what_the_service_has_answered_counts(
    route: Route, result: Result, answers: bool | None, words: str
) -> None:
    verdict = Machines(lambda _one: result).judge(route)
    assert (verdict.answers, "web answers" in verdict.message) == (answers, bool(answers))
    assert words in " ".join((verdict.message, *verdict.advice))


@pytest.mark.parametrize(
    ("firewall", "words"),
    [
        (Firewall(c.FIREWALLD, "dmz"), "&& firewall-cmd --permanent --zone=dmz --add-port=81-82/tcp"),
        (Firewall(c.NFTABLES, "inet filter input"), "nft insert rule inet filter input tcp dport 81-82 accept"),
        (Firewall(c.IPTABLES), "iptables -I INPUT -p tcp --dport 81:82 -j ACCEPT"),
        (Firewall(), "open TCP port 81-82 in your hoster's firewall"),
    ],
)
def test_the_machine_that_is_closed_is_named_with_its_command(firewall: Firewall, words: str) -> None:
    machines = Machines(lambda one: Result(0, c.TIMED_OUT) if one.address.endswith("2") else ANSWER, firewall)
    verdict = machines.judge(replace(PORT, count=2))
    assert verdict.message.endswith(": connection timed out on m2")
    assert (words in verdict.advice[0], machines.requests[1].machines) == (True, ("m2",))


def test_a_cluster_that_cannot_be_asked_fails_no_deployment() -> None:
    def fail(_attempt: Attempt) -> Result:
        raise UnreachableError("it has gone")

    assert Machines(fail).judge(SITE).message.endswith("unconfirmed: m2 could not be asked to try it")


def test_a_port_of_the_engine_is_tried_where_its_service_runs() -> None:
    web = {"name": "web", "image": "web", "ports": ["8080:80", "81/tcp"]}
    job = {"name": "job", "image": "web", "ports": ["8082:80"], "once": True}
    unit = StoredUnit("web@1.service", "launched", application="shop", service="web", replicas=(Replica("m3"),))
    machines = Machines(lambda _attempt: Result(0, c.TIMED_OUT))
    (report,) = try_addresses(machines, service_plan([web, job]).plan.release, replace(make_state(), units=(unit,)))
    assert [(attempt.machine, attempt.address, attempt.port) for attempt in machines.attempts] == [
        ("m1", "192.0.2.3", 8080)
    ]
    assert (report.url, report.answers) == ("192.0.2.3:8080", False)
    assert report.advice == ("ufw on m3 is in the way of TCP port 8080. To open it, run there: ufw allow 8080/tcp",)
