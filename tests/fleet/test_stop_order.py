# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order in which commands stop and start services that are on different machines."""

import asyncio
from typing import Any

import pytest
from fakes import FakeSystemd
from shop import Shop

APART = f"""
name: shop
services:
  db: {{image: db}}
  worker: {{image: worker, depends_on: [db]}}
x-flotilla:
  db: {{constraints: {{machine_id: {"a" * 32}}}}}
  worker: {{constraints: {{machine_id: {"b" * 32}}}}}
"""
DB, WORKER = "shop-db@1.service", "shop-worker@1.service"


@pytest.mark.parametrize(
    ("command", "call", "order"),
    [("stop", "stop", [WORKER, DB]), ("down", "stop", [WORKER, DB]), ("start", "start", [DB, WORKER])],
)
def test_dependants_stop_first_and_start_last(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, command: str, call: str, order: list[str]
) -> None:
    (shop.folder / "compose.yaml").write_text(APART)
    shop.ok("up")
    if command == "start":
        shop.ok("stop")
    done, act = [], getattr(FakeSystemd, call)

    async def delay_first(systemd: FakeSystemd, name: str) -> Any:
        await asyncio.sleep(1 if name == order[0] else 0)
        done.append(name)
        return await act(systemd, name)

    monkeypatch.setattr(FakeSystemd, call, delay_first)
    shop.ok(command)
    assert done == order
