# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The controller's side of ``flotilla.cluster.cloud_config_apply``; its options are documented there."""

from __future__ import annotations

from . import cloud_config


class ActionModule(cloud_config.ActionModule):
    """Runs the module with MAC addresses in one spelling."""
