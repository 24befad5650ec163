# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The streams of ``flotilla``, through the API. What containers do with them is in tests/replicas/test_streams.py."""

import asyncio
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Coroutine, Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest
from api_server import UnixConnection
from ctl_runner import FLEET, killed
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.fleetd.api import streams
from flotilla.fleetd.streams import journal
from flotilla.messages import stream_calls as calls
from flotilla.runtime.link import Link, MachineCall, answer


@contextmanager
def start(*words: str, **pipes: Any) -> Iterator[subprocess.Popen[bytes]]:
    command, environment = [sys.executable, "-m", "flotilla.cli.flotilla.main", *words], {"PYTHONPATH": str(FLEET)}
    pipes = {**dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE), **pipes}
    with subprocess.Popen(command, env=os.environ | environment, **pipes) as process, killed(process):
        yield process


def serve(shop: Shop, work: Callable[[Link], Coroutine[Any, Any, int]]) -> list[Link]:
    """Have machines answer all streams like this; returns the list of those that are open."""
    links: list[Link] = []

    async def take(link: Link, _call: MachineCall) -> None:
        links.append(link)
        await answer(link, lambda: work(link))
        links.remove(link)

    shop.cluster.serve = take
    return links


async def echo(link: Link) -> int:
    while (message := await link.receive()) != (calls.INPUT, b""):
        if message[0] == calls.INTERRUPT:
            return 130
        await link.send(calls.OUTPUT, message[1])
    await link.send(calls.ERRORS, b"done")
    return 7


async def flood(link: Link) -> int:
    while True:
        await link.send(calls.OUTPUT, bytes(calls.CHUNK))


def write_journalctl(shop: Shop, monkeypatch: pytest.MonkeyPatch, script: str) -> None:
    (shop.folder / "journalctl").write_text(f"#!/bin/sh\n{script}\n")
    (shop.folder / "journalctl").chmod(0o755)
    monkeypatch.setenv("PATH", str(shop.folder), prepend=":")


def test_a_command_gets_all_input_and_gives_all_output_and_its_status(shop: Shop) -> None:
    shop.up(1)
    links, data = serve(shop, echo), os.urandom(20 * 2**20)
    with start("exec", "--index=2", "-e", "A=b", "-u", "www", "web", "cat", "-n") as process:
        assert (*process.communicate(data, SECONDS), process.returncode) == (data, b"done", 7)
    ((_machine, call),) = shop.cluster.streams
    command = calls.Command(("cat", "-n"), {"A": "b"}, "www")
    assert (call.unit, calls.decode_call(call.name, call.arguments)) == ("shop-web@2.service", calls.Exec(command))

    with start("run", "web") as process:
        wait("the stream", SECONDS, lambda: len(shop.cluster.streams) == 2)
        process.stdin.write(b"x")
        process.stdin.flush()
        assert process.stdout.read(1) == b"x"
        process.send_signal(signal.SIGINT)
        assert process.wait(SECONDS) == 130
    assert json.loads(shop.cluster.streams[-1][1].spec)["service"] == "shop-web"
    wait("the ends of the streams", SECONDS, lambda: not links)


def test_a_reader_that_stops_holds_up_nobody_and_one_that_vanishes_leaves_nothing(shop: Shop) -> None:
    shop.up(1)
    links = serve(shop, flood)
    with start("exec", "web", "yes") as process:
        process.stdout.read(1)
        wait("the stream to stand still", SECONDS, lambda: links[0]._writer.transport.get_write_buffer_size())
        assert "running" in shop.ok("ps")
        assert links[0]._writer.transport.get_write_buffer_size() < 4 * calls.CHUNK
        process.kill()
    wait("the end of the stream", SECONDS, lambda: not links)


