# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Neither a slow pattern nor long lines take fleetd's time or memory."""

import asyncio
import itertools
import json
from unittest.mock import AsyncMock, Mock

import pytest

from flotilla.fleetd.api import logs as api
from flotilla.fleetd.streams import logs
from flotilla.fleetd.streams.journal import ReadLogs
from flotilla.fleetd.streams.search import start_search
from flotilla.messages import stream_calls as calls

LONG = (1, "web", "1", "x" * 2**19)


@pytest.mark.parametrize("follows", [False, True])
async def test_a_slow_pattern_ends_while_the_loop_turns(follows: bool) -> None:
    async with asyncio.timeout(60), start_search(r"(\w+\s?)+!", 0.3, follows) as search:
        searching = asyncio.ensure_future(search([LONG]))
        await asyncio.sleep(0.01)
        assert not searching.done()
        with pytest.raises(OSError, match="simplify --grep"):
            await searching


async def test_a_search_that_follows_has_its_time_for_each_part() -> None:
    async with start_search("x*y", 0.2, follows=True) as search:
        for _part in range(60):
            assert await search([(1, "web", "1", "x" * 5000)]) == []


@pytest.mark.parametrize(
    ("pattern", "problem"), [("(?:y?){2000000000}", "too much memory"), ("x{99999999999}", "--grep is wrong")]
)
async def test_a_pattern_that_python_cannot_bear_is_named(pattern: str, problem: str) -> None:
    with pytest.raises(OSError, match=problem):
        async with start_search(pattern, 30, follows=False):
            pass


@pytest.mark.parametrize("is_searched_here", [False, True])
async def test_long_lines_of_a_tail_come_in_small_parts_or_are_refused(
    monkeypatch: pytest.MonkeyPatch, is_searched_here: bool
) -> None:
    async def read(count: int) -> list[int]:
        texts = itertools.chain(itertools.repeat(json.dumps([LONG]), count), ['{"now": 2}'])
        link.receive = AsyncMock(side_effect=((calls.OUTPUT, text) for text in texts))
        gatherer = logs.Gatherer(lambda _name: ReadLogs(), AsyncMock(return_value=link))
        visible = Mock(search=is_searched_here, apply=AsyncMock(side_effect=lambda part: part))
        return [len(part) async for part in api._read_past(gatherer, visible, {"a": "a"}, 1000)]

    link = Mock()
    monkeypatch.setattr(logs, "MOST_HELD", 4 * 2**20)
    assert await read(5) == [2, 2, 1]
    with pytest.raises(OSError, match="over 4 MiB: give a smaller --tail"):
        await read(100)
    assert link.receive.call_count == 9
