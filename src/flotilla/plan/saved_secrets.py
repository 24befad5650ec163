# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which secrets a backup holds, and which of them a restore sets. Pure.

A database keeps its password in its data, so that goes back with them. No other value gives way to an older one:
it may have been changed because it has leaked, or be checked by somebody else, who knows only the new one.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import field, replace
from fnmatch import fnmatchcase

from ..common.lazy_dataclass import dataclass
from ..messages.releases import Release
from ..messages.secrets import SecretChange, find_placeholders
from ..spec import order, secret_uses
from ..spec.deployment import Deployment
from ..spec.service import Service
from .data import own_data
from .secrets import Secret, Secrets, find_value_errors, list_outdated

PASSWORD = re.compile("pass|pwd", re.IGNORECASE)
_OF_OTHERS = re.compile("mail|smtp|imap|ldap", re.IGNORECASE)
_DATABASE = re.compile("postgres|postgis|pgvector|timescale|mysql|mariadb|percona|mongo")


@dataclass(frozen=True)
class SavedSecret:
    """A secret as the release of a backup has had it.

    :ivar volumes: those whose data may hold it as a password; "%i" stands for a replica's number
    :ivar is_of_database: whether they are known to hold it, as their services check it
    """

    secret: Secret
    volumes: tuple[str, ...] = ()
    is_of_database: bool = False


@dataclass(frozen=True)
class SavedSecrets:
    """The content of a backup's ``secrets.json``."""

    secrets: Mapping[str, SavedSecret] = field(default_factory=dict)


@dataclass(frozen=True)
class Choice:
    """What a restore does with the secrets that differ from those of its backup.

    :ivar missing: those that the cluster lacks, and gets
    :ivar returning: those that get the value of the backup
    :ivar staying: those that keep theirs
    :ivar doubted: those of ``staying`` that the restored data may hold as passwords
    :ivar kept: those of ``staying`` that get the value of the backup as their previous one
    """

    missing: tuple[str, ...] = ()
    returning: tuple[str, ...] = ()
    staying: tuple[str, ...] = ()
    doubted: tuple[str, ...] = ()
    kept: tuple[str, ...] = ()


def list_variables(service: Service, templates: Mapping[str, Deployment], name: str) -> list[str]:
    """Return the variables of a release's service that are made of a secret."""
    parts = templates[service.name].services if service.name in templates else ()
    hidden = [
        key for part in parts for key, text in part.secret_environment.items() if name in find_placeholders(str(text))
    ]
    # see compose/secret_arguments.py
    return [
        *hidden,
        *(key for key, text in service.environment.items() if any(f"@{own}@" in str(text) for own in hidden)),
    ]


def _is_password(service: Service, templates: Mapping[str, Deployment], name: str) -> bool:
    """Whether a service has a secret as a password, and not as that of a mail server or a directory."""
    labels = " ".join([name, *list_variables(service, templates, name)])
    return bool(PASSWORD.search(labels)) and not _OF_OTHERS.search(labels)


def _list_databases(
    writers: Collection[Service], users: Collection[Service], deployment: Deployment, routed: Collection[str]
) -> list[Service]:
    """Return the writers that check a password, and do not log in with it elsewhere.

    Their image tells that; or another user of the password waits for them, and no route leads to their data.
    """
    served = {volume for service in deployment.services if service.name in routed for volume in own_data(service)}
    awaited = {name for user in users for name in order.find_needed(user, deployment.services)}
    names = {service.name for service in writers}
    return [
        service
        for service in writers
        if (_DATABASE.search(service.image) or (service.name in awaited and served.isdisjoint(own_data(service))))
        and not (service.ends or names.intersection(order.find_needed(service, deployment.services)))
    ]


