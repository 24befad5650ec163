# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""needrestart, which Ubuntu runs after each apt, leaves all services of the cluster alone."""

import subprocess

from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, host
from support.commands import ROOT

# Its settings are Perl. It restarts a unit unless a pattern of override_rc that matches it has the value 0.
RESTARTED = """
our %nrconf; eval join("", <STDIN>); die $@ if $@;
for my $unit (@ARGV) {
    print "$unit\\n" unless grep { $unit =~ /$_/ && !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}};
}
"""


def test_it_restarts_no_unit_of_the_roles() -> None:
    # rootless-* are templates of docker's own units; etcd2 is another name of etcd
    names = (path.name.removesuffix(".j2") for path in ROOT.glob("roles/*/*/*.service*"))
    units = [name for name in names if not name.startswith(("rootless", "etcd2"))]
    assert "flotilla-proxy.service" in units
    settings = Memory().render("fleet", "needrestart.conf.j2", host().values)
    restarted = subprocess.check_output(["perl", "-e", RESTARTED, *units, "cron.service"], input=settings, text=True)
    assert restarted.split() == ["cron.service"]
