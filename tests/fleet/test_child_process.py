# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What goes to ``systemd-run --pipe`` is sockets, as SELinux lets D-Bus pass on no pipe of a service."""

import asyncio
import os
from contextlib import aclosing

import pytest
from support.wait import wait_async

from flotilla.fleetd.cluster import remote_exec
from flotilla.fleetd.streams.processes import start_process
from flotilla.runtime.child_process import start_child
from flotilla.runtime.socket_run import run_on_socket
from flotilla.supervisor import host

NO_PIPES = "for number in 0 1 2; do test ! -p /proc/$$/fd/$number || exit 9; done"
LARGE = "x" * 2**21


async def test_a_stream_gets_all_input_and_gives_all_output():
    async with start_process(["sh", "-c", f"{NO_PIPES}; cat; echo said >&2; exit 3"], has_input=True) as process:
        process.input.write(LARGE.encode())
        process.input.write_eof()
        found = await asyncio.gather(process.output.read(), process.errors.read(), process.wait())
    assert found == [LARGE.encode(), b"said\n", 3]


async def test_no_socket_stays_open_after_a_failure_or_a_kill():
    before = len(os.listdir("/proc/self/fd"))
    with pytest.raises(FileNotFoundError):
        await start_child(["/nonexistent"], has_input=True)
    async with start_process(["yes"], has_input=True) as process:
        process.input.write(LARGE.encode())
        assert await process.output.readline() == b"y\n"
    await asyncio.sleep(0.1)
    assert len(os.listdir("/proc/self/fd")) <= before


async def leave_a_stream(words):
    async with start_process(words) as process:
        await process.output.readline()


async def leave_a_request(_words):
    async with aclosing(remote_exec.run(remote_exec.Request("machine", ""), data=b"{}")) as answers:
        await anext(answers)


@pytest.mark.parametrize("leave", [leave_a_stream, leave_a_request])
async def test_a_unit_that_outlasts_its_starter_is_neither_awaited_nor_disturbed(tmp_path, monkeypatch, leave):
    """As with ``systemd-run --pipe``, another process has the streams. A restart of fleetd must not wait for it."""
    go, done = tmp_path / "go", tmp_path / "done"
    unit = f"echo begun; until test -e {go}; do sleep 0.1; done; seq 500000 && seq 500000 >&2 && touch {done}"
    words, before = ["sh", "-c", f"({unit}) & wait"], len(os.listdir("/proc/self/fd"))
    monkeypatch.setattr(remote_exec, "command", lambda *_arguments: words)
    try:
        async with asyncio.timeout(20):
            await leave(words)
    finally:
        go.touch()
    await wait_async("the unit's end", 20, lambda: done.exists() and len(os.listdir("/proc/self/fd")) <= before)


async def test_the_supervisor_gets_the_output_or_the_errors_of_a_unit(tmp_path, monkeypatch):
    (program := tmp_path / "systemd-run").write_text(f'#!/bin/sh\n{NO_PIPES}; shift 6; exec "$@"')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    assert await host.run_outside("echo", "done") == "done\n"
    with pytest.raises(OSError, match=r"^sh failed: no room$"):
        await host.run_outside("sh", "-c", "echo no room >&2; false")


def test_a_program_is_run_without_asyncio():
    script = f"{NO_PIPES}; wc -c; echo said >&2; exit 3"
    assert run_on_socket(["sh", "-c", script], LARGE, merges_errors=True) == (3, f"{len(LARGE)}\nsaid\n")
    assert run_on_socket(["false"], LARGE) == (1, "")
