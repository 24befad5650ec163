# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""The collection uses ansible-core's API for plugins, and none of its private names."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

PLUGINS = Path(__file__).resolve().parents[2] / "plugins"
PUBLIC_MODULES = re.compile(
    r"ansible\.(errors|module_utils|parsing\.vault|release|template|utils\.(display|unsafe_proxy|vars)"
    r"|plugins\.(action|callback|connection|filter|inventory|lookup))(\.[A-Za-z]\w*)*"
)
"""What Ansible's guide for developers and its own plugins use."""
OF_PLUGINS = {
    *("_connection", "_shell", "_loader", "_task", "_templar", "_display", "_diff", "_name"),
    *("_execute_module", "_low_level_execute_command", "_find_needle"),
    *("_make_tmp_path", "_remove_tmp_path", "_transfer_file", "_read_config_data", "_set_composite_vars"),
    *("_add_host_to_composed_groups", "_add_host_to_keyed_groups"),
}
"""What the base classes of plugins and modules offer to their subclasses."""
OF_PYTHON = {"_asdict", "_replace", "_fields", "_field_defaults", "_make", "_exit"}
PRIVATE_WORDS = re.compile(r"raw_get|AnsibleTagged|\b_ansible_\w+|(?i:ansiballz)|_payload\.zip")


def private_uses(source: str) -> Iterator[str]:
    """Yield the private names of ansible-core in a file. An attribute that the file defines is its own."""
    yield from PRIVATE_WORDS.findall(source)
    nodes = list(ast.walk(ast.parse(source)))
    own = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
    own |= {node.attr for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)}
    modules = [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    for node in nodes:
        if isinstance(node, ast.ImportFrom) and not node.level:
            modules += [f"{node.module}.{alias.name}" for alias in node.names]
    of_ansible = [name for name in modules if name.startswith("ansible.")]
    yield from (name for name in of_ansible if not PUBLIC_MODULES.fullmatch(name))
    # A file that imports nothing of Ansible may still be handed its objects, but not as self.
    for node in nodes:
        if isinstance(node, ast.Attribute) and re.match(r"_[a-z]", node.attr):
            mine = not of_ansible and isinstance(node.value, ast.Name) and node.value.id in ("self", "cls")
            if not mine and node.attr not in own | OF_PLUGINS | OF_PYTHON:
                yield node.attr


def test_nothing_comes_from_the_private_api() -> None:
    found = {path: uses for path in PLUGINS.rglob("*.py") if (uses := sorted(set(private_uses(path.read_text()))))}
    assert found == {}


@pytest.mark.parametrize(
    "source",
    [
        "hostvars.raw_get(name)",
        "self._loader._vault.secrets",
        "from ansible._internal import _templating",
        "from ansible.module_utils._internal import _datatag",
        "from ansible import constants",
        "result['_ansible_no_log'] = True",
    ],
)
def test_a_private_use_is_found(source: str) -> None:
    assert list(private_uses(source))
