# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Everything that role bootstrap refuses, and nothing else."""

from __future__ import annotations

import copy
import dataclasses
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import preflight
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Host
from ansible_collections.flotilla.cluster.tests.unit.plugins import planned

NOW = 1_800_000_000.0
SYSTEMS = {"debian": ["12", "13"], "ubuntu": ["22.04", "24.04"]}
MEMBERS = ["core-01", "core-02", "core-03"]


DEFAULTS = planned.host(bootstrap_systems=SYSTEMS).values


def host(number: int, **more: t.Any) -> Host:
    """A host that is fine, whose facts and variables a test may change; `more` goes over what host_info says."""
    address = f"192.0.2.{10 + number}"
    ssh = {"proto": "tcp", "port": 22, "address": "0.0.0.0", "process": "sshd", "pid": 1, "unit": "ssh.service"}
    addresses = [address, f"2001:db8::{number}", "fe80::1%eth0"]
    facts = planned.facts(number, addresses=addresses, listening=[ssh], asked_at=NOW - 0.5, **more)
    values = {**DEFAULTS, "ansible_host": None, "bootstrap_address": address, "etcd_address": address}
    return Host(f"core-{number:02}", values, facts, answered_at=NOW + 0.5)


def three() -> dict[str, t.Any]:
    return {f"core-{number:02}": host(number) for number in (1, 2, 3)}


def problems(hosts, etcd_members=tuple(MEMBERS), roles=(), errors=None, **variables: t.Any) -> list[str]:
    """What is wrong when all hosts have these variables."""
    named = {
        name: dataclasses.replace(one, name=name, values={**one.values, **variables}) for name, one in hosts.items()
    }
    before = copy.deepcopy(named)
    cluster = Cluster(named, {"etcd": etcd_members}, list(named))
    found: list[str] = preflight.problems(list(named.values()), cluster, roles, errors or {})
    assert named == before, "a decision leaves its input alone"
    return found


def test_good_hosts_have_no_problem() -> None:
    assert problems(three()) == []


def test_our_own_units_may_hold_their_ports() -> None:
    hosts = three()
    hosts["core-01"].facts["listening"] += [
        {"proto": "tcp", "port": 2379, "address": "::", "process": "etcd", "pid": 9, "unit": "etcd.service"},
        {"proto": "udp", "port": 2380, "address": "::", "process": "other", "pid": 8, "unit": "other.service"},
    ]
    assert problems(hosts) == []


def test_who_is_not_root_is_told_so_and_nothing_that_only_root_could_see() -> None:
    hosts = three()
    holder = {"proto": "tcp", "port": 2379, "address": "::", "process": "", "pid": 0, "unit": ""}
    for entry in hosts.values():
        entry.facts.update(user_id=1000, listening=[holder])
    (said,) = problems(hosts)
    assert said.startswith("core-01, core-02, core-03: modules run as user 1000, not as root; set ansible_become: true")


def test_the_etcd_of_something_else_is_left_alone() -> None:
    hosts = {**three(), "core-04": host(4, other_etcd="3 keys")}
    assert problems(hosts) == []
    hosts["core-02"].facts["other_etcd"] = "12 keys"
    (said,) = problems(hosts)
    assert said.startswith("core-02: etcd.service runs there already, for something else: it has 12 keys.")


