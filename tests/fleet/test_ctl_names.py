# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Machines by the names of their hosts: people see them, programs see what upstream printed, commands take both."""

import json
import sys
from dataclasses import replace

import pytest
from ctl_runner import F1, F2, F3, Ctl

from flotilla.store.model import Machine, Target, decode_machine, encode_machine


@pytest.fixture(autouse=True)
def named(ctl: Ctl) -> None:
    """The third machine tells no name."""
    for machine, name in ((F1, "core-01.example.com"), (F2, "core-02")):
        ctl.store.present[machine] = replace(ctl.store.present[machine], name=name)


def show_to_person(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)


def test_presence_has_the_name_and_one_without_is_understood() -> None:
    named, unnamed = Machine(F1, name="core-01"), Machine(F1)
    assert decode_machine("k", F1, encode_machine(named)) == named
    assert "name" not in json.loads(encode_machine(unnamed))
    assert decode_machine("k", F1, encode_machine(unnamed)) == unnamed


@pytest.mark.parametrize("called", ["core-02", "f2", F2, "10.78.0.12"])
def test_commands_take_a_machine_by_what_it_is_called(ctl: Ctl, called: str) -> None:
    assert ctl.ok("drain", "--no-block", called) == "Triggered drain of machine f2000000.../10.78.0.12\n"
    assert ctl.ok("metadata", called, "rack=1") == "az=az2,rack=1,role=lab\n"
    assert ctl.ok("status", f"g.service@{called}") == "text\n"
    assert [(machine, request.what) for machine, request in ctl.store.asked] == [(F2, "volumes"), (F2, "status")]


def test_a_name_does_not_need_its_domain(ctl: Ctl) -> None:
    for called in ("core-01", "core-01.example.com"):
        assert ctl.ok("metadata", called) == "az=az1,role=lab\n"


def test_programs_see_what_upstream_prints(ctl: Ctl) -> None:
    assert ctl.ok("list-machines").splitlines()[:2] == [
        "MACHINE\t\tIP\t\tMETADATA",
        "f1000000...\t10.78.0.11\taz=az1,role=lab",
    ]
    assert "g.service\tf2000000.../10.78.0.12\tactive\trunning" in ctl.ok("list-units", "--no-legend")


def test_programs_may_ask_for_names(ctl: Ctl) -> None:
    assert ctl.ok("list-machines", "--fields=host", "--no-legend").split() == ["core-01.example.com", "core-02", "-"]
    assert "u.service\tcore-02" in ctl.ok("list-units", "--fields=unit,host").splitlines()
    assert "u.service\tcore-02" in ctl.ok("list-unit-files", "--fields=unit,host").splitlines()
    assert [machine["host"] for machine in json.loads(ctl.ok("list-machines", "--format=json"))][1:] == [
        "core-02",
        None,
    ]


def test_people_see_what_drains(ctl: Ctl, monkeypatch: pytest.MonkeyPatch) -> None:
    show_to_person(monkeypatch)
    ctl.ok("drain", "--no-block", "core-02")
    rows = [line.split("\t")[-1] for line in ctl.ok("list-machines").splitlines()]
    assert rows == ["STATE", "ready", "draining", "ready"]


def test_people_see_names(ctl: Ctl, monkeypatch: pytest.MonkeyPatch) -> None:
    show_to_person(monkeypatch)
    ctl.store.targets["lost.service"] = Target("", f"waits until machine {F2} has stopped it")
    assert ctl.ok("list-machines").splitlines() == [
        "HOST\t\t\tMACHINE\t\tIP\t\tMETADATA",
        "core-01.example.com\tf1000000...\t10.78.0.11\taz=az1,role=lab",
        "core-02\t\t\tf2000000...\t10.78.0.12\taz=az2,role=lab",
        "-\t\t\tf3000000...\t10.78.0.13\taz=az3,role=lab",
    ]
    units = ctl.ok("list-units")
    assert "core-02/10.78.0.12\t" in units
    assert "f3000000.../10.78.0.13\t" in units
    assert "waits until machine core-02 has stopped it" in units
    assert f"{F2}/10.78.0.12" in ctl.ok("list-units", "--full")
    assert ctl.ok("list-machines", "--fields=ip").splitlines()[0] == "IP"


def test_a_name_that_two_machines_have_is_none(ctl: Ctl, monkeypatch: pytest.MonkeyPatch) -> None:
    show_to_person(monkeypatch)
    ctl.store.present[F3] = replace(ctl.store.present[F3], name="core-02")
    assert ctl("drain", "core-02") == (
        1,
        "",
        f"More than one machine is called core-02, give the id: {F2} core-02, {F3} core-02\n",
    )
    assert "f2000000.../10.78.0.12\t" in ctl.ok("list-units")


def test_completion_offers_names(ctl: Ctl, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLEETCTL_ENDPOINT", f"unix://{ctl.server.path}")

    def offered(line: str) -> list[str]:
        return ctl.ok("__complete", str(len(line)), "", line).split()

    assert offered("fleetctl drain ") == ["core-01.example.com", "core-02", F3]
    assert offered("fleetctl drain f2") == [F2]
    assert offered("fleetctl status g.service@core-0") == ["g.service@core-01.example.com", "g.service@core-02"]
