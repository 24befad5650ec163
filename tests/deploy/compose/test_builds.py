# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What images are built from."""

from __future__ import annotations

import io
import os
import pathlib
import stat
import tarfile
import typing as t

import pytest

from flotilla.compose import builds
from flotilla.compose.context import Context
from flotilla.compose.report import Project, Report
from flotilla.compose.source import Source


def packed(folder: pathlib.Path, **more: t.Any) -> list[str]:
    stream = io.BytesIO()
    Context(str(folder), **more).pack(stream)
    stream.seek(0)
    with tarfile.open(fileobj=stream) as archive:
        return sorted(entry.name for entry in archive if not entry.isdir())


def fill(folder: pathlib.Path, *names: str) -> None:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(name)


@pytest.mark.parametrize(
    ("ignored", "sent"),
    [
        ("", ["Dockerfile", "a.txt", "node/a.js", "node/deep/b.js", "src/x.log"]),
        ("node\n*.txt\n", ["Dockerfile", "src/x.log"]),
        ("# all\n*\n!src/\nDockerfile", ["Dockerfile", "src/x.log"]),
        ("**/*.log\n/node/**\n!node/deep/b.js", ["Dockerfile", "a.txt", "node/deep/b.js"]),
    ],
)
def test_what_is_ignored_is_not_sent(tmp_path: pathlib.Path, ignored: str, sent: list[str]) -> None:
    fill(tmp_path, "Dockerfile", "a.txt", "node/a.js", "node/deep/b.js", "src/x.log")
    (tmp_path / ".dockerignore").write_text(f"{ignored}\n.dockerignore")
    assert packed(tmp_path) == sent


def build(folder: pathlib.Path, image: str = "", **keys: t.Any) -> builds.Build:
    service = {"build": {"context": ".", **keys}, "image": image}
    report = Report(Source({}))
    made = builds.read("web", Project({"name": "shop", "services": {"web": service}}, str(folder)), report)
    assert made, report.errors
    return made


def test_the_name_of_an_image_tells_what_it_is_made_of(tmp_path: pathlib.Path) -> None:
    fill(tmp_path, "Dockerfile", "a")
    first = build(tmp_path)
    assert first.name.startswith("shop-web:")
    os.utime(tmp_path / "a", (1, 1))
    assert build(tmp_path).name == first.name
    other = build(tmp_path, args={"A": "1"}, target="run")
    assert other.options == ["--build-arg=A=1", "--target=run"]
    (tmp_path / "a").write_text("b")
    changed = build(tmp_path)
    (tmp_path / "a").chmod(0o755)
    assert len({first.name, other.name, changed.name, build(tmp_path).name}) == 4
    assert build(tmp_path, "registry.example:5000/a/web:1").name.startswith("registry.example:5000/a/web:")


def test_a_dockerfile_in_the_compose_file(tmp_path: pathlib.Path) -> None:
    fill(tmp_path, "a")
    made = build(tmp_path, dockerfile_inline="FROM x")
    assert packed(tmp_path, inline=made.inline) == [".flotilla.Dockerfile", "a"]
    assert made.dockerfile == ".flotilla.Dockerfile"


def test_an_archive_begins_as_old_engines_expect_it(tmp_path: pathlib.Path) -> None:
    """Docker 20.10 takes one with a header of the newer format for a Dockerfile."""
    fill(tmp_path, "Dockerfile")
    stream = io.BytesIO()
    Context(str(tmp_path)).pack(stream)
    assert stream.getvalue().startswith(b"Dockerfile\0")


def test_a_socket_in_the_folder_is_left_out(tmp_path: pathlib.Path) -> None:
    fill(tmp_path, "Dockerfile")
    os.mknod(tmp_path / "app.sock", stat.S_IFSOCK | 0o600)
    assert packed(tmp_path) == ["Dockerfile"]
