# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Links and anchors of Markdown files."""

import functools
import re
from pathlib import Path

from markdown_it import MarkdownIt

_MARKDOWN = MarkdownIt("commonmark").enable("table")


@functools.cache
def _html(page: Path) -> str:
    return _MARKDOWN.render(page.read_text(encoding="utf-8"))


def links(page: Path) -> list[str]:
    """The relative targets of a page's links and images."""
    targets = re.findall(r'<(?:a|img) (?:href|src)="([^"]*)"', _html(page))
    return [target for target in targets if not re.match(r"[a-z]+:", target)]


def anchors(page: Path) -> set[str]:
    """The names that GitHub gives to a page's headings, and its explicit anchors."""
    html = _html(page)
    headings = [re.sub(r"<.*?>|&\w+;", "", heading) for heading in re.findall(r"<h\d>(.*?)</h\d>", html)]
    names = {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}
    return names | set(re.findall(r'<a id="([^"]+)"', html))


def dead_links(page: Path, root: Path) -> list[str]:
    """The relative links of a page that lead to no file or anchor below ``root``."""
    dead = []
    for link in links(page):
        name, _hash, anchor = link.partition("#")
        target = (page.parent / name if name else page).resolve()
        there = target.exists() and target.is_relative_to(root.resolve())
        if not there or (anchor and not (target.is_file() and anchor in anchors(target))):
            dead.append(link)
    return dead
