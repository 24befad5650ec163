# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gets a container's image from another machine when neither the engine nor a registry has it."""

from __future__ import annotations

import os
import subprocess
import sys

# What docker and podman say of an image that they lack, with and without --pull=never.
_LACKING = ("Unable to find image '{}", "No such image: {}", "{}: image not known", "Trying to pull {}")


def _is_pin(word: str) -> bool:
    return "@sha256:" in word or ":flotilla-" in word


def _find_missing(arguments: list[str], problem: str) -> str:
    """Return the argument that the engine's error names as an image which it lacks, or ""."""
    words = (word for word in arguments if ":" in word and not word.startswith("-"))
    # engines complete a name with its registry, so a pin is known by its digits
    named = (w for w in words if (_is_pin(w) and w[-32:] in problem) or any(t.format(w) in problem for t in _LACKING))
    return next(named, "")


def _run(*words: str) -> str:
    """Return the output of a command, "" if it has failed."""
    environment = {name: value for name, value in os.environ.items() if name != "NOTIFY_SOCKET"}
    # the caller reports the engine's error; that of this command goes to the log
    done = subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, env=environment, check=False)
    return "" if done.returncode else done.stdout.decode().strip()


def with_fetched_image(arguments: list[str], problem: str) -> list[str]:
    """Fetch the image that an error of "docker run" is about, and return the arguments with its name on this machine.

    The result is [] if the error is about something else, or if no machine has the image.
    """
    node = f"{os.path.dirname(sys.argv[0])}/node"
    if not (missing := _find_missing(arguments, problem)) or not (name := _run(node, "fetch-image", missing)):
        return []
    place = arguments.index(missing)
    return [*arguments[:place], name, *arguments[place + 1 :]]


def with_present_image(arguments: list[str]) -> list[str]:
    """Return the arguments with the name that their pinned image has on this machine, for a single attempt."""
    image = next((word for word in arguments if ":" in word and not word.startswith("-")), "")
    is_missing = _is_pin(image) and not _run("sh", "-c", 'docker image inspect --format=yes -- "$0" 2>/dev/null', image)
    return (with_fetched_image(arguments, image) if is_missing else []) or arguments
