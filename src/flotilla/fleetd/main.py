# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The command line of fleetd, and its logging."""

from __future__ import annotations

import argparse
import logging
import os
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from .. import __version__
from ..common.config import ConfigError, load
from ..runtime.state_files import StateFiles
from . import fence_command

log = logging.getLogger("flotilla.fleetd.main")

TOLD_AGAIN = 600.0  # seconds after which a failure that comes again and again is logged once more
TOLD_ANEW = 60.0  # seconds without it after which it is over, and would be logged at once


class Repeats(logging.Filter):
    """Drops what was said a moment ago of the same exception: much is tried once a second until it works."""

    def __init__(self) -> None:
        super().__init__()
        self._said: dict[str, tuple[float, float]] = {}
        """For each message when it was let through, and when it came last."""

    def filter(self, record: logging.LogRecord) -> bool:
        if not any(isinstance(argument, Exception) for argument in record.args or ()):
            return True
        moment, text = time.monotonic(), record.getMessage()
        self._said = {key: times for key, times in self._said.items() if moment - times[1] < TOLD_ANEW}
        said = self._said.get(text, (moment - TOLD_AGAIN, moment))[0]
        is_due = moment - said >= TOLD_AGAIN
        self._said[text] = moment if is_due else said, moment
        return is_due


def configure_logging(verbosity: int) -> None:
    """To standard error, which the journal takes; it adds the time."""
    logging.basicConfig(
        level=logging.DEBUG if verbosity > 0 else logging.INFO,
        format="%(levelname)s %(name)s: %(message)s",
        stream=sys.stderr,
    )
    if verbosity <= 0:
        for handler in logging.getLogger().handlers:
            handler.addFilter(Repeats())
    logging.getLogger("asyncio").setLevel(logging.WARNING)


def arguments(argv: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="fleetd", description="The daemon of fleet: agent, engine and HTTP API.")
    parser.add_argument("-config", "--config", default="/etc/fleet/fleet.conf", help="path of the configuration file")
    parser.add_argument(
        "--fence",
        action="store_true",
        help="stop the OnPartition=stop units of a fleetd that hangs or cannot start (for ExecStopPost=), and exit",
    )
    parser.add_argument(
        "--accept-registry",
        action="store_true",
        help="let this machine, which froze because etcd is another one or in an older state, follow it as it is, "
        "and exit: units that are not in it are stopped",
    )
    parser.add_argument(
        "--upgrade-turn",
        choices=("take", "give"),
        help="wait until no other machine installs updates or reboots, or let the next one go on, and exit",
    )
    parser.add_argument("--member", action="store_true", help="on a member of etcd: reboot and warn, and run no unit")
    parser.add_argument("-version", "--version", action="version", version=f"fleetd version {__version__}")
    return parser.parse_args(argv)


def main(argv: Sequence[str] | None = None) -> int:
    """Return the exit status."""
    options = arguments(sys.argv[1:] if argv is None else argv)
    try:
        config, warnings = load(Path(options.config))
        configure_logging(config.verbosity)
        for warning in warnings:
            log.warning("%s: %s", options.config, warning)
        if options.fence:
            state_files, result = StateFiles(Path(config.state_directory)), os.environ.get("SERVICE_RESULT", "")
            fence_command.run(state_files, result, config.fence_grace, fence_command.make_command(options.config))
        else:
            from . import daemon  # fencing must neither wait for its libraries nor fail with them

            return daemon.run(config, options)
    except (ConfigError, OSError) as exc:
        print(f"fleetd: {exc}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
