# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the oldest supported commit has deployed is deployed again unchanged: no refusal, and no restart.

This needs git's history, and no hosts. Each example and test application meets both versions' real admission and store.
"""

import json
import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from fleet.instant_cluster import BY_REPOSITORY, InstantCluster
from support import docker_compose, recordings
from support.commands import ROOT, done

from flotilla.deploy.application import Application
from flotilla.deploy.apply import Options, apply
from flotilla.deploy.follow import Observer

COMMIT = "b1937c31"
SOURCES = recordings.sources()
#: What a release may add to a unit that runs: machines take that without a restart.
LIMITS = {"OnPartition", "Retries", "RetryWindowSec", "OnCalendar"}


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    """The keys and values of etcd after that commit has deployed an application, by the name of its recording."""
    folder = tmp_path_factory.mktemp("oldest")
    done("sh", "-ec", 'git archive "$0" src plugins tests | tar -x -C "$1"', COMMIT, str(folder), cwd=ROOT, timeout=60)
    fields = ("name", "compose", "folder", "variables", "services", "proxies")
    described = {name: recordings.describe(source) for name, source in SOURCES.items()}
    given = {
        "sources": {name: {key: getattr(sources, key) for key in fields} for name, sources in described.items()},
        "images": {name: (image.ports, image.volumes) for name, image in BY_REPOSITORY.items()},
    }
    environment = {**os.environ, "PATH": docker_compose.path(), "PYTHONPATH": f"{folder}/src:{folder}/tests"}
    words = [sys.executable, Path(__file__).with_name("deploy_with_oldest.py")]
    return json.loads(
        subprocess.check_output(words, input=json.dumps(given), cwd=folder, env=environment, text=True, timeout=600)
    )


def describe_units(state):
    return {
        unit.name: (unit.state, [option for option in unit.options if option.name not in LIMITS])
        for unit in state.own_units
    }


@pytest.mark.parametrize("name", sorted(SOURCES))
def test_an_unchanged_application_is_not_refused_and_restarts_nothing(name, stored, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", docker_compose.path())
    application = Application(recordings.describe(SOURCES[name]))
    with closing(InstantCluster(tmp_path)) as cluster:
        cluster.put(stored[name])
        cluster.run_units(application.name)
        before = cluster.state(application.name)
        assert before.own_units or before.own_network.routes
        assert all(unit.up for unit in before.own_units)

        plan = apply(application, cluster, Options(author="ada", commit="none"), Observer()).plan

        after, release = cluster.state(application.name), plan.release
        assert (plan.losses, release.replaced, release.created, release.restarts, release.migrations) == ((),) * 5
        assert (describe_units(after), after.own_network) == (describe_units(before), before.own_network)
        assert not apply(application, cluster, Options(author="ada", commit="none"), Observer()).changed
