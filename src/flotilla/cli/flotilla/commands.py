# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla exec`` and ``run``."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from ...client.streams import Signals, Stream, write_to
from ...messages import stream_calls as calls
from .context import Context


def _measure_terminal() -> calls.Size:
    size = os.get_terminal_size(1)
    return calls.Size(size.lines or 24, size.columns or 80)


@contextmanager
def _raw_terminal() -> Iterator[None]:
    """Have every key go to the command, also Ctrl-C."""
    import termios
    import tty

    before = termios.tcgetattr(0)
    ended = signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # else the terminal would stay like this
    try:
        tty.setraw(0, termios.TCSANOW)
        yield
    finally:
        signal.signal(signal.SIGTERM, ended)
        termios.tcsetattr(0, termios.TCSADRAIN, before)


def _read_command(context: Context, default: tuple[str, ...]) -> calls.Command:
    given = context.arguments
    words = given.command[1:] if given.command[:1] == ["--"] else given.command
    environment = dict(one.split("=", 1) if "=" in one else (one, os.environ.get(one)) for one in given.env)
    terminal = _measure_terminal() if os.isatty(0) and os.isatty(1) and not given.no_tty else None
    return calls.Command(tuple(words) or default, environment, given.user, given.workdir, terminal)


def _run(context: Context, call: calls.Exec | calls.Run) -> int:
    interrupts = iter([(calls.INTERRUPT, b"")])

    def interrupt() -> tuple[int, bytes]:
        """Pass the first Ctrl-C on, and leave at the second."""
        if message := next(interrupts, None):
            return message
        raise KeyboardInterrupt

    signals: Signals = {signal.SIGINT: interrupt}
    if call.command.terminal:
        signals = {signal.SIGWINCH: lambda: (calls.RESIZE, calls.encode_message(_measure_terminal()))}
    target = calls.Target(context.name, context.arguments.service, context.arguments.index)
    client = context.session.client  # ssh may have a question
    with _raw_terminal() if call.command.terminal else nullcontext():
        return Stream(call, target, 0 if sys.stdin else None).run(client, write_to(1), signals=signals)


def exec_command(context: Context) -> int:
    return _run(context, calls.Exec(_read_command(context, ("sh",))))


def run_command(context: Context) -> int:
    """Run it on the machine of a replica, which has the service's volumes, files and names."""
    return _run(context, calls.Run(_read_command(context, ()), context.arguments.entrypoint))
