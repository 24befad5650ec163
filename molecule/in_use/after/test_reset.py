# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""After reset.yml the host is what it was before the cluster."""

from pathlib import Path

from testinfra.host import Host

STATE = Path(__file__).parent.parent / "state.sh"


def test_all_is_as_it_was(host: Host) -> None:
    host.run_expect([0], "sh -c %s -- /root/after", STATE.read_text())
    assert host.run("diff --recursive /root/before /root/after").stdout == ""


def test_the_cluster_is_gone(host: Host) -> None:
    assert host.run("systemctl is-active etcd fleet").stdout.split() == ["inactive"] * 2
    assert host.check_output("find /var/lib/flotilla /etc/flotilla /usr/lib/flotilla -type f 2>/dev/null || true") == ""
    assert "flotilla" not in host.check_output("nft list tables")
