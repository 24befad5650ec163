# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The distributions that roles accept, and what packages are called there. Another one is added here alone."""

from __future__ import annotations

import re
import typing as t

#: Versions by the ID in os-release, as docs/support.md tells of them. requirements.py checks what a host really has.
ACCEPTED = {"debian": ["12", "13"], "ubuntu": ["24.04", "26.04"]}
FLATCAR, FEDORA_COREOS = "flatcar", "fedora-coreos"
#: Systems that update themselves, and are accepted from this major version on.
SELF_UPDATING = {FLATCAR: 4081, FEDORA_COREOS: 41}

#: Roles ask for packages by the names of Debian 12. Here is what stands for them elsewhere, by a pattern of ID and
#: VERSION_ID; none means that the distribution has no such package.
NAMES: dict[str, dict[str, list[str]]] = {
    # its docker-compose is version 1; the name is Ubuntu's
    r"debian 12": {"docker-compose-v2": []},
    # docker.io only recommends its command and BuildKit; testing has no version
    r"debian (1[3-9])?": {
        "docker.io": ["docker.io", "docker-cli", "docker-buildx"],
        "docker-compose-v2": ["docker-compose"],
    },
    r"ubuntu .*": {"docker.io": ["docker.io", "docker-buildx"]},
}


def self_updating(release: t.Mapping[str, t.Any]) -> str:
    """Return which of ``SELF_UPDATING`` a system is, or ""."""
    return next(
        (
            one
            for one in SELF_UPDATING
            if one in (release.get("id"), f"{release.get('id')}-{release.get('variant_id')}")
        ),
        "",
    )


def names(release: t.Mapping[str, t.Any]) -> dict[str, list[str]]:
    """The packages that have other names on a system, of which ``flotilla.cluster.host_info`` returns ``os``."""
    system = f"{release.get('id')} {release.get('version_id')}"
    return {
        name: there for known, other in NAMES.items() if re.fullmatch(known, system) for name, there in other.items()
    }
