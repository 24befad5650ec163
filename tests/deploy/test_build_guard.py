# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a machine takes of a deployer's build."""

import io
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from flotilla.compose import context
from flotilla.deploy.build_guard import copy_archive
from flotilla.messages.errors import CtlError
from flotilla.messages.image_names import format_build_tag
from flotilla.plan.access.builds import list_dockerfile_needs
from flotilla.spec.deployment import Build

BUILD = Build(format_build_tag("web", "0", "shop"), "", inline="FROM web", secrets={"a": "b"})
FOLDER, DOCKERFILE = f"files/{context.name_folder(BUILD)}", f"files/{context.name_dockerfile(BUILD)}"


def copy(archive: io.BytesIO, build: Build = BUILD) -> list[tuple[str, bytes, str, int]]:
    copy_archive(io.BytesIO(archive.getvalue()), result := io.BytesIO(), build, ())
    return list_members(result)


def list_members(archive: io.BytesIO) -> list[tuple[str, bytes, str, int]]:
    with tarfile.open(fileobj=io.BytesIO(archive.getvalue())) as members:
        return [(one.name, one.type, one.linkname, one.size) for one in members]


def test_what_the_client_packs_arrives_whole(tmp_path: Path) -> None:
    for name in ("a/b", "ignored/kept"):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text("text")
    (tmp_path / ".dockerignore").write_text("ignored\n!ignored/kept")
    (tmp_path / "link").symlink_to("/usr/bin/python3")
    (tmp_path / "same").hardlink_to(tmp_path / "a/b")
    context.pack(
        build := replace(BUILD, src=str(tmp_path), contexts={"more": str(tmp_path / "a")}), packed := io.BytesIO()
    )
    assert copy(packed, build) == list_members(packed)


def pack(*members: tuple[str, bytes]) -> io.BytesIO:
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w") as archive:
        for name, kind in members:
            member = tarfile.TarInfo(name)
            member.type, member.linkname = kind, "/elsewhere"
            archive.addfile(member)
    return packed


@pytest.mark.parametrize(
    "members",
    [
        *([(name, tarfile.SYMTYPE)] for name in ("files", FOLDER, DOCKERFILE, "secrets/0", "files/secrets")),
        *([(name, tarfile.REGTYPE)] for name in (f"{FOLDER}/../a", f"/{FOLDER}/a", "secrets/1")),
        *([(f"{FOLDER}/a", kind)] for kind in (tarfile.LNKTYPE, tarfile.BLKTYPE)),
        [(f"{FOLDER}/a", tarfile.SYMTYPE), (f"{FOLDER}/a/b", tarfile.REGTYPE)],
        [(DOCKERFILE, tarfile.REGTYPE)] * 2,
    ],
)
def test_nothing_leads_out_of_the_build(members: list[tuple[str, bytes]]) -> None:
    with pytest.raises(CtlError, match="sources have"):
        copy(pack(*members))


def test_the_engine_reads_no_file_of_the_machine_as_its_patterns() -> None:
    assert copy(pack((FOLDER, tarfile.DIRTYPE), (f"{FOLDER}/.dockerignore", tarfile.SYMTYPE)))[1:] == []


def test_the_dockerfile_in_the_archive_is_judged(tmp_path: Path) -> None:
    context.pack(build := replace(BUILD, src=str(tmp_path), inline="FROM a1b2"), packed := io.BytesIO())
    with pytest.raises(CtlError, match="flotilla access grant shop image=a1b2"):
        copy(packed, build)


@pytest.mark.parametrize(
    ("text", "needed"),
    [
        ("# syntax=docker/dockerfile:1.7\nFROM --platform=$BUILDPLATFORM node:22 AS db\nCOPY --from=db /a /a", ""),
        ("ARG V=3.13\nFROM python:${V}-slim\nRUN --mount=type=cache,target=/root/.cache \\\n  pip install a", ""),
        ("FROM a:${V:-1}\nCOPY --from=0 --chown=a:a ../b /b\nRUN a --from=abc1 --network=host", ""),
        ("FROM python\nRUN python <<EOF\nfrom os import path\nfrom .app import main\nEOF", ""),
        ("FROM a AS deed\nFROM deed\nCOPY --from=deed / /\nRUN psql <<EOF\nSELECT 1\nFROM (SELECT 1) a;\nEOF", ""),
        ("FROM a\nRUN <<EOF\nFROM a AS deed\nEOF\nFROM deed", "image=deed"),
        (f"FROM{' ' * 20_000}a1b2", "image=a1b2"),
        ("FROM a\nCOPY --from=$OF_THE_IMAGE / /", "image"),
        ("# syntax=a.example/frontend", "build.syntax"),
        ("FROM old-web:flotilla-0", "image=old-web:flotilla-0"),
        ("ARG A=a1\nFROM ${A}b2", "image=a1b2"),
        ("FROM $GIVEN", "image=c3d4"),
        ("FROM a\nCOPY --from=a1\\\nb2 / /", "image=a1b2"),
        ("FROM a\nRUN --mount=type=bind,from=a1b2 true", "image=a1b2"),
        ("FROM a\nRUN --network=host true", "build.network"),
    ],
)
def test_what_a_dockerfile_needs(text: str, needed: str) -> None:
    assert [one.grant for one in list_dockerfile_needs(text, ["--build-arg=GIVEN=c3d4"])] == needed.split()
