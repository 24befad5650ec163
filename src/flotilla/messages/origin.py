# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Where a release came from."""

from __future__ import annotations

from dataclasses import replace

from ..common.lazy_dataclass import dataclass


@dataclass(frozen=True)
class Origin:
    """The project of a release. Places are digests: they are only compared, and a URL may hold a password.

    :ivar files: its compose files, relative to the folder of the first
    :ivar has_lists: whether a playbook or git job has added services or proxies that are in none of these
    :ivar repositories: the remotes of its git repository
    :ivar first_commit: of that repository; "" for a shallow clone
    :ivar folder: the project's folder within the repository, or without one on its computer
    :ivar paths: the project's mounted paths that have files
    """

    files: tuple[str, ...] = ()
    has_lists: bool = False
    repositories: tuple[str, ...] = ()
    first_commit: str = ""
    folder: str = ""
    paths: tuple[str, ...] = ()


@dataclass(frozen=True)
class Checkout:
    """What a client sees of the project that it deploys. The release keeps only ``origin``.

    :ivar is_named_by_folder: whether nothing but the name of its folder says which application it is
    :ivar is_command: whether it is ``flotilla up``, which reads compose files alone
    :ivar unread_files: those of the current release that are still there, and were not given
    :ivar missing_paths: mounted paths that are not there
    """

    origin: Origin
    is_named_by_folder: bool = False
    is_command: bool = False
    unread_files: tuple[str, ...] = ()
    missing_paths: tuple[str, ...] = ()

    def list_lacking(self, earlier: Origin) -> list[str]:
        """Return what an earlier release was made of and this is not. A file that was renamed does not count."""
        gone = [name for name in earlier.files if name not in self.origin.files]
        if len(self.origin.files) >= len(earlier.files):
            # who names a file for production in place of the one that is read by default means that
            gone = [name for name in gone if name in self.unread_files and "compose.override." not in name]
        if earlier.has_lists and self.is_command:
            gone.append("the lists of a playbook")
        return gone

    def add_to(self, earlier: Origin) -> Origin:
        """Return the origin of a release in which services of an earlier one stay as they are."""
        lacking = self.list_lacking(earlier)
        return replace(
            self.origin,
            files=(*self.origin.files, *(name for name in earlier.files if name in lacking)),
            has_lists=self.origin.has_lists or earlier.has_lists,
            paths=tuple(sorted({*self.origin.paths, *earlier.paths})),
        )
