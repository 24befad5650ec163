# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""etcd's messages between protobuf, its JSON and plain dictionaries. Pure.

Only the fields below exist: whatever else a client sends is dropped, so it never reaches etcd. The numbers are those of
etcd's api/etcdserverpb/rpc.proto and api/mvccpb/kv.proto. In a dictionary a value is an int, bool, bytes or str, a
dictionary, or a list of those. All functions raise ValueError for what is no such message.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

Message = dict[str, Any]

#: Bytes of a request, and its fields at any depth. A transaction with 128 operations has some 1,500.
MOST_BYTES, MOST_FIELDS = 1 << 20, 4096
ENUMS = {
    "Order": ("NONE", "ASCEND", "DESCEND"),
    "SortTarget": ("KEY", "VERSION", "CREATE", "MOD", "VALUE"),
    "Result": ("EQUAL", "GREATER", "LESS", "NOT_EQUAL"),
    "Target": ("VERSION", "CREATE", "MOD", "VALUE", "LEASE"),
    "Filter": ("NOPUT", "NODELETE"),
    "EventType": ("PUT", "DELETE"),
}
# Fields in the order of their numbers, as NAME or NAME:TYPE; the type is int unless it is given, * marks a list.
_SCHEMA = {
    "Empty": "",
    "Header": "cluster_id:uint member_id:uint revision raft_term:uint",
    "KeyValue": "key:bytes create_revision mod_revision version value:bytes lease",
    "Event": "type:EventType kv:KeyValue prev_kv:KeyValue",
    "RangeRequest": (
        "key:bytes range_end:bytes limit revision sort_order:Order sort_target:SortTarget serializable:bool"
        " keys_only:bool count_only:bool min_mod_revision max_mod_revision min_create_revision max_create_revision"
    ),
    "RangeResponse": "header:Header kvs:*KeyValue more:bool count",
    "PutRequest": "key:bytes value:bytes lease prev_kv:bool ignore_value:bool ignore_lease:bool",
    "PutResponse": "header:Header prev_kv:KeyValue",
    "DeleteRangeRequest": "key:bytes range_end:bytes prev_kv:bool",
    "DeleteRangeResponse": "header:Header deleted prev_kvs:*KeyValue",
    "RequestOp": (
        "request_range:RangeRequest request_put:PutRequest request_delete_range:DeleteRangeRequest"
        " request_txn:TxnRequest"
    ),
    "ResponseOp": (
        "response_range:RangeResponse response_put:PutResponse response_delete_range:DeleteRangeResponse"
        " response_txn:TxnResponse"
    ),
    "Compare": (
        "result:Result target:Target key:bytes version create_revision mod_revision value:bytes lease"
        " 64=range_end:bytes"
    ),
    "TxnRequest": "compare:*Compare success:*RequestOp failure:*RequestOp",
    "TxnResponse": "header:Header succeeded:bool responses:*ResponseOp",
    "WatchCreate": (
        "key:bytes range_end:bytes start_revision progress_notify:bool filters:*Filter prev_kv:bool watch_id"
    ),
    "WatchCancel": "watch_id",
    "WatchRequest": "create_request:WatchCreate cancel_request:WatchCancel progress_request:Empty",
    "WatchResponse": (
        "header:Header watch_id created:bool canceled:bool compact_revision cancel_reason:str 11=events:*Event"
    ),
    "LeaseGrantRequest": "TTL ID",
    "LeaseRequest": "ID keys:bool",
    "LeaseResponse": "header:Header ID TTL",
    "LeaseTimeToLiveResponse": "header:Header ID TTL grantedTTL keys:*bytes",
    "Member": "ID:uint name:str peerURLs:*str clientURLs:*str",
    "MemberListResponse": "header:Header members:*Member",
    "StatusResponse": "header:Header version:str",
    "HeaderResponse": "header:Header",
}
TOO_LARGE = "etcdserver: request is too large"
_DEEPEST = 16
_INTEGER = re.compile("-?[0-9]{1,20}")
_TOO_MANY = f"a request has more than {MOST_FIELDS} fields"


class _Field(NamedTuple):
    number: int
    name: str
    kind: str
    is_list: bool


def _fields(text: str) -> Iterator[_Field]:
    for position, word in enumerate(text.split(), 1):
        number, _equals, rest = word.rpartition("=")
        name, _colon, kind = rest.partition(":")
        yield _Field(int(number or position), name, kind.lstrip("*") or "int", kind.startswith("*"))


FIELDS = {kind: tuple(_fields(text)) for kind, text in _SCHEMA.items()}


def _varint(number: int) -> bytes:
    number, data = number % 2**64, bytearray()
    while number > 127:
        data.append(number & 127 | 128)
        number >>= 7
    return bytes([*data, number])


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    number = 0
    for index, byte in enumerate(data[at : at + 10]):
        number |= (byte & 127) << 7 * index
        if byte < 128:
            return number % 2**64, at + index + 1
    raise ValueError("a number has no end")


def _items(data: bytes) -> Iterator[tuple[int, int | bytes]]:
    at = 0
    while at < len(data):
        tag, at = _read_varint(data, at)
        number, at = _read_varint(data, at)
        if tag & 7 not in (0, 2) or (tag & 7 and at + number > len(data)):
            raise ValueError("a field is cut off, or has a type that etcd does not use")
        yield tag >> 3, data[at : at + number] if tag & 7 else number
        at += number if tag & 7 else 0


