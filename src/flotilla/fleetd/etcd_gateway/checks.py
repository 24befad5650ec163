# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The values that a request may have. Pure.

etcd trusts its clients with more than it should, and all machines depend on it. So each field needs a rule here: one
that is only in the schema is refused.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from ... import etcd as e
from .namespace import RefusalError
from .protobuf import ENUMS, FIELDS, MOST_BYTES, Message

LONGEST_KEY, LONGEST_LEASE = 4096, 7 * 86400


class Rule(NamedTuple):
    """``wanted`` says in words what ``allows`` takes. It follows "give"."""

    allows: Callable[[Any], bool]
    wanted: str


def _between(least: int, most: int) -> Rule:
    return Rule(lambda value: least <= value <= most, f"a number from {least} to {most}")


def _up_to(size: int) -> Rule:
    return Rule(lambda value: len(value) <= size, f"at most {size} bytes")


def _one_of(enum: str) -> Rule:
    return Rule(lambda value: 0 <= value < len(ENUMS[enum]), f"one of {', '.join(ENUMS[enum])}")


_COUNT, _NUMBER, _VALUE = _between(0, 2**63 - 1), _between(-(2**63), 2**63 - 1), _up_to(MOST_BYTES)
_FLAG = Rule(lambda value: isinstance(value, bool), "true or false")
_MESSAGE = Rule(lambda value: isinstance(value, dict), "a message")
_KEYS = dict.fromkeys(("key", "range_end"), _up_to(LONGEST_KEY))
_COMPARED = {**dict.fromkeys(("version", "create_revision", "mod_revision", "lease"), _NUMBER), "value": _VALUE}
_OPERATIONS = dict.fromkeys(("request_range", "request_put", "request_delete_range", "request_txn"), _MESSAGE)
_OF_WATCHES = dict.fromkeys(("create_request", "cancel_request", "progress_request"), _MESSAGE)
#: By the type of a message and the name of a field. Whose a key or a lease is, the namespace decides.
RULES: Mapping[str, Mapping[str, Rule]] = {
    "Empty": {},
    "RangeRequest": {
        **_KEYS,
        **dict.fromkeys(("limit", "revision", "min_mod_revision", "max_mod_revision"), _COUNT),
        **dict.fromkeys(("min_create_revision", "max_create_revision"), _COUNT),
        **dict.fromkeys(("serializable", "keys_only", "count_only"), _FLAG),
        "sort_order": _one_of("Order"),
        "sort_target": _one_of("SortTarget"),
    },
    "PutRequest": {
        "key": _KEYS["key"],
        "value": _VALUE,
        "lease": _COUNT,
        **dict.fromkeys(("prev_kv", "ignore_value", "ignore_lease"), _FLAG),
    },
    "DeleteRangeRequest": {**_KEYS, "prev_kv": _FLAG},
    "RequestOp": _OPERATIONS,
    "Compare": {**_KEYS, **_COMPARED, "result": _one_of("Result"), "target": _one_of("Target")},
    "TxnRequest": dict.fromkeys(("compare", "success", "failure"), _MESSAGE),
    "WatchCreate": {
        **_KEYS,
        **dict.fromkeys(("start_revision", "watch_id"), _COUNT),
        **dict.fromkeys(("progress_notify", "prev_kv"), _FLAG),
        "filters": _one_of("Filter"),
    },
    "WatchCancel": {"watch_id": _NUMBER},
    "WatchRequest": _OF_WATCHES,
    "LeaseGrantRequest": {
        "TTL": Rule(_between(0, LONGEST_LEASE).allows, f"0 to {LONGEST_LEASE} seconds, as more is too long"),
        "ID": Rule(lambda value: value == 0, "none, as the id of a lease cannot be chosen"),
    },
    "LeaseRequest": {"ID": _NUMBER, "keys": _FLAG},
}
#: Fields of which a message has only one, and whether it must have one.
_CHOICES = {"RequestOp": (_OPERATIONS, True), "WatchRequest": (_OF_WATCHES, True), "Compare": (_COMPARED, False)}
_NO_RULE = Rule(lambda _value: False, "none, as applications cannot use it")


def check_request(kind: str, message: Message) -> None:
    """Raise RefusalError unless each field of a decoded message of this type, at any depth, has a value of RULES."""
    choices, is_required = _CHOICES.get(kind, ({}, False))
    if not is_required <= len(message.keys() & choices.keys()) <= 1:
        raise RefusalError(e.INVALID, f"a {kind} takes one of {', '.join(choices)}")
    for field in (one for one in FIELDS[kind] if one.name in message):
        rule = RULES.get(kind, {}).get(field.name, _NO_RULE)
        for value in message[field.name] if field.is_list else [message[field.name]]:
            if not rule.allows(value):
                seen = f"{len(value)} bytes" if isinstance(value, bytes) else value
                raise RefusalError(e.INVALID, f"{field.name} of a {kind} is {seen}: give {rule.wanted}")
            if field.kind in FIELDS:
                check_request(field.kind, value)
