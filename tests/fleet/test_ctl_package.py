# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``pipx install ./src`` on somebody's computer: fleetctl, with nothing but Python."""

import re
import subprocess
import sys
import tomllib
import venv
from pathlib import Path

import pytest
from ctl_runner import FLEET, ROOT, Ctl

#: fleetd runs saved_release on its own Python, which test_backups_with_restic.py shows.
IMPORT_ALL = """
import importlib, pkgutil
for name in ("flotilla.cli.fleetctl", "flotilla.client", "flotilla.node"):
    for module in pkgutil.iter_modules(importlib.import_module(name).__path__):
        if (path := f"{name}.{module.name}") != "flotilla.node.saved_release":
            importlib.import_module(path)
"""


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Those of a virtual environment that has the package alone."""
    folder = tmp_path_factory.mktemp("package")
    uv = Path(sys.executable).parent / "uv"
    before = set(FLEET.iterdir())
    subprocess.run([uv, "build", "--quiet", "--wheel", "--out-dir", folder, FLEET], check=True, timeout=120)
    assert set(FLEET.iterdir()) == before, "new files make 'ansible-galaxy collection verify' fail"
    [wheel] = folder.glob("*.whl")
    venv.create(folder / "env", symlinks=True)
    install = [uv, "pip", "install", "--quiet", "--no-deps", "--python", folder / "env" / "bin" / "python", wheel]
    subprocess.run(install, check=True, timeout=60)
    return folder / "env" / "bin"


def test_fleetctl_needs_nothing_but_python(ctl: Ctl, programs: Path) -> None:
    subprocess.run([programs / "python", "-I", "-c", IMPORT_ALL], check=True, timeout=60)
    words = [programs / "fleetctl", f"--endpoint=unix://{ctl.server.path}", "list-machines"]
    done = subprocess.run(words, capture_output=True, text=True, check=True, timeout=60)
    assert (done.stdout, done.stderr) == (ctl.ok("list-machines"), "")
    assert not (programs / "fleetd").exists()
    assert list(programs.parent.glob("lib/*/site-packages/flotilla/cli/flotilla/page/index.html"))


def test_machines_get_what_the_daemon_needs() -> None:
    project = tomllib.loads((FLEET / "pyproject.toml").read_text())["project"]
    assert project["dependencies"] == ["pyyaml>=6", "cryptography>=38", "wsproto>=1.2"]
    pinned = (ROOT / "roles" / "fleet" / "files" / "requirements.txt").read_text()
    for requirement in ("cryptography", *project["optional-dependencies"]["daemon"]):
        assert re.search(rf"^{re.split('[>=]', requirement)[0]}==", pinned, re.MULTILINE), requirement
