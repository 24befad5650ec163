# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Pure: the machine's own apt configuration, read so that images are made from the same archives."""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from dataclasses import dataclass

from .plan import HostsError

#: Prints what ``parse`` reads: archives that are enabled, with or without lists of their packages.
LIST = ("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI) $(RELEASE) $(COMPONENT)",
        "Created-By: Packages")  # fmt: skip
_POCKETS = ("", "-updates", "-security")
_SCHEMES = ("http://", "https://", "file:", "ftp://")


@dataclass(frozen=True)
class Source:
    """One archive of binary packages."""

    uri: str
    suite: str
    components: tuple[str, ...]

    def line(self) -> str:
        """The archive as a line of sources.list; an image checks it with its own keyring."""
        return f"deb {self.uri} {self.suite} {' '.join(self.components)}"


def parse(listed: str) -> list[Source]:
    """Archives from lines with URI, suite and component, one for each component and architecture."""
    components_of: dict[tuple[str, str], dict[str, None]] = {}
    for uri, suite, *components in map(str.split, listed.splitlines()):
        components_of.setdefault((uri.rstrip("/"), suite), {}).update(dict.fromkeys(components))
    return [Source(uri, suite, tuple(components)) for (uri, suite), components in components_of.items()]


def distribution(sources: Iterable[Source], codename: str, suite: str) -> list[Source]:
    """The distribution's own archives for ``suite``, the release first: those of the machine's ``codename``, renamed.

    Other archives (a vendor's, backports) have other suites or no component main and are left out.
    Raises HostsError when the machine has no usable archive of its release.
    """
    chosen: dict[Source, None] = {}
    for pocket in _POCKETS:
        for source in sources:
            if source.suite == codename + pocket and "main" in source.components and source.uri.startswith(_SCHEMES):
                chosen[Source(source.uri, suite + pocket, source.components)] = None
    result = list(chosen)
    if not result or result[0].suite != suite:
        raise HostsError(
            f"no archive of Debian {codename} with component main is configured in /etc/apt/sources.list or"
            " /etc/apt/sources.list.d: the base image is made from the machine's own archives, so add one"
        )
    return result


def image_options(dump: str) -> str:
    """Lines of ``apt-config dump`` on how archives are reached and checked, as an apt.conf file for the image."""
    wanted = ("acquire::http::", "acquire::https::", "acquire::check-", "acquire::retries")
    kept = []
    for line in dump.splitlines():
        words = shlex.split(line.rstrip(";")) if line.endswith(";") else []
        if len(words) == 2 and words[1] and words[0].lower().startswith(wanted):
            kept.append(line)
    return "".join(f"{line}\n" for line in kept)
