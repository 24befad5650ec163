# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Progress of test machines in the output of a play."""

from __future__ import annotations

from ansible.utils.display import Display

from .._localhosts.system import Progress


class Shown(Progress):
    """Prints through Ansible, which discards what its workers write to standard error."""

    def say(self, text: str) -> None:
        Display().display(text)
