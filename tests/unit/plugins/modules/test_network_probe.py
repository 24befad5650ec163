# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Both ends of the test of ports between machines, on loopback."""

from __future__ import annotations

import socket
import subprocess
import sys
from collections.abc import Iterator

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils import _port_probe
from ansible_collections.flotilla.cluster.plugins.module_utils._port_probe import Port


def bind(protocol: str, port: int = 0) -> socket.socket:
    one = socket.socket(socket.AF_INET, socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM)
    one.bind(("127.0.0.1", port))
    return one


def port_of(protocol: str, one: socket.socket) -> Port:
    return Port(protocol, *one.getsockname())


def leave_listener(ports: list[Port]) -> None:
    imports = f"import sys; sys.path[:] = {sys.path!r}; from {_port_probe.__name__} import Port, leave_listener"
    # as ssh does, this waits for whoever has the streams
    code = f"{imports}; leave_listener({ports!r}, 300)"
    subprocess.run([sys.executable, "-c", code], capture_output=True, timeout=120, check=True)


@pytest.fixture
def answering() -> Iterator[list[Port]]:
    with bind("tcp") as stream, bind("udp") as datagrams:
        ports = [port_of("tcp", stream), port_of("udp", datagrams)]
    leave_listener(ports)
    yield ports
    _port_probe.release(ports)


def test_each_port_gets_its_own_outcome(run_module, answering):
    with bind("tcp") as stream, bind("udp") as datagrams:
        targets = [port_of("tcp", stream), *answering, port_of("udp", datagrams)]
        outcomes = run_module("network_probe", targets=[one._asdict() for one in targets], seconds=2)["outcomes"]
    assert [one["error"] for one in outcomes] == ["Connection refused", "", "", "no answer"]
    assert {one["source"] for one in outcomes} == {"127.0.0.1"}


def test_only_questions_are_answered(answering):
    with bind("udp") as sender:
        for data in (b"other", _port_probe.ANSWER, _port_probe.ASK):
            sender.sendto(data, answering[1][1:])
        sender.settimeout(60)
        assert sender.recv(128) == _port_probe.ANSWER
        sender.settimeout(0.2)
        with pytest.raises(socket.timeout):
            sender.recv(128)


def test_a_udp_port_of_another_program_is_refused_and_a_tcp_port_left_to_it(run_module):
    with bind("tcp") as stream, bind("udp") as datagrams:
        stream.listen()
        assert not run_module("network_probe", listen=[port_of("tcp", stream)._asdict()]).get("failed")
        result = run_module("network_probe", listen=[port_of("udp", datagrams)._asdict()])
        assert result["failed"]
        assert f"UDP port {datagrams.getsockname()[1]}" in result["msg"]


def test_a_listener_makes_way_for_the_next_and_for_the_services(run_module, answering):
    leave_listener(answering)
    assert [one.error for one in _port_probe.try_ports(answering, 60)] == ["", ""]
    run_module("network_probe", release=[one._asdict() for one in answering])
    for one in answering:
        bind(one.protocol, one.port).close()