def _decoded(kind: str, raw: int | bytes, depth: int, allowance: Iterator[int]) -> object:
    if isinstance(raw, bytes) != (kind in ("bytes", "str", *FIELDS)):
        raise ValueError(f"a field of the type {kind} has another one")
    if isinstance(raw, bytes):
        return raw if kind == "bytes" else raw.decode() if kind == "str" else _decode(kind, raw, depth + 1, allowance)
    return bool(raw) if kind == "bool" else raw - 2**64 if kind == "int" and raw >= 2**63 else raw


def _count_field(allowance: Iterator[int]) -> None:
    if next(allowance, None) is None:
        raise ValueError(_TOO_MANY)


def _decode(kind: str, data: bytes, depth: int, allowance: Iterator[int]) -> Message:
    if depth > _DEEPEST:
        raise ValueError("it is nested too deeply")
    fields, message = {one.number: one for one in FIELDS[kind]}, Message()
    for number, raw in _items(data):
        _count_field(allowance)
        if (field := fields.get(number)) is None:
            continue
        if not field.is_list:
            message[field.name] = _decoded(field.kind, raw, depth, allowance)
        elif field.kind in ENUMS and isinstance(raw, bytes):  # packed, and all of their values take one byte
            for value in raw:
                _count_field(allowance)
                message.setdefault(field.name, []).append(value)
        else:
            message.setdefault(field.name, []).append(_decoded(field.kind, raw, depth, allowance))
    return message


def _check_size(data: bytes) -> None:
    if len(data) > MOST_BYTES:
        raise ValueError(TOO_LARGE)


def decode(kind: str, data: bytes) -> Message:
    """Return the request of this type that is in protobuf. It reads no field beyond the first MOST_FIELDS."""
    _check_size(data)
    return _decode(kind, data, 0, iter(range(MOST_FIELDS)))


def encode(kind: str, message: Mapping[str, Any]) -> bytes:
    """Return a message of this type in protobuf."""
    parts = []
    for field in (one for one in FIELDS[kind] if one.name in message):
        for value in message[field.name] if field.is_list else [message[field.name]]:
            if isinstance(value, int):
                parts += [_varint(field.number << 3), _varint(value)]
            else:
                data = encode(field.kind, value) if field.kind in FIELDS else value
                data = data.encode() if isinstance(data, str) else data
                parts += [_varint(field.number << 3 | 2), _varint(len(data)), data]
    return b"".join(parts)


def _read_integer(kind: str, value: object) -> int:
    """Return an integer of 64 bits, which JSON has as a number or as text. Raises TypeError."""
    text = str(int(value) if isinstance(value, float) and value.is_integer() else value)
    if not _INTEGER.fullmatch(text) or not 0 <= int(text) + (2**63 if kind == "int" else 0) < 2**64:
        raise TypeError
    return int(text)


def _from_json(kind: str, value: Any, depth: int) -> object:
    if kind in FIELDS:
        return from_json(kind, value, depth + 1)
    if kind in ENUMS and value in ENUMS[kind]:
        return ENUMS[kind].index(value)
    if kind not in ("bytes", "str", "bool"):
        return _read_integer(kind, value)
    if not isinstance(value, bool if kind == "bool" else str):
        raise TypeError
    if isinstance(value, str) and kind == "bytes":
        text = value.rstrip("=").replace("-", "+").replace("_", "/")  # protobuf's JSON takes both alphabets
        return base64.b64decode(text + "=" * (-len(text) % 4), validate=True)
    return value


def from_json(kind: str, data: Any, depth: int = 0) -> Message:
    """Return the message of this type that a JSON value is. As in etcd, names may also be in camel case."""
    if not isinstance(data, dict) or depth > _DEEPEST:
        raise ValueError(f"a {kind} is no JSON object, or is nested too deeply")
    given, message = {name.replace("_", "").lower(): value for name, value in data.items()}, Message()
    for field in FIELDS[kind]:
        if (value := given.get(field.name.replace("_", "").lower())) is not None:
            try:
                if field.is_list != isinstance(value, list):
                    raise TypeError
                values = [_from_json(field.kind, one, depth) for one in (value if field.is_list else [value])]
            except TypeError:
                raise ValueError(f"{field.name} has the wrong type") from None
            message[field.name] = values if field.is_list else values[0]
    return message


def decode_json(kind: str, data: bytes) -> Message:
    """Return the request of this type that is in a JSON text, whose size and values are counted before it is read."""
    _check_size(data)
    # one of these comes before each value, and none is in base64
    if sum(data.count(mark) for mark in b",[{") > MOST_FIELDS:
        raise ValueError(_TOO_MANY)
    try:
        return from_json(kind, json.loads(data.decode() or "{}"))
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def _to_json(kind: str, value: Any) -> object:
    if kind in FIELDS:
        return to_json(kind, value)
    if kind in ENUMS:
        return ENUMS[kind][value] if 0 <= value < len(ENUMS[kind]) else value
    return base64.b64encode(value).decode() if kind == "bytes" else value if kind == "bool" else str(value)


def to_json(kind: str, message: Mapping[str, Any]) -> dict[str, Any]:
    """Return a message of this type as etcd writes it in JSON."""
    return {
        one.name: [_to_json(one.kind, item) for item in value] if one.is_list else _to_json(one.kind, value)
        for one in FIELDS[kind]
        if (value := message.get(one.name)) is not None
    }
