# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whom the collection trusts: machines whose key it knows, and downloads whose checksum it was told."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
SHIPPED = ("ansible.cfg", "examples", "inventories", "molecule", "playbooks", "plugins", "roles", "tools", "vagrant")
WEAK = re.compile(
    r"""forward_?agent["']?[ =:]*(yes|true)
    |stricthostkeychecking["']?[ =:]*["']?(no|off|accept-new)\b
    |host_key_checking["']?[ =:]*["']?(no|false)
    |userknownhostsfile["']?[ =:]*/dev/null
    |\bssh[ "',].*[ "']-\w*A\b""",
    re.IGNORECASE | re.VERBOSE,
)


def texts() -> list[Path]:
    tops = [ROOT / name for name in SHIPPED]
    found = [path for top in tops for path in ([top] if top.is_file() else top.rglob("*")) if path.is_file()]
    return [path for path in found if path.suffix not in (".gz", ".pyc", ".png")]


@pytest.mark.parametrize(
    "line",
    [
        "ForwardAgent yes",
        "config.ssh.forward_agent = true",
        "-o StrictHostKeyChecking=no",
        "host_key_checking: false",
        "ssh -p 22 -A core@host",
    ],
)
def test_a_weak_setting_of_ssh_is_known(line: str) -> None:
    assert WEAK.search(line)


def test_host_keys_are_checked_and_no_agent_is_forwarded() -> None:
    found = {
        f"{path.relative_to(ROOT)}: {line.strip()}"
        for path in texts()
        for line in path.read_text(encoding="utf-8", errors="replace").splitlines()
        if WEAK.search(line)
    }
    assert found == set()
    assert "host_key_checking = True" in (ROOT / "ansible.cfg").read_text()


def _tasks(found: object) -> Iterator[dict[str, Any]]:
    """Every task in a file of tasks or plays, those in blocks included."""
    for item in found if isinstance(found, list) else []:
        if isinstance(item, dict):
            yield item
            for key in ("tasks", "pre_tasks", "post_tasks", "block", "rescue", "always"):
                yield from _tasks(item.get(key))


def test_downloads_are_compared_with_their_checksum() -> None:
    files = [path for top in ("roles", "playbooks") for path in (ROOT / top).rglob("*.yml")]
    found = [task for path in files for task in _tasks(yaml.safe_load(path.read_text()))]
    downloads = [task["ansible.builtin.get_url"] for task in found if "ansible.builtin.get_url" in task]
    assert downloads
    assert [one["url"] for one in downloads if not str(one.get("checksum", "")).startswith("sha256:")] == []


def test_nothing_from_the_network_goes_into_a_shell() -> None:
    piped = re.compile(r"(curl|wget)\b[^|#]*\|\s*(sudo\s+)?(ba|da)?sh\b")
    assert [path for path in texts() if piped.search(path.read_text(encoding="utf-8", errors="replace"))] == []
