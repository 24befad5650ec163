# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Clients of PostgreSQL that record what was acknowledged, when, and by which server."""

import contextlib
import itertools
import socket
import struct
import threading
import time
from typing import NamedTuple


class Connection(contextlib.AbstractContextManager):
    """Speaks as much of PostgreSQL's protocol as simple queries to a trusting server need. Raises OSError."""

    def __init__(self, address, port, seconds):
        self._socket = socket.create_connection((address, port), seconds)
        self._answers = self._socket.makefile("rb")
        login = struct.pack("!I", 3 << 16) + b"user\0postgres\0\0"
        try:
            self._exchange(b"", login)
        except OSError:
            self.__exit__()
            raise

    def __exit__(self, *_exception):
        self._answers.close()
        self._socket.close()

    def _exchange(self, kind, content):
        self._socket.sendall(kind + struct.pack("!I", len(content) + 4) + content)
        rows = []
        while len(head := self._answers.read(5)) == 5:
            body = self._answers.read(int.from_bytes(head[1:]) - 4)
            # a wait for the standby that is ended gives only a warning, which is no acknowledgement
            if head[:1] in b"EN":
                raise OSError(body.decode(errors="replace"))
            if head[:1] == b"D":
                rows.append(body[6:].decode())
            if head[:1] == b"Z":
                return rows
        raise OSError("the server has closed the connection")

    def ask(self, statement):
        """Return the one column of each row."""
        return self._exchange(b"Q", statement.encode() + b"\0")


class Commit(NamedTuple):
    """``server`` is when the server that has acknowledged it was started."""

    row: int
    sent: float
    acknowledged: float
    server: float


class Committers(contextlib.AbstractContextManager):
    """A client for each host's proxy, so that one of them still reaches a database that is cut off."""

    def __init__(self, addresses, port):
        self.commits, self._rows, self._end = [], itertools.count(), threading.Event()
        self._threads = [threading.Thread(target=self._write, args=(address, port)) for address in addresses]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_exception):
        self._end.set()
        for thread in self._threads:
            thread.join()

    def _write(self, address, port):
        while not self._end.wait(0.2):
            with contextlib.suppress(OSError), Connection(address, port, 2) as connection:
                while not self._end.wait(0.05):
                    row, sent = next(self._rows), time.monotonic()
                    started = "extract(epoch FROM pg_postmaster_start_time())"
                    (server,) = connection.ask(f"INSERT INTO ledger VALUES ({row}) RETURNING {started}")
                    self.commits.append(Commit(row, sent, time.monotonic(), float(server)))

    def list_second_writers(self):
        """Return the commits that a server has taken after a later one had acknowledged any."""
        first = {}
        for commit in sorted(self.commits, key=lambda commit: commit.acknowledged):
            first.setdefault(commit.server, commit.acknowledged)
        return [one for one in self.commits if any(one.server < later and one.sent > at for later, at in first.items())]

    def measure_gap(self, since):
        """Return the longest time without an acknowledgement."""
        times = sorted(commit.acknowledged for commit in self.commits if commit.acknowledged > since)
        return max(later - earlier for earlier, later in itertools.pairwise([since, *times]))
