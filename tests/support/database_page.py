# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The compose file and the commands of docs/database.md."""

import re

from support.commands import ROOT

_PAGE = (ROOT / "docs/database.md").read_text()
#: The commands below each heading that has any.
STEPS = {
    heading: commands
    for heading, text in re.findall(r"(?ms)^#+ ([^\n]+)\n(.*?)(?=^#|\Z)", _PAGE)
    if (commands := re.findall(r"(?m)^\$ (.*)", text))
}
BRING_IN, TAKE_OUT, CHANGE_PASSWORD, UPGRADE, GO_BACK = STEPS.values()
(COMPOSE,) = re.findall(r"(?s)```yaml\n(.*?)```", _PAGE)


def edit(compose):
    """Return a compose file with the page's changes for the next major version."""
    for old, new in re.findall(r"(?m)^-(.*)\n\+(.*)", _PAGE):
        assert old in compose
        compose = compose.replace(old, new)
    return compose
