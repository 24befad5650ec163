# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""However a compose file is spelled, it is read as docker compose reads it, or refused: never taken for empty."""

import json
import os
import subprocess
import sys

import pytest
from support.commands import ROOT
from support.compose_files import Files

from flotilla.compose import source
from flotilla.compose.documents import parse_documents
from flotilla.compose.program import Compose
from flotilla.deploy.errors import RefusedError
from flotilla.deploy.sources import Sources
from flotilla.messages.secrets import make_placeholder

SERVICE = {"image": "x", "command": "serve ${WORD:-changeme}"}
SERVICES = f"services:\n  web: {json.dumps(SERVICE)}\n"
PLAIN = f"name: store\n{SERVICES}"
SPELLINGS = {
    "tab before a comment": f"name: store\t# as in production\n{SERVICES}".encode(),
    "tab after a colon": PLAIN.replace(": ", ":\t").encode(),
    "JSON with tabs": json.dumps({"name": "store", "services": {"web": SERVICE}}, indent="\t").encode(),
    "UTF-16": PLAIN.replace("\n", "\r\n").encode("utf-16"),
    "byte order mark": PLAIN.encode("utf-8-sig"),
    "two documents": f"name: other\n{SERVICES}---\n'name': store\n".encode(),
    "anchor defined twice": f"x-a: &a other\nx-b: &a store\nname: *a\n{SERVICES}".encode(),
    "anchor of an earlier document": f"x-a: &a store\n{SERVICES}---\nname: *a\n".encode(),
    "colon before a bracket": f"x-a: [rclone, sync, /data, remote:]\n{PLAIN}".encode(),
    "tab, and colon before a bracket": f"x-a: [sync, remote:]\t# nightly\n{PLAIN}".encode(),
    "tab before a line's comment": f"# one\n\t# two\n{PLAIN}".encode(),
    "escaped apostrophe": f"x-a: \"echo \\'a\\'\"\n{PLAIN}".encode(),
    "nothing included": f"include: null\n{PLAIN}".encode(),
    "unknown tag": f"x-a: [!!own 1, <<]\n{PLAIN}".encode(),
    "variable in include": b"name: store\ninclude: ['${PART:-part}.yaml']",
    "variable in extends": b"name: store\nservices: {web: {extends: {file: '${P-part}.yaml', service: '${S-web}'}}}",
}


def write(files: Files, content: bytes) -> Sources:
    (files.folder / "compose.yaml").write_bytes(content)
    (files.folder / "part.yaml").write_text(SERVICES, "utf-16")
    return Sources("", [str(files.folder)])


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_the_name_finds_the_secrets_and_checks_see_what_is_written(files: Files, spelling: str) -> None:
    sources = write(files, SPELLINGS[spelling])
    config = sources.read_compose({"store": ["WORD"]}.get(sources.read_name(), []))
    assert config.model["services"]["web"]["command"] == ["serve", make_placeholder("WORD")]
    assert (config.name, config.source.commands("web")) == ("store", {"command": SERVICE["command"]})


def test_what_only_docker_compose_can_read_is_refused(files: Files) -> None:
    with pytest.raises(RefusedError, match="name reads as other, and as shop in the whole files"):
        write(files, f'x-a: "one\nname: other\nx-b: two"\n{SERVICES}'.encode()).read_compose()


@pytest.mark.parametrize("text", ["services:\n\tweb: {image: x}", "services:\n  web:\n\timage: x\n    user: a"])
def test_a_file_that_is_indented_with_tabs_is_refused_with_the_fix(files: Files, text: str) -> None:
    with pytest.raises(RefusedError, match=r"(compose\.yaml:|line |at L)\d.* indent it with spaces"):
        write(files, text.encode()).read_compose()


def test_no_break_spaces_are_named(files: Files) -> None:
    with pytest.raises(RefusedError, match=r"compose\.yaml:\d: .* no-break spaces"):
        write(files, b"name:\xc2\xa0store\nservices:\n  web: {image: x}").read_compose()


def test_values_keep_their_tabs_and_question_marks() -> None:
    """docker compose 5 reads a question mark inside brackets, and version 2 refuses it by itself."""
    text = "- a\tb\t# c\n- 'a\tb'\n- |\n  a\n  \tb\n- [http://a/?b=c,\td?]\n- ? a\n  : b"
    assert parse_documents("c.yaml", text) == [["a\tb", "a\tb", "a\n\tb\n", ["http://a/?b=c", "d?"], {"a": "b"}]]


def test_a_value_inside_brackets_that_cannot_be_read_is_refused_with_the_fix(files: Files) -> None:
    with pytest.raises(RefusedError, match=r"compose\.yaml:1: .* found ':'.* quote values inside brackets"):
        write(files, f"x-a: [--listen, :80]\n{PLAIN}".encode()).read_compose()


def test_a_broken_file_does_not_name_the_application_after_its_folder(files: Files) -> None:
    with pytest.raises(RefusedError, match=r"compose\.yaml:\d"):
        write(files, b"'name': store\nservices: {web").read_name()


