# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""All that is to run of one application."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field, replace
from functools import lru_cache
from typing import TypeVar

from ..common import codec, protocol
from ..common.lazy_dataclass import dataclass
from ..common.unit.records import FILES
from ..messages.errors import VersionError
from ..messages.protection import without_credentials
from . import keys
from .project_files import Entry, Piece
from .protection import BackupSettings, VerifySettings
from .proxy import Proxy
from .service import Service

T = TypeVar("T", Service, Proxy)

_SURROGATE = re.compile("[\ud800-\udfff]")


@dataclass(frozen=True)
class Build:
    """An image that is made of a folder on the client's computer. Only the client reads this.

    :ivar name: the tag that the build gives it; in a deployment that is a hash of its sources
    :ivar inline: the text of a Dockerfile that the compose file holds itself, or ""
    :ivar options: of ``docker build``
    :ivar image: the name by which services use it
    :ivar may_be_published: whether a machine's or a registry's image of that name is run in its place
    :ivar always: whether it is built although its sources are unchanged
    :ivar contexts: further folders, by the names that the Dockerfile has for them
    :ivar secrets: by their ids; bytes that are not UTF-8 are surrogates
    :ivar errors: why it cannot be built; these and ``warnings`` do not count if the published image is run
    """

    name: str
    src: str
    dockerfile: str = "Dockerfile"
    inline: str = ""
    options: Sequence[str] = ()
    image: str = ""
    may_be_published: bool = False
    always: bool = False
    contexts: Mapping[str, str] = field(default_factory=dict)
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    errors: Sequence[str] = ()
    warnings: Sequence[str] = ()


@codec.exact
@dataclass(frozen=True)
class Deployment:
    """The services and proxies of an application.

    :ivar external_volumes: names of volumes that somebody else has made, and that are never removed
    :ivar uncopied: for each volume that stands for a folder with files which cannot be brought to it, the error
    :ivar trees: the contents of its services' ``project_files``, by name
    :ivar pieces: in place of a large tree, the pieces of its archive, whose contents are sent apart
    :ivar checkout: the owner and the mode that these have in place of those of the project's folder
    :ivar backup_file: the path of the cluster's file with the repository and its password; the planner adds it
    """

    name: str
    services: Sequence[Service] = ()
    proxies: Sequence[Proxy] = ()
    builds: Sequence[Build] = ()
    external_volumes: Sequence[str] = ()
    uncopied: Mapping[str, str] = field(default_factory=dict)
    trees: Mapping[str, Sequence[Entry]] = field(default_factory=dict, repr=False)
    backup: BackupSettings | None = None
    verify: VerifySettings | None = None
    backup_file: str = ""
    checkout: Entry | None = None
    pieces: Mapping[str, Sequence[Piece]] = field(default_factory=dict, repr=False)

    @property
    def backup_settings(self) -> str:
        """The name of ``backup_file`` in the cluster."""
        return self.backup_file.removeprefix(f"{FILES}/")

    def service(self, name: str) -> Service | None:
        return next((service for service in self.services if service.name == name), None)

    @property
    def external(self) -> set[str]:
        """The names of all volumes that it declares as somebody else's."""
        return {*self.external_volumes, *(name for one in self.services for name in one.external_volumes)}

    def to_json(self) -> str:
        """Return it as a release stores it: without what the cluster keeps in encrypted files, and without builds.

        It still has commands and variables, as units do. The API shows it to deployers, and not to viewers.
        """
        services = [replace(one, files=(), secret_environment={}) for one in self.services]
        proxies = [
            replace(
                one,
                listen=[replace(entry, tls="own") if isinstance(entry.tls, Mapping) else entry for entry in one.listen],
                acme=replace(one.acme, dns_environment={}),
                floating=one.floating
                and replace(one.floating, command="given" * bool(one.floating.command), environment={}),
            )
            for one in self.proxies
        ]
        backup = self.backup and replace(
            self.backup,
            target=without_credentials(self.backup.target),
            password="",
            environment={},
            ssh_key="",
            host_key="",
        )
        bare = replace(self, builds=(), trees={}, pieces={})
        record = codec.encode(replace(bare, services=services, proxies=proxies, backup=backup))
        return json.dumps({key: value for key, value in record.items() if key != "uncopied"}, sort_keys=True)

    @staticmethod
    @lru_cache(maxsize=4)  # each step of a plan asks for the stored description and the new one
    def from_json(text: str) -> Deployment | None:
        """Return what :meth:`to_json` wrote; None for the empty description of a removal, or of no release.

        Raises VersionError for one with keys of a later version.
        """
        try:
            return codec.decode(Deployment, json.loads(text)) if text else None
        except codec.UnknownKeyError as error:
            raise VersionError(protocol.explain_stored_key(error.key)) from None


def read_descriptions(kind: type[T], descriptions: Iterable[object], errors: list[str]) -> list[T]:
    """Return the services or proxies that a user's dictionaries describe.

    :param errors: gets a sentence for each key that is misspelt or missing, and for each value of another type
    """
    found = []
    for number, given in enumerate(descriptions, 1):
        own: list[str] = []
        one = keys.read(kind, given, own)
        values = given if isinstance(given, Mapping) else {}
        own += [
            f"{name} holds bytes that are not UTF-8, which only files may: give a text"
            for name, value in values.items()
            if name not in ("files", "secret_environment")
            and _SURROGATE.search(json.dumps(value, ensure_ascii=False, default=str, skipkeys=True))
        ]
        errors += [f"{kind.__name__.lower()} {values.get('name') or number}: {text}" for text in own]
        found += [one] if one else []
    return found
