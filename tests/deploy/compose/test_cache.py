# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docker compose is not started again for the same inputs, and always for others."""

import os
import shutil
import tempfile
import threading
from pathlib import Path

import pytest

from flotilla.client import private_folder
from flotilla.compose import cache, program
from flotilla.compose.config import Selection, read_config
from flotilla.compose.install import ComposeError

FILES = {
    "compose.yaml": """
        include: [part/compose.yaml]
        services:
          web:
            extends: {file: base/base.yaml, service: base}
            env_file: [web.env, {path: optional.env, required: false}]
            environment: [PASSED, "DOT=${DOT}", OWN=old]
          extra: {image: a, profiles: [extra]}
    """,
    ".env": "DOT=old",
    "web.env": "WEB=old",
    "base/base.yaml": "services: {base: {image: old, env_file: base.env}}",
    "base/base.env": "BASE=old",
    "part/compose.yaml": "services: {part: {image: 'old:${TAG}', env_file: part.env}}",
    "part/.env": "TAG=old",
    "part/part.env": "PART=old",
}


class Project:
    def __init__(self, folder):
        self.folder, self.starts, self.meanwhile = folder, 0, lambda: None

    def write(self, name, text):
        (self.folder / name).parent.mkdir(exist_ok=True)
        (self.folder / name).write_text(text)

    def read(self):
        return repr(read_config(Selection([str(self.folder)])).model)

    def count_starts(self):
        before = self.starts
        self.read()
        return self.starts - before


@pytest.fixture
def kept(tmp_path_factory, monkeypatch):
    monkeypatch.setattr(cache, "find_memory_folder", lambda _purpose: str(folder))
    folder = tmp_path_factory.mktemp("kept")
    return folder


@pytest.fixture
def project(files, kept, monkeypatch):
    project, start = Project(files.folder), program.Compose._start

    def counted(*arguments):
        project.starts += 1
        project.meanwhile()
        return start(*arguments)

    monkeypatch.setattr(program.Compose, "_start", counted)
    for name, text in FILES.items():
        project.write(name, text)
    return project


def test_each_input_counts_and_nothing_else(project, monkeypatch):
    before = project.read()
    project.write("compose.yaml", FILES["compose.yaml"])
    assert (project.read(), project.starts) == (before, 1)
    changes = {name: text.replace("old", "new") for name, text in FILES.items()}
    changes |= {"optional.env": "A=1", "compose.override.yaml": "services: {web: {user: a}}"}
    for name, text in changes.items():
        project.write(name, text)
        assert before != (before := project.read()), name
    for name, value in {"PASSED": "a", "DOT": "a", "COMPOSE_PROFILES": "extra", "COMPOSE_PROJECT_NAME": "a"}.items():
        monkeypatch.setenv(name, value)
        assert before != (before := project.read()), name
    assert project.count_starts() == 0


def test_answers_are_kept_in_memory_or_not_at_all(project, monkeypatch):
    monkeypatch.setattr(cache, "find_memory_folder", private_folder.find_memory_folder)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as disk, tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        monkeypatch.setenv("XDG_RUNTIME_DIR", disk)
        monkeypatch.setattr(private_folder, "_SHARED_MEMORY", disk)
        assert [project.count_starts(), project.count_starts()] == [1, 1]
        monkeypatch.setattr(private_folder, "_SHARED_MEMORY", memory)
        assert [project.count_starts(), project.count_starts()] == [1, 0]
        assert os.listdir(disk) == []
        assert sorted(path.stat().st_mode & 0o777 for path in Path(memory).rglob("*")) == [0o600, 0o700, 0o700]


def test_damage_is_noticed(project, kept):
    model = project.read()
    (path,) = kept.iterdir()
    content = path.read_bytes()
    for damaged in (content[:-1], b""):
        path.write_bytes(damaged)
        assert (project.count_starts(), project.read()) == (1, model)


@pytest.mark.parametrize(
    "text",
    [
        "services: {web: {image: a, env_file: '${NAME:-web}.env'}}",
        "include: [{path: part/compose.yaml, project_directory: part}]",
    ],
)
def test_files_whose_paths_are_in_doubt_are_always_read(project, text):
    project.write("compose.yaml", text)
    project.read()
    assert project.count_starts() == 1


@pytest.mark.parametrize(("image", "starts"), [("'${SECRET:?}'", 1), ("[a]", 2)])
def test_of_failures_only_a_missing_variable_is_kept(project, image, starts):
    project.write("compose.yaml", f"services: {{web: {{image: {image}}}}}")
    for _try in range(2):
        with pytest.raises(ComposeError, match="rejects the file"):
            project.read()
    assert project.starts == starts


def test_a_pipe_is_left_to_docker_compose(project):
    project.write("compose.yaml", "services: {web: {image: a, env_file: pipe.env}}")
    os.mkfifo(project.folder / "pipe.env")
    for value in ("first", "second"):
        threading.Thread(target=project.write, args=("pipe.env", f"A={value}"), daemon=True).start()
        assert value in project.read()


def test_a_file_that_is_saved_during_the_run_is_not_taken_for_the_old_one(project):
    project.meanwhile = lambda: project.write(".env", "DOT=new")
    assert "new" in project.read()
    project.meanwhile = lambda: None
    project.write(".env", "DOT=old")
    assert "'new'" not in project.read()


def test_another_program_and_any_script_are_asked(project, tmp_path, monkeypatch):
    project.read()
    real, script = shutil.which("docker-compose"), tmp_path / "docker-compose"
    script.write_text(f'#!/bin/sh\nexec {real} "$@"\n')
    script.chmod(0o755)
    monkeypatch.setattr(program, "find_compose", lambda: [str(script)])
    assert [project.count_starts(), project.count_starts()] == [1, 1]


def test_old_answers_go_and_no_folder_is_needed(project, kept, monkeypatch):
    monkeypatch.setattr(cache, "KEPT", 2)
    for value in "abc":
        project.write(".env", f"DOT={value}")
        project.read()
    assert (len(os.listdir(kept)), project.count_starts()) == (2, 0)
    shutil.rmtree(kept)
    assert project.count_starts() == 1