# --- one host -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        (
            {"os": {"id": "fedora", "version_id": "41", "pretty_name": "Fedora Linux 41"}},
            "the operating system is Fedora Linux 41 (fedora 41); supported are: debian 12, 13; ubuntu 22.04, 24.04"
            " (bootstrap_systems). To try this one at your own risk, set bootstrap_systems: {}, and"
            " bootstrap_package_names for packages that Debian names differently.",
        ),
        (
            {"os": {"id": "debian", "version_id": "", "pretty_name": ""}},
            "the operating system is debian  (debian without version); supported are: debian 12, 13; ubuntu 22.04,"
            " 24.04 (bootstrap_systems). To try this one at your own risk, set bootstrap_systems: {}.",
        ),
        (
            {"init": "runit"},
            "process 1 is runit, not systemd; fleet and the roles need a host booted with systemd.",
        ),
        (
            {"python": "3.10.12"},
            "Python is 3.10.12, but modules need 3.11 or newer; point ansible_python_interpreter at a newer one.",
        ),
        (
            {"machine_id": "0" * 32},
            f"the machine-id is '{'0' * 32}', but it must be 32 hexadecimal digits, not all zero; run"
            " 'rm -f /etc/machine-id && systemd-machine-id-setup' there and reboot it.",
        ),
        (
            {"machine_id": "uninitialized"},
            "the machine-id is 'uninitialized', but it must be 32 hexadecimal digits, not all zero; run"
            " 'rm -f /etc/machine-id && systemd-machine-id-setup' there and reboot it.",
        ),
        (
            {"hostname": "core_02"},
            "the name 'core_02' is not a valid host name: each part must be 1 to 63 letters, digits or '-', and start"
            " and end with a letter or digit; set bootstrap_hostname or rename it.",
        ),
        (
            {"time": NOW + 37.4},
            "the clock is 37 s ahead of the controller's; at most 5 s are allowed (bootstrap_clock_tolerance)."
            " Set it, for example with 'timedatectl set-ntp true'.",
        ),
        (
            {"time": NOW - 60.5},
            "the clock is 60 s behind the controller's; at most 5 s are allowed (bootstrap_clock_tolerance)."
            " Set it, for example with 'timedatectl set-ntp true'.",
        ),
        (
            {"listening": [{"proto": "tcp", "port": 2379, "process": "nginx", "pid": 77, "unit": "nginx.service"}]},
            "tcp port 2379, which etcd.service needs, is used by nginx, process 77 of nginx.service; stop that or"
            " choose another port.",
        ),
        (
            {"listening": [{"proto": "tcp", "port": 2380, "process": "", "pid": 0, "unit": ""}]},
            "tcp port 2380, which etcd.service needs, is used by an unknown process; stop that or choose another port.",
        ),
    ],
)
def test_a_host_that_is_not_fine(change: dict[str, t.Any], sentence: str) -> None:
    hosts = three()
    hosts["core-02"].facts.update(change)
    assert problems(hosts) == [f"core-02: {sentence}"]


@pytest.mark.parametrize("version", ["3.11", "3.11.0", "3.15.0rc1", "4.0"])
def test_newer_pythons_are_fine(version: str) -> None:
    hosts = three()
    hosts["core-02"].facts["python"] = version
    assert problems(hosts) == []


@pytest.mark.parametrize("name", ["a", "A1", "core-02.example.org", "1", "192", "x" * 63])
def test_host_names_after_rfc_1123(name: str) -> None:
    hosts = three()
    hosts["core-02"].values["bootstrap_hostname"] = name
    assert problems(hosts) == []


@pytest.mark.parametrize("name", ["-a", "a-", "a..b", "a_b", "x" * 64, "ä", "a b", "a.", ".".join(["x" * 60] * 5)])
def test_names_that_are_no_host_names(name: str) -> None:
    hosts = three()
    hosts["core-02"].values["bootstrap_hostname"] = name
    (problem,) = problems(hosts)
    assert problem.startswith(f"core-02: the name {name!r} is not a valid host name")


