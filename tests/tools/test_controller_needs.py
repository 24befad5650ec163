# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the controller needs is named in the execution environment, the README and docs/install.md."""

import ast
import re
import sys
from pathlib import Path

import yaml
from support.commands import ROOT
from support.playbooks import steps

DEPENDENCIES = yaml.safe_load((ROOT / "meta/execution-environment.yml").read_text())["dependencies"]
WITH_OTHERS = {"ansible", "ansible_collections", "jinja2", "yaml", "urllib3"}
"""Python packages that come with ansible-core or with requests."""
COREUTILS = {"sh", "mv"}
"""What every image has."""
PACKAGES = {
    "bash": "bash",
    "docker compose": "docker-compose",
    "gzip": "gzip",
    "ssh": "openssh-client",
    "ssh-keygen": "openssh-clients",
    "tar": "tar",
    "xorriso": "xorriso",
}
"""The programs that the controller runs, each with a package that has it."""
STARTS_PROGRAMS = {
    "playbooks/quadlets.yml": {"bash", "gzip", "tar"},
    "plugins/inventory/vagrant.py": set(),  # Vagrant, which is of no use in an execution environment
    "plugins/plugin_utils/_gitignore.py": set(),  # without git no secret is committed from there
    "plugins/plugin_utils/_plan/controller.py": {"ssh-keygen"},
    "src/flotilla/deploy/build.py": set(),  # only the command and the git job start a build from there
    "src/flotilla/deploy/checkout.py": set(),  # without git a release has no commit
    "src/flotilla/compose/install.py": {"docker compose"},
    "src/flotilla/compose/program.py": {"docker compose"},
}
"""Files that start programs on the controller by ``subprocess`` or the lookup ``pipe``, and those programs."""
FOR_MOLECULE = ("plugins/plugin_utils/_localhosts/", "plugins/plugin_utils/_molecule/")
"""Test hosts need root on Debian, or a container engine, and not an execution environment: see docs/molecule.md."""


def listed(kind: str) -> set[str]:
    """The names of the packages in the execution environment's file for "python" or "system"."""
    return set(re.findall(r"(?m)^[\w-]+", (ROOT / DEPENDENCIES[kind]).read_text()))


def imports(path: Path) -> set[str]:
    """The top-level packages that a file imports, but for the type of a program's result, which starts nothing."""
    nodes = list(ast.walk(ast.parse(path.read_text())))
    names = [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    froms = [node for node in nodes if isinstance(node, ast.ImportFrom) and not node.level]
    names += [f"{node.module}.{alias.name}" for node in froms for alias in node.names]
    return {name.partition(".")[0] for name in names if name != "subprocess.CompletedProcess"}


ON_CONTROLLER = (
    *ROOT.glob("plugins/**/*.py"),
    *(path for name in ("compose", "deploy", "plan") for path in ROOT.glob(f"src/flotilla/{name}/**/*.py")),
    *ROOT.glob("src/flotilla/spec/*.py"),
)
IMPORTS = {str(path.relative_to(ROOT)): imports(path) for path in ON_CONTROLLER}


def test_the_python_packages_are_those_that_plugins_import() -> None:
    assert set().union(*IMPORTS.values()) - sys.stdlib_module_names - WITH_OTHERS == listed("python")


def test_all_files_that_start_programs_are_known() -> None:
    on_hosts = ["plugins/modules/", "plugins/module_utils/"]
    on_hosts += [f"src/flotilla/deploy/{name}.py" for name in ("build_guard", "git", "git_sandbox")]
    python = {name for name, used in IMPORTS.items() if "subprocess" in used}
    found = {name for name in python if not name.startswith((*on_hosts, *FOR_MOLECULE))}
    found |= {str(step.file.relative_to(ROOT)) for step in steps() if "ansible.builtin.pipe" in str(step.own)}
    assert found == set(STARTS_PROGRAMS), "name the programs here, in meta/ee-bindep.txt and in the documentation"


def test_the_system_packages_are_those_of_the_programs() -> None:
    commands = [
        step.own[module]
        for step in steps()
        for module in ("ansible.builtin.command", "ansible.builtin.shell")
        if module in step.own
        and re.search("localhost|cloud_config_server", str(step.inherited.get("delegate_to")))
        and not step.file.name.startswith("demo")  # it kills the local hosts of a clone
    ]
    programs = {"ssh", *(command["argv"][0] for command in commands)}.union(*STARTS_PROGRAMS.values())
    assert programs - COREUTILS == set(PACKAGES)
    assert listed("system") == set(PACKAGES.values())


def test_the_documentation_names_all() -> None:
    for page in ("README.md", "docs/install.md"):
        assert {*PACKAGES, *listed("python")} <= set(re.findall(r"`([\w -]+)`", (ROOT / page).read_text())), page
