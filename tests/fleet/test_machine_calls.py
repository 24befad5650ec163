# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Calls to machines in JSON, and the call for unhealthy units, which fleetd answers itself."""

import asyncio
import json
from contextlib import closing
from pathlib import Path

import pytest

from flotilla.common import codec
from flotilla.fleetd.cluster import remote_exec
from flotilla.fleetd.host import supervisor_client
from flotilla.messages import machine_calls as calls
from flotilla.messages.machine_requests import SLOW_SECONDS, Image, MachineReport, MachineRequest

HEALTH = MachineRequest.of(calls.ListUnhealthyUnits())


def test_calls_keep_their_order_and_have_the_time_of_the_slowest() -> None:
    request = MachineRequest.of(calls.PullImages(("a",)), calls.InspectImages(("a",)), machines=["m"])
    assert calls.decode_request(json.loads(json.dumps(calls.encode_request(request), sort_keys=True))) == request
    assert request.seconds == SLOW_SECONDS


def test_results_have_the_types_of_their_calls() -> None:
    empty = MachineReport(results={name: kind.empty for name, kind in calls.CALLS.items()})
    for report in (empty, empty.with_result(calls.InspectImages, {"a": Image("1f", ports=("80/tcp",))})):
        assert calls.decode_report(json.loads(json.dumps(codec.encode(report)))) == report
    with pytest.raises(ValueError, match="fetch-images"):
        calls.decode_report({"results": {"fetch-images": "many"}})


@pytest.mark.parametrize(
    "data",
    [
        {"only_from_mars": True},
        {"calls": [{"name": "only_from_mars"}]},
        {"calls": [{"name": "list-resources", "only_from_mars": 1}]},
        {"calls": [{"name": "list-resources", "arguments": {"only_from_mars": 1}}]},
        {"calls": [{"name": "fetch-images", "arguments": {"images": [{"name": "a", "only_from_mars": 1}]}}]},
    ],
)
def test_unknown_calls_and_keys_are_refused(data: object) -> None:
    with pytest.raises(codec.UnknownKeyError, match="only_from_mars"):
        calls.decode_request(data)


@pytest.mark.parametrize("second", ["list-resources", "report-network"])
def test_calls_that_cannot_travel_together_are_refused(second: str) -> None:
    with pytest.raises(ValueError, match=f"{second}.*of its own"):
        calls.decode_request({"calls": [{"name": "list-resources"}, {"name": second}]})


@pytest.fixture
def socket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(supervisor_client, "CONTROL_SOCKET", str(tmp_path / "s"))
    return tmp_path / "s"


async def start_supervisor(socket: Path, line: bytes) -> asyncio.Server:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            await reader.readline()
            writer.write(line)
            await reader.read()

    return await asyncio.start_unix_server(serve, socket)


async def test_a_supervisor_that_restarts_is_waited_for(socket: Path) -> None:
    asking = asyncio.create_task(remote_exec._answer_in_fleetd(HEALTH))
    await asyncio.sleep(0.05)
    async with await start_supervisor(socket, b'{"unhealthy": ["web@1.service"], "of_a_later_version": 1}\n'):
        assert await asking == MachineReport().with_result(calls.ListUnhealthyUnits, ("web@1.service",))


@pytest.mark.parametrize("line", [b"", b"nonsense\n", b'{"error": "broken"}\n'])
async def test_silence_is_not_health(socket: Path, monkeypatch: pytest.MonkeyPatch, line: bytes) -> None:
    monkeypatch.setattr(supervisor_client, "SECONDS", 0.1)
    silent = MachineReport(errors=(supervisor_client.SILENT,))
    assert await remote_exec._answer_in_fleetd(HEALTH) == silent
    async with await start_supervisor(socket, line):
        assert await remote_exec._answer_in_fleetd(HEALTH) == silent


@pytest.mark.parametrize(
    "asked",
    [
        [calls.InspectImages(("a",))],
        [calls.FetchImages(()), calls.InspectImages(("a",))],
        [calls.ListResources()],
        [calls.ListResources(), calls.ProbeFirewall("a")],
    ],
)
async def test_the_supervisor_answers_a_deployment_unless_it_fails_or_others_travel_along(socket, monkeypatch, asked):
    monkeypatch.setattr(supervisor_client, "QUICK_SECONDS", 0.5)
    request = MachineRequest.of(*asked)
    report = MachineReport().with_result(calls.InspectImages, {"a": Image("1f")})
    assert await remote_exec._answer_in_fleetd(request) is None
    async with await start_supervisor(socket, json.dumps(codec.encode(report)).encode() + b"\n"):
        assert await remote_exec._answer_in_fleetd(request) == report
        assert await remote_exec._answer_in_fleetd(MachineRequest.of(calls.PullImages(("a",)), *request.calls)) is None
    for line in (b"", b'{"error": "the supervisor does not answer the calls inspect-images"}\n'):
        async with await start_supervisor(socket, line):
            assert await remote_exec._answer_in_fleetd(request) is None


async def test_fleetd_leaves_the_other_calls_to_the_process(socket: Path) -> None:
    passed_on = (calls.InspectImages, calls.ListResources)
    others = (kind for kind in calls.CALLS.values() if not kind.by_fleetd and kind not in passed_on)
    async with await start_supervisor(socket, b'{"volumes": ["data"]}\n'):
        for kind in others:
            assert await remote_exec._answer_in_fleetd(MachineRequest.of(object.__new__(kind))) is None, kind
