# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Rule "When in doubt about data, stop and say so" of docs/design.md: no error is ignored without a reason.

It covers every ``-`` before a command of a unit, and every suppressed error in a file that deals with volumes, backups,
snapshots, restores or etcd's data directory. The reason is a comment on the same line or on the line above.
"""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SOURCES = ("src/flotilla", "plugins", "roles", "playbooks")
SUFFIXES = (".py", ".yml", ".j2", ".sh")

DATA_IN_NAME = re.compile(r"restic|snapshot|restore|backup|volume|recover|reset|drain|reboot")
DATA_IN_TEXT = re.compile(r"restic|snapshot|backup|volume|data_dir", re.IGNORECASE)
IGNORED_COMMAND = re.compile(r"""Exec[A-Za-z]+(=|["'], *f?["'])[@:+!]*-""")
SUPPRESSED = re.compile(
    r"\bsuppress\(|ignore_errors(=True|: true)|ignore_unreachable: true|failed_when: false|\|\| *(true\b|:)"
    r"|check=False|^\s*except\b.*:\s*pass$"
)
COMMENT = re.compile(r"(?:^|\s)\{?#(?: noqa: \S+| type: \S+)?(.*)")
WORDS = 3  # of a reason, at least


def has_reason(line: str) -> bool:
    comment = COMMENT.search(line)
    return comment is not None and len(re.findall(r"[A-Za-z]{2,}", comment[1])) >= WORDS


def breaches(name: str, text: str) -> list[str]:
    """``NAME:LINE: TEXT`` of each line that ignores an error without a reason. Adjacent ones share a reason."""
    text = re.sub(r'(?ms)^EXAMPLES = r?""".*?"""', lambda found: "\n" * found[0].count("\n"), text)
    touches_data = DATA_IN_NAME.search(name) or DATA_IN_TEXT.search(text)
    lines = re.sub(r"(?m)^(\s*except\b.*:)\n\s*pass$", "\\1 pass\n", text).splitlines()
    found, explained = [], False
    for number, line in enumerate(lines, 1):
        if line.lstrip().startswith(("#", "{#")):
            explained = explained or has_reason(line)
        elif IGNORED_COMMAND.search(line) or (touches_data and SUPPRESSED.search(line)):
            explained = explained or has_reason(line)
            found += [] if explained else [f"{name}:{number}: {line.strip()}"]
        else:
            explained = False
    return found


def test_no_error_about_data_is_ignored_without_a_reason() -> None:
    paths = [path for source in SOURCES for path in sorted((ROOT / source).rglob("*")) if path.suffix in SUFFIXES]
    assert len(paths) > 300
    found = [line for path in paths for line in breaches(str(path.relative_to(ROOT)), path.read_text())]
    assert not found, "Let the error through, or say in a comment why no data depend on it:\n" + "\n".join(found)


@pytest.mark.parametrize(
    "line",
    [
        """("ExecStop", f"-{volumes_command('leave', service)}")""",
        "ExecStartPre=-/usr/bin/true",
        "with contextlib.suppress(OSError):",
        "shutil.rmtree(folder, ignore_errors=True)",
        "subprocess.run(command, check=False)",
        "except OSError:\n    pass",
        "  failed_when: false",
        "  ignore_errors: true # noqa: ignore-errors",
        "mv old new || true",
    ],
)
def test_what_counts_as_a_breach(line: str) -> None:
    assert len(breaches("restore.py", f"# too far from that line\nfirst = 1\n{line}\n")) == 1
    assert not breaches("restore.py", f"# the next step reports it\n{line}\n")
