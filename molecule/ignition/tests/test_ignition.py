# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What three hosts like Flatcar are that nobody but Ignition has touched."""

from support.wait import wait
from testinfra.host import Host

UNIT = "[Service]\nExecStartPre=fleetctl list-machines\nExecStart=/bin/sleep infinity\n[X-Fleet]\nGlobal=true\n"


def as_core(host: Host, script: str) -> str:
    return str(host.check_output("su --login core --command %s", script))


def test_core_runs_a_unit_on_all_of_them(host: Host) -> None:
    wait("three machines", 60, lambda: len(as_core(host, "fleetctl list-machines --no-legend").splitlines()) == 3)
    as_core(host, f"printf '{UNIT}' >everywhere.service && fleetctl start --no-block everywhere.service")
    wait("the unit", 60, lambda: host.check_output("systemctl is-active everywhere.service") == "active")


def test_each_reaches_the_others_through_the_network(host: Host) -> None:
    wait("six links", 60, lambda: as_core(host, "flotilla network").split().count("encrypted") == 6)


def test_all_has_started_but_locksmith(host: Host) -> None:
    assert host.check_output("systemctl is-system-running --wait") == "running"
    assert host.run("systemctl is-enabled locksmithd").stdout == "masked\n"
    assert host.run("systemctl is-active docker flotilla-firewall etcd").stdout.split() == ["active"] * 3


def test_keys_belong_to_those_who_use_them_and_the_archive_is_gone(host: Host) -> None:
    for name, owner in (("etcd-peer.key", "etcd"), ("etcd-client.key", "root")):
        key = host.file(f"/etc/flotilla/pki/{name}")
        assert (key.user, key.mode) == (owner, 0o400), name
    assert host.check_output("ls /opt/flotilla").split() == ["bundle", "libexec"]
