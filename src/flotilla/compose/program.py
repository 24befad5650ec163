# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Has docker compose read compose files: it knows variables, merges and short forms best."""

from __future__ import annotations

import contextlib
import functools
import json
import os
import re
import subprocess
import typing as t

from ..messages.secrets import find_placeholders, show_placeholders
from .branches import Use, list_uses
from .cache import run_once
from .env_files import check_env_file
from .install import ComposeError, find_compose, find_newer_compose
from .limits import read_file
from .project_name import NAMES, list_usual_files

_SECONDS = 120
_NESTED = re.compile(r"\$\{[^}]*\$")
_UNUSED = "flotilla-unused-variable"
#: In Go's JSON an escaped U+FFFD stands for a byte that is not UTF-8; the character itself is not escaped.
_INVALID_BYTE = re.compile(r"(\\\\)|\\ufffd")
#: What docker compose quotes of a file with variables, which may be a password.
_QUOTED_LINE = re.compile(r"(unterminated quoted value| in variable name) .*")

#: What docker compose says, and what to do then.
_HINTS = {
    "cannot start any token": "indent it with spaces, and quote values that begin with a sign",
    "found a tab character": "indent it with spaces",
    "invalid jsonType time.Time": "put the date in quotes",
    "can't set distinct values": "set either all limits or none under deploy.resources.limits",
    "depends on undefined service": "if that service has a profile, give it with --profile or COMPOSE_PROFILES",
    "is missing a value": "set the variable in the environment or in .env, or with 'flotilla secret set'",
    "container name must be unique": "remove container_name from a service with several replicas",
    "dependency cycle detected": "remove one of these from depends_on or links",
    "project name must not be empty": "give the file a name: of lower-case letters, digits, - and _",
    "unterminated quoted value": "close the quotes in .env or the env_file",
    "in variable name": "write each line of .env or the env_file as NAME=value, and save it as UTF-8",
    "key cannot contain a space": "write each line of .env or the env_file as NAME=value",
    "additional propert": "correct or remove the key; keys that start with x- are ignored",
}


class NoFileError(ComposeError):
    """A folder has no compose file."""


def _named_files(folder: str, variables: t.Mapping[str, str]) -> list[str]:
    """Return the files that COMPOSE_FILE names, in the environment or in the folder's .env."""
    known = {**os.environ, **variables}
    # a .env that is missing names none, and docker compose reports one that cannot be read
    with contextlib.suppress(OSError):
        if b"COMPOSE_FILE" in read_file(os.path.join(folder, ".env")):
            # docker compose knows the syntax of that file best
            reader = Compose([os.path.join(folder, NAMES[0])], "", variables)
            known = reader.variables(["COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR"], "unnamed")
    return list(filter(None, known.get("COMPOSE_FILE", "").split(known.get("COMPOSE_PATH_SEPARATOR") or os.pathsep)))


def files_of(path: str, variables: t.Mapping[str, str]) -> list[str]:
    """Return the files that docker compose reads in a folder; for any other path, that path. Raises ComposeError.

    :param variables: environment variables beside those of this process
    """
    if not os.path.isdir(path):
        return [path]
    if named := _named_files(path, variables):
        return [os.path.normpath(os.path.join(path, name)) for name in named]
    if not (files := list_usual_files(path)):
        raise NoFileError(f"{path} has no {NAMES[0]}: give the path of the file")
    return files


