# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A word names the same units in every command of fleetctl."""

from pathlib import Path

import pytest
from ctl_runner import F2, PLAIN, Ctl, running
from memory_store import Cluster

from flotilla.cli.fleetctl.commands import COMMANDS
from flotilla.cli.fleetctl.names import select
from flotilla.common.unit.option import UnitOption
from flotilla.fleetd.cluster.remote_exec import Answer
from flotilla.messages.errors import CtlError
from flotilla.store.model import Target, Unit

# Units call these themselves, on their own machine and with their whole name.
FOR_UNITS = ("announce", "volumes")
TAKE_UNITS = [name for name, one in COMMANDS.items() if "UNIT" in one.arguments and not one.hidden]
OF_SHOP = UnitOption("X-Flotilla", "Service", "shop")


@pytest.mark.parametrize(
    ("word", "known", "meant"),
    [
        ("web", "web.service web.container web@1.service", "web.service"),
        ("web", "web.container web.volume web.timer web.pod webs.service", "web.container"),
        ("web", "web@.service web@10.service web@2.service web-announce@2.service", "web@2.service web@10.service"),
        ("web", "web.volume web@1.container web@1.volume", "web@1.container"),
        ("web", "web@.service", "web@.service"),
        ("web", "web.volume", "web.volume"),
        ("web@2", "web@2.container web@20.container", "web@2.container"),
        ("web.service", "web.container web@1.service", ""),
        ("we", "web.service", ""),
    ],
)
def test_what_a_word_means(word: str, known: str, meant: str) -> None:
    assert select(word, known.split()) == meant.split()


def test_two_types_of_equal_rank_are_ambiguous() -> None:
    with pytest.raises(CtlError, match=r"web may be web\.kube, web\.container"):
        select("web", ["web.container", "web.kube"])


def deploy(ctl: Ctl) -> None:
    """A Quadlet with its volume, and one replica of a service with its sidekicks."""
    store = ctl.store
    store.units, store.targets, store.published = {}, {}, {}
    for name in ("db.volume", "shop@.service", "shop-announce@.service"):
        store.units[name] = Unit(name, PLAIN)
    for name in ("db.container", "shop@1.service", "shop-announce@1.service", "shop-backup@1.timer"):
        store.units[name] = Unit(name, (*PLAIN, OF_SHOP), "launched")
        store.targets[name], store.published[F2, name] = Target(F2), running(name, F2, store.units[name])
    store.asked.clear()


@pytest.fixture
def _ssh(ctl: Ctl, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/ssh").write_text('#!/bin/sh\necho "$@"\n')
    (tmp_path / "bin/ssh").chmod(0o755)
    monkeypatch.chdir(tmp_path)
    ctl.store.answers = [Answer('{"units": {}}\n', 0)]  # which explain needs, and any other command prints
    Cluster(ctl.store)


@pytest.mark.usefixtures("_ssh")
@pytest.mark.parametrize("command", [name for name in TAKE_UNITS if name not in FOR_UNITS])
@pytest.mark.parametrize(("word", "name"), [("db", "db.container"), ("shop", "shop@1.service")])
def test_every_command_takes_the_short_name(ctl: Ctl, command: str, word: str, name: str) -> None:
    results = []
    for argument in (name, word):
        ctl.server.run(lambda: deploy(ctl))
        out = ctl.ok(command, argument).removeprefix("shop@1: ")  # the label of a replica's journal
        wanted = {name: unit.desired for name, unit in ctl.store.units.items()}
        results.append((out, wanted, [(request.what, request.unit) for _machine, request in ctl.store.asked]))
    assert results[0] == results[1]


@pytest.mark.usefixtures("_ssh")
def test_the_beginning_of_a_name_passes_over_sidekicks_and_changes_nothing(ctl: Ctl) -> None:
    ctl.server.run(lambda: deploy(ctl))
    assert "shop@1.service" in ctl.ok("exec", "sho")
    assert "shop-announce@1.service" in ctl.ok("exec", "shop-a")
    before = dict(ctl.store.units)
    assert [ctl(command, "sho")[0] for command in ("stop", "unload", "restart", "destroy")] == [1, 1, 1, 0]
    for command in ("stop", "unload", "restart", "destroy"):
        status, _out, err = ctl(command, "db.service")
        assert (status, "did you mean db.container, db.volume?" in err) == (1, True)
    assert ctl.store.units == before


@pytest.mark.usefixtures("_ssh")
def test_start_finds_a_file_of_any_type(ctl: Ctl, tmp_path: Path) -> None:
    for name in ("cache.container", "worker@.container"):
        (tmp_path / name).write_text("[Container]\nImage=example:1\n")
    ctl.ok("start", "cache", "worker@3")
    assert {"cache.container", "worker@3.container"} <= ctl.store.units.keys()
