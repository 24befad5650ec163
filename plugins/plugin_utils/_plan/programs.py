# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What services need of a host's layout."""

from __future__ import annotations

import typing as t

from ...module_utils._common.layout import BUNDLE_VERSION, Layout


def reads(layout: Layout) -> list[str]:
    """Return the option ``reads`` of a service that restarts for a new bundle."""
    return [BUNDLE_VERSION] * layout.has_bundle


def profile(layout: Layout) -> list[dict[str, t.Any]]:
    """Return the file by which people's shells find the commands, where these need one."""
    text = f'# Written by flotilla.cluster\nexport PATH="{layout.search_path("$PATH")}"\n'
    return [{"path": "/etc/profile.d/flotilla-path.sh", "content": text, "restart": False}] * layout.below_opt
