# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides on changes of an application's secrets, and names the files of their templates. Pure."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import field, replace
from urllib.parse import quote

from ..common import codec
from ..common.lazy_dataclass import dataclass
from ..messages.releases import Release
from ..messages.secrets import SECRET_NAME, VALUE_MAX, SecretChange, find_placeholders
from ..spec import secret_uses
from ..spec.deployment import Deployment
from .errors import PlanError
from .render.files import ClusterFile, name_template_file

MASKED_MIN = 8


@dataclass(frozen=True)
class Secret:
    """A value of an application.

    :ivar version: random, and new with each value; by it a release records which one it has
    :ivar time: at which it was set, in seconds since the epoch
    :ivar is_generated: whether the cluster has made the value, which nobody has seen then
    :ivar is_restored: whether the value has come from a backup
    """

    value: str = field(repr=False)
    version: str = ""
    time: int = 0
    author: str = ""
    is_generated: bool = False
    is_restored: bool = False


@dataclass(frozen=True)
class Secrets:
    """The content of an application's file of secrets.

    :ivar previous: the value that each has replaced, which data may need and which perhaps nobody has seen
    """

    secrets: Mapping[str, Secret] = field(default_factory=dict)
    previous: Mapping[str, Secret] = field(default_factory=dict)

    @property
    def values(self) -> dict[str, str]:
        return {name: one.value for name, one in self.secrets.items()}


class Mask:
    """Replaces the values of secrets in what a program has printed with ``${NAME}``.

    Each line of a value counts by itself, as logs come in lines. One below ``MASKED_MIN`` characters is left: it also
    occurs by chance, and its mask would give it away.
    """

    def __init__(self, values: Iterable[tuple[str, str]] = ()) -> None:
        lines = ((line.strip(), name) for name, value in values for line in value.splitlines())
        self._names = {
            form: name
            for line, name in lines
            if len(line) >= MASKED_MIN
            for form in (line, quote(line, safe=""), json.dumps(line)[1:-1])
        }

    def finds(self, text: str) -> bool:
        """Whether a text has any of the values."""
        return any(form in text for form in self._names)

    def apply(self, text: str) -> str:
        """Return a text without the values. One may be part of another, so the longest goes first."""
        for form in sorted((form for form in self._names if form in text), key=len, reverse=True):
            text = text.replace(form, f"${{{self._names[form]}}}")
        return text


def record_versions(templates: Mapping[str, Deployment], known: Secrets) -> dict[str, dict[str, str]]:
    """Return the versions of the secrets of each user, as ``Release.secrets`` has them."""
    return {
        user: {name: known.secrets[name].version for name in sorted(secret_uses.list_used(template))}
        for user, template in templates.items()
    }


def list_outdated(known: Secrets, release: Release) -> list[str]:
    """Return the names of the secrets of which a release has another value than the present one."""
    pairs = (pair for versions in release.secrets.values() for pair in versions.items())
    return sorted({name for name, version in pairs if name in known.secrets and known.secrets[name].version != version})


def build_template_files(templates: Mapping[str, Deployment]) -> list[ClusterFile]:
    """Return the files in which a release keeps the templates of its users of secrets."""
    return [
        ClusterFile(name_template_file(one.name, user), json.dumps(codec.encode(one), sort_keys=True), "0400")
        for user, one in templates.items()
    ]


def find_use_errors(templates: Mapping[str, Deployment], known: Secrets) -> Iterator[str]:
    """Yield why these users cannot have the secrets that they name."""
    for name in sorted(set().union(*map(secret_uses.list_used, templates.values())) - known.secrets.keys()):
        yield f"the cluster has no secret {name}: set it with 'flotilla secret set {name}'"
    backup = templates[secret_uses.BACKUP].backup if secret_uses.BACKUP in templates else None
    for name in sorted(find_placeholders(backup.password) & known.secrets.keys()) if backup else ():
        if known.secrets[name].is_generated:
            yield explain_generated_backup_password(name)


def explain_generated_backup_password(name: str) -> str:
    """Return why a secret that is the password of backups must not be a generated one."""
    return (
        f"{name} is the password of the backups, which nobody could read if the cluster were lost with a generated one:"
        f" choose one, keep it elsewhere too, and give it to 'flotilla secret set {name}'"
    )


def find_value_errors(change: SecretChange) -> Iterator[str]:
    """Yield what is wrong with the names and the values of a change."""
    names = [*change.set_names, *change.remove]
    if wrong := [name for name in names if not SECRET_NAME.fullmatch(name)]:
        # not shown: it may be a value that was given in the wrong place
        yield f'{len(wrong)} of the names are invalid: use letters, digits, "_", "." and "-", and no digit first'
        return
    yield from (f"{name} is given twice: name it once" for name in sorted({*names}) if names.count(name) > 1)
    for name, value in change.values.items():
        if not 0 < (size := len(value.encode())) <= VALUE_MAX:
            yield f"the value of {name} has {size} bytes: give 1 to {VALUE_MAX}"
        elif "\0" in value or find_placeholders(value):
            yield f"the value of {name} holds a NUL or a placeholder: give plain text, or encode it with base64"


def apply_change(
    known: Secrets,
    change: SecretChange,
    users: Mapping[str, Collection[str]],
    variables: Collection[str],
    now: int,
    generate: Callable[[], str],
) -> Secrets:
    """Return the secrets after a change. Raises PlanError.

    :param users: of each secret in the current release
    :param generate: returns a random text
    :param variables: the names of those that its containers have
    """
    if errors := list(find_value_errors(change)):
        raise PlanError(*errors)
    new = [name for name in change.generate if name not in known.secrets]
    errors = [
        f"{name} is used by {', '.join(users[name])}: deploy without it first"
        for name in change.remove
        if name in users
    ]
    errors += [
        f"services run with a value of {name} already, which their data may need: give that one to 'flotilla secret"
        f" set {name}'"
        for name in new
        if name in variables
    ]
    errors += [f"{name} has no previous value: give it one" for name in change.revert if name not in known.previous]
    if errors:
        raise PlanError(*errors)
    after = {name: one for name, one in known.secrets.items() if name not in change.remove}
    after |= {name: Secret(generate(), generate()[:8], now, change.author, is_generated=True) for name in new}
    after |= {name: replace(known.previous[name], time=now, author=change.author) for name in change.revert}
    for name, value in change.values.items():
        if name not in after or after[name].value != value:
            after[name] = Secret(value, generate()[:8], now, change.author)
        after[name] = replace(after[name], is_generated=False)
    return Secrets(dict(sorted(after.items())))


def keep_previous(known: Secrets, after: Secrets, release: Release) -> Secrets:
    """Return changed secrets, each with one previous value: if there are two, one that the current release has."""
    in_use = {version for versions in release.secrets.values() for version in versions.values()}
    previous = {}
    for name, present in after.secrets.items():
        earlier = (known.secrets.get(name), known.previous.get(name))
        if others := [one for one in earlier if one and one.version != present.version]:
            previous[name] = max(others, key=lambda one: one.version in in_use)
    return replace(after, previous=previous)
