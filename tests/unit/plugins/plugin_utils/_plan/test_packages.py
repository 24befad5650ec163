# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How role bootstrap brings packages, and a Python, to a host."""

from __future__ import annotations

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import look, packages
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host


@pytest.mark.parametrize(
    ("seen", "check_mode", "by", "update_lists"),
    [
        ({"apt_cache_age": 100}, False, "apt", False),
        ({"apt_cache_age": 101}, False, "apt", True),
        ({"apt_cache_age": None}, False, "apt", True),
        ({"apt_cache_age": 1}, True, "simulated", False),
        ({"apt_cache_age": 1, "packages": {"python3-apt": "2"}}, True, "apt", False),
        ({"package_format": "rpm"}, True, "package", False),
    ],
)
def test_how_packages_are_installed(seen, check_mode, by, update_lists):
    one = host(1, seen, bootstrap_packages=["jq"], bootstrap_apt_cache_valid=100)
    plan = packages.plan_packages(one, cluster(one, check_mode=check_mode), Memory())
    assert (plan.missing, plan.by, plan.update_lists) == (["jq"], by, update_lists)


def test_what_was_installed_is_known_without_a_second_look():
    before = {"role": "etcd", "host": {"arch": "x86_64", "packages": {"jq": "1.5", "tree": "2"}}}
    said = "Unpacking curl (7) ...\nSetting up jq (1.6-2) ...\r\nSetting up libjq1:amd64 (1:1.6~b) ...\n"
    after = look.with_installed(before, [{"skipped": True}, {"stdout": said}, {"host": {"packages": {"etcd": "3"}}}])
    known = {"jq": "1.6-2", "tree": "2", "libjq1": "1:1.6~b", "etcd": "3"}
    assert after == {"role": "etcd", "host": {"arch": "x86_64", "packages": known}}
