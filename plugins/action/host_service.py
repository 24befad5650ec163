# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The controller's side of ``flotilla.cluster.host_service``; its options are documented there."""

from __future__ import annotations

from ..plugin_utils._output import ProgressAction


class ActionModule(ProgressAction):
    """Runs the module, and reports progress while it waits."""
