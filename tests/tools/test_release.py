# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The collection and fleet are released together, under one version."""

from __future__ import annotations

from pathlib import Path

import yaml

import flotilla_fleet

ROOT = Path(__file__).resolve().parent.parent.parent


def test_fleet_has_the_version_of_the_collection() -> None:
    assert flotilla_fleet.__version__ == yaml.safe_load((ROOT / "galaxy.yml").read_text())["version"]
