# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The oracle sees what is broken: wrong fleetds, each of which must fail a named test by a named invariant.

The variants replace parts of the deployed package on the hosts, see variants/load.py.
"""

import pytest
from faults.cluster import FaultCluster
from faults.oracle import Violated
from faults.test_partition import cut_off_stop_units, no_majority


def test_without_fencing_f5_fails(cluster: FaultCluster) -> None:
    """test_f5_a_minority_stops_its_stop_units_before_they_start_elsewhere"""
    with cluster.fleetd_with("fencing_off", keep_fence=False), pytest.raises(Violated) as caught:
        cut_off_stop_units(cluster, cluster.others(cluster.engine_leader())[-1])
    cluster.note(str(caught.value))
    assert "S2" in caught.value.invariants


def test_taking_an_error_for_an_empty_registry_f7_fails(cluster: FaultCluster) -> None:
    """test_f7_without_a_majority_nothing_changes"""
    with cluster.fleetd_with("empty_on_error"), pytest.raises(Violated) as caught:
        no_majority(cluster)
    cluster.note(str(caught.value))
    assert "S3" in caught.value.invariants
