# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The client's side of a deployment: supplies images, sends the description, and follows the release.

It never imports Ansible: the command ``flotilla``, the module ``deploy`` and the git job all call :mod:`.apply`.
"""

from __future__ import annotations
