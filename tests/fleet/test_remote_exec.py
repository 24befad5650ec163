# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Questions to a machine by way of a real etcd; the programs that answer are scripts in PATH."""

import asyncio
import base64
import json
import re
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from support.commands import ROOT
from support.etcd import EtcdProcess
from support.wait import wait_async

from flotilla.etcd import Etcd, EtcdError, op_put
from flotilla.fleetd.api.applications import Applications
from flotilla.fleetd.api.guard import Guard
from flotilla.fleetd.api.registry import Registry
from flotilla.fleetd.cluster import remote_exec
from flotilla.fleetd.cluster.remote_exec import Answer, Executor, Request, RequestError, command, execute, run
from flotilla.messages.data_calls import ListBackups
from flotilla.messages.database_calls import SetPassword
from flotilla.messages.machine_calls import encode_request
from flotilla.messages.machine_requests import MachineRequest
from flotilla.runtime.rate_limit import RateLimit
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.store.files import Cipher, File
from flotilla.store.keys import Keys
from flotilla.store.model import Machine, encode_machine

ME = "a" * 32


@pytest.fixture
async def etcd(
    etcd_process: EtcdProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[tuple[Etcd, Keys]]:
    scripts = {"journalctl": "", "systemctl": "#!/bin/sh\necho $*\nexit 3\n"}
    for name, text in scripts.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    client, keys = Etcd([etcd_process.url]), Keys(f"/{tmp_path.name}/")
    executor = asyncio.create_task(Executor(client, keys, ME).run())
    await asyncio.sleep(0.1)
    yield client, keys
    executor.cancel()
    await asyncio.gather(executor, return_exceptions=True)
    await client.close()


async def whole(etcd: tuple[Etcd, Keys], request: Request) -> Answer:
    text, code = "", None
    async for answer in execute(*etcd, ME, request):
        text += answer.text
        code = answer.code
    return Answer(text, code)


async def test_a_status_is_masked_before_it_leaves_its_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "systemctl").write_text("#!/bin/sh\necho 'Status: its check exits with 1: canary/1'\nexit 3\n")
    (tmp_path / "systemctl").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(remote_exec, "CHUNK", 8)
    executor = Executor(None, Keys("/"), ME)
    executor.mask = lambda name, text: asyncio.sleep(0, text.replace("canary/1", f"a secret of {name}"))
    answers = [answer async for answer in executor._answers(Request("status", "u.service"), "1")]
    assert "".join(answer.text for answer in answers) == "Status: its check exits with 1: a secret of u.service\n"
    assert answers[-1].code == 3


async def test_status_and_its_exit_code(etcd: tuple[Etcd, Keys]) -> None:
    answer = await whole(etcd, Request("status", "u.service"))
    assert answer == Answer("status --full --no-pager -- u.service\n", 3)


@pytest.mark.parametrize(("status", "failure"), [(0, ""), (1, "{}\nbroken pipe")])
async def test_the_error_stream_spoils_no_report(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, status: int, failure: str
) -> None:
    (tmp_path / "systemd-run").write_text(f"#!/bin/sh\ncat >/dev/null; echo {{}}; echo broken pipe >&2; exit {status}")
    (tmp_path / "systemd-run").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert (await remote_exec.ask_this_machine(MachineRequest.of())).failure == failure


@pytest.mark.parametrize(
    ("call", "given"),
    [(SetPassword("shop-db@1.service", "shop/Secrets"), {"shop/Secrets": "{}"}), (ListBackups("shop/Secrets"), {})],
)
async def test_only_the_call_that_sets_a_password_gets_the_secrets(tmp_path, monkeypatch, etcd, call, given) -> None:
    (tmp_path / "systemd-run").write_text("#!/bin/sh\ncat")
    (tmp_path / "systemd-run").chmod(0o755)
    (tmp_path / "key").write_text("k" * 64)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(remote_exec, "Cipher", lambda: Cipher(tmp_path / "key"))
    client, keys = etcd
    await client.txn([], [op_put(keys.file("shop/Secrets"), remote_exec.Cipher().seal(File("shop/Secrets", b"{}")))])
    answer = await whole(etcd, Request("machine", "", body=json.dumps(encode_request(MachineRequest.of(call)))))
    assert json.loads(answer.text)["files"] == given