@pytest.mark.parametrize(
    ("address", "sentence"),
    [
        (
            "10.0.0.300",
            "etcd_address '10.0.0.300' is not an IP address; give one like 192.0.2.11 or 2001:db8::11, without a port.",
        ),
        (
            "192.0.2.12:2380",
            "etcd_address '192.0.2.12:2380' is not an IP address; give one like 192.0.2.11 or 2001:db8::11,"
            " without a port.",
        ),
        (
            "192.0.2.99",
            "etcd_address '192.0.2.99' is not an address of the host (192.0.2.12, 2001:db8::2, fe80::1%eth0);"
            " set etcd_address to the one at which the other hosts reach it.",
        ),
        (
            "127.0.0.1",
            "etcd_address '127.0.0.1' cannot be reached by other hosts; give an address of its network card.",
        ),
        ("0.0.0.0", "etcd_address '0.0.0.0' cannot be reached by other hosts; give an address of its network card."),
        ("ff02::1", "etcd_address 'ff02::1' cannot be reached by other hosts; give an address of its network card."),
        ("fe80::1", "etcd_address 'fe80::1' cannot be reached by other hosts; give an address of its network card."),
    ],
)
def test_an_address_that_cannot_be(address: str, sentence: str) -> None:
    hosts = three()
    hosts["core-02"].values["etcd_address"] = address
    assert problems(hosts) == [f"core-02: {sentence}"]


def test_one_variable_gives_all_roles_the_address() -> None:
    hosts = three()
    hosts["core-02"].values["etcd_address"] = ""
    assert problems(hosts) == []
    hosts["core-02"].values["bootstrap_address"] = ""
    (problem,) = problems(hosts)
    assert problem.startswith("core-02: the address is not known: set bootstrap_address")


def test_one_wrong_address_in_two_variables_is_told_once() -> None:
    hosts = three()
    hosts["core-02"].values.update(etcd_address="127.0.0.1", bootstrap_address="127.0.0.1")
    assert problems(hosts) == [
        "core-02: bootstrap_address and etcd_address '127.0.0.1' cannot be reached by other hosts;"
        " give an address of its network card."
    ]


def test_an_address_may_be_written_in_another_way() -> None:
    hosts = three()
    hosts["core-02"].values["etcd_address"] = "2001:0DB8:0:0::2"
    assert problems(hosts) == []


# --- hosts beside each other --------------------------------------------------------------------------------------


def test_a_cloned_machine() -> None:
    hosts = three()
    hosts["core-03"].facts["machine_id"] = hosts["core-02"].facts["machine_id"]
    assert problems(hosts) == [
        f"core-02, core-03: they share the machine-id {2:032x} (cloned image?). Run"
        " 'systemd-id128 new > /etc/machine-id' on all but one of them and reboot it."
    ]


def test_a_machine_that_is_in_the_inventory_twice() -> None:
    hosts = three()
    hosts["core-03"].facts.update(machine_id=f"{2:032x}", boot_id="boot-2")
    assert problems(hosts) == [
        f"core-02, core-03: they are one and the same machine (machine-id {2:032x}, same boot);"
        " check ansible_host and remove all but one from the inventory."
    ]


def test_names_that_differ_only_in_case() -> None:
    hosts = three()
    hosts["core-03"].facts["hostname"] = "CORE-02"
    assert problems(hosts) == [
        "core-02, core-03: they share the host name 'core-02'; set bootstrap_hostname for each, or rename them."
    ]
    hosts["core-03"].values["bootstrap_hostname"] = "core-three"
    assert problems(hosts) == []
    hosts["CORE-02"] = host(4)
    assert problems(hosts) == [
        "core-02, CORE-02: their names in the inventory differ only in case (core-02); rename all but one."
    ]


def test_one_address_for_two_hosts_is_told_once() -> None:
    hosts = three()
    for name in ("core-02", "core-03"):
        hosts[name].values.update(etcd_address="192.0.2.12", bootstrap_address="192.0.2.12")
        hosts[name].facts["addresses"] += ["192.0.2.12"]
    assert problems(hosts, roles=["pki"]) == [
        "core-02, core-03: they have the same bootstrap_address and etcd_address, 192.0.2.12; give each its own."
    ]


