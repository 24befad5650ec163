# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes the package in the collection's folder src/ importable. Import this before anything of it."""

from __future__ import annotations

import importlib
import os
import sys

_COLLECTION = __name__.rsplit(".", 3)[0]
_LINK = os.path.join(os.path.dirname(__file__), "../../src/flotilla/common")

# ansible-galaxy drops that link when it installs from a relative path
if not os.path.isfile(os.path.join(_LINK, "codec.py")):
    _common = importlib.import_module(f"{_COLLECTION}.plugins.module_utils._common")
    sys.modules.setdefault(f"{_COLLECTION}.src.flotilla.common", _common)