NODE = """#!{python}
import pathlib, sys, time
from flotilla.node import machine_request as node
def answer(*_arguments):
    with open("{folder}/runs", "a", buffering=1) as runs:
        print("begin", file=runs)
        while not pathlib.Path("{folder}/go").exists():
            time.sleep(0.02)
        print("end", file=runs)
    return node.MachineReport()
node.answer, node.RUNNING = answer, pathlib.Path("{folder}/lock")
node.machine_request(None, [])
"""


@pytest.mark.parametrize(("second", "order"), [("1", "begin end begin end"), ("2", "begin begin end end")])
async def test_a_request_that_a_new_fleetd_repeats_waits_for_its_first_run(tmp_path, monkeypatch, second, order):
    (tmp_path / "systemd-run").write_text(NODE.format(python=sys.executable, folder=tmp_path))
    (tmp_path / "systemd-run").chmod(0o755)
    (runs := tmp_path / "runs").touch()
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("PYTHONPATH", str(ROOT / "src"))
    request = Request("machine", "", body=json.dumps(encode_request(MachineRequest.of())))

    async def serve(number):
        return [answer.code async for answer in Executor(None, Keys("/"), ME)._answers(request, number)][-1]

    def has_second_come():
        waiting = re.search(rf"-> POSIX .*:{(tmp_path / 'lock').stat().st_ino} ", Path("/proc/locks").read_text())
        return waiting or runs.read_text().count("begin") == 2

    try:
        tasks = [asyncio.create_task(serve("1"))]
        await wait_async("the first run", 30, runs.read_text)
        tasks.append(asyncio.create_task(serve(second)))
        await wait_async("the second run", 30, has_second_come)
    finally:
        (tmp_path / "go").touch()
    assert (await asyncio.gather(*tasks), runs.read_text().split()) == ([0, 0], order.split())


def test_a_journal_is_followed_whatever_boot_the_sandbox_sees() -> None:
    assert "--merge" in command(Request("journal", "u.service", follow=True))
    assert "--merge" not in command(Request("journal", "u.service"))


async def test_who_stops_following_a_chatty_unit_leaves_no_process(tmp_path: Path, etcd: tuple[Etcd, Keys]) -> None:
    (tmp_path / "journalctl").write_text("#!/bin/sh\nexec yes line\n")
    answers = run(Request("journal", "u.service", follow=True))
    assert (await anext(answers)).text.startswith("line\nline\n")
    async with asyncio.timeout(5):
        await answers.aclose()


async def test_no_journal_passes_through_etcd(etcd: tuple[Etcd, Keys], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remote_exec, "FIRST_ANSWER_SECONDS", 1.0)
    with pytest.raises(EtcdError, match="did not answer"):
        await whole(etcd, Request("journal", "u.service"))


async def test_machines_that_are_asked_together_share_no_lease(etcd: tuple[Etcd, Keys]) -> None:
    """A machine answers under its request's lease. etcd 3.6 refuses that if the lease has keys of another user."""
    client, keys = etcd
    machines = [Machine(letter * 32, "192.0.2.1", {}, "boot") for letter in "bc"]
    await client.txn([], [op_put(keys.presence(one.id), encode_machine(one)) for one in machines])
    api = Applications(Registry(client, keys), None, Guard(None))
    asking = asyncio.create_task(api.ask_machines(MachineRequest.of()))
    try:
        async with asyncio.timeout(30):
            while len(requests := (await client.prefix(keys.all("ask"))).kvs) < 2:  # noqa: ASYNC110 (etcd has them)
                await asyncio.sleep(0.01)
    finally:
        await cancel_and_wait(asking)
    assert len({json.loads(one.value)["lease"] for one in requests}) == 2


def test_an_allowance() -> None:
    allowance = RateLimit(burst=100, rate=10)
    allowance.take(100, 0.0)
    assert allowance.wait(0.0) == 0
    allowance.take(30, 0.0)
    assert (allowance.wait(0.0), allowance.wait(2.0), allowance.wait(3.0)) == (3, 1, 0)
    allowance.take(100, 1000.0)
    assert allowance.wait(1000.0) == 0, "no more than the burst is saved up"
    allowance.take(10, 1000.0)
    assert allowance.wait(1000.0) == 1


