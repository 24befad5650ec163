# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes the local systemd match what is assigned to this machine, and tells etcd what systemd says.

It retries every 30 s if a reload fails, if systemd refuses a unit, or if the machine has its own of that name in
/etc/systemd/system or running from a package. If a required unit did not start or an assertion does not hold, it
retries after 5 s, backing off to 5 minutes, and at once when that unit comes up.
"""
