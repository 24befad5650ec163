# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which units an operation on data has paused: a backup or a restore, which starts them again."""

from __future__ import annotations

from .. import etcd as e
from ..messages.protection import Protection
from .keys import Keys
from .model import decode_record


async def read_pause(client: e.Etcd, keys: Keys, application: str, unit: str) -> tuple[bool, e.Json]:
    """Return whether a unit is paused, and the comparison that this still holds. Raises EtcdError, RecordError."""
    kv = await client.get(key := keys.protection(application))
    operation = decode_record(Protection, key, kv.value).operation if kv else None
    return operation is not None and unit in operation.stopped, e.if_mod(key, kv.mod if kv else 0)
