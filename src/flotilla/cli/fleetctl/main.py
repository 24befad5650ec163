# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The entry of fleetctl: flags, commands, exit status.

0: done. 1: failed. 2: the command line makes no sense. status, journal, restart and ssh give the status of
what they run. 130: ended by Ctrl-C.
"""

from __future__ import annotations

import gc
import io
import os
import sys
from collections.abc import Callable, Mapping

from ... import __version__
from ...client.flags import Options, Parser, from_environment
from ...messages.errors import CtlError, UsageError
from .commands import COMMANDS, ENVIRONMENT, GLOBAL_FLAGS, NEUTRAL, find_command


def complete_options(options: Options, environment: Mapping[str, str], connects: bool = True) -> None:
    """Values for flags that are not given: what the named cluster has, or else the environment.

    Not both: half of the way to one cluster and half of that to another would lead to neither, or to the wrong one.
    If none of these names a way, and this is no machine of a cluster, the current folder's cluster is meant.

    :param connects: whether the command needs a cluster
    """
    cluster = options.text("cluster") or environment.get(f"{ENVIRONMENT}CLUSTER", "")
    if cluster:
        from .clusters import settings

        environment = settings(cluster)
    from_environment(options, GLOBAL_FLAGS, environment, ENVIRONMENT)
    # CI sets a secret that it lacks to an empty text
    has_way = options.given & {"access-key", "endpoint", "tunnel"}
    if environment.get(f"{ENVIRONMENT}ACCESS_KEY") == "" and not has_way:
        raise UsageError(f"{ENVIRONMENT}ACCESS_KEY is empty: set it to a key from 'flotilla access add', or unset it")
    if connects and not (cluster or has_way or os.path.exists(options.text("endpoint").removeprefix("unix://"))):
        from .folder_cluster import find_settings

        from_environment(options, GLOBAL_FLAGS, find_settings(), ENVIRONMENT)


def read_words(argv: list[str]) -> tuple[str, Options, list[str]]:
    """Command ("" for none), options and arguments of a command line."""
    options = Options(GLOBAL_FLAGS + NEUTRAL)
    rest = Parser(GLOBAL_FLAGS).parse(argv, options, interspersed=False)
    if not rest:
        return "", options, []
    name = find_command(rest[0])
    command = COMMANDS[name]
    flags = GLOBAL_FLAGS + command.flags
    for flag in command.flags:
        options.default(flag)
    arguments = Parser(flags).parse(rest[1:], options, command.interspersed)
    # What gets a name is what stands there.
    connects = name not in ("cluster", "completion", "help", "version") and not options.on("help")
    complete_options(options, {} if name == "cluster" else os.environ, connects)
    return name, options, arguments


def _run(argv: list[str]) -> int:
    name, options, arguments = read_words(argv)
    if options.on("version") or (name == "version" and not options.on("help")):
        print(f"fleetctl version {__version__}")
        return 0
    if name in ("", "help") or options.on("help"):
        from .help import command_help, general_help

        named = find_command(arguments[0]) if name in ("", "help") and arguments else name
        print(general_help() if named in ("", "help") and not arguments else command_help(named))
        return 0
    if options.text("driver") != "API":
        raise CtlError(f"--driver is {options.text('driver')!r}: only API is left, the registry is fleetd's own")
    return COMMANDS[name].run(options, arguments)


def report_errors(program: str, run: Callable[[], int]) -> int:
    """Return the exit status of a command, and print its error as a sentence."""
    try:
        result = run()
        sys.stdout.flush()
        return result
    except UsageError as exc:
        sys.stderr.write(f"Error: {exc}\nRun '{program} --help' for usage.\n")
        return 2
    except CtlError as exc:
        sys.stdout.flush()
        sys.stderr.write(f"{exc}\n")
        return 1


def _prepare_output() -> None:
    """What the terminal's character set does not have becomes a question mark, not an error."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is None:  # closed before we were started
            setattr(sys, name, open(os.devnull, "w", encoding="utf-8"))  # noqa: SIM115
        elif isinstance(stream, io.TextIOWrapper) and stream.errors in ("strict", "surrogateescape"):
            stream.reconfigure(errors="replace")


def _give_up_output() -> None:
    """Python would complain when it flushes at the end what nobody takes."""
    null = os.open(os.devnull, os.O_WRONLY)
    os.dup2(null, 1)
    os.close(null)


def guarded(program: str, run: Callable[[], int]) -> int:
    """Return the exit status of a command, also if its output is closed, the system refuses, or it gets Ctrl-C."""
    _prepare_output()
    try:
        return run()
    except BrokenPipeError:  # who read our output had enough
        _give_up_output()
        return 1
    except OSError as exc:
        _give_up_output()
        about = f": {exc.filename}; run it as root" if isinstance(exc, PermissionError) and exc.filename else ""
        sys.stderr.write(f"{program} cannot go on: {exc.strerror or exc}{about}\n")
        return 1
    except KeyboardInterrupt:
        return 130


def main(argv: list[str] | None = None) -> int:
    """Run fleetctl with these arguments and return its exit status."""
    words = sys.argv[1:] if argv is None else argv
    return guarded("fleetctl", lambda: report_errors("fleetctl", lambda: _run(words)))


def entry() -> None:
    """The program."""
    status = main()
    gc.freeze()  # Python would look through all its objects at the end, for a tenth of what a short command takes
    sys.exit(status)


if __name__ == "__main__":
    entry()
