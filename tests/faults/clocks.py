# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A time of day of its own for a process that runs, in whatever language it was written.

Programs read the clock with functions that the kernel maps into each process (vDSO). Here two of them are replaced in
one process, which no other notices. libfaketime does not reach Go programs, and others only when they start.
"""

import platform
import struct
from pathlib import Path

SUPPORTED = platform.machine() == "x86_64"

# At the end of the last page, which is empty: both functions, and the seconds that they add.
_CLOCK_GETTIME, _TIME, _SECONDS, _SIZE = 0, 0x18, 0x38, 0x40
_CODE = bytes.fromhex(
    "b8e4000000 0f05"  # clock_gettime(edi, rsi), as the kernel has it
    "85ff 750a"  # return, unless it is the time of day
    "488b0d26000000 48010e"  # *rsi += seconds
    "c3 0000"
    "b8c9000000 0f05"  # rax = time(rdi)
    "48030512000000"  # rax += seconds
    "4885ff 7403 488907"  # *rdi = rax, unless it is NULL
    "c3"
)
_REPLACED = {b"__vdso_clock_gettime": _CLOCK_GETTIME, b"__vdso_time": _TIME}


def _functions(image: bytes) -> dict[bytes, int]:
    """Names and places of what an ELF image has."""
    start, count = *struct.unpack_from("<Q", image, 32), *struct.unpack_from("<H", image, 56)
    headers = [struct.unpack_from("<IIQ", image, start + 56 * number) for number in range(count)]
    dynamic = next(offset for kind, _flags, offset in headers if kind == 2)
    tags: dict[int, int] = {}
    while tags.get(0) is None:
        tag, value = struct.unpack_from("<QQ", image, dynamic)
        tags[tag] = value
        dynamic += 16
    names, symbols = tags[5], tags[6]
    found = {}
    for place in range(symbols, names, 24):
        name, _kind, _section, value = struct.unpack_from("<IHHQ", image, place)
        found[image[names + name : image.index(b"\0", names + name)]] = value
    return found


def set_time(pid: int, seconds: float) -> None:
    """Let a process see the time of day so many seconds from now."""
    line = next(line for line in Path(f"/proc/{pid}/maps").read_text().splitlines() if line.endswith("[vdso]"))
    begin, end = (int(address, 16) for address in line.split()[0].split("-"))
    own = end - _SIZE
    with open(f"/proc/{pid}/mem", "r+b", buffering=0) as memory:

        def write(place: int, content: bytes) -> None:
            memory.seek(place)
            memory.write(content)

        write(own + _SECONDS, struct.pack("<q", round(seconds)))
        memory.seek(own)
        if memory.read(len(_CODE)) == _CODE:
            return
        write(own, _CODE)
        memory.seek(begin)
        functions = _functions(memory.read(end - begin))
        for name, code in _REPLACED.items():
            place = begin + functions[name]
            # jmp
            write(place, b"\xe9" + struct.pack("<i", own + code - place - 5))
