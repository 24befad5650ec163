# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One file says where certificates are."""

from pathlib import Path

from ansible_collections.flotilla.cluster.plugins.module_utils._pki.directory import PKI_DIRECTORY

ROOT = Path(__file__).resolve().parents[2]
DOCUMENTATION = {"doc_fragments", "modules", "meta"}


def test_only_documentation_repeats_the_folder() -> None:
    naming = [
        str(path.relative_to(ROOT))
        for folder in ("examples", "src", "playbooks", "plugins", "roles")
        for path in (ROOT / folder).rglob("*")
        if path.suffix in (".py", ".yml", ".j2", ".sh") and path.parent.name not in DOCUMENTATION
        if PKI_DIRECTORY in path.read_text()
    ]
    assert naming == ["plugins/module_utils/_pki/directory.py"]
