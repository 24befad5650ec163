# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The entry point of the programs that only our own units run."""

from importlib import import_module

import pytest

from flotilla.cli import node
from flotilla.cli.fleetctl import main as fleetctl


@pytest.mark.parametrize("name", node.VERBS)
def test_each_verb_has_a_function(name: str) -> None:
    module, function = node.VERBS[name].target.split(":")
    assert callable(getattr(import_module(module, fleetctl.__package__), function))


@pytest.mark.parametrize(
    ("words", "said"),
    [(["start"], "'start'"), (["await-network", "soon"], "seconds"), (["floating", "--email=x"], "--email")],
)
def test_nonsense_is_refused(words: list[str], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert node.main(words) == 2
    assert said in capsys.readouterr().err


@pytest.mark.parametrize("words", [["machine-request"], ["volumes", "unsaved"]])
def test_fleetctl_does_not_have_them(words: list[str]) -> None:
    assert fleetctl.main(words) == 2