def test_hosts_with_the_same_problem_share_a_sentence() -> None:
    wrong = ["value of docker_restart must be one of: auto, defer, never, got: perhaps"]
    assert problems(three(), errors={"core-01": wrong, "core-03": wrong}) == [
        "core-01, core-03: value of docker_restart must be one of: auto, defer, never, got: perhaps"
    ]


# --- clocks -------------------------------------------------------------------------------------------------------


def test_a_slow_answer_is_no_proof_of_a_wrong_clock() -> None:
    hosts = three()
    hosts["core-02"] = dataclasses.replace(hosts["core-02"], answered_at=NOW + 60)
    hosts["core-02"].facts.update(asked_at=NOW - 60, time=NOW - 59)
    assert problems(hosts) == []


def test_the_tolerance_counts() -> None:
    hosts = three()
    hosts["core-02"].facts["time"] = NOW + 9
    assert problems(hosts, bootstrap_clock_tolerance=10) == []
    assert len(problems(hosts, bootstrap_clock_tolerance=8)) == 1


@pytest.mark.parametrize(("shift", "relation"), [(100, "behind"), (-100, "ahead of")])
def test_when_all_agree_the_controller_is_wrong(shift: float, relation: str) -> None:
    hosts = three()
    for number, entry in enumerate(hosts.values()):
        entry.facts["time"] = NOW + shift + number
    (problem,) = problems(hosts)
    assert problem.startswith("The controller's clock is ")
    assert f" s {relation} those of all hosts, which agree with each other" in problem


def test_one_host_alone_does_not_outvote_the_controller() -> None:
    (problem,) = problems({"core-01": host(1, time=NOW + 100)})
    assert problem.startswith("core-01: the clock is ")


def test_hosts_without_clock_readings_are_not_judged() -> None:
    hosts = {name: dataclasses.replace(one, answered_at=0.0) for name, one in three().items()}
    assert problems(hosts) == []


# --- etcd ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("count", "sentence"),
    [
        (1, None),
        (3, None),
        (5, None),
        (7, None),
        (
            2,
            "The group 'etcd' has 2 hosts, and 2 etcd members tolerate no failure, no more than 1 would;"
            " use 1 or 3, or set etcd_allow_even.",
        ),
        (
            4,
            "The group 'etcd' has 4 hosts, and 4 etcd members tolerate 1 failure, no more than 3 would;"
            " use 3 or 5, or set etcd_allow_even.",
        ),
        (
            6,
            "The group 'etcd' has 6 hosts, and 6 etcd members tolerate 2 failures, no more than 5 would;"
            " use 5 or 7, or set etcd_allow_even.",
        ),
        (
            0,
            "The inventory has no host in the group 'etcd', so there would be no etcd; put 1, 3 or 5 hosts in it,"
            " name another group in etcd_group, or set bootstrap_etcd_group to '' if no etcd is wanted.",
        ),
    ],
)
def test_the_number_of_members(count: int, sentence: str | None) -> None:
    members = [f"m{number}" for number in range(count)]
    assert problems(three(), etcd_members=members) == ([sentence] if sentence else [])
    allowed = problems(three(), etcd_members=members, etcd_allow_even=True)
    assert allowed == ([sentence] if count == 0 else [])
    assert problems(three(), etcd_members=members, bootstrap_etcd_group="") == []


# --- all at once --------------------------------------------------------------------------------------------------


def test_everything_is_named_at_once() -> None:
    hosts = three()
    hosts["core-01"].facts.update(init="runit", python="3.6.8")
    hosts["core-02"].facts.update(hostname="core-01", time=NOW + 100)
    hosts["core-03"].values["bootstrap_address"] = "nowhere"
    found = problems(hosts, etcd_members=["core-01", "core-02"])
    assert len(found) == 6
    for part in ("2 etcd members", "share the host name", "the clock", "process 1", "Python is 3.6.8", "'nowhere'"):
        assert sum(part in problem for problem in found) == 1, part
    assert not any("\n" in problem for problem in found)
