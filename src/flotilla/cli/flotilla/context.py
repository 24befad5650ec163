# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the commands of ``flotilla`` share: the cluster, and the application that the command line means."""

from __future__ import annotations

import argparse
import contextlib
import os
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from ...client.applications import Cluster
from ...client.errors import CtlError, UsageError
from ...client.flags import Flag, Options
from ...client.session import Session
from ...common.releases import APPLICATION_NAME, ClusterState
from ...deploy.errors import RefusedError
from ..fleetctl.commands import GLOBAL_FLAGS, NEUTRAL
from ..fleetctl.main import complete_options
from .arguments import CONNECTION_FLAGS

if TYPE_CHECKING:
    from ...compose.config import Config
    from ...deploy.sources import Sources


@contextlib.contextmanager
def _in_background(work: Callable[[], object]) -> Iterator[None]:
    """Call a function in a thread while the block runs. Its CtlError is raised if the block raises nothing."""
    errors: list[CtlError] = []

    def run() -> None:
        try:
            work()
        except CtlError as error:
            errors.append(error)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        thread.join()
    if errors:
        raise errors[0]


class Context:
    """One run of a command."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        given, options = vars(arguments), Options(GLOBAL_FLAGS + NEUTRAL)
        for flag in CONNECTION_FLAGS:
            if flag.name in given:
                options.put(flag.name, flag.read(given[flag.name], f"--{flag.name}"))
        complete_options(options, os.environ)
        self.session = Session(options)
        self.cluster = Cluster(self.session)
        self.files: list[str] = [*given.get("files", ()), *given.get("more_files", ())]
        self.as_json = given.get("format") == "json"
        self._name: str = given.get("project_name", "")

    @property
    def given_name(self) -> str:
        """The name of the application if -p gives one, else ""; no file is read for it."""
        return self.name if self._name else ""

    def close(self) -> None:
        self.session.close()

    def set_flags(self, flags: Sequence[Flag], **values: str | int | bool) -> None:
        """Give the session the flags of a command of fleetctl, to call its code."""
        for flag in flags:
            self.session.options.default(flag)
        for name, value in values.items():
            self.session.options.put(name.replace("_", "-"), value)

    @property
    def sources(self) -> Sources:
        """The compose files that the command line means."""
        from ...deploy.sources import Sources

        return Sources(self._name, self.files or ["."])

    @cached_property
    def config(self) -> Config:
        """The compose files, read. Raises CtlError."""
        with _in_background(self.session.connect):  # an ssh tunnel takes as long
            return self.sources.read_compose()

    def read_ahead(self, meanwhile: Callable[[], object]) -> Config:
        """Return :attr:`config`, and call a function while ssh and docker compose work for it. Raises CtlError."""
        with _in_background(meanwhile):
            return self.config

    @property
    def name(self) -> str:
        """The name of the application: that of -p, or the one that docker compose gives to the files."""
        try:
            name = self._name or self.config.name
        except RefusedError as error:
            raise CtlError(f"{'; '.join(error.errors)}; or name the application with -p, from 'flotilla ls'") from None
        if not APPLICATION_NAME.fullmatch(name):
            what = "--project-name" if self._name else "the name of the compose project"
            raise UsageError(f'{what} is "{name}": use up to 64 letters, digits, ".", "_" and "-"')
        return name

    @cached_property
    def state(self) -> ClusterState:
        """What the cluster has of the application. Raises CtlError if it has nothing."""
        state = self.cluster.state(self.name)
        if not state.application.releases:
            raise CtlError(
                f"the cluster has no application {self.name}: deploy it with 'flotilla up', or see 'flotilla ls'"
            )
        return state

    def services(self, words: Sequence[str]) -> list[str]:
        """Return the cluster's names of the services that these words mean; without words, of all. Raises CtlError."""
        from ...spec.deployment import service_name

        known = list(dict.fromkeys(unit.service for unit in self.state.own_units))
        names = [
            word if word in known and service_name(self.name, word) not in known else service_name(self.name, word)
            for word in words
        ]
        for word, name in zip(words, names, strict=True):
            if name not in known:
                shown = ", ".join(short_name(self.name, one) for one in known) or "none"
                hint = "one with profiles is deployed only with COMPOSE_PROFILES"
                raise CtlError(f"{self.name} has no service {word}; its services are: {shown} ({hint})")
        return names or known


def short_name(application: str, service: str) -> str:
    """Return a service's name as its compose file has it."""
    return service.removeprefix(f"{application.lower()}-")


def confirm(context: Context, question: str) -> None:
    """Ask, unless --yes is given. Raises CtlError unless the answer is yes."""
    if context.arguments.yes:
        return
    if not sys.stdin.isatty():
        raise CtlError("Nothing was changed: there is no terminal to ask at. Give --yes to go on.")
    sys.stderr.write(f"{question} [y/N] ")
    sys.stderr.flush()
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise CtlError("Nothing was changed.")