def test_values_do_not_depend_on_the_locale(files: Files) -> None:
    write(files, "services: {web: {image: x, user: Zoë}}".encode())
    script = "from flotilla.deploy.sources import Sources; print(ascii(Sources('', ['.']).read_compose().model))"
    variables = {**os.environ, "LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONPATH": str(ROOT / "src")}
    assert rb"'Zo\xeb'" in subprocess.check_output([sys.executable, "-c", script], cwd=files.folder, env=variables)


def test_a_broken_file_is_refused_with_the_line_that_docker_compose_cannot_read(files: Files) -> None:
    with pytest.raises(RefusedError, match=r"compose\.yaml:2: "):
        write(files, f"x-a: [remote:]\nx-b: c: d\n{PLAIN}".encode()).read_compose()


EXTENDS = "services: {web: {extends: {file: '${PART:-part}.yaml', service: web}}}"


@pytest.mark.parametrize(
    "texts",
    [
        {"compose.yaml": f"include: [a/c.yaml]\n{EXTENDS}", "part.yaml": SERVICES},
        {"compose.yaml": "include: [a/c.yaml, b/c.yaml]", "b/c.yaml": EXTENDS, "b/part.yaml": SERVICES},
        {
            "compose.yaml": "include: [a/c.yaml]",
            "a/c.yaml": "include: [b/c.yaml]",
            "a/b/.env": "PART=inner",
            "a/b/c.yaml": EXTENDS,
            "a/b/own.yaml": SERVICES,
        },
    ],
    ids=["not above", "not beside", "first below"],
)
def test_the_variables_of_an_included_file_name_only_what_it_brings_in(files: Files, texts: dict[str, str]) -> None:
    for path, text in {"a/.env": "PART=own", "a/c.yaml": "services: {db: {image: x}}", **texts}.items():
        (files.folder / path).parent.mkdir(parents=True, exist_ok=True)
        (files.folder / path).write_text(text)
    config = Sources("", [str(files.folder)]).read_compose()
    assert config.source.commands("web") == {"command": SERVICE["command"]}


@pytest.mark.parametrize(
    "text",
    [
        "name: store\ninclude: ['${PART:-${Y:?y}}.yaml']",
        "name: store\nservices: {web: {extends: {file: '${PART:-${Y:?y}}.yaml', service: '${WEB-${Y?y}}'}}}",
        "name: store\ninclude: [{path: inner.yaml, env_file: inner.env}]",
        f"name: ${{NAME:-${{Y:?y}}}}\n{SERVICES}",
    ],
    ids=["include", "extends", "below", "name"],
)
def test_paths_and_names_need_no_variable_of_an_unused_branch(files: Files, text: str) -> None:
    (files.folder / ".env").write_text("PART=part\nWEB=web\nNAME=store")
    (files.folder / "inner.env").write_text("SUFFIX=yaml")
    (files.folder / "inner.yaml").write_text("include: ['${PART:-${Y:?y}}.${SUFFIX}']")
    config = write(files, text.encode()).read_compose()
    assert (config.name, config.source.commands("web")) == ("store", {"command": SERVICE["command"]})


def test_a_path_that_lacks_a_variable_is_refused_with_that_variable(files: Files) -> None:
    with pytest.raises(RefusedError, match=r"\$\{X:-\$\{Y:\?y\}\}: required variable Y is missing a value: y: set"):
        write(files, b"include: ['${X:-${Y:?y}}']").read_compose()


@pytest.mark.parametrize(
    "text",
    [
        f"{PLAIN}  old: !reset {{extends: {{file: gone.yaml, service: a}}}}",
        f"{PLAIN}  old: {{image: x, extends: !reset {{file: gone.yaml, service: a}}}}",
        f"{PLAIN}include: !reset [gone.yaml]",
        f"{PLAIN}include: [!reset gone.yaml]",
    ],
    ids=["service", "extends", "include", "item"],
)
def test_what_is_reset_brings_in_no_file(files: Files, text: str) -> None:
    assert write(files, text.encode()).read_compose().source.commands("web") == {"command": SERVICE["command"]}
    with pytest.raises(RefusedError, match=r"gone\.yaml: no such file"):
        write(files, text.replace("!reset", "!override").encode()).read_compose()


def test_a_file_that_many_services_extend_is_found_and_read_once(files: Files, monkeypatch: pytest.MonkeyPatch) -> None:
    asked, read, filled, read_documents = [], [], Compose.filled, source.read_documents
    monkeypatch.setattr(Compose, "filled", lambda own, texts, *more: asked.extend(texts) or filled(own, texts, *more))
    monkeypatch.setattr(source, "read_documents", lambda path: read.append(path) or read_documents(path))
    service = {"extends": {"file": "${PART:-part}.yaml", "service": "web"}}
    config = write(files, json.dumps({"services": dict.fromkeys("abc", service)}).encode()).read_compose()
    assert config.source.commands("c") == {"command": SERVICE["command"]}
    assert (asked.count("${PART:-part}.yaml"), len(read)) == (1, 1)
