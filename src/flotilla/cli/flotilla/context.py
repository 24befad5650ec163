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
from functools import cached_property, partial
from typing import TYPE_CHECKING

from ...client.flags import Flag, Options
from ...client.session import Session
from ...common.unit.name import APPLICATION_NAME
from ...compose.project_name import find_plain_name
from ...messages.errors import CtlError, UsageError
from ..fleetctl.commands import GLOBAL_FLAGS, NEUTRAL
from ..fleetctl.main import complete_options
from .arguments import CONNECTION_FLAGS

# What only some commands need is imported where it is used: loading it all takes longer than "flotilla ps" does.
if TYPE_CHECKING:
    from ...client.applications import Cluster
    from ...compose.config import Config
    from ...deploy.sources import Sources
    from ...messages.releases import ClusterState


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


def _find_host(tunnel: str, name: str) -> str:
    """Return the address of a host of the nearest inventory, or "". The cluster knows only the hosts' own names.

    :param tunnel: the machines through which the command goes; an inventory without them is of another cluster
    """
    from pathlib import Path

    from ...compose.documents import read_documents
    from ...compose.install import ComposeError
    from ..fleetctl.folder_cluster import INVENTORY, has_other_machines
    from .init_inventory import find_host

    with contextlib.suppress(OSError, ComposeError):  # the caller says that there is no such machine
        paths = (folder / INVENTORY for folder in (Path.cwd(), *Path.cwd().parents))
        if (path := next(filter(Path.exists, paths), None)) and not (tunnel and has_other_machines(path, tunnel)):
            return find_host(next(iter(read_documents(str(path))), None), name)
    return ""


class Context:
    """One run of a command."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        given, options = vars(arguments), Options(GLOBAL_FLAGS + NEUTRAL)
        for flag in CONNECTION_FLAGS:
            if flag.name in given:
                options.put(flag.name, flag.read(given[flag.name], f"--{flag.name}"))
        complete_options(options, os.environ, connects=given.get("verb") not in ("init", "completion"))
        self.session = Session(options, is_of_flotilla=True)
        self.session.find_host = partial(_find_host, options.text("tunnel"))
        self.files: list[str] = [*given.get("files", ()), *given.get("more_files", ())]
        self._env_files: list[str] = [*given.get("env_file", ()), *given.get("more_env_file", ())]
        self._profiles: list[str] = [*given.get("profile", ()), *given.get("more_profile", ())]
        self._given_profiles = ",".join(self._profiles).split(",")
        self.as_json = given.get("format") == "json"
        self._name: str = given.get("project_name", "")

    @cached_property
    def cluster(self) -> Cluster:
        from ...client.applications import Cluster

        return Cluster(self.session)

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

        chosen = {"COMPOSE_PROFILES": ",".join(self._profiles)} if self._profiles else {}
        return Sources(self._name, self.files or ["."], variables=chosen, env_files=self._env_files, is_command=True)

    def _list_secrets(self) -> list[str]:
        from ...deploy.application import list_secret_names

        return list_secret_names(self.cluster, self.name, getattr(self.arguments, "clone", None) or "")

    @cached_property
    def config(self) -> Config:
        """The compose files, read with the secrets that the cluster has for them. Raises CtlError."""
        from ...deploy.errors import RefusedError

        secrets: list[str] = []
        config = None
        # Most applications have none, and an ssh tunnel takes as long as docker compose does.
        try:
            with _in_background(lambda: secrets.extend(self._list_secrets())):
                config = self.sources.read_compose()
        except RefusedError:
            if not secrets:
                raise
        config = self.sources.read_compose(secrets) if secrets or config is None else config
        # docker compose takes any name, but there a mistyped one removes no service
        used = {name for one in config.model["services"].values() for name in one.get("profiles") or ()}
        if unknown := [name for name in self._given_profiles if name not in {*used, "*", ""}]:
            raise UsageError(f'--profile is "{unknown[0]}", which no service has: correct it, or leave it out')
        return config

    def read_ahead(self, meanwhile: Callable[[], object]) -> Config:
        """Return :attr:`config`, and call a function while ssh and docker compose work for it. Raises CtlError."""
        with _in_background(meanwhile):
            return self.config

    def read_with_profiles(self, services: Sequence[str]) -> Config:
        """Return :attr:`config` with these services, whatever their profiles, as docker compose does."""
        config = self.config
        missing = (name for name in services if name not in config.model["services"])
        if more := [str(one) for name in missing for one in config.source.entries(name, "profiles")]:
            self._profiles = [*(self._profiles or filter(None, [os.environ.get("COMPOSE_PROFILES")])), *more]
            del self.config
        return self.config

    def _ask_compose_for_name(self) -> str:
        from ...deploy.errors import RefusedError

        try:
            return self.sources.read_name()
        except RefusedError as error:
            raise CtlError(f"{'; '.join(error.errors)}; or name the application with -p, from 'flotilla ls'") from None

    @cached_property
    def name(self) -> str:
        """The name of the application: that of -p, or the one that docker compose gives to the files."""
        name = (
            self._name or (not self._env_files and find_plain_name(self.files or ["."])) or self._ask_compose_for_name()
        )
        if not APPLICATION_NAME.fullmatch(name):
            what = "--project-name" if self._name else "the name of the compose project"
            raise UsageError(f'{what} is "{name}": use up to 64 letters, digits, ".", "_" and "-"')
        return name

    @cached_property
    def state(self) -> ClusterState:
        """What the cluster has of the application. Raises CtlError if it has nothing."""
        from ...messages.service_names import require_application

        return require_application(self.cluster.state(self.name))

    def services(self, words: Sequence[str]) -> list[str]:
        """Return the cluster's names of the services that these words mean; without words, of all. Raises CtlError."""
        from ...messages.service_names import choose_services

        return choose_services(self.state, words)


def confirm(context: Context, question: str) -> None:
    """Ask, unless --yes is given. Raises CtlError unless the answer is yes."""
    if context.arguments.yes:
        return
    if not sys.stdin.isatty():
        raise CtlError("Nothing was changed: there is no terminal to ask at. Give --yes to go on.")
    ask(question)


def ask(question: str) -> None:
    """Ask at the terminal. Raises CtlError unless the answer is yes."""
    sys.stderr.write(f"{question} [y/N] ")
    sys.stderr.flush()
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise CtlError("Nothing was changed.")
