# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The program of the firewall's unit, with the nft of each release of Debian, in a network namespace."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from pathlib import Path

import pytest
from support import debian
from support.commands import ROOT
from support.namespaces import Namespace
from support.wait import wait

pytestmark = pytest.mark.root
PACKAGES = (
    *("nftables", "libnftables1", "libnftnl11", "libmnl0", "libxtables12", "libjansson4", "libgmp10", "libedit2"),
    *("libtinfo6", "libbsd0", "libmd0", "libc6"),
)


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_the_rules_come_back_whenever_they_are_flushed(tmp_path: Path, suite: str) -> None:
    root = debian.unpack(*PACKAGES, suite=suite)
    libraries = ":".join({str(one.parent) for one in root.rglob("lib*.so.*")})
    loader = next(one for one in root.rglob("ld-linux*") if not one.is_symlink())
    nft = tmp_path / "nft"
    nft.write_text(f'#!/bin/sh\nexec {loader} --library-path {libraries} {root}/usr/sbin/nft "$@"')
    nft.chmod(0o755)
    (tmp_path / "firewall.nft").write_text("table inet flotilla {\n}\n")
    script = (ROOT / "roles/firewall/files/firewall.sh").read_text().replace("/etc/flotilla", str(tmp_path))
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}

    def call(command: str) -> str:
        return machine.call(lambda: subprocess.check_output([nft, command], text=True))

    def has_ended_or_loaded() -> bool:
        call("add table inet other; delete table inet other")  # it may not have listened yet
        return watch.poll() is not None or "flotilla" in call("list tables")

    with contextlib.closing(Namespace()) as machine:
        words = ["sh", "-c", script, "firewall", "watch"]
        with machine.call(lambda: subprocess.Popen(words, env=environment, process_group=0)) as watch:
            try:
                wait("the first rules", 30, has_ended_or_loaded, pause=0.05)
                assert watch.poll() is None
                call("flush ruleset")
                wait("the rules", 30, lambda: "flotilla" in call("list tables"), pause=0.05)
                assert watch.poll() is None
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(watch.pid, signal.SIGKILL)