def test_a_stream_that_cannot_be_or_breaks_off_says_why(shop: Shop) -> None:
    shop.up(1)

    def fail(*words: str) -> str:
        with start(*words, stdin=subprocess.DEVNULL) as process:
            said = process.communicate(timeout=SECONDS)[1].decode()
        assert process.returncode == 1, said
        return said

    assert "its services are: web" in fail("exec", "db")
    assert "no replica 3" in fail("exec", "--index=3", "web")
    assert "supervisor that does not answer" in fail("exec", "web")

    async def die(link: Link) -> int:
        link.close()
        await asyncio.Event().wait()
        return 0

    serve(shop, die)
    assert "core-" in fail("exec", "web")
    shop.cluster.silent = "abc"
    assert "does not answer: no connection" in fail("exec", "web")
    with closing(UnixConnection(shop.cluster.socket)) as connection:
        for headers, status in (({"Origin": "https://other.example"}, 403), ({}, 400)):
            connection.request("GET", "/fleet/v1/streams", headers=headers)
            assert ((response := connection.getresponse()).status, bool(response.read())) == (status, True)


def test_a_port_is_forwarded_for_several_connections(shop: Shop) -> None:
    shop.up(1)
    serve(shop, echo)
    with start("port-forward", "web", ":5432") as process:
        port = int(process.stdout.readline().split()[1].partition(b":")[2])
        with socket.create_connection(("127.0.0.1", port), SECONDS) as one:
            with socket.create_connection(("127.0.0.1", port), SECONDS) as other:
                other.sendall(b"other")
                other.shutdown(socket.SHUT_WR)
                assert (other.recv(9), other.recv(9)) == (b"other", b"")
            one.sendall(b"one")
            assert one.recv(9) == b"one"
        assert "cannot listen" in shop.refused("port-forward", "web", f"{port}:1")
    assert {call.arguments["port"] for _machine, call in shop.cluster.streams} == {5432}
    assert shop("port-forward", "web", "70000")[0] == 2


ENTRY = """__REALTIME_TIMESTAMP=1700000000000001
FLOTILLA_SERVICE=shop-web
MESSAGE=it says why
OBJECT_SYSTEMD_UNIT=shop-web@7.service
"""


def test_logs_come_from_all_machines_and_name_those_that_do_not_answer(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.up(1)
    write_journalctl(shop, monkeypatch, f"echo '{ENTRY}'")
    assert shop.ok("logs", "web") == "web-7  | it says why\n" * 3
    assert shop.ok("logs", "--tail=1", "--no-log-prefix", "-t").split(".")[1].startswith("000001")
    shop.cluster.silent = "b"
    said = shop.refused("logs", "--tail=all")
    assert said == "web-7  | it says why\n" * 2 + "the lines of core-b are missing: no connection\n"
    assert "its services are: web" in shop.refused("logs", "db")
    write_journalctl(shop, monkeypatch, "echo something else")
    assert "has printed what is no entry" in shop.refused("logs")


def test_a_followed_log_takes_in_a_machine_that_answers_again(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.up(1)
    write_journalctl(shop, monkeypatch, f"case $* in *--follow*) echo '{ENTRY}'; exec sleep 600;; esac")
    shop.cluster.silent = "b"
    with start("logs", "-f") as process:
        assert b"core-b" in process.stderr.readline()
        assert [process.stdout.readline() for _ in "ac"] == [b"web-7  | it says why\n"] * 2
        shop.cluster.silent = ""
        assert process.stdout.readline() == b"web-7  | it says why\n"


def test_a_search_that_does_not_end_is_ended(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.up(1)
    write_journalctl(shop, monkeypatch, "while :; do :; done")
    monkeypatch.setattr(journal, "GREP_SECONDS", 1)
    shop.cluster.silent = "bc"
    assert "simplify --grep" in shop.refused("logs", "--grep=a")


@pytest.mark.parametrize(("pause", "count"), [(0, 10_000), (0.3, 1)], ids=["long", "slow"])
def test_a_log_that_comes_in_pieces_is_whole(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, pause: float, count: int
) -> None:
    shop.up(1)
    monkeypatch.setattr(streams, "HEARTBEAT", 0.1)
    write_journalctl(shop, monkeypatch, f"sleep {pause}; for i in $(seq {count}); do echo '{ENTRY}'; done")
    assert shop.ok("logs", "--tail=all").count("web-7  | it says why\n") == 3 * count
