# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Makes a release in the working tree, and commits nothing: ``make release [VERSION=5.1.0]``.

It folds changelogs/fragments/ into the changelog's entry for the version, which may exist already, and writes
CHANGELOG.md. For a new version it first sets the version of the collection and of fleet.
"""

import argparse
import re
import subprocess
import sys
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parent.parent


class ReleaseError(Exception):
    """Why the release cannot be made, and what to do."""


def numbers(version: str) -> tuple[int, ...]:
    """The three numbers of a version. Raises ReleaseError for any other text."""
    if not re.fullmatch(r"\d+\.\d+\.\d+", version):
        raise ReleaseError(f"VERSION is {version!r}: give three numbers, such as 5.1.0")
    return tuple(map(int, version.split(".")))


def set_value(path: Path, start: str, value: str) -> None:
    """Replace the rest of the line that begins with ``start``."""
    path.write_text(re.sub(rf"(?m)^({re.escape(start)}).*", rf"\g<1>{value}", path.read_text(), count=1))


def begin(root: Path, version: str) -> None:
    """Set a new version. Does nothing for the present version.

    Raises ReleaseError for a version that is older, or if the present one is not committed.
    """
    present = yaml.safe_load((root / "galaxy.yml").read_text())["version"]
    if version == present:
        return
    if numbers(version) < numbers(present):
        raise ReleaseError(f"VERSION is {version}, but galaxy.yml has {present} already: give a higher one")
    git = ["git", "-C", str(root)]
    changelog = ["--", "changelogs/changelog.yaml"]
    if subprocess.check_output([*git, "status", "--porcelain", *changelog]):
        raise ReleaseError(f"the changelog of {present} is not committed: commit it before you begin {version}")
    set_value(root / "galaxy.yml", "version: ", version)
    set_value(root / "src/flotilla/__init__.py", "__version__ = ", f'"{version}"')
    set_value(root / "plugins/module_utils/_common/protocol.py", "RELEASE = ", f'"{version}"')


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version", nargs="?", help="a new version; by default that of galaxy.yml")
    version = parser.parse_args().version
    changelog = str(Path(sys.executable).with_name("antsibull-changelog"))
    try:
        subprocess.run([changelog, "lint"], cwd=ROOT, check=True)
        if version:
            begin(ROOT, version)
        subprocess.run([changelog, "release", "--update-existing", "--reload-plugins"], cwd=ROOT, check=True)
    except (ReleaseError, subprocess.CalledProcessError) as error:
        print(f"release: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
