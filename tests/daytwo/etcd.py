# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the tests of etcd's maintenance share: a playbook for etcd alone, its releases, and writes during a play."""

from __future__ import annotations

import contextlib
import json
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from support import etcd_builds
from support.etcd_writer import Writer
from support.lab import OUTPUT, Lab

ETCD_ONLY = Path(__file__).with_name("cluster.yml")
"""site.yml without docker and fleet."""
PAUSE = 1.0
"""Longest time in seconds that no write may be taken, on a quiet machine (ETCD_PAUSE for one that is not)."""


def use_release(lab: Lab, minor: str) -> None:
    """From now on, all plays ask for this minor version of etcd."""
    lab.extra_vars |= etcd_builds.variables(minor)


@contextlib.contextmanager
def under_load(lab: Lab) -> Iterator[dict[str, Any]]:
    """A client writes during the block: no acknowledged write may be lost, and no pause may be long.

    Afterwards the dictionary has the figures.
    """
    ca, cert, key = lab.files()
    urls = [f"https://{address}:2379" for address in lab.addresses]
    writer = Writer(urls, (cert, key), ca, password=lab.root_password())
    figures: dict[str, Any] = {}
    writer.start()
    begun = time.monotonic()
    try:
        yield figures
    finally:
        writer.stop()
    lost = writer.lost()
    figures |= {
        "seconds": round(time.monotonic() - begun, 1),
        "acknowledged": len(writer.acknowledged),
        "lost": len(lost),
        "pause": round(writer.pause, 3),
    }
    assert writer.acknowledged
    assert lost == [], figures
    assert writer.pause < float(os.environ.get("ETCD_PAUSE", PAUSE)), figures


@contextlib.contextmanager
def kept_figures(name: str) -> Iterator[dict[str, Any]]:
    """A dictionary that is printed at the end, and written to tests/output/NAME.json."""
    measured: dict[str, Any] = {}
    try:
        yield measured
    finally:
        OUTPUT.mkdir(exist_ok=True)
        (OUTPUT / f"{name}.json").write_text(json.dumps(measured, indent=1) + "\n")
        print(json.dumps(measured, indent=1))
