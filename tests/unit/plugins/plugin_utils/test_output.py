# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Signs of life while a module runs."""

from __future__ import annotations

import queue
import threading
import types

from ansible_collections.flotilla.cluster.plugins.plugin_utils import _output

TASK = types.SimpleNamespace(name="install | Install packages", action="apt")


def test_a_long_task_is_reported_until_it_ends(monkeypatch):
    lines = queue.SimpleQueue()
    display = types.SimpleNamespace(display=lambda text, stderr: lines.put((text, stderr)))
    monkeypatch.setattr(_output, "Display", lambda: display)
    threads = threading.active_count()
    with _output.progress(TASK, {"inventory_hostname": "node-1"}):
        pass
    assert lines.empty()
    monkeypatch.setattr(_output, "PROGRESS_INTERVAL", 0.01)
    with _output.progress(TASK, {"inventory_hostname": "node-1"}):
        for text, stderr in (lines.get(timeout=60), lines.get(timeout=60)):
            assert text.endswith(" s: [node-1] Install packages")
            assert stderr
    assert threading.active_count() <= threads
