# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Three hosts, of which the first has docker and the third podman."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from support import restored
from support.lab import Lab
from support.on_one_host import Project
from support.shared import shared
from support.wait import wait


def _make_lab(folder: Path) -> Iterator[Lab]:
    with restored.restore(folder, restored.set_up_with_podman_on_the_third) as made:
        yield made


lab = shared(_make_lab, pytest.Session)


@pytest.fixture(params=["docker", "podman"])
def project(request: pytest.FixtureRequest, lab: Lab, tmp_path: Path) -> Iterator[Project]:
    wait("machines that are ready", 180, lambda: lab.fleetctl("list-machines --fields=state").count("ready") == 3)
    yield (made := Project(lab, tmp_path, lab.hosts[0 if request.param == "docker" else 2]))
    made.remove()
    assert not any(lab.on_all("docker ps --all --quiet --filter=label=flotilla").values())
