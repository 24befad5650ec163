# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""When somebody who waits for units looks again."""

from __future__ import annotations

import json
import queue
import threading

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit import events


@pytest.mark.parametrize(("count", "at_once"), [(3, True), (100, False)])
def test_of_many_units_the_last_one_is_worth_a_look(monkeypatch, count, at_once):
    monkeypatch.setattr(events, "LINGER", 600)
    monkeypatch.setattr(events, "LINGER_MOST", 600)
    names = [f"web@{number}.service" for number in range(count)]
    news = queue.SimpleQueue()
    stream = events.Events((json.dumps({"kind": "state", "name": name}) for name in iter(news.get, None)), 600)
    waiter = threading.Thread(target=stream.pause, args=({*names, "machine"}, 600), daemon=True)
    waiter.start()
    news.put(names[0])
    waiter.join(30 if at_once else 0.5)
    assert waiter.is_alive() is not at_once
    for name in names[1:]:
        news.put(name)
    waiter.join(30)
    assert not waiter.is_alive()
    news.put(None)
