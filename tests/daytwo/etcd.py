# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the tests of etcd's maintenance share: a playbook for etcd alone, its releases, and writes during a play."""

import contextlib
import json
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from support import etcd_builds
from support.etcd_writer import Writer
from support.lab import OUTPUT, Lab
from support.wait import wait

ETCD_ONLY = Path(__file__).with_name("cluster.yml")
"""site.yml without docker and fleet."""
LEASE = 5.0
"""Seconds that a machine's lease lasts by default."""
FIGURES = OUTPUT / "etcd-daytwo"


def use_release(lab: Lab, minor: str) -> None:
    """From now on, all plays ask for this minor version of etcd."""
    lab.extra_vars |= etcd_builds.variables(minor)


def ask_anonymously(lab: Lab) -> str:
    """Return what a client with the hosts' certificate and no user name gets for the key /marker."""
    script = ". /etc/profile.d/flotilla-etcdctl.sh; etcdctl get --print-value-only /marker 2>&1 || true"
    return lab.on(lab.hosts[0], script).replace("user name is empty", "permission denied")


def assert_whole(lab: Lab) -> None:
    """Check that members, machines and /marker are there, and that a name is needed."""
    assert lab.etcdctl("member list").count("started") == 3
    assert lab.etcdctl("get --print-value-only /marker").strip() == "there"
    assert lab.etcdctl("put /marker there").strip() == "OK"
    assert "permission denied" in ask_anonymously(lab)
    wait("three machines", 60, lambda: len(lab.fleetctl("list-machines --no-legend").splitlines()) == 3)


def keep_figures(what: str, figures: Mapping[str, float]) -> None:
    """Write what was measured to a file, for make bench-etcd, which has the goals."""
    FIGURES.mkdir(parents=True, exist_ok=True)
    (FIGURES / f"{what}.json").write_text(json.dumps(figures))


@contextlib.contextmanager
def under_load(lab: Lab, what: str, authority: Path | None = None) -> Iterator[None]:
    """Write to etcd during the block: no acknowledged write may be lost, and no pause may outlast a machine's lease.

    :param authority: the CAs that the writer reads for each new connection, if not those that hosts trust at the start
    """
    ca, cert, key = lab.files()
    urls = [f"https://{address}:2379" for address in lab.addresses]
    writer = Writer(urls, (cert, key), str(authority or ca), password=lab.root_password())
    writer.start()
    begun = time.monotonic()
    try:
        yield
    finally:
        writer.stop()
    figures = {
        "seconds": round(time.monotonic() - begun, 1),
        "acknowledged": len(writer.acknowledged),
        "lost": len(writer.lost()),
        "pause": round(writer.pause, 3),
    }
    keep_figures(what, figures)
    assert writer.acknowledged
    assert figures["lost"] == 0, figures
    assert writer.pause < LEASE, figures
