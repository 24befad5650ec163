# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Where keys and certificates are on hosts, unless a variable or an option says otherwise."""

from __future__ import annotations

#: Modules import it, roles look it up, and 'make docs' writes it into the documentation.
PKI_DIRECTORY = "/etc/flotilla/pki"
