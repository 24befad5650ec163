# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""follow: keeps a file, such as a proxy's configuration, in step with what is announced.

In a template, a line ``@each SERVICE TEXT`` becomes TEXT for each replica of the service, with its ``$name`` (one of
its own), ``$address``, ``$port``, ``$endpoint`` (both), ``$machine`` and ``$unit``. A line ``@none SERVICE TEXT``
becomes TEXT when there is none, and ``@ipv6 TEXT`` becomes TEXT on a machine that has IPv6, without which a program
cannot listen there. All other lines stay as they are.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import subprocess
import time
from collections.abc import Iterator, Sequence
from string import Template
from typing import Any, NamedTuple

from ..client.api import place_of
from ..client.session import Session, tell
from ..messages.errors import CtlError, UsageError

Json = dict[str, Any]

RETRY = 0.5  # seconds between two attempts to reach fleetd, or to reload
RELOADS = 3  # attempts at a reload before the next sign of life of fleetd
COMMAND_TIMEOUT = 60.0  # seconds that a check or a reload may take
_DIRECTIVE = re.compile(r"\s*@(?P<kind>each|none)\s+(?P<service>\S+)\s(?P<text>.*)", re.DOTALL)
_IPV6 = re.compile(r"\s*@ipv6\s(?P<text>.*)", re.DOTALL)
_HAS_IPV6 = "/proc/net/if_inet6"  # there unless the kernel was started without
_FIELDS = ("address", "endpoint", "machine", "name", "port", "unit")


class Line(NamedTuple):
    """A line of a template: ``kind`` is each, none, or "" for one that stays as it is."""

    kind: str
    service: str
    text: str


def parse(text: str) -> list[Line]:
    """Return the lines of a template. Raises :class:`CtlError` for an invalid one."""
    lines = []
    for number, line in enumerate(text.splitlines(), 1):
        if match := _IPV6.fullmatch(line):
            lines += [Line("", "", match["text"])] if os.path.exists(_HAS_IPV6) else []
            continue
        match = _DIRECTIVE.fullmatch(line)
        if match is None:
            if line.lstrip().startswith("@"):
                raise CtlError(
                    f"line {number} of the template is {line.strip()!r}: give @each or @none, SERVICE, TEXT;"
                    " or @ipv6, TEXT"
                )
            lines.append(Line("", "", line))
            continue
        kind, service, content = match["kind"], match["service"], match["text"]
        if kind == "each":
            try:
                Template(content).substitute(dict.fromkeys(_FIELDS, ""))
            except (KeyError, ValueError) as exc:
                fields = ", ".join(f"${field}" for field in _FIELDS)
                raise CtlError(
                    f"line {number} of the template has {exc} where only {fields} may stand; a dollar is $$"
                ) from None
        lines.append(Line(kind, service, content))
    return lines


def services_of(template: Sequence[Line]) -> list[str]:
    return sorted({line.service for line in template if line.kind})


def fields_of(replica: Json) -> dict[str, str]:
    """Return the placeholders for a replica's line. Its name is unique, as HAProxy requires."""
    unit = str(replica["unit"])
    name = re.sub(r"[^A-Za-z0-9_.-]", "-", unit.removesuffix(".service"))
    return {
        "address": str(replica["address"]),
        "endpoint": place_of(replica),
        "machine": str(replica["machine"]),
        "name": f"{name}-{str(replica['machine'])[:8]}",
        "port": str(replica["port"]),
        "unit": unit,
    }


def render(template: Sequence[Line], announced: Sequence[Json]) -> str:
    """Return the file's text, which does not depend on the order of the replicas."""
    lines: list[str] = []
    for line in template:
        replicas = sorted(
            (fields_of(replica) for replica in announced if replica["service"] == line.service),
            key=lambda replica: replica["name"],
        )
        if line.kind == "each":
            lines += [Template(line.text).substitute(replica) for replica in replicas]
        elif not line.kind or not replicas:
            lines.append(line.text)
    return "".join(f"{line}\n" for line in lines)


def read_template(path: str) -> list[Line]:
    try:
        with open(path, encoding="utf-8") as file:
            text = file.read()
    except (OSError, UnicodeDecodeError) as exc:
        raise CtlError(f"cannot read the template {path}: {exc}") from None
    if not text.strip():
        raise CtlError(f"the template {path} is empty")
    return parse(text)


