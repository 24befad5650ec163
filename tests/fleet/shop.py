# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The command flotilla in a folder with a compose file, on a cluster of fake machines."""

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from api_server import UnixConnection
from ctl_runner import FLEET, killed
from fakes import Endpoints
from release_cluster import SECONDS, ReleaseCluster, release_cluster
from support import docker_compose
from support.wait import wait

from flotilla.cli.flotilla.main import main
from flotilla.common import protocol
from flotilla.common.protocol import Version
from flotilla.common.unit.file import serialize
from flotilla.common.unit.records import FILES
from flotilla.etcd import op_put
from flotilla.fleetd.data.status import list_data_notices
from flotilla.fleetd.leader import notices
from flotilla.spec.replica import ReplicaSpec

WEB = ("shop-web@1.service", "shop-web@2.service")


@dataclass
class Shop:
    """A folder with a compose file, and the command in it."""

    cluster: ReleaseCluster
    folder: Path
    capfd: pytest.CaptureFixture[str]

    def write(self, version: object, more: str = "", web: str = "", monitor: int = 0) -> None:
        deploy = f"deploy: {{replicas: 2, update_config: {{monitor: {monitor}s}}}}"
        web = f"web: {{image: 'web:{version}', {deploy}, {web}}}"
        (self.folder / "compose.yaml").write_text(f"name: shop\nservices: {{{web}, {more}}}\nvolumes: {{data: }}")

    def __call__(self, *words: str) -> tuple[int, str]:
        """The exit status, and all output."""
        self.capfd.readouterr()
        # with --wait a test follows the watch all the same
        more = {"up": ["--monitor=0", "-d"], "rollback": ["-d"], "scale": ["-d"]}.get(words[0], [])
        return main([*words, *more]), "".join(self.capfd.readouterr())

    def ok(self, *words: str) -> str:
        status, said = self(*words)
        assert status == 0, said
        return said

    def refused(self, *words: str) -> str:
        status, said = self(*words)
        assert status == 1, said
        return said

    def up(self, version: object, more: str = "", web: str = "", monitor: int = 0) -> str:
        self.write(version, more, web, monitor)
        return self.ok("up")

    @contextmanager
    def deploying(self, version: object, more: str = "") -> Iterator[subprocess.Popen[str]]:
        """Another process whose update waits at the first replica until ``hold_updates(False)``."""
        self.write(version, more)
        self.cluster.hold_updates()

        def count_reloads() -> int:
            return sum(machine.systemd.calls["reload_unit"] for machine in self.cluster.machines)

        before = count_reloads()
        words = [sys.executable, "-m", "flotilla.cli.flotilla.main", "up", "--monitor=0"]
        environment = {**os.environ, "PYTHONPATH": str(FLEET)}
        with (
            subprocess.Popen(
                words, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
            ) as process,
            killed(process),
        ):
            wait(
                "its release",
                SECONDS,
                lambda: any(one.progress for one in self.cluster.history().releases if one.state == "deploying"),
            )
            wait("an update that waits", SECONDS, lambda: count_reloads() > before)
            yield process

    def runs(self, version: object) -> bool:
        return {name: self.cluster.running().get(name) for name in WEB} == dict.fromkeys(WEB, f"web:{version}")

    def content(self, unit: str = WEB[0]) -> str:
        return serialize(self.cluster.run(self.cluster.api.unit_view(unit)).unit.options)

    def spec(self, unit: str = WEB[0]) -> ReplicaSpec:
        """The spec that a unit names, as its machine has it."""
        (name,) = re.findall(f"(?m)^ExecStart=.* {FILES}/(.*)", self.content(unit))
        (machine,) = (one for one in self.cluster.machines if unit in one.systemd.active)
        return ReplicaSpec.from_json((self.folder / machine.id[0] / "files" / name).read_text())

    def routes(self) -> list[tuple[int, str]]:
        """Port and service of each stored route."""
        return [(route.port, route.service) for one in self.cluster.networks().values() for route in one.routes]

    def starts(self, unit: str) -> int:
        return sum(machine.systemd.starts[unit] for machine in self.cluster.machines)

    def count_members(self, count: int) -> None:
        """Record the members of etcd as the leader's notifier does, which this cluster lacks. A forecast needs that."""
        record = notices.Record(etcd={f"https://member-{number}:2379": True for number in range(count)})
        api = self.cluster.api
        self.cluster.run(api.etcd.txn([], [op_put(api.keys.notices, notices.encode(record))]))

    def await_operation(self) -> None:
        """Wait until no backup, restore or repetition of migrations is under way."""

        def has_ended() -> bool:
            return not self.cluster.run(self.cluster.api.volumes.read_records()).get_protection("shop").operation

        wait("the operation's end", SECONDS, has_ended, pause=0.05)

    def files(self) -> list[str]:
        return self.cluster.run(self.cluster.store.files.names())

    def list_data_notices(self, later: float = 0) -> list[str]:
        """The texts of the problems with data and their copies, so many seconds from now."""
        image = self.cluster.run(self.cluster.api.volumes.read_records())
        found = (*notices.of_backups(image, time.time() + later), *notices.of_volumes(image), *list_data_notices(image))
        return [one.text for one in found]

    def notices(self) -> list[str]:
        snapshot = self.cluster.run(self.cluster.store.read_snapshot("shop"))
        return [notice.text for notice in notices.of_releases(snapshot.records)]


@pytest.fixture
def shop(
    endpoints: Endpoints,
    tmp_path: Path,
    capfd: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    _interruptible: None,
) -> Iterator[Shop]:
    for name in [name for name in os.environ if name.startswith("FLEETCTL_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PATH", docker_compose.path())
    monkeypatch.chdir(tmp_path)
    with release_cluster(endpoints, tmp_path, monkeypatch) as cluster:
        monkeypatch.setenv("FLEETCTL_ENDPOINT", f"unix://{cluster.socket}")
        yield Shop(cluster, tmp_path, capfd)


def send(shop: Shop, method: str, path: str, body: object = None, version: Version | None = None) -> tuple[int, Any]:
    """Send a request as a client of this version does, or as one that tells none."""
    headers = {"Content-Type": "application/json", **({protocol.HEADER: version.text} if version else {})}
    with closing(UnixConnection(shop.cluster.socket)) as connection:
        connection.request(method, f"/fleet/v1{path}", body if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, json.loads(response.read() or "{}")
