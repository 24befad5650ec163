# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Results of actions that hold secrets."""

from __future__ import annotations

import typing as t

from ansible.utils.display import Display


def hidden(result: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """A result that Ansible registers and does not print. Its C(warnings) are shown all the same."""
    # ansible-core 2.18 would hide them with the rest; later ones show a text once.
    for text in result.get("warnings", ()):
        if isinstance(text, str):
            Display().warning(text)
    return {**result, "_ansible_no_log": True}
