# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reading the machine's own apt configuration."""

import subprocess
from pathlib import Path

import pytest
from localhosts import aptsources
from localhosts.aptsources import Source
from localhosts.plan import HostsError

SOURCES = """\
Types: deb deb-src
URIs: http://mirror.example/debian
Suites: bookworm bookworm-updates
Components: main
 contrib

Enabled: no
Types: deb
URIs: http://mirror.example/off
Suites: bookworm
Components: main
"""

LINES = """\
deb [arch=amd64] http://mirror.example/security/ bookworm-security main # twice
deb http://mirror.example/security bookworm-security main
deb-src http://mirror.example/debian bookworm main
deb cdrom:[Debian]/ bookworm main
deb http://vendor.example/apt bookworm stable
deb http://vendor.example/apt bookworm-vendor main
deb http://vendor.example/flat ./
deb http://mirror.example/debian bookworm-backports main
"""


def test_archives_as_apt_lists_them(tmp_path: Path) -> None:
    (tmp_path / "parts").mkdir()
    (tmp_path / "parts/debian.sources").write_text(SOURCES)
    (tmp_path / "sources.list").write_text(LINES)
    places = {"SourceList": tmp_path / "sources.list", "SourceParts": tmp_path / "parts"}
    options = [f"--option=Dir::Etc::{name}={path}" for name, path in places.items()]
    listed = subprocess.run([*aptsources.LIST, *options], check=True, capture_output=True, text=True).stdout
    found = aptsources.distribution(aptsources.parse(listed), "bookworm", "bookworm")
    assert [source.line() for source in found] == [
        "deb http://mirror.example/debian bookworm main contrib",
        "deb http://mirror.example/debian bookworm-updates main contrib",
        "deb http://mirror.example/security bookworm-security main",
    ]


def test_another_release_from_the_same_archives() -> None:
    archives = [Source("http://m.example", f"bookworm{pocket}", ("main",)) for pocket in ("-security", "", "-updates")]
    found = aptsources.distribution(archives, "bookworm", "trixie")
    assert [source.suite for source in found] == ["trixie", "trixie-updates", "trixie-security"]


@pytest.mark.parametrize("suites", [[], ["bookworm-updates"], ["trixie"]])
def test_no_archive_of_the_release(suites: list[str]) -> None:
    archives = [Source("http://m.example", suite, ("main",)) for suite in suites]
    with pytest.raises(HostsError, match="no archive of Debian bookworm"):
        aptsources.distribution(archives, "bookworm", "bookworm")


def test_options_that_reach_and_check_archives_are_carried_over() -> None:
    dump = (
        'APT "";\nAcquire "";\nAcquire::http::Proxy "http://proxy.example:3128";\nAcquire::http "";\n'
        'Acquire::Check-Valid-Until "false";\nAcquire::Languages:: "en";\nDir "/";\n'
        'Acquire::Retries "3";\nAcquire::IndexTargets::deb::Packages::MetaKey "$(COMPONENT)/x";\n'
    )
    assert aptsources.image_options(dump) == (
        'Acquire::http::Proxy "http://proxy.example:3128";\nAcquire::Check-Valid-Until "false";\n'
        'Acquire::Retries "3";\n'
    )
