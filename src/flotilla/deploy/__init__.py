# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turns compose files and service descriptions into a release, and has the cluster roll it out.

It never imports Ansible: the command ``flotilla``, the module ``deploy`` and the git job all call :mod:`.apply`.
"""

from __future__ import annotations
