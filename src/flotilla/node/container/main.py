"""Runs one container as the main process of a systemd service of Type=notify.

    container NAME READY ARGUMENT...
    container --update beside|instead GRACE
    container --stop NAME GRACE
    container --remove NAME
    container --once ARGUMENT...

READY says when systemd is told that the service is up: "started"; "healthy"; "image-healthy", which is healthy by the
image's own check and fails without one; or "up[:PORT,...]", which is healthy if it has a check, else listening at one
of these ports, or without any still running after a second.

ARGUMENT... is what "docker run" takes from its options to the image and its command, after --join (see network.py). The
container belongs to dockerd, not to this process: it lives on while dockerd restarts (live-restore), and the unit's
main process waits for it. The unit's ExecStop stops it and its ExecStopPost removes it, so that it is gone even when
that process was killed.

The second form is for the unit's ExecReload: it puts a container with the unit's new command in place of the one that
runs. The new one is up before the old one stops (beside), or where they cannot run side by side its image is there by
then (instead). One that does not come up goes again, and the old one is what it was. GRACE is for "docker stop".

The third form is for ExecStop: other machines turn away from the container before it is stopped.

The fourth form is for ExecStopPost. A container that no unit has made is never removed: people have theirs, with data.

The fifth form is for "flotilla run": "docker run --rm" in the foreground, with secrets filled in.
"""

from __future__ import annotations

import os

from . import network, run
from .arguments import JOINED_FILES
from .engines import Podman
from .system import write

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NoReturn


def once(arguments: list[str]) -> NoReturn:
    """Become "docker run --rm"; exits with 125, as that does, if the container cannot be made."""
    from .missing_image import with_present_image  # it loads much that the first form does not need

    try:
        arguments = run.Container("").prepare(with_present_image(arguments))
    except OSError as error:
        write(2, f"Error: {error}\n".encode())
        raise SystemExit(125) from None
    os.execvp("docker", ["docker", "run", "--rm", "--label=flotilla", *arguments])


def _stop_without_engine(name: str, grace: float) -> int:
    from . import signals  # it loads what is seldom needed

    signals.stop(name, grace)
    return 0


def _remove(name: str) -> int:
    # systemd kills an update that takes too long: its container would have the volumes beside the next one
    new, container = run.Container(f"{name}.new"), run.Container(name)
    is_away = not isinstance(container.engine, Podman) and network.has_engine_fault()
    for one in (new, container):
        is_away = is_away or (not one.remove() and one.was_not_answered)
    container.note_stop(False)
    if is_away:
        return _stop_without_engine(name, 2.0)  # the next start removes what is left
    if os.path.exists(JOINED_FILES):
        from .files import remove_unused_joined

        remove_unused_joined()
    return 0


def main(words: list[str]) -> int:
    """Run the form that the arguments choose, and return the exit status."""
    if words[0] == "--update":
        from .update import update  # it loads much that the first form does not need

        return update(*words[1:])
    if words[0] == "--resume":
        return run.resume(*words[1:])
    if words[0] == "--stop":
        run.Container(words[1]).note_stop(True)
        if network.tell_leaving(words[1]):
            return _stop_without_engine(words[1], float(words[2]))
        os.execvp("docker", ["docker", "stop", f"--time={words[2]}", words[1]])
    if words[0] == "--once":
        once(words[1:])
    if words[0] == "--remove":
        return _remove(words[1])
    return run.main(words[0], words[1], words[2:])
