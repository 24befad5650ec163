# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""No request to a route fails while its service is updated, restarted or moved; one that is down fails at once.

The service ends at its stop signal, whatever it is doing. ``pytest -rP`` prints the figures.
"""

import contextlib
import http.client
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, NamedTuple

import pytest
from support.lab import Lab
from support.peers import Application, peer
from support.sick_machines import app, fault
from support.wait import wait

HOST = "shop.example"
#: More than HAProxy could keep for another try.
BODY = b"x" * 100_000


class Answer(NamedTuple):
    """``status`` is 0 if there was none."""

    status: int
    seconds: float


def send(address: str, method: str = "GET", path: str = "/", host: str = HOST) -> Answer:
    begun = time.monotonic()
    with contextlib.closing(http.client.HTTPConnection(address, timeout=150)) as connection:
        try:
            connection.request(method, path, BODY if method == "POST" else None, {"Host": host})
            (answer := connection.getresponse()).read()
        except OSError, http.client.HTTPException:
            return Answer(0, time.monotonic() - begun)
    return Answer(answer.status, time.monotonic() - begun)


@contextlib.contextmanager
def no_request_fails(lab: Lab, what: str, path: str = "/", pause: float = 0.2, but: str = "") -> Iterator[list[Answer]]:
    """Send a GET and a POST to each machine after each pause, without waiting for answers. The list gets these."""
    done, sent, answers = threading.Event(), list[Future[Answer]](), list[Answer]()
    addresses = [*map(lab.address, lab.others(but))]
    with ThreadPoolExecutor(2000) as pool:

        def repeat() -> None:
            while not done.wait(pause):
                sent.extend(pool.submit(send, one, verb, path) for one in addresses for verb in ("GET", "POST"))

        sender = pool.submit(repeat)
        try:
            wait("requests", 30, lambda: len(sent) > 6, pause=0.1)
            begun = time.monotonic()
            yield answers
            seconds = time.monotonic() - begun
            time.sleep(2)
        finally:
            done.set()
            sender.result()
    answers += [one.result() for one in sent]
    failed, longest = Counter(one.status for one in answers if one.status != 200), max(one.seconds for one in answers)
    print(f"{what} ({seconds:.1f} s): {failed.total()} of {len(answers)} requests failed, slowest {longest:.1f} s")
    assert not failed, what


def deploy(shop: Application, fails: bool = False, ours: Any = None, **variables: object) -> str:
    """Deploy one replica with a volume, which keeps its connections open for further requests."""
    web = app("web", volumes=["data:/data"], environment={"PROTOCOL": "HTTP/1.1", "START_SECONDS": 2, **variables})
    keys = {"listen": [{"host": HOST}], **(ours or {})}
    return shop.deploy({"web": web}, fails=fails, ours={"web": keys}, volumes={"data": {}})


def await_refusal(lab: Lab, what: str, seconds: float, hosts: list[str] | None = None) -> None:
    """Require that the machines answer 503 within some seconds, and from then on at once."""
    begun, addresses = time.monotonic(), [*map(lab.address, hosts or lab.hosts)]
    wait(what, seconds, lambda: all(send(one).status == 503 for one in addresses), pause=0.1)
    taken, answers = time.monotonic() - begun, [send(one, "POST") for one in addresses]
    print(f"{what}: 503 after {taken:.1f} s, then within {max(one.seconds for one in answers):.2f} s")
    assert taken < seconds
    assert all(one.status in (0, 503) and one.seconds < 2 for one in answers), answers


@pytest.mark.core
def test_requests_wait_for_a_service_with_a_volume(shop: Application, lab: Lab) -> None:
    deploy(shop)
    with no_request_fails(lab, "an update") as answers:
        deploy(shop, VERSION=2)
    assert 2 < max(one.seconds for one in answers) < 25, "idle connections must not be waited for"
    with no_request_fails(lab, "a restart"):
        shop.flotilla("restart")
    with no_request_fails(lab, "an update that is taken back"):
        assert "ended with 3" in deploy(shop, True, CRASH=1)
    with no_request_fails(lab, "a move of its volume"):
        shop.flotilla("volume", "move", "shop_data", target := lab.others(shop.host("web"))[0])
    assert shop.host("web") == target
    try:
        with no_request_fails(lab, "a drain"):
            lab.fleetctl(f"drain {target}")
        assert shop.host("web") != target
    finally:
        lab.fleetctl(f"undrain {target}")


def test_a_reboot_moves_the_only_replica_first_and_leaves_no_drain(shop: Application, lab: Lab) -> None:
    web = app("web", environment={"START_SECONDS": 5})
    shop.deploy({"web": web}, ours={"web": {"listen": [{"host": HOST}]}})
    host, started = shop.host("web"), "systemctl show --property=UserspaceTimestampMonotonic"
    before = lab.on(host, started)
    with no_request_fails(lab, "a reboot", but=host) as answers:
        lab.on(host, "systemctl reboot", check=False)
        wait("the new boot", 100, lambda: lab.on(host, started, check=False) not in ("", before), pause=1)
    assert max(answer.seconds for answer in answers) < 5, "no request waits for the new replica"
    assert shop.host("web") != host

    def is_ready() -> bool:
        states = lab.fleetctl("list-machines --no-legend --fields=state", lab.others(host)[0])
        return states.split() == ["ready"] * len(lab.hosts)

    wait("the machine to take units again", 60, is_ready, pause=1)


def test_requests_wait_through_reloads_of_proxies_and_restarts_of_supervisors(shop: Application, lab: Lab) -> None:
    deploy(shop, START_SECONDS=12)
    host = shop.host("web")
    with no_request_fails(lab, "a restart with reloads"), ThreadPoolExecutor() as pool:
        slow = [pool.submit(send, address, "POST", "/slow/12") for address in lab.addresses]
        time.sleep(1)
        lab.on_all("systemctl reload flotilla-proxy")  # only the replaced processes have the slow requests
        restart = pool.submit(lab.on, host, "systemctl restart shop-web@1")
        assert [one.result().status for one in slow] == [200] * 3
        wait("the start", 30, lambda: "activating" in lab.on(host, "systemctl is-active shop-web@1 || :").split())
        lab.on_all("systemctl reload flotilla-proxy; systemctl restart flotilla-supervisor")
        restart.result()


def test_requests_wait_for_a_listener_in_the_network_of_another_service(shop: Application, lab: Lab) -> None:
    def deploy_behind(of_vpn: int, of_web: int) -> None:
        web = app("web", network_mode="service:vpn", environment={"VERSION": of_web, "START_SECONDS": 4})
        del web["expose"]
        services = {"vpn": peer("vpn", environment={"VERSION": of_vpn}), "web": web}
        services["other"] = peer("other", [7001], network_mode="service:vpn")
        shop.deploy(services, ours={"vpn": {"listen": [{"host": HOST, "target": 8000}]}})

    deploy_behind(1, 1)
    wait("its answers", 60, lambda: all(send(one).status == 200 for one in lab.addresses))
    for what, change in (
        ("an update of the listener", lambda: deploy_behind(1, 2)),
        ("an update of the network's owner", lambda: deploy_behind(2, 2)),
    ):
        with no_request_fails(lab, what, "/slow/2", pause=0.5):
            change()
    host = shop.host("vpn")
    try:
        with no_request_fails(lab, "a drain"):
            lab.fleetctl(f"drain {host}")
    finally:
        lab.fleetctl(f"undrain {host}")
    with no_request_fails(lab, "a restart of a service that no route leads to") as answers:
        shop.flotilla("restart", "other")
    assert max(one.seconds for one in answers) < 2
    shop.flotilla("stop", "web")
    await_refusal(lab, "a stop of the listener", 15)


def test_long_requests_are_finished_in_an_update(shop: Application, lab: Lab) -> None:
    def deploy_two(version: int) -> None:
        web = app("web", environment={"VERSION": version}, deploy={"replicas": 2})
        shop.deploy({"web": web}, ours={"web": {"listen": [{"host": HOST}]}})

    deploy_two(1)
    with no_request_fails(lab, "an update under requests of 12 s", "/slow/12", pause=2):
        deploy_two(2)
    wait("no old container", 15, lambda: ".old-" not in "".join(lab.on_all("docker ps --all").values()))


def test_draining_is_bounded_and_takes_nothing_from_the_grace(shop: Application, lab: Lab) -> None:
    """The first process of a container ignores SIGTERM. systemd's own limit is the grace and 30 s.

    The request also outlasts the 60 s that a route without ``timeout`` waits.
    """
    web = {**app("web", stop_grace_period="8s"), "stop_signal": "SIGTERM"}
    shop.deploy({"web": web}, ours={"web": {"listen": [{"host": HOST, "timeout": 200}], "drain_timeout": 40}})
    with ThreadPoolExecutor() as pool:
        endless = pool.submit(send, lab.addresses[0], "POST", "/slow/200")
        time.sleep(14)
        pool.submit(shop.flotilla, "stop")
        await_refusal(lab, "a stop", 15)
    print(f"a request without end was cut after {endless.result().seconds:.1f} s")
    assert endless.result().status == 502
    assert 14 + 47 < endless.result().seconds < 14 + 64


def test_a_fence_does_not_wait_for_requests(shop: Application, lab: Lab) -> None:
    deploy(shop, ours={"constraints": {"single": True}, "drain_timeout": 200})
    host, since = shop.host("web"), int(time.time())
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as stalls:
        endless = pool.submit(send, lab.addresses[0], "POST", "/slow/200")
        time.sleep(1)
        lab.on(host, "systemctl restart --no-block shop-web@1; sleep 4; systemctl is-active shop-web@1 | grep deactiv")
        for one in lab.hosts:
            stalls.enter_context(fault(lab, one, "etcd stalls"))
        assert endless.result().seconds < 30
    said = lab.on(host, f"journalctl --unit=fleet --since=@{since}")
    assert ("may be declared dead" in said, "killing it" in said) == (True, False)


def test_a_service_that_is_down_fails_quickly(shop: Application, lab: Lab) -> None:
    deploy(shop, START_SECONDS=0)
    host, mark = shop.host("web"), "/var/lib/docker/volumes/shop_data/_data/crash"
    for what, command in (
        ("a crash loop", "docker kill shop-web-1"),
        ("a restart into one", "systemctl restart shop-web@1"),
    ):
        lab.on(host, f"touch {mark}; {command}", check=False)
        await_refusal(lab, what, 5 if "kill" in command else 25)
        lab.on(host, f"rm {mark}; systemctl restart shop-web@1")
        wait("its answers", 60, lambda: all(send(one).status == 200 for one in lab.addresses))
    deploy(shop, START_SECONDS=15)
    lab.on(host, "systemctl restart --no-block shop-web@1")
    time.sleep(3)
    lab.kill(host)
    await_refusal(lab, "the death of its machine in a restart", 20, lab.others(host))
