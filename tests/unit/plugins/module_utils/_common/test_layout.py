# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Where programs live."""

from __future__ import annotations

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.layout import OPT, USR, Layout


@pytest.mark.parametrize(
    ("text", "relocated"),
    [
        ("-/usr/lib/flotilla/container --stop a", "-/opt/flotilla/libexec/container --stop a"),
        ('sh -c "/usr/local/bin/fleetctl acme"', 'sh -c "/opt/bin/fleetctl acme"'),
        (
            "--volume=/usr/local/bin/fleetctl:/usr/local/bin/fleetctl",
            "--volume=/opt/bin/fleetctl:/usr/local/bin/fleetctl",
        ),
        ("/usr/local/bin/fleetctl-old /srv/usr/lib/flotilla", "/usr/local/bin/fleetctl-old /srv/usr/lib/flotilla"),
    ],
)
def test_only_our_own_paths_are_relocated(text: str, relocated: str) -> None:
    assert (Layout(True, True).relocated(text), USR.relocated(text)) == (relocated, text)


def test_without_a_bundle_the_packages_stay() -> None:
    assert (OPT.python, OPT.program("/usr/sbin/haproxy")) == ("/usr/bin/python3", "/usr/sbin/haproxy")
    assert OPT.script("#!/bin/sh\nnft\n") == "#!/bin/sh\nPATH=/opt/bin:$PATH\nnft\n"
