# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""fleetd refuses what is past a limit before it spends time and memory on it."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shop import Shop, send

from flotilla.common import protocol
from flotilla.fleetd.api import bodies
from flotilla.fleetd.api.answers import ApiError
from flotilla.messages.secrets import NAMES_MAX
from flotilla.spec.request import REQUEST_LIST_MAX, REQUEST_TOKENS_MAX


@given(st.lists(st.text('a"\\,[{'), min_size=1))
def test_signs_inside_texts_are_not_counted(texts: list[str]) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(bodies, "REQUEST_TOKENS_MAX", 2 * len(texts))
        assert bodies.parse_large_json(json.dumps(texts).encode()) == texts
        with pytest.raises(ApiError):
            bodies.parse_large_json(json.dumps([*texts, 0]).encode())


def test_requests_with_too_many_values_are_refused(shop: Shop) -> None:
    def refusal(method: str, path: str, body: object) -> str:
        status, answer = send(shop, method, f"/applications/shop/{path}", body, protocol.OURS)
        return f"{status} {answer['error']['message']}"

    assert refusal("POST", "plan", [[]] * REQUEST_TOKENS_MAX).startswith("413 the body has more than 1000000 texts")
    assert refusal("POST", "plan", {"services": [0] * (REQUEST_LIST_MAX + 1)}).startswith('413 "services" has more')
    names = [f"A{number}" for number in range(NAMES_MAX + 1)]
    assert "give at most 1000 at a time" in refusal("PATCH", "secrets", {"generate": names})


def test_twenty_thousand_replicas_are_refused_however_they_are_spread(shop: Shop) -> None:
    names = [f"s{number}" for number in range(20)]

    def services(replicas: int) -> str:
        return ", ".join(f"{name}: {{image: x, scale: {replicas}}}" for name in names)

    shop.write(1, services(1000))
    assert "2000 to all together" in shop.refused("up")
    shop.up(1, services(0))
    assert "2000 to all together" in shop.refused("scale", *(f"{name}=1000" for name in names))
    assert "20000 replicas are too many: give 0 to 1000" in shop.refused("scale", "web=20000")
