# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The entry of ``flotilla``.

Exit status 0: done, and it runs. 1: failed. 2: the command line makes no sense. 130: ended by Ctrl-C.
exec and run give the status of their command.
"""

from __future__ import annotations

import gc
import sys
from contextlib import closing
from functools import partial
from importlib import import_module

from ...messages.errors import CtlError, UsageError
from ..fleetctl.main import guarded
from .arguments import parse, parser
from .context import Context


def _run(argv: list[str]) -> int:
    try:
        arguments = parse([*argv[1:], "--help"] if argv[:1] == ["help"] else argv)
        if not arguments.verb:
            parser().print_help()
            return 0
        module, _colon, function = arguments.target.partition(":")
        load = partial(import_module, f".{module}", __package__)
        with closing(Context(arguments)) as context:
            if arguments.verb == "up":
                context.read_ahead(meanwhile=load)
            status = int(getattr(load(), function)(context))
        sys.stdout.flush()
    except (UsageError, CtlError) as error:
        sys.stdout.flush()
        sys.stderr.write(f"{'Error: ' * isinstance(error, UsageError)}{error}\n")
        return 2 if isinstance(error, UsageError) else 1
    return status


def main(argv: list[str] | None = None) -> int:
    """Run flotilla with these arguments, and return its exit status."""
    return guarded("flotilla", lambda: _run(sys.argv[1:] if argv is None else argv))


def entry() -> None:
    """The program."""
    gc.set_threshold(50_000)  # most objects are made by imports, and stay
    status = main()
    gc.freeze()  # Python would look through all its objects at the end
    sys.exit(status)


if __name__ == "__main__":
    entry()
