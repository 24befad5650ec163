# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the daily commands load, start and ask. Counts show a loss of speed on any machine."""

import os
import subprocess
import sys

from ctl_runner import FLEET

PROGRAM = """
import sys
# in one write, as another thread logs its requests meanwhile
sys.addaudithook(lambda event, given: event == "subprocess.Popen" and sys.stderr.write(f"\\nSTARTS {given[1][0]}\\n"))
from flotilla.cli.flotilla.main import main
status = main(["--debug", *sys.argv[1:]])
print(*(f"LOADS {name}" for name in sys.modules), sep="\\n", file=sys.stderr)
sys.exit(status)
"""


REQUEST = """
import gc, sys
from flotilla.cli.node import main
from flotilla.messages.data_calls import CheckStandbys
from flotilla.node.machine_request import load_function
load_function(CheckStandbys)
assert main(["machine-request", "--endpoint=unix:///nowhere"]) == 0
records = [one for one in gc.get_objects() if isinstance(one, type) and "__dataclass_fields__" in vars(one)]
compiled = {one.__name__ for one in records if callable(vars(one).get("__init__"))}
print(len(compiled), *sys.modules, file=sys.stderr)
"""


def trace(*words):
    """Return the names of the programs that a command starts, of its modules, and the paths of its requests."""
    environment = {**os.environ, "PYTHONPATH": str(FLEET)}
    done = subprocess.run([sys.executable, "-c", PROGRAM, *words], env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    lines = done.stderr.splitlines()
    programs, modules, paths = (
        [line.split()[-1] for line in lines if line.startswith(kinds)]
        for kinds in ("STARTS", "LOADS", ("DEBUG GET", "DEBUG POST"))
    )
    return {os.path.basename(one) for one in programs}, set(modules), paths


def test_an_unchanged_up_and_ps_do_little(shop):
    shop.up(1)
    assert "docker-compose" in trace("up", "-d", "--monitor=0")[0]
    programs, modules, paths = trace("up", "-d", "--monitor=0")
    assert (programs, len(paths)) == ({"git"}, 4)
    assert not modules & {"flotilla.deploy.build", "flotilla.client.streams", "asyncio", "cryptography"}
    programs, modules, paths = trace("ps")
    assert (programs, len(paths)) == (set(), 1)
    assert not modules & {"yaml", "flotilla.messages.releases", "flotilla.client.applications"}


def test_a_request_to_a_machine_loads_little():
    given = '{"request": {"calls": [{"name": "find-unknown-hosts", "arguments": {"hosts": []}}]}, "files": {}}'
    words, environment = [sys.executable, "-c", REQUEST], {"PYTHONPATH": str(FLEET)}
    done = subprocess.run(words, input=given, env=environment, capture_output=True, text=True, check=True)
    compiled_classes, *modules = done.stderr.split()
    assert int(compiled_classes) < 50  # of about 150
    assert not {*modules} & {"ssl", "http.client", "tarfile", "asyncio", "flotilla.messages.releases"}