class Target:
    """The file that is kept, with what checks it and what tells of it."""

    def __init__(self, path: str, check: str, reload: str) -> None:
        self._path = path
        self._check = shlex.split(check)
        self._reload = shlex.split(reload)
        # Whoever died between writing and telling may have been this one's predecessor.
        self.due = bool(self._reload)
        self.refused = ""
        """The last text, when the check refuses it."""

    @property
    def exists(self) -> bool:
        return os.path.exists(self._path)

    def write(self, text: str) -> bool:
        """Make the file hold this text, unless it does or the check refuses it; whether it was changed."""
        if text == self.refused:
            return False
        with contextlib.suppress(OSError, UnicodeDecodeError), open(self._path, encoding="utf-8") as file:
            if file.read() == text:
                return False
        new = f"{self._path}.new-{os.getpid()}"  # another one may write the file, too, as when a proxy starts
        try:
            with open(new, "w", encoding="utf-8") as file:
                file.write(text)
        except OSError as exc:
            raise CtlError(f"cannot write {new}: {exc.strerror}") from None
        problem = run([word.replace("{}", new) for word in self._check]) if self._check else ""
        if problem:
            os.unlink(new)
            self.refused = text
            tell(f"{self._path} stays as it is: {problem}")
            return False
        self.refused = ""
        os.replace(new, self._path)
        self.due = bool(self._reload)
        return True

    def reload(self) -> None:
        """Run the reload that is due; one that fails stays due."""
        problem = run(self._reload)
        self.due = bool(problem)
        tell(f"cannot reload, trying again: {problem}" if problem else "reloaded")


def run(words: list[str]) -> str:
    """Run a command; why it failed, or ""."""
    try:
        done = subprocess.run(
            words,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=COMMAND_TIMEOUT,
            check=False,
        )
    except OSError as exc:
        return f"{words[0]}: {exc.strerror}"
    except subprocess.TimeoutExpired:
        return f"{shlex.join(words)} did not finish within {COMMAND_TIMEOUT:g} s"
    if done.returncode == 0:
        return ""
    said = " ".join(done.stdout.decode("utf-8", "replace").split())
    return f"{shlex.join(words)} ended with {done.returncode}" + (f": {said[-1000:]}" if said else "")


def _announced(line: bytes) -> list[Json] | None:
    """What a line of the stream tells; None for a sign of life."""
    try:
        return list(json.loads(line)["announcements"]) if line.strip() else None
    except (ValueError, KeyError, TypeError):
        raise CtlError(f"fleetd returned {line[:80]!r}, which makes no sense") from None


def _changes(session: Session, services: Sequence[str]) -> Iterator[list[Json] | None]:
    """All that is announced, now and after each change, for ever; None once in a while. Without fleetd: nothing."""
    said = ""
    while True:
        try:
            with contextlib.closing(session.client.follow_announcements(services)) as stream:
                said = ""
                for line in stream.lines():
                    yield _announced(line)
        except CtlError as exc:
            if str(exc) != said:
                tell(f"{exc} (trying again)")
            said = str(exc)
        yield None
        time.sleep(RETRY)


def _once(session: Session, template: Sequence[Line], target: Target) -> int:
    try:
        announced = session.client.announcements()
    except CtlError as exc:
        if target.exists:
            tell(f"the file stays as it is: {exc}")
            return 0
        announced = []
        tell(f"assuming that nothing is announced: {exc}")
    target.write(render(template, announced))
    if target.refused:
        raise CtlError("the file was refused")
    return 0


def follow(session: Session, arguments: list[str]) -> int:
    options = session.options
    if len(arguments) != 2:
        raise UsageError("give TEMPLATE and FILE")
    template = read_template(arguments[0])
    target = Target(arguments[1], options.text("check"), options.text("reload"))
    if options.on("once"):
        return _once(session, template, target)
    for announced in _changes(session, services_of(template)):
        if announced is not None:
            target.write(render(template, announced))
        for attempt in range(RELOADS):
            if target.due:
                time.sleep(RETRY if attempt else 0)
                target.reload()
    return 0
