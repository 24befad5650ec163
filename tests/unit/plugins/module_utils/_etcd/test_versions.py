# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common import etcd_versions as versions


@pytest.mark.parametrize(
    ("text", "numbers"),
    [
        ("3.6.14", (3, 6, 14)),
        ("v3.7.1", (3, 7, 1)),
        ("3.4.23-4+b4", (3, 4, 23)),
        ("3.5.30+dfsg-2", (3, 5, 30)),
        ("3.6", (3, 6, 0)),
        ("3.6.0-rc.1", (3, 6, 0)),
        ("", None),
        ("new", None),
        ("3", None),
        ("3.6.14.1x", (3, 6, 14)),
    ],
)
def test_versions_are_read(text, numbers):
    assert versions.parse(text) == numbers


@pytest.mark.parametrize("version", ["3.5.37", "3.6.18", "3.6.19", "3.7.5", "3.8.0", "4.0.0", "unknown"])
def test_safe_versions_get_no_warning(version):
    assert versions.floor_warning(version) == ""


@pytest.mark.parametrize(
    ("version", "floor"),
    [("3.4.23-4+b4", "3.5.37"), ("3.5.36-2", "3.5.37"), ("3.6.17", "3.6.18"), ("3.7.4", "3.7.5"), ("3.3.25", "3.5.37")],
)
def test_others_are_warned_of(version, floor):
    warning = versions.floor_warning(version)
    assert warning.startswith(f"etcd {version} is older than {floor}: it may revoke leases")
    assert f"run etcd_upgrade.yml -e etcd_source=release -e etcd_release_version={floor}" in warning


def test_the_warning_asks_for_a_sum_only_if_the_upgrade_needs_one(monkeypatch):
    monkeypatch.setitem(versions.FLOORS, "3.6", "3.6.99")
    assert versions.floor_warning("3.6.1").endswith(
        "=3.6.99 -e etcd_release_sha256=SUM, from that release's SHA256SUMS."
    )
    monkeypatch.setitem(versions.FLOORS, "3.6", versions.DEFAULT)
    assert versions.floor_warning("3.6.1").endswith(f"etcd_release_version={versions.DEFAULT}.")


def test_every_sum_is_one_and_every_default_has_one():
    assert all(len(digest) == 64 and int(digest, 16) for digest in versions.ARCHIVES.values())
    assert len(set(versions.ARCHIVES.values())) == len(versions.ARCHIVES)
    for architecture in ("amd64", "arm64"):
        assert versions.archive_sum(versions.DEFAULT, architecture)
    assert max((one for one, _ in versions.ARCHIVES if one.startswith("3.6.")), key=versions.parse) == versions.DEFAULT


@pytest.mark.parametrize(
    ("version", "flag", "words"),
    [
        ("3.4.23", "max-requst-bytes", "no etcd from 3.4 to 3.7 knows: did you mean max-request-bytes?"),
        ("3.4.23", "zzz", "no etcd from 3.4 to 3.7 knows: correct it or leave it out"),
        ("3.4.23", "tls-min-version", "which etcd knows from 3.5 on, not 3.4.23"),
        ("3.5.33", "feature-gates", "which etcd knows from 3.6 on, not 3.5.33"),
        ("3.6.14", "enable-v2", "which etcd knows up to 3.5, not 3.6.14: write nothing: the v2 API is gone"),
        (
            "3.7.1",
            "experimental-initial-corrupt-check",
            "up to 3.6, not 3.7.1: write feature-gates: InitialCorruptCheck",
        ),
        ("3.7.1", "experimental-compaction-batch-limit", "not 3.7.1: write compaction-batch-limit"),
        ("3.7.1", "proxy", "up to 3.5, not 3.7.1: leave it out"),
        ("3.6.14", "data-dir", "which role etcd sets: use its own variable"),
        ("", "max-requst-bytes", "did you mean max-request-bytes?"),
        ("3.6.14", "--max-wals", "write max-wals, as role etcd puts the dashes before it"),
    ],
)
def test_options_that_a_version_does_not_know(version, flag, words):
    (problem,) = versions.flag_problems(version, {flag: "x"})
    assert problem.startswith(f"etcd_extra_flags has {flag}")
    assert words in problem


def test_options_that_it_knows():
    assert versions.flag_problems("3.4.23", ["enable-v2", "max-request-bytes", "snapshot-count"]) == []
    assert versions.flag_problems("3.6.14", ["experimental-initial-corrupt-check", "feature-gates"]) == []
    # this table may be older than etcd; what it lacks there is for etcd to refuse
    assert versions.flag_problems("3.9.0", ["feature-gates"]) == []
