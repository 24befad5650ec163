# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Sphinx's settings for the documentation site, which tools/build_site.py builds."""

import re
from pathlib import Path

import yaml
from docutils import nodes
from sphinx.addnodes import pending_xref
from sphinx.application import Sphinx
from sphinx.environment import BuildEnvironment

project = "flotilla.cluster"
release = yaml.safe_load((Path(__file__).parents[2] / "galaxy.yml").read_text())["version"]
root_doc = "README"
extensions = ["myst_parser", "sphinx_antsibull_ext"]
# the anchors that GitHub gives to headings, so that one link works there and here
myst_heading_anchors = 6
# Examples have "..." and templates in them. Pygments then shows them without colours.
suppress_warnings = ["misc.highlighting_failure"]
smartquotes = False
html_theme = "furo"
html_title = f"{project} {release}"
html_show_copyright = False
html_copy_source = False

ANSIBLE = "https://docs.ansible.com/ansible/latest"
PAGES_OF_ANSIBLE = {
    "action_plugins": "plugins/action.html",
    "ansible_configuration_settings": "reference_appendices/config.html",
    "common_return_values": "reference_appendices/common_return_values.html",
    "general_precedence_rules": "reference_appendices/general_precedence.html",
}


def link_to_ansible(
    _app: Sphinx, _environment: BuildEnvironment, reference: pending_xref, text: nodes.Element
) -> nodes.reference | None:
    """Link what antsibull-docs names in Ansible's own documentation. intersphinx would need the network for that."""
    target = reference["reftarget"]
    page = PAGES_OF_ANSIBLE.get(target)
    if reference["reftype"] == "envvar" and target.startswith("ANSIBLE_"):
        page = f"reference_appendices/config.html#envvar-{target}"
    if plugin := re.fullmatch(r"ansible_collections\.(?!flotilla\.)(\w+)\.(\w+)\.(\w+)", target):
        page = f"collections/{'/'.join(plugin.groups())}.html"
    return nodes.reference("", "", text, refuri=f"{ANSIBLE}/{page}") if page else None


def fit_to_theme(_app: Sphinx, page: str, source: list[str]) -> None:
    """Shorten the title of a page of antsibull-docs for the sidebar, and remove its table of contents: Furo has one."""
    if page.startswith("collection/"):
        text = re.sub(r"(?m)^\.\. contents::\n(?: +:.*\n)*", "", source[0])
        source[0] = re.sub(r"(?m)^flotilla\.cluster\.(.+?) -- (.+)\n(\++)$", r"\1\n\3\n\n\2.", text)


def setup(app: Sphinx) -> None:
    app.connect("source-read", fit_to_theme)
    app.connect("missing-reference", link_to_ansible)
