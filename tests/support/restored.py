# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Clusters of three hosts that are restored from a copy of their disks, in place of being set up for each suite.

For example::

    with restore(tmp_path) as lab:  # as site.yml has left it, after a reboot
        lab.play("status.yml")

Certificates name addresses, so clusters that run at the same time cannot share a copy. Each takes the first free
cluster name, and each name has its own copy, which is made by the first test that needs it.
"""

import contextlib
import datetime
import fcntl
import hashlib
import itertools
import json
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from localhosts import cluster as clusters
from localhosts import plan

from support import debian
from support.commands import ROOT, done
from support.lab import MONITOR, Lab
from support.podman import PODMAN
from support.wait import wait

PREFIX = "node-"
HOSTS = [plan.host_name(PREFIX, number) for number in (1, 2, 3)]
COPIES = debian.CACHE / "clusters"
#: Copies of each kind that stay. Checkouts with different sources share the cache, and would void each other's.
KEPT = 3
#: What decides about the hosts' disks.
_SOURCES = ("playbooks", "plugins", "roles", "src", "tests/support/podman.py", "tests/support/restored.py")
# The hosts are gone once this has failed, and no test has yet begun that would keep their logs.
_REQUIRE_CLEAN_BOOT = """systemctl is-system-running --wait && exit
for unit in $(systemctl --failed --plain --no-legend | cut -d' ' -f1); do
    echo "$unit has failed"; journalctl --boot --unit="$unit" --lines=10 --output=cat >&2
done; exit 1"""


def set_up_with_docker(lab: Lab) -> None:
    """Run site.yml with no variable set."""
    lab.play("site.yml")


def choose_podman_for_the_third(lab: Lab) -> None:
    """Remove docker from the third host, and have the inventory ask for podman there."""
    lab.on(lab.hosts[2], "apt-get purge --yes --quiet docker.io '?name(^docker-cli$)'")
    (lab.folder / "host_vars").mkdir()
    (lab.folder / f"host_vars/{lab.hosts[2]}.yml").write_text(json.dumps(PODMAN))


def set_up_with_podman_on_the_third(lab: Lab) -> None:
    """Run site.yml for two machines with docker, and one with podman."""
    choose_podman_for_the_third(lab)
    lab.play("site.yml")


@contextlib.contextmanager
def restore(folder: Path, set_up: Callable[[Lab], None] = set_up_with_docker) -> Iterator[Lab]:
    """Yield a running cluster of HOSTS as ``set_up`` leaves it, and remove it afterwards.

    :arg folder: gets the inventory, the secrets in ``pki``, and ``host_vars``
    :arg set_up: a function of this module, so that a change to it voids the copies
    """
    with _take_name() as name, contextlib.ExitStack() as stack:
        lab = Lab(folder, name, PREFIX, len(HOSTS), packages="installed")
        lab.down()
        stack.callback(lab.down)
        place = COPIES / name / set_up.__name__
        copy = place / _digest_sources(lab)
        if not copy.exists():
            for old in sorted(place.glob("*"), key=lambda path: path.stat().st_mtime)[: 1 - KEPT]:
                shutil.rmtree(old)
            _make_copy(lab, set_up, copy)
        # also after a set-up, so that a test finds the same whichever suite came first
        lab.down()
        _put_back(lab, copy)
        lab.up()
        lab.on_all(_REQUIRE_CLEAN_BOOT)
        lab.revive()
        wait("machines that are ready", 60, lambda: [one.faults for one in lab.machines()] == [()] * len(HOSTS))
        yield lab


@contextlib.contextmanager
def _take_name() -> Iterator[str]:
    """Yield a cluster name that no other test uses meanwhile."""
    COPIES.mkdir(parents=True, exist_ok=True)
    for name in (f"copy-{number}" for number in itertools.count(1)):
        with (COPIES / f"{name}.lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            yield name
            return


def _digest_sources(lab: Lab) -> str:
    """Return a name for all that a copy depends on: sources, image, addresses, and the day, as certificates age."""
    planned = lab.prepare()
    digest = hashlib.sha256(f"{planned.subnet} {planned.hosts[0].layers} {datetime.date.today()}".encode())
    digest.update(lab.variables.get("etcd_release_sha256", "").encode() + str(MONITOR).encode())
    listed, _ = done("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", *_SOURCES, timeout=60)
    for name in sorted(listed.split("\0")):
        if (ROOT / name).is_file():
            digest.update(name.encode() + (ROOT / name).read_bytes())
    return digest.hexdigest()[:16]


def _make_copy(lab: Lab, set_up: Callable[[Lab], None], copy: Path) -> None:
    lab.up()
    set_up(lab)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lab.stop, lab.hosts))
    # each supervisor makes its reserves anew, and a copy would write all their zeros
    for folder in ("docker", "upper/var/lib/flotilla"):
        for reserve in list(clusters.directory(lab.cluster).glob(f"*/{folder}/flotilla-reserve")):
            shutil.rmtree(reserve)
    draft = copy.with_suffix(".draft")
    shutil.rmtree(draft, ignore_errors=True)
    (draft / "controller").mkdir(parents=True)
    _copy(clusters.directory(lab.cluster), draft / "hosts")
    for name in ("pki", "host_vars"):
        if (lab.folder / name).exists():
            shutil.move(lab.folder / name, draft / "controller")
    state = replace(clusters.load(lab.cluster), inventories=())
    (draft / "hosts/cluster.json").write_text(plan.to_json(state))
    draft.rename(copy)


def _put_back(lab: Lab, copy: Path) -> None:
    _copy(copy / "hosts", clusters.directory(lab.cluster))
    for path in (copy / "controller").iterdir():
        _copy(path, lab.folder / path.name)


def _copy(source: Path, target: Path) -> None:
    """Copy a folder with its owners, devices and extended attributes, by which an overlay records what was deleted."""
    done("cp", "--archive", "--no-target-directory", "--reflink=auto", str(source), str(target), timeout=600)