def collect(known: Secrets, release: Release, templates: Mapping[str, Deployment]) -> SavedSecrets:
    """Return the secrets for a backup, with the values that a release runs with. Those of the repository stay out.

    :param templates: of the release, by user
    """
    deployment = Deployment.from_json(release.description) or Deployment("")
    versions = {name: version for own in release.secrets.values() for name, version in own.items()}
    routed, saved = {route.service for route in release.network.routes}, {}
    for name in sorted(known.secrets.keys() - release.secrets.get(secret_uses.BACKUP, {}).keys()):
        kept = filter(None, (known.secrets[name], known.previous.get(name)))
        if secret := next((value for value in kept if versions.get(name, value.version) == value.version), None):
            users = [service for service in deployment.services if name in release.secrets.get(service.name, ())]
            writers = [user for user in users if own_data(user) and _is_password(user, templates, name)]
            databases = _list_databases(writers, users, deployment, routed)
            volumes = {volume for service in databases or writers for volume in own_data(service)}
            saved[name] = SavedSecret(secret, tuple(sorted(volumes)), bool(databases))
    return SavedSecrets(saved)


def find_errors(saved: SavedSecrets) -> Iterator[str]:
    """Yield why ``secret set`` would refuse these. Whoever has a repository's password can write anything there."""
    return find_value_errors(SecretChange({name: entry.secret.value for name, entry in saved.secrets.items()}))


def _has_newest_as_previous(known: Secrets, name: str, coming: Secret) -> bool:
    """Whether an earlier restore has made the newest value the previous one. Perhaps no backup has it, so it stays."""
    previous = known.previous.get(name)
    return bool(known.secrets[name].is_restored and previous and previous.value != coming.value)


def _gives_way(present: Secret, saved: Secret, is_foreign: bool, has_its_data: bool) -> bool:
    """Whether a value cannot have replaced that of a backup, and so is no answer to a leak."""
    if is_foreign:
        return present.is_generated and not present.is_restored and has_its_data
    return present.time < saved.time  # the cluster was rebuilt from an older snapshot of etcd


def choose(saved: SavedSecrets, known: Secrets, now: Release, volumes: Collection[str], is_foreign: bool) -> Choice:
    """Return what the restore of these volumes does with the secrets of their backup.

    :param now: the current release; an empty one for an application that is not deployed
    :param is_foreign: whether another cluster has made the backup
    """
    missing, returning, staying, doubted = list[str](), list[str](), list[str](), list[str]()
    outdated = list_outdated(known, now)
    for name, entry in sorted(saved.secrets.items()):
        patterns = (pattern.replace("%i", "*") for pattern in entry.volumes)
        restored = [any(fnmatchcase(volume, pattern) for volume in volumes) for pattern in patterns]
        goes_back = entry.is_of_database and all(restored)
        if name in now.secrets.get(secret_uses.BACKUP, ()):
            doubted += [name] if any(restored) and known.values.get(name) != entry.secret.value else []
        elif (present := known.secrets.get(name)) is None:
            missing += [] if now.description else [name]
        elif present.value == entry.secret.value:
            returning += [name] if goes_back and name in outdated else []
        elif goes_back or _gives_way(present, entry.secret, is_foreign, all(restored)):
            returning.append(name)
        elif any(restored) or not entry.is_of_database:
            staying.append(name)
            doubted += [name] if any(restored) else []
    kept = (name for name in staying if not _has_newest_as_previous(known, name, saved.secrets[name].secret))
    return Choice(tuple(missing), tuple(returning), tuple(staying), tuple(doubted), tuple(kept))


def put_back(
    known: Secrets, saved: SavedSecrets, returning: Iterable[str], kept: Iterable[str], now: int, author: str
) -> Secrets:
    """Return the secrets after a restore. The ``kept`` ones get the value of the backup as their previous one."""
    secrets, previous = dict(known.secrets), dict(known.previous)
    for name in returning:
        secret, present = saved.secrets[name].secret, secrets.get(name)
        if present and present.value == secret.value:
            continue
        if present and not _has_newest_as_previous(known, name, secret):
            previous[name] = present
        secrets[name] = replace(secret, time=now, author=author, is_restored=True)
    previous |= {name: replace(saved.secrets[name].secret, is_restored=True) for name in kept if name in secrets}
    return Secrets(dict(sorted(secrets.items())), previous)
