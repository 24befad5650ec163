# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import time

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._host import command, units


class Systemd:
    """Two units, which it calls outdated or not."""

    def __init__(self, folder):
        self.files = {name: folder / name for name in ("docker.service", "etcd.service")}
        for path in self.files.values():
            path.touch()
        self.says, self.loaded, self.questions = "yes", 0.0, 0
        self.has_reloaded = True

    def must(self, argv, _what):
        self.questions += 1
        names = argv[argv.index("--") + 1 :]
        if any("FragmentPath" in word for word in argv):
            blocks = [f"FragmentPath={self.files[name]}\nDropInPaths=\n" for name in names]
        elif names:
            blocks = [f"LoadState=loaded\nNeedDaemonReload={self.says}\n" for _name in names]
        else:
            loaded = int((time.monotonic() + self.loaded) * 1e6)
            boot, reload = (1, loaded) if self.has_reloaded else (loaded, 0)
            times = {"UnitsLoadStartTimestampMonotonic": boot, "UnitsLoadTimestampMonotonic": reload}
            blocks = [f"{name}={value}" for name, value in times.items() if name in " ".join(argv)]
        return command.CommandResult(0, "\n".join(blocks), "")

    def outdated(self):
        return [name for name, unit in units.look(list(self.files)).items() if unit.need_reload]


@pytest.fixture
def systemd(monkeypatch, tmp_path):
    made = Systemd(tmp_path)
    monkeypatch.setattr(command, "must", made.must)
    return made


@pytest.mark.parametrize("has_reloaded", [True, False])
def test_a_unit_is_outdated_when_its_own_file_has_changed(systemd, has_reloaded):
    """systemd 257 says it of all units as soon as any is linked, and nothing has to restart for that."""
    systemd.has_reloaded = has_reloaded
    systemd.loaded = 5  # seconds from now: after the files were written
    assert systemd.outdated() == []
    systemd.files["docker.service"].unlink()
    assert systemd.outdated() == ["docker.service"]
    systemd.loaded = -60
    assert systemd.outdated() == ["docker.service", "etcd.service"]


def test_units_that_are_up_to_date_cost_one_question(systemd):
    systemd.says = "no"
    assert systemd.outdated() == []
    assert systemd.questions == 1
