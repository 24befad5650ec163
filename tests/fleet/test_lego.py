# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which lego a machine takes. A script stands in for it, and prints its version as lego's main.go does."""

import hashlib
import tarfile
from pathlib import Path
from unittest.mock import Mock

import pytest

from flotilla.messages.errors import CtlError
from flotilla.messages.machine_calls import CheckLego
from flotilla.messages.machine_requests import MachineRequest
from flotilla.node import lego, machine_request


def install(folder: Path, monkeypatch: pytest.MonkeyPatch, text: str) -> tuple[str, str]:
    """Make a program the machine's lego, and return the URL and checksum of an archive with it."""
    (program := folder / "lego").write_text(text)
    program.chmod(0o755)
    with tarfile.open(path := folder / "any.tar.gz", "w:gz") as archive:
        archive.add(program, "lego")
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.setattr(lego, "DOWNLOADS", folder / "downloads")
    return path.as_uri(), hashlib.sha256(path.read_bytes()).hexdigest()


def script(version: str) -> str:
    return f"#!/bin/sh\necho lego version {version} linux/amd64\n"


@pytest.mark.parametrize("version", ["5.10.3", "v5.10.3+dev-release", "10.0.0"])
def test_lego_5_is_refused_with_a_version_that_works(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, version: str
) -> None:
    archive = install(tmp_path, monkeypatch, script(version))
    for source in (("", ""), archive, archive):  # the second time it has been downloaded
        with pytest.raises(CtlError, match=r"not supported.*v4\.35\.2"):
            lego.program(*source)
    for call in (CheckLego(), CheckLego(("exec",))):
        assert [*machine_request.answer(Mock(), MachineRequest.of(call), {}).get(CheckLego)] == ["lego"]


@pytest.mark.parametrize("version", ["4.35.2", "dev"])
def test_lego_4_is_taken(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, version: str) -> None:
    url, checksum = install(tmp_path, monkeypatch, script(version))
    assert (lego.program("", ""), lego.program(url, checksum)) == ("lego", str(tmp_path / "downloads" / checksum))


def test_an_archive_for_other_machines_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(CtlError, match="architecture"):
        lego.program(*install(tmp_path, monkeypatch, "no program of this machine"))
