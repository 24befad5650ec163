# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When the supervisor has unused images removed."""

import asyncio
import os
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from flotilla.supervisor import host, images


@pytest.mark.parametrize(("free", "argument"), [(15, "--make-room"), (25, "--daily")])
def test_images_go_early_only_while_the_disk_fills(monkeypatch: pytest.MonkeyPatch, free: int, argument: str) -> None:
    monkeypatch.setattr(images, "LOOK_SECONDS", 0)
    monkeypatch.setattr(os, "statvfs", lambda _path: SimpleNamespace(f_bavail=free, f_blocks=100))
    monkeypatch.setattr(host, "run_outside", run := AsyncMock(side_effect=EOFError))  # which ends the loop
    with pytest.raises(EOFError):
        asyncio.run(images.prune_images(AsyncMock(root=AsyncMock(return_value="/var/lib/docker"))))
    assert run.call_args.args == (images.SCRIPT, argument)
