# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla init``: writes the files that an application's folder lacks for a cluster, and needs none to do so."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from ...client.session import out
from ...compose import cluster_keys
from ...compose.config import Config
from ...compose.documents import read_documents
from ...compose.install import ComposeError
from ...compose.program import NoFileError
from ...compose.project_name import list_usual_files
from ...compose.source import inner
from ...deploy.application import Application
from ...deploy.errors import RefusedError
from ...deploy.sources import Sources
from ...messages import releases
from ...messages.errors import CtlError
from ...spec.deployment import Deployment
from ..fleetctl.folder_cluster import INVENTORY
from .context import Context
from .init_inventory import Login, count_hosts, count_members, list_missing, parse_logins, render_inventory
from .init_proposal import Proposal

#: The variables that name a cluster.
_WAYS = ("FLEETCTL_CLUSTER", "FLEETCTL_TUNNEL", "FLEETCTL_ENDPOINT", "FLEETCTL_ACCESS_KEY")
_IGNORE_TITLE = "# flotilla init: keys and secrets"
_LACKING = re.compile(r"required variable (\w+) is missing|variable (\w+) has no value")
#: For a variable that has no value yet. It is a valid port, tag and password.
_STAND_IN = "1"


def _read_inventory(path: Path) -> Any:
    try:
        return next(iter(read_documents(str(path))), None)
    except ComposeError as error:
        raise CtlError(str(error)) from None


def _find_inventory(folder: Path, logins: Sequence[Login]) -> Path:
    """Return the path of the folder's inventory. That is one further up if it has these machines, as in a monorepo."""
    own = folder / INVENTORY
    nearest = next(filter(os.path.lexists, (one / INVENTORY for one in (folder, *folder.parents))), None)
    if nearest is None:
        return own
    missing = list_missing(_read_inventory(nearest), logins)
    if nearest != own and len(missing) == len(logins):  # it is another cluster's
        return own
    if missing:
        hint = "correct the address, or edit that file. Nothing was changed."
        raise CtlError(f"{os.path.relpath(nearest)} exists, and lacks {', '.join(missing)}: {hint}")
    return nearest


def _read_with(sources: Sources, lacking: Iterable[str], secrets: Sequence[str] = ()) -> tuple[Config, Deployment]:
    """Return the compose files and their deployment, with stand-ins for some variables. Raises RefusedError."""
    given = replace(sources, variables={**sources.variables, **dict.fromkeys(lacking, _STAND_IN)})
    config = given.read_compose(secrets)
    state = releases.ClusterState(releases.Application(config.name))
    return config, Application(given, config).deployment(state, {})[0]


def _list_plain(sources: Sources, lacking: Sequence[str]) -> list[str]:
    """Return those of the variables without a value that stand where no secret can, as in a port or a tag."""

    def is_refused(secrets: Sequence[str]) -> bool:
        try:
            _read_with(sources, lacking, secrets)
        except RefusedError:
            return True
        return False

    return [name for name in lacking if is_refused([name])] if lacking and is_refused(lacking) else []


def _read_application(sources: Sources) -> tuple[Config, Deployment, list[str]]:
    """Return the compose files, their deployment, and the variables that have no value. Raises RefusedError.

    These are mostly secrets, which can be set only once there is a cluster.
    """
    lacking: list[str] = []
    while True:
        try:
            return *_read_with(sources, lacking), sorted(lacking)
        except RefusedError as error:
            named = {"".join(groups) for text in error.errors for groups in _LACKING.findall(text)}
            if not named.difference(lacking):
                cause = f"{', '.join(lacking)} had no value and counted as {_STAND_IN}: set it in .env if that is why"
                raise RefusedError([*error.errors, *[cause] * bool(lacking)]) from None
            lacking += sorted(named.difference(lacking))


def _list_secret_files(config: Config, env_files: Iterable[str]) -> Iterator[Path]:
    """Yield the files from which the compose files take variables and secrets."""
    entries = (one for name in config.model["services"] for one in config.source.entries(name, "env_file"))
    names = [".env", *(str(inner(one, ["path"]) or one) for one in entries)]
    names += [one["file"] for one in (config.model.get("secrets") or {}).values() if one.get("file")]
    yield from (Path(os.path.normpath(os.path.join(config.folder, name))) for name in names if "$" not in name)
    yield from (Path(os.path.abspath(name)) for name in (".env", *env_files))  # COMPOSE_FILE may lead elsewhere


def _read_text(path: Path) -> str:
    return path.read_bytes().decode("utf-8-sig", "replace") if path.exists() else ""


def _list_rules(folder: Path, paths: Iterable[Path]) -> list[str]:
    """Return a pattern, for git and for docker, for each of these paths that is in the folder."""
    names = (str(path.relative_to(folder)) for path in paths if folder in path.parents)
    return ["/" + re.sub(r"[][*?]", r"\\\g<0>", name) for name in dict.fromkeys(names)]


def _ignore(path: Path, rules: Iterable[str]) -> None:
    """Append to an ignore file the rules for the paths that it does not name yet, also as an exception."""
    text = _read_text(path)
    named = {line.strip().lstrip("!").removeprefix("**").strip("/") for line in text.splitlines()}
    if new := [rule for rule in rules if rule.strip("/") not in named]:
        lines = [*[""] * (text[-1:] not in ("", "\n")), *[_IGNORE_TITLE] * (_IGNORE_TITLE not in text), *new]
        with path.open("a", encoding="utf-8", newline="\r\n" if "\r\n" in text else "\n") as file:
            file.writelines(f"{line}\n" for line in lines)
        out(f"{os.path.relpath(path)}: added {' '.join(new)}")


