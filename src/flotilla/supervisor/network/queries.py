# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which DNS messages the resolver takes from containers, and how many. Pure.

dnspython reads whatever is valid, such as thousands of records with compressed names. So it gets only what has the
form of a plain query (RFC 1035, section 4.1, and RFC 6891, section 6.1.2), and so do the servers of other names.
"""

from __future__ import annotations

import struct

#: Queries of one container at once, and then a second.
BURST, RATE = 2000, 1000
#: Bytes of a query. One with the longest name, and with padding as RFC 8467 advises, has 468.
MOST_BYTES = 512
FORMAT_ERROR, NOT_IMPLEMENTED = 1, 4

_HEADER = struct.Struct("!6H")
_QUESTION_END = struct.Struct("!HH")
#: The record of EDNS: an empty name and its type, the size of answers, code and version, flags, the options' length.
_EDNS = struct.Struct("!3sHHHH")
_EDNS_BEGINNING, _DNSSEC_OK = b"\0\0\x29", 0x8000
_RESPONSE, _OPCODE, _RECURSION_DESIRED, _AUTHENTIC_DATA, _CHECKING_DISABLED = 0x8000, 0x7800, 0x100, 0x20, 0x10
_INTERNET = 1
#: Types that are no records: EDNS, keys and signatures of transactions, and transfers of zones and mailboxes.
_NO_RECORDS = (41, *range(249, 255))


class NoQueryError(Exception):
    """A message is no plain query. ``response`` is what its sender gets, b"" for nothing."""

    def __init__(self, response: bytes = b"") -> None:
        super().__init__()
        self.response = response


def _refuse(data: bytes, code: int) -> NoQueryError:
    number, flags, *_counts = _HEADER.unpack_from(data)
    return NoQueryError(_HEADER.pack(number, _RESPONSE | flags & (_OPCODE | _RECURSION_DESIRED) | code, 0, 0, 0, 0))


def _find_end_of_question(data: bytes) -> int:
    """Return the offset after the first question. Raises NoQueryError if its name is cut off, long or compressed."""
    at = _HEADER.size
    while at < len(data) and 0 < data[at] < 64:
        at += 1 + data[at]
    if at + 1 + _QUESTION_END.size > len(data) or data[at] or at - _HEADER.size >= 255:
        raise _refuse(data, FORMAT_ERROR)
    return at + 1 + _QUESTION_END.size


def _strip_options(data: bytes, at: int) -> bytes:
    """Return the record of EDNS that fills a message from an offset on, without options. Raises NoQueryError."""
    if len(data) >= at + _EDNS.size:
        beginning, payload, _version, flags, length = _EDNS.unpack_from(data, at)
        if beginning == _EDNS_BEGINNING and at + _EDNS.size + length == len(data):
            return _EDNS.pack(beginning, payload, 0, flags & _DNSSEC_OK, 0)
    raise _refuse(data, FORMAT_ERROR)


def clean_query(data: bytes) -> bytes:
    """Return a query for one name with only its id, its question, and the flags and size that shape the answer.

    Raises NoQueryError for every other message: a response, an update, a transfer, or one of another size or form.
    """
    if len(data) < _HEADER.size or int.from_bytes(data[2:4]) & _RESPONSE:
        raise NoQueryError
    number, flags, *counts = _HEADER.unpack_from(data)
    if flags & _OPCODE:
        raise _refuse(data, NOT_IMPLEMENTED)
    if len(data) > MOST_BYTES or counts not in ([1, 0, 0, 0], [1, 0, 0, 1]):
        raise _refuse(data, FORMAT_ERROR)
    end = _find_end_of_question(data)
    kind, network = _QUESTION_END.unpack_from(data, end - _QUESTION_END.size)
    if kind in _NO_RECORDS or network != _INTERNET:
        raise _refuse(data, NOT_IMPLEMENTED)
    if not counts[3] and end != len(data):
        raise _refuse(data, FORMAT_ERROR)
    header = _HEADER.pack(number, flags & (_RECURSION_DESIRED | _AUTHENTIC_DATA | _CHECKING_DISABLED), *counts)
    return header + data[_HEADER.size : end] + (_strip_options(data, end) if counts[3] else b"")
