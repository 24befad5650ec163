# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What images are built from."""

import io
import os
import pathlib
import stat
import tarfile
import typing as t
from unittest.mock import MagicMock

import pytest

from flotilla.compose import builds
from flotilla.compose.context import pack
from flotilla.compose.report import Project, Report
from flotilla.compose.source import Source
from flotilla.deploy.build import stream_build
from flotilla.messages.errors import CtlError


def packed(folder: pathlib.Path, **more: t.Any) -> list[str]:
    stream = io.BytesIO()
    pack(builds.Build("a", str(folder), **more), stream)
    stream.seek(0)
    with tarfile.open(fileobj=stream) as archive:
        return sorted(entry.name.partition("-0/")[2] for entry in archive if "-0/" in entry.name and not entry.isdir())


def fill(folder: pathlib.Path, *names: str) -> None:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(name)


@pytest.mark.parametrize(
    ("ignored", "sent"),
    [
        ("", ["Dockerfile", "a.txt", "node/a.js", "node/deep/b.js", "src/x.log"]),
        ("\\a\\.txt\nnode", ["Dockerfile", "src/x.log"]),
        ("./node\n*.txt\n", ["Dockerfile", "src/x.log"]),
        ("# all\n*\n!src/\nDockerfile", ["src/x.log"]),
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
    assert not report.errors
    return made


def test_the_name_of_an_image_tells_what_it_is_made_of(tmp_path: pathlib.Path) -> None:
    fill(tmp_path, "Dockerfile", "a")
    first = build(tmp_path)
    assert first.name.startswith("shop-web:")
    os.utime(tmp_path / "a", (1, 1))
    assert build(tmp_path).name == first.name
    other = build(tmp_path, args={"A": "1", "UNSET": None}, pull=True, target="run")
    assert other.options == ["--build-arg=A=1", "--pull", "--target=run"]
    (tmp_path / "a").write_text("b")
    changed = build(tmp_path)
    (tmp_path / "a").chmod(0o755)
    assert len({first.name, other.name, changed.name, build(tmp_path).name}) == 4
    assert build(tmp_path, "registry.example:5000/a/web:1").name.startswith("registry.example:5000/a/web:")


def test_a_dockerfile_in_the_compose_file(tmp_path: pathlib.Path) -> None:
    fill(tmp_path, "a")
    made = build(tmp_path, dockerfile_inline="FROM x")
    assert packed(tmp_path, inline=made.inline) == ["a"]
    assert made.name != build(tmp_path, dockerfile_inline="FROM y").name


def test_what_cannot_be_built_is_noted_for_the_case_that_no_image_is_published(tmp_path: pathlib.Path) -> None:
    made = build(tmp_path, "web:1", ssh=["default"], tags=["a"], additional_contexts={"a": "service:a"})
    keys = [text.split(": ")[1].removeprefix("services.web.") for text in (*made.errors, *made.warnings)]
    assert keys == ["build.additional_contexts", "build.ssh", "build", "build.tags"]


def test_a_socket_in_the_folder_is_left_out(tmp_path: pathlib.Path) -> None:
    fill(tmp_path, "Dockerfile")
    os.mknod(tmp_path / "app.sock", stat.S_IFSOCK | 0o600)
    assert packed(tmp_path) == ["Dockerfile"]


def test_an_invalid_pattern_is_named(tmp_path: pathlib.Path) -> None:
    fill(tmp_path, "Dockerfile")
    (tmp_path / ".dockerignore").write_text("[z-a]")
    assert '.dockerignore: "[z-a]" is no pattern' in build(tmp_path, "published").errors[0]


def test_sources_that_have_gone_before_the_build_are_named(tmp_path: pathlib.Path) -> None:
    with pytest.raises(CtlError, match=r"sources of web cannot be packed.*Dockerfile"):
        stream_build(MagicMock(), builds.Build("a", str(tmp_path), image="web"), MagicMock())
