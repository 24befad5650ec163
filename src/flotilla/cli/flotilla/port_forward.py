# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla port-forward``: ports of this computer's loopback that lead to a replica."""

from __future__ import annotations

import re
import select
import socket
import threading
from contextlib import ExitStack, suppress

from ...client.session import err, tell
from ...client.streams import Stream
from ...messages.errors import CtlError, UsageError
from ...messages.service_names import list_placed
from ...messages.stream_calls import Forward, Target
from .context import Context

_LOOPBACK = "127.0.0.1"
#: Connections at one time; more wait.
MOST = 100


def parse_ports(word: str) -> tuple[int, int]:
    """Return the local port and the replica's of ``[LOCAL:]PORT``. A local one of 0 is any. Raises UsageError."""
    match = re.fullmatch(r"(?:([0-9]{0,5}):)?([0-9]{1,5})", word)
    local, remote = (int(match[2] if match[1] is None else match[1] or 0), int(match[2])) if match else (0, 0)
    if not 0 < remote < 2**16 or local >= 2**16:
        raise UsageError(f"the port is {word!r}: give PORT, LOCAL:PORT, or :PORT for any free local one")
    return local, remote


def _listen(local: int, remote: int) -> socket.socket:
    try:
        return socket.create_server((_LOOPBACK, local))
    except OSError as error:
        raise CtlError(f"cannot listen at port {local}: {error.strerror}; use :{remote} for any free one") from None


def port_forward_command(context: Context) -> int:
    given, ports = context.arguments, [parse_ports(word) for word in context.arguments.ports]
    list_placed(context.state, given.service, given.index)
    target, connecting = Target(context.name, given.service, given.index), threading.Lock()
    free = threading.Semaphore(MOST)

    def forward(connection: socket.socket, port: int) -> None:
        try:
            with connection, suppress(OSError):  # the local program has hung up
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                with connecting:
                    context.session.mend()
                    client = context.session.client
                Stream(Forward(port), target, connection.fileno()).run(client, connection.sendall)
        except CtlError as error:
            err(str(error))
        finally:
            free.release()

    with ExitStack() as stack:
        listeners = {stack.enter_context(_listen(local, remote)): remote for local, remote in ports}
        for listener, remote in listeners.items():
            tell(
                f"Forwarding {_LOOPBACK}:{listener.getsockname()[1]} to port {remote} of {given.service}, until Ctrl-C"
            )
        while True:
            for listener in select.select(list(listeners), [], [])[0]:
                free.acquire()
                threading.Thread(target=forward, args=(listener.accept()[0], listeners[listener]), daemon=True).start()
