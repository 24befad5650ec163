# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The tags of site.yml as ansible-playbook sees them. What they select is tested with the plan, in test_tags.py."""

import yaml
from support.commands import ANSIBLE_PLAYBOOK, ROOT, done

SITE = ROOT / "playbooks/site.yml"


def test_each_role_of_the_play_is_listed_as_a_tag_and_documented() -> None:
    roles = yaml.safe_load(SITE.read_text())[-1]["vars"]["__flotilla_roles"]
    listed, _warnings = done(*ANSIBLE_PLAYBOOK, "-i", "one,", "--list-tags", str(SITE), timeout=300)
    assert f"TASK TAGS: [{', '.join(sorted([*roles, 'always', 'never']))}]" in listed
    section = (ROOT / "docs/reference.md").read_text().partition("### Tags")[2].partition("\n## ")[0]
    assert [role for role in roles if f"`{role}`" not in section] == []
