# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The advice that goes with etcd's errors."""

from __future__ import annotations

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._etcd import refusal


@pytest.mark.parametrize(
    "message",
    [
        "write tcp 127.0.0.1:40312->127.0.0.1:2379: write: broken pipe",
        "write tcp 127.0.0.1:40312->127.0.0.1:2379: write: connection reset by peer",
        "error reading from server: remote error: tls: unsupported certificate",
    ],
)
def test_a_gateway_that_its_member_hangs_up_on_is_not_blamed_on_quorum(message: str) -> None:
    assert "must allow client authentication" in refusal._fix(refusal.UNAVAILABLE, message)
