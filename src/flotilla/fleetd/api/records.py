# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cluster record by record, as ``GET /records`` tells it to who shows it: without contents of units and files.

Thousands are sent to each client that comes, so they are not made into records of ``store.model`` on the way.
"""

from __future__ import annotations

import json
from collections.abc import Callable

from ...common.unit.file import requirements
from ...common.unit.option import UnitOption
from ...common.unit.progress import standing
from ...common.unit.records import Unit
from ...etcd import KV, WatchEvent
from ...messages.releases import Application
from ...store.keys import Keys
from ...store.model import decode_machine, decode_record
from ..leader import notices
from .answers import Json, filled, machine_json


def _machine(kv: KV) -> Json:
    return machine_json(decode_machine(kv.key, kv.key.rpartition("/")[2], kv.value))


def _unit(kv: KV) -> Json:
    unit = json.loads(kv.value)
    wants = any(section == "X-Fleet" and name == "Global" for section, name, _value in unit["options"])
    is_global = wants and requirements("", [UnitOption(*option) for option in unit["options"]]).is_global
    return filled({"desired": unit["desired"], "global": is_global})


def _target(kv: KV) -> Json:
    """``stuck``: no machine can take it, and waiting changes nothing."""
    target = json.loads(kv.value)
    machine, reason = target.get("machine", ""), target.get("reason", "")
    stuck = bool(reason) and Unit("", (), "", "", machine, reason).has_no_place
    return filled({"machine": machine, "moved": target.get("moved"), "reason": reason, "stuck": stuck})


def _state(kv: KV) -> Json:
    state = json.loads(kv.value)
    active, sub, error = state.get("active", ""), state.get("sub", ""), state.get("error", "")
    return filled({"active": active, "error": error, "standing": standing(active, sub, error), "sub": sub})


def _notices(kv: KV) -> Json:
    record = notices.decode(kv.value)
    told = [notices.show(notice) for notice in record.notices]
    return {"etcd": dict(record.etcd), "machines": dict(record.machines), "notices": told}


def _application(kv: KV) -> Json:
    """Return the number of the release that runs, or 0. The page reads ``/overview`` whenever this record comes."""
    return {"current": decode_record(Application, kv.key, kv.value).base[1]}


def _text(kv: KV) -> str:
    return kv.value.decode("utf-8", "replace")


_RECORDS: dict[str, Callable[[KV], Json | str]] = {
    "application": _application,
    "drain": _text,
    "metadata": _text,
    "notices": _notices,
    "presence": _machine,
    "state": _state,
    "target": _target,
    "unit": _unit,
}
KINDS = tuple(_RECORDS)


def record_json(keys: Keys, change: WatchEvent) -> Json | None:
    """A record as it is now, without ``record`` when it was removed; None for what is not shown, or cannot be read."""
    kind, machine, name = keys.split(change.key)
    if kind not in _RECORDS:
        return None
    line = filled({"kind": kind, "machine": machine, "name": name})
    try:
        return line if change.kv is None else line | {"record": _RECORDS[kind](change.kv)}
    except (ValueError, LookupError, TypeError, AttributeError):
        return None


def records_line(keys: Keys, changes: tuple[WatchEvent, ...]) -> bytes:
    """Records that have changed together as one line of JSON; an empty line for none."""
    records = [record for change in changes if (record := record_json(keys, change)) is not None]
    return json.dumps(records, separators=(",", ":"), ensure_ascii=False).encode() + b"\n" if records else b"\n"
