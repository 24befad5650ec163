# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the units of role pki start: python3 -m _pki.renewal SETTINGS [--issue]"""

from __future__ import annotations

import sys

from module_utils._pki.renewal import main

if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
