# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Both ends of the test of the tunnels' port, on loopback."""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
from collections.abc import Iterator

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils import _udp_probe


@pytest.fixture
def mute() -> Iterator[socket.socket]:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as one:
        one.bind(("127.0.0.1", 0))
        yield one


@pytest.fixture
def answering() -> Iterator[int]:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listener:
        listener.bind(("127.0.0.1", 0))
        end = threading.Event()
        thread = threading.Thread(target=_udp_probe.answer, args=(listener, 60, end.is_set))
        thread.start()
        yield listener.getsockname()[1]
        end.set()
        thread.join()


def target(name: str, port: int) -> dict[str, object]:
    return {"name": name, "address": "127.0.0.1", "port": port}


def test_only_machines_that_do_not_answer_are_named(run_module, answering, mute):
    assert run_module("network_probe", targets=[target("a", answering)])["silent"] == []
    port = mute.getsockname()[1]
    result = run_module("network_probe", targets=[target("a", answering), target("b", port)], seconds=1)
    assert (result["failed"], result["silent"]) == (True, ["b"])
    assert f"does not reach b (127.0.0.1, UDP port {port}):" in result["msg"]


def test_only_questions_are_answered(answering, mute):
    mute.settimeout(10)
    for data in (b"other", _udp_probe.ANSWER + b"1", _udp_probe.ASK + b"2"):
        mute.sendto(data, ("127.0.0.1", answering))
    assert mute.recv(128) == _udp_probe.ANSWER + b"2"


def test_a_port_of_another_program_is_refused(run_module, mute):
    result = run_module("network_probe", listen=mute.getsockname()[1])
    assert result["failed"]
    assert result["msg"].endswith("set another network_port")


def test_a_listener_outlives_its_module_and_makes_way_for_the_next(mute):
    port = mute.getsockname()[1]
    mute.close()
    code = f"import sys; sys.path[:] = {sys.path!r}; import {_udp_probe.__name__} as p; p.leave_listener({port}, 30)"
    try:
        for _run in range(2):
            # as ssh does, this waits for whoever has the streams
            subprocess.run([sys.executable, "-c", code], capture_output=True, timeout=20, check=True)
            assert _udp_probe.silent_targets({("127.0.0.1", port): "a"}, 10) == {}
    finally:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
            sender.sendto(_udp_probe.QUIT, ("127.0.0.1", port))
    assert _udp_probe.silent_targets({("127.0.0.1", port): "a"}, 0.3)