async def test_a_machine_that_is_not_there(etcd: tuple[Etcd, Keys], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remote_exec, "FIRST_ANSWER_SECONDS", 0.3)
    with pytest.raises(EtcdError, match="did not answer"):
        async for _answer in execute(*etcd, "b" * 32, Request("status", "u.service")):
            pass


async def test_what_takes_long_is_not_taken_for_a_machine_that_is_gone(
    etcd: tuple[Etcd, Keys], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "systemctl").write_text("#!/bin/sh\nsleep 1.5\necho late\nexit 4\n")
    monkeypatch.setattr(remote_exec, "FIRST_ANSWER_SECONDS", 1.0)
    assert await whole(etcd, Request("restart", "u.service")) == Answer("late\n", 4)


@pytest.mark.parametrize("kind", ["ask", "answer"])
async def test_a_write_that_etcd_applies_twice_counts_once(etcd, tmp_path, monkeypatch, kind) -> None:
    """A slow disk makes the client send a write to the next member, and the first one applies it all the same."""
    (tmp_path / "systemctl").write_text(f"#!/bin/sh\necho run | tee -a {tmp_path}/runs\n")
    keys, txn = etcd[1], Etcd.txn

    async def write_twice(self, compares, success):
        if base64.b64decode(success[0]["requestPut"]["key"]).decode().startswith(keys.all(kind)):
            await txn(self, compares, success)
            await asyncio.sleep(0.5)
            await txn(self, compares, success)
            return await asyncio.sleep(0.5)
        return await txn(self, compares, success)

    monkeypatch.setattr(Etcd, "txn", write_twice)
    assert await whole(etcd, Request("start", "u.service")) == Answer("run\n", 0)
    assert (tmp_path / "runs").read_text() == "run\n"


async def test_a_request_is_not_served_again_after_a_broken_watch(etcd, tmp_path, monkeypatch) -> None:
    (tmp_path / "systemctl").write_text(f"#!/bin/sh\necho run >>{tmp_path}/runs\n")
    (client, keys), other, breaks = etcd, "b" * 32, asyncio.Queue()

    async def break_off(*_arguments):
        breaks.put_nowait(None)
        raise EtcdError("etcd broke the watch")
        yield

    record = {"what": "start", "unit": "u.service", "lease": "0"}
    await client.txn([], [op_put(keys.request(other, "1"), json.dumps(record))])
    monkeypatch.setattr(client, "watch", break_off)
    executor = asyncio.create_task(Executor(client, keys, other).run())
    try:
        async with asyncio.timeout(30):
            while len((await client.prefix(keys.answer(other, "1"))).kvs) < 2:
                await breaks.get()
            for _break in range(breaks.qsize() + 4):
                await breaks.get()
    finally:
        await cancel_and_wait(executor)
    assert (tmp_path / "runs").read_text() == "run\n"


async def test_garbage_questions_are_survived(etcd: tuple[Etcd, Keys]) -> None:
    client, keys = etcd
    for number, text in enumerate(["", "[]", "{}", '{"what": "status", "unit": 5, "lease": "x"}', "\x00"]):
        await client.txn([], [op_put(f"{keys.prefix}ask/{ME}/{number}", text)])
    assert (await whole(etcd, Request("status", "u.service"))).code == 3


@pytest.mark.parametrize(
    "request_",
    [
        Request("rm", "u.service"),
        Request("status", "-M x.service"),
        Request("status", "u.service; reboot"),
        Request("journal", "u.service", output="../x"),
        Request("journal", "u.service", lines=-1),
        Request("journal", "u.service", lines=10**9),
    ],
)
def test_only_the_few_allowed_programs_are_run(request_: Request) -> None:
    with pytest.raises(RequestError):
        command(request_)


async def test_an_answer_that_etcd_refuses_is_no_silence(
    etcd: tuple[Etcd, Keys], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def answer_at_length(*_arguments: object) -> AsyncIterator[Answer]:
        yield Answer("x" * 1_700_000, 0)

    monkeypatch.setattr(remote_exec, "run", answer_at_length)
    answer = await whole(etcd, Request("restart", "u.service"))
    assert (answer.code, "request is too large" in answer.text) == (1, True)
    assert "(restart) cannot be answered" in caplog.text
