# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Where the programs of etcd come from, and which version is wanted."""

from __future__ import annotations

import dataclasses
import os
import re
import typing as t

from ...module_utils._common.etcd_versions import DEFAULT, archive_name, archive_sum, parse
from .hosts import Host
from .settings import Etcd

#: Releases lie below it, each in a folder of its own; ``current`` links to the one in use.
ROOT = "/opt/flotilla/etcd"
#: The script by which a machine installs the release at its first boot. It is there until that has succeeded.
INSTALLER = f"{ROOT}/install-release"


@dataclasses.dataclass(frozen=True)
class Release:
    """A release of etcd: where its archive comes from and where it goes.

    :ivar kept: whether it is the one that the host has, whose archive need not be known
    """

    version: str
    name: str
    url: str
    sha256: str
    kept: bool
    archive: str
    directory: str


def release(settings: Etcd, architecture: str = "x86_64", installed: str = "") -> Release:
    """The release that the variables ask for, else the one that the host has, else the newest that is known here.

    :arg installed: name of the folder of the host's release, or its version alone
    """
    asked = settings.release_version or settings.release_url or settings.release_sha256
    kept = None if asked else re.fullmatch(r"(.+?)(?:-([0-9a-f]{8}))?", installed)
    wanted = str(settings.release_version) or (kept[1] if kept else DEFAULT)
    digits = (kept and kept[2]) or ""
    # a sum that is known belongs to upstream's archive; another place, or the host, may hold another build
    known = settings.release_sha256 or archive_sum(wanted, architecture)
    mirror = settings.release_mirror.rstrip("/")
    name = f"{wanted}-{digits or known[:8]}"
    return Release(
        version=wanted,
        name=name,
        url=settings.release_url or (f"{mirror}/v{wanted}/{archive_name(wanted, architecture)}" if mirror else ""),
        sha256=known if known.startswith(digits) else "",
        kept=bool(digits),
        archive=f"{os.path.expanduser(settings.release_cache)}/etcd-{name}.tar.gz",
        directory=f"{ROOT}/{name}",
    )


def release_of(host: Host) -> str:
    """The release that a host runs, "" when it has none or was not looked at."""
    return str(host.path("etcd_release")["target"])


def folder(host: Host, wanted: Release | None) -> str:
    """Where a host has the programs. A package comes before the bundle, whose etcd may be older than its data."""
    if wanted:
        return f"{ROOT}/current"
    return (
        "/usr/bin"
        if "etcd-server" in host.facts.get("packages", ())
        else os.path.dirname(host.layout.program("/usr/bin/etcd"))
    )


def has(host: Host, wanted: Release) -> bool:
    """Whether a host runs a release, and still has its folder."""
    return release_of(host) == wanted.name and host.path("etcd_release")["kind"] == "directory"


def installed_release(host: Host, members: t.Iterable[Host]) -> str:
    """The host's own release, else the oldest of the other members, which a new one joins."""
    versions = {release_of(other).rpartition("-")[0] for other in members if other.name != host.name}
    oldest = min((version for version in versions if parse(version)), key=lambda one: parse(one) or (), default="")
    return release_of(host) or oldest


def _runs_own_etcd(host: Host) -> bool:
    """Whether a member was set up with the etcd of a package or of the bundle. Merely having one is no choice."""
    return bool(host.version("etcd-server")) and any(
        host.path(name)["kind"] != "absent" for name in ("etcd_role", "etcd_data")
    )


def _has_only_bundled_etcd(host: Host) -> bool:
    return "etcd-server" in host.facts.get("bundled", ()) and "etcd-server" not in host.facts.get("packages", ())


def origin(settings: Etcd, members: t.Sequence[Host]) -> str:
    """Return where the programs come from: ``release``, ``distribution``, or "" if nothing asks for either.

    It depends on the variables and on what members have, never on whether a download succeeds. The bundle counts as a
    distribution.
    """
    if settings.source != "auto":
        return settings.source
    is_waiting = any(host.path("etcd_installer")["kind"] != "absent" for host in members)
    if settings.release_version or settings.release_url or is_waiting or any(map(release_of, members)):
        return "release"
    inspected = [host for host in members if host.facts]
    is_bundled = bool(inspected) and all(map(_has_only_bundled_etcd, inspected))
    return "distribution" if settings.enable_v2 or is_bundled or any(map(_runs_own_etcd, members)) else ""


def find_version_gaps(host: Host, members: t.Sequence[Host]) -> t.Iterator[str]:
    """Yield a refusal if a member's package of etcd cannot form a cluster with what the others have.

    Versions must be at most one minor version apart. A package that is not installed yet has an unknown version, which
    is refused only beside the bundle: distributions lag behind it.
    """
    own = parse(host.version("etcd-server"))
    for other in members if host.facts else ():
        theirs = parse(version := other.version("etcd-server"))
        if theirs and (theirs[:2] > (own[0], own[1] + 1) if own else _has_only_bundled_etcd(other)):
            yield (
                f"the distribution's etcd ({host.version('etcd-server') or 'not installed yet'}) cannot be in one"
                f" cluster with {version} on {other.name}: set etcd_source to release, which gives all the same version"
            )
            return


def describe_unobtainable(wanted: Release, reason: str) -> str:
    """Return the refusal for a new cluster whose release cannot be had, with the three ways out."""
    return (
        f"A new cluster gets etcd {wanted.version}, but the controller cannot get {wanted.url} ({reason}). Set"
        " etcd_release_mirror to a mirror that it reaches, or etcd_release_url to the absolute path of that file, or"
        " 'etcd_source: distribution' for the distribution's older etcd."
    )
