# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The variables that a git job was given."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from flotilla.deploy import git_compose


def test_a_job_of_version_2_with_firewall_enabled_still_deploys(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    commits: list[str] = []
    monkeypatch.setattr(git_compose, "Application", lambda sources: sources)
    monkeypatch.setattr(
        git_compose, "apply", lambda _what, _cluster, options, _observer: commits.append(options.commit)
    )
    no_cluster: Any = None
    variables = {"compose": "compose.yml", "service_group": "shop", "firewall_enabled": True}
    git_compose.deploy_compose(no_cluster, variables, tmp_path, "abc")
    assert commits == ["abc"]
