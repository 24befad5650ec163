# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Builds the documentation site in _site: ``make site``.

Sphinx renders the Markdown pages, in the order of docs/README.md, with the examples and with what antsibull-docs
extracts from modules, plugins and roles. A dead link or anchor within the site fails the build. Links to other sites
are not followed, so that the build needs no network.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import yaml
from checkout import project_files
from run_ansible_test import copy_files, is_ignored

ROOT = Path(__file__).resolve().parent.parent
SITE = ROOT / "_site"
SETTINGS = ROOT / "tools/sphinx_site"
PROGRAMS = Path(sys.executable).parent
LEXERS = {".yml": "yaml+jinja", ".yaml": "yaml", ".py": "python", ".json": "json", ".service": "systemd"}
"""Pygments' lexer for an example, by the suffix of its file."""


def navigation(contents: str, more: dict[str, list[str]]) -> str:
    """The site's sidebar as hidden toctrees for README.md.

    :arg contents: the text of docs/README.md, in which each section is a list of links
    :arg more: further entries, as "title <page>", by the heading of their section
    """
    trees = []
    for section in contents.split("\n## ")[1:]:
        heading = section.partition("\n")[0]
        links = re.findall(r"^\* \[(.+?)\]\((.+?)\.md\)", section, re.MULTILINE)
        entries = [f"{title} <{os.path.normpath(f'docs/{page}')}>" for title, page in links] + more.get(heading, [])
        trees.append("\n".join(["```{toctree}", ":hidden:", f":caption: {heading}", "", *entries, "```"]))
    return "\n\n".join(trees)


def example_page(folder: Path, files: Sequence[Path]) -> str:
    """A page that shows the files of one folder of examples/. It stands beside the folder, so links to that find it."""
    lines = [f"# {folder}"]
    for file in files:
        name = file.relative_to(folder)
        if file.suffix == ".md":
            lines.append(f"## {name}\n\n```{{toctree}}\n:maxdepth: 1\n\n/{file}\n```")
        else:
            language = LEXERS.get(file.suffix, "text")
            lines.append(f"## {name}\n\n```{{literalinclude}} /{file}\n:language: {language}\n```")
    return "\n\n".join(lines) + "\n"


def write_sources(source: Path) -> None:
    """Copy what the collection ships to ``source``, and add the navigation and the pages of the examples."""
    ignored = yaml.safe_load((ROOT / "galaxy.yml").read_text())["build_ignore"]
    paths = [path for path in project_files(ROOT) if not is_ignored(path, ignored)]
    copy_files(ROOT, paths, source)
    for folder in (path.relative_to(source) for path in source.glob("examples/*/")):
        files = [Path(path) for path in paths if Path(path).is_relative_to(folder)]
        (source / f"{folder}.md").write_text(example_page(folder, files))
    (source / "examples.md").write_text("# Examples\n\n```{toctree}\n:glob:\n:maxdepth: 1\n\nexamples/*\n```\n")
    more = {"Reference": ["Modules and plugins <collection/index>", "Examples <examples>", "Contents <docs/README>"]}
    with (source / "README.md").open("a") as readme:
        readme.write(f"\n{navigation((source / 'docs/README.md').read_text(), more)}\n")


def build(work: Path) -> int:
    """Build the site, with an empty folder for intermediate files. Returns the exit status."""
    source = work / "collections/ansible_collections/flotilla/cluster"
    write_sources(source)
    (source / "collection").mkdir(mode=0o755)
    environment = {
        **os.environ,
        "PATH": f"{PROGRAMS}{os.pathsep}{os.environ['PATH']}",
        # Only the copy: ansible-doc would read every collection of .venv.
        "ANSIBLE_COLLECTIONS_PATH": str(work / "collections"),
        "ANSIBLE_COLLECTIONS_SCAN_SYS_PATH": "false",
    }
    antsibull = ["antsibull-docs", "--config-file", str(SETTINGS / "antsibull-docs.cfg")]
    extract = [*antsibull, "collection", "--use-current", "--squash-hierarchy", "--fail-on-error"]
    render = [
        "sphinx-build",
        "--quiet",
        "--nitpicky",
        "--fail-on-warning",
        "--conf-dir",
        str(SETTINGS),
    ]
    for command in (
        [*extract, "--dest-dir", str(source / "collection"), "flotilla.cluster"],
        [*render, "--doctree-dir", str(work / "doctrees"), str(source), str(SITE)],
    ):
        if subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, check=False).returncode:
            print(f"site: {command[0]} failed. The files that it names are copies of those in {ROOT}.", file=sys.stderr)
            return 1
    shutil.copy(SITE / "README.html", SITE / "index.html")
    print(f"site: open {SITE / 'index.html'}")
    return 0


def main() -> int:
    shutil.rmtree(SITE, ignore_errors=True)
    with tempfile.TemporaryDirectory() as work:
        return build(Path(work))


if __name__ == "__main__":
    sys.exit(main())
