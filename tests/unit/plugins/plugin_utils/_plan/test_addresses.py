# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import address_of, in_url


@pytest.mark.parametrize(
    ("host", "variables", "address"),
    [
        ("a", {"etcd_address": "192.0.2.1", "ansible_host": "192.0.2.2"}, "192.0.2.1"),
        (
            "a",
            {"ansible_host": "192.0.2.2", "facts": {"default_address": "192.0.2.3"}},
            "192.0.2.2",
        ),
        (
            "a",
            {"ansible_host": "a.example", "facts": {"default_address": "192.0.2.3"}},
            "192.0.2.3",
        ),
        ("192.0.2.4", {}, "192.0.2.4"),
        ("a", {"ansible_host": "a.example", "facts": {"default_address": ""}}, ""),
        ("a", {"etcd_address": "", "ansible_host": "2001:db8::1"}, "2001:db8::1"),
        ("a", {"etcd_address": "2001:DB8:0::1"}, "2001:db8::1"),
        ("a", {"etcd_address": "A.example"}, "A.example"),
        ("a", {}, ""),
    ],
)
def test_address(host, variables, address):
    assert address_of(host, variables, "etcd_address", variables.get("facts")) == address


def test_in_url():
    assert [in_url("2001:db8::1"), in_url("192.0.2.1")] == ["[2001:db8::1]", "192.0.2.1"]