def _ignore_in_builds(deployment: Deployment, secrets: Sequence[Path], of_cluster: Sequence[Path]) -> None:
    for build in deployment.builds:
        dockerfile = Path(build.src, build.dockerfile)
        recipe, own = build.inline or _read_text(dockerfile), Path(f"{dockerfile}.dockerignore")
        # the build would fail without a file that it names
        copied = re.findall(r"[^\s\"',\[\]/]+", " ".join(re.findall(r"(?im)^\s*(?:COPY|ADD)\s.*", recipe)))
        paths = [*of_cluster, *(one for one in secrets if one.name not in copied)]
        for number, name in enumerate([build.src, *build.contexts.values()]):
            folder = Path(os.path.abspath(name))
            _ignore(own if own.exists() and not number else folder / ".dockerignore", _list_rules(folder, paths))


def _create(path: Path, text: str) -> bool:
    """Write a file unless it exists, and return whether it was written."""
    if is_new := not os.path.lexists(path):
        with path.open("x", encoding="utf-8") as file:
            file.write(text)
    out(f"{os.path.relpath(path)}: {'written' if is_new else 'kept'}")
    return is_new


def _count_machines(inventory: Path, logins: Sequence[Login]) -> tuple[int, int]:
    """Return how many machines run containers, and how many are members of etcd."""
    if not os.path.lexists(inventory):
        return len(logins), count_members(len(logins))
    content = _read_inventory(inventory)
    return count_hosts(content, "machines"), count_hosts(content, "etcd")


def _list_commands(sources: Sources, own: Path, lacking: Sequence[str]) -> Iterator[str]:
    """Yield the commands that deploy these files."""
    files = [one for one in sources.compose if one != "."]
    files += [os.path.relpath(own)] * (str(own) not in sources.list_files())
    profiles = filter(None, str(sources.variables.get("COMPOSE_PROFILES", "")).split(","))
    flags = {"-p": filter(None, [sources.name]), "-f": files, "--env-file": sources.env_files, "--profile": profiles}
    command = shlex.join(
        ["flotilla", *(word for flag, values in flags.items() for one in values for word in (flag, one))]
    )
    if lacking:
        yield f"{command} secret set {' '.join(lacking)}     # unless it has them; --generate makes up a password"
    yield f"{command} up"


def _explain_override(sources: Sources) -> list[str]:
    """Return a note if a file is read that nobody has named, and that most teams keep for development."""
    files = list_usual_files(".")
    if list(sources.compose) != ["."] or len(files) < 2 or os.path.abspath(files[1]) not in sources.list_files():
        return []
    first, override = map(os.path.basename, files)
    return [f"{override} is deployed too. If it is for development, add -f {first} to each command."]


def _has_compose_file(sources: Sources) -> bool:
    try:
        sources.list_files()
    except NoFileError:
        return False
    except ComposeError as error:
        raise RefusedError(error.args) from None
    return True


def _initialize(sources: Sources, logins: Sequence[Login]) -> None:
    # all that can be refused comes before the first file is written
    folder = Path.cwd()
    inventory = _find_inventory(folder, logins)
    machines, members = _count_machines(inventory, logins)
    application = _read_application(sources) if _has_compose_file(sources) else None
    has_quorum = members >= 3 and machines >= 2
    counts = f"{machines} machine{'s' * (machines != 1)}, and etcd has {members} member{'s' * (members != 1)}"
    notes = [] if has_quorum else [f"NO FAILOVER: it takes three machines to survive one. The cluster has {counts}."]
    site = ["ansible-playbook", "-i", os.path.relpath(inventory), "--ask-vault-pass", "flotilla.cluster.site"]
    ways = " ".join(filter(os.environ.get, _WAYS))
    commands = [*[f"unset {ways}     # it counts more than this folder's cluster"] * bool(ways), shlex.join(site)]

    _create(inventory, render_inventory(logins))
    if application:
        config, deployment, lacking = application
        proposal, own = Proposal(config.model, deployment, has_quorum), Path(sources.own_file)
        notes += proposal.explain(is_written=_create(own, proposal.render()))
        notes += _explain_override(sources)
        if plain := _list_plain(sources, lacking):
            notes.append(f"Set {', '.join(plain)} in .env or the environment: 'up' needs a value that is no secret.")
        commands += _list_commands(sources, own, [name for name in lacking if name not in plain])
        secrets = list(_list_secret_files(config, sources.env_files))
        _ignore(folder / ".gitignore", _list_rules(folder, secrets))
        secrets.append(inventory.with_name(".git"))  # it has the inventory and the encrypted keys too
        _ignore_in_builds(deployment, secrets, [inventory.with_name(name) for name in cluster_keys.OF_CLUSTER])
    else:
        notes.append("There is no compose file here: run the same command in each application's folder below this one.")
    out("\n".join(["", *notes, "", "Log in to each machine once by ssh, to accept its host key. Then:"]))
    out("\n".join(f"  {one}" for one in commands))


def init_command(context: Context) -> int:
    try:
        _initialize(context.sources, parse_logins(context.arguments.addresses))
    except OSError as error:
        raise CtlError(f"{error.filename}: {error.strerror}: correct that, and run the command again") from None
    return 0
