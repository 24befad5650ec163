# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes the package in fleet/ and the helpers of these tests importable."""

import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest
from support.wait import wait_async

_HERE = Path(__file__).resolve().parent
for _folder in (_HERE, _HERE.parents[1] / "src"):
    if str(_folder) not in sys.path:
        sys.path.insert(0, str(_folder))

from access_keys import keys  # noqa: E402, F401
from ctl_runner import _interruptible, ctl, store  # noqa: E402, F401
from fakes import TTL, Endpoints, FakeMachine  # noqa: E402
from memory_etcd import Server  # noqa: E402
from memory_gateway import serving  # noqa: E402
from shop import shop  # noqa: E402, F401
from support.etcd import EtcdProcess, running_etcd  # noqa: E402
from support.virtual_time import virtual_time  # noqa: E402, F401


@pytest.fixture(scope="module")
def etcd_process(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    yield from running_etcd(tmp_path_factory.mktemp("etcd"))


@pytest.fixture
def endpoints(request: pytest.FixtureRequest, virtual_time: object) -> Endpoints:  # noqa: F811
    """An etcd in memory, in virtual time. A test that also uses ``etcd_process`` gets that one, and real time."""
    return [request.getfixturevalue("etcd_process").url] if "etcd_process" in request.fixturenames else Server()


@pytest.fixture
async def etcd_url(endpoints: Endpoints) -> AsyncIterator[str]:
    """The URL of that etcd, for the real client."""
    async with serving(endpoints) if isinstance(endpoints, Server) else nullcontext(endpoints[0]) as url:
        yield url


@pytest.fixture
async def pair(endpoints: Endpoints, tmp_path: Path) -> AsyncIterator[list[FakeMachine]]:
    prefix = f"/{tmp_path.name}/"
    machines = [FakeMachine(x, endpoints, tmp_path / x, ttl=TTL, prefix=prefix) for x in "ab"]
    for machine in machines:
        await machine.start()
    await wait_async("both present", 15, lambda: all(m.presence.lease for m in machines))
    yield machines
    for machine in machines:
        await machine.stop()
