# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Where programs live on a host: the collection's own, and those of the bundle. ``docs/immutable.md`` has the rules.

Units that the cluster stores name the paths below /usr, whichever machine gets them: see :meth:`Layout.relocated`.
"""

from __future__ import annotations

import os
import re
from typing import NamedTuple

#: Has a folder for each version of the bundle, and the links ``current`` and ``previous``.
BUNDLES = "/opt/flotilla/bundle"
BUNDLE = f"{BUNDLES}/current"
BUNDLE_PYTHON = f"{BUNDLE}/bin/python3"
#: Has the current version. Services that read it restart for another.
BUNDLE_VERSION = f"{BUNDLES}/version"
#: In a bundle: the version of each package, as JSON.
BUNDLE_PACKAGES = f"{BUNDLE}/packages.json"
#: In memory: what our programs on a machine share.
RUNTIME = "/run/flotilla"
#: Options that role docker has the supervisor give to every container that does not set them itself.
REPLICA_DEFAULTS = "/var/lib/flotilla/docker-replicas.json"
#: Has a file for each scheduled job, in which its unit notes how its last run has ended.
JOB_ENDS = f"{RUNTIME}/job-ends"
#: Below ``RUNTIME``: has a file for each worker that was up and has just ended with 0, which is no crash.
WORKER_ENDS = "worker-ends"
#: Has the files of the units that fleet has given to a machine.
UNIT_FILES = "/run/fleet/units"
#: The PATH that systemd gives to services.
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Layout(NamedTuple):
    """:ivar below_opt: whether nothing is written below /usr

    :ivar has_bundle: whether Python and the programs beyond systemd and the container engine are the bundle's
    """

    below_opt: bool = False
    has_bundle: bool = False

    @property
    def library(self) -> str:
        """The folder of what only units and roles run."""
        return "/opt/flotilla/libexec" if self.below_opt else "/usr/lib/flotilla"

    @property
    def node(self) -> str:
        """The path of the program with the verbs that only our own units, roles and fleetd run."""
        return f"{self.library}/node"

    @property
    def commands(self) -> str:
        """The folder of what people run. Flatcar has /opt/bin in their PATH."""
        return "/opt/bin" if self.below_opt else "/usr/local/bin"

    @property
    def completions(self) -> str:
        return "/etc/bash_completion.d" if self.below_opt else "/usr/share/bash-completion/completions"

    @property
    def python(self) -> str:
        return self.program("/usr/bin/python3")

    def program(self, packaged: str) -> str:
        """Return the path of the program that Debian has at this one."""
        return f"{BUNDLE}/bin/{os.path.basename(packaged)}" if self.has_bundle else packaged

    def search_path(self, path: str = SYSTEM_PATH) -> str:
        """Return a PATH that also has these programs. The host's own come before the bundle's: they get its updates."""
        return ":".join([*[self.commands] * self.below_opt, path, *[f"{BUNDLE}/bin"] * self.has_bundle])

    def script(self, text: str) -> str:
        """Return a shell script that finds these programs."""
        return text.replace("\n", f"\nPATH={self.search_path('$PATH')}\n", 1) if self.below_opt else text

    def relocated(self, text: str) -> str:
        """Return a text in which the paths of our programs below /usr are those of this layout."""
        places = {
            USR.library: self.library,
            **{f"{USR.commands}/{name}": f"{self.commands}/{name}" for name in ("fleetctl", "flotilla")},
        }
        # not after a colon, where it is a path in a container
        return re.sub(rf"(?<![\w/.:])({'|'.join(places)})(?![\w.-])", lambda match: places[match[1]], text)


USR, OPT = Layout(), Layout(below_opt=True)


def is_usr_read_only() -> bool:
    return bool(os.statvfs("/usr").f_flag & os.ST_RDONLY)


def of_host() -> Layout:
    """Return the layout that roles give this host. One that has been below /opt stays there."""
    has_bundle = os.path.exists(BUNDLE_PACKAGES)
    return Layout(has_bundle or os.path.isdir(OPT.library) or is_usr_read_only(), has_bundle)


def installed() -> Layout:
    """Return the layout of the running program. In a service's sandbox /usr is read-only on any host."""
    below_opt = f"{OPT.library}/" in __file__
    return Layout(below_opt, below_opt and os.path.exists(BUNDLE_PACKAGES))