class Compose:
    """docker compose for some files.

    :param files: absolute paths, later ones adding to the first, in whose folder relative paths begin
    :param name: of the deployment, "" for what docker compose makes of the files
    :param variables: environment variables beside those of this process
    :param env_files: absolute paths of files with variables, in place of ``.env``
    :ivar warnings: about these files, by their paths
    """

    def __init__(
        self, files: t.Sequence[str], name: str, variables: t.Mapping[str, str], env_files: t.Sequence[str] = ()
    ) -> None:
        self._env_files = env_files
        self.folder = os.path.dirname(files[0])
        self._files = files
        if not os.path.isdir(self.folder):
            raise ComposeError(f"{files[0]} does not exist: correct the path")
        self._program = find_compose()
        self._words = [
            *(f"--file={path}" for path in files),
            *(f"--env-file={path}" for path in env_files),
            *([f"--project-name={name}"] if name else []),
        ]
        # podman's "compose" says in colour that it calls this one; no shell is there to set PWD
        self._environment = {**os.environ, "PODMAN_COMPOSE_WARNING_LOGS": "false", "PWD": self.folder, **variables}
        named = env_files or (self._environment.get("COMPOSE_ENV_FILES") or ".env").split(",")
        paths = [os.path.join(self.folder, name) for name in named]
        self.warnings = {path: check_env_file(path) for path in paths}
        self._brought: t.Collection[str] | None = None

    def _list_inputs(self, words: t.Sequence[str]) -> list[str] | None:
        """Return the paths of all files that a run with these options may read; None if they are not known."""
        options = [word.partition("=")[::2] for word in words]
        files = [path for option, path in options if option == "--file" and path != "-"]
        if (brought := self._brought if files else ()) is None:
            return None
        env_files = [path for option, path in options if option == "--env-file"]
        return [os.path.join(self.folder, ".env"), *self.warnings, *env_files, *files, *brought]

    def _run(self, words: t.Sequence[str], text: str, unused: t.Iterable[str]) -> subprocess.CompletedProcess[str]:
        command = [*self._program, *words, "config", "--format=json", "--no-path-resolution"]
        environment = self._environment | dict.fromkeys(unused, _UNUSED)
        start, inputs = functools.partial(self._start, command, text, environment), self._list_inputs(words)
        return start() if inputs is None else run_once(start, command, text, environment, inputs)

    def _start(
        self, command: t.Sequence[str], text: str, environment: t.Mapping[str, str]
    ) -> subprocess.CompletedProcess[str]:
        try:
            return subprocess.run(
                command,
                input=text,
                cwd=self.folder,
                env=environment,
                capture_output=True,
                encoding="utf-8",
                errors="replace",
                check=False,  # the caller makes a ComposeError of its message
                timeout=_SECONDS,
            )
        except subprocess.TimeoutExpired:
            hint = "check that no file that they name is a pipe or a device"
            raise ComposeError(f"docker compose has not read the files in {_SECONDS} seconds: {hint}") from None
        except (OSError, ValueError) as error:
            hint = "check that no variable is very long or holds a NUL"
            raise ComposeError(f"docker compose cannot be started: {error}: {hint}") from None

    def _config(
        self, words: t.Sequence[str], text: str = "", unused: t.Iterable[str] = ()
    ) -> tuple[dict[str, t.Any], list[str]]:
        """Return what ``config`` says, and its warnings. Bytes that are not UTF-8 are surrogates, as in os.environ.

        :param words: options that name the files
        :param text: of the file ``-``
        :param unused: names of variables that get a stand-in for a value
        """
        process = self._run(words, text, unused)
        lines = re.sub(r"\x1b\[[0-9;]*m", "", process.stderr).strip().splitlines()
        logged = [match for line in lines if (match := re.match(r'time=\S+ level=\w+ msg=(".*"|\S+)$', line))]
        if process.returncode:
            reason = " ".join(line for line in lines if not line.startswith("time="))
            hint = next((hint for words, hint in _HINTS.items() if words.lower() in reason.lower()), "correct the file")
            hint = "a secret cannot stand there, so use a variable that is none" if find_placeholders(reason) else hint
            reason = _QUOTED_LINE.sub(r"\1", show_placeholders(reason))
            raise ComposeError(f"docker compose rejects the file: {reason}: {hint}")
        warnings = [str(json.loads(match[1])) if match[1][0] == '"' else match[1] for match in logged]
        said = _INVALID_BYTE.sub(lambda match: match[1] or "\udcff", process.stdout)
        return _single(json.loads(said)), warnings

    def model(self, written: str, brought: t.Collection[str] | None) -> tuple[dict[str, t.Any], list[str]]:
        """Return the model of ``config``, with relative paths as written, and warnings. Raises ComposeError.

        :param written: all keys and values of the files, before variables are filled in
        :param brought: paths of the files that they bring in; None if there may be others
        """
        self._brought = brought
        uses = self._list_empty_uses(written, self._env_files)
        required = _find_needlessly_required(uses)
        self._environment |= dict.fromkeys(required, _UNUSED)
        model, warnings = self._read_files()
        self._restore_letter_volumes(model)
        if required and _UNUSED in json.dumps(model):  # as by "environment: [NAME]"
            raise ComposeError(f"{', '.join(sorted(required))} is required: {_HINTS['is missing a value']}")
        unneeded = {use.name for use in uses if not use.counts} - {
            use.name for use in uses if use.counts and not use.operator
        }
        return model, [text for text in warnings if not any(f'The "{name}" variable' in text for name in unneeded)]

    def _list_empty_uses(self, written: str, env_files: t.Sequence[str]) -> list[Use]:
        """Return the uses of variables without a value in a text; none unless it has variables inside others."""
        if not _NESTED.search(written):
            return []
        values = self._environment_of(sorted({use.name for use in list_uses(written, {})}), "unnamed", env_files)
        return [use for use in list_uses(written, values) if not values.get(use.name)]

    def _read_files(self) -> tuple[dict[str, t.Any], list[str]]:
        """Return what ``config`` says; that of a newer docker compose if this one does not know a key or a value."""
        try:
            return self._config(self._words)
        except ComposeError as error:
            if not re.search("validating|decoding", str(error)) or not (newer := find_newer_compose(self._program[0])):
                raise
        self._program = newer
        return self._config(self._words)

    def _restore_letter_volumes(self, model: dict[str, t.Any]) -> None:
        """Add to a model the definitions of the volumes whose names have one letter."""
        mounts = (one for service in (model.get("services") or {}).values() for one in service.get("volumes") or ())
        if letters := {one["target"][0] for one in mounts if re.match("[A-Za-z]:/", one.get("target", ""))}:
            # docker compose takes "d:/data" for a path of Windows, and then drops the volume d as unused
            uses = [{"type": "volume", "source": letter, "target": f"/{letter}"} for letter in letters]
            user = {"services": {"_letters": {"image": "a", "volumes": uses}}, "volumes": {one: {} for one in letters}}
            model["volumes"] = self._config([*self._words, "--file=-"], json.dumps(user))[0]["volumes"]

    def variables(self, names: t.Iterable[str], project: str) -> dict[str, str]:
        """Return the values of those of these variables that the environment or .env has. Raises ComposeError."""
        # docker compose 2.26 has no "config --environment"
        return self._environment_of(sorted(names), project, self._env_files)

    def name_project(self, written: str) -> str:
        """Return the name of the project whose files have this ``name``, or "", whatever else they hold."""
        content = {**({"name": written} if written else {}), "services": {"a": {"image": "a"}}}
        return str(self._read_made_up(content, self._env_files)["name"])

    def filled(self, texts: t.Iterable[str], project: str, env_files: t.Iterable[str]) -> dict[str, str]:
        """Map each of these texts that has variables to the text with their values filled in. Raises ComposeError.

        :param env_files: with further variables, which count less than all others
        """
        asked = {f"T{number}": text for number, text in enumerate(texts) if "$" in text}
        more = [path for path in env_files if os.path.isfile(path)]
        usual = [path for path in [os.path.join(self.folder, ".env")] if more and os.path.isfile(path)]
        more += self._env_files or usual
        try:
            values = self._environment_of(asked, project, more) if asked else {}
        except ComposeError as error:  # it names a place that no file has
            said = re.sub(r"services\.a\.environment\.(T\d+)", lambda match: asked[match[1]], str(error))
            raise ComposeError(said) from None
        return {text: values[key] for key, text in asked.items()}

    def _environment_of(
        self, environment: t.Collection[str], project: str, env_files: t.Sequence[str]
    ) -> dict[str, str]:
        """Return the values that a service that is made up gets of its ``environment``."""
        content = {"services": {"a": {"image": "a", "environment": environment}}}
        values = self._read_made_up(content, env_files, f"--project-name={project}")["services"]["a"].get("environment")
        return {name: value for name, value in (values or {}).items() if value is not None}

    def _read_made_up(self, content: t.Any, env_files: t.Sequence[str], *words: str) -> dict[str, t.Any]:
        """Return the model of a file with this content in the project's folder."""
        text = json.dumps(content, ensure_ascii=False)
        words = ("--file=-", f"--project-directory={self.folder}", *words, *(f"--env-file={one}" for one in env_files))
        return self._config(words, text, _find_needlessly_required(self._list_empty_uses(text, env_files)))[0]


def _find_needlessly_required(uses: t.Sequence[Use]) -> set[str]:
    """Return the variables with "?" that stand in unused branches only: docker compose 2 requires them all the same."""
    return {use.name for use in uses if "?" in use.operator} - {use.name for use in uses if use.counts}


def _single(value: t.Any) -> t.Any:
    """Texts as they are meant: docker compose doubles each dollar sign."""
    if isinstance(value, dict):
        return {key: _single(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [_single(inner) for inner in value]
    return value.replace("$$", "$") if isinstance(value, str) else value
