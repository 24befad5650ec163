# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An asynchronous client of etcd v3 over its JSON gateway (``/v3/``), with what fleetd needs of it and no more."""

from .batches import *  # noqa: F403
from .client import *  # noqa: F403
from .listings import *  # noqa: F403
from .messages import *  # noqa: F403
